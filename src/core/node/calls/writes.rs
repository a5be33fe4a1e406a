//! Proposes the commands of a call one after the other, also if the caller leaves meanwhile.

use std::collections::{BTreeMap, VecDeque};

use futures_channel::oneshot::{self, Receiver, Sender};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use store::audit::Caller;
use store::{Command, Proposal, ProposalError, Refusal, Reply, RequestId};

/// Maximum number of calls that wait for a commit.
pub const WRITES_MAX: usize = 4_096;

/// Why the commands of a call are not all done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteError {
    /// [`WRITES_MAX`] calls wait already. Nothing was proposed.
    Busy,
    /// The replicated state has refused a command.
    Refused {
        /// Why it has.
        refusal: Refusal,
        /// Number of commands that were done before.
        done: usize,
    },
    /// A command was not committed, or its fate is not known.
    Failed(ProposalError),
}

/// The reply to the last command of a call.
pub type WriteResult = Result<Reply, WriteError>;

#[derive(Debug)]
struct Write {
    rest: VecDeque<Command>,
    done: usize,
    asked_by: Box<Caller>,
    caller: Sender<WriteResult>,
}

/// The calls that wait for a commit.
#[derive(Debug)]
pub(crate) struct Writes {
    rng: ChaCha20Rng,
    by_request: BTreeMap<RequestId, Write>,
    proposals: VecDeque<Proposal>,
}

impl Writes {
    pub(crate) fn new(seed: [u8; 32]) -> Self {
        let rng = ChaCha20Rng::from_seed(seed);
        Self { rng, by_request: BTreeMap::new(), proposals: VecDeque::new() }
    }

    pub(crate) fn random_bytes<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        self.rng.fill_bytes(&mut bytes);
        bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_request.is_empty()
    }

    pub(crate) fn poll_proposal(&mut self) -> Option<Proposal> {
        self.proposals.pop_front()
    }

    pub(crate) fn begin(
        &mut self,
        commands: Vec<Command>,
        asked_by: Caller,
    ) -> Receiver<WriteResult> {
        let (caller, result) = oneshot::channel();
        if self.by_request.len() >= WRITES_MAX {
            caller.send(Err(WriteError::Busy)).ok();
        } else {
            let asked_by = Box::new(asked_by);
            self.advance(Write { rest: commands.into(), done: 0, asked_by, caller }, &Reply::Done);
        }
        result
    }

    /// Returns whether the proposal belongs to a call.
    pub(crate) fn handle_reply(&mut self, request: RequestId, reply: &Reply) -> bool {
        let Some(write) = self.by_request.remove(&request) else { return false };
        if let Reply::Refused(refusal) = reply {
            let error = WriteError::Refused { refusal: refusal.clone(), done: write.done };
            write.caller.send(Err(error)).ok();
        } else {
            self.advance(Write { done: write.done + 1, ..write }, reply);
        }
        true
    }

    /// Returns whether the proposal belongs to a call.
    pub(crate) fn handle_failure(&mut self, request: RequestId, why: ProposalError) -> bool {
        let Some(write) = self.by_request.remove(&request) else { return false };
        write.caller.send(Err(WriteError::Failed(why))).ok();
        true
    }

    fn advance(&mut self, mut write: Write, last: &Reply) {
        let Some(command) = write.rest.pop_front() else {
            write.caller.send(Ok(last.clone())).ok();
            return;
        };
        let request = RequestId(self.random_bytes());
        self.proposals.push_back(Proposal {
            request,
            command,
            caller: Some(write.asked_by.clone()),
        });
        self.by_request.insert(request, write);
    }
}
