//! Data that the MAC state machine keeps after it has processed a frame, such as recent downlinks
//! and rejected frames. Most of this data is held in caches. Every collection in this module has a
//! size limit. Evicting a cached entry is safe. At worst, the node must rebuild a downlink with a
//! new frame counter, or make an extra Raft proposal.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::DevEui;

use super::effect::CounterKind;
use super::error::{LogCode, UplinkError};
use crate::transition::CONFIRMED_REPEATS;
use crate::{Digest, RecordTxAck, RequestId, SessionEpoch};

/// Estimates the current reading of the cluster clock, a monotonic clock that all nodes share
/// through the Raft log. The struct stores the timestamp of the last applied Raft log entry, and
/// the local time at which the node applied that entry.
#[derive(Debug, Default)]
pub(super) struct LogTime {
    last_entry: Option<(Instant, u64)>,
}

impl LogTime {
    /// * `ticks`: the cluster's monotonic time, in microseconds. The current Raft leader advances
    ///   this time.
    pub(super) fn update(&mut self, now: Instant, ticks: u64) {
        self.last_entry = Some((now, ticks));
    }

    /// Estimates the current reading of the shared cluster clock, in microseconds. The function
    /// takes the timestamp of the last applied Raft log entry, and adds the time that has elapsed
    /// since this node applied the entry.
    pub(super) fn ticks(&self, now: Instant) -> Option<u64> {
        let (at, ticks) = self.last_entry?;
        let since = u64::try_from(now.since(at).as_micros()).unwrap_or(u64::MAX);
        Some(ticks.saturating_add(since))
    }
}

/// Maximum number of cached downlinks. The node caches only the most recent downlink for each
/// device.
const DOWNLINKS_MAX: usize = 16_384;
/// How long the node caches its most recent downlink to a device. A class A device retransmits an
/// uplink within seconds, or within minutes if it is limited to a low duty cycle. If a
/// retransmission arrives after the cached downlink has expired, the node must build a new
/// downlink, which might require a Raft proposal.
const DOWNLINK_TTL: Duration = CONFIRMED_REPEATS;

/// The cached downlink that the node built in response to a device's latest uplink. If the device
/// retransmits the uplink, the node resends this downlink byte for byte. Resending a cached
/// downlink requires neither a new downlink frame counter nor a Raft log entry.
#[derive(Clone, Debug)]
pub(super) struct CachedDownlink {
    pub(super) epoch: SessionEpoch,
    pub(super) f_cnt: u32,
    pub(super) digest: Digest,
    pub(super) bytes: Bytes,
    /// The cluster reserves downlink frame counters for a node in ranges. This field identifies the
    /// range that contains `f_cnt_down`. The ranges are numbered in increasing order, so a higher
    /// number means a more recent range.
    pub(super) owner_epoch: u32,
    pub(super) kind: CounterKind,
    pub(super) f_cnt_down: u32,
    pub(super) item_id: Option<[u8; 16]>,
    /// Whether a gateway has reported that it sent this downlink.
    pub(super) sent: bool,
    /// How many more times the node is allowed to resend this downlink.
    pub(super) repeats_left: u8,
}

/// The node responds to at most this many retransmissions of the same uplink. A device transmits an
/// uplink at most 15 times (NbTrans), so any further copies must be replays.
pub(super) const REPEATS_MAX: u8 = 15;

/// The action to take when a device retransmits an uplink that the node has already responded to.
#[derive(Clone, Debug)]
pub(super) enum RepeatAction {
    /// Resend the cached downlink.
    Resend(CachedDownlink),
    /// Send no response, because the uplink has been retransmitted too many times.
    TooOften,
}

impl RepeatAction {
    /// Returns true if the cached downlink is stale and must be rebuilt. A cached downlink is stale
    /// if no gateway has confirmed sending it and its frame counter comes from a superseded range.
    /// The cluster has since reserved higher frame counters, and the device might already have
    /// received one of them. The device would then reject the cached downlink because its counter
    /// is too low. If a stale downlink carries an application's payload, the application has
    /// already been told that the payload was not sent.
    pub(super) const fn is_overtaken(&self, session: &crate::DeviceSession) -> bool {
        let Self::Resend(downlink) = self else { return false };
        let counter = match downlink.kind {
            CounterKind::Network => &session.n_f_cnt_down,
            CounterKind::Application => &session.a_f_cnt_down,
        };
        !downlink.sent && downlink.owner_epoch < counter.owner_epoch
    }
}

/// Caches the most recent downlink response for each device.
#[derive(Debug, Default)]
pub(super) struct DownlinkCache {
    by_device: BTreeMap<DevEui, (Instant, CachedDownlink)>,
    by_age: VecDeque<(Instant, DevEui)>,
}

impl DownlinkCache {
    pub(super) fn forget(&mut self, dev_eui: DevEui) {
        self.by_device.remove(&dev_eui);
    }

    pub(super) fn insert(&mut self, now: Instant, dev_eui: DevEui, mut downlink: CachedDownlink) {
        // A second answer to an uplink does not allow more replays of it.
        let uplink = |one: &CachedDownlink| (one.epoch, one.f_cnt, one.digest);
        if let Some((at, before)) = self.by_device.get(&dev_eui)
            && uplink(before) == uplink(&downlink)
            && now.since(*at) < DOWNLINK_TTL
        {
            downlink.repeats_left = before.repeats_left;
        }
        while let Some((at, oldest)) = self.by_age.front().copied() {
            let old = now.since(at) >= DOWNLINK_TTL || self.by_age.len() >= DOWNLINKS_MAX;
            if !old {
                break;
            }
            self.by_age.pop_front();
            if self.by_device.get(&oldest).is_some_and(|(since, _)| *since == at) {
                self.by_device.remove(&oldest);
            }
        }
        self.by_device.insert(dev_eui, (now, downlink));
        self.by_age.push_back((now, dev_eui));
    }

    /// Forgets the device's cached response if it carries this queue item.
    pub(super) fn forget_item(&mut self, dev_eui: DevEui, item_id: [u8; 16]) {
        if self
            .by_device
            .get(&dev_eui)
            .is_some_and(|(_, downlink)| downlink.item_id == Some(item_id))
        {
            self.by_device.remove(&dev_eui);
        }
    }

    /// Looks up the cached response for a retransmitted uplink. A cached response can be resent at
    /// most `REPEATS_MAX` times, and each cache hit counts as one resend.
    pub(super) fn repeat(
        &mut self,
        now: Instant,
        dev_eui: DevEui,
        epoch: SessionEpoch,
        f_cnt: u32,
        digest: Digest,
    ) -> Option<RepeatAction> {
        let (at, downlink) = self.by_device.get_mut(&dev_eui)?;
        let same = (downlink.epoch, downlink.f_cnt, downlink.digest) == (epoch, f_cnt, digest);
        if !same || now.since(*at) >= DOWNLINK_TTL {
            return None;
        }
        let Some(left) = downlink.repeats_left.checked_sub(1) else {
            return Some(RepeatAction::TooOften);
        };
        downlink.repeats_left = left;
        Some(RepeatAction::Resend(downlink.clone()))
    }

    /// Records that a gateway has confirmed sending the device's cached downlink.
    pub(super) fn mark_sent(&mut self, dev_eui: DevEui, f_cnt_down: u32) {
        if let Some(downlink) = self.f_cnt_down(dev_eui, f_cnt_down) {
            downlink.sent = true;
        }
    }

    /// Returns whether a gateway has sent a queue item in answer to this uplink.
    pub(super) fn has_sent_item(&self, dev_eui: DevEui, epoch: SessionEpoch, f_cnt: u32) -> bool {
        self.by_device.get(&dev_eui).is_some_and(|(_, one)| {
            (one.epoch, one.f_cnt) == (epoch, f_cnt) && one.sent && one.item_id.is_some()
        })
    }

    fn f_cnt_down(&mut self, dev_eui: DevEui, f_cnt_down: u32) -> Option<&mut CachedDownlink> {
        let (_, downlink) = self.by_device.get_mut(&dev_eui)?;
        (downlink.f_cnt_down == f_cnt_down).then_some(downlink)
    }
}

/// Maximum number of rejected frames that the node caches. If another gateway reports a cached
/// frame, the node does not need to check the MIC again.
const REFUSED_MAX: usize = 4_096;

/// A cache of the frames that this node recently rejected. Each entry expires after the
/// deduplication interval.
#[derive(Debug, Default)]
pub(super) struct RefusalCache {
    by_frame: BTreeMap<Bytes, UplinkError>,
    by_age: VecDeque<(Instant, Bytes)>,
}

impl RefusalCache {
    pub(super) fn find(&mut self, now: Instant, frame: &Bytes) -> Option<UplinkError> {
        while let Some((until, _)) = self.by_age.front()
            && (*until <= now || self.by_age.len() > REFUSED_MAX)
        {
            if let Some((_, oldest)) = self.by_age.pop_front() {
                self.by_frame.remove(&oldest);
            }
        }
        self.by_frame.get(frame).cloned()
    }

    pub(super) fn insert(&mut self, until: Instant, frame: Bytes, error: UplinkError) {
        if self.by_frame.insert(frame.clone(), error).is_none() {
            self.by_age.push_back((until, frame));
        }
    }
}

/// Maximum number of TX_ACK reports that can be waiting to be committed to the Raft log. If
/// `RECORDS_MAX` reports are already waiting, a new report replaces the report with the earliest
/// deadline.
const RECORDS_MAX: usize = 4_096;
/// How long this node keeps trying to commit a TX_ACK report to the Raft log.
const RECORD_TIMEOUT: Duration = Duration::from_secs(30);

/// The TX_ACK reports that are waiting to be committed to the Raft log.
#[derive(Debug, Default)]
pub(super) struct PendingTxAcks {
    by_request: BTreeMap<RequestId, PendingTxAck>,
    deadlines: BTreeSet<(Instant, RequestId)>,
}

#[derive(Debug)]
struct PendingTxAck {
    record: RecordTxAck,
    until: Instant,
    again: bool,
    deadline: Instant,
}

impl PendingTxAcks {
    pub(super) fn insert(&mut self, now: Instant, request: RequestId, record: RecordTxAck) {
        if self.by_request.len() >= RECORDS_MAX
            && let Some((_, oldest)) = self.deadlines.first().copied()
        {
            self.remove(oldest);
        }
        let until = now + RECORD_TIMEOUT;
        let report = PendingTxAck { record, until, again: false, deadline: until };
        self.deadlines.insert((until, request));
        self.by_request.insert(request, report);
    }

    /// Returns true if there are no pending TX_ACK reports.
    pub(super) fn is_empty(&self) -> bool {
        self.by_request.is_empty()
    }

    pub(super) fn remove(&mut self, request: RequestId) {
        if let Some(report) = self.by_request.remove(&request) {
            self.deadlines.remove(&(report.deadline, request));
        }
    }

    /// Schedules another attempt to commit a TX_ACK report. `at` is the time of the retry. If the
    /// report expires before the time of the retry, the node discards the report.
    pub(super) fn retry(&mut self, at: Instant, request: RequestId) {
        let Some(report) = self.by_request.get_mut(&request) else { return };
        self.deadlines.remove(&(report.deadline, request));
        report.again = at < report.until;
        report.deadline = at.min(report.until);
        self.deadlines.insert((report.deadline, request));
    }

    /// Returns the next TX_ACK report that is due to be proposed to the cluster again. Expired
    /// TX_ACK reports are discarded.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<(RequestId, RecordTxAck)> {
        while let Some((deadline, request)) = self.deadlines.first().copied()
            && deadline <= now
        {
            self.deadlines.remove(&(deadline, request));
            let Some(report) = self.by_request.get_mut(&request) else { continue };
            if !report.again {
                self.by_request.remove(&request);
                continue;
            }
            (report.again, report.deadline) = (false, report.until);
            self.deadlines.insert((report.until, request));
            return Some((request, report.record.clone()));
        }
        None
    }

    pub(super) fn next_deadline(&self) -> Option<(Instant, &'static str)> {
        self.deadlines.first().map(|(at, _)| (*at, "TX_ACK report"))
    }
}

/// Minimum time between two `log` events of one kind for one device.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Thins the `log` events of each device, because anybody with a radio can cause them.
#[derive(Debug, Default)]
pub(super) struct LogLimit(BTreeMap<(DevEui, LogCode), Instant>);

impl LogLimit {
    pub(super) fn allows(&mut self, now: Instant, dev_eui: DevEui, code: LogCode) -> bool {
        let is_recent = |at: &Instant| now.since(*at) < LOG_INTERVAL;
        if self.0.get(&(dev_eui, code)).is_some_and(is_recent) {
            return false;
        }
        if self.0.insert((dev_eui, code), now).is_none() && self.0.len().is_power_of_two() {
            self.0.retain(|_, at| is_recent(at));
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEVICE: DevEui = DevEui::from_be_bytes([1; 8]);
    const EPOCH: SessionEpoch = SessionEpoch(1);

    fn downlink(f_cnt: u32) -> CachedDownlink {
        CachedDownlink {
            kind: CounterKind::Network,
            epoch: EPOCH,
            owner_epoch: 1,
            f_cnt,
            digest: Digest([1; 16]),
            bytes: Bytes::new(),
            f_cnt_down: 5,
            item_id: None,
            sent: false,
            repeats_left: REPEATS_MAX,
        }
    }

    #[test]
    fn an_answer_that_perhaps_never_left_gives_way_under_a_newer_range() {
        let mut session = crate::fixtures::session(&crate::fixtures::profile("EU868"));
        session.n_f_cnt_down.owner_epoch = 2;
        let overtaken = |downlink| RepeatAction::Resend(downlink).is_overtaken(&session);
        assert!(overtaken(downlink(10)));
        assert!(!overtaken(CachedDownlink { owner_epoch: 2, ..downlink(10) }));
        assert!(
            !overtaken(CachedDownlink { sent: true, ..downlink(10) }),
            "the device may have it"
        );
        assert!(!RepeatAction::TooOften.is_overtaken(&session));
    }

    #[test]
    fn an_answer_is_found_for_its_frame_alone_and_not_for_ever() {
        let mut memory = DownlinkCache::default();
        let at = Instant::from_secs;
        memory.insert(at(0), DEVICE, downlink(10));
        let found = |memory: &mut DownlinkCache, now, f_cnt, digest| {
            memory.repeat(now, DEVICE, EPOCH, f_cnt, Digest([digest; 16])).is_some()
        };
        assert!(found(&mut memory, at(599), 10, 1));
        assert!(!found(&mut memory, at(599), 10, 2) && !found(&mut memory, at(599), 11, 1));
        assert!(!found(&mut memory, at(600), 10, 1));
        memory.insert(at(599), DEVICE, downlink(11));
        let other = DevEui::from_be_bytes([2; 8]);
        memory.insert(at(700), other, downlink(1));
        assert!(
            found(&mut memory, at(700), 11, 1),
            "the newer answer outlives the older one's age"
        );
        for n in 0..20_000_u64 {
            memory.insert(at(700), DevEui::from_be_bytes(n.to_be_bytes()), downlink(1));
        }
        assert!(memory.by_device.len() <= DOWNLINKS_MAX && memory.by_age.len() <= DOWNLINKS_MAX);
    }

    #[test]
    fn refusals_are_bounded_and_brief() {
        let mut refusals = RefusalCache::default();
        let frame = |n: u32| Bytes::copy_from_slice(&n.to_be_bytes());
        for n in 0..10_000 {
            refusals.find(Instant::ZERO, &frame(n));
            refusals.insert(Instant::from_millis(200), frame(n), UplinkError::Crc);
        }
        assert!(refusals.by_frame.len() <= REFUSED_MAX + 1);
        assert!(refusals.find(Instant::from_millis(199), &frame(9_999)).is_some());
        assert!(refusals.find(Instant::from_millis(200), &frame(9_999)).is_none());
        assert!(refusals.by_frame.is_empty());
    }

    #[test]
    fn log_events_are_thinned() {
        let mut limit = LogLimit::default();
        let at = Instant::from_millis;
        assert!(limit.allows(at(0), DEVICE, LogCode::UplinkFCntReset));
        assert!(!limit.allows(at(9_999), DEVICE, LogCode::UplinkFCntReset));
        assert!(limit.allows(at(9_999), DEVICE, LogCode::Otaa));
        assert!(limit.allows(at(10_000), DEVICE, LogCode::UplinkFCntReset));
    }
}
