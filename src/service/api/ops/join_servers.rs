//! Operations on join servers. They answer for the devices of all tenants, so only a global
//! administrator sees them.

use std::collections::BTreeSet;

use backend_interfaces::{AnswerError, JoinReq};
use clock::WallTime;
use integration::join_server::{CALLS_PER_SECOND_DEFAULT, Settings};
use integration::target::Target;
use lorawan::{Aes, DevEui, DevNonce, JoinRequest, Key};
use mac::JoinServerFailure;
use store::join_servers::{JoinEuiPrefix, JoinServer};
use store::{Command, Put, Update};

use crate::ApiError;
use crate::context::{RequestContext, check_plain_name, contains, missing, page};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{schema, wrapped};
use crate::wire::{self, Created, Empty, List, ListQuery, Tags};

/// No device has this DevEUI.
const TEST_DEVICE: DevEui = DevEui::from_be_bytes([0xFF; 8]);

/// Add a join server.
#[endpoint(Admin, Write, POST "/api/v1/join-servers" {
    summary: "Add a join server.",
    body: wrapped::<wire::JoinServer>,
    example: r#"{"joinServer": {"name": "maker", "url": "https://js.example.org",
                    "joinEuiPrefixes": ["70b3d57ed0000000/36"],
                    "keks": {"000013": "000102030405060708090a0b0c0d0e0f"}}}"#,
    parse: |params| Ok(Self(Box::new(params.needed("joinServer")?))),
})]
async fn create_join_server(
    cx: RequestContext,
    given: Box<wire::JoinServer>,
) -> ApiResult<Created> {
    check_plain_name(&given.name)?;
    let value = cx.join_server_of_wire(*given, &Settings::default())?;
    let created = Created { id: value.name.clone() };
    cx.commit([Command::PutJoinServer(Box::new(Put { must_exist: Some(false), value }))]).await?;
    Ok(created)
}

/// List the join servers.
#[endpoint(Admin, List, GET "/api/v1/join-servers" {
    summary: "List join servers.",
    query: &["limit", "offset", "search"],
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_join_servers(
    cx: RequestContext,
    query: ListQuery,
) -> ApiResult<List<wire::JoinServerDetails>> {
    let found = cx.state.join_servers().filter(|one| contains(&query.search, &[&one.name]));
    let (total_count, shown) = page(query.limit, query.offset, found);
    let result = shown.into_iter().map(|one| cx.join_server_to_wire(one));
    Ok(List { total_count, result: result.collect::<ApiResult<_>>()? })
}

/// Show a join server, without its secrets.
#[endpoint(Admin, Read, GET "/api/v1/join-servers/{id}" {
    summary: "One join server.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_join_server(cx: RequestContext, name: String) -> ApiResult<wire::JoinServerDetails> {
    cx.join_server_to_wire(cx.join_server(&name)?)
}

/// Change a join server.
#[endpoint(Admin, Write, PUT "/api/v1/join-servers/{id}" {
    summary: "Change a join server.",
    body: wrapped::<wire::JoinServer>,
    query: &["ifUpdatedAt"],
    parse: |params| {
        let set = |server: &mut wire::JoinServer, name| server.name = name;
        Ok(Self(Box::new(params.with_path("joinServer", "id", set)?), params.if_updated_at()?))
    },
})]
async fn update_join_server(
    cx: RequestContext,
    given: Box<wire::JoinServer>,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let old = cx.join_server(&given.name)?;
    let given = wire::JoinServer { name: old.name.clone(), ..*given };
    let value = cx.join_server_of_wire(given, &cx.settings_of(old)?)?;
    let update = Update::JoinServer(Box::new(Put { must_exist: Some(true), value }));
    cx.commit([cx.update_command(update, version)?]).await
}

/// Delete a join server. The sessions that it has given go on.
#[endpoint(Admin, Write, DELETE "/api/v1/join-servers/{id}" {
    summary: "Delete a join server.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn delete_join_server(cx: RequestContext, name: String) -> ApiResult<Empty> {
    cx.commit([Command::DeleteJoinServer(cx.join_server(&name)?.name.clone())]).await
}

/// Send a join server, from this node, a JoinReq for a device that does not exist.
#[endpoint(Admin, FreshRead, POST "/api/v1/join-servers/{id}/test" {
    summary: "Ask it about a device that does not exist; 200 also if that fails.",
    body: schema::<Empty>,
    example: "{}",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn test_join_server(cx: RequestContext, name: String) -> ApiResult<wire::JoinServerTest> {
    let server = cx.join_server(&name)?;
    let settings = cx.settings_of(server)?;
    let question = cx.test_question(server);
    let body = question.to_json(settings.ns_id);
    let response = cx.backend.outbound()?.ask_join_server(settings.target.clone(), body).await?;
    let answer = response
        .map_err(JoinServerFailure::Unanswered)
        .and_then(|response| Ok(question.read_answer(&response, &settings.keks())?));
    let (is_ok, message) = match answer {
        Err(JoinServerFailure::Answer(AnswerError::Refused { code, .. }))
            if ["UnknownDevEUI", "MICFailed"].contains(&code.as_str()) =>
        {
            (true, format!("the join server answers, and refuses the test device with {code}"))
        }
        Err(failure) => (false, failure.to_string()),
        Ok(_) => (false, "the join server accepts a join-request with a made-up MIC".to_owned()),
    };
    Ok(wire::JoinServerTest { is_ok, message })
}

impl RequestContext {
    fn join_server(&self, name: &str) -> ApiResult<&JoinServer> {
        self.state.join_server(name.trim()).ok_or_else(|| missing("join server", name))
    }

    fn settings_of(&self, server: &JoinServer) -> ApiResult<Settings> {
        let closed = || ApiError::Conflict("this node cannot open the settings".to_owned());
        Settings::open(&self.vault, server).ok_or_else(closed)
    }

    fn test_question(&self, server: &JoinServer) -> JoinReq {
        let join_eui = server.prefixes.first().map(|prefix| prefix.first()).unwrap_or_default();
        let request = JoinRequest { join_eui, dev_eui: TEST_DEVICE, dev_nonce: DevNonce(0) };
        let net_id = self.settings.net_id;
        JoinReq {
            net_id,
            join_eui,
            transaction_id: u32::from_be_bytes(self.random_bytes()),
            mac_version: "1.0.3",
            phy_payload: request.encode(&Aes::new(&Key::from_bytes(self.random_bytes()))),
            dev_eui: TEST_DEVICE,
            dev_addr: mac::DevAddrPrefix::of(net_id).fill(1),
            rx_delay: 1,
            ..JoinReq::default()
        }
    }

    fn join_server_to_wire(&self, server: &JoinServer) -> ApiResult<wire::JoinServerDetails> {
        let Settings { target, ns_id, keks, calls_per_second } = self.settings_of(server)?;
        let hidden =
            |secrets: Tags| secrets.into_keys().map(|name| (name, String::new())).collect();
        let join_server = wire::JoinServer {
            name: server.name.clone(),
            join_eui_prefixes: server.prefixes.iter().map(ToString::to_string).collect(),
            url: target.url,
            ns_id: ns_id.map(|id| id.to_string()).unwrap_or_default(),
            calls_per_second,
            keks: hidden(keks),
            headers: hidden(target.headers),
            ca_certificate: target.ca_certificate,
            client_certificate: target.client_certificate,
            client_key: String::new(),
        };
        Ok(wire::JoinServerDetails { join_server, updated_at: Some(server.updated_at) })
    }

    /// Takes the secrets that `given` leaves empty from `old`.
    fn join_server_of_wire(
        &self,
        given: wire::JoinServer,
        old: &Settings,
    ) -> ApiResult<JoinServer> {
        let keeps_key = given.client_key.is_empty() && !given.client_certificate.is_empty();
        let mut target = Target {
            url: given.url.trim().to_owned(),
            ca_certificate: given.ca_certificate,
            client_certificate: given.client_certificate,
            client_key: if keeps_key { old.target.client_key.clone() } else { given.client_key },
            ..Target::default()
        };
        // Another host must not be sent the credentials of this one.
        let origin = |target: &Target| target.url().ok().map(|url| url.origin());
        let old_headers = (origin(&target) == origin(&old.target)).then_some(&old.target.headers);
        target.headers = with_kept("headers", given.headers, old_headers)?;
        let ns_id = Some(given.ns_id.trim()).filter(|text| !text.is_empty()).map(str::parse);
        let settings = Settings {
            target,
            ns_id: ns_id.transpose().map_err(|why| ApiError::invalid("nsId", format!("{why}")))?,
            keks: with_kept("keks", given.keks, Some(&old.keks))?,
            calls_per_second: match given.calls_per_second {
                0 => CALLS_PER_SECOND_DEFAULT,
                calls => calls,
            },
        };
        settings.check().map_err(|(field, why)| ApiError::invalid(field, why))?;
        Ok(JoinServer {
            prefixes: prefixes_of(&given.join_eui_prefixes)?,
            settings: settings.seal(&self.vault, &given.name, self.random_bytes()),
            name: given.name,
            updated_at: self.now.wall,
        })
    }
}

fn with_kept(field: &str, given: Tags, old: Option<&Tags>) -> ApiResult<Tags> {
    let fill = |(name, secret): (String, String)| {
        let new = Some(secret.trim()).filter(|secret| !secret.is_empty());
        match new.or_else(|| old?.get(&name).map(String::as_str)) {
            Some(secret) => Ok((name, secret.to_owned())),
            None if old.is_none() => {
                Err(ApiError::invalid(field, format!("`{name:.64}` needs a value for this host")))
            }
            None => Err(ApiError::invalid(field, format!("`{name:.64}` needs a value"))),
        }
    };
    given.into_iter().map(fill).collect()
}

/// Takes prefixes as a list, or with commas, semicolons or line ends between them.
fn prefixes_of(texts: &[String]) -> ApiResult<Vec<JoinEuiPrefix>> {
    let invalid = |why: String| ApiError::invalid("joinEuiPrefixes", why);
    let words = texts.iter().flat_map(|text| text.split([',', ';', '\n'])).map(str::trim);
    let read = |word: &str| word.parse().map_err(|why| invalid(format!("`{word:.64}`: {why}")));
    let all: BTreeSet<_> =
        words.filter(|word| !word.is_empty()).map(read).collect::<ApiResult<_>>()?;
    if all.is_empty() {
        return Err(invalid(
            "name at least one; 0000000000000000/0 takes every JoinEUI".to_owned(),
        ));
    }
    Ok(all.into_iter().collect())
}
