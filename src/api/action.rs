//! What the handler of an operation returns: a response, or the work that leads to one.

use clock::WallTime;
use codec::{Job, Report};
use integration::payload_codec::Step;
use secrets::Secret;
use store::model::PasswordHash;
use store::{Command, Feature, State};

use super::effect::{ClusterRequest, Query};
use super::error::ApiError;
use super::feed::{EventReader, Watcher};
use super::gather::Question;
use super::list_query::ListRequest;
use super::ops;
use super::past::HistoryStep;
use super::wire::{Empty, WatchLine};

/// A callback that takes a password hash and builds the commands to propose to the cluster.
pub(super) type WithHash = Box<dyn FnOnce(PasswordHash) -> Vec<Command> + Send>;

/// Makes the commands and the response of a call from the report of a script.
pub(super) type WithReport<T> =
    Box<dyn FnOnce(Report) -> Result<(Vec<Command>, T), ApiError> + Send>;

/// The action needed to complete an API request whose response is a `T`.
pub(super) enum Action<T> {
    /// Send this response to the caller immediately.
    Respond(T),
    /// Propose the commands to the cluster one at a time, then respond with `outcome`.
    Propose { commands: Vec<Command>, outcome: T },
    /// Hash a password, then propose the Raft commands that depend on the hash. The `then` callback
    /// builds the commands from the hash.
    Hash { password: Secret, then: WithHash, outcome: T },
    /// Hand the request to another part of the node, which builds the response.
    Defer(Task),
    /// Run the script of a payload codec, and go on with its report.
    Script { job: Box<Job>, then: WithReport<T> },
}

/// Work that a handler cannot do, because it needs more than the replicated state.
pub(super) enum Task {
    /// Let the I/O layer compute the response to a list query, outside the node's main loop.
    List(Box<ListRequest>),
    /// Check a name and a password, subject to the limits on failed logins.
    Login(ops::Login),
    /// Log out on this node only. The fields are the login token's hash and expiry time.
    Logout([u8; 32], WallTime),
    /// Respond with rows from the event log.
    Read { reader: EventReader, wait: bool },
    /// Respond with recent entries from the activity feed that `tern watch` displays.
    Watch { watcher: Watcher, wait: bool },
    /// Ask all nodes for what they keep in memory, and respond with their merged answers.
    Gather(Box<Question>),
    /// Send the cluster's membership events to the caller.
    WatchMembers { after: Option<u64>, wait: bool },
    /// Let the I/O layer read or write the history, and respond to the caller.
    History(Box<HistoryStep>),
    /// Stop serving gateways, at an operator's request.
    Drain,
    /// Put a drained node back into service.
    EndDrain,
    /// Pass a cluster operation to the I/O layer. The I/O layer carries out the operation and
    /// responds to the caller.
    Host(ClusterRequest),
    /// Pass the request to the MQTT broker, which responds to the caller. An example is a request
    /// to list the MQTT clients.
    Broker(Query),
    /// Add an entry to the live view, the activity feed that `tern watch` displays.
    Report(WatchLine),
}

impl Action<Empty> {
    /// Proposes one command to the cluster, then responds with an empty JSON object.
    pub(super) fn one(command: Command) -> Result<Self, ApiError> {
        Self::done(vec![command], Empty {})
    }
}

impl<T: 'static> Action<T> {
    /// Proposes commands to the cluster. If they all succeed, the API client receives `outcome` as
    /// the response.
    #[expect(clippy::unnecessary_wraps, reason = "ends every operation, which may fail")]
    pub(super) fn done(commands: Vec<Command>, outcome: T) -> Result<Self, ApiError> {
        Ok(Self::Propose { commands, outcome })
    }

    /// Until an upgrade is finished, names stay unique.
    pub(super) fn allowing_equal_name(self, state: &State) -> Self {
        let allow =
            |commands: Vec<_>| commands.into_iter().map(Command::allowing_equal_name).collect();
        match self {
            _ if !state.supports(Feature::EqualNames) => self,
            Self::Propose { commands, outcome } => {
                Self::Propose { commands: allow(commands), outcome }
            }
            Self::Script { job, then } => {
                let then = move |report| then(report).map(|(commands, it)| (allow(commands), it));
                Self::Script { job, then: Box::new(then) }
            }
            Self::Respond(_) | Self::Hash { .. } | Self::Defer(_) => self,
        }
    }

    /// Converts the response.
    pub(super) fn map<U: 'static>(self, convert: fn(T) -> U) -> Action<U> {
        match self {
            Self::Respond(outcome) => Action::Respond(convert(outcome)),
            Self::Propose { commands, outcome } => {
                Action::Propose { commands, outcome: convert(outcome) }
            }
            Self::Hash { password, then, outcome } => {
                Action::Hash { password, then, outcome: convert(outcome) }
            }
            Self::Defer(task) => Action::Defer(task),
            Self::Script { job, then } => {
                let then = move |report| {
                    then(report).map(|(commands, outcome)| (commands, convert(outcome)))
                };
                Action::Script { job, then: Box::new(then) }
            }
        }
    }

    /// Goes on with the report of a payload codec, at once or when its script has run.
    pub(super) fn after_codec(
        step: Step,
        then: impl FnOnce(Report) -> Result<(Vec<Command>, T), ApiError> + Send + 'static,
    ) -> Result<Self, ApiError> {
        match step {
            Step::Script(job) => Ok(Self::Script { job, then: Box::new(then) }),
            Step::Done(report) => match then(report)? {
                (commands, outcome) if commands.is_empty() => Ok(Self::Respond(outcome)),
                (commands, outcome) => Self::done(commands, outcome),
            },
        }
    }
}
