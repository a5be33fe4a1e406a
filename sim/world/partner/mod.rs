//! Simulates a roaming partner in both roles. It calls any node, and reads and writes its JSON
//! without the server's code.
//!
//! Until the workload ends, it also refuses connections, answers with an error page, loses its
//! answers, and sends them twice.
//!
//! Source: `chirpstack/src/api/backend/mod.rs`, `uplink/data_fns.rs` and `downlink/roaming.rs` of
//! chirpstack/chirpstack.

mod forwarding;
mod serving;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use api::{ApiError, Credentials, Outcome, ops, wire};
use backend_interfaces::HttpAnswer;
use futures_channel::oneshot;
use lorawan::{DevAddr, NetId, Region};
use openraft_rt::AsyncRuntime as _;
use scenario::Scenario;
use secrets::Secret;
use serde_json::{Value, json};

pub(crate) use self::serving::is_visitor;
use super::World;
use super::fleet::Fleet;
use super::fleet::backhaul::Backhaul;
use super::fleet::device_setup::region;
use super::fleet::gateway::SimGateway;
use super::fleet::state::world_now;
use super::machine::Machine;
use super::record::Record;
use crate::clocks::virtual_now;
use crate::node_world::BackendLink;
use crate::oracle::{Fact, PartnerFact};
use crate::rng::{Rng, Seed};
use crate::runtime::{Runtime, locked, sleep_virtual};

const URL: &str = "https://roaming.example.org";
const NET_ID: NetId = NetId::from_be_bytes([0, 0, 0x3C]);
/// That of every simulated cluster.
const HOME_NET_ID: &str = "000000";
const LIFETIME_S: u32 = 40;
/// One way through the internet.
const LATENCY: Range<Duration> = Duration::from_millis(5)..Duration::from_millis(60);
/// How long it waits for a response, and for an asynchronous answer.
const PATIENCE: Duration = Duration::from_secs(5);

/// The one partner of a run. All clones share its state.
#[derive(Clone)]
pub(crate) struct Partner(Arc<Shared>);

struct Shared {
    settings: scenario::Partner,
    region: &'static Region,
    is_asynchronous: bool,
    lifetime_s: u32,
    token: String,
    well_from: Duration,
    record: Record,
    /// Set when the world is complete.
    surroundings: OnceLock<(Vec<Machine>, Fleet)>,
    state: Mutex<State>,
}

struct State {
    rng: Rng,
    transactions: u32,
    /// Its requests that wait for an asynchronous answer, which comes with the name of its node.
    waiting: BTreeMap<u64, oneshot::Sender<(String, Value)>>,
    /// The addresses of its devices that have a roaming session.
    sessions: BTreeSet<DevAddr>,
    /// The frames of its devices that it has not answered yet.
    unanswered: BTreeSet<Vec<u8>>,
    /// The frames of its devices about which a call has failed.
    failed: BTreeSet<Vec<u8>>,
    gateway: forwarding::Gateway,
}

#[derive(Clone, Copy, PartialEq)]
enum Failure {
    NoConnection,
    ErrorPage,
    AnswerLost,
}

fn bytes_of(field: &Value) -> Vec<u8> {
    field.as_str().and_then(|text| hex::decode(text).ok()).unwrap_or_default()
}

fn result(code: &str) -> Value {
    json!({"Result": {"ResultCode": code}})
}

fn is_success(answer: &Value) -> bool {
    answer["Result"]["ResultCode"] == "Success"
}

impl Partner {
    pub(crate) fn new(scenario: &Scenario, seed: Seed, record: &Record) -> Self {
        let (settings, mut rng) = (scenario.partner.clone(), seed.stream("partner"));
        let is_asynchronous = rng.chance(settings.asynchronous.0);
        let lifetime_s = if rng.chance(settings.stateful.0) { LIFETIME_S } else { 0 };
        let state = State {
            rng,
            transactions: 0,
            waiting: BTreeMap::new(),
            sessions: BTreeSet::new(),
            unanswered: BTreeSet::new(),
            failed: BTreeSet::new(),
            gateway: forwarding::Gateway::default(),
        };
        Self(Arc::new(Shared {
            settings,
            region: region(scenario),
            is_asynchronous,
            lifetime_s,
            token: hex::encode::<[u8; 32]>(seed.bytes("partner token")),
            well_from: scenario.duration.0,
            record: record.clone(),
            surroundings: OnceLock::new(),
            state: Mutex::new(state),
        }))
    }

    /// Returns the call that makes it known to a cluster, if the scenario has it.
    pub(crate) fn creation(&self) -> Option<api::Operation> {
        self.0.settings.enabled.then(|| {
            self.0.record.guard("the partner's token", self.0.token.as_bytes());
            let partner = wire::RoamingPartner {
                net_id: NET_ID.to_string(),
                url: URL.into(),
                dev_addr_prefixes: vec![serving::PREFIX.into()],
                lifetime: self.0.lifetime_s,
                is_asynchronous: self.0.is_asynchronous,
                token: self.0.token.clone(),
                ..wire::RoamingPartner::default()
            };
            ops::CreateRoamingPartner(Box::new(partner)).into()
        })
    }

    /// Returns the way from a node to it.
    pub(crate) fn link(&self, node: &str) -> (&'static str, Arc<dyn BackendLink>) {
        (URL, Arc::new(Link { partner: Arc::downgrade(&self.0), node: node.to_owned() }))
    }

    fn draw<T>(&self, draw: impl FnOnce(&mut Rng) -> T) -> T {
        draw(&mut locked(&self.0.state).rng)
    }

    async fn travel(&self) {
        sleep_virtual(self.draw(|rng| rng.between(&LATENCY))).await;
    }

    fn observe(&self, fact: PartnerFact) {
        self.0.record.observe(Fact::Partner(fact));
    }

    fn fleet(&self) -> &Fleet {
        &self.0.surroundings.get().expect("it has been started").1
    }

    /// Posts a message to any node that takes it, as through a balancer.
    ///
    /// * Returns the name of that node, and its response.
    async fn post(&self, token: &str, message: &Value) -> Option<(String, Value)> {
        let mut machines = self.0.surroundings.get()?.0.clone();
        let first = self.draw(|rng| rng.index(machines.len()));
        machines.rotate_left(first);
        self.travel().await;
        for machine in machines {
            let Some(node) = machine.node() else { continue };
            let (message, token) = (message.clone(), Secret::new(token.to_owned()));
            let call = ops::TakeRoamingMessage { message, token };
            let call = node.call(Credentials::Anonymous, call.into());
            match Runtime::timeout(PATIENCE, call).await {
                Ok(Ok(Outcome::BackendMessage(response))) => {
                    return Some((machine.name().to_owned(), response.0.into()));
                }
                Ok(Err(ApiError::Unavailable(_))) => {}
                Ok(_) | Err(_) => return None,
            }
        }
        None
    }

    /// Makes a request. `taken` is called with the node that has taken it.
    ///
    /// * Returns the name of the node that answers, and its answer.
    async fn request(
        &self,
        (kind, mut message): (&str, Value),
        taken: impl FnOnce(&str),
    ) -> Option<(String, Value)> {
        let (sender, answer) = oneshot::channel();
        let id = self.address(kind, &mut message);
        locked(&self.0.state).waiting.insert(id, sender);
        let mut response = self.post(&self.0.token, &message).await;
        if let Some((node, _)) = &response {
            taken(node);
        }
        if self.0.is_asynchronous && response.is_some() {
            response = Runtime::timeout(PATIENCE, answer).await.ok().and_then(Result::ok);
        } else {
            self.travel().await;
        }
        locked(&self.0.state).waiting.remove(&id);
        response
    }

    /// Gives a request its header, and returns its TransactionID.
    fn address(&self, kind: &str, message: &mut Value) -> u64 {
        let mut state = locked(&self.0.state);
        state.transactions += 1;
        message["ProtocolVersion"] = json!("1.0");
        (message["SenderID"], message["ReceiverID"]) = (json!(NET_ID), json!(HOME_NET_ID));
        (message["MessageType"], message["TransactionID"]) =
            (json!(kind), json!(state.transactions));
        state.transactions.into()
    }

    /// Handles the POST of a node. It runs on the partner's host, so it outlives that node.
    async fn handle(self, node: String, message: Value) -> Result<HttpAnswer, String> {
        use Failure::{AnswerLost, ErrorPage, NoConnection};
        let (fails, kind) = self.draw(|rng| (rng.chance(self.0.settings.failures.0), rng.index(3)));
        let failure = (fails && virtual_now() < self.0.well_from)
            .then_some([NoConnection, ErrorPage, AnswerLost][kind]);
        self.note_call(&message, failure.is_some());
        let asked_at = virtual_now();
        self.travel().await;
        match failure {
            Some(NoConnection) => return Err("the connection is refused".to_owned()),
            Some(ErrorPage) => return Ok(HttpAnswer { status: 502, body: "<html>".into() }),
            Some(AnswerLost) | None => {}
        }
        let empty = HttpAnswer { status: 200, body: Vec::new() };
        if !message["Result"].is_null() {
            let id = message["TransactionID"].as_u64().unwrap_or_default();
            if let Some(waiting) = locked(&self.0.state).waiting.remove(&id) {
                waiting.send((node, message)).ok();
            }
            return Ok(empty);
        }
        if self.0.is_asynchronous {
            madsim::task::spawn(self.answer_later(node, message, asked_at, failure.is_some()));
            return Ok(empty);
        }
        let answer = self.answer(&node, &message, asked_at).await;
        self.travel().await;
        if failure.is_some() {
            return Err("the connection is reset".to_owned());
        }
        Ok(HttpAnswer { status: 200, body: answer.to_string().into() })
    }

    fn note_call(&self, message: &Value, fails: bool) {
        let frame = || bytes_of(&message["PHYPayload"]).into();
        if !message["ULMetaData"].is_null() {
            self.observe(PartnerFact::Forwarded(frame()));
            if fails {
                locked(&self.0.state).failed.insert(bytes_of(&message["PHYPayload"]));
                self.observe(PartnerFact::AsksAgain(frame()));
            }
        }
    }

    async fn answer_later(self, node: String, request: Value, asked_at: Duration, is_lost: bool) {
        let answer = self.answer(&node, &request, asked_at).await;
        let copies = if is_lost { 0 } else { self.draw(|rng| 1 + rng.index(8) / 7) };
        for _ in 0..copies {
            self.post(&self.0.token, &answer).await;
        }
    }

    async fn answer(&self, node: &str, request: &Value, asked_at: Duration) -> Value {
        let mut answer = match request["ULMetaData"].is_null() {
            true => self.take_downlink(node, request, asked_at).await,
            false => self.take_uplink(request),
        };
        let kind = request["MessageType"].as_str().unwrap_or_default().replace("Req", "Ans");
        answer["ProtocolVersion"] = request["ProtocolVersion"].clone();
        (answer["MessageType"], answer["TransactionID"]) =
            (json!(kind), request["TransactionID"].clone());
        (answer["SenderID"], answer["ReceiverID"]) = (json!(NET_ID), request["SenderID"].clone());
        answer
    }

    /// Makes a call under its NetID with another token, and one with its token under another NetID.
    async fn impersonate(&self) {
        for (sender, token) in
            [(NET_ID, "somebody else's token"), (NetId::default(), &self.0.token)]
        {
            let mut message = json!({"DevEUI": "0102030405060708"});
            self.address("PRStopReq", &mut message);
            message["SenderID"] = json!(sender);
            let taken = self.post(token, &message).await;
            let text = taken.map(|(node, _)| format!("{node} takes a call under a false name"));
            self.observe(PartnerFact::Checked(text));
        }
    }
}

impl World {
    /// Adds the partner's gateway, if the scenario has a partner.
    pub(super) async fn bring_in_partner(&mut self) -> Result<(), String> {
        if !self.scenario.partner.enabled {
            return Ok(());
        }
        let (name, place) = ("partner", self.scenario.gateways.total());
        let (host, address) = self.host(name, 13, 0);
        self.record.introduce_gateway(address, Partner::gateway());
        // It has none of the defects of the cluster's gateways.
        let scenario = Scenario { gateways: Default::default(), ..self.scenario.clone() };
        let sockets = (host, super::bind_two(host).await?);
        let line = Backhaul::new(&scenario, self.seed, (0, name), sockets, &self.machines);
        let who = (0, name.to_owned(), Partner::gateway());
        let mut gateway = SimGateway::new(&scenario, self.seed, who, line, world_now());
        let datagrams = gateway.give_to_partner();
        self.fleet.add(gateway);
        let place = (host, address, place as usize, super::fleet::gps::epoch(&self.scenario));
        self.partner.start((self.machines.clone(), self.fleet.clone()), place, datagrams);
        Ok(())
    }
}

struct Link {
    partner: std::sync::Weak<Shared>,
    node: String,
}

impl std::fmt::Debug for Link {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Link({} to the partner)", self.node)
    }
}

impl BackendLink for Link {
    fn post(
        &self,
        body: Vec<u8>,
    ) -> Pin<Box<dyn Future<Output = Result<HttpAnswer, String>> + Send + '_>> {
        Box::pin(async move {
            let partner = Partner(self.partner.upgrade().ok_or("the run is over")?);
            let message = serde_json::from_slice(&body).map_err(|why| why.to_string())?;
            let host = partner.host().ok_or("there is no route")?;
            let handled = host.spawn(partner.handle(self.node.clone(), message));
            handled.await.map_err(|why| why.to_string())?
        })
    }
}
