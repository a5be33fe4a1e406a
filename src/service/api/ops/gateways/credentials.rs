//! Operations on the credentials and the set-up of a gateway.

use gateway::certificate_authority::{Authority, pem};
use sha2::{Digest as _, Sha256};
use store::Command;
use store::model::{Credential, CredentialChange, CredentialKind, Gateway, GatewayCredentials};

use crate::ApiError;
use crate::context::{RequestContext, text_of_secret};
use crate::endpoint::{ApiResult, endpoint};
use crate::gateway_setup::{Secret, Setups};
use crate::http::schema;
use crate::wire::{self, Empty, GatewayCredential};
use node::{radio_plan, station_trust};

const UDP_PORT: u16 = 1_700;

/// Show what a gateway must be given. `host` is the server's name for it.
#[endpoint(PerObject, Read, GET "/api/v1/gateways/{gatewayId}/config" {
    summary: "The files and form values with which a gateway connects.",
    query: &["host"],
    parse: |params| Ok(Self(params.path("gatewayId"), params.text("host"))),
})]
async fn get_gateway_config(
    cx: RequestContext,
    id: String,
    host: String,
) -> ApiResult<wire::GatewayConfig> {
    cx.gateway_config(cx.gateway(&id)?, &host, None).await
}

/// Make a token or a client certificate for a gateway.
#[endpoint(PerObject, Write, POST "/api/v1/gateways/{gatewayId}/credentials" {
    summary: "Make a gateway's token or certificate, which is shown once.",
    body: schema::<wire::CredentialRequest>,
    example: r#"{"host": "lora.example.org"}"#,
    parse: |params| Ok(Self(params.path("gatewayId"), params.whole()?)),
})]
async fn create_gateway_credentials(
    cx: RequestContext,
    id: String,
    request: wire::CredentialRequest,
) -> ApiResult<wire::GatewayConfig> {
    let mut gateway = cx.gateway_to_change(&id)?.clone();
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
    let new = Credential { kind, digest: Sha256::digest(shown).into(), created_at: cx.now.wall };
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
    let station = config.setups.iter().find(|one| one.protocol == wire::GatewayProtocol::Station);
    if let Some(setup) = station.filter(|one| request.certificate && !one.obstacle.is_empty()) {
        return Err(ApiError::invalid("certificate", setup.obstacle.clone()));
    }
    cx.commit([Command::SetGatewayCredentials(id, Box::new(change))]).await?;
    Ok(config)
}

/// End the credentials of a gateway. `is_open` says whether it then needs none.
#[endpoint(PerObject, Write, DELETE "/api/v1/gateways/{gatewayId}/credentials" {
    summary: "Revoke a gateway's credentials. With `open`, it then needs none.",
    query: &["open"],
    parse: |params| Ok(Self(params.path("gatewayId"), params.flag("open")?)),
})]
async fn revoke_gateway_credentials(
    cx: RequestContext,
    id: String,
    is_open: bool,
) -> ApiResult<Empty> {
    let id = cx.gateway_to_change(&id)?.gateway_id;
    let change = if is_open { CredentialChange::Remove } else { CredentialChange::Revoke };
    cx.commit([Command::SetGatewayCredentials(id, Box::new(change))]).await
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
    async fn gateway_config(
        &self,
        gateway: &Gateway,
        host: &str,
        secret: Option<Secret>,
    ) -> ApiResult<wire::GatewayConfig> {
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
