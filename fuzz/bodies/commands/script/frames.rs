//! Decodes fuzzer input into the commands that concern a device. There are commands for uplinks,
//! downlinks, changes to the downlink queue, and device activation.

use bytes::Bytes;
use clock::WallTime;
use lorawan::{CodeRate, DevEui, DevNonce, JoinNonce, Modulation, TxStatus};
use mac::transition::{AbpActivation, activate_abp};
use mac::{
    AcceptJoin, AcceptUplink, DeviceSession, Digest, DownlinkCounter, MacVersion, NodeId,
    PlanDownlink, Reception, RecordTxAck, SessionEpoch,
};
use store::Command;
use store::model::{ItemState, QueueItem};

use super::super::model::{Device, Model};
use super::super::names::{address, device, gateway, item, join_eui, node, sealed, sealed_by_join};
use super::registry::mac_profile;
use super::{Script, bit, op, two};

/// Test data for the MAC commands in an uplink. The first byte string contains no MAC commands, and
/// the second contains a DevStatusAns. In the third byte string the device accepts all of the
/// server's requests, and in the fourth it rejects them. The last byte string ends in a truncated
/// command.
const MAC_ANSWERS: [&[u8]; 5] = [
    &[],
    &[0x06, 128, 10],
    &[0x03, 7, 0x03, 7, 0x05, 7, 0x06, 255, 63, 0x07, 3, 0x08],
    &[0x03, 0, 0x05, 0, 0x07, 0],
    &[0x06, 1, 2, 0x06, 3, 4, 0x05],
];

const STATUSES: [Option<TxStatus>; 4] =
    [Some(TxStatus::Ok), None, Some(TxStatus::TooLate), Some(TxStatus::InternalError)];

fn lora() -> Modulation {
    Modulation::Lora { spreading_factor: 7, bandwidth_hz: 125_000, code_rate: CodeRate::Cr45 }
}

/// The stored record of a device, from which the fuzzer builds commands. Holds `None` if the device
/// does not exist.
struct StoredDevice<'a>(Option<&'a Device>);

impl<'a> StoredDevice<'a> {
    fn of(model: &'a Model, dev_eui: DevEui) -> Self {
        Self(model.devices.get(&dev_eui))
    }

    fn session(&self) -> Option<&'a DeviceSession> {
        self.0?.session.as_ref()
    }

    fn pending(&self) -> Option<&'a DeviceSession> {
        self.0?.pending_session.as_deref()
    }

    /// Returns the `SessionEpoch` that identifies one of the device's sessions. The `choice`
    /// argument selects the current session, the pending session or the previous session. A pending
    /// session is one that an OTAA join has just created.
    fn epoch(&self, choice: u8) -> SessionEpoch {
        let current = self.session().map_or(SessionEpoch(1), |session| session.epoch);
        match choice {
            0 | 1 => current,
            2 => self.pending().map_or(current, |session| session.epoch),
            _ => SessionEpoch(current.0.saturating_sub(1)),
        }
    }

    /// Generates a value for a command's `next_f_cnt` field. A node uses the `next_f_cnt` field to
    /// tell the cluster which of its reserved downlink frame counters it will use next. Depending
    /// on `choice`, this function returns `None`, 0, or the lower or upper bound of the node's
    /// reserved frame counters.
    fn next_f_cnt(counter: Option<DownlinkCounter>, choice: u8) -> Option<u32> {
        let range = counter?.range;
        match choice {
            0 => None,
            1 => range.map(|range| range.lo),
            2 => range.map(|range| range.hi),
            _ => Some(0),
        }
    }
}

impl Script<'_> {
    /// Decodes four input bytes into an `AcceptUplink` command. The four bytes are called `device`,
    /// `flags`, `what` and `extra`.
    ///
    /// * `flags`: bits 0-1 select the device session. Bits 2-3 of `flags` select a value for the
    ///   command's `next_f_cnt` field. Bit 4 of `flags` decides which of two test nodes proposes
    ///   the command. Bit 5 sets ACK, bit 6 makes the uplink confirmed, and bit 7 omits the FPort.
    /// * `what`: the low four bits of this byte select the uplink's frame counter. Bits 6-7 of this
    ///   byte choose one of four predefined timestamps for the uplink. Bits 4-5 of this byte choose
    ///   a fake hash for the frame. The state machine compares hashes to tell a retransmission from
    ///   a different frame with the same counter.
    /// * `extra`: bits 0-3 select which MAC commands the uplink carries, and bit 4 sets the ADR
    ///   flag. Bits 5-7 of `extra` select the number of receiving gateways and the value of the
    ///   command's `heard_by` field.
    pub(super) fn uplink(&mut self, model: &Model) -> Command {
        let (dev_eui, flags) = (device(self.pick(4)), self.byte());
        let (what, extra) = (self.byte(), self.byte());
        let known = StoredDevice::of(model, dev_eui);
        let session_epoch = known.epoch(two(flags, 0));
        let mut speaks = [known.session(), known.pending()].into_iter().flatten();
        let session = speaks.rfind(|session| session.epoch == session_epoch);
        let session = session.or(known.session());
        let last = session.and_then(|session| session.uplink.last);
        let f_cnt = match what % 16 {
            0..6 => last.map_or(0, |last| last.saturating_add(1)),
            6 | 7 => last.unwrap_or(0),
            8 => last.unwrap_or(1).saturating_sub(1),
            9 => 0,
            10 => last.unwrap_or(0).saturating_add(2),
            11 => last.unwrap_or(0).saturating_add(16_384),
            12 => last.unwrap_or(0).saturating_add(16_385),
            13 => 1,
            14 => 2,
            _ => u32::MAX,
        };
        let repeated = session.and_then(|session| session.uplink.digest);
        let digest = match two(what, 4) {
            0 | 1 => repeated.filter(|_| Some(f_cnt) == last).unwrap_or(Digest([1; 16])),
            other => Digest([other; 16]),
        };
        let counter = session.map(|session| session.n_f_cnt_down);
        let has_port = !bit(flags, 7);
        Command::AcceptUplink(Box::new(AcceptUplink {
            dev_eui,
            session_epoch,
            f_cnt,
            digest,
            owner: node(u8::from(bit(flags, 4))),
            next_f_cnt: StoredDevice::next_f_cnt(counter, two(flags, 2)),
            confirmed: bit(flags, 6),
            adr: bit(extra, 4),
            adr_ack_req: false,
            ack: bit(flags, 5),
            class_b: false,
            f_port: has_port.then_some(1),
            data: if has_port { Bytes::from_static(&[1, 2, 3]) } else { Bytes::new() },
            mac_commands: Bytes::from_static(MAC_ANSWERS[usize::from(extra % 16 % 5)]),
            dr: extra % 6,
            frequency_hz: 868_100_000,
            modulation: lora(),
            receptions: receptions(extra, model.now),
            received_at: moment(model, two(what, 6)),
            received_by: heard_by(extra),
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

    /// Decodes the input bytes `[device, nonce, flags]` into an `AcceptJoin` command. Bits 0-1 of
    /// `flags` decide whether the JoinNonce is correct or off by one. Bit 2 of `flags` picks one of
    /// two predefined JoinEUIs, and bits 3-4 pick a predefined DevAddr. Bit 5 of `flags` decides
    /// which of two test nodes proposes the command. Bits 6-7 of `flags` set the join-request's
    /// timestamp to the current time, an earlier time or a later time.
    pub(super) fn join(&mut self, model: &Model) -> Command {
        let (dev_eui, nonce, flags) = (device(self.pick(4)), self.byte(), self.byte());
        let known = StoredDevice::of(model, dev_eui);
        let keys = known.0.and_then(|device| device.keys.as_ref());
        let next = keys.map_or(JoinNonce(1), |keys| keys.next_join_nonce);
        let next = JoinNonce(next.0.next_multiple_of(model.join_nonce_step()));
        let expected_join_nonce = match two(flags, 0) {
            0 | 1 => next,
            2 => JoinNonce(next.0 + 1),
            _ => JoinNonce(next.0.saturating_sub(1)),
        };
        let join_eui = join_eui(u8::from(bit(flags, 2)));
        let used = keys.map_or(&[][..], |keys| keys.nonces_of(join_eui));
        let highest = used.last().map_or(0, |nonce| nonce.0);
        let dev_nonce = match nonce % 8 {
            0..4 => highest.wrapping_add(1),
            4 => highest,
            5 => used.first().map_or(9, |nonce| nonce.0),
            6 => u16::from(nonce / 8),
            _ => u16::MAX,
        };
        let profile = known.0.and_then(|device| model.profiles.get(&device.device_profile_id));
        Command::AcceptJoin(Box::new(AcceptJoin {
            dev_eui,
            join_eui,
            dev_nonce: DevNonce(dev_nonce),
            expected_join_nonce,
            dev_addr: address(two(flags, 3)),
            mac_version: profile.map_or(MacVersion::V1_0_4, |profile| profile.mac.mac_version),
            // Every OTAA join must produce new session keys. As a fake session key, the fuzzer uses
            // a counter: the total number of events logged so far. Every accepted join logs an
            // event, so no two joins get the same key.
            keys: sealed_by_join(model.event_count),
            rx1_delay_s: 1,
            rx1_dr_offset: 0,
            rx2_dr: 0,
            rejoin: None,
            extra_channels_hz: vec![],
            owner: node(u8::from(bit(flags, 5))),
            dr: 5,
            frequency_hz: 868_100_000,
            modulation: lora(),
            receptions: vec![],
            received_at: moment(model, two(flags, 6)),
            outside: None,
        }))
    }

    /// Decodes the input bytes `[device, flags, space]` into a `PlanDownlink` command. The third
    /// input byte (`space`) determines the maximum size of the downlink's payload. Bits 0-1 of
    /// `flags` select the device session. Bit 4 of `flags` decides which of two test nodes proposes
    /// the command. If bit 5 is set, the node asks the cluster for a downlink frame counter but not
    /// for a queued payload. The command also reports the node's current position in each range of
    /// frame counters that it has reserved. The fuzzer chooses the reported NFCntDown value with
    /// bits 2-3 of `flags`, and the reported AFCntDown value with bits 6-7.
    pub(super) fn plan(&mut self, model: &Model) -> Command {
        let (dev_eui, flags, space) = (device(self.pick(4)), self.byte(), self.byte());
        let known = StoredDevice::of(model, dev_eui);
        let session = known.session();
        let (n, a) = (session.map(|one| one.n_f_cnt_down), session.map(|one| one.a_f_cnt_down));
        Command::PlanDownlink(PlanDownlink {
            dev_eui,
            session_epoch: known.epoch(two(flags, 0)),
            owner: node(u8::from(bit(flags, 4))),
            next_f_cnt: StoredDevice::next_f_cnt(n, two(flags, 2)),
            next_a_f_cnt: StoredDevice::next_f_cnt(a, two(flags, 6)),
            max_payload: [51, 51, 242, 51, 11, 0, 3, 255][usize::from(space % 8)],
            answers_len: [0, 0, 0, 2, 15, 16, 50, 255][usize::from(space / 8 % 8)],
            uplink_f_cnt: 0,
            f_cnt_only: bit(flags, 5),
            class_b_c: false,
            for_relay: false,
        })
    }

    /// Decodes the input bytes `[device, item, flags]` into a `RecordTxAck` command, which records
    /// whether a gateway transmitted a downlink.
    ///
    /// * `item`: this input byte selects one of three ways to fill in the command's queue item ID.
    ///   Byte values 0 to 5 select a predefined ID. Byte values 6 and 7 leave the queue item ID
    ///   empty. Byte values from 8 up select the ID of a downlink that is currently in the device's
    ///   queue.
    /// * `flags`: bits 0-1 select the gateway's TX status, bits 2-3 the downlink frame counter, and
    ///   bits 4-5 the device session. If bit 6 of `flags` is set, the downlink used AFCntDown
    ///   instead of NFCntDown. Bit 7 of `flags` decides which of two test gateways sent the report.
    ///   With the status TOO_LATE, bit 7 also says that the downlink reached no gateway.
    pub(super) fn tx_ack(&mut self, model: &Model) -> Command {
        let (dev_eui, number, flags) = (device(self.pick(4)), self.byte(), self.byte());
        let known = StoredDevice::of(model, dev_eui);
        let queue = known.0.map_or(&[][..], |device| &device.queue);
        let at = usize::from(number - number.min(8)) % queue.len().max(1);
        let meant = queue.get(at).filter(|_| number >= 8);
        let item_id = match number {
            6 | 7 => None,
            0..6 => Some(item(number).0),
            8.. => meant.map(|item| item.id.0),
        };
        let a_counter = bit(flags, 6);
        let chosen_for = known.session().and_then(|session| session.item_for);
        let counter = known.session().map(|session| match a_counter {
            true => session.a_f_cnt_down,
            false => session.n_f_cnt_down,
        });
        let next = counter.map_or(0, |counter| counter.next);
        let awaited = meant.and_then(|item| match item.state {
            ItemState::AwaitsAck { f_cnt_down, .. } => Some(f_cnt_down),
            ItemState::Queued | ItemState::Assigned => None,
        });
        let f_cnt_down = match two(flags, 2) {
            0 => awaited.unwrap_or(next.saturating_sub(1)),
            1 => next.saturating_sub(1),
            2 => next.saturating_sub(2),
            _ => 0,
        };
        // A real node gives each downlink its own ID, for each item and each time that it is sent.
        let of_item = item_id.map_or(0, |id| u32::from(id[0]));
        let downlink_id =
            (self.flights << 20) ^ (of_item << 12) ^ (f_cnt_down << 1) ^ u32::from(a_counter);
        Command::RecordTxAck(RecordTxAck {
            dev_eui,
            session_epoch: known.epoch(two(flags, 4)),
            f_cnt_down,
            a_counter,
            item_id,
            status: STATUSES[usize::from(two(flags, 0))],
            gateway: gateway(u8::from(bit(flags, 7))),
            downlink_id,
            frequency_hz: 868_100_000,
            eirp_dbm: 14,
            modulation: lora(),
            delay_s: 1,
            ping_slot: None,
            requeue_for: chosen_for.filter(|_| bit(flags, 7) && two(flags, 0) == 2),
        })
    }

    /// Decodes the input bytes `[device, item, flags, kind]` into a command that adds an item to a
    /// device's downlink queue.
    ///
    /// * `flags`: bit 0 makes the downlink confirmed, and bits 2-4 select the payload length. Bits
    ///   5-7 of `flags` can mark the payload as already encrypted by the application. For an
    ///   encrypted payload, bits 5-7 of `flags` also choose the frame counter that was used to
    ///   encrypt it.
    /// * `kind`: bits 0-1 select the FPort, bits 2-3 the expiry time, and bits 4-7 the item's
    ///   initial state.
    pub(super) fn enqueue(&mut self, model: &Model) -> Command {
        let (dev_eui, number) = (device(self.pick(4)), self.pick(6));
        let (flags, kind) = (self.byte(), self.byte());
        let session = StoredDevice::of(model, dev_eui).session();
        let next = session.map_or(0, |session| match session.mac_version.is_1_1() {
            true => session.a_f_cnt_down.next,
            false => session.n_f_cnt_down.next,
        });
        let item = QueueItem {
            id: item(number),
            f_port: [10, 223, 0, 224][usize::from(two(kind, 0))],
            confirmed: bit(flags, 0),
            data: vec![number; [3, 0, 11, 51, 52, 242, 243, 3][usize::from(flags / 4 % 8)]].into(),
            encrypted_f_cnt: match flags >> 5 {
                4 => Some(next),
                5 => Some(next.saturating_sub(1)),
                6 => Some(next.saturating_add(1_024)),
                7 => Some(next.saturating_add(1_025)),
                _ => None,
            },
            expires_at: match two(kind, 2) {
                0 | 1 => None,
                2 => Some(moment(model, 0)),
                _ => Some(moment(model, 3)),
            },
            // A queue imported from another network server can contain items that were already
            // sent.
            state: match kind >> 4 {
                14 => ItemState::Assigned,
                15 => ItemState::AwaitsAck { f_cnt_down: next, since: model.now },
                _ => ItemState::Queued,
            },
            created_at: WallTime::UNIX_EPOCH,
            timeouts: None,
            too_long_since: None,
            lifetime: None,
        };
        Command::Enqueue { dev_eui, item }
    }

    /// Decodes one of the commands that manage a device. These commands register, activate,
    /// deactivate or delete the device, or change its keys or downlink queue. The first input byte
    /// selects the device. Any further bytes depend on the opcode.
    pub(super) fn device_command(&mut self, opcode: u8) -> Command {
        let dev_eui = device(self.pick(4));
        match opcode {
            op::FLUSH_QUEUE => Command::FlushQueue(dev_eui),
            op::CANCEL_ITEM => Command::CancelItem { dev_eui, item_id: item(self.pick(6)) },
            op::ACTIVATE => self.activate(dev_eui),
            op::DEACTIVATE => Command::Deactivate(dev_eui),
            op::PUT_DEVICE => self.put_device(dev_eui),
            op::DELETE_DEVICE => Command::DeleteDevice(dev_eui),
            op::SET_KEYS => {
                let flags = self.byte();
                Command::SetDeviceKeys {
                    dev_eui,
                    must_exist: super::registry::must_exist(flags),
                    nwk_key: sealed(flags),
                    app_key: bit(flags, 2).then(|| sealed(9)),
                    gen_app_key: None,
                }
            }
            op::DELETE_KEYS => Command::DeleteDeviceKeys(dev_eui),
            _ => Command::FlushDevNonces(dev_eui),
        }
    }

    /// Decodes the input bytes `[flags, counters]` into a command that activates a device by
    /// personalisation (ABP). In `flags`, bit 0 picks one of two DevAddrs, and bit 1 marks the
    /// session as imported rather than ABP. Bits 2-3 of `flags` select the LoRaWAN version. In
    /// `counters`, bits 0-1 select the initial uplink frame counter, and bits 2-3 select the
    /// initial downlink frame counter.
    fn activate(&mut self, dev_eui: DevEui) -> Command {
        let (flags, counters) = (self.byte(), self.byte());
        let dev_addr = address(flags % 2);
        let first = [0, 5, 1_000, u32::MAX - 1][usize::from(two(counters, 2))];
        let versions =
            [MacVersion::V1_0_4, MacVersion::V1_0_2, MacVersion::V1_1_0, MacVersion::V1_0_4];
        let mac_version = versions[usize::from(two(flags, 2))];
        let activation = AbpActivation {
            dev_addr,
            mac_version,
            // The keys depend only on the DevAddr, so reactivating a device with the same DevAddr
            // reuses its keys.
            keys: sealed(200 + flags % 2),
            f_cnt_up: [0, 8, 1, u32::MAX][usize::from(two(counters, 0))],
            n_f_cnt_down: first,
            a_f_cnt_down: first,
            rx1_delay_s: None,
            rx1_dr_offset: None,
            rx2_dr: None,
            rx2_frequency_hz: None,
            channels: None,
        };
        let profile = mac_profile(0);
        let mut session = activate_abp(activation, &profile).expect("EU868 is known");
        session.abp = !bit(flags, 1);
        // Any value will do here, because the state machine overwrites the `epoch` field when it
        // activates the session.
        session.epoch = SessionEpoch(counters.into());
        Command::Activate { dev_eui, session: Box::new(session) }
    }
}

/// Returns one of four timestamps: now, 1 s ago, 100 s ago, or 100 s from now.
fn moment(model: &Model, choice: u8) -> WallTime {
    let seconds = [0, -1, -100, 100][usize::from(choice)] * 1_000_000;
    WallTime::from_unix_micros(model.now.unix_micros().saturating_add(seconds))
}

/// Returns the `heard_by` field for an uplink. The field is `None` if the device's owner
/// received the uplink directly from a gateway. If the device's owner did not hear the uplink
/// itself, `heard_by` names the node with the best reception.
fn heard_by(extra: u8) -> Option<NodeId> {
    match extra >> 5 {
        1 => Some(node(0)),
        2 | 3 => Some(node(1)),
        _ => None,
    }
}

/// Returns the list of gateway receptions for an uplink. Depending on the fuzz input, the list is
/// empty, has one entry, or has 33 entries. The case with 33 gateway receptions deliberately
/// exceeds the limit for one uplink event.
fn receptions(extra: u8, now: WallTime) -> Vec<Reception> {
    let count = match extra >> 5 {
        0..6 => 0,
        6 => 1,
        _ => 33,
    };
    let one = |uplink_id| Reception {
        gateway: gateway(0),
        uplink_id,
        ns_time: now,
        gw_time: None,
        gps_micros: None,
        rssi_dbm: -100,
        snr_ddb: 55,
        channel: 0,
        rf_chain: 0,
        antenna: 0,
        tmst: 0,
        crc_ok: true,
        missing: None,
        extras: None,
    };
    (0..count).map(one).collect()
}
