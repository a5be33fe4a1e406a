//! Simulates the person who operates the network. This simulated operator registers devices and
//! gateways, queues downlinks and reads the event log.
//!
//! The simulated operator calls the API with the privileges of a local user on a node's machine.
//! Each call goes to the first node that accepts it. If an API call times out, the node might still
//! have executed it. After a timeout, the simulated operator retries calls that create devices,
//! gateways and similar objects, but never a call that queues a downlink.

pub(super) mod profiles;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::wire::{
    self, Application, Device, DeviceActivation, DeviceKeys, EventItem, Gateway, MqttUser,
};
use api::{ApiError, Credentials, EventFilter, Operation, Outcome, Unavailable, ops};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use lorawan::{DevEui, FCntKind, GatewayEui, Key, SessionKeys};
use openraft_rt::AsyncRuntime;

use super::machine::Machine;
use super::mqtt_client::ClientRole;
use super::observers::decoder::{AbpSession, RegisteredKeys};
use super::record::Record;
use crate::clocks::virtual_now;
use crate::oracle::{CallOutcome, Fact};
use crate::rng::Rng;
use crate::runtime::{Runtime, locked, sleep_virtual};

/// Name of the tenant that every new cluster starts with.
pub(crate) const TENANT: &str = "home";
/// Name of the application to which all devices of the scenario belong.
pub(super) const APPLICATION: &str = "meters";
/// Name of a second application, which has no devices.
const STRANGERS: &str = "strangers";
/// The network in which all simulated gateways have their addresses.
const GATEWAY_NETWORK: &str = "10.0.1.0/24";
/// Number of devices that the simulated operator registers concurrently.
const REGISTERS_AT_ONCE: usize = 128;
/// Timeout for the simulated operator's API calls.
const PATIENCE: Duration = Duration::from_secs(5);
/// Total time for which the simulated operator keeps retrying a registration, and the delay between
/// retries.
const INSISTS: Duration = Duration::from_secs(60);
const BETWEEN_ATTEMPTS: Duration = Duration::from_millis(500);
/// Maximum number of events to request in one API call.
const PAGE: u32 = 500;
/// Fraction of queued downlinks that are confirmed downlinks.
const CONFIRMED: f64 = 0.3;
/// Range of the random delay before the simulated operator cancels a queued downlink.
const CANCELS_AFTER: std::ops::Range<Duration> = Duration::ZERO..Duration::from_secs(8);

/// The credentials and permissions of an MQTT client.
#[derive(Clone, Debug)]
pub(crate) struct Account {
    pub(crate) user: String,
    pub(crate) password: String,
    /// The topic filter that the server suggests for the account. The filter matches the events of
    /// one application.
    pub(crate) filter: String,
    /// A topic filter that covers all topics readable by this account.
    pub(crate) sees: String,
}

/// The list of nodes that the simulated operator can call. The field `first` is the index of the
/// node to try first.
struct Nodes {
    machines: Vec<Machine>,
    first: usize,
}

/// An API client that plays the role of the network's operator. All clones of an `Operator` share
/// the same state.
#[derive(Clone)]
pub(crate) struct Operator {
    nodes: Arc<Mutex<Nodes>>,
    record: Record,
    /// Whether it lets a node without a quorum take its downlinks.
    is_local: bool,
}

impl Operator {
    /// Creates a simulated operator that sends its API calls to the given nodes. The list must not
    /// be empty.
    pub(crate) fn new(machines: &[Machine], record: &Record) -> Self {
        let nodes = Nodes { machines: machines.to_vec(), first: 0 };
        Self { nodes: Arc::new(Mutex::new(nodes)), record: record.clone(), is_local: false }
    }

    /// Returns a simulated operator that sends its API calls only to the given node.
    pub(crate) fn of(&self, machine: &Machine) -> Self {
        Self::new(std::slice::from_ref(machine), &self.record)
    }

    /// Returns the application of a site, which calls its node with or without a quorum.
    pub(crate) fn at_site(&self, machine: &Machine) -> Self {
        Self { is_local: true, ..self.of(machine) }
    }

    /// Changes a queue. At a site it tries the local queue, too, as the HTTP server does.
    async fn change_queue(&self, operation: Operation) -> Result<Outcome, ApiError> {
        use Unavailable::{NoQuorum, NoQuorumOfTwo};
        if !self.is_local {
            return self.try_call(operation).await;
        }
        let local = Operation::Locally(Box::new(operation.clone()));
        for attempt in [local.clone(), operation] {
            let result = self.try_call(attempt).await;
            if !matches!(result, Err(ApiError::Unavailable(NoQuorum | NoQuorumOfTwo))) {
                return result;
            }
        }
        self.try_call(local).await
    }

    /// Restricts the simulated operator's future API calls to the given nodes.
    pub(crate) fn stay_with(&self, machines: Vec<Machine>) {
        *locked(&self.nodes) = Nodes { machines, first: 0 };
    }

    /// Returns the nodes in the order in which the simulated operator tries them.
    fn order(&self) -> Vec<Machine> {
        let nodes = locked(&self.nodes);
        let mut order = nodes.machines.clone();
        order.rotate_left(nodes.first);
        order
    }

    /// Returns the name of the node that the next API call will try first. An API call first tries
    /// the node that responded to the previous call. If a call times out, the following call starts
    /// with the next node in the list.
    fn next_node(&self) -> String {
        let nodes = locked(&self.nodes);
        nodes.machines.get(nodes.first).map_or("", Machine::name).to_owned()
    }

    /// Sets the node that the next API call will try first.
    ///
    /// * `behind`: how many positions after `machine` the preferred node is in the node list. With
    ///   an offset of 0, the call tries `machine` first. With an offset of 1, it tries the machine
    ///   after `machine` in the list.
    fn prefer(&self, machine: &Machine, behind: usize) {
        let mut nodes = locked(&self.nodes);
        let place = nodes.machines.iter().position(|one| one.id() == machine.id());
        nodes.first = place.map_or(0, |place| (place + behind) % nodes.machines.len());
    }

    /// Calls the API with the privileges of a local user on a node's machine.
    ///
    /// Errors: the text of the API error. If the call timed out, the node might still have executed
    /// it.
    pub(crate) async fn call(&self, operation: Operation) -> Result<Outcome, String> {
        self.try_call(operation).await.map_err(|error| error.to_string())
    }

    /// Tries an API call on one node after another, until a node accepts it.
    ///
    /// Errors: the API error of the node. The error is `Starting` if no node is running, and
    /// `UnknownOutcome` if the call timed out.
    pub(crate) async fn try_call(&self, operation: Operation) -> Result<Outcome, ApiError> {
        let mut refused = ApiError::Unavailable(Unavailable::Starting);
        for machine in self.order() {
            let Some(node) = machine.node() else { continue };
            let call = node.call(Credentials::Local, operation.clone());
            let answer = Runtime::timeout(PATIENCE, call).await;
            match answer.unwrap_or(Err(ApiError::UnknownOutcome)) {
                // The error `Unavailable` guarantees that the node did not execute the call. It is
                // therefore safe to retry the call on the next node.
                Err(why @ ApiError::Unavailable(_)) => refused = why,
                answer => {
                    let silent = matches!(answer, Err(ApiError::UnknownOutcome));
                    self.prefer(&machine, usize::from(silent));
                    return answer;
                }
            }
        }
        Err(refused)
    }

    /// Calls an API operation that creates an object. Retries the call if no node accepts it or if
    /// it times out.
    ///
    /// * Returns `Ok(None)` if a retry finds that the object has already been created.
    ///   `AlreadyExists` on a retry means that an earlier attempt succeeded, but the response was
    ///   lost.
    /// * Errors: fails if a node rejects the operation, or if the retry deadline passes. The error
    ///   is the message of the last API error.
    pub(super) async fn make(&self, operation: &Operation) -> Result<Option<Outcome>, String> {
        let (mut tried, end) = (false, virtual_now() + INSISTS);
        loop {
            match self.try_call(operation.clone()).await {
                Ok(outcome) => return Ok(Some(outcome)),
                Err(ApiError::AlreadyExists(_)) if tried => return Ok(None),
                Err(ApiError::UnknownOutcome | ApiError::Unavailable(_)) if virtual_now() < end => {
                    tried = true;
                    sleep_virtual(BETWEEN_ATTEMPTS).await;
                }
                Err(error) => return Err(error.to_string()),
            }
        }
    }

    /// Waits until a node is ready, and returns `false` if no node is ready within `limit`.
    pub(crate) async fn ready_within(&self, limit: Duration) -> bool {
        let ready = async {
            while !self.is_served().await {
                sleep_virtual(Duration::from_millis(20)).await;
            }
        };
        Runtime::timeout(limit, ready).await.is_ok()
    }

    async fn is_served(&self) -> bool {
        for machine in self.order() {
            let Some(node) = machine.node() else { continue };
            let call = node.call(Credentials::Local, ops::GetHealth.into());
            let answer = Runtime::timeout(PATIENCE, call).await;
            if let Ok(Ok(Outcome::Health(wire::Health { ready: true, .. }))) = answer {
                self.prefer(&machine, 0);
                return true;
            }
        }
        false
    }

    /// Returns the identifier of the cluster.
    ///
    /// Errors: the text of the API error.
    pub(crate) async fn cluster(&self) -> Result<[u8; 16], String> {
        let Outcome::Node(info) = self.call(ops::GetNode.into()).await? else {
            return Err("the node was asked for, and something else came".to_owned());
        };
        let id: Result<store::Id, _> = info.cluster_id.parse();
        id.map(|id| id.0).map_err(|error| error.to_string())
    }

    /// Registers all gateways and devices. An EUI that several gateways share is registered only
    /// once.
    ///
    /// Errors: the text of the first API error.
    pub(crate) async fn provision(
        &self,
        gateways: &[(String, GatewayEui)],
        devices: &[(String, DevEui, RegisteredKeys)],
        scenario: &scenario::Scenario,
    ) -> Result<(), String> {
        let tenant_id = TENANT.to_owned();
        let threshold = wire::Threshold {
            key: super::integrations::LEVEL.to_owned(),
            above: Some(1.0),
            duration: 10,
            ..wire::Threshold::default()
        };
        let application = Application {
            name: APPLICATION.to_owned(),
            thresholds: scenario.nodes.alerts.then(|| vec![threshold]),
            tenant_id: tenant_id.clone(),
            ..Application::default()
        };
        self.make(&ops::CreateApplication(application).into()).await?;
        if scenario.nodes.alerts {
            let addresses = vec!["tenant@example.org".to_owned()];
            self.make(&ops::SetAlertRecipients(tenant_id.clone(), addresses).into()).await?;
        }
        let settings = wire::ClusterSettings {
            late_max: (!scenario.nodes.takes_backlogs).then(|| "0".into()),
            dev_addr_prefixes: scenario.nodes.dev_addr_prefix.clone().map(|prefix| vec![prefix]),
            foreign_gateways: scenario.gateways.foreign.then(|| vec![GATEWAY_NETWORK.into()]),
            ..Default::default()
        };
        if settings != wire::ClusterSettings::default() {
            self.make(&ops::SetClusterSettings(Box::new(settings)).into()).await?;
        }
        for creation in super::integrations::creations(scenario, APPLICATION) {
            self.make(&creation).await?;
        }
        if let Some(plan) = profiles::own_channel_plan(scenario) {
            self.make(&ops::CreateChannelPlan(Box::new(plan)).into()).await?;
        }
        for profile in profiles::all(scenario) {
            self.make(&ops::CreateDeviceProfile(Box::new(profile)).into()).await?;
        }
        self.register_gateways(scenario, &tenant_id, gateways).await?;
        for some in devices.chunks(REGISTERS_AT_ONCE) {
            let register = |(name, dev_eui, root): (String, DevEui, RegisteredKeys)| {
                let operator = self.clone();
                async move { operator.register(&name, dev_eui, &root).await }
            };
            let under_way: Vec<_> =
                some.iter().cloned().map(|one| madsim::task::spawn(register(one))).collect();
            for one in under_way {
                one.await.map_err(|error| error.to_string())??;
            }
        }
        if let Some((_, relay, _)) = devices.iter().find(|(.., root)| root.capabilities.relay) {
            for (_, device, _) in devices.iter().filter(|(.., root)| root.capabilities.behind_relay)
            {
                self.make(&ops::AddRelayDevice(relay.to_string(), device.to_string()).into())
                    .await?;
            }
        }
        Ok(())
    }

    async fn register_gateways(
        &self,
        scenario: &scenario::Scenario,
        tenant_id: &str,
        gateways: &[(String, GatewayEui)],
    ) -> Result<(), String> {
        let mut known = BTreeSet::new();
        for (place, (name, eui)) in (0..).zip(gateways).filter(|(_, (_, eui))| known.insert(*eui)) {
            let is_udp = scenario.gateways.protocol(place) == scenario::GatewayProtocol::Udp;
            if is_udp && scenario.gateways.foreign {
                continue;
            }
            let gateway = Gateway {
                gateway_id: eui.to_string(),
                name: name.clone(),
                tenant_id: tenant_id.to_owned(),
                site: scenario.nodes.site(place).map(str::to_owned),
                // A station asks the server for its channels.
                channel_plan: profiles::sub_band_plan(scenario).filter(|_| !is_udp),
                ..Gateway::default()
            };
            self.make(&ops::CreateGateway(gateway).into()).await?;
            if !is_udp {
                let request = wire::CredentialRequest { replace: true, ..Default::default() };
                let made = self
                    .make(&ops::CreateGatewayCredentials(eui.to_string(), request).into())
                    .await?;
                let Some(Outcome::GatewayConfig(config)) = made else {
                    return Err("no token".into());
                };
                self.record.give_token(*eui, config.token);
            }
        }
        Ok(())
    }

    async fn register(
        &self,
        name: &str,
        dev_eui: DevEui,
        root: &RegisteredKeys,
    ) -> Result<(), String> {
        let (personal, dev_eui_text) = (root.personal.as_ref(), dev_eui.to_string());
        let device = Device {
            dev_eui: dev_eui_text.clone(),
            name: name.to_owned(),
            application_id: APPLICATION.to_owned(),
            device_profile_id: profiles::name(root.capabilities, personal.is_some()),
            skip_fcnt_check: personal.is_some_and(|personal| personal.may_reset),
            join_eui: root.join_eui.to_string(),
            ..Device::default()
        };
        self.make(&ops::CreateDevice(device).into()).await?;
        let made = match personal {
            Some(personal) => Some(ops::ActivateDevice(self.activation(dev_eui, personal)).into()),
            None if root.is_outside => None,
            // For a device with LoRaWAN 1.0.x, the API field `nwk_key` contains the AppKey.
            None => Some(
                ops::CreateDeviceKeys(DeviceKeys {
                    dev_eui: dev_eui_text,
                    nwk_key: in_hex(root.nwk_key.as_ref().unwrap_or(&root.app_key)),
                    app_key: root
                        .nwk_key
                        .as_ref()
                        .map(|_| in_hex(&root.app_key))
                        .unwrap_or_default(),
                    gen_app_key: root.gen_app_key.as_ref().map(in_hex).unwrap_or_default(),
                })
                .into(),
            ),
        };
        if let Some(made) = made {
            self.make(&made).await?;
        }
        self.record.introduce_device(dev_eui, root.clone());
        Ok(())
    }

    /// Returns an ABP device's session in the format that the API expects. The session contains the
    /// next uplink frame counter and the next downlink frame counter. The simulator sets the
    /// downlink frame counter to the first unused value. This prevents counter reuse when a device
    /// is registered again after the cluster has lost its data.
    fn activation(&self, dev_eui: DevEui, personal: &AbpSession) -> DeviceActivation {
        let common = DeviceActivation {
            dev_eui: dev_eui.to_string(),
            dev_addr: personal.dev_addr.to_string(),
            f_cnt_up: personal.first_fcnt,
            n_f_cnt_down: self.record.next_down(dev_eui, FCntKind::Network),
            a_f_cnt_down: self.record.next_down(dev_eui, FCntKind::Application),
            ..DeviceActivation::default()
        };
        match &personal.keys {
            SessionKeys::V1_0 { nwk_s_key, app_s_key } => DeviceActivation {
                app_s_key: in_hex(app_s_key),
                nwk_s_enc_key: in_hex(nwk_s_key),
                ..common
            },
            SessionKeys::V1_1 { f_nwk_s_int_key, s_nwk_s_int_key, nwk_s_enc_key, app_s_key } => {
                DeviceActivation {
                    app_s_key: in_hex(app_s_key),
                    nwk_s_enc_key: in_hex(nwk_s_enc_key),
                    f_nwk_s_int_key: in_hex(f_nwk_s_int_key),
                    s_nwk_s_int_key: in_hex(s_nwk_s_int_key),
                    ..common
                }
            }
        }
    }

    /// Creates an MQTT account with the permissions that a client in the given role needs.
    ///
    /// Errors: the text of the API error.
    pub(crate) async fn account(&self, name: &str, part: ClientRole) -> Result<Account, String> {
        let (application, all) = match part {
            ClientRole::Listener
            | ClientRole::CleanListener { foreign: false }
            | ClientRole::Publisher { wide: false } => (APPLICATION, false),
            ClientRole::CleanListener { foreign: true } => {
                self.found_strangers().await?;
                (STRANGERS, false)
            }
            ClientRole::Publisher { wide: true } => ("", true),
        };
        let user = MqttUser {
            name: name.to_owned(),
            application_id: application.to_owned(),
            all,
            can_publish: matches!(part, ClientRole::Publisher { .. }),
            ..MqttUser::default()
        };
        let create = Operation::from(ops::CreateMqttUser(user));
        let made = loop {
            match self.make(&create).await? {
                Some(Outcome::MqttUserCreated(made)) => break made,
                Some(_) => return Err("an account was asked for, something else came".to_owned()),
                // An earlier attempt created the account, but the response was lost. The API
                // reveals the password only in that response. Delete the account and create it
                // again.
                None => {
                    self.call(ops::DeleteMqttUser(name.to_owned()).into()).await?;
                }
            }
        };
        self.record.guard(&format!("the password of {name}"), made.password.as_bytes());
        let scope = made.topic.split_inclusive('/').take(2).collect::<String>();
        let sees = if all { "#".to_owned() } else { format!("{scope}#") };
        Ok(Account { user: made.name, password: made.password, filter: made.topic, sees })
    }

    /// Creates an additional application without devices, unless that application already exists.
    async fn found_strangers(&self) -> Result<(), String> {
        let application = Application {
            name: STRANGERS.to_owned(),
            tenant_id: TENANT.to_owned(),
            ..Application::default()
        };
        match self.try_call(ops::CreateApplication(application).into()).await {
            Ok(_) | Err(ApiError::AlreadyExists(_)) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Queues a downlink with a unique payload. The API call is not retried if it fails. The
    /// function always consumes the same amount of randomness, whether or not it decides to cancel
    /// the downlink.
    ///
    /// * `cancel`: the probability that the simulated operator later tries to cancel the downlink.
    pub(crate) async fn enqueue(&self, dev_eui: DevEui, number: u32, cancel: f64, rng: &mut Rng) {
        let (confirmed, repents) = (rng.chance(CONFIRMED), rng.chance(cancel));
        let pause = rng.between(&CANCELS_AFTER);
        let payload = command_payload(dev_eui, number);
        self.record.queues(dev_eui, &payload, confirmed);
        let item = wire::QueueItem {
            dev_eui: dev_eui.to_string(),
            confirmed,
            f_port: super::fleet::device::PORT.into(),
            data: STANDARD.encode(&payload),
            ..wire::QueueItem::default()
        };
        let since = virtual_now();
        let result = self.change_queue(ops::Enqueue { item, flush: false }.into()).await;
        let answer = outcome_of(&result);
        let text = match &result {
            Ok(_) => "queued".to_owned(),
            Err(error) => error.to_string(),
        };
        let text = format!("downlink {number} for {dev_eui}: {text}");
        let (node, device) = (self.next_node(), dev_eui);
        let payload_copy = payload.clone();
        let fact =
            Fact::Queued { node, device, payload: payload_copy, confirmed, since, outcome: answer };
        self.record.fact("oper", &text, fact);
        if let (true, Ok(Outcome::Enqueued(made))) = (repents, result) {
            sleep_virtual(pause).await;
            let cancel =
                Operation::from(ops::CancelItem { device: dev_eui.to_string(), item: made.id });
            let answer = outcome_of(&self.change_queue(cancel).await);
            let text = format!("cancels downlink {number} for {dev_eui}: {answer:?}");
            let fact = Fact::Cancelled { device: dev_eui, payload, outcome: answer };
            self.record.fact("oper", &text, fact);
        }
    }

    /// Returns, in order, all events whose sequence number is greater than `after`.
    ///
    /// Errors: the text of the API error.
    pub(crate) async fn events(&self, after: u64) -> Result<Vec<EventItem>, String> {
        let mut events = Vec::new();
        let mut from = after;
        loop {
            let filter = EventFilter { after: Some(from), limit: PAGE, ..EventFilter::default() };
            let Outcome::Events(page) = self.call(ops::ReadEvents(filter).into()).await? else {
                return Err("events were asked for, and something else came".to_owned());
            };
            let full = page.events.len() >= PAGE as usize;
            from = page.events.last().map_or(from, |event| event.sequence);
            events.extend(page.events);
            if !full {
                return Ok(events);
            }
        }
    }
}

/// Returns a payload that no other downlink of the run has.
pub(super) fn command_payload(dev_eui: DevEui, number: u32) -> Bytes {
    [&dev_eui.to_be_bytes()[6..], &number.to_be_bytes()].concat().into()
}

pub(super) fn in_hex(key: &Key) -> String {
    hex::encode(key.expose())
}

/// Converts the result of an API call into a [`CallOutcome`], which says whether the call
/// succeeded, was rejected or has an unknown outcome.
pub(crate) fn outcome_of(result: &Result<Outcome, ApiError>) -> CallOutcome {
    match result {
        Ok(_) => CallOutcome::Done,
        Err(ApiError::UnknownOutcome) => CallOutcome::Unknown,
        Err(_) => CallOutcome::Refused,
    }
}
