//! Helper functions for testing the invariant checkers. The helpers build simulation events (`Fact`
//! values) for a simulated device and gateway, and feed these events to a checker.

use bytes::Bytes;
use clock::WallTime;
use lorawan::{
    CodeRate, DevAddr, DevEui, DevNonce, FCntKind, GatewayEui, JoinEui, JoinNonce, Modulation,
    TxStatus,
};
use mac::{
    AcceptJoin, AcceptUplink, Digest, FrameId, MacVersion, NodeId, Reception, RecordTxAck,
    RequestId, Sealed, SessionEpoch,
};
use store::model::Gateway;
use store::{Command, Proposal, Put};

use super::*;
use crate::oracle::{
    Acceptance, Ciphertext, Event, Fact, FramePart, FrameStep, MulticastFrame, Reading,
    ResettingDevices, Setting, Transmission,
};

pub(crate) fn device(number: u8) -> DevEui {
    DevEui::from_be_bytes([0, 0, 0, 0, 0, 0, 0, number])
}

pub(super) fn gateway(number: u8) -> GatewayEui {
    GatewayEui::from_be_bytes([0, 0, 0, 0, 0, 0, 1, number])
}

/// Settings for a simulation that uses the EU868 region and LoRaWAN 1.0.3 and has no permanent
/// faults.
pub(crate) const SETTING: Setting = Setting {
    region: &lorawan::EU868,
    dwell_time: false,
    moves_rx1: false,
    class_c: false,
    confirmed_retries: 0,
    duty_cycle: false,
    nonces_rise: false,
    resets: ResettingDevices { last: None },
    rough: false,
    calm: Duration::from_secs(5),
    autoclean: Duration::from_secs(300),
    min_members: 2,
    on_disk: 9,
    epoch: WallTime::from_unix_secs(crate::clocks::EPOCH_UNIX_SECS),
    ping_slot_periodicity: 7,
};

pub(super) const ADDRESS: DevAddr = DevAddr::from_u32(0x0100_0001);

/// LoRa modulation with spreading factor 7 and a bandwidth of 125 kHz.
pub(super) const SF7: Modulation =
    Modulation::Lora { spreading_factor: 7, bandwidth_hz: 125_000, code_rate: CodeRate::Cr45 };

pub(crate) fn reading(f_cnt: u32, payload: &'static str) -> Reading {
    Reading {
        device: device(1),
        dev_addr: ADDRESS,
        f_cnt,
        f_port: Some(10),
        payload: Bytes::from_static(payload.as_bytes()),
    }
}

pub(crate) fn event(id: &str, reading: Reading) -> Event {
    Event { id: id.to_owned(), reading }
}

/// Builds a sample transmit request for a downlink in RX1 on 868.1 MHz.
pub(crate) fn transmission() -> Transmission {
    Transmission {
        node: "n1".to_owned(),
        gateway: gateway(1),
        token: 1,
        tmst: Some(1_000_000),
        gps: None,
        frequency_hz: 868_100_000,
        power_dbm: 16,
        modulation: SF7,
        len: 12,
        airtime: Duration::from_millis(50),
        written_at: None,
    }
}

/// Builds a simulation event in which a gateway receives a frame. The argument `tmst` is the
/// gateway's microsecond timestamp for the received frame.
pub(super) fn heard_at(gateway: GatewayEui, tmst: u32) -> Fact {
    Fact::GatewayReceived {
        gateway,
        tmst,
        device: device(1),
        reading: None,
        wants_answer: false,
        live: true,
    }
}

/// Builds the reception of a confirmed uplink.
pub(crate) fn heard(reading: Reading) -> Fact {
    Fact::GatewayReceived {
        gateway: gateway(1),
        tmst: 0,
        device: reading.device,
        reading: Some(reading),
        wants_answer: true,
        live: true,
    }
}

pub(crate) fn uplink_sent(f_cnt: u32, payload: &'static str) -> Fact {
    Fact::UplinkSent { reading: reading(f_cnt, payload), confirmed: true }
}

pub(super) fn join_request(nonce: u16) -> Fact {
    let (join_eui, dev_eui) = (JoinEui::default(), device(1));
    Fact::JoinRequestSent { join_eui, dev_eui, dev_nonce: DevNonce(nonce), rejoin: None }
}

pub(super) fn join_accept(nonce: u16, join_nonce: u32, bytes: &'static [u8]) -> Fact {
    Fact::JoinAcceptSent {
        how: transmission(),
        join_eui: JoinEui::default(),
        dev_eui: device(1),
        dev_nonce: DevNonce(nonce),
        rejoin: None,
        join_nonce: JoinNonce(join_nonce),
        bytes: Bytes::from_static(bytes),
    }
}

/// Builds a simulation event in which a node sends a downlink to a gateway. The downlink carries
/// either an application payload on port 10 or no payload.
pub(crate) fn downlink(f_cnt: u32, payload: Option<&'static [u8]>) -> Fact {
    Fact::DownlinkSent {
        how: transmission(),
        device: device(1),
        dev_addr: ADDRESS,
        f_cnt,
        counter: FCntKind::Network,
        ciphertexts: Vec::new(),
        payload: payload.map(|bytes| (10, Bytes::from_static(bytes))),
        acknowledges: None,
    }
}

/// Builds a simulation event in which a node sends a downlink to a gateway. The argument `bytes` is
/// the complete frame.
pub(super) fn frame(f_cnt: u32, bytes: &'static [u8]) -> Fact {
    let ciphertext =
        Ciphertext { key: [1; 16], part: FramePart::Frame, bytes: Bytes::from_static(bytes) };
    Fact::DownlinkSent {
        how: transmission(),
        device: device(1),
        dev_addr: ADDRESS,
        f_cnt,
        counter: FCntKind::Network,
        ciphertexts: vec![ciphertext],
        payload: None,
        acknowledges: None,
    }
}

/// Builds a simulation event in which a node sends a downlink to acknowledge an uplink.
pub(crate) fn acknowledgement(f_cnt: u32, reading: Reading) -> Fact {
    Fact::DownlinkSent {
        how: transmission(),
        device: device(1),
        dev_addr: ADDRESS,
        f_cnt,
        counter: FCntKind::Network,
        ciphertexts: Vec::new(),
        payload: None,
        acknowledges: Some(reading),
    }
}

/// Builds a simulation event that reports a newly reserved range of downlink frame counters. The
/// event says that `node` has applied the Raft log entry that reserves the frame counters. The last
/// argument is the tuple `(owner, owner_epoch, lo, hi)`. The frame counters `lo..hi` are reserved
/// for the node with Raft id `owner`. `owner_epoch` is a number that increases each time a
/// different node takes over the device's downlinks.
pub(super) fn reserved_at(node: &str, index: u64, of: (u64, u32, u32, u32)) -> Fact {
    let (owner, owner_epoch, lo, hi) = of;
    let range = mac::FCntRange { owner: NodeId(owner), owner_epoch, lo, hi };
    Fact::FCntsReserved {
        node: node.to_owned(),
        index,
        device: device(1),
        dev_addr: ADDRESS,
        counter: FCntKind::Network,
        range,
    }
}

/// A frame of the operator's class C group, whose bytes are its payload.
pub(super) fn multicast(f_cnt: u32, payload: &'static str) -> MulticastFrame {
    MulticastFrame {
        mc_addr: ADDRESS,
        class_b: false,
        is_fuota: false,
        f_cnt,
        payload: payload.into(),
        bytes: payload.into(),
    }
}

/// Like [`reserved_at`], but the event always comes from node n1. For convenience, the event's Raft
/// log index is set to the value of the second argument.
pub(super) fn reserved(owner: u64, owner_epoch: u32, lo: u32, hi: u32) -> Fact {
    reserved_at("n1", u64::from(owner_epoch), (owner, owner_epoch, lo, hi))
}

/// Builds a dummy simulation event that the checkers ignore. Tests use the dummy event to tell a
/// checker that simulated time has passed.
pub(crate) fn nothing() -> Fact {
    Fact::Disconnected { client: "nobody".to_owned() }
}

/// A node buffers an uplink on disk while the cluster cannot commit it. This helper builds two
/// simulation events for such an uplink. The first event reports that the node has written the
/// uplink to disk. The second event reports that the node has deleted the uplink.
pub(crate) fn buffered(node: &str, reading: Reading) -> [Fact; 2] {
    let (dev_eui, f_cnt) = (reading.device, reading.f_cnt);
    let name = FrameId { dev_eui, session_epoch: SessionEpoch(1), f_cnt, digest: Digest([0; 16]) };
    let keeps = FrameStep::Buffered { name, uplink: (&reading).into(), primary: 1 };
    [keeps, FrameStep::Forgotten(name)].map(|step| Fact::Frame { node: node.to_owned(), step })
}

/// Builds a simulation event that reports an uplink as accepted by the cluster. The event comes
/// from node n1.
pub(crate) fn taken(reading: &Reading) -> Fact {
    let uplink = reading.into();
    let (proposer, late, is_behind, has_ended) = (1, false, false, false);
    let decision = Acceptance { uplink, proposer, late, is_behind, has_ended };
    Fact::Frame { node: "n1".to_owned(), step: FrameStep::Accepted(decision) }
}

pub(super) fn disk_lost(wiped: bool) -> Fact {
    Fact::DiskLost { node: "n1".to_owned(), wiped }
}

pub(crate) fn logged<const N: usize>(index: u64, commands: [Command; N]) -> Fact {
    let proposals = commands.map(|command| Proposal::new(RequestId([0; 16]), command));
    Fact::Logged { node: "n1".to_owned(), index, proposals: proposals.into() }
}

pub(super) fn put_gateway(number: u8) -> Command {
    let value = Gateway {
        gateway_id: gateway(number),
        tenant_id: store::Id::default(),
        name: String::new(),
        description: String::new(),
        location: store::model::Location::default(),
        tags: store::model::Tags::default(),
        metadata: store::model::Tags::default(),
        stats_interval_s: 30,
        antenna_gain_ddbi: 0,
        max_eirp_dbm: None,
        downlink_rf_chain: None,
        created_at: WallTime::UNIX_EPOCH,
        updated_at: WallTime::UNIX_EPOCH,
        channel_plan: None,
        enforce_duty_cycle: None,
        credentials: None,
        is_location_locked: None,
        site: None,
    };
    Command::PutGateway(Box::new(Put { must_exist: None, value }))
}

fn heard_by(number: u8) -> Vec<Reception> {
    vec![Reception {
        gateway: gateway(number),
        uplink_id: 1,
        ns_time: WallTime::UNIX_EPOCH,
        gw_time: None,
        gps_micros: None,
        rssi_dbm: -80,
        snr_ddb: 50,
        channel: 0,
        rf_chain: 0,
        antenna: 0,
        tmst: 0,
        crc_ok: true,
        missing: None,
        extras: None,
    }]
}

/// Returns the Raft command that accepts an uplink. The last argument is the ID of the simulated
/// gateway that received the uplink.
pub(crate) fn accept_uplink(reading: Reading, heard: u8) -> Command {
    Command::AcceptUplink(Box::new(AcceptUplink {
        dev_eui: reading.device,
        session_epoch: SessionEpoch(1),
        f_cnt: reading.f_cnt,
        digest: Digest([0; 16]),
        owner: NodeId(1),
        next_f_cnt: None,
        confirmed: true,
        adr: false,
        adr_ack_req: false,
        ack: false,
        class_b: false,
        f_port: reading.f_port,
        data: reading.payload,
        mac_commands: Bytes::new(),
        dr: 5,
        frequency_hz: 868_100_000,
        modulation: SF7,
        receptions: heard_by(heard),
        received_at: WallTime::UNIX_EPOCH,
        received_by: None,
        f_cnt_reset: false,
        late: false,
        repeats: None,
        decoded: None,
        awaits_codec: false,
        acked_item: None,
        dev_addr: None,
        join_server: None,
    }))
}

/// Returns the Raft command that accepts a device's join-request. The last argument is the ID of
/// the simulated gateway that received the join-request.
pub(super) fn accept_join(nonce: u16, heard: u8) -> Command {
    Command::AcceptJoin(Box::new(AcceptJoin {
        dev_eui: device(1),
        join_eui: JoinEui::default(),
        dev_nonce: DevNonce(nonce),
        expected_join_nonce: JoinNonce(0),
        dev_addr: ADDRESS,
        mac_version: MacVersion::V1_0_3,
        keys: Sealed { key_id: 1, nonce: [0; 24], bytes: Box::default() },
        rx1_delay_s: 1,
        rx1_dr_offset: 0,
        rx2_dr: 0,
        rejoin: None,
        extra_channels_hz: Vec::new(),
        owner: NodeId(1),
        dr: 5,
        frequency_hz: 868_100_000,
        modulation: SF7,
        receptions: heard_by(heard),
        received_at: WallTime::UNIX_EPOCH,
        outside: None,
    }))
}

/// Returns the Raft command that records a gateway's TX_ACK for a downlink.
pub(super) fn tx_ack(f_cnt_down: u32, status: Option<TxStatus>) -> Command {
    Command::RecordTxAck(RecordTxAck {
        dev_eui: device(1),
        session_epoch: SessionEpoch(1),
        f_cnt_down,
        a_counter: false,
        item_id: None,
        status,
        gateway: gateway(1),
        downlink_id: 1,
        frequency_hz: 868_100_000,
        eirp_dbm: 16,
        modulation: SF7,
        delay_s: 1,
        ping_slot: None,
        requeue_for: None,
    })
}

/// Feeds simulation events to a checker, at a rate of one event per simulated second. Returns the
/// violations that the checker finds.
pub(super) fn judge(
    invariant: &mut dyn Invariant,
    history: impl IntoIterator<Item = Fact>,
) -> Vec<String> {
    let at = |second: usize| Duration::from_secs(second as u64);
    let facts = history.into_iter().enumerate();
    facts
        .flat_map(|(second, fact)| invariant.observe(&Observation { at: at(second), fact }))
        .map(|violation| violation.to_string())
        .collect()
}
