//! Tests the state machine through its public interface. The tests apply log entries and check the
//! output: replies, records for the event log, and change notifications.

mod abp_restart;
mod alerts;
mod channel_plans;
mod class_b_c;
mod client_bounds;
mod clients;
mod clock_steps;
mod codec;
mod codes;
mod command_bytes;
mod dissolve;
mod downlink_outcomes;
mod f_cnt_ranges;
mod frames;
mod fuota;
mod fuzz_corpus;
mod groups;
mod held_events;
mod history_layout;
mod history_rows;
mod import;
mod integrations;
mod item_outcomes;
mod join_servers;
mod late_uplinks;
mod local_joins;
mod local_queues;
mod logouts;
mod merge;
mod model;
mod mqtt_limits;
mod multicast;
mod narrow_changes;
mod pinned_replay;
mod pinned_tables;
mod qos2;
mod registry;
mod rejoins;
mod renew;
mod replaced_sessions;
mod retained;
mod retention;
mod schema;
mod session_cursors;
mod snapshots;
mod spared;
mod time;
mod updates;

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::WallTime;
use lorawan::{CodeRate, DevAddr, DevEui, DevNonce, JoinEui, JoinNonce, Modulation};
use mac::transition::{AbpActivation, activate_abp};
use mac::{
    AcceptJoin, AcceptUplink, DeviceSession, Digest, MacProfile, MacVersion, NodeId, PlanDownlink,
    RequestId, Sealed, SessionEpoch,
};

use crate::legacy::OldRule;
use crate::limits::FEATURE_LEVEL;
use crate::model::{
    Application, Device, DeviceProfile, ItemState, MqttAccount, MqttScope, PasswordHash, QueueItem,
    Tenant, User,
};
use crate::{Applied, Command, Entry, Id, Proposal, Put, Refusal, Reply, State};

const NODE: NodeId = NodeId(1);
const TENANT: Id = Id([1; 16]);
const APPLICATION: Id = Id([2; 16]);
const PROFILE: Id = Id([3; 16]);
const ADMIN: Id = Id([4; 16]);
const DEVICE: DevEui = DevEui::from_be_bytes([2, 2, 3, 4, 5, 6, 7, 8]);
const JOIN_EUI: JoinEui = JoinEui::from_be_bytes([7; 8]);
const ADDRESS: DevAddr = DevAddr::from_u32(0x0102_0304);

/// Returns a wall-clock time for tests, which is a fixed date in 2026 plus `seconds`.
fn wall(seconds: i64) -> WallTime {
    WallTime::from_unix_secs(1_790_000_000 + seconds)
}

fn id(number: u8) -> Id {
    Id([number; 16])
}

/// Builds the reception metadata for a test gateway. The gateway's EUI ends in the given byte.
fn reception(last: u8) -> mac::Reception {
    mac::Reception {
        gateway: lorawan::GatewayEui::from_be_bytes([0, 0, 0, 0, 0, 0, 0, last]),
        uplink_id: 1,
        ns_time: wall(0),
        gw_time: None,
        gps_micros: None,
        rssi_dbm: -100,
        snr_ddb: 50,
        channel: 1,
        rf_chain: 0,
        antenna: 0,
        tmst: 1,
        crc_ok: true,
        missing: None,
        extras: None,
    }
}

fn create<T>(value: T) -> Put<T> {
    Put { must_exist: Some(false), value }
}

fn change<T>(value: T) -> Put<T> {
    Put { must_exist: Some(true), value }
}

/// A mock Raft log for a single node. The mock log gives each entry a timestamp and an index, and
/// then applies the entry.
#[derive(Clone, Default)]
struct Log {
    state: State,
    index: u64,
    requests: u64,
    now: i64,
}

impl Log {
    /// Returns a freshly bootstrapped cluster that contains only an administrator and a tenant.
    fn unused() -> Self {
        let mut log = Self::default();
        log.done(Self::bootstrap());
        log
    }

    fn bootstrap() -> Command {
        Command::Bootstrap {
            cluster_id: id(9),
            cluster_name: "test".into(),
            node: NODE,
            admin: user(ADMIN, "admin"),
            tenant: tenant(TENANT, "one"),
            initial_members: Vec::new(),
            feature_level: Some(FEATURE_LEVEL),
        }
    }

    /// A cluster with a tenant, an application and a device profile.
    fn bootstrapped() -> Self {
        let mut log = Self::unused();
        log.done(Command::PutApplication(create(application(APPLICATION, TENANT, "app"))));
        log.done(Command::PutDeviceProfile(create(profile(PROFILE, Some(TENANT), "profile"))));
        log
    }

    /// A cluster with one device, which is not activated.
    fn with_device() -> Self {
        let mut log = Self::bootstrapped();
        log.done(Command::PutDevice(Box::new(create(device(DEVICE)))));
        log
    }

    /// A cluster with one activated ABP device. The device's next uplink frame counter is 8, and
    /// its next downlink frame counter is 5. This is the device's first session, so the session
    /// number (epoch) is 1.
    fn with_session() -> Self {
        let mut log = Self::with_device();
        log.done(activate(ADDRESS, 5));
        log
    }

    fn request(&mut self) -> RequestId {
        self.requests += 1;
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&self.requests.to_be_bytes());
        RequestId(bytes)
    }

    fn entry(&mut self, proposals: Vec<Proposal>) -> Applied {
        self.index += 1;
        let entry = Entry { wall: wall(self.now), elapsed_micros: 0, proposals };
        self.state.apply(self.index, &entry).unwrap()
    }

    /// Simulates the passing of `seconds` by applying empty log entries. Both the wall clock and
    /// the monotonic clock advance.
    fn pass(&mut self, seconds: u64) -> Applied {
        let mut left = seconds;
        let mut all = Applied::default();
        while left > 0 {
            let step = left.min(60);
            left -= step;
            self.now += i64::try_from(step).unwrap();
            self.index += 1;
            let elapsed_micros = step * 1_000_000;
            let entry = Entry { wall: wall(self.now), elapsed_micros, proposals: vec![] };
            let applied = self.state.apply(self.index, &entry).unwrap();
            all.changes.extend(applied.changes);
            all.thinned.extend(applied.thinned);
            all.dropped.extend(applied.dropped);
            all.drop_below = applied.drop_below.or(all.drop_below);
        }
        all
    }

    fn propose_as(&mut self, request: RequestId, command: Command) -> (Reply, Applied) {
        let applied = self.entry(vec![Proposal::new(request, command)]);
        (applied.replies[0].1.clone(), applied)
    }

    fn propose(&mut self, command: Command) -> (Reply, Applied) {
        let request = self.request();
        self.propose_as(request, command)
    }

    fn done(&mut self, command: Command) -> Applied {
        let (reply, applied) = self.propose(command);
        assert_eq!(reply, Reply::Done);
        applied
    }

    fn refused(&mut self, command: Command) -> Refusal {
        let before = self.state.clone();
        let reply = self.propose(command).0;
        let Reply::Refused(refusal) = reply else { panic!("not refused: {reply:?}") };
        assert_same_but_for_the_log(&before, &self.state);
        refusal
    }

    fn device(&self) -> &Device {
        self.state.device(DEVICE).unwrap()
    }

    fn session(&self) -> &DeviceSession {
        self.device().sessions.current().unwrap()
    }
}

/// Asserts that two states are equal, ignoring the applied log index, the wall-clock time and the
/// cached replies.
fn assert_same_but_for_the_log(before: &State, after: &State) {
    let mut before = before.clone();
    before.core.applied = after.core.applied;
    before.core.now = after.core.now;
    before.core.last_reply = after.core.last_reply;
    before.replies = after.replies.clone();
    assert_eq!(before.state_hash(), after.state_hash(), "a refusal changes nothing");
}

fn user(id: Id, email: &str) -> User {
    User {
        id,
        email: email.into(),
        note: String::new(),
        is_admin: true,
        is_active: true,
        password: PasswordHash::Phc("$argon2id$".into()),
        generation: 0,
        auth: None,
        created_at: WallTime::UNIX_EPOCH,
        updated_at: WallTime::UNIX_EPOCH,
    }
}

fn tenant(id: Id, name: &str) -> Tenant {
    Tenant { id, name: name.into(), can_have_gateways: true, ..Tenant::default() }
}

fn application(id: Id, tenant_id: Id, name: &str) -> Application {
    Application { id, tenant_id, name: name.into(), ..Application::default() }
}

fn mac_profile() -> MacProfile {
    MacProfile {
        region: "EU868".into(),
        mac_version: MacVersion::V1_0_4,
        supports_otaa: true,
        rx1_delay_s: 1,
        rx1_dr_offset: 0,
        rx2_dr: None,
        rx2_frequency_hz: None,
        channels: None,
        extra_channels_hz: vec![],
        status_requests_per_day: 0,
        confirmed_timeout_s: 0,
        abp_rx1_delay_s: None,
        radio: None,
    }
}

fn profile(id: Id, tenant_id: Option<Id>, name: &str) -> DeviceProfile {
    DeviceProfile {
        id,
        tenant_id,
        name: name.into(),
        description: String::new(),
        mac: mac_profile(),
        reg_params_revision: "A".into(),
        uplink_interval_s: 3_600,
        flush_queue_on_activate: false,
        tags: BTreeMap::new(),
        created_at: WallTime::UNIX_EPOCH,
        updated_at: WallTime::UNIX_EPOCH,
        unused: None,
        codec: None,
        app_layer: None,
        local_downlinks: None,
        measurements: None,
        saved_downlinks: None,
    }
}

fn device(dev_eui: DevEui) -> Device {
    Device {
        dev_eui,
        application_id: APPLICATION,
        device_profile_id: PROFILE,
        name: format!("sensor {dev_eui}"),
        description: String::new(),
        join_eui: None,
        skip_f_cnt_check: false,
        is_disabled: false,
        variables: BTreeMap::new(),
        tags: BTreeMap::new(),
        ..Default::default()
    }
}

fn sealed(tag: u8) -> Sealed {
    Sealed { key_id: 1, nonce: [tag; 24], bytes: Box::new([tag; 80]) }
}

fn abp_activation() -> AbpActivation {
    AbpActivation {
        dev_addr: ADDRESS,
        mac_version: MacVersion::V1_0_4,
        keys: sealed(1),
        f_cnt_up: 8,
        n_f_cnt_down: 0,
        a_f_cnt_down: 0,
        rx1_delay_s: None,
        rx1_dr_offset: None,
        rx2_dr: None,
        rx2_frequency_hz: None,
        channels: None,
    }
}

fn activate(dev_addr: DevAddr, n_f_cnt_down: u32) -> Command {
    let activation = AbpActivation { dev_addr, n_f_cnt_down, ..abp_activation() };
    let session = Box::new(activate_abp(activation, &mac_profile()).unwrap());
    Command::Activate { dev_eui: DEVICE, session }
}

fn lora() -> Modulation {
    Modulation::Lora { spreading_factor: 7, bandwidth_hz: 125_000, code_rate: CodeRate::Cr45 }
}

fn uplink(f_cnt: u32) -> AcceptUplink {
    AcceptUplink {
        dev_eui: DEVICE,
        session_epoch: SessionEpoch(1),
        f_cnt,
        digest: Digest([u8::try_from(f_cnt % 251).unwrap(); 16]),
        owner: NODE,
        next_f_cnt: None,
        confirmed: false,
        adr: false,
        adr_ack_req: false,
        ack: false,
        class_b: false,
        f_port: Some(1),
        data: Bytes::from_static(&[1, 2, 3]),
        mac_commands: Bytes::new(),
        dr: 5,
        frequency_hz: 868_100_000,
        modulation: lora(),
        receptions: vec![],
        received_at: wall(0),
        received_by: None,
        f_cnt_reset: false,
        late: false,
        repeats: None,
        decoded: None,
        awaits_codec: false,
        acked_item: None,
        dev_addr: None,
        join_server: None,
    }
}

fn accept(uplink: AcceptUplink) -> Command {
    Command::AcceptUplink(Box::new(uplink))
}

fn join(dev_nonce: u16, expected_join_nonce: u32) -> AcceptJoin {
    AcceptJoin {
        dev_eui: DEVICE,
        join_eui: JOIN_EUI,
        dev_nonce: DevNonce(dev_nonce),
        expected_join_nonce: JoinNonce(expected_join_nonce),
        dev_addr: ADDRESS,
        mac_version: MacVersion::V1_0_4,
        keys: sealed(2),
        rx1_delay_s: 1,
        rx1_dr_offset: 0,
        rx2_dr: 0,
        rejoin: None,
        extra_channels_hz: vec![],
        owner: NODE,
        dr: 5,
        frequency_hz: 868_100_000,
        modulation: lora(),
        receptions: vec![],
        received_at: wall(0),
        outside: None,
    }
}

fn plan_request(session_epoch: u32) -> PlanDownlink {
    PlanDownlink {
        dev_eui: DEVICE,
        session_epoch: SessionEpoch(session_epoch),
        owner: NODE,
        next_f_cnt: None,
        next_a_f_cnt: None,
        max_payload: 51,
        answers_len: 0,
        uplink_f_cnt: 0,
        f_cnt_only: false,
        class_b_c: false,
        for_relay: false,
    }
}

fn item(number: u8, confirmed: bool, bytes: usize) -> QueueItem {
    QueueItem {
        id: id(number),
        f_port: 10,
        confirmed,
        data: Bytes::from(vec![number; bytes]),
        encrypted_f_cnt: None,
        expires_at: None,
        state: ItemState::Queued,
        created_at: WallTime::UNIX_EPOCH,
        timeouts: None,
        too_long_since: None,
        lifetime: None,
    }
}

fn enqueue(item: QueueItem) -> Command {
    Command::Enqueue { dev_eui: DEVICE, item }
}

fn account(name: &str, scope: MqttScope) -> MqttAccount {
    MqttAccount {
        rules: None,
        updated_at: None,
        name: name.into(),
        scope,
        can_publish: true,
        password: PasswordHash::Phc("$argon2id$".into()),
        created_at: WallTime::UNIX_EPOCH,
        is_strict: None,
    }
}
