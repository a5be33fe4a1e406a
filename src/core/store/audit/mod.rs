//! The audit log, as far as the replicated state has it.
//!
//! `apply` itself writes the record of each change, in the same step as the change, so no way into
//! the log can leave it out. A proposal only says who has asked. What changes nothing here, like a
//! refusal or the read of a key, comes as [`AuditCommand::Add`].
//!
//! The state keeps the newest records. Every node copies them into the history, and the leader
//! then trims those that the target has, too.

mod changes;
mod fields;
mod objects;

use std::sync::Arc;

pub use history::audit::{ActorKind, Channel, Filter, Object, Origin, Outcome, Record};
use mac::Sealed;
use minicbor::{Decode, Encode};
use planted_bugs::Bug;

pub use self::objects::Subject;
use crate::apply::{Applied, ApplyResult, Dropped};
use crate::legacy::OldRule;
use crate::{Command, Proposal, Reply, State};

/// So many records stay in the state although the history has them.
pub const RECORDS_KEPT: usize = 1_000;
/// Above this number, each new record pushes out the oldest.
pub const RECORDS_MAX: usize = 100_000;
/// Maximum number of records that one command adds.
pub const ADDED_MAX: usize = 256;
/// Maximum number of records that one command trims.
pub const TRIMMED_MAX: usize = 5_000;

/// Who has asked for a command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Caller {
    /// Who it is, and from where.
    #[n(0)]
    pub origin: Origin,
    /// The changed fields that `apply` cannot see, because they are sealed.
    #[n(1)]
    pub sealed_fields: Vec<String>,
}

/// The web hook that gets the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AuditTarget {
    /// The JSON of its `integration::target::Target`.
    #[n(0)]
    pub target: Sealed,
    /// The number of the first record that it has not taken.
    #[n(1)]
    pub next: u64,
    /// Why the last try has failed; empty if it has not.
    #[n(2)]
    pub error: String,
    /// The number of records that were pushed out before it took them.
    #[n(3)]
    pub missed: u64,
}

/// A change of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AuditCommand {
    /// Add records of what has changed nothing in the state.
    #[n(0)]
    Add(#[n(0)] Vec<Record>),
    /// Remove the records below this number, which the history has.
    #[n(1)]
    Trim(#[n(0)] u64),
    /// Set the target, or remove it.
    #[n(2)]
    SetTarget(#[n(0)] Option<Sealed>),
    /// Note the first record that the target has not taken, and the error of the last try.
    #[n(3)]
    NoteDelivery(#[n(0)] u64, #[n(1)] String),
}

impl From<AuditCommand> for Command {
    fn from(command: AuditCommand) -> Self {
        Self::Audit(Box::new(command))
    }
}

impl From<crate::access::AccessCommand> for Command {
    fn from(command: crate::access::AccessCommand) -> Self {
        Self::Access(Box::new(command))
    }
}

impl State {
    /// Returns the records that the state has, from this number on.
    pub fn audit_records(&self, from: u64) -> impl DoubleEndedIterator<Item = (u64, &Arc<Record>)> {
        self.audit_records.range(from..).map(|(number, record)| (*number, record))
    }

    /// Returns how many records the state has.
    pub fn audit_record_count(&self) -> usize {
        self.audit_records.len()
    }

    /// Returns the number that the next record gets.
    pub fn next_audit_record(&self) -> u64 {
        self.core.last_audit_record.map_or(1, |last| last + 1)
    }

    /// Returns the web hook that gets the audit log.
    pub fn audit_target(&self) -> Option<&AuditTarget> {
        self.core.audit_target.as_deref()
    }

    /// Returns whether a command leaves a record.
    pub fn is_audited(&self, command: &Command) -> bool {
        self.change_of(command).is_some()
    }

    /// Returns the record that a proposal leaves if it is applied now, and is not refused.
    pub fn audit_record(&self, proposal: &Proposal) -> Option<Record> {
        let Proposal { request, command, caller, .. } = proposal;
        let change = (!self.is_under(OldRule::NoAuditLog)).then(|| self.change_of(command))??;
        if planted_bugs::planted(Bug::BatchNotAudited) && !change.object.devices.is_empty() {
            return None;
        }
        let Caller { origin, sealed_fields } = caller.as_deref().cloned().unwrap_or_default();
        let record = Record {
            id: request.0,
            time: self.time(),
            order: self.next_audit_record(),
            origin,
            action: change.action,
            object: change.object,
            fields: change.fields.into_iter().map(str::to_owned).chain(sealed_fields).collect(),
            outcome: Outcome::Done,
            detail: change.detail,
        };
        Some(record.shortened())
    }

    pub(crate) fn append_audit_record(&mut self, record: Record, applied: &mut Applied) {
        let number = self.next_audit_record();
        self.core.last_audit_record = Some(number);
        self.audit_records.insert(number, Arc::new(record));
        let oldest = self.audit_records.get_min().map_or(number, |(oldest, _)| *oldest);
        if self.audit_records.len() > RECORDS_MAX {
            self.audit_records.remove(&oldest);
            applied.dropped.push(Dropped::AuditRecord);
            if let Some(target) = self.core.audit_target.as_mut().filter(|it| it.next <= oldest) {
                (target.next, target.missed) = (oldest + 1, target.missed + 1);
            }
        }
    }

    pub(crate) fn apply_audit(
        &mut self,
        command: &AuditCommand,
        applied: &mut Applied,
    ) -> ApplyResult {
        match command {
            AuditCommand::Add(records) => {
                for record in records.iter().take(ADDED_MAX) {
                    self.append_audit_record(record.clone().shortened(), applied);
                }
            }
            AuditCommand::Trim(below) => {
                let below = self.audit_target().map_or(*below, |target| target.next.min(*below));
                let old = self.audit_records.range(..below).take(TRIMMED_MAX);
                for number in old.map(|(number, _)| *number).collect::<Vec<_>>() {
                    self.audit_records.remove(&number);
                }
            }
            AuditCommand::SetTarget(target) => {
                let first = (self.next_audit_record(), 0);
                let (next, missed) =
                    self.audit_target().map_or(first, |old| (old.next, old.missed));
                let new = |target| AuditTarget { target, next, error: String::new(), missed };
                self.core.audit_target = target.clone().map(new).map(Box::new);
            }
            AuditCommand::NoteDelivery(next, error) => {
                if let Some(target) = &mut self.core.audit_target {
                    (target.next, target.error) = (target.next.max(*next), error.clone());
                }
            }
        }
        Ok(Reply::Done)
    }
}
