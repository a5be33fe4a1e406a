//! Operations on roaming partners. They concern all tenants, so only a global administrator sees
//! them.

use std::collections::BTreeMap;

use clock::WallTime;
use integration::roaming::{CALLS_PER_SECOND_DEFAULT, Settings};
use integration::target::Target;
use lorawan::NetId;
use store::roaming::{Partner, RoamingCommand, Role, Traffic, Usage};
use store::{Put, Update};

use crate::ApiError;
use crate::context::{RequestContext, check_plain_name, contains, missing, page};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::wrapped;
use crate::ops::backend_targets::{hidden, list_of, ns_id_of, with_kept_secrets};
use crate::wire::{self, Empty, List, ListQuery, RoamingRole};

/// Add a roaming partner.
#[endpoint(Admin, Write, POST "/api/v1/roaming-partners" {
    summary: "Add a roaming partner. The response has its token.",
    body: wrapped::<wire::RoamingPartner>,
    example: r#"{"roamingPartner": {"netId": "00003c", "name": "harbour",
                    "url": "https://roaming.example.org"}}"#,
    parse: |params| Ok(Self(Box::new(params.needed("roamingPartner")?))),
})]
async fn create_roaming_partner(
    cx: RequestContext,
    given: Box<wire::RoamingPartner>,
) -> ApiResult<wire::RoamingPartnerCreated> {
    let net_id =
        given.net_id.parse().map_err(|why| ApiError::invalid("netId", format!("{why}")))?;
    if net_id == cx.settings.net_id {
        return Err(ApiError::invalid("netId", "this is the NetID of this network itself"));
    }
    let token = hex::encode::<[u8; 24]>(cx.random_bytes());
    let (value, token) =
        cx.partner_of_wire(net_id, *given, Settings { token, ..Default::default() })?;
    cx.commit([RoamingCommand::Put(Put { must_exist: Some(false), value }).into()]).await?;
    Ok(wire::RoamingPartnerCreated { net_id: net_id.to_string(), token })
}

/// List the roaming partners.
#[endpoint(Admin, List, GET "/api/v1/roaming-partners" {
    summary: "List roaming partners.",
    query: &["limit", "offset", "search"],
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_roaming_partners(
    cx: RequestContext,
    query: ListQuery,
) -> ApiResult<List<wire::RoamingPartnerDetails>> {
    let is_found = |one: &&Partner| contains(&query.search, &[&one.name, &one.net_id.to_string()]);
    let (total_count, shown) =
        page(query.limit, query.offset, cx.state.partners().filter(is_found));
    let result = shown.into_iter().map(|one| cx.partner_to_wire(one));
    Ok(List { total_count, result: result.collect::<ApiResult<_>>()? })
}

/// Show a roaming partner and its usage, without its secrets.
#[endpoint(Admin, Read, GET "/api/v1/roaming-partners/{id}" {
    summary: "One roaming partner, by NetID or name.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_roaming_partner(
    cx: RequestContext,
    id: String,
) -> ApiResult<wire::RoamingPartnerDetails> {
    cx.partner_to_wire(cx.partner(&id)?)
}

/// Change a roaming partner.
#[endpoint(Admin, Write, PUT "/api/v1/roaming-partners/{id}" {
    summary: "Change a roaming partner.",
    body: wrapped::<wire::RoamingPartner>,
    query: &["ifUpdatedAt"],
    parse: |params| {
        let set = |partner: &mut wire::RoamingPartner, id| partner.net_id = id;
        Ok(Self(Box::new(params.with_path("roamingPartner", "id", set)?), params.if_updated_at()?))
    },
})]
async fn update_roaming_partner(
    cx: RequestContext,
    given: Box<wire::RoamingPartner>,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let old = cx.partner(&given.net_id)?;
    let (value, _) = cx.partner_of_wire(old.net_id, *given, cx.partner_settings(old)?)?;
    let update = Update::Partner(Box::new(Put { must_exist: Some(true), value }));
    cx.commit([cx.update_command(update, version)?]).await
}

/// Delete a roaming partner, with its usage.
#[endpoint(Admin, Write, DELETE "/api/v1/roaming-partners/{id}" {
    summary: "Delete a roaming partner, with its usage.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn delete_roaming_partner(cx: RequestContext, id: String) -> ApiResult<Empty> {
    cx.commit([RoamingCommand::Delete(cx.partner(&id)?.net_id).into()]).await
}

impl RequestContext {
    fn partner(&self, id: &str) -> ApiResult<&Partner> {
        let named = || self.state.partners().find(|one| one.name.eq_ignore_ascii_case(id.trim()));
        let found = id.parse().ok().and_then(|net_id| self.state.partner(net_id)).or_else(named);
        found.ok_or_else(|| missing("roaming partner", id))
    }

    fn partner_settings(&self, partner: &Partner) -> ApiResult<Settings> {
        let closed = || ApiError::Conflict("this node cannot open the settings".to_owned());
        Settings::open(&self.vault, partner).ok_or_else(closed)
    }

    fn partner_to_wire(&self, partner: &Partner) -> ApiResult<wire::RoamingPartnerDetails> {
        let settings = self.partner_settings(partner)?;
        let roaming_partner = wire::RoamingPartner {
            net_id: partner.net_id.to_string(),
            name: partner.name.clone(),
            url: settings.target.url,
            role: match partner.role {
                Role::Both => RoamingRole::Both,
                Role::Serving => RoamingRole::Serving,
                Role::Forwarding => RoamingRole::Forwarding,
            },
            dev_addr_prefixes: partner.dev_addr_prefixes.iter().map(ToString::to_string).collect(),
            join_eui_prefixes: partner.join_eui_prefixes.iter().map(ToString::to_string).collect(),
            lifetime: settings.lifetime_s,
            is_asynchronous: settings.is_asynchronous,
            has_role_suffix: settings.has_role_suffix,
            ns_id: settings.ns_id.map(|id| id.to_string()).unwrap_or_default(),
            calls_per_second: settings.calls_per_second,
            token: String::new(),
            headers: hidden(settings.target.headers),
            ca_certificate: settings.target.ca_certificate,
            client_certificate: settings.target.client_certificate,
            client_key: String::new(),
        };
        Ok(wire::RoamingPartnerDetails {
            roaming_partner,
            usage: partner.usage.iter().rev().map(usage_to_wire).collect(),
            error: partner.failure(self.now.wall).map(|it| it.text.clone()).unwrap_or_default(),
            updated_at: Some(partner.updated_at),
        })
    }

    /// Takes the secrets that `given` leaves empty from `old`. Also returns the token.
    fn partner_of_wire(
        &self,
        net_id: NetId,
        given: wire::RoamingPartner,
        old: Settings,
    ) -> ApiResult<(Partner, String)> {
        let name = if given.name.is_empty() { net_id.to_string() } else { given.name };
        check_plain_name(&name)?;
        let target = Target {
            url: given.url,
            headers: given.headers,
            ca_certificate: given.ca_certificate,
            client_certificate: given.client_certificate,
            client_key: given.client_key,
            ..Target::default()
        };
        let settings = Settings {
            target: with_kept_secrets(target, &old.target)?,
            has_role_suffix: given.has_role_suffix,
            ns_id: ns_id_of(&given.ns_id)?,
            is_asynchronous: given.is_asynchronous,
            lifetime_s: given.lifetime,
            calls_per_second: match given.calls_per_second {
                0 => CALLS_PER_SECOND_DEFAULT,
                calls => calls,
            },
            token: if given.token.is_empty() { old.token } else { given.token.trim().to_owned() },
        };
        settings.check().map_err(|(field, why)| ApiError::invalid(field, why))?;
        self.check_distinct(net_id, &name, &settings.token)?;
        let partner = Partner {
            net_id,
            name,
            role: match given.role {
                RoamingRole::Both => Role::Both,
                RoamingRole::Serving => Role::Serving,
                RoamingRole::Forwarding => Role::Forwarding,
            },
            dev_addr_prefixes: list_of("devAddrPrefixes", &given.dev_addr_prefixes)?,
            join_eui_prefixes: list_of("joinEuiPrefixes", &given.join_eui_prefixes)?,
            settings: settings.seal(&self.vault, net_id, self.random_bytes()),
            updated_at: self.now.wall,
            usage: BTreeMap::new(),
            failures: BTreeMap::new(),
        };
        Ok((partner, settings.token))
    }

    /// Two partners with one token could each speak for the other.
    fn check_distinct(&self, net_id: NetId, name: &str, token: &str) -> ApiResult<()> {
        for other in self.state.partners().filter(|other| other.net_id != net_id) {
            let taken = |field| ApiError::invalid(field, format!("{} has the same", other.net_id));
            if other.name.eq_ignore_ascii_case(name) {
                return Err(taken("name"));
            }
            if Settings::open(&self.vault, other).is_some_and(|it| it.token == token) {
                return Err(taken("token"));
            }
        }
        Ok(())
    }
}

fn usage_to_wire((month, usage): (&String, &Usage)) -> wire::RoamingUsage {
    let [served_uplinks, served_downlinks, forwarded_uplinks, forwarded_downlinks] =
        usage.map(|Traffic { frames, airtime_us }| wire::RoamingTraffic {
            frames,
            airtime_ms: airtime_us / 1_000,
        });
    wire::RoamingUsage {
        month: month.clone(),
        served_uplinks,
        served_downlinks,
        forwarded_uplinks,
        forwarded_downlinks,
    }
}
