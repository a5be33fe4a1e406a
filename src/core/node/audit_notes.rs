//! Brings into the audit log what has no command: refusals, reads of keys, and changes outside the
//! replicated state.
//!
//! Such a note goes through the Raft log like a change, so that the log's target gets it. Until a
//! quorum takes it, it waits here, and the host copies it into the history. A login without a
//! quorum waits in the outbox, so that the cluster lists it and uses its code up.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use broker::Incident;
use clock::{Duration, Instant, Now};
use reports::metrics::ReasonCounts;
use store::Id;
use store::access::{AccessCommand, LocalLogin};
use store::audit::{
    ADDED_MAX, ActorKind, AuditCommand, Channel, Object, Origin, Outcome, Record, Subject,
};

use crate::context::{Context, Phase};
use crate::metrics::drops::DropReason;
use crate::outbox::Owner;
use crate::timers::Timer;

/// Maximum number of notes that wait for a quorum.
const WAITING_MAX: usize = 10_000;
/// Maximum number of logins that wait. A further one is valid, but not listed.
const LOGINS_MAX: usize = 256;
/// Anybody can cause refusals, so only this many are recorded in [`REFUSAL_PERIOD`].
const REFUSALS_MAX: u32 = 60;
const REFUSAL_PERIOD: Duration = Duration::from_secs(60);
/// One address gets no more of them, so that it cannot hide the refusals of others.
const OF_ADDRESS_MAX: u32 = 20;

/// The refusals of one period.
#[derive(Debug)]
struct Refusals {
    ends: Instant,
    /// How many were recorded, by address.
    recorded: BTreeMap<String, u32>,
    left_out: u64,
}

/// The notes that the Raft log does not have yet.
#[derive(Debug, Default)]
pub(crate) struct AuditNotes {
    waiting: VecDeque<Record>,
    /// How many of the first ones the history has.
    stored: usize,
    /// How many of the first ones the open proposal has.
    proposed: usize,
    refusals: Option<Refusals>,
    pub(crate) counts: ReasonCounts,
}

impl AuditNotes {
    /// Forgets the notes that the log has taken.
    pub(crate) fn handle_committed(&mut self) {
        let count = core::mem::take(&mut self.proposed);
        self.waiting.drain(..count);
        self.stored = self.stored.saturating_sub(count);
    }

    /// Returns the notes that the history lacks.
    pub(crate) fn unstored(&self) -> Vec<Record> {
        self.waiting.range(self.stored..).cloned().collect()
    }

    /// Notes that the history has all notes up to the one with this id.
    pub(crate) fn handle_stored(&mut self, last: [u8; 16]) {
        if let Some(at) = self.waiting.iter().rposition(|one| one.id == last) {
            self.stored = at + 1;
        }
    }

    /// Returns whether a refusal of this address is recorded, and counts it.
    fn admits_refusal(&mut self, now: Instant, address: &str) -> bool {
        let new =
            || Refusals { ends: now + REFUSAL_PERIOD, recorded: BTreeMap::new(), left_out: 0 };
        let Refusals { recorded, left_out, .. } = self.refusals.get_or_insert_with(new);
        let own = recorded.get(address).copied().unwrap_or(0);
        if own >= OF_ADDRESS_MAX || recorded.values().sum::<u32>() >= REFUSALS_MAX {
            *left_out += 1;
            return false;
        }
        recorded.insert(address.to_owned(), own + 1);
        true
    }
}

impl Context {
    /// Adds a note. It gets its id, its time and its node here.
    pub(crate) fn note(&mut self, now: Now, record: Record) {
        self.end_refusal_period(now);
        let notes = &mut self.audit_notes;
        let is_refusal = record.outcome == Outcome::Refused;
        if is_refusal && !notes.admits_refusal(now.instant, &record.origin.address) {
            if let Some(period) = &notes.refusals {
                self.timers.set(Timer::Refusals, period.ends);
            }
            return notes.counts.count("left_out");
        }
        self.add_note(now, record);
    }

    /// Tells the cluster of a login that this node has granted without a quorum.
    pub(crate) fn note_login(&mut self, login: LocalLogin) {
        if self.outbox.count(|owner| matches!(owner, Owner::Login(_))) >= LOGINS_MAX {
            return tracing::warn!("too many logins without a quorum: this one will not be listed");
        }
        self.propose(Owner::Login(login.id), AccessCommand::NoteLogin(login).into());
    }

    fn add_note(&mut self, now: Now, mut record: Record) {
        if self.audit_notes.waiting.len() >= WAITING_MAX {
            self.metrics.drops.add(now, DropReason::AuditRecord, 1, "");
            return self.audit_notes.counts.count("left_out");
        }
        let Id(id) = self.random_id();
        let [order @ .., _, _, _, _, _, _, _, _] = id;
        (record.id, record.time, record.order) = (id, now.wall, u64::from_le_bytes(order));
        record.origin.node.clone_from(&self.identity.name);
        let notes = &mut self.audit_notes;
        notes.counts.count(if record.outcome == Outcome::Refused { "refused" } else { "done" });
        notes.waiting.push_back(record.shortened());
    }

    /// Takes up those of the records that had waited at this node before its restart. Returns
    /// whether all of them had room.
    pub(crate) fn restore_notes(&mut self, records: Vec<Record>) -> bool {
        let waiting = &mut self.audit_notes.waiting;
        let logged = self.state.audit_records(0).map(|(_, record)| record.id);
        let known: BTreeSet<_> = logged.chain(waiting.iter().map(|note| note.id)).collect();
        let is_lost =
            |one: &Record| one.origin.node == self.identity.name && !known.contains(&one.id);
        let room = WAITING_MAX.saturating_sub(waiting.len());
        let mut lost = records.into_iter().filter(is_lost);
        waiting.extend(lost.by_ref().take(room));
        lost.next().is_none()
    }

    pub(crate) fn end_refusal_period(&mut self, now: Now) {
        let ended = self.audit_notes.refusals.take_if(|period| period.ends <= now.instant);
        if let Some(Refusals { left_out: left_out @ 1.., .. }) = ended {
            let summary = Record {
                action: "leave_out_refusals".to_owned(),
                object: self.state.audit_object(&Subject::Cluster),
                outcome: Outcome::Refused,
                detail: format!("further refusals in the last minute: {left_out}"),
                ..Record::default()
            };
            self.add_note(now, summary);
        }
    }

    /// Notes what the broker has refused for lack of a password or a right.
    pub(crate) fn note_incident(&mut self, now: Now, incident: &Incident) {
        let Incident::Denied { peer, account, action, topic } = incident else { return };
        let is_login = topic.is_none();
        let origin = Origin {
            kind: if is_login { ActorKind::Anonymous } else { ActorKind::MqttAccount },
            name: account.clone(),
            channel: Channel::Mqtt,
            address: peer.ip().to_canonical().to_string(),
            ..Origin::default()
        };
        let object: Object = self.state.audit_object(&Subject::MqttAccount(account.clone()));
        let (action, detail) = ((*action).to_owned(), topic.clone().unwrap_or_default());
        let outcome = Outcome::Refused;
        self.note(now, Record { origin, action, object, outcome, detail, ..Record::default() });
    }

    /// Proposes the oldest notes, unless a proposal of them is open.
    pub(crate) fn propose_notes(&mut self) {
        let notes = &mut self.audit_notes;
        let is_free = notes.proposed == 0 && self.quorum && self.phase != Phase::Starting;
        if is_free && !notes.waiting.is_empty() {
            let first: Vec<_> = notes.waiting.iter().take(ADDED_MAX).cloned().collect();
            notes.proposed = first.len();
            self.propose(Owner::AuditNotes, AuditCommand::Add(first).into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::SingleNode;

    #[test]
    fn restored_notes_without_room_are_asked_for_again() {
        let mut alone = SingleNode::new();
        let note =
            |number: usize| Record { id: (number as u128).to_be_bytes(), ..Record::default() };
        let notes = |count| (0..count).map(note).collect();
        assert!(alone.node.restore_notes(alone.now(), notes(WAITING_MAX)));
        assert!(alone.node.restore_notes(alone.now(), notes(WAITING_MAX)), "it has them");
        assert!(!alone.node.restore_notes(alone.now(), notes(WAITING_MAX + 1)));
    }
}
