//! Proposes the commands of a call one after the other, also if the caller leaves meanwhile.

use std::collections::{BTreeMap, VecDeque};

use futures_channel::oneshot::{self, Receiver, Sender};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use store::audit::Caller;
use store::{Command, Proposal, ProposalError, Refusal, Reply};

use crate::outbox::{Outbox, Owner};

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
    last_number: u64,
    by_number: BTreeMap<u64, Write>,
    proposals: VecDeque<Proposal>,
}

impl Writes {
    pub(crate) fn new(seed: [u8; 32]) -> Self {
        let rng = ChaCha20Rng::from_seed(seed);
        Self { rng, last_number: 0, by_number: BTreeMap::new(), proposals: VecDeque::new() }
    }

    pub(crate) fn random_bytes<const N: usize>(&mut self) -> [u8; N] {
        let mut bytes = [0; N];
        self.rng.fill_bytes(&mut bytes);
        bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_number.is_empty()
    }

    pub(crate) fn poll_proposal(&mut self) -> Option<Proposal> {
        self.proposals.pop_front()
    }

    pub(crate) fn begin(
        &mut self,
        outbox: &mut Outbox,
        commands: Vec<Command>,
        asked_by: Caller,
    ) -> Receiver<WriteResult> {
        let (caller, result) = oneshot::channel();
        if self.by_number.len() >= WRITES_MAX {
            caller.send(Err(WriteError::Busy)).ok();
        } else {
            let asked_by = Box::new(asked_by);
            let write = Write { rest: commands.into(), done: 0, asked_by, caller };
            self.advance(outbox, write, Reply::Done);
        }
        result
    }

    pub(crate) fn handle_outcome(
        &mut self,
        outbox: &mut Outbox,
        number: u64,
        outcome: Result<Reply, ProposalError>,
    ) {
        let Some(write) = self.by_number.remove(&number) else { return };
        let error = match outcome {
            Ok(Reply::Refused(refusal)) => WriteError::Refused { refusal, done: write.done },
            Ok(reply) => {
                return self.advance(outbox, Write { done: write.done + 1, ..write }, reply);
            }
            Err(why) => WriteError::Failed(why),
        };
        write.caller.send(Err(error)).ok();
    }

    fn advance(&mut self, outbox: &mut Outbox, mut write: Write, last: Reply) {
        let Some(command) = write.rest.pop_front() else {
            write.caller.send(Ok(last)).ok();
            return;
        };
        self.last_number += 1;
        self.proposals.push_back(Proposal {
            request: outbox.register(Owner::Call(self.last_number)),
            command,
            caller: Some(write.asked_by.clone()),
        });
        self.by_number.insert(self.last_number, write);
    }
}
