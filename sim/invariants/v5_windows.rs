//! V5, receive windows: the server answers every confirmed uplink and join-request in RX1 or RX2.
//!
//! A gateway must accept the answer before its window opens. The checker judges a frame if at least
//! one gateway that heard it has had an undisturbed path to a node. A fault of a node, of a disk or
//! of the links between nodes excuses all frames until `bounds.calm` after it. A fault of a gateway
//! or a device excuses only their own frames, and one of a client or of the history excuses none.
//!
//! * An answer may be lost if the server has sent it through a gateway whose path was disturbed.
//! * A forged PULL_DATA diverts a gateway's downlinks until its next own one. So answers that reach
//!   no gateway are excused for 30 s after an attack that sends those.
//! * A join-request may go unanswered if the join server fails in the call about it, or if a
//!   roaming partner takes the join-accept and does not send it.
//! * A late copy of an uplink can get the answer that its retransmission should have had, and
//!   the gateway then finds that answer untimely.
//! * With `skipFCntCheck`, a replay passes for a restart. The retransmissions of the uplink before
//!   it then pass for replays.
//! * A gateway's TOO_LATE or TOO_EARLY is a violation in itself, also with a slow disk. Where the
//!   scenario loses packets, it is none if the frame is answered after all.
//! * A frame may go unanswered if each gateway is busy in both windows. A window is busy if the
//!   gateway has another downlink then, or has refused the answer for it. So a refusal in RX1 does
//!   not excuse RX2, unless that lies in the time that gateways keep free for a beacon.
//! * RX1 counts as busy if the frame has also reached a gateway whose link is cut, because the
//!   answer that goes there vanishes. So it does if a roaming partner has heard the frame, whose
//!   refusal can come late. A frame that is to be sent at once may begin 1.4 s later.
//! * After TX_POWER, RX2 counts as busy. With more than 20 ms of latency, RX1 does. Where the duty
//!   cycle is enforced, a sub-band that is more than half used counts as busy.
//! * A gateway on MQTT gets both windows at once, and tries RX2 after the TX_ACK for RX1. If a
//!   fault delays that until RX2 is too late, RX2 counts as busy.
//! * A lossy network can delay the acknowledgement of a gateway on TCP, so the RX2 that came with
//!   another frame's request counts as busy there.
//!
//! Frames that the server must refuse are not counted:
//!
//! * an uplink with an old frame counter;
//! * a join-request with a used DevNonce or, from LoRaWAN 1.0.4 on, with a lower one;
//! * a rejoin-request whose RJcount has not risen. For types 0 and 2, the server must also have
//!   sent a downlink in the session, and for type 1 an acknowledgement since the request before.
//!
//! Source: LoRaWAN 1.0.3 §3.3.

pub(super) mod disturbances;
mod join_requests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use lorawan::{
    DevAddr, DevEui, DevNonce, Direction, GatewayEui, JOIN_ACCEPT_DELAY1, RECEIVE_DELAY1,
    RX2_AFTER_RX1, Region, TxStatus,
};
use mac::AcceptUplink;
use store::Command;

use self::disturbances::Disturbances;
use self::join_requests::JoinRequests;
use super::air::RadioTraffic;
use super::deleted::DeletedDevices;
use super::s34_ping_slots::{BEACON_PERIOD_US, BEACON_RESERVED_US};
use super::{Cases, Exemption, Invariant, Rule, Violation, violation};
use crate::oracle::{
    DeviceFact, Fact, JoinServerFact, Observation, PartnerFact, PullRespId, Reading,
    ResettingDevices, Transmission, UplinkId,
};

/// The maximum length in bytes of a response to an uplink or join-request. The checker uses this
/// worst-case length to decide whether a response would fit into a gateway's transmit schedule.
const ANSWER_LEN_MAX: u8 = 48;
const ANSWER_LEN_MIN: u8 = 12;
/// How long the checker waits after a frame's last receive window before it decides whether the
/// response is missing. A fault might be reported only after it has caused a missed response.
/// Waiting lets the checker learn of the fault before it blames the server.
const SETTLES_AFTER: Duration = Duration::from_secs(5);

/// The pause that a forwarder keeps between a frame and its beacon.
const BEACON_GAP: Duration = Duration::from_millis(45);
/// A refusal this close to a window is for the same beacon.
const SAME_BEACON: Duration = Duration::from_secs(20);

/// Identifies a frame that requires a response: either a confirmed uplink or a join-request.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Data(Reading),
    Join(DevEui, DevNonce),
}

impl Key {
    const fn device(&self) -> DevEui {
        let (Self::Data(Reading { device, .. }) | Self::Join(device, _)) = self;
        *device
    }

    /// Returns the delays of RX1 and RX2.
    ///
    /// * `rx1_delays`: those of the devices that have another than the default.
    fn delays(&self, rx1_delays: &BTreeMap<DevEui, Duration>) -> [Duration; 2] {
        let rx1 = match self {
            Self::Data(one) => rx1_delays.get(&one.device).copied().unwrap_or(RECEIVE_DELAY1),
            Self::Join(..) => JOIN_ACCEPT_DELAY1,
        };
        [rx1, rx1 + RX2_AFTER_RX1]
    }
}

/// One request of a node that a gateway transmit an answer.
#[derive(Clone, Debug)]
struct Answer {
    request: PullRespId,
    tmst: Option<u32>,
    /// `None` until the request has reached the gateway.
    status: Option<TxStatus>,
    /// See [`RadioTraffic::has_waited_for_ack`].
    has_waited: bool,
}

/// Tracks how the server responded to one transmission of a confirmed uplink or join-request.
#[derive(Clone, Debug)]
struct Frame {
    key: Key,
    at: Duration,
    /// The time at which the frame's last receive window opens.
    until: Duration,
    /// The gateways that have received the frame and can reach a node. Each entry holds a gateway's
    /// EUI and the time of reception (`tmst`), in microseconds.
    live: Vec<(GatewayEui, u32)>,
    /// The gateways that have received it, and of which no answer is demanded.
    dead: Vec<GatewayEui>,
    /// True if the device's session may have been wiped with the disks.
    is_unknown: bool,
    /// The delays of RX1 and RX2.
    delays: [Duration; 2],
    /// Set if the join server or a roaming partner has failed it.
    failed_outside: Option<Exemption>,
    answers: Vec<Answer>,
}

impl Frame {
    /// Returns the answers to which a gateway has said `status`.
    fn said(&self, status: TxStatus) -> impl Iterator<Item = &Answer> {
        self.answers.iter().filter(move |answer| answer.status == Some(status))
    }
}

enum Verdict {
    Met,
    Excused(Exemption),
    Missed(String),
}

/// Checks that the server responds to frames in time for their receive windows (invariant V5).
#[derive(Debug, Default)]
pub struct Windows {
    rough: bool,
    slow_network: bool,
    resets: ResettingDevices,
    /// The uplinks of which a gateway forwards a late copy.
    forwarded_again: BTreeSet<UplinkId>,
    /// The uplinks that were their device's newest when a replay reset its frame counter.
    behind_replay: BTreeSet<Reading>,
    disturbances: Disturbances,
    frames: VecDeque<Frame>,
    /// Maps each device session to its highest uplink frame counter so far and the corresponding
    /// uplink.
    highest: BTreeMap<(DevEui, DevAddr), (u32, Reading)>,
    /// The devices whose sessions might have been lost when the disks were wiped. A new uplink in
    /// the Raft log proves that a session exists.
    unknown: BTreeSet<DevEui>,
    deleted: DeletedDevices,
    rx1_delays: BTreeMap<DevEui, Duration>,
    /// The join-requests that each device has sent.
    joins: JoinRequests,
    region: Option<&'static Region>,
    epoch: Option<clock::WallTime>,
    air: RadioTraffic,
    beacon_refused_at: Option<Duration>,
    /// When the simulator stopped injecting faults.
    at_rest_since: Option<Duration>,
    cases: Cases,
}

impl Windows {
    fn sent(&mut self, reading: &Reading) {
        let session = (reading.device, reading.dev_addr);
        let known = self.highest.entry(session).or_insert((reading.f_cnt, reading.clone()));
        if reading.f_cnt > known.0 {
            *known = (reading.f_cnt, reading.clone());
        }
    }

    fn note_replayed_reset(&mut self, at: Duration, uplink: &AcceptUplink) {
        let is_reset = uplink.f_cnt_reset && self.resets.contains(uplink.dev_eui);
        if is_reset && self.disturbances.of_attacks(at, at).is_some() {
            let newest = self.highest.values().map(|(_, reading)| reading);
            let newer = newest.filter(|it| it.device == uplink.dev_eui && it.f_cnt > uplink.f_cnt);
            self.behind_replay.extend(newer.cloned());
        }
    }

    /// Returns the key under which the checker tracks a received frame. Returns `None` if the frame
    /// has a stale frame counter or DevNonce, because the server does not have to respond to stale
    /// frames.
    fn key(&self, device: DevEui, reading: Option<&Reading>) -> Option<Key> {
        match reading {
            Some(reading) => {
                let (_, last) = self.highest.get(&(device, reading.dev_addr))?;
                (last == reading).then(|| Key::Data(reading.clone()))
            }
            None => self.joins.fresh(device).map(|nonce| Key::Join(device, nonce)),
        }
    }

    fn heard(&mut self, at: Duration, key: Key, (gateway, tmst): (GatewayEui, u32), is_live: bool) {
        let (live, dead) = (is_live.then_some((gateway, tmst)), (!is_live).then_some(gateway));
        let open = self.frames.iter_mut().rev().take_while(|frame| frame.at == at);
        if let Some(frame) = open.into_iter().find(|frame| frame.key == key) {
            frame.dead.extend(dead);
            frame.live.extend(live);
            return;
        }
        let delays = key.delays(&self.rx1_delays);
        self.frames.push_back(Frame {
            delays,
            is_unknown: self.unknown.contains(&key.device()),
            failed_outside: None,
            at,
            until: at + delays[1],
            key,
            dead: dead.into_iter().collect(),
            live: live.into_iter().collect(),
            answers: Vec::new(),
        });
    }

    fn handed(&mut self, at: Duration, key: &Key, how: &Transmission) {
        let mut frames = self.frames.iter_mut().rev();
        if let Some(frame) = frames.find(|frame| frame.key == *key && frame.until >= at) {
            let has_waited = self.air.has_waited_for_ack(at, how);
            frame.answers.push(Answer {
                request: how.id(),
                tmst: how.tmst,
                status: None,
                has_waited,
            });
        }
    }

    fn decided(&mut self, request: &PullRespId, status: TxStatus) {
        let mut answers = self.frames.iter_mut().rev().flat_map(|frame| &mut frame.answers);
        if let Some(answer) = answers.find(|one| one.request == *request && one.status.is_none()) {
            answer.status = Some(status);
        }
    }

    /// Returns whether a gateway that heard the frame at `tmst` was busy in both windows.
    fn is_busy(&self, frame: &Frame, (gateway, tmst): (GatewayEui, u32)) -> bool {
        let Some(region) = self.region else { return false };
        let said = |status| frame.said(status).filter(|answer| answer.request.1 == gateway);
        let is_taken = |delay: Duration, hz: u32, dr: Option<u8>| {
            let Some(modulation) = dr.and_then(|dr| region.modulation(dr)) else { return true };
            let delay_us = u32::try_from(delay.as_micros()).unwrap_or(u32::MAX);
            let begin = tmst.wrapping_add(delay_us);
            let airtime = lorawan::airtime(modulation, ANSWER_LEN_MAX, false);
            // All gateways send their beacons at the same time.
            let is_refused = frame.said(TxStatus::CollisionBeacon).any(|answer| {
                let mut heard = frame.live.iter().filter(|(other, _)| *other == answer.request.1);
                heard.any(|(_, tmst)| answer.tmst == Some(tmst.wrapping_add(delay_us)))
            });
            let shortest = lorawan::airtime(modulation, ANSWER_LEN_MIN, false);
            is_refused
                || self.meets_beacon(frame.at + delay, shortest)
                || said(TxStatus::CollisionPacket).any(|answer| answer.tmst == Some(begin))
                || self.air.may_be_sending(gateway, frame.at + delay)
                || self.air.is_taken(gateway, begin, airtime, frame.until)
                || self.air.lacks_airtime(gateway, hz, airtime)
        };
        let uplink = self.air.uplink(gateway, tmst);
        let dr = uplink.and_then(|(_, modulation)| region.dr_of(modulation, Direction::Up));
        let rx1_hz = uplink.and_then(|(hz, _)| region.rx1_frequency(hz)).unwrap_or(0);
        let rx1_dr = dr.and_then(|dr| region.rx1_dr(dr, 0, false));
        let [rx1, rx2] = frame.delays;
        let lacks_rx2 = said(TxStatus::TxPower).next().is_some()
            || said(TxStatus::TooLate).any(|one| one.has_waited);
        let lacks_rx1 = self.slow_network
            || frame.dead.iter().any(|one| mac::partner_of_gateway(*one).is_some())
            || frame.dead.iter().any(|one| self.disturbances.is_cut(*one, frame.at, frame.until));
        (lacks_rx1 || is_taken(rx1, rx1_hz, rx1_dr))
            && (lacks_rx2 || is_taken(rx2, region.rx2_frequency_hz, Some(region.rx2_dr)))
    }

    /// Returns whether a frame lies in the time that gateways have just refused for a beacon. All
    /// gateways send their beacons at the same time.
    fn meets_beacon(&self, opens_at: Duration, airtime: Duration) -> bool {
        let Some(epoch) = self.epoch else { return false };
        // Counted from when a frame of this length would reach the beacon.
        let place = |at: Duration| {
            let shifted = epoch.saturating_add(at + airtime + BEACON_GAP).to_gps().as_micros();
            Duration::from_micros(shifted % BEACON_PERIOD_US)
        };
        let reserved = airtime + BEACON_GAP * 2 + Duration::from_micros(BEACON_RESERVED_US);
        place(opens_at) < reserved
            && self.beacon_refused_at.is_some_and(|at| at.abs_diff(opens_at) < SAME_BEACON)
    }

    fn verdict(&self, frame: &Frame) -> Verdict {
        let device = frame.key.device();
        let of_path = |gateway| self.disturbances.of_path(gateway, frame.at, frame.until);
        let undisturbed = || frame.live.iter().filter(|(gateway, _)| of_path(*gateway).is_none());
        let exemption = Exemption::first([
            (frame.live.is_empty(), Exemption::NoPath),
            (self.deleted.contains(device), Exemption::Deleted),
            (frame.is_unknown, Exemption::WipedCluster),
        ])
        .or(frame.failed_outside)
        .or_else(|| self.disturbances.of_frame(device, frame.at, frame.until))
        .or_else(|| of_path(frame.live[0].0).filter(|_| undisturbed().next().is_none()));
        let too_late = frame.said(TxStatus::TooLate).filter(|answer| !answer.has_waited);
        let mut untimely = too_late.chain(frame.said(TxStatus::TooEarly));
        let has_late_copy =
            matches!(&frame.key, Key::Data(one) if self.forwarded_again.contains(&one.into()));
        if !self.rough
            && !has_late_copy
            && exemption.is_none_or(|one| one == Exemption::SlowDisk)
            && let Some(answer) = untimely.find(|answer| of_path(answer.request.1).is_none())
        {
            return Verdict::Missed(format!("a gateway says {answer:?}"));
        }
        if let Some(exemption) = exemption {
            Verdict::Excused(exemption)
        } else if frame.said(TxStatus::Ok).next().is_some() {
            Verdict::Met
        } else if let Some(exemption) = frame.answers.iter().find_map(|one| of_path(one.request.1))
        {
            Verdict::Excused(exemption)
        } else if undisturbed().all(|heard| self.is_busy(frame, *heard)) {
            Verdict::Excused(Exemption::BusyGateway)
        } else if has_late_copy {
            Verdict::Excused(Exemption::LateCopy)
        } else if matches!(&frame.key, Key::Data(one) if self.behind_replay.contains(one)) {
            Verdict::Excused(Exemption::Tampered)
        } else if frame.answers.is_empty() {
            Verdict::Missed("no gateway was given an answer".to_owned())
        } else if frame.answers.iter().all(|one| one.status.is_none())
            && self.disturbances.may_divert(frame.at, frame.until)
        {
            Verdict::Excused(Exemption::Tampered)
        } else {
            Verdict::Missed(format!("no gateway took {:?}", frame.answers))
        }
    }

    /// Judges the frames whose last window is [`SETTLES_AFTER`] in the past.
    fn settle(&mut self, at: Duration) -> Vec<String> {
        let mut misses = Vec::new();
        while let Some(frame) = self.frames.pop_front_if(|one| one.until + SETTLES_AFTER <= at) {
            let is_at_rest = self.at_rest_since.is_some_and(|since| since <= frame.at);
            let rule = if is_at_rest { Rule::WindowsAtRest } else { Rule::WindowsInFaults };
            match self.verdict(&frame) {
                Verdict::Met => self.cases.judge(rule),
                Verdict::Excused(exemption) => self.cases.excuse(rule, exemption),
                Verdict::Missed(why) => {
                    self.cases.judge(rule);
                    let (at, key) = (frame.at.as_secs_f64(), &frame.key);
                    misses.push(format!("{why}: {key:?}, heard at {at:.6}s"));
                }
            }
        }
        misses
    }
}

impl Invariant for Windows {
    fn name(&self) -> &'static str {
        "V5"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        let mut at = seen.at;
        self.air.observe(seen);
        self.disturbances.observe(seen);
        self.joins.observe(&seen.fact);
        self.deleted.observe(&seen.fact);
        #[expect(clippy::wildcard_enum_match_arm, reason = "what asks, and what answers")]
        match &seen.fact {
            Fact::Begins(setting) => {
                (self.rough, self.slow_network) = (setting.rough, setting.slow_network);
                self.resets = setting.resets;
                (self.region, self.epoch) = (Some(setting.region), Some(setting.epoch));
            }
            Fact::UplinkSent { reading, .. } => self.sent(reading),
            Fact::GatewayReceived { gateway, tmst, device, reading, wants_answer: true, live } => {
                if let Some(key) = self.key(*device, reading.as_ref()) {
                    self.heard(at, key, (*gateway, *tmst), *live);
                }
            }
            Fact::Logged { proposals, .. } => {
                for proposal in proposals {
                    if let Command::AcceptUplink(uplink) = &proposal.command {
                        self.unknown.remove(&uplink.dev_eui);
                        self.note_replayed_reset(at, uplink);
                    }
                }
            }
            Fact::DownlinkSent { how, acknowledges: Some(reading), .. } => {
                self.handed(at, &Key::Data(reading.clone()), how);
            }
            Fact::JoinAcceptSent { how, dev_eui, dev_nonce, .. } => {
                self.handed(at, &Key::Join(*dev_eui, *dev_nonce), how);
            }
            Fact::TxAcked { pull_resp, status } => {
                if *status == TxStatus::CollisionBeacon {
                    self.beacon_refused_at = Some(at);
                }
                self.decided(pull_resp, *status);
            }
            Fact::DiskLost { wiped: true, .. } => {
                let with_uplinks = self.highest.keys().map(|(device, _)| *device);
                self.unknown = with_uplinks.chain(self.joins.devices()).collect();
            }
            Fact::JoinServer(device, JoinServerFact::Failed(nonce)) => {
                let key = Key::Join(*device, *nonce);
                let own = self.frames.iter_mut().filter(|frame| frame.key == key);
                own.for_each(|frame| frame.failed_outside = Some(Exemption::JoinServer));
            }
            Fact::Partner(PartnerFact::DropsJoinAccept(device)) => {
                let is_own = |key: &Key| matches!(key, Key::Join(other, _) if other == device);
                if let Some(frame) = self.frames.iter_mut().rfind(|frame| is_own(&frame.key)) {
                    frame.failed_outside = Some(Exemption::Partner);
                }
            }
            Fact::Device(device, DeviceFact::Rx1Delay(delay)) => {
                self.rx1_delays.insert(*device, *delay);
            }
            Fact::ForwardsAgain(uplink) => drop(self.forwarded_again.insert(uplink.clone())),
            Fact::Calm => self.at_rest_since = Some(at),
            Fact::Ended { .. } => at = Duration::MAX,
            _ => {}
        }
        self.settle(at).into_iter().map(|text| violation("V5", seen, text)).collect()
    }
}

#[cfg(test)]
mod tests;
