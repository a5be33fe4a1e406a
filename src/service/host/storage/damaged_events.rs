//! The stored events that have failed their checksum, until they are repaired or given up.
//!
//! A read that meets such an event fails, and its caller tries again later. Meanwhile
//! [`super::backfill`] fetches the event from another member. If none has it, reads pass over it.
//! Its bytes stay in the file, and nothing of this is stored: the next start finds it again.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{Database, StorageError, lock};
use crate::env::mailbox::Mailbox;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Damage {
    Found,
    /// The other members are asked for it.
    Wanted,
    Lost,
}

#[derive(Default)]
pub(crate) struct DamagedEvents {
    events: BTreeMap<u64, Damage>,
    /// Wakes the task that repairs them.
    wake: Option<Mailbox<()>>,
}

impl DamagedEvents {
    pub(super) const fn repaired_by(wake: Mailbox<()>) -> Self {
        Self { events: BTreeMap::new(), wake: Some(wake) }
    }

    /// Notes that a read has met a damaged event. Returns whether it may pass over it.
    pub(super) fn meet(&mut self, sequence: u64) -> bool {
        let damage = *self.events.entry(sequence).or_insert(Damage::Found);
        if let (Damage::Found, Some(wake)) = (damage, &self.wake) {
            wake.push(());
        }
        damage == Damage::Lost
    }

    /// Returns the events that were found since the last call. They are wanted from now on.
    pub(super) fn take_found(&mut self) -> Vec<u64> {
        let found = self.events.iter_mut().filter(|(_, damage)| **damage == Damage::Found);
        let want = |(sequence, damage): (&u64, &mut Damage)| {
            *damage = Damage::Wanted;
            *sequence
        };
        found.map(want).collect()
    }

    pub(super) fn is_wanted(&self, sequence: u64) -> bool {
        self.events.get(&sequence) == Some(&Damage::Wanted)
    }

    /// Forgets the damage in `from..to`, whose events are sound again, and returns those.
    pub(super) fn forget(&mut self, from: u64, to: u64) -> Vec<u64> {
        self.events.extract_if(from..to, |_, _| true).map(|(sequence, _)| sequence).collect()
    }

    /// Lets reads pass over the damaged events in `from..to`, and returns them.
    pub(super) fn give_up(&mut self, from: u64, to: u64) -> Vec<u64> {
        let open = self.events.range_mut(from..to).filter(|(_, damage)| **damage != Damage::Lost);
        let lose = |(sequence, damage): (&u64, &mut Damage)| {
            *damage = Damage::Lost;
            *sequence
        };
        open.map(lose).collect()
    }
}

impl Database {
    /// Like [`Self::events`], but a damaged event fails the read only if it is the first. So two
    /// members with damage side by side can help each other.
    pub(crate) fn first_events(
        &self,
        from: u64,
        limit: usize,
    ) -> Result<Vec<(u64, Bytes)>, StorageError> {
        match self.events(from, limit) {
            Err(error) if error.is_damaged_event() => self.events(from, 1),
            read => read,
        }
    }

    /// Like [`Self::events`], but passes over damaged events. It is for a node that has nobody to
    /// ask for them.
    pub(crate) fn sound_events(
        &self,
        from: u64,
        limit: usize,
    ) -> Result<Vec<(u64, Bytes)>, StorageError> {
        loop {
            match self.events(from, limit) {
                Err(error) if error.is_damaged_event() => {
                    let events = lock(&self.damaged).give_up(0, u64::MAX);
                    tracing::error!(?events, "damaged events are left out");
                    if events.is_empty() {
                        return Err(error);
                    }
                }
                read => return read,
            }
        }
    }
}
