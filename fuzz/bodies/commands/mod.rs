//! Fuzzes the replicated state machine by turning the input bytes into a sequence of log entries.
//! They cover frames, the registry, members and MQTT sessions; `log_entries` has all commands.
//! The fuzzer also retries commands, batches several commands into one entry, and makes the
//! leader's clock jump. A replica can be restarted from a snapshot at any point in the sequence.
//! After every log entry, queries on the replicated state must return the same results as a simple
//! reference model.
//!
//! * `script.rs`: converts the fuzzer's input bytes into test steps. Object names are drawn from a
//!   small set, so that many commands affect the same object.
//! * `model/`: the reference model, which predicts the state's contents and the reply to each
//!   command.
//! * `check.rs`: compares the replicated state with the reference model.
//! * `uniqueness.rs`: detects duplicates, such as an uplink that is accepted twice or a downlink
//!   that is sent twice. These checks do not rely on the predictions in `model/`.
//!
//! To debug a failure, set the environment variable `TERN_TRACE=1`, which prints all commands and
//! replies.
//!
//! Each log entry is applied to two replicas of the state. The first replica receives the original
//! entry, without any serialization. For the second replica, the entry is first encoded and
//! decoded, as if it had been sent over the network.

pub(crate) mod check;
mod model;
mod names;
mod script;
pub mod stories;
mod uniqueness;

use clock::WallTime;
use store::limits::FEATURE_LEVEL;
use store::{
    Applied, ApplyError, Change, Command, Entry, Proposal, Reply, SnapshotBuilder, State,
    decode_entry, decode_event_record, encode_entry, encode_event_record, proposal_size,
};

use model::Model;
use script::{Script, Step, Submission};
use uniqueness::Uniqueness;

/// The fuzzer runs at most this many steps per input.
const STEPS_MAX: usize = 200;
/// The maximum number of proposals generated from one fuzz input. The maximum is high enough for
/// the fuzzer to reach most size limits in the replicated state. A few limits are so high that
/// generating enough data would take minutes per input, so they are left untested.
const PROPOSALS_MAX: usize = 6_000;
/// The default interval between two log entries, in microseconds on the leader's monotonic clock. A
/// `Step::Clock` in the fuzz input overrides this default interval for the next log entry only.
const SECOND_MICROS: u64 = 1_000_000;

/// Runs the fuzz target on one input.
pub fn run(bytes: &[u8]) {
    // The same bytes as a commit of the write-ahead log, which holds the commands on disk.
    let commit = host::storage::inspect::wal_commit_of(bytes.to_vec().into());
    assert!(commit.is_none_or(|commit| commit.bytes() <= bytes.len()));
    let mut script = Script::new(bytes);
    let mut history = History::bootstrapped();
    for _ in 0..STEPS_MAX {
        let Some(step) = script.step(&history.model) else { break };
        match step {
            Step::Clock { wall, elapsed_micros } => {
                (history.wall, history.elapsed_micros) = (wall, elapsed_micros);
            }
            Step::Cut => history.cut(),
            Step::Entry(submissions) => history.entry(submissions),
        }
    }
    history.cut();
}

/// The data for one fuzz run. Holds two replicas of the state, the reference model, and all
/// proposals made so far.
struct History {
    here: State,
    /// A second copy of the replicated state. Each log entry is encoded and decoded before it is
    /// applied to the second replica, which tests serialization. The fuzz input can restart this
    /// replica from a snapshot (`Step::Cut`).
    there: State,
    model: Model,
    uniqueness: Uniqueness,
    index: u64,
    wall: WallTime,
    elapsed_micros: u64,
    asked: Vec<Proposal>,
    traces: bool,
}

impl History {
    fn bootstrapped() -> Self {
        let mut history = Self {
            here: State::new(),
            there: State::new(),
            model: Model::default(),
            uniqueness: Uniqueness::default(),
            index: 0,
            wall: WallTime::from_unix_secs(1_790_000_000),
            elapsed_micros: 0,
            asked: Vec::new(),
            traces: std::env::var_os("TERN_TRACE").is_some(),
        };
        history.entry(vec![Submission::New(script::bootstrap())]);
        history
    }

    fn proposal(&mut self, submission: Submission) -> Option<Proposal> {
        if self.asked.len() >= PROPOSALS_MAX {
            return None;
        }
        let proposal = match submission {
            Submission::New(command) => {
                let mut request = [0; 16];
                let number = u64::try_from(self.asked.len()).expect("few");
                request[..8].copy_from_slice(&number.to_be_bytes());
                Proposal::new(mac::RequestId(request), command)
            }
            Submission::Again(back) => self.asked.iter().rev().nth(back)?.clone(),
        };
        self.asked.push(proposal.clone());
        Some(proposal)
    }

    /// Builds the next log entry and applies it to the two replicas and the reference model.
    fn entry(&mut self, submissions: Vec<Submission>) {
        let proposals =
            submissions.into_iter().filter_map(|submission| self.proposal(submission)).collect();
        let elapsed_micros = core::mem::replace(&mut self.elapsed_micros, SECOND_MICROS);
        let entry = Entry { wall: self.wall, elapsed_micros, proposals };
        let copy = read_back(&entry);
        // Skip some log indexes, because a real Raft log also contains entries without commands.
        self.index += 1 + self.index % 2;
        if self.is_beyond_us(&entry) {
            return;
        }
        let before = self.here.clone();
        let applied = self.here.apply(self.index, &entry).expect("an entry that we know");
        let twin = self.there.apply(self.index, &copy).expect("an entry that we know");
        assert_eq!(applied, twin, "two replicas, two outcomes");
        self.model.begin(&entry);
        self.model.pause_warnings =
            applied.events.iter().filter_map(check::pause_warning).collect();
        assert_eq!(applied.replies.len(), entry.proposals.len());
        for (proposal, (request, reply)) in entry.proposals.iter().zip(&applied.replies) {
            assert_eq!(proposal.request, *request);
            if self.traces {
                println!("{} {:?}\n  {reply:?}", self.index, proposal.command);
            }
            let wanted = self.model.decide(proposal, reply);
            assert_eq!(textless(reply), textless(&wanted), "to {proposal:?}");
            if let Some(first) = self.model.answer(proposal.request) {
                assert_eq!(textless(reply), *first, "asked again: {proposal:?}");
            }
            self.uniqueness.note(proposal, reply, &self.model);
        }
        for (request, _) in &applied.replies {
            assert_eq!(self.here.recorded_reply(*request), self.model.answer(*request));
        }
        self.check_events(&applied);
        self.here.assert_consistent();
        check::same(&self.model, &self.here);
        check::changes_are_named(&before, &self.here, &applied.changes);
        if let ([_], [(_, reply)]) = (&entry.proposals[..], &applied.replies[..])
            && changes_nothing(reply)
        {
            check::untouched(&before, &self.here);
            assert!(applied.events.is_empty(), "an event, but no change: {reply:?}");
            let ended = |change: &Change| matches!(change, Change::ClientEnded { .. });
            assert!(applied.changes.iter().all(ended), "reported, not made: {reply:?}");
        }
    }

    /// Returns whether the log entry requires a newer feature level than this binary supports. This
    /// method also asserts that a too-new entry is rejected and leaves the state unchanged.
    fn is_beyond_us(&mut self, entry: &Entry) -> bool {
        let levels = entry.proposals.iter().filter_map(|proposal| match proposal.command {
            Command::RaiseFeatureLevel(level) => Some(level),
            _ => None,
        });
        let Some(wanted) = levels.max().filter(|level| *level > FEATURE_LEVEL) else {
            return false;
        };
        let before = self.here.state_hash();
        let refused = self.here.apply(self.index, entry);
        assert_eq!(refused, Err(ApplyError::FeatureLevel { wanted }));
        assert_eq!(self.here.state_hash(), before, "a refused entry left something behind");
        true
    }

    fn check_events(&mut self, applied: &Applied) {
        let seen: Vec<_> = applied.events.iter().map(check::plain).collect();
        assert_eq!(seen, self.model.events, "events");
        for record in &applied.events {
            let bytes = encode_event_record(record);
            assert_eq!(decode_event_record(&bytes).as_ref(), Ok(record));
            self.uniqueness.note_event(record, &self.here);
        }
        self.uniqueness.note_dropped(&self.here, applied.drop_below);
    }

    /// Simulates a restart by rebuilding one of the two state replicas from a snapshot. Checks that
    /// the two replicas are equal after the restart.
    fn cut(&mut self) {
        let pieces: Vec<Vec<u8>> = self.here.snapshot().collect();
        assert!(self.there.snapshot().eq(pieces.iter().cloned()), "replicas differ");
        let mut builder = SnapshotBuilder::new();
        for piece in &pieces {
            builder.feed(piece).expect("our own snapshot");
        }
        self.there = builder.finish().expect("our own snapshot");
        assert!(self.there.snapshot().eq(pieces), "a snapshot of a snapshot differs");
        assert_eq!(self.there.state_hash(), self.here.state_hash());
        assert_eq!(self.there.event_hash(), self.here.event_hash());
        check::same(&self.model, &self.there);
        let applied = self.there.applied_index();
        let late = Entry { wall: self.wall, elapsed_micros: 0, proposals: vec![] };
        let refused = self.there.apply(applied, &late);
        assert_eq!(refused, Err(ApplyError::NotAbove { index: applied, applied }));
    }
}

/// Encodes a log entry and decodes it again, as if the entry had been sent to another node.
fn read_back(entry: &Entry) -> Entry {
    let bytes = encode_entry(entry).expect("far below the bound");
    let copy = decode_entry(&bytes).expect("our own bytes");
    assert_eq!(copy, *entry);
    assert_eq!(encode_entry(&copy).as_ref(), Ok(&bytes));
    let proposals: usize = entry.proposals.iter().map(proposal_size).sum();
    assert!((proposals..proposals + 32).contains(&bytes.len()), "{proposals} in {}", bytes.len());
    copy
}

/// Returns whether this reply means that the command left the state unchanged.
fn changes_nothing(reply: &Reply) -> bool {
    use mac::{JoinReply as J, PlanReply as P, UplinkReply as U};
    match reply {
        Reply::Refused(_) | Reply::Plan(P::Gone) => true,
        Reply::Uplink(verdict) => !matches!(verdict, U::Accepted { .. } | U::Conflict),
        Reply::Join(verdict) => !matches!(verdict, J::Accepted { .. }),
        Reply::Plan(P::Planned { .. })
        | Reply::Done
        | Reply::FCnt(_)
        | Reply::Local(_)
        | Reply::Admitted(_)
        | Reply::ClientSession { .. } => false,
    }
}

/// Returns a copy of the reply without its error message. The reference model does not predict
/// error messages, so they cannot be compared.
fn textless(reply: &Reply) -> Reply {
    let Reply::Refused(refusal) = reply else { return reply.clone() };
    Reply::Refused(refusal.without_words())
}
