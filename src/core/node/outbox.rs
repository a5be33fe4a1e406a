//! The way into the log for a node's parts: it gives a proposal its request id, repeats it, and
//! names the owner of its outcome.
//!
//! The host answers every proposal with a reply or a failure, also if a snapshot skips its entry,
//! so no owner needs a timeout. The MAC layer and the broker repeat their own proposals, because
//! they keep them in the order of a device or a client.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant};
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use store::{Command, Id, NodeId, Proposal, RequestId};

use crate::context::Context;
use crate::effect::Effect;
use crate::frames::local_sessions::JoinId;
use crate::membership::start::StartCommand;
use crate::timers::Timer;

/// The pause after a proposal has failed or was refused.
pub(crate) const RETRY_AFTER: Duration = Duration::from_millis(100);

/// Whom a proposal is for. An owner has at most one that is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Owner {
    AuditNotes,
    /// A call of the API, by its number.
    Call(u64),
    Fuota(Id),
    HeldEvents,
    LocalJoin(JoinId),
    /// A local queue, by its id.
    LocalQueue(RequestId),
    /// A login that was granted without a quorum.
    Login(Id),
    MemberStatus(NodeId),
    Multicast(Id),
    /// The rise of old data to the lowest feature level at which a node serves.
    Rise,
    /// The report that all uplinks of this node are committed.
    Settled,
    Site,
    Start(StartCommand),
    /// An entry that only advances the replicated clock.
    Tick,
}

impl Owner {
    /// Returns whether the command stays right however late it comes. It then waits for a quorum,
    /// and is repeated until it has a reply. Any other owner is told of a failure.
    const fn is_repeated(self) -> bool {
        match self {
            Self::AuditNotes
            | Self::HeldEvents
            | Self::LocalJoin(_)
            | Self::LocalQueue(_)
            | Self::Login(_)
            | Self::Settled
            | Self::Site
            | Self::Start(_) => true,
            Self::Call(_)
            | Self::Fuota(_)
            | Self::MemberStatus(_)
            | Self::Multicast(_)
            | Self::Rise
            | Self::Tick => false,
        }
    }
}

#[derive(Debug)]
struct Open {
    owner: Owner,
    /// Repeated proposals keep the order of these numbers.
    number: u64,
    repeated: Option<Command>,
}

/// The proposals that have no outcome yet.
#[derive(Debug)]
pub(crate) struct Outbox {
    rng: ChaCha20Rng,
    last_number: u64,
    open: BTreeMap<RequestId, Open>,
    owners: BTreeSet<Owner>,
    /// Those that the host does not have now, by their numbers.
    waiting: BTreeMap<u64, RequestId>,
}

impl Outbox {
    pub(crate) fn new(seed: [u8; 32]) -> Self {
        Self {
            rng: ChaCha20Rng::from_seed(seed),
            last_number: 0,
            open: BTreeMap::new(),
            owners: BTreeSet::new(),
            waiting: BTreeMap::new(),
        }
    }

    pub(crate) fn is_open(&self, owner: Owner) -> bool {
        self.owners.contains(&owner)
    }

    pub(crate) fn count(&self, is_counted: impl Fn(Owner) -> bool) -> usize {
        self.owners.iter().filter(|owner| is_counted(**owner)).count()
    }

    pub(crate) fn has(&self, request: RequestId) -> bool {
        self.open.contains_key(&request)
    }

    /// Returns the request id for a proposal that its owner passes on itself.
    pub(crate) fn register(&mut self, owner: Owner) -> RequestId {
        self.insert(owner, None)
    }

    /// Ends a proposal that has its outcome, and returns whom to tell.
    pub(crate) fn close(&mut self, request: RequestId) -> Option<Owner> {
        let Open { owner, number, .. } = self.open.remove(&request)?;
        self.waiting.remove(&number);
        self.owners.remove(&owner);
        Some(owner)
    }

    fn insert(&mut self, owner: Owner, repeated: Option<Command>) -> RequestId {
        let request = self.new_request();
        self.last_number += 1;
        let number = self.last_number;
        self.waiting.extend(repeated.is_some().then_some((number, request)));
        self.open.insert(request, Open { owner, number, repeated });
        self.owners.insert(owner);
        request
    }

    fn new_request(&mut self) -> RequestId {
        let mut bytes = [0; 16];
        self.rng.fill_bytes(&mut bytes);
        RequestId(bytes)
    }
}

impl Context {
    /// Proposes a command, unless its owner has an open proposal.
    pub(crate) fn propose(&mut self, owner: Owner, command: Command) {
        if self.outbox.is_open(owner) {
            return;
        }
        if owner.is_repeated() {
            self.outbox.insert(owner, Some(command));
            return self.send_waiting_proposals();
        }
        let request = self.outbox.register(owner);
        self.effects.push_back(Effect::Propose(Proposal::new(request, command)));
    }

    /// Proposes a command once, for whose outcome nobody waits.
    pub(crate) fn propose_unawaited(&mut self, command: Command) {
        let request = self.outbox.new_request();
        self.effects.push_back(Effect::Propose(Proposal::new(request, command)));
    }

    /// Lets a proposal that has failed wait for its next try. Returns whether it gets one.
    pub(crate) fn repeat_proposal(&mut self, now: Instant, request: RequestId) -> bool {
        let Some(Open { number, repeated: Some(_), .. }) = self.outbox.open.get(&request) else {
            return false;
        };
        self.outbox.waiting.insert(*number, request);
        self.timers.set_by(Timer::Outbox, now + RETRY_AFTER);
        true
    }

    /// Gives the host the proposals that the log can take now.
    pub(crate) fn send_waiting_proposals(&mut self) {
        let Outbox { open, waiting, .. } = &mut self.outbox;
        let has_log = self.quorum || self.leader.is_some();
        if waiting.is_empty() || !has_log || self.timers.is_set(Timer::Outbox) {
            return;
        }
        waiting.retain(|_, request| match open.get(request) {
            // A node also starts on a full disk, and before it has caught up.
            Some(Open { owner, repeated: Some(command), .. })
                if self.quorum || matches!(owner, Owner::Start(_)) =>
            {
                self.effects.push_back(Effect::Propose(Proposal::new(*request, command.clone())));
                false
            }
            Some(_) | None => true,
        });
    }
}
