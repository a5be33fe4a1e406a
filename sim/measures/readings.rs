//! Follows each reading from its device to the event log.

use std::collections::BTreeMap;
use std::time::Duration;

use clock::WallTime;
use mac::AcceptUplink;
use store::Command;

use super::{Measure, Measures};
use crate::oracle::{Acceptance, Event, Fact, FrameStep, Observation, UplinkId};
use crate::world::READINGS_PORT;

/// An uplink that enters the log later than this must be marked as late.
const LATE_AFTER: Duration = Duration::from_secs(10);
/// A node may be slow to read a gateway's datagram.
const TIME_OFF: Duration = Duration::from_secs(3);

/// How far a reading has come.
#[derive(Debug, Default)]
struct Way {
    /// When gateways have heard it first and last.
    heard: Option<(Duration, Duration)>,
    is_taken: bool,
    is_logged: bool,
    is_committed: bool,
    events: u64,
}

#[derive(Debug, Default)]
pub(super) struct Readings {
    /// The true time at which the run begins.
    epoch: WallTime,
    ways: BTreeMap<UplinkId, Way>,
}

impl Readings {
    /// * `is_calm`: whether the faults are healed. Readings that are sent then do not count.
    pub(super) fn observe(&mut self, seen: &Observation, is_calm: bool, measures: &mut Measures) {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Begins(setting) => self.epoch = setting.epoch,
            Fact::UplinkSent { reading, .. }
                if !is_calm && reading.f_port == Some(READINGS_PORT) =>
            {
                self.ways.entry(reading.into()).or_default();
            }
            Fact::GatewayReceived { reading: Some(reading), .. } => {
                if let Some(way) = self.ways.get_mut(&reading.into()) {
                    way.heard.get_or_insert((seen.at, seen.at)).1 = seen.at;
                }
            }
            Fact::Taken(reading) => {
                self.ways.entry(reading.into()).and_modify(|way| way.is_taken = true);
            }
            Fact::Logged { proposals, .. } => {
                for proposal in proposals {
                    if let Command::AcceptUplink(uplink) = &proposal.command {
                        self.logged(seen.at, uplink, measures);
                    }
                }
            }
            Fact::Frame { step: FrameStep::Accepted(Acceptance { uplink, .. }), .. } => {
                if let Some(way) = self.ways.get_mut(uplink)
                    && let Some((first, _)) = way.heard
                    && !std::mem::replace(&mut way.is_committed, true)
                {
                    measures.lengthen(Measure::DelayS, seen.at - first);
                }
            }
            Fact::Ended { log } => self.ended(log, measures),
            _ => {}
        }
    }

    fn logged(&mut self, at: Duration, uplink: &AcceptUplink, measures: &mut Measures) {
        let AcceptUplink { dev_eui: device, f_cnt, .. } = *uplink;
        let id = UplinkId { device, f_cnt, payload: uplink.data.clone() };
        let Some(way) = self.ways.get_mut(&id).filter(|way| !way.is_logged) else { return };
        (way.is_taken, way.is_logged) = (true, true);
        let Some((first, last)) = way.heard else { return };
        let reported = uplink.received_at.since(self.epoch);
        let is_dated = first <= reported + TIME_OFF && reported <= last + TIME_OFF;
        let is_marked = uplink.late || at <= last + LATE_AFTER;
        measures.count(Measure::Misdated, (!is_dated || !is_marked).into());
    }

    fn ended(&mut self, log: &[Event], measures: &mut Measures) {
        for event in log {
            self.ways.entry((&event.reading).into()).and_modify(|way| way.events += 1);
        }
        for way in self.ways.values() {
            measures.count(Measure::Readings, 1);
            match way {
                Way { events: events @ 1.., .. } => measures.count(Measure::Doubled, events - 1),
                Way { is_taken: true, .. } => measures.count(Measure::Lost, 1),
                Way { heard: Some(_), .. } => measures.count(Measure::Stranded, 1),
                Way { heard: None, .. } => measures.count(Measure::Unheard, 1),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::measured;
    use super::*;
    use crate::invariants::fixtures::{
        SETTING, accept_uplink, event, heard, logged, nothing, reading, taken, uplink_sent,
    };

    #[test]
    fn a_missing_reading_counts_where_it_was_last_seen() {
        let sent = (1..=4).map(|f_cnt| uplink_sent(f_cnt, "21.5"));
        let heard = (2..=4).map(|f_cnt| heard(reading(f_cnt, "21.5")));
        let taken = (3..=4).map(|f_cnt| Fact::Taken(reading(f_cnt, "21.5")));
        let log = ["a", "b"].map(|id| event(id, reading(4, "21.5"))).to_vec();
        let end = [Fact::Calm, uplink_sent(5, "21.5"), Fact::Ended { log }];
        let measures = measured(sent.chain(heard).chain(taken).chain(end));
        assert_eq!(measures.get(Measure::Readings), 4);
        for measure in [Measure::Unheard, Measure::Stranded, Measure::Lost, Measure::Doubled] {
            assert_eq!(measures.get(measure), 1, "{measure:?}");
        }
    }

    #[test]
    fn an_uplink_that_enters_the_log_late_must_say_so_and_name_its_time() {
        let after = |pause: usize, late: bool, reported_s: u64| {
            let mut command = accept_uplink(reading(1, "21.5"), 1);
            let Command::AcceptUplink(uplink) = &mut command else { unreachable!() };
            uplink.late = late;
            uplink.received_at = SETTING.epoch.saturating_add(Duration::from_secs(reported_s));
            let begin = [Fact::Begins(SETTING), uplink_sent(1, "21.5"), heard(reading(1, "21.5"))];
            let wait = (0..pause).map(|_| nothing());
            let end = [logged(7, [command]), taken(&reading(1, "21.5"))];
            let measures = measured(begin.into_iter().chain(wait).chain(end));
            (measures.get(Measure::Misdated), measures.get(Measure::DelayS))
        };
        assert_eq!([after(9, false, 2), after(10, false, 2)], [(0, 11), (1, 12)]);
        assert_eq!([after(20, true, 2), after(20, true, 22)], [(0, 22), (1, 22)]);
    }
}
