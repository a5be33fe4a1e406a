//! Keeps what operators want to know about recent frames: a record of each, counts by minute, the
//! devices that were refused, and the status reports of gateways.
//!
//! All of it lives in this node's memory, and no decision depends on it. Writing stores plain
//! values; text is made only for a reader (`describe`). `questions` reads from all nodes.

mod describe;
mod f_opts;
mod frame;
mod gateway_stats;
mod heard;
mod questions;
mod record;
mod traffic;

use std::collections::VecDeque;

use clock::{Duration, Instant, Now, WallTime};
use mac::{DEDUP_DEFAULT, FrameTrace, ReceptionTrace};
use reports::metrics::ReasonCounts;
use reports::{FailingDownlinks, PerformanceMinute, TrafficMinute};
use store::State;

pub use self::describe::describe_frame;
pub use self::f_opts::decrypt_f_opts;
use self::gateway_stats::GatewayReports;
use self::heard::HeardDevices;
pub use self::questions::{Answers, QUESTIONS_MAX};
pub(crate) use self::questions::{Envelope, Questions};
pub(crate) use self::record::Record;
use self::traffic::TrafficCounts;

/// Number of records that a node keeps.
const RECORDS_MAX: usize = 10_000;
/// Maximum number of refused frames that wait for further copies. At this limit the oldest becomes
/// a record at once.
const COLLECTING_MAX: usize = 64;
/// Number of past minutes in a member's report, as in lorawan-server's `router_perf`.
const PERFORMANCE_MINUTES_MAX: usize = 50;

/// What one node keeps about recent frames.
#[derive(Debug, Default)]
pub(crate) struct Records {
    ring: VecDeque<Record>,
    /// Sequence number of the last record in `ring`.
    written: u64,
    /// The value of `written` at the last [`Self::take_new`].
    taken: u64,
    /// Refused frames with the time of their first copy. They enter `ring` when the next frame or
    /// reader comes, or the history's timer, so they need none of their own.
    collecting: VecDeque<(Instant, Record)>,
    traffic: TrafficCounts,
    pub(crate) heard: HeardDevices,
    reports: GatewayReports,
    /// The samples of `tern_records_total`.
    pub(crate) counts: ReasonCounts,
}

impl Records {
    /// Keeps the trace of a frame that is done.
    pub(crate) fn add(&mut self, now: Now, state: &State, trace: FrameTrace) {
        self.flush(now);
        self.write(now, now.wall, Record::new(state, trace));
    }

    /// Keeps the trace of a reception that was refused at once. Copies of one frame become one
    /// record.
    pub(crate) fn add_refused(&mut self, now: Now, state: &State, trace: FrameTrace) {
        self.flush(now);
        let record = Record::new(state, trace);
        let first = self.collecting.iter_mut().rev().find(|(_, known)| record.is_copy_of(known));
        if let (Some((at, known)), Some(copy)) = (first, record.trace.receptions.first()) {
            let after = now.instant.since(*at);
            return known.trace.add_reception(ReceptionTrace { after, ..*copy });
        }
        self.collecting.push_back((now.instant, record));
    }

    /// Returns this node's work by minute since its start, oldest first, up to the present minute.
    pub(crate) fn performance(&self, now: Now) -> Vec<PerformanceMinute> {
        let uptime = Duration::from_micros(now.instant.as_micros());
        let times = (0..=PERFORMANCE_MINUTES_MAX).rev();
        let times = times.map(|ago| TrafficMinute::start(now.wall, ago));
        let has_run = |time: &WallTime| now.wall.since(*time) < uptime + Duration::from_mins(1);
        let minute = |time| {
            let sum = self.traffic.total(time);
            let is_within = |one: &Record| TrafficMinute::start(one.trace.received_at, 0) == time;
            let waiting = self.collecting.iter().filter(|(_, one)| is_within(one)).count() as u64;
            let decided = sum.uplinks + sum.joins + sum.repeated + sum.refused + sum.unknown;
            PerformanceMinute { time, requests: decided + waiting, errors: sum.failed_downlinks }
        };
        times.filter(has_run).map(minute).collect()
    }

    pub(crate) fn failing_downlinks(&self, now: Now) -> Vec<FailingDownlinks> {
        self.traffic.failing_downlinks(now.wall)
    }

    /// Returns the records that were written since the last call, oldest first.
    pub(crate) fn take_new(&mut self) -> impl Iterator<Item = &Record> {
        let new = self.written - core::mem::replace(&mut self.taken, self.written);
        let old = self.ring.len().saturating_sub(usize::try_from(new).unwrap_or(usize::MAX));
        self.ring.range(old..)
    }

    /// Writes the refused frames that wait for no more copies.
    pub(crate) fn flush(&mut self, now: Now) {
        while let Some((at, _)) = self.collecting.front()
            && (now.instant.since(*at) >= DEDUP_DEFAULT || self.collecting.len() >= COLLECTING_MAX)
        {
            let Some((_, record)) = self.collecting.pop_front() else { return };
            self.write(now, record.trace.received_at, record);
        }
    }

    /// * `at`: the time that decides in which minute the frame is counted.
    fn write(&mut self, now: Now, at: WallTime, record: Record) {
        self.traffic.count(now.wall, at, &record);
        if self.heard.note(&record) {
            self.counts.count("heard_device_evicted");
        }
        if self.ring.len() >= RECORDS_MAX {
            self.ring.pop_front();
        }
        self.ring.push_back(record);
        self.written += 1;
        self.counts.count("written");
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lorawan::{CrcStatus, DevAddr, EU868, GatewayEui, Uplink};
    use mac::UplinkError;
    use reports::question::{DIGESTS_MAX, TenantScope};

    use super::*;

    fn at(millis: u64) -> Now {
        let wall = WallTime::from_unix_secs(6_000).saturating_add(Duration::from_millis(millis));
        Now { instant: Instant::from_millis(millis), wall }
    }

    /// Lets a gateway hear an uplink from an address that no session has.
    fn hear(records: &mut Records, millis: u64, address: u32, gateway: u8, rssi_dbm: i16) {
        let bytes = [&[0x40][..], &address.to_le_bytes(), &[0; 7]].concat();
        let rx = Uplink {
            phy_payload: bytes.into(),
            gateway: GatewayEui::from_be_bytes([gateway; 8]),
            received_at: at(millis).instant,
            gateway_time: None,
            gps_time: None,
            is_stored: false,
            frequency_hz: 868_100_000,
            modulation: EU868.modulation(5).unwrap(),
            rssi_dbm: Some(rssi_dbm),
            snr_ddb: Some(50),
            channel: 0,
            rf_chain: 0,
            antenna: 0,
            tmst: Some(1),
            crc: CrcStatus::Ok,
            context: Bytes::new(),
            extras: None,
        };
        let error =
            UplinkError::UnknownDevAddr { dev_addr: DevAddr::from_u32(address), ours: true };
        let trace = FrameTrace::refused(at(millis), &rx, None, error);
        records.add_refused(at(millis), &State::new(), trace);
    }

    #[test]
    fn copies_of_a_refused_frame_are_one_record_and_a_retransmission_is_another() {
        let mut records = Records::default();
        hear(&mut records, 0, 7, 1, -100);
        hear(&mut records, 30, 7, 2, -60);
        hear(&mut records, 3_000, 7, 1, -90);
        records.flush(at(4_000));
        let signals = |record: &Record| -> Vec<_> {
            record.trace.receptions.iter().filter_map(|one| one.rssi_dbm).collect()
        };
        assert_eq!(
            records.ring.iter().map(signals).collect::<Vec<_>>(),
            [vec![-60, -100], vec![-90]]
        );
        let heard = records.heard.list(at(4_000).wall, &State::new(), &TenantScope::All);
        assert_eq!((heard.addresses.len(), heard.addresses[0].frames), (1, 2));
    }

    #[test]
    fn the_performance_covers_the_minutes_since_the_start_and_at_most_50() {
        let mut records = Records::default();
        hear(&mut records, 1_000, 7, 1, -100);
        hear(&mut records, 1_030, 7, 2, -100);
        hear(&mut records, 125_000, 8, 1, -100);
        let requests = |millis| -> Vec<_> {
            records.performance(at(millis)).iter().map(|minute| minute.requests).collect()
        };
        assert_eq!(requests(130_000), [1, 0, 1]);
        assert_eq!(requests(7_200_000), [0; PERFORMANCE_MINUTES_MAX + 1]);
    }

    #[test]
    fn a_flood_is_counted_whole_and_kept_within_bounds() {
        let mut records = Records::default();
        (0..12_000).for_each(|address| hear(&mut records, 0, address, 1, -80));
        assert!(records.collecting.len() <= COLLECTING_MAX);
        records.flush(at(1_000));
        assert_eq!((records.ring.len(), records.written), (RECORDS_MAX, 12_000));
        assert_eq!(records.traffic.minutes(&TenantScope::All)[0].counts.unknown, 12_000);
        assert_eq!(records.traffic.minutes(&TenantScope::All)[0].unknown.len(), DIGESTS_MAX);
        let evicted = (["heard_device_evicted".to_owned()], 12_000 - 512);
        assert!(records.counts.samples().contains(&evicted));
        hear(&mut records, 3_700_000, 1, 1, -80);
        records.flush(at(3_701_000));
        assert_eq!(records.traffic.minutes(&TenantScope::All).len(), 1, "an hour has passed");
    }
}
