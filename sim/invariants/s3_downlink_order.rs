//! S3, downlink order: a device never has to reject a downlink because the frame counter is out of
//! order.
//!
//! The simulated devices report each downlink that they reject. A device is allowed to reject a
//! downlink in the following cases:
//!
//! * The downlink is a duplicate. The device has already accepted the same frame from another
//!   gateway or in another receive window.
//! * The gateway's microsecond counter jumped after the downlink was scheduled, so the downlink
//!   went out at the wrong time. A jump during a node's pause counts from the end of the pause.
//! * The downlink arrives long after the receive windows that it was meant for. For example, a bit
//!   flip in a gateway EUI can make a node send a downlink to the wrong gateway. Each gateway has
//!   its own microsecond counter, so a downlink that is sent to the wrong gateway goes out at the
//!   wrong time.
//! * The gateway chose the time of a class C downlink (`imme`), and the answer to an uplink came
//!   first. The gateway must have begun within 1.4 s, unless no node could know its queue.
//! * The downlink was timed by the counter of another gateway with the same EUI.
//! * A class C downlink has waited in its gateway's TCP connection while that link was cut, and the
//!   node had written it before the downlink that has overtaken it.
//! * The downlink was not sent by any node in the cluster.
//! * The disks were wiped and a new cluster was created, but the device is still using the frame
//!   counters from the old cluster.
//! * The downlink comes from a node that is no longer responsible for the device. The node
//!   responsible for a device assigns the frame counters of the device's downlinks. A node that is
//!   isolated by a network partition cannot learn that the cluster has reserved higher frame
//!   counters for another node.
//!
//! Source: LoRaWAN 1.0.3 §4.3.1.5.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use lorawan::{DevEui, GatewayEui};

use super::f_cnt_ranges::{FCntRanges, SessionId, owner_of};
use super::gateway_queues::GatewayQueues;
use super::paused_jumps::{BACKLOG_ANSWERED, PausedJumps};
use super::{Cases, Exemption, Invariant, Rule, Tampering, Violation, violation};
use crate::oracle::{Fact, FramePart, Judgement, Observation};

/// The longest time that a downlink can wait in a gateway's queue. The value is the longest receive
/// window delay, plus a margin.
const ASTRAY_MAX: Duration = Duration::from_secs(20);
/// After a node asks a gateway to send a downlink, the device's receive windows close within this
/// time. The longest receive delay is 6 s, for the RX2 window after a join-request. Transmitting
/// the downlink takes another one or two seconds.
const WINDOWS_OVER: Duration = Duration::from_secs(8);

/// A gateway with nothing else to send begins an `imme` frame within this time.
const BEGINS_WITHIN: Duration = Duration::from_millis(1_400);

#[derive(Debug, Default)]
struct Frame {
    gateways: BTreeSet<GatewayEui>,
    /// The time at which a node last asked a gateway to send this downlink.
    requested_at: Duration,
    /// When that request left the node. It is earlier than `requested_at` on a TCP connection.
    written_at: Duration,
    taken: bool,
    /// Whether that request left the time to the gateway.
    is_immediate: bool,
    /// When such a frame is over at the latest, if the gateway does not put it off.
    prompt_end: Duration,
    /// Whether it may have waited in a TCP connection, where the simulator cannot see it.
    is_held_in_stream: bool,
    /// The downlink's session and frame counter. `None` until a node first asks a gateway to
    /// transmit the downlink.
    f_cnt: Option<(SessionId, u32)>,
}

/// The downlink frame counters that the cluster has reserved for one session.
#[derive(Debug, Default)]
struct Reserved {
    ranges: FCntRanges,
    /// The sequence number of the newest reservation that the checker has seen for this session.
    /// Each new reservation of frame counters gets a higher sequence number (`owner_epoch`) than
    /// the previous reservation.
    newest: u32,
}

/// Checks that devices never reject a downlink for having an out-of-order frame counter (invariant
/// S3).
#[derive(Debug, Default)]
pub struct DownlinkOrder {
    tampering: Tampering,
    frames: BTreeMap<(DevEui, Bytes), Frame>,
    queues: GatewayQueues,
    jumped: BTreeMap<GatewayEui, Duration>,
    paused_jumps: PausedJumps,
    /// When the last downlink that each device has accepted left its node.
    taken_requested_at: BTreeMap<DevEui, Duration>,
    taken_written_at: BTreeMap<DevEui, Duration>,
    /// When the simulation wipes the disks and creates a new cluster, all known devices are added
    /// to this set. A device stays in this set until it accepts another downlink.
    strangers: BTreeSet<DevEui>,
    devices: BTreeSet<DevEui>,
    reserved: BTreeMap<SessionId, Reserved>,
    cases: Cases,
}

impl DownlinkOrder {
    /// Returns whether the downlink's frame counter is from an outdated range, meaning that the
    /// cluster has since reserved a newer range.
    fn is_of_former_owner(&self, frame: &Frame) -> bool {
        let Some((of, number)) = frame.f_cnt else { return false };
        let Some(reserved) = self.reserved.get(&of) else { return false };
        reserved.ranges.owner(number).is_some_and(|(_, epoch)| epoch < reserved.newest)
    }

    fn taken(&mut self, device: DevEui, phy_payload: &Bytes) {
        if let Some(frame) = self.frames.get_mut(&(device, phy_payload.clone())) {
            self.cases.judge(Rule::DownlinkOrder);
            frame.taken = true;
            self.taken_requested_at.insert(device, frame.requested_at);
            self.taken_written_at.insert(device, frame.written_at);
            self.strangers.remove(&device);
        }
    }

    fn rejected(&mut self, device: DevEui, phy_payload: &Bytes, at: Duration) -> Option<String> {
        let frame = self.frames.get(&(device, phy_payload.clone())).filter(|one| !one.taken)?;
        let astray = |gateway| self.jumped.get(gateway).is_some_and(|then| at < *then + ASTRAY_MAX);
        let unknown = |gateway: &GatewayEui| self.queues.is_unknown(*gateway, frame.requested_at);
        // A later frame is affected only if the gateway puts it behind the stale ones.
        let within = if frame.is_immediate { ASTRAY_MAX } else { BACKLOG_ANSWERED };
        let unseen = |gateway: &GatewayEui| {
            self.paused_jumps.is_recent(*gateway, frame.requested_at, within)
                && self.paused_jumps.is_recent(*gateway, at, ASTRAY_MAX)
        };
        let is_overtaken = self.taken_requested_at.get(&device) > Some(&frame.requested_at);
        let is_written_first = self.taken_written_at.get(&device) >= Some(&frame.written_at);
        let exemption = Exemption::first([
            (at > frame.requested_at + WINDOWS_OVER, Exemption::MissedWindow),
            (frame.gateways.iter().any(astray), Exemption::CounterJump),
            (self.strangers.contains(&device), Exemption::WipedCluster),
            (self.is_of_former_owner(frame), Exemption::FormerOwner),
            (
                is_overtaken && frame.is_immediate && at <= frame.prompt_end,
                Exemption::CrossedUplink,
            ),
            (
                is_overtaken && frame.is_immediate && frame.gateways.iter().any(unknown),
                Exemption::HeldBack,
            ),
            (frame.is_held_in_stream && is_written_first, Exemption::HeldInStream),
            (frame.gateways.iter().any(unseen), Exemption::JumpInPause),
        ])
        .or_else(|| {
            let misled = |gateway: &GatewayEui| self.tampering.twin(*gateway);
            frame.gateways.iter().find_map(misled).filter(|_| is_overtaken)
        });
        if !self.cases.applies(Rule::DownlinkOrder, exemption) {
            return None;
        }
        Some(format!("{device} rejects {:02x?} for its counter", &phy_payload[..]))
    }
}

impl Invariant for DownlinkOrder {
    fn name(&self) -> &'static str {
        "S3"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        self.tampering.observe(seen);
        self.queues.observe(seen);
        self.paused_jumps.observe(seen);
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::FCntsReserved { device, dev_addr, counter, range, .. } => {
                let reserved = self.reserved.entry((*device, *dev_addr, *counter)).or_default();
                // `add` fails only if two reserved frame counter ranges overlap. Ignore the error
                // here, because the `FCntOnce` checker (invariant S2) already reports frame
                // counters that are reserved twice.
                let _ = reserved.ranges.add(range);
                reserved.newest = reserved.newest.max(owner_of(range).1);
            }
            Fact::DownlinkSent { how, device, dev_addr, f_cnt, counter, ciphertexts, .. } => {
                self.devices.insert(*device);
                for one in ciphertexts.iter().filter(|one| one.part == FramePart::Frame) {
                    let frame = self.frames.entry((*device, one.bytes.clone())).or_default();
                    frame.gateways.insert(how.gateway);
                    frame.requested_at = seen.at;
                    frame.written_at = how.written_at.unwrap_or(seen.at);
                    frame.is_immediate = how.tmst.is_none() && how.gps.is_none();
                    frame.is_held_in_stream =
                        frame.is_immediate && self.queues.may_be_held(how.gateway, seen.at);
                    frame.prompt_end = seen.at + BEGINS_WITHIN + how.airtime;
                    frame.f_cnt = Some(((*device, *dev_addr, *counter), *f_cnt));
                }
            }
            Fact::CounterReset { gateway } => {
                self.jumped.insert(*gateway, seen.at);
            }
            Fact::DiskLost { wiped: true, .. } => self.strangers.extend(&self.devices),
            Fact::Judged { device, phy_payload, judgement: Judgement::Taken } => {
                self.taken(*device, phy_payload);
            }
            Fact::Judged { device, phy_payload, judgement: Judgement::Counter } => {
                let wrong = self.rejected(*device, phy_payload, seen.at);
                return wrong.map(|text| violation("S3", seen, text)).into_iter().collect();
            }
            _ => {}
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{device, disk_lost, frame, judge, reserved, transmission};
    use super::*;

    fn judged(bytes: &'static [u8], judgement: Judgement) -> Fact {
        Fact::Judged { device: device(1), phy_payload: Bytes::from_static(bytes), judgement }
    }

    fn found(history: impl IntoIterator<Item = Fact>) -> usize {
        judge(&mut DownlinkOrder::default(), history).len()
    }

    #[test]
    fn copies_of_what_was_taken_and_frames_of_others_pass() {
        use Judgement::{Counter, Other, Taken};
        let history = [
            frame(5, b"five"),
            judged(b"five", Taken),
            judged(b"five", Counter),
            frame(6, b"six"),
            judged(b"six", Other),
            judged(b"replayed by somebody", Counter),
        ];
        assert_eq!(found(history), 0);
    }

    #[test]
    fn a_counter_that_jumped_and_a_new_cluster_excuse() {
        let jumped = Fact::CounterReset { gateway: transmission().gateway };
        assert_eq!(found([frame(5, b"five"), jumped, judged(b"five", Judgement::Counter)]), 0);
        let anew = [
            frame(5, b"five"),
            judged(b"five", Judgement::Taken),
            disk_lost(true),
            frame(0, b"zero"),
            judged(b"zero", Judgement::Counter),
        ];
        assert_eq!(found(anew), 0);
    }

    #[test]
    fn a_frame_that_leaves_long_after_its_windows_passes() {
        let later = |seconds| {
            let calm = (0..seconds).map(|_| Fact::Calm);
            [frame(5, b"five")].into_iter().chain(calm).chain([judged(b"five", Judgement::Counter)])
        };
        assert_eq!((found(later(7)), found(later(8))), (1, 0));
    }

    #[test]
    fn a_former_owner_that_knows_no_better_is_excused_and_the_present_one_is_not() {
        use Judgement::{Counter, Taken};
        let after = |newer_owner, newer_epoch| {
            let ranges = [reserved(1, 1, 0, 16), reserved(newer_owner, newer_epoch, 16, 32)];
            let frames = [frame(20, b"twenty"), judged(b"twenty", Taken), frame(5, b"five")];
            found(ranges.into_iter().chain(frames).chain([judged(b"five", Counter)]))
        };
        assert_eq!((after(2, 2), after(1, 1)), (0, 1));
    }

    #[test]
    fn an_f_cnt_out_of_order_is_caught() {
        use Judgement::{Counter, Taken};
        let older =
            [frame(5, b"five"), frame(6, b"six"), judged(b"six", Taken), judged(b"five", Counter)];
        assert_eq!(found(older), 1);
        let settled = [
            frame(5, b"five"),
            judged(b"five", Taken),
            disk_lost(true),
            frame(7, b"seven"),
            judged(b"seven", Taken),
            frame(6, b"six"),
            judged(b"six", Counter),
        ];
        assert_eq!(found(settled), 1, "once it has taken a frame of the new cluster");
    }
}
