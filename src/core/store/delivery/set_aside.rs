//! The events that an integration has set aside, because its target did not take them while it took
//! others. The event log has their contents, and keeps them while they are listed.

use std::collections::BTreeMap;

use clock::WallTime;
use lorawan::DevEui;
use minicbor::{Decode, Encode};

use crate::Refusal;

/// Maximum number of events that one integration lists.
pub const SET_ASIDE_MAX: usize = 5_000;

/// One event that is set aside.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetAsideEvent {
    /// Its sequence number in the event log.
    #[n(0)]
    pub sequence: u64,
    /// Its time.
    #[n(1)]
    pub time: WallTime,
    /// Its device.
    #[n(2)]
    pub dev_eui: DevEui,
    /// Why its last try has failed.
    #[n(3)]
    pub reason: String,
    /// Whether an operator has asked to send it again.
    #[n(4)]
    pub is_requested: bool,
}

/// What the owner of an integration has done with an event.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Change {
    /// It has set it aside.
    #[n(0)]
    SetAside(#[n(0)] SetAsideEvent),
    /// It has delivered this one after all.
    #[n(1)]
    Delivered(#[n(0)] u64),
}

impl Change {
    /// The event's sequence number.
    pub const fn sequence(&self) -> u64 {
        match self {
            Self::SetAside(SetAsideEvent { sequence, .. }) | Self::Delivered(sequence) => *sequence,
        }
    }
}

/// Changes in their order. The list may have the first of them already.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Changes {
    /// The value of [`SetAside::changes`] that the first one follows.
    #[n(0)]
    pub first: u64,
    /// The changes.
    #[n(1)]
    pub changes: Vec<Change>,
}

/// The list of one integration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SetAside {
    /// Number of changes that owners have made.
    #[n(0)]
    pub changes: u64,
    /// The events by their sequence number.
    #[n(1)]
    pub events: BTreeMap<u64, SetAsideEvent>,
    /// The time of the oldest event for which the list had no room. A replay sends those again.
    #[n(2)]
    pub unlisted_since: Option<WallTime>,
    /// Number of listed events that the event log has dropped, since all were last discarded.
    #[n(3)]
    #[cbor(default)]
    pub expired: u64,
}

impl SetAside {
    /// Returns whether there is nothing for an operator to decide.
    pub fn is_empty(&self) -> bool {
        self.events.is_empty() && self.unlisted_since.is_none() && self.expired == 0
    }

    pub(crate) fn apply(&mut self, Changes { first, changes }: &Changes) {
        let known = usize::try_from(self.changes.saturating_sub(*first)).unwrap_or(usize::MAX);
        for change in changes.iter().skip(known) {
            self.changes += 1;
            match change {
                Change::SetAside(event) => self.events.insert(event.sequence, event.clone()),
                Change::Delivered(sequence) => self.events.remove(sequence),
            };
        }
        while self.events.len() > SET_ASIDE_MAX
            && let Some((_, oldest)) = self.events.pop_first()
        {
            let since = self.unlisted_since.unwrap_or(oldest.time);
            self.unlisted_since = Some(since.min(oldest.time));
        }
    }

    /// Asks for one event again, or for all.
    pub(crate) fn request(&mut self, which: Option<u64>) -> Result<(), Refusal> {
        self.check(which)?;
        let range = which.unwrap_or(0)..=which.unwrap_or(u64::MAX);
        self.events.range_mut(range).for_each(|(_, event)| event.is_requested = true);
        Ok(())
    }

    /// Gives up on one event, or on all.
    pub(crate) fn discard(&mut self, which: Option<u64>) -> Result<(), Refusal> {
        self.check(which)?;
        match which {
            Some(sequence) => drop(self.events.remove(&sequence)),
            None => *self = Self { changes: self.changes, ..Self::default() },
        }
        Ok(())
    }

    fn check(&self, which: Option<u64>) -> Result<(), Refusal> {
        match which.filter(|sequence| !self.events.contains_key(sequence)) {
            Some(sequence) => Err(Refusal::NotFound(format!("event {sequence} in the list"))),
            None => Ok(()),
        }
    }

    /// Removes the events that the event log has dropped.
    pub(crate) fn expire(&mut self, sequences: core::ops::Range<u64>) {
        self.expired += self.events.extract_if(sequences, |_, _| true).count() as u64;
    }
}
