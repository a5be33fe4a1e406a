//! S6, accept once: the server creates at most one event for each uplink, and no event without an
//! uplink.
//!
//! The checker compares the uplinks that devices send with the server's event log, and with the
//! events that clients receive:
//!
//! * Each event contains the payload of an uplink that a device has sent.
//! * All events with the same `deduplicationId` report the same uplink.
//! * The server accepts each frame counter only once per session. The content of a record in the
//!   event log never changes.
//! * The server accepts each uplink only once, even if the device has several sessions.
//!
//! A device with `skipFCntCheck` may restart at any time, so a frame that comes again looks like a
//! new one. Its uplink may give a further event if the device has sent it again, a gateway has
//! delayed it, a node was paused before its commit, or frames have been replayed since.
//!
//! Source: LoRaWAN 1.0.3 §4.3.1.5; docs/guides/devices.md.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lorawan::{DevAddr, DevEui};
use scenario::FaultKind;

use super::periods::Periods;
use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Event, Fact, FrameStep, Observation, Reading, ResettingDevices, UplinkId};

/// Checks that the server creates at most one event for each uplink (invariant S6).
#[derive(Debug, Default)]
pub struct AcceptOnce {
    /// When each uplink was first sent.
    sent: BTreeMap<Reading, Duration>,
    resets: ResettingDevices,
    /// The uplinks that a device has sent more than once.
    sent_again: BTreeSet<UplinkId>,
    /// The uplinks that a gateway has delayed.
    delayed: BTreeSet<UplinkId>,
    /// When a node first applied the acceptance of each uplink.
    committed: BTreeMap<UplinkId, Duration>,
    replays: Periods,
    pauses: Periods,
    /// Maps each accepted uplink to the index of its record in the event log. The key consists of
    /// the DevEUI, DevAddr, session number and frame counter.
    accepted: BTreeMap<(DevEui, DevAddr, u64, u32), u64>,
    /// Maps each accepted uplink to the index of its first record in the event log.
    readings: BTreeMap<Reading, u64>,
    /// The event at each index of the event log. The map also stores which device session each
    /// event belongs to (`session_epoch`).
    positions: BTreeMap<u64, (u64, Event)>,
    contents: BTreeMap<String, Reading>,
    cases: Cases,
}

impl AcceptOnce {
    fn genuine(&mut self, event: &Event) -> Option<String> {
        if !self.sent.contains_key(&event.reading) {
            return Some(format!("phantom: no device sent {event:?}"));
        }
        let known = self.contents.entry(event.id.clone()).or_insert_with(|| event.reading.clone());
        (*known != event.reading)
            .then(|| format!("id {} stands for {known:?} and for {:?}", event.id, event.reading))
    }

    fn accept(&mut self, index: u64, session_epoch: u64, event: &Event) -> Option<String> {
        let content = (session_epoch, event.clone());
        let held = self.positions.entry(index).or_insert_with(|| content.clone());
        if *held != content {
            return Some(format!("log position {index} held {held:?} and now {content:?}"));
        }
        let reading = &event.reading;
        let first = *self.readings.entry(reading.clone()).or_insert(index);
        let may_reset = self.resets.contains(reading.device);
        let is_delayed = may_reset && self.may_come_late(reading);
        let is_sent_again = may_reset && self.sent_again.contains(&reading.into());
        self.cases.judge(Rule::Acceptances);
        if first != index && !is_delayed && !is_sent_again {
            return Some(format!("{reading:?} accepted at {first} and again at {index}"));
        }
        let counter = (reading.device, reading.dev_addr, session_epoch, reading.f_cnt);
        let first = *self.accepted.entry(counter).or_insert(index);
        (first != index && !is_delayed)
            .then(|| format!("{counter:?} accepted at {first} and again at {index}"))
    }

    fn may_come_late(&self, reading: &Reading) -> bool {
        let uplink = UplinkId::from(reading);
        let Some(&sent) = self.sent.get(reading) else { return false };
        let committed = self.committed.get(&uplink).copied().unwrap_or(sent);
        self.delayed.contains(&uplink)
            || self.pauses.touch(sent, committed)
            || self.replays.touch(sent, Duration::MAX)
    }

    fn repeated(log: &[Event]) -> Option<String> {
        let mut ids = BTreeSet::new();
        let twice = log.iter().find(|event| !ids.insert(&event.id))?;
        Some(format!("twice in the log that remains: {twice:?}"))
    }
}

impl Invariant for AcceptOnce {
    fn name(&self) -> &'static str {
        "S6"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        let mut wrong = Vec::new();
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::UplinkSent { reading, .. } => {
                let first_at = *self.sent.entry(reading.clone()).or_insert(seen.at);
                self.sent_again.extend((first_at != seen.at).then(|| reading.into()));
            }
            Fact::ForwardsAgain(uplink) | Fact::HeldInStream(uplink) => {
                self.delayed.insert(uplink.clone());
            }
            Fact::Fault {
                kind: FaultKind::Replay | FaultKind::BitFlips | FaultKind::ForgedGateways,
                begins,
                ..
            } => self.replays.switch(seen.at, *begins),
            Fact::Fault { kind: FaultKind::Pause, begins, .. } => {
                self.pauses.switch(seen.at, *begins);
            }
            Fact::Frame { step: FrameStep::Accepted(acceptance), .. } => {
                self.committed.entry(acceptance.uplink.clone()).or_insert(seen.at);
            }
            Fact::Begins(setting) => self.resets = setting.resets,
            Fact::Accepted { index, session_epoch, event } => {
                wrong.extend(self.genuine(event));
                wrong.extend(self.accept(*index, *session_epoch, event));
            }
            Fact::Delivered { event, .. } => wrong.extend(self.genuine(event)),
            Fact::Ended { log } => {
                wrong.extend(log.iter().filter_map(|event| self.genuine(event)));
                wrong.extend(Self::repeated(log));
            }
            _ => {}
        }
        wrong.into_iter().map(|text| violation("S6", seen, text)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{SETTING, event, judge, reading, taken, uplink_sent as sent};
    use super::*;
    use crate::oracle::Setting;

    fn accepted(index: u64, event: Event) -> Fact {
        Fact::Accepted { index, session_epoch: 1, event }
    }

    fn delivered(event: Event) -> Fact {
        Fact::Delivered { client: "app".to_owned(), event }
    }

    #[test]
    fn a_genuine_event_passes_however_often_it_is_applied_or_delivered() {
        let one = event("a", reading(1, "21.5"));
        let history = [
            sent(1, "21.5"),
            accepted(7, one.clone()),
            delivered(one.clone()),
            accepted(7, one.clone()),
            delivered(one.clone()),
            Fact::Ended { log: vec![one] },
        ];
        assert!(judge(&mut AcceptOnce::default(), history).is_empty());
    }

    #[test]
    fn two_acceptances_of_one_counter_are_caught() {
        let history = [
            sent(1, "21.5"),
            accepted(7, event("a", reading(1, "21.5"))),
            accepted(8, event("b", reading(1, "21.5"))),
        ];
        assert_eq!(judge(&mut AcceptOnce::default(), history).len(), 1);
    }

    #[test]
    fn a_reading_accepted_in_two_epochs_is_caught() {
        let again =
            Fact::Accepted { index: 8, session_epoch: 2, event: event("b", reading(1, "21.5")) };
        let first = accepted(7, event("a", reading(1, "21.5")));
        let twice = [sent(1, "21.5"), first.clone(), again.clone()];
        assert_eq!(judge(&mut AcceptOnce::default(), twice).len(), 1);
        let resets = ResettingDevices { last: Some(reading(1, "21.5").device) };
        let may_reset = Fact::Begins(Setting { resets, ..SETTING });
        let timely = [may_reset.clone(), sent(1, "21.5"), first.clone(), again.clone()];
        assert_eq!(judge(&mut AcceptOnce::default(), timely.clone()).len(), 1);
        let replay =
            |begins| Fact::Fault { kind: FaultKind::Replay, target: String::new(), begins };
        let after_replay = [replay(true), replay(false)].into_iter().chain(timely);
        assert_eq!(judge(&mut AcceptOnce::default(), after_replay).len(), 1);
        let pause = || Fact::Fault { kind: FaultKind::Pause, target: String::new(), begins: true };
        let commit = || taken(&reading(1, "21.5"));
        for (between, wrong) in [([pause(), commit()], 0), ([commit(), pause()], 1)] {
            let history = [may_reset.clone(), sent(1, "21.5")].into_iter().chain(between);
            let history = history.chain([first.clone(), again.clone()]);
            assert_eq!(judge(&mut AcceptOnce::default(), history).len(), wrong);
        }
        let delayed = Fact::ForwardsAgain((&reading(1, "21.5")).into());
        let late = [may_reset, sent(1, "21.5"), delayed, first, again];
        assert!(judge(&mut AcceptOnce::default(), late).is_empty());
    }

    #[test]
    fn phantoms_and_altered_payloads_are_caught() {
        let history = [
            sent(1, "21.5"),
            accepted(7, event("a", reading(2, "21.5"))),
            delivered(event("b", reading(1, "99.9"))),
            Fact::Ended { log: vec![event("c", reading(3, ""))] },
        ];
        assert_eq!(judge(&mut AcceptOnce::default(), history).len(), 3);
    }

    #[test]
    fn an_id_or_a_log_position_with_two_contents_is_caught() {
        let ids = [
            sent(1, "one"),
            sent(2, "two"),
            delivered(event("a", reading(1, "one"))),
            delivered(event("a", reading(2, "two"))),
        ];
        assert_eq!(judge(&mut AcceptOnce::default(), ids).len(), 1);
        let positions = [
            sent(1, "one"),
            sent(2, "two"),
            accepted(7, event("a", reading(1, "one"))),
            accepted(7, event("b", reading(2, "two"))),
        ];
        assert_eq!(judge(&mut AcceptOnce::default(), positions).len(), 1);
        let remains = vec![event("a", reading(1, "one")), event("a", reading(1, "one"))];
        let twice = [sent(1, "one"), Fact::Ended { log: remains }];
        assert_eq!(judge(&mut AcceptOnce::default(), twice).len(), 1);
    }
}
