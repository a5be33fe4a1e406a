//! The part of S32 that checks local delivery: early copies equal their events.

use std::collections::BTreeMap;

use store::Id;

use crate::oracle::{DeliveryFact, EventCopy, Fact};

#[derive(Debug, Default)]
pub(super) struct EarlyCopies {
    early: Vec<EventCopy>,
    finals: BTreeMap<Id, EventCopy>,
}

impl EarlyCopies {
    pub(super) fn wrong(&mut self, fact: &Fact) -> Option<String> {
        if let Fact::Delivery(DeliveryFact::AtSite(copy)) = fact {
            self.note_arrival(EventCopy::clone(copy));
        } else if let Fact::Delivery(DeliveryFact::OwedAtSite { .. }) = fact {
            return self.other_time();
        } else if matches!(fact, Fact::Ended { .. }) {
            return self.early.iter().find_map(|early| self.difference(early));
        }
        None
    }

    fn note_arrival(&mut self, copy: EventCopy) {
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

    fn other_time(&self) -> Option<String> {
        self.early.iter().find_map(|early| {
            let last = self.finals.get(&early.id)?;
            (early.time != last.time).then(|| {
                format!("event {} has the times {} and {}", last.id, early.time, last.time)
            })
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
        }
    }

    #[test]
    fn an_early_copy_has_the_id_the_content_and_the_time_of_its_event() {
        let is_right = |early: EventCopy| {
            let mut checker = EarlyCopies::default();
            checker.note_arrival(early.clone());
            checker.note_arrival(EventCopy { is_early: false, ..copy() });
            checker.difference(&early).is_none() && checker.other_time().is_none()
        };
        assert!(is_right(copy()));
        assert!(!is_right(EventCopy { id: Id([2; 16]), ..copy() }));
        assert!(!is_right(EventCopy { reading: reading(1, "9"), ..copy() }));
        assert!(!is_right(EventCopy { object: Some("{}".to_owned()), ..copy() }));
        assert!(!is_right(EventCopy { time: WallTime::from_unix_secs(1), ..copy() }));
    }
}
