//! Operations on join servers. They answer for the devices of all tenants, so only a global
//! administrator sees them.

use backend_interfaces::{AnswerError, JoinReq};
use clock::WallTime;
use integration::backend_post::Post;
use integration::join_server::{CALLS_PER_SECOND_DEFAULT, Settings};
use integration::target::Target;
use lorawan::{Aes, DevEui, DevNonce, JoinRequest, Key};
use mac::JoinServerFailure;
use store::join_servers::{JoinEuiPrefix, JoinServer};
use store::{Command, Put, Update};

use super::backend_targets::{hidden, list_of, ns_id_of, with_kept, with_kept_secrets};
use crate::ApiError;
use crate::context::{RequestContext, check_plain_name, contains, missing, page};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{schema, wrapped};
use crate::wire::{self, Created, Empty, List, ListQuery};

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
    let post = Post { target: settings.target.clone(), body, shares_connection: false };
    let response = cx.backend.outbound()?.post_message(post).await?;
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
        let target = Target {
            url: given.url,
            headers: given.headers,
            ca_certificate: given.ca_certificate,
            client_certificate: given.client_certificate,
            client_key: given.client_key,
            ..Target::default()
        };
        let prefixes: Vec<JoinEuiPrefix> = list_of("joinEuiPrefixes", &given.join_eui_prefixes)?;
        if prefixes.is_empty() {
            let why = "name at least one; 0000000000000000/0 takes every JoinEUI";
            return Err(ApiError::invalid("joinEuiPrefixes", why));
        }
        let settings = Settings {
            target: with_kept_secrets(target, &old.target)?,
            ns_id: ns_id_of(&given.ns_id)?,
            keks: with_kept("keks", given.keks, Some(&old.keks))?,
            calls_per_second: match given.calls_per_second {
                0 => CALLS_PER_SECOND_DEFAULT,
                calls => calls,
            },
        };
        settings.check().map_err(|(field, why)| ApiError::invalid(field, why))?;
        Ok(JoinServer {
            prefixes,
            settings: settings.seal(&self.vault, &given.name, self.random_bytes()),
            name: given.name,
            updated_at: self.now.wall,
        })
    }
}
