//! A linearizability checker. Clients call the API concurrently, but the responses must look as if
//! the server had run the calls one at a time.
//!
//! The checker uses depth-first search to find an order of the API calls that explains every
//! response. The search adds one call at a time, and backtracks at a dead end. If operation A
//! returned before operation B was invoked, A must precede B in the sequential order. Two different
//! orders of the same API calls often leave a resource in the same state. The checker memoizes its
//! search: if the same set of calls leads to the same state again, that branch is skipped. An
//! operation that never received a response might have taken effect at any time after it was
//! invoked, or not at all.
//!
//! Source: Wing and Gong, "Testing and verifying concurrent objects", 1993; Lowe, "Testing for
//! linearizability", 2017.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use super::model::Model;

/// The maximum number of operations that are checked per object. Any further operations are not
/// checked, but one of them might overtake a checked operation that is still in flight. The checker
/// therefore ignores all responses that arrive after the first unchecked operation has started.
pub const OPERATIONS_MAX: usize = 2_000;
/// The maximum number of search steps before the linearizability check gives up. In each step, the
/// checker tests whether one API call could come next in the sequential order.
pub const STEPS_MAX: u64 = 500_000;
/// The maximum number of operations printed in each section of a failure report.
const SHOWN_MAX: usize = 6;

/// An API call together with its response. Each API call reads or changes exactly one resource,
/// such as a device or a downlink queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation<I, O> {
    /// The name of the client that made the API call.
    pub client: String,
    /// The name of the object that the API call targets.
    pub key: String,
    /// The simulated time at which the client sent the request.
    pub call: Duration,
    /// The server's response, or `None` if no response arrived. An operation without a response
    /// might take effect later, or never.
    pub ret: Option<Return<O>>,
    /// The operation that the client requested.
    pub input: I,
}

/// The server's response to an API call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Return<O> {
    /// The simulated time at which the response arrived.
    pub at: Duration,
    /// The content of the response, which can be a success or a rejection.
    pub output: O,
}

impl<I: fmt::Debug, O: fmt::Debug> fmt::Display for Operation<I, O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let call = self.call.as_secs_f64();
        match &self.ret {
            Some(Return { at, output }) => {
                write!(f, "{call:.6}s..{:.6}s ", at.as_secs_f64())?;
                write!(f, "{}: {:?} -> {output:?}", self.client, self.input)
            }
            None => write!(f, "{call:.6}s.. {}: {:?} -> unknown", self.client, self.input),
        }
    }
}

/// The result of a linearizability check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The history is linearizable: running the operations one at a time in some order would
    /// produce all the observed responses.
    Linearizable {
        /// The number of times that the checker evaluated an operation against the reference model.
        steps: u64,
    },
    /// The history is not linearizable: no sequential order of the operations produces the observed
    /// responses.
    Broken(Explanation),
    /// The checker gave up without a verdict, because it reached one of its limits. An inconclusive
    /// check must not be treated as a pass.
    Undecided {
        /// The limit that stopped the check.
        limit: Limit,
        /// Describes how far the checker got in its search for a valid sequence of API calls.
        /// Present only if the check stopped at [`Limit::Steps`].
        so_far: Option<Explanation>,
    },
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Linearizable { .. } => f.write_str("linearizable"),
            Self::Broken(why) => write!(f, "not linearizable: {why}"),
            Self::Undecided { limit, so_far: None } => write!(f, "undecided: {limit}"),
            Self::Undecided { limit, so_far: Some(so_far) } => {
                write!(f, "undecided: {limit}; {so_far}")
            }
        }
    }
}

/// The limit that stopped a linearizability check before it reached a conclusion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Limit {
    /// The check gave up because there were too many possible orderings of the operations. This
    /// variant holds the limit on the number of search steps.
    #[error("{0} questions to the model did not suffice")]
    Steps(u64),
    /// Too many operations were performed on the object, so only the earliest were checked. The
    /// operations that were checked are linearizable. The value is the total number of operations
    /// on the object.
    #[error("{0} operations, of which the first {OPERATIONS_MAX} fit together")]
    Operations(usize),
    /// The simulation accessed more API resources (such as devices) than the checker can track, so
    /// some resources were not checked at all. This variant holds the number of API calls that were
    /// left out of the linearizability check.
    #[error("{0} calls about keys that were not taken down")]
    Keys(usize),
}

/// Diagnostics for a failed or inconclusive linearizability check. The checker tries to put the API
/// calls in an order that explains every response. This type describes the longest valid order that
/// the checker found, and the calls that could not follow it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// The number of operations that received a response.
    pub completed: usize,
    /// The number of responses in the longest valid sequence of API calls that the checker found.
    pub placed: usize,
    /// The last few API calls that the checker managed to put in a valid order, formatted for
    /// display.
    pub last: Vec<String>,
    /// The state that the resource (such as a device) was in when the checker got stuck, formatted
    /// for display.
    pub state: String,
    /// The API calls on which the checker got stuck. Judging by the timestamps, the server could
    /// have run any of these calls next. However, their responses are impossible for a resource in
    /// the state shown in `state`.
    pub stuck: Vec<String>,
}

impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { placed, completed, .. } = self;
        writeln!(f, "the longest order found explains {placed} of {completed} answers")?;
        for line in &self.last {
            writeln!(f, "  fits      {line}")?;
        }
        write!(f, "  leads to  {}", self.state)?;
        for line in &self.stuck {
            write!(f, "\n  cannot be {line}")?;
        }
        Ok(())
    }
}

/// Checks whether `operations` are linearizable, meaning that some sequential order of them
/// produces all the observed responses. `start` is the object's state before the first operation.
pub fn check<M: Model>(start: &M::State, operations: &[Operation<M::Input, M::Output>]) -> Verdict {
    check_within::<M>(start, operations, STEPS_MAX)
}

/// Like [`check`], but gives up after `steps_max` search steps instead of [`STEPS_MAX`].
pub fn check_within<M: Model>(
    start: &M::State,
    operations: &[Operation<M::Input, M::Output>],
    steps_max: u64,
) -> Verdict {
    let mut sorted: Vec<_> = operations.iter().collect();
    sorted.sort_by_key(|operation| operation.call);
    // The checker examines only the first `OPERATIONS_MAX` operations. An unchecked operation might
    // have overtaken a checked operation that was still in flight, and changed its response. To
    // avoid false positives, ignore all responses that arrive after the first unchecked operation
    // has started.
    let end = sorted.get(OPERATIONS_MAX).map(|operation| operation.call);
    sorted.truncate(OPERATIONS_MAX);
    let response = |operation: &Operation<M::Input, M::Output>| {
        operation.ret.as_ref().is_some_and(|ret| end.is_none_or(|end| ret.at < end))
    };
    let (completed, open) = sorted.into_iter().partition(|operation| response(operation));
    let verdict = Search::<M>::new(completed, open, steps_max).run(start);
    if end.is_some() && matches!(verdict, Verdict::Linearizable { .. }) {
        let limit = Limit::Operations(operations.len());
        return Verdict::Undecided { limit, so_far: None };
    }
    verdict
}

/// A bit set that uses little memory when it contains a long unbroken run of integers starting
/// at 0. Two sets with the same members always compare equal, regardless of insertion order.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Bits {
    /// The bitmap is divided into 64-bit words. To save memory, all-ones words at the start of the
    /// bitmap are not stored. This field counts those leading all-ones words. For example,
    /// `full == 2` means that the set contains every integer from 0 to 127.
    full: usize,
    /// The rest of the bitmap, after the leading all-ones words. Bit `i` of `words[0]` represents
    /// the integer `64 * self.full + i`. The last element of `words` is never 0, so that equal sets
    /// have identical representations.
    words: Vec<u64>,
}

impl Bits {
    fn has(&self, number: usize) -> bool {
        let Some(word) = (number / 64).checked_sub(self.full) else { return true };
        self.words.get(word).is_some_and(|word| word >> (number % 64) & 1 == 1)
    }

    fn with(&self, number: usize) -> Self {
        let mut set = self.clone();
        let word = (number / 64).checked_sub(set.full).expect("a number is added once");
        if set.words.len() <= word {
            set.words.resize(word + 1, 0);
        }
        set.words[word] |= 1 << (number % 64);
        while set.words.first() == Some(&u64::MAX) {
            set.words.remove(0);
            set.full += 1;
        }
        set
    }

    fn first_missing(&self) -> usize {
        let ones = self.words.first().map_or(0, |word| word.trailing_ones());
        self.full * 64 + ones as usize
    }
}

/// A reference to an operation, stored as an index into one of two lists. `Completed` holds an
/// index into `Search::completed`, the operations that received a response. `Pending` holds an
/// index into `Search::open`, the operations that never received a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pick {
    Completed(usize),
    Pending(usize),
}

/// The set of API calls that the linearizability search has put in order so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Placed {
    completed: Bits,
    open: Bits,
}

impl Placed {
    fn has(&self, pick: Pick) -> bool {
        match pick {
            Pick::Completed(at) => self.completed.has(at),
            Pick::Pending(at) => self.open.has(at),
        }
    }

    fn with(&self, pick: Pick) -> Self {
        let Self { completed, open } = self;
        match pick {
            Pick::Completed(at) => Self { completed: completed.with(at), open: open.clone() },
            Pick::Pending(at) => Self { completed: completed.clone(), open: open.with(at) },
        }
    }
}

/// An operation that received a response.
struct Completed<'a, M: Model> {
    operation: &'a Operation<M::Input, M::Output>,
    ret: &'a Return<M::Output>,
    /// The request, as simplified by [`Model::simplified`]. Values that cannot affect the
    /// linearizability check are replaced with a placeholder.
    input: M::Input,
}

/// An operation that never received a response.
struct Pending<'a, M: Model> {
    operation: &'a Operation<M::Input, M::Output>,
    /// The request, as simplified by [`Model::simplified`]. Values that cannot affect the
    /// linearizability check are replaced with a placeholder.
    input: M::Input,
    /// The index of the previous identical request in the list of unanswered requests, if there is
    /// one. If two identical requests both went unanswered, the outcome is the same whichever one
    /// the server ran first. The checker therefore assumes that the server ran such duplicates in
    /// the order in which they were sent.
    twin: Option<usize>,
}

/// Records which API calls must precede others, judging by the server's responses. Each operation
/// has a list of the operations that must come before it.
struct Earlier {
    completed: Vec<Vec<Pick>>,
    open: Vec<Vec<Pick>>,
}

fn earlier<M: Model>(
    completed: &[Completed<'_, M>],
    open: &[Pending<'_, M>],
    sequences: &[(M::Input, M::Input)],
) -> Earlier {
    let completed_at =
        completed.iter().enumerate().map(|(at, one)| (&one.input, Pick::Completed(at)));
    let open_at = open.iter().enumerate().map(|(at, one)| (&one.input, Pick::Pending(at)));
    let places: BTreeMap<_, _> = completed_at.chain(open_at).collect();
    let nothing = |operations| vec![Vec::new(); operations];
    let mut earlier = Earlier { completed: nothing(completed.len()), open: nothing(open.len()) };
    for (first, second) in sequences {
        let Some(first) = places.get(first) else { continue };
        match places.get(second) {
            Some(Pick::Completed(at)) => earlier.completed[*at].push(*first),
            Some(Pick::Pending(at)) => earlier.open[*at].push(*first),
            None => {}
        }
    }
    earlier
}

/// A stack frame of the depth-first search. Each stack frame holds the API call that the search has
/// just chosen, and the untried candidates for the next call.
struct Frame<S> {
    pick: Option<Pick>,
    placed: Placed,
    next: std::vec::IntoIter<(Pick, S)>,
}

/// The longest valid sequence of API calls that the search has found so far. Only calls that
/// received a response count towards the length of a sequence.
struct Best<S> {
    picks: Vec<Pick>,
    completed: usize,
    placed: Placed,
    state: S,
}

struct Search<'a, M: Model> {
    /// The operations that received a response, sorted by invocation time.
    completed: Vec<Completed<'a, M>>,
    /// The operations that never received a response, sorted by invocation time.
    open: Vec<Pending<'a, M>>,
    earlier: Earlier,
    /// The memoization table of the depth-first search. Each entry records which API calls have
    /// been applied and which state they produced.
    tried: BTreeSet<(Placed, M::State)>,
    steps: u64,
    steps_max: u64,
}

impl<'a, M: Model> Search<'a, M> {
    fn new(
        completed: Vec<&'a Operation<M::Input, M::Output>>,
        unanswered: Vec<&'a Operation<M::Input, M::Output>>,
        steps_max: u64,
    ) -> Self {
        let answers = completed.iter().map(|one| (&one.input, one.ret.as_ref()));
        let answers = answers.map(|(input, ret)| (input, ret.map(|ret| &ret.output)));
        let open = unanswered.iter().map(|one| (&one.input, None));
        let history: Vec<_> = answers.chain(open).collect();
        let met = M::met(&history);
        let completed = completed.into_iter().filter_map(|operation| {
            let input = M::simplified(&operation.input, &met);
            Some(Completed { operation, ret: operation.ret.as_ref()?, input })
        });
        let completed: Vec<_> = completed.collect();
        let mut open: Vec<Pending<'a, M>> = Vec::new();
        for operation in unanswered {
            let input = M::simplified(&operation.input, &met);
            if M::helps(&input) {
                let twin = open.iter().rposition(|earlier| earlier.input == input);
                open.push(Pending { operation, input, twin });
            }
        }
        let earlier = earlier::<M>(&completed, &open, &M::sequences(&history));
        let tried = BTreeSet::new();
        Self { completed, open, earlier, tried, steps: 0, steps_max }
    }

    fn run(&mut self, start: &M::State) -> Verdict {
        let nothing = Placed::default();
        let mut best =
            Best { picks: Vec::new(), completed: 0, placed: nothing.clone(), state: start.clone() };
        let next = self.next(&nothing, start).into_iter();
        let mut stack = vec![Frame { pick: None, placed: nothing, next }];
        let mut depth = 0;
        while let Some(top) = stack.last_mut() {
            if depth == self.completed.len() {
                return Verdict::Linearizable { steps: self.steps };
            }
            if self.steps > self.steps_max {
                let limit = Limit::Steps(self.steps_max);
                return Verdict::Undecided { limit, so_far: Some(self.explain(&best)) };
            }
            let Some((pick, state)) = top.next.next() else {
                depth -= usize::from(matches!(top.pick, Some(Pick::Completed(_))));
                stack.pop();
                continue;
            };
            let placed = top.placed.with(pick);
            if !self.tried.insert((placed.clone(), state.clone())) {
                continue;
            }
            let next = self.next(&placed, &state).into_iter();
            stack.push(Frame { pick: Some(pick), placed: placed.clone(), next });
            depth += usize::from(matches!(pick, Pick::Completed(_)));
            if depth > best.completed {
                let picks = stack.iter().filter_map(|frame| frame.pick).collect();
                best = Best { picks, completed: depth, placed, state };
            }
        }
        Verdict::Broken(self.explain(&best))
    }

    /// Returns the API calls that the server could have run next, judging only by their timestamps.
    /// Only calls that received a response are considered. If call A returned before call B was
    /// invoked, the search must apply A before B.
    ///
    /// The list is sorted by the time at which each response arrived. The function also returns the
    /// earliest of these arrival times.
    fn ready(&self, placed: &Placed) -> (Vec<usize>, Duration) {
        let mut ready = Vec::new();
        let mut end = Duration::MAX;
        let unplaced = self.completed.iter().enumerate().skip(placed.completed.first_missing());
        for (at, Completed { operation, ret, .. }) in unplaced {
            if operation.call > end {
                break;
            }
            if !placed.completed.has(at) {
                end = end.min(ret.at);
                ready.push(at);
            }
        }
        ready.sort_by_key(|at| self.completed[*at].ret.at);
        (ready, end)
    }

    /// Returns the API calls that the server could have run next, after the calls in `placed`. For
    /// each API call, the list also holds the resource's state after the call. The returned list
    /// starts with the operations that received a response, sorted by response time.
    fn next(&mut self, placed: &Placed, state: &M::State) -> Vec<(Pick, M::State)> {
        let (ready, end) = self.ready(placed);
        let mut next = Vec::new();
        for at in ready {
            if !self.earlier.completed[at].iter().all(|pick| placed.has(*pick)) {
                continue;
            }
            let Completed { ret, input, .. } = &self.completed[at];
            self.steps += 1;
            let Some(after) = M::completed(state, input, &ret.output) else { continue };
            if after == *state && M::does_nothing(&ret.output) {
                // This operation leaves the state unchanged, so it cannot affect the results of
                // other operations. It is therefore safe to put this operation next in the order
                // and skip all other candidates. The documentation of [`Model`] explains why this
                // shortcut is valid.
                return vec![(Pick::Completed(at), after)];
            }
            next.push((Pick::Completed(at), after));
        }
        for (at, open) in self.open.iter().enumerate() {
            if open.operation.call > end {
                break;
            }
            let twin_waits = open.twin.is_some_and(|twin| !placed.open.has(twin));
            let waits = twin_waits || !self.earlier.open[at].iter().all(|pick| placed.has(*pick));
            if waits || placed.open.has(at) {
                continue;
            }
            self.steps += 1;
            let after = M::unanswered(state, &open.input).filter(|after| after != state);
            next.extend(after.map(|after| (Pick::Pending(at), after)));
        }
        next
    }

    fn operation(&self, pick: Pick) -> &'a Operation<M::Input, M::Output> {
        match pick {
            Pick::Completed(at) => self.completed[at].operation,
            Pick::Pending(at) => self.open[at].operation,
        }
    }

    fn explain(&self, best: &Best<M::State>) -> Explanation {
        let last = best.picks.len().saturating_sub(SHOWN_MAX);
        let (ready, _) = self.ready(&best.placed);
        let stuck = ready.into_iter().map(Pick::Completed).take(SHOWN_MAX);
        Explanation {
            completed: self.completed.len(),
            placed: best.completed,
            last: best.picks[last..].iter().map(|pick| self.operation(*pick).to_string()).collect(),
            state: format!("{:?}", best.state),
            stuck: stuck.map(|pick| self.operation(pick).to_string()).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_has_one_form_whatever_the_order() {
        let numbers: Vec<usize> = (0..200).collect();
        let forward = numbers.iter().fold(Bits::default(), |set, at| set.with(*at));
        let backward = numbers.iter().rev().fold(Bits::default(), |set, at| set.with(*at));
        assert_eq!(forward, backward);
        assert_eq!((forward.full, forward.first_missing()), (3, 200));
        assert!(forward.has(0) && forward.has(199) && !forward.has(200));
        let gap = Bits::default().with(70).with(0);
        assert!(gap.has(70) && !gap.has(69) && gap.first_missing() == 1);
    }
}
