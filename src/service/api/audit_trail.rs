//! Sees to it that a call leaves its record in the audit log.
//!
//! `apply` records every command, and the call only names its caller. A call that changes something
//! in another way, shows a secret, or is refused, gets a note when it ends. That is the default for
//! every route but GET, so a new operation is recorded without a line here.

use std::sync::{Mutex, MutexGuard, PoisonError};

use store::audit::{ActorKind, Caller, Channel, Origin, Outcome, Record, Subject};
use store::model::User;
use store::{Id, State};

use crate::auth::{API_KEY_PREFIX, Principal};
use crate::{ApiError, Credentials, Operation};

/// What a call has found out about itself. Its handler adds to it.
#[derive(Debug, Default)]
pub(crate) struct Trail(Mutex<Facts>);

#[derive(Debug, Default)]
struct Facts {
    caller: Caller,
    /// The tenant of a record whose object has none.
    tenant: Option<Id>,
    subject: Option<Subject>,
    detail: String,
    /// The action of a call that has shown a secret.
    revealed: Option<&'static str>,
    /// Whether the log has the call's record, or the call has found nothing to do.
    is_recorded: bool,
}

/// What is known of a call before its handler runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Action {
    name: &'static str,
    changes: bool,
    /// Whether this node may be in another cluster afterwards, so that the note must come first.
    pub(crate) leaves_cluster: bool,
}

impl Action {
    pub(crate) fn of(operation: &Operation) -> Self {
        use Operation as O;
        if let O::Locally(inner) = operation {
            return Self::of(inner);
        }
        let (name, changes) = operation.name_and_changes();
        // These only compute or ask, or they change by commands alone, unless it is a dry run.
        let is_harmless = matches!(
            operation,
            O::TryCodec(_)
                | O::TakeRoamingMessage(_)
                | O::GetRandomDevAddr(_)
                | O::GetNextFCntDown(_)
                | O::PingNode(_)
                | O::EliasPing(_)
                | O::RunDoctor(_)
                | O::BeginSecondFactor(_)
                | O::ShowInvitation(_)
                | O::ImportFile(_)
                | O::ImportDevice(_)
                | O::ImportDevices(_)
                | O::MoveDevices(_)
                | O::DeleteDevices(_)
        );
        let leaves_cluster = matches!(
            operation,
            O::JoinCluster(_) | O::LeaveCluster(_) | O::StandAlone(_) | O::EliasJoin(_)
        );
        let is_login = matches!(operation, O::Login(_) | O::FinishSignOn(_) | O::RedeemSignOn(_));
        let changes = is_login || changes && !is_harmless && !leaves_cluster;
        let name = match name {
            _ if is_login || matches!(operation, O::BeginSignOn(_)) => "log_in",
            "back_up" => "create_backup",
            // A refusal has the word that `apply` gives the change.
            "enqueue" => "enqueue_downlink",
            "flush_queue" => "flush_downlink",
            "cancel_item" => "cancel_downlink",
            other => other,
        };
        Self { name, changes, leaves_cluster }
    }
}

/// A record that waits for its id and time, and whether an equal one shortly before stands for it.
pub(crate) struct Note {
    pub(crate) record: Record,
    pub(crate) may_be_merged: bool,
}

impl Trail {
    /// Begins with a caller who has not proved anything yet.
    pub(crate) fn new(credentials: &Credentials, state: &State) -> Self {
        let mut facts = Facts::default();
        let origin = &mut facts.caller.origin;
        (origin.kind, origin.channel) = (ActorKind::Anonymous, Channel::Socket);
        if let Credentials::Via(channel, address, _) = credentials {
            (origin.channel, origin.address) = (*channel, address.to_string());
        }
        if let Credentials::Bearer(token) = credentials.bare()
            && let Some(rest) = token.expose().strip_prefix(API_KEY_PREFIX)
            && let Some(id) = rest.split('_').next().and_then(|id| id.parse().ok())
        {
            facts.subject = Some(Subject::ApiKey(id));
            origin.name = state.api_key(id).map(|key| key.name.clone()).unwrap_or_default();
        }
        Self(Mutex::new(facts))
    }

    fn facts(&self) -> MutexGuard<'_, Facts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Says who the caller is.
    pub(crate) fn identified(&self, caller: &Principal, state: &State) {
        if let Some(user) = caller.user.and_then(|id| state.user(id)) {
            return self.acts_as(user.id, &user.email);
        }
        let facts = &mut *self.facts();
        (facts.subject, facts.tenant) = (None, caller.key_tenant);
        let origin = &mut facts.caller.origin;
        match caller.key.and_then(|id| state.api_key(id)) {
            Some(key) => (origin.kind, origin.id) = (ActorKind::ApiKey, key.id.to_string()),
            None => origin.kind = ActorKind::Local,
        }
    }

    /// Says that the caller has proved to be this user.
    pub(crate) fn acts_as(&self, id: Id, name: &str) {
        let origin = &mut self.facts().caller.origin;
        (origin.kind, origin.id, origin.name) = (ActorKind::User, id.to_string(), name.to_owned());
    }

    /// Says that the caller claims to be this user. A name that nobody has is not recorded, because
    /// it may be a password in the wrong field.
    pub(crate) fn claims(&self, user: &User) {
        self.concerns(Subject::User(user.id));
        self.facts().caller.origin.name.clone_from(&user.email);
    }

    /// Names the object of the call. The first one counts.
    pub(crate) fn concerns(&self, subject: Subject) {
        self.facts().subject.get_or_insert(subject);
    }

    /// Says what the action's name does not, like the member or the client that it is about.
    pub(crate) fn details(&self, detail: impl Into<String>) {
        self.facts().detail = detail.into();
    }

    /// Says that the response has a secret of `subject`, or much of its data.
    pub(crate) fn reveals(&self, action: &'static str, subject: Subject) {
        let facts = &mut *self.facts();
        (facts.revealed, facts.subject) = (Some(action), Some(subject));
    }

    /// Names changed fields that the command has only in sealed form.
    pub(crate) fn changes_sealed(&self, fields: impl IntoIterator<Item = String>) {
        self.facts().caller.sealed_fields.extend(fields);
    }

    /// Says whether the call needs no note.
    pub(crate) fn set_recorded(&self, is_recorded: bool) {
        self.facts().is_recorded = is_recorded;
    }

    pub(crate) fn caller(&self) -> Caller {
        self.facts().caller.clone()
    }

    pub(crate) fn origin(&self) -> Origin {
        self.facts().caller.origin.clone()
    }

    /// Returns the record of the call with this outcome.
    pub(crate) fn record(&self, state: &State, action: Action, outcome: Outcome) -> Record {
        let facts = self.facts();
        let mut object = state.audit_object(facts.subject.as_ref().unwrap_or(&Subject::Cluster));
        object.tenant = object.tenant.or(facts.tenant.map(|id| id.0));
        Record {
            origin: facts.caller.origin.clone(),
            action: facts.revealed.unwrap_or(action.name).to_owned(),
            object,
            outcome,
            detail: facts.detail.clone(),
            ..Record::default()
        }
    }

    /// Returns the note that a call needs which has ended in this way.
    pub(crate) fn note(
        &self,
        state: &State,
        action: Action,
        error: Option<&ApiError>,
    ) -> Option<Note> {
        let facts = self.facts();
        let has_revealed = facts.revealed.is_some();
        let is_unrecorded = action.changes && !facts.is_recorded;
        // A browser whose login has ended is not worth a record.
        let has_claimed = action.changes || facts.subject.is_some();
        let is_login = action.name == "log_in";
        drop(facts);
        let (outcome, may_be_merged) = match error {
            None if has_revealed || is_unrecorded => (Outcome::Done, has_revealed),
            Some(ApiError::UnknownOutcome) if is_unrecorded => (Outcome::Begun, false),
            Some(ApiError::Unauthenticated(_)) if has_claimed => (Outcome::Refused, !is_login),
            Some(ApiError::PermissionDenied(_)) => (Outcome::Refused, true),
            // An identity provider that cannot be used is a conflict.
            Some(ApiError::Throttled(..) | ApiError::Conflict(_)) if is_login => {
                (Outcome::Refused, true)
            }
            Some(_) | None => return None,
        };
        let mut record = self.record(state, action, outcome);
        if let Some(ApiError::Throttled(why, _)) = error {
            record.detail.clone_from(why);
        } else if let Some(error) = error {
            record.detail = error.to_string();
        }
        Some(Note { record, may_be_merged })
    }
}
