//! The part of S32 that checks local delivery: early copies equal their events, and come in time.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use mac::FrameId;
use store::Id;

use crate::oracle::{DeliveryFact, EventCopy, Fact, FrameStep, UplinkId};

#[derive(Debug, Default)]
pub(super) struct EarlyCopies {
    early: Vec<EventCopy>,
    finals: BTreeMap<Id, EventCopy>,
    first_arrivals: BTreeMap<UplinkId, Duration>,
    /// From when to when each node has buffered each uplink.
    buffered: BTreeMap<(String, FrameId), (UplinkId, Range<Duration>)>,
}

impl EarlyCopies {
    pub(super) fn wrong(&mut self, at: Duration, fact: &Fact) -> Option<String> {
        if let Fact::Frame { node, step } = fact {
            self.note_buffer(at, node, step);
        } else if let Fact::Delivery(DeliveryFact::AtSite(copy)) = fact {
            self.note_arrival(at, EventCopy::clone(copy));
        } else if let Fact::Delivery(DeliveryFact::OwedAtSite { nodes, within }) = fact {
            return self.overdue(nodes, *within).or_else(|| self.other_time());
        } else if matches!(fact, Fact::Ended { .. }) {
            return self.early.iter().find_map(|early| self.difference(early));
        }
        None
    }

    fn note_buffer(&mut self, at: Duration, node: &str, step: &FrameStep) {
        if let FrameStep::Buffered { name, uplink, .. } = step {
            let new = || (uplink.clone(), at..Duration::MAX);
            self.buffered.entry((node.to_owned(), *name)).or_insert_with(new);
        } else if let FrameStep::Forgotten(name) = step
            && let Some((_, time)) = self.buffered.get_mut(&(node.to_owned(), *name))
        {
            time.end = time.end.min(at);
        }
    }

    fn note_arrival(&mut self, at: Duration, copy: EventCopy) {
        self.first_arrivals.entry(UplinkId::from(&copy.reading)).or_insert(at);
        if copy.is_early {
            self.early.push(copy);
        } else {
            self.finals.insert(copy.id, copy);
        }
    }

    fn difference(&self, early: &EventCopy) -> Option<String> {
        let Some(last) = self.finals.get(&early.id) else {
            // The cluster may reject the uplink. S7 judges that.
            let other = self.finals.values().find(|last| last.reading == early.reading)?;
            return Some(format!("the early copy {} comes again as {}", early.id, other.id));
        };
        // A copy goes without values if its codec finds no turn.
        let has_other_values = early.object.is_some() && early.object != last.object;
        (early.reading != last.reading || has_other_values)
            .then(|| format!("{early:?} differs from its final event {last:?}"))
    }

    /// If both sides hear an uplink, each has its own reception and time.
    fn other_time(&self) -> Option<String> {
        self.early.iter().find_map(|early| {
            let last = self.finals.get(&early.id)?;
            (early.reception == last.reception && early.time != last.time).then(|| {
                format!("event {} has the times {} and {}", last.id, early.time, last.time)
            })
        })
    }

    fn overdue(&self, nodes: &[String], within: Duration) -> Option<String> {
        self.buffered.iter().find_map(|((node, _), (uplink, time))| {
            let due = time.start + within;
            let is_late = self.first_arrivals.get(uplink).is_none_or(|at| *at > due);
            (nodes.contains(node) && time.end > due && is_late)
                .then(|| format!("{node} buffers {uplink:?}, which its site lacks at {due:?}"))
        })
    }
}

#[cfg(test)]
mod tests {
    use clock::WallTime;

    use super::*;
    use crate::invariants::fixtures::reading;

    fn copy() -> EventCopy {
        EventCopy {
            id: Id([1; 16]),
            is_early: true,
            reading: reading(1, "21.5"),
            object: None,
            time: WallTime::UNIX_EPOCH,
            reception: Some(1),
        }
    }

    #[test]
    fn an_early_copy_has_the_id_the_content_and_the_time_of_its_event() {
        let is_right = |early: EventCopy| {
            let mut checker = EarlyCopies::default();
            checker.note_arrival(Duration::ZERO, early.clone());
            checker.note_arrival(Duration::ZERO, EventCopy { is_early: false, ..copy() });
            checker.difference(&early).is_none() && checker.other_time().is_none()
        };
        assert!(is_right(copy()));
        assert!(!is_right(EventCopy { id: Id([2; 16]), ..copy() }));
        assert!(!is_right(EventCopy { reading: reading(1, "9"), ..copy() }));
        assert!(!is_right(EventCopy { object: Some("{}".to_owned()), ..copy() }));
        assert!(!is_right(EventCopy { time: WallTime::from_unix_secs(1), ..copy() }));
    }

    #[test]
    fn what_a_node_of_the_site_buffers_comes_in_time() {
        let (mut checker, uplink) = (EarlyCopies::default(), UplinkId::from(&copy().reading));
        let name = FrameId {
            dev_eui: uplink.device,
            session_epoch: mac::SessionEpoch(1),
            f_cnt: 1,
            digest: mac::Digest::of(lorawan::MType::UnconfirmedDataUp, None, &[]),
        };
        checker.note_buffer(
            Duration::ZERO,
            "n3",
            &FrameStep::Buffered { name, uplink, primary: 3 },
        );
        checker.note_arrival(Duration::from_secs(9), copy());
        let is_late = |node: &str, seconds| {
            checker.overdue(&[node.to_owned()], Duration::from_secs(seconds)).is_some()
        };
        assert!(is_late("n3", 8) && !is_late("n3", 9) && !is_late("n1", 8));
    }
}
