//! Operations on the credentials and the set-up of a gateway.

use gateway::certificate_authority::{Authority, pem};
use sha2::{Digest as _, Sha256};
use store::model::{Credential, CredentialChange, CredentialKind, Gateway, GatewayCredentials};
use store::{Command, Feature};

use crate::ApiError;
use crate::context::{RequestContext, text_of_secret, unfinished_upgrade};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::gateway_setup::{Secret, Setups};
use crate::http::{Binding, delete, get, post, schema};
use crate::wire::{self, Empty, GatewayCredential};
use node::{radio_plan, station_trust};

const CREDENTIALS: &str = "/api/v1/gateways/{gatewayId}/credentials";
const UDP_PORT: u16 = 1_700;

/// Show what a gateway must be given. The second field is the server's name for it.
#[derive(Clone, Debug)]
pub struct GetGatewayConfig(pub String, pub String);

impl Endpoint for GetGatewayConfig {
    type Response = wire::GatewayConfig;
    const KIND: Kind = Kind::Read;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let summary = "The files and form values with which a gateway connects.";
        vec![
            get("/api/v1/gateways/{gatewayId}/config", summary, |p| {
                Ok(Self(p.path("gatewayId"), p.text("host")))
            })
            .query(&["host"]),
        ]
    }

    async fn handle(cx: RequestContext, Self(id, host): Self) -> Handled<Self> {
        cx.gateway_config(cx.gateway(&id)?, &host, None).await
    }
}

/// Make a token or a client certificate for a gateway.
#[derive(Clone, Debug)]
pub struct CreateGatewayCredentials(pub String, pub wire::CredentialRequest);

impl Endpoint for CreateGatewayCredentials {
    type Response = wire::GatewayConfig;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let summary = "Make a gateway's token or certificate, which is shown once.";
        vec![
            post(CREDENTIALS, summary, schema::<wire::CredentialRequest>, |p| {
                Ok(Self(p.path("gatewayId"), p.whole()?))
            })
            .example(r#"{"host": "lora.example.org"}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(id, request): Self) -> Handled<Self> {
        let mut gateway = cx.gateway_with_credentials(&id)?;
        if request.by_cups && request.replace {
            return Err(ApiError::invalid("replace", "with byCups the old credentials must go on"));
        }
        let (id, seed) = (gateway.gateway_id, cx.random_bytes());
        let (kind, shown, identity, secret) = if request.certificate {
            let issued =
                Authority::new(cx.vault.authority_secret()).issue_client(&id.to_string(), &seed);
            let identity = gateway::station::identity(Some(&issued.certificate), &issued.sec1_key);
            let (certificate, key) =
                (pem("CERTIFICATE", &issued.certificate), pem("PRIVATE KEY", &issued.key));
            (
                CredentialKind::Certificate,
                issued.certificate,
                identity,
                Secret::Certificate { certificate, key },
            )
        } else {
            let token = text_of_secret("", seed);
            let identity = gateway::station::identity(None, token.as_bytes());
            (CredentialKind::Token, token.clone().into(), identity, Secret::Token(token))
        };
        let new =
            Credential { kind, digest: Sha256::digest(shown).into(), created_at: cx.now.wall };
        let credentials = gateway.credentials.get_or_insert_default();
        let (change, secret) = if request.by_cups {
            if station_trust(&cx.settings, &cx.vault).is_none() {
                return Err(ApiError::invalid(
                    "byCups",
                    "CUPS needs listen.station_tls or station.trust",
                ));
            }
            let sealed = cx.vault.seal(&secrets::aad_gateway(id), cx.random_bytes(), &identity);
            credentials.next = Some((new, sealed.clone()));
            (CredentialChange::Offer(new, sealed), None)
        } else {
            **credentials = GatewayCredentials { current: Some(new), next: None };
            let change =
                if request.replace { CredentialChange::Replace } else { CredentialChange::Create };
            (change(new), Some(secret))
        };
        let config = cx.gateway_config(&gateway, &request.host, secret).await?;
        // Its key is in these files alone, so it would be lost with them.
        let station =
            config.setups.iter().find(|one| one.protocol == wire::GatewayProtocol::Station);
        if let Some(setup) = station.filter(|one| request.certificate && !one.obstacle.is_empty()) {
            return Err(ApiError::invalid("certificate", setup.obstacle.clone()));
        }
        cx.commit([Command::SetGatewayCredentials(id, Box::new(change))]).await?;
        Ok(config)
    }
}

/// End the credentials of a gateway. The second field says whether it then needs none.
#[derive(Clone, Debug)]
pub struct RevokeGatewayCredentials(pub String, pub bool);

impl Endpoint for RevokeGatewayCredentials {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let summary = "Revoke a gateway's credentials. With `open`, it then needs none.";
        vec![
            delete(CREDENTIALS, summary, |p| Ok(Self(p.path("gatewayId"), p.flag("open")?)))
                .query(&["open"]),
        ]
    }

    async fn handle(cx: RequestContext, Self(id, is_open): Self) -> Handled<Self> {
        let id = cx.gateway_with_credentials(&id)?.gateway_id;
        let change = if is_open { CredentialChange::Remove } else { CredentialChange::Revoke };
        cx.commit([Command::SetGatewayCredentials(id, Box::new(change))]).await
    }
}

pub(super) fn credential_of(gateway: &Gateway) -> GatewayCredential {
    match gateway.credentials.as_ref().map(|all| all.current.map(|one| one.kind)) {
        None => GatewayCredential::None,
        Some(None) => GatewayCredential::Revoked,
        Some(Some(CredentialKind::Token)) => GatewayCredential::Token,
        Some(Some(CredentialKind::Certificate)) => GatewayCredential::Certificate,
    }
}

impl RequestContext {
    fn gateway_with_credentials(&self, id: &str) -> Result<Gateway, ApiError> {
        let gateway = self.gateway_to_change(id)?.clone();
        self.state
            .supports(Feature::GatewayCredentials)
            .then_some(gateway)
            .ok_or_else(unfinished_upgrade)
    }

    async fn gateway_config(
        &self,
        gateway: &Gateway,
        host: &str,
        secret: Option<Secret>,
    ) -> Result<wire::GatewayConfig, ApiError> {
        let (settings, state) = (&self.settings, &self.state);
        let public = settings
            .stations
            .public_address(true)
            .and_then(|it| Some(it.split_once("://")?.1.rsplit_once(':')?.0));
        let host = Some(host.trim())
            .filter(|it| !it.is_empty())
            .or(public)
            .unwrap_or(&settings.stations.host);
        let host = if host.parse::<std::net::Ipv6Addr>().is_ok() {
            format!("[{host}]")
        } else {
            host.to_owned()
        };
        let is_name = host.chars().all(|it| it.is_ascii_alphanumeric() || ".-_".contains(it));
        let address = host
            .strip_prefix('[')
            .and_then(|it| it.strip_suffix(']')?.parse::<std::net::Ipv6Addr>().ok());
        if host.len() > 90 || !is_name && address.is_none() {
            return Err(ApiError::invalid(
                "host",
                "a host name or an IP address is needed, without a port",
            ));
        }
        let listen = self.backend.with_node(|node, now| node.info(now).listen).await?;
        let udp = listen.gateways.first().and_then(|it| it.rsplit(':').next()?.parse().ok());
        let credentials = gateway.credentials.as_deref();
        let token =
            if let Some(Secret::Token(token)) = &secret { token.clone() } else { String::new() };
        let setups = Setups {
            state,
            gateway,
            settings,
            host: &host,
            udp_port: udp.unwrap_or(UDP_PORT),
            plan: radio_plan(state, settings, gateway),
            trust: station_trust(settings, &self.vault),
            credential: credentials.map(|all| all.current.map(|one| one.kind)),
            secret,
        };
        Ok(wire::GatewayConfig {
            credential: credential_of(gateway),
            created_at: credentials.and_then(|all| Some(all.current?.created_at)),
            waits_for_cups: credentials.is_some_and(|all| all.next.is_some()),
            token,
            setups: setups.all(),
        })
    }
}
