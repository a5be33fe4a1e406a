//! A simple reference model of the replicated state machine. The reference model uses plain maps
//! and simple rules, with no indexes or shared data. The model's rules are derived from Tern's
//! guarantees, not from the code that applies log entries.
//!
//! [`Model::decide`] processes one proposal at a time and returns the reply that the real state
//! machine must give. The reference model does not predict error messages or the encoded bytes of
//! MAC requests. The `mac` crate tests how MAC answers affect a session. The deletion of old events
//! from the event log is not modelled.

mod accounts;
mod activation;
mod clients;
mod device;
mod f_cnt_ranges;
mod frames;
mod local_queues;
mod members;
mod recent_uplinks;
mod registry;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use clock::WallTime;
use lorawan::{DevAddr, DevEui, GatewayEui};
use mac::{DownlinkCounter, NodeId, RequestId};
use store::limits::{ELAPSED_MICROS_MAX, REPLIES_MAX};
use store::model::{
    ApiKey, Application, DeviceProfile, Gateway, MqttAccount, Tenant, TenantUser, User,
};
use store::{
    Command, Entry, EventRecord, Id, Member, MqttMessage, NodeIdentity, Proposal, Refusal, Reply,
    Retained,
};

pub(crate) use clients::ClientSession;
pub(crate) use device::Device;

/// The expected content of the replicated state.
#[derive(Default)]
pub(crate) struct Model {
    /// The latest wall-clock timestamp of any log entry applied so far.
    pub(crate) now: WallTime,
    /// The cluster's age in microseconds. The age is measured with the monotonic clock of whichever
    /// node is Raft leader.
    pub(crate) ticks: u64,
    /// The cluster's feature level: the version number that determines which commands and rules are
    /// in effect.
    pub(crate) level: u32,
    /// The cluster's ID, or `None` before the cluster is bootstrapped.
    pub(crate) cluster: Option<Id>,
    pub(crate) members: BTreeMap<NodeId, Member>,
    /// Every Raft ID that has ever been assigned to a new member.
    raft_ids: BTreeSet<NodeId>,
    /// Whether an earlier command in the current log entry has admitted a node to the cluster.
    admitted_now: bool,
    pub(crate) tenants: BTreeMap<Id, Tenant>,
    pub(crate) rights: BTreeMap<(Id, Id), TenantUser>,
    pub(crate) users: BTreeMap<Id, User>,
    pub(crate) api_keys: BTreeMap<Id, ApiKey>,
    pub(crate) accounts: BTreeMap<String, MqttAccount>,
    pub(crate) applications: BTreeMap<Id, Application>,
    pub(crate) profiles: BTreeMap<Id, DeviceProfile>,
    pub(crate) gateways: BTreeMap<GatewayEui, Gateway>,
    pub(crate) devices: BTreeMap<DevEui, Device>,
    /// The accepted uplinks of each device with `skipFCntCheck`, newest first.
    recent_uplinks: BTreeMap<DevEui, Vec<mac::AcceptUplink>>,
    pub(crate) sessions: BTreeMap<String, ClientSession>,
    /// Every MQTT message ever queued for a persistent session, with the time it was published.
    pub(crate) messages: BTreeMap<u64, (MqttMessage, WallTime)>,
    pub(crate) retained: BTreeMap<String, Retained>,
    /// The most recently issued fencing token. A new, higher fencing token is issued each time a
    /// client connects to a persistent MQTT session.
    pub(crate) fences: u64,
    /// The total number of events written so far.
    pub(crate) event_count: u64,
    /// The events that the current Raft log entry has added to the event log. The reference model
    /// leaves the `id` field of each event empty.
    pub(crate) events: Vec<EventRecord>,
    /// The sequence numbers of the current entry's warnings that a MAC request pauses. The model
    /// does not follow MAC requests, so it takes these from the state machine.
    pub(crate) pause_warnings: BTreeSet<u64>,
    /// Cached replies for answering retried requests. Replies to commands about a device's frames
    /// (`AcceptUplink`, `AcceptJoin` and `PlanDownlink`) are cached per device, not here.
    answers: BTreeMap<RequestId, Reply>,
    answered: VecDeque<RequestId>,
    /// Each device's recent replies, newest first. A retried request is answered from this cache.
    /// The newest reply is stored separately, in the device's `last_reply` field.
    pub(crate) earlier: BTreeMap<DevEui, Vec<(RequestId, Reply)>>,
    /// The highest NFCntDown and AFCntDown so far, per device and DevAddr.
    reached: BTreeMap<(DevEui, DevAddr), [DownlinkCounter; 2]>,
    /// Whether the last session in `reached` was of LoRaWAN 1.1.
    reached_in_1_1: BTreeMap<(DevEui, DevAddr), bool>,
    /// The highest session number (`SessionEpoch`) and the highest JoinNonce among all deleted
    /// devices. A new device's session numbers and JoinNonces start above those of all deleted
    /// devices, so none is reused.
    epoch_floor: u32,
    join_nonce_floor: u32,
    /// The nodes that hold one of the 15 lanes of JoinNonces.
    lanes: Vec<NodeId>,
}

/// The result of a command: either a reply or the reason for rejecting the command. The reference
/// model leaves the error message of each rejection empty.
type Decision = Result<Reply, Refusal>;

const DONE: Decision = Ok(Reply::Done);

fn not_found() -> Refusal {
    Refusal::NotFound(String::new())
}

fn already_exists() -> Refusal {
    Refusal::AlreadyExists(String::new())
}

fn invalid() -> Refusal {
    Refusal::Invalid(String::new())
}

fn in_use() -> Refusal {
    Refusal::InUse(String::new())
}

fn limit_reached() -> Refusal {
    Refusal::LimitReached(String::new())
}

/// Checks a precondition, and returns the given error if the precondition is not met.
fn need(holds: bool, refusal: Refusal) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(refusal) }
}

/// Checks the precondition of a `Put` command. A `Put` can require that the object exists, or that
/// it does not exist.
fn expect(must_exist: Option<bool>, exists: bool) -> Result<(), Refusal> {
    need(must_exist != Some(true) || exists, not_found())?;
    need(must_exist != Some(false) || !exists, already_exists())
}

impl Model {
    /// Starts applying a log entry. The cluster's wall-clock time advances to the entry's
    /// timestamp, but never moves backwards.
    pub(crate) fn begin(&mut self, entry: &Entry) {
        self.events.clear();
        self.admitted_now = false;
        self.now = self.now.max(entry.wall);
        let elapsed = entry.elapsed_micros.min(ELAPSED_MICROS_MAX);
        self.ticks = self.ticks.saturating_add(elapsed);
        let ticks = self.ticks;
        self.sessions.retain(|_, session| session.ends_at.is_none_or(|end| end > ticks));
    }

    /// Applies one proposal to the reference model and returns the expected reply.
    ///
    /// * `given`: the reply that the real state machine returned. The model caches the state
    ///   machine's reply, and expects the same reply if the request is retried. A reply to
    ///   `PlanDownlink` lists the MAC commands to send. The reference model cannot predict MAC
    ///   commands, so it copies them from the real state machine's reply.
    pub(crate) fn decide(&mut self, proposal: &Proposal, given: &Reply) -> Reply {
        let Proposal { request, command, .. } = proposal;
        match command {
            Command::AcceptUplink(uplink) => return self.accept_uplink(*request, uplink, given),
            Command::AcceptJoin(join) => return self.accept_join(*request, join, given),
            Command::PlanDownlink(plan) => return self.plan_downlink(*request, plan, given),
            Command::AcceptLocalQueue(local) => {
                return self.accept_local_queue(local).unwrap_or_else(Reply::Refused);
            }
            // No profile of a script has local downlinks, so nothing may be reserved.
            Command::ReserveRanges(..) => return Reply::Done,
            Command::RecordTxAck(record) => return self.record_tx_ack(record),
            _ => {}
        }
        if let Some(first) = self.answers.get(request) {
            return first.clone();
        }
        let reply = match command {
            Command::AdmitMember { identity, feature_level, replaces } => {
                self.admit(identity, *feature_level, *replaces, given)
            }
            command => self.decide_order(command),
        };
        let reply = reply.unwrap_or_else(Reply::Refused);
        self.answers.insert(*request, super::textless(given));
        self.answered.push_back(*request);
        if self.answered.len() > REPLIES_MAX
            && let Some(oldest) = self.answered.pop_front()
        {
            self.answers.remove(&oldest);
        }
        reply
    }

    /// Returns the `updated_at` of an object that is written now. No two changes get the same.
    fn version_after(&self, before: Option<WallTime>) -> WallTime {
        let next = before.map(|at| at.unix_micros().saturating_add(1));
        next.map_or(self.now, |micros| self.now.max(WallTime::from_unix_micros(micros)))
    }

    /// Returns the original reply to a request, or `None` if that reply is no longer cached.
    pub(crate) fn answer(&self, request: RequestId) -> Option<&Reply> {
        self.answers.get(&request)
    }

    fn decide_order(&mut self, command: &Command) -> Decision {
        match command {
            Command::Bootstrap { cluster_id, node, admin, tenant, feature_level, .. } => {
                self.bootstrap(*cluster_id, *node, admin, tenant, *feature_level)
            }
            Command::Boot { node, boot, feature_level, identity } => {
                self.boot(*node, *boot, *feature_level, identity.as_ref())
            }
            Command::SetMemberStatus { node, status } => self.set_status(*node, *status),
            Command::RaiseFeatureLevel(level) => self.raise_level(*level),
            Command::PutTenant(put) => self.put_tenant(put),
            Command::DeleteTenant(id) => self.delete_tenant(*id),
            Command::SetTenantUser { tenant_id, user_id, rights } => {
                self.set_rights(*tenant_id, *user_id, rights.clone())
            }
            Command::PutUser(put) => self.put_user(put),
            Command::SetPassword { user_id, password } => self.set_password(*user_id, password),
            Command::DeleteUser(id) => self.delete_user(*id),
            Command::CreateApiKey(key) => self.create_api_key(key),
            Command::DeleteApiKey(id) => {
                need(self.api_keys.remove(id).is_some(), not_found()).and(DONE)
            }
            Command::PutMqttAccount(put) => self.put_account(put),
            Command::DeleteMqttAccount(name) => self.delete_account(name),
            Command::PutApplication(put) => self.put_application(put),
            Command::DeleteApplication(id) => self.delete_application(*id),
            Command::PutDeviceProfile(put) => self.put_profile(put),
            Command::DeleteDeviceProfile(id) => self.delete_profile(*id),
            Command::PutGateway(put) => self.put_gateway(put),
            Command::DeleteGateway(id) => {
                need(self.gateways.remove(id).is_some(), not_found()).and(DONE)
            }
            Command::OpenClientSession { client_id, account, clean_start, expiry_s, node } => {
                self.open(client_id, account, *clean_start, *expiry_s, *node)
            }
            Command::CloseClientSession { client_id, fence, end, .. } => {
                self.close(client_id, *fence, *end)
            }
            Command::Subscribe { client_id, fence, add, remove } => {
                self.subscribe(client_id, *fence, add, remove)
            }
            Command::AckMessages { client_id, fence, taken } => self.take(client_id, *fence, taken),
            Command::PublishMessage(message) => self.publish(message),
            about_devices => self.decide_device(about_devices),
        }
    }
}

/// Models three commands: creating the cluster, recording that a node has booted, and raising the
/// feature level.
impl Model {
    fn bootstrap(
        &mut self,
        cluster: Id,
        node: NodeId,
        admin: &User,
        tenant: &Tenant,
        level: Option<u32>,
    ) -> Decision {
        need(self.cluster.is_none(), already_exists())?;
        self.level = level.expect("the script names a level");
        let now = self.now;
        self.cluster = Some(cluster);
        let member = Member { feature_level: self.level, booted_at: now, ..Member::default() };
        self.members.insert(node, member);
        let admin = User { created_at: now, updated_at: now, ..admin.clone() };
        let tenant = Tenant { created_at: now, updated_at: now, ..tenant.clone() };
        self.users.insert(admin.id, admin);
        self.tenants.insert(tenant.id, tenant);
        DONE
    }

    /// Records that a node has booted. Any downlink frame counters that were reserved for the node
    /// are invalidated, and the node's MQTT clients are marked as disconnected.
    fn boot(
        &mut self,
        node: NodeId,
        boot: u64,
        feature_level: u32,
        identity: Option<&NodeIdentity>,
    ) -> Decision {
        let known = self.members.get(&node).cloned().unwrap_or_default();
        need(boot > known.boot && known.is_live(), invalid())?;
        let booted_at = self.now;
        let identity = identity.unwrap_or(&known.identity).clone();
        self.members.insert(node, Member { boot, feature_level, booted_at, identity, ..known });
        self.void(node);
        self.assign_lanes();
        self.lose_clients(node);
        DONE
    }

    /// Invalidates all downlink frame counter ranges that are reserved for a node.
    fn void(&mut self, node: NodeId) {
        for device in self.devices.values_mut() {
            for session in device.session.iter_mut().chain(device.pending_session.as_deref_mut()) {
                for counter in [&mut session.n_f_cnt_down, &mut session.a_f_cnt_down] {
                    if counter.range.is_some_and(|range| range.owner == node) {
                        f_cnt_ranges::end_range(counter);
                    }
                }
            }
        }
    }

    /// Marks all of a node's MQTT clients as disconnected.
    fn lose_clients(&mut self, node: NodeId) {
        let connected = self.sessions.values().filter(|session| session.node == Some(node));
        let connected = connected.map(|session| session.client_id.clone());
        for client_id in connected.collect::<Vec<_>>() {
            self.disconnect(&client_id);
        }
    }

    fn raise_level(&mut self, level: u32) -> Decision {
        let mut live = self.members.values().filter(|member| member.is_live());
        let all_know = live.all(|member| member.feature_level >= level);
        need(level >= self.level && all_know, invalid())?;
        self.level = level;
        self.assign_lanes();
        DONE
    }

    /// With lanes, a committed join has a JoinNonce that is a multiple of 16.
    pub(super) const fn join_nonce_step(&self) -> u32 {
        if self.lanes.is_empty() { 1 } else { 16 }
    }

    fn assign_lanes(&mut self) {
        let live = self.members.iter().filter(|(_, member)| member.is_live());
        let live: Vec<NodeId> = live.map(|(id, _)| *id).collect();
        if live.len() < 2 {
            return;
        }
        for member in &live {
            if self.lanes.contains(member) {
                continue;
            }
            if self.lanes.len() == 15 && self.lanes.iter().any(|holder| !live.contains(holder)) {
                self.lanes.retain(|holder| live.contains(holder));
                self.join_nonce_floor += 2_048;
                let keys = self.devices.values_mut().filter_map(|device| device.keys.as_mut());
                keys.for_each(|keys| keys.next_join_nonce.0 += 2_048);
            }
            self.lanes.push(*member);
            self.lanes.truncate(15);
        }
    }
}
