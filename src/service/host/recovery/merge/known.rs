//! Decides which of this node's events the other cluster lacks. It has those from before the two
//! parted, those of an earlier attempt, and uplinks that gateways sent to both.

use std::collections::BTreeSet;

use clock::WallTime;
use store::{EventRecord, State};

use crate::peer::message::merge::{Fingerprint, FingerprintPage};

/// Two clusters can accept different transmissions of a confirmed uplink, up to ten minutes apart.
const REPEATS_MICROS: i64 = 600_000_000;
/// A device that may reset its counter can send a new reading with the bytes of an old one. Only
/// receptions of one transmission count as the same then.
const RECEPTIONS_MICROS: i64 = 2_000_000;

/// The events of the other cluster. A full event log of 1 GiB takes about 100 MB here.
#[derive(Debug, Default)]
pub(super) struct KnownEvents {
    fingerprints: BTreeSet<Fingerprint>,
    /// Sequence number of the oldest event, and its time if there is one.
    oldest: Option<(u64, Option<WallTime>)>,
    until: u64,
}

impl KnownEvents {
    /// Returns the sequence number with which the next page must begin.
    pub(super) const fn until(&self) -> u64 {
        self.until
    }

    pub(super) fn add(&mut self, page: &FingerprintPage) {
        let (first, next) = page.bounds;
        let time = page.fingerprints.first().map(|one| one.time);
        if time.is_some() || first == next {
            self.oldest.get_or_insert((first, time));
        }
        self.fingerprints.extend(&page.fingerprints);
        self.until = page.until;
    }

    /// Returns whether the other cluster has never had this event of `state`.
    pub(super) fn lacks(&self, record: &EventRecord, state: &State) -> bool {
        let is_expired = self.oldest.is_some_and(|(first, time)| {
            record.sequence < first && time.is_none_or(|time| record.time <= time)
        });
        let may_reset = state.device(record.device.dev_eui).is_some_and(|one| one.skip_f_cnt_check);
        let within = if may_reset { RECEPTIONS_MICROS } else { REPEATS_MICROS };
        let own = Fingerprint::of(record);
        let shifted = |by: i64| Fingerprint {
            time: WallTime::from_unix_micros(own.time.unix_micros().saturating_add(by)),
            ..own
        };
        !is_expired && self.fingerprints.range(shifted(-within)..=shifted(within)).next().is_none()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use store::{DeviceInfo, Event, Id, UpEvent};

    use super::*;

    /// An uplink as the cluster with this number has accepted it.
    fn uplink(cluster: u8, sequence: u64, f_cnt: u32, at_s: i64) -> EventRecord {
        let device = DeviceInfo {
            tenant_id: Id::default(),
            tenant_name: String::new(),
            application_id: Id::default(),
            application_name: String::new(),
            device_profile_id: Id::default(),
            device_profile_name: String::new(),
            device_name: String::new(),
            dev_eui: lorawan::DevEui::from_be_bytes([1; 8]),
            tags: store::model::Tags::new(),
            region: String::new(),
            is_class_c: None,
            is_class_b: None,
        };
        let up = UpEvent {
            dev_addr: lorawan::DevAddr::from_u32(1),
            adr: false,
            dr: 5,
            f_cnt,
            f_port: Some(1),
            confirmed: true,
            data: bytes::Bytes::from_static(b"21.5"),
            receptions: Vec::new(),
            frequency_hz: 868_100_000,
            modulation: lorawan::Modulation::Lora {
                spreading_factor: 7,
                bandwidth_hz: 125_000,
                code_rate: lorawan::CodeRate::Cr45,
            },
            late: false,
            locations: None,
            object: None,
            join_server: None,
        };
        let (id, time) = (Id([cluster; 16]), WallTime::from_unix_secs(at_s));
        let event = Event::Up(Box::new(up));
        EventRecord { sequence, id, time, device: Arc::new(device), event, history: None }
    }

    #[test]
    fn only_events_that_the_other_cluster_never_had_are_missing() {
        let fingerprints = vec![Fingerprint::of(&uplink(1, 50, 7, 1_000))];
        let mut known = KnownEvents::default();
        known.add(&FingerprintPage { merges: 0, bounds: (50, 51), fingerprints, until: 51 });
        for (record, lacks, what) in [
            (uplink(2, 60, 7, 1_030), false, "a repetition that reached the other side"),
            (uplink(2, 60, 8, 1_030), true, "the next frame"),
            (uplink(2, 60, 7, 9_000), true, "the same bytes after a new activation"),
            (uplink(1, 49, 6, 990), false, "expired there"),
            (uplink(2, 49, 9, 1_060), true, "newer than what has expired there"),
        ] {
            assert_eq!(known.lacks(&record, &State::new()), lacks, "{what}");
        }
    }
}
