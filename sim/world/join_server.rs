//! Simulates an outside join server. It checks the MIC, refuses replays, and wraps all keys.
//!
//! Until the workload ends, it also refuses connections, answers with an error page, loses its
//! answer, and gives the answer to an earlier call.
//!
//! Sources: `pkg/joinserver/http_interop.go` of TheThingsNetwork/lorawan-stack, and
//! `backend/joinserver/join_request.go` of brocaar/lorawan.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use aes_kw::{KeyInit as _, KwAes128};
use api::{ops, wire};
use backend_interfaces::HttpAnswer;
use lorawan::{
    Aes, CfList, DevEui, DevNonce, Frame, JoinAccept, JoinContext, JoinNonce, JoinReqType,
    JoinRequest, Key, SessionKeys, derive_js_int_key, derive_session_1_0, derive_session_1_1,
};
use openraft_rt::AsyncRuntime as _;
use scenario::Scenario;
use serde_json::{Value, json};

use super::observers::decoder::RegisteredKeys;
use super::record::Record;
use crate::clocks::virtual_now;
use crate::node_world::BackendLink;
use crate::oracle::{Fact, JoinServerFact};
use crate::rng::{Rng, Seed};
use crate::runtime::{Runtime, locked};

const URL: &str = "https://js.example.org";
const LABEL: &str = "000000";

/// The one join server of a run. All clones share its state.
#[derive(Clone, Debug)]
pub(crate) struct JoinServer {
    settings: scenario::JoinServer,
    well_from: Duration,
    kek: [u8; 16],
    state: Arc<Mutex<State>>,
    record: Record,
}

#[derive(Debug)]
struct State {
    rng: Rng,
    /// The used DevNonces of each device. Their number is its last JoinNonce.
    nonces: BTreeMap<DevEui, BTreeSet<DevNonce>>,
    last_answer: Value,
}

#[derive(Clone, Copy, PartialEq)]
enum Failure {
    NoConnection,
    ErrorPage,
    AnswerLost,
    EarlierAnswer,
}

impl JoinServer {
    pub(crate) fn new(scenario: &Scenario, seed: Seed, record: &Record) -> Self {
        let mut rng = seed.stream("join server");
        let mut kek = [0; 16];
        rng.fill(&mut kek);
        let state = State { rng, nonces: BTreeMap::new(), last_answer: Value::Null };
        Self {
            settings: scenario.join_server.clone(),
            well_from: scenario.duration.0,
            kek,
            state: Arc::new(Mutex::new(state)),
            record: record.clone(),
        }
    }

    /// Returns the call that makes it known to a cluster, if it has devices.
    pub(crate) fn creation(&self) -> Option<api::Operation> {
        self.settings.devices.as_ref()?;
        self.record.guard("the key encryption key", &self.kek);
        let server = wire::JoinServer {
            name: "maker".into(),
            url: URL.into(),
            join_eui_prefixes: vec!["70b3d57ed0000000/36".into()],
            keks: [(LABEL.into(), hex::encode(self.kek))].into(),
            ..wire::JoinServer::default()
        };
        Some(ops::CreateJoinServer(Box::new(server)).into())
    }

    /// Returns the way from the nodes to it.
    pub(crate) fn link(&self) -> (&'static str, Arc<dyn BackendLink>) {
        (URL, Arc::new(Link(self.clone())))
    }

    fn draw(&self) -> (Duration, Option<Failure>) {
        use Failure::{AnswerLost, EarlierAnswer, ErrorPage, NoConnection};
        let rng = &mut locked(&self.state).rng;
        let fails = rng.chance(self.settings.failures.0) && virtual_now() < self.well_from;
        let failure = [NoConnection, ErrorPage, AnswerLost, EarlierAnswer][rng.index(4)];
        (rng.between(&self.settings.takes.0), fails.then_some(failure))
    }

    fn answer(&self, request: &Value) -> Value {
        let mut answer =
            self.join(request).unwrap_or_else(|code| json!({"Result": {"ResultCode": code}}));
        answer["ProtocolVersion"] = request["ProtocolVersion"].clone();
        answer["MessageType"] = json!("JoinAns");
        answer["TransactionID"] = request["TransactionID"].clone();
        answer["SenderID"] = request["ReceiverID"].clone();
        answer["ReceiverID"] = request["SenderID"].clone();
        locked(&self.state).last_answer = answer.clone();
        answer
    }

    /// Errors: the result code of the refusal.
    fn join(&self, request: &Value) -> Result<Value, &'static str> {
        let frame = bytes_of(request, "PHYPayload");
        let Ok(Frame::JoinRequest(signed)) = Frame::parse(&frame) else {
            return Err("MalformedRequest");
        };
        let JoinRequest { dev_eui, dev_nonce, .. } = signed.fields;
        let root = self.record.root_keys(dev_eui).ok_or("UnknownDevEUI")?;
        if !signed.verify(&Aes::new(root.nwk_key.as_ref().unwrap_or(&root.app_key))) {
            return Err("MICFailed");
        }
        let join_nonce = self.use_nonce(request, dev_eui, dev_nonce).ok_or("FrameReplayed")?;
        let accept = accept_of(request, join_nonce).ok_or("MalformedRequest")?;
        let agreed = JoinServerFact::Agreed(dev_nonce, accept.dev_addr);
        self.record.observe(Fact::JoinServer(dev_eui, agreed));
        let (phy_payload, keys) = session_of(&root, &signed.fields, &accept);
        let phy_payload = hex::encode_upper(phy_payload);
        let mut answer = json!({"Result": {"ResultCode": "Success"}, "PHYPayload": phy_payload});
        for (name, key) in named(keys) {
            let mut wrapped = [0; 24];
            let cipher = KwAes128::new(&self.kek.into());
            cipher.wrap_key(key.expose(), &mut wrapped).expect("a key has two blocks");
            answer[name] = json!({"KEKLabel": LABEL, "AESKey": hex::encode_upper(wrapped)});
        }
        Ok(answer)
    }

    fn use_nonce(&self, request: &Value, device: DevEui, nonce: DevNonce) -> Option<JoinNonce> {
        let must_rise = request["MACVersion"] == "1.0.4" || request["MACVersion"] == "1.1";
        let mut state = locked(&self.state);
        let used = state.nonces.entry(device).or_default();
        let is_fresh = !(must_rise && used.last() > Some(&nonce)) && used.insert(nonce);
        u32::try_from(used.len()).ok().filter(|_| is_fresh).map(JoinNonce)
    }
}

fn bytes_of(request: &Value, field: &str) -> Vec<u8> {
    request[field].as_str().and_then(|text| hex::decode(text).ok()).unwrap_or_default()
}

fn accept_of(request: &Value, join_nonce: JoinNonce) -> Option<JoinAccept> {
    let settings = *bytes_of(request, "DLSettings").first()?;
    let cf_list = <[u8; 16]>::try_from(bytes_of(request, "CFList")).ok();
    Some(JoinAccept {
        join_nonce,
        net_id: request["SenderID"].as_str()?.parse().ok()?,
        dev_addr: request["DevAddr"].as_str()?.parse().ok()?,
        opt_neg: settings & 0x80 != 0,
        rx1_dr_offset: settings >> 4 & 0x07,
        rx2_dr: settings & 0x0F,
        rx_delay: request["RxDelay"].as_u64()?.try_into().ok()?,
        cf_list: cf_list.as_ref().map(CfList::parse).transpose().ok()?,
    })
}

/// Returns the join-accept and the session keys.
fn session_of(
    root: &RegisteredKeys,
    request: &JoinRequest,
    accept: &JoinAccept,
) -> (Vec<u8>, SessionKeys) {
    let JoinRequest { join_eui, dev_eui, dev_nonce } = *request;
    let (key, nonce) = (root.nwk_key.as_ref().unwrap_or(&root.app_key), accept.join_nonce);
    if !accept.opt_neg {
        return (accept.encode_1_0(key), derive_session_1_0(key, nonce, accept.net_id, dev_nonce));
    }
    let context = JoinContext { join_req_type: JoinReqType::Join, join_eui, dev_nonce };
    let frame = accept.encode_1_1(&derive_js_int_key(key, dev_eui), key, &context);
    (frame, derive_session_1_1(key, &root.app_key, nonce, join_eui, dev_nonce))
}

fn named(keys: SessionKeys) -> Vec<(&'static str, Key)> {
    match keys {
        SessionKeys::V1_0 { nwk_s_key, app_s_key } => {
            vec![("NwkSKey", nwk_s_key), ("AppSKey", app_s_key)]
        }
        SessionKeys::V1_1 { f_nwk_s_int_key, s_nwk_s_int_key, nwk_s_enc_key, app_s_key } => vec![
            ("FNwkSIntKey", f_nwk_s_int_key),
            ("SNwkSIntKey", s_nwk_s_int_key),
            ("NwkSEncKey", nwk_s_enc_key),
            ("AppSKey", app_s_key),
        ],
    }
}

#[derive(Debug)]
struct Link(JoinServer);

impl Link {
    async fn call(&self, body: &[u8]) -> Result<HttpAnswer, String> {
        let Self(server) = self;
        let request: Value = serde_json::from_slice(body).map_err(|why| why.to_string())?;
        let frame = bytes_of(&request, "PHYPayload");
        let Ok(Frame::JoinRequest(signed)) = Frame::parse(&frame) else {
            return Err("this is no join-request".to_owned());
        };
        let JoinRequest { dev_eui, .. } = signed.fields;
        let observe = |fact| server.record.observe(Fact::JoinServer(dev_eui, fact));
        observe(JoinServerFact::Asked(frame.into()));
        let (takes, failure) = server.draw();
        Runtime::sleep(takes / 2).await;
        let (status, body) = match failure {
            Some(Failure::NoConnection) => return Err("the connection is refused".to_owned()),
            Some(Failure::ErrorPage) => (502, "<html>".to_owned()),
            Some(Failure::EarlierAnswer) => (200, locked(&server.state).last_answer.to_string()),
            Some(Failure::AnswerLost) | None => (200, server.answer(&request).to_string()),
        };
        Runtime::sleep(takes / 2).await;
        if failure == Some(Failure::AnswerLost) {
            std::future::pending::<()>().await;
        }
        Ok(HttpAnswer { status, body: body.into() })
    }
}

impl BackendLink for Link {
    fn post(
        &self,
        body: Vec<u8>,
    ) -> Pin<Box<dyn Future<Output = Result<HttpAnswer, String>> + Send + '_>> {
        Box::pin(async move { self.call(&body).await })
    }
}
