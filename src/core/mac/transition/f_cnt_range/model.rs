//! Uses a model checker to verify that no downlink frame counter is ever sent twice. The model
//! checker tries every order of events in a small cluster. Frame counters are reserved by the
//! production code in [`crate::transition::range`], not by a simplified copy.
//!
//! The model has three nodes and one replicated log. Proposals can be committed in any order, and
//! some might never be committed. In the model, a node can apply log entries late or not at all.
//! The model simulates a paused, disconnected or slow node by not letting it apply log entries. As
//! in production, a lagging node keeps using the downlink frame counters that were reserved for it
//! earlier. A restart erases a node's in-memory record of which frame counter to use next. Two
//! things survive a restart: the node's copy of the replicated state, and its on-disk record of the
//! frame counters it has used. After a restart, the node proposes a log entry that invalidates its
//! reserved downlink frame counters. Until the node applies that invalidation, it is allowed to use
//! the rest of its reserved counters. The node's on-disk record tells it which frame counter to use
//! next.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use stateright::{Checker, Expectation, HasDiscoveries, Model, Property};

use crate::fixtures::{profile, session};
use crate::transition::{reserve_range, void_ranges};
use crate::{DeviceSession, DownlinkCounter, FCntRange, NodeId};

type ReserveFn = fn(&mut DownlinkCounter, NodeId, Option<u32>, u32) -> Option<FCntRange>;
type VoidFn = fn(&mut DownlinkCounter, NodeId);

/// The modelled cluster, and the limits of the model checker's search.
struct Cluster {
    reserve: ReserveFn,
    voiding: VoidFn,
    /// Whether a node persists a downlink frame counter to disk before sending the frame.
    is_written_first: bool,
    requests: u8,
    starts: u8,
    frames: u8,
}

const TWICE: &str = "no frame counter leaves twice";

/// Number of downlink frame counters in each new reservation.
const LENGTH: u32 = 2;

impl Cluster {
    const fn real() -> Self {
        Self {
            reserve: reserve_range,
            voiding: void_by_session,
            is_written_first: true,
            requests: 3,
            starts: 1,
            frames: 3,
        }
    }
}

fn void_by_session(counter: &mut DownlinkCounter, node: NodeId) {
    static BASE: OnceLock<DeviceSession> = OnceLock::new();
    let mut whole = BASE.get_or_init(|| session(&profile("EU868"))).clone();
    whole.n_f_cnt_down = *counter;
    void_ranges(&mut whole, node);
    *counter = whole.n_f_cnt_down;
}

/// The operation that a node proposes to the cluster. A node asks the cluster either to reserve
/// frame counters or to invalidate them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Operation {
    Reserve { next_f_cnt: Option<u32> },
    Void,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Proposal {
    node: usize,
    /// The node's boot counter at the time of the proposal. A node that restarts after making a
    /// proposal receives no reply.
    start: u8,
    operation: Operation,
}

/// A node's current position in its reserved range of downlink frame counters. After a restart, a
/// node reads the next counter from the simulated disk, and the upper bound (`hi`) from the
/// replicated state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct LocalRange {
    owner_epoch: u32,
    next: u32,
    hi: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Node {
    start: u8,
    has_announced_start: bool,
    applied: usize,
    counter: DownlinkCounter,
    memory: Option<LocalRange>,
    disk: Option<LocalRange>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct World {
    air: Vec<Proposal>,
    log: Vec<Proposal>,
    nodes: [Node; 3],
    requests: u8,
    starts: u8,
    frames: u8,
    /// The downlinks sent so far, keyed by frame counter. Each entry records which node sent the
    /// downlink, and which reserved range (`owner_epoch`) the counter came from.
    sent: BTreeMap<u32, (usize, u32)>,
    wrong: Violations,
}

/// The safety violations that have occurred in the modelled cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Violations {
    twice: bool,
    fell: bool,
    unreserved: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// A node asks the cluster to reserve downlink frame counters.
    Request(usize),
    /// The cluster commits a proposal.
    Commit(usize),
    /// In this step, a node applies a batch of log entries. The batch ends with the first unapplied
    /// entry that the node itself proposed. Applying log entries one at a time would make the model
    /// checker explore more states without finding more bugs. In this model, a node gets new frame
    /// counters only by requesting them, so it normally ignores other nodes' log entries. Other
    /// nodes' entries matter only after a restart, when the node checks the replicated state to see
    /// who holds the newest counters.
    Apply(usize),
    /// In this step, a node records a frame counter on disk as used, and then sends a downlink with
    /// that counter.
    Send(usize),
    /// A node restarts. The `amid` flag is true if the node crashed partway through a
    /// [`Step::Send`]. `behind`: true if the node boots without first catching up on the replicated
    /// log.
    Start { at: usize, amid: bool, behind: bool },
}

impl Node {
    /// Returns the range of downlink frame counters that a node can keep using after a restart. A
    /// restarted node proposes a log entry that invalidates its old frame counters, and can use
    /// them until it applies that entry. The node's on-disk record shows which of these frame
    /// counters were used before the restart.
    fn recover(&self, me: NodeId) -> Option<LocalRange> {
        let range = self.counter.range.filter(|range| range.owner == me)?;
        let disk = self.disk.filter(|disk| disk.owner_epoch >= range.owner_epoch);
        if disk.is_some_and(|disk| disk.owner_epoch > range.owner_epoch) {
            return None;
        }
        let next = disk.map_or(range.lo, |disk| disk.next.max(range.lo));
        Some(LocalRange { owner_epoch: range.owner_epoch, next, hi: range.hi })
    }

    /// Starts using a range of downlink frame counters that the cluster has reserved for this node.
    /// The rules are the same as in the production code.
    fn adopt(&mut self, requested: Option<u32>, range: FCntRange) {
        let FCntRange { owner_epoch, lo, hi, .. } = range;
        self.memory = match self.memory {
            Some(current) if current.owner_epoch > owner_epoch => return,
            Some(current) if current.owner_epoch == owner_epoch => {
                Some(LocalRange { owner_epoch, next: current.next.max(lo), hi: current.hi.max(hi) })
            }
            None if requested.is_some() => return,
            Some(_) | None => Some(LocalRange { owner_epoch, next: lo, hi }),
        };
    }
}

impl World {
    /// Lets one node apply one entry of the log.
    fn apply(&mut self, cluster: &Cluster, at: usize) {
        let node = &mut self.nodes[at];
        let Proposal { node: by, start, operation } = self.log[node.applied];
        node.applied += 1;
        let is_own = by == at && start == node.start;
        match operation {
            Operation::Void => {
                (cluster.voiding)(&mut node.counter, node_id(by));
                if is_own {
                    node.memory = None;
                }
            }
            Operation::Reserve { next_f_cnt } => {
                let range = (cluster.reserve)(&mut node.counter, node_id(by), next_f_cnt, LENGTH);
                if let (Some(range), true) = (range, is_own) {
                    node.adopt(next_f_cnt, range);
                }
            }
        }
    }

    /// Returns how many log entries a node will have applied after its next `Step::Apply`. `at` is
    /// the node's index. Each `Step::Apply` applies log entries until it has applied one that the
    /// node itself proposed.
    fn next_own(&self, at: usize) -> Option<usize> {
        let first = self.nodes[at].applied;
        let rest = self.log.iter().skip(first);
        rest.clone().position(|entry| entry.node == at).map(|more| first + more + 1)
    }

    fn propose(&mut self, at: usize, operation: Operation) {
        self.nodes[at].has_announced_start = true;
        self.air.push(Proposal { node: at, start: self.nodes[at].start, operation });
        self.air.sort_unstable();
    }

    /// Makes a node send a downlink with the next frame counter from its reserved range.
    /// `is_written`: whether the node records on disk that the counter has been used. `has_left`:
    /// whether the downlink is actually transmitted. Pass false to simulate a crash just before the
    /// transmission.
    fn send(&mut self, at: usize, is_written: bool, has_left: bool) -> Option<()> {
        let node = &mut self.nodes[at];
        let drawn = node.memory.filter(|next_f_cnt| next_f_cnt.next < next_f_cnt.hi)?;
        let used = LocalRange { next: drawn.next + 1, ..drawn };
        node.memory = Some(used);
        if is_written {
            node.disk = Some(used);
        }
        self.frames += 1;
        if has_left {
            let (f_cnt, owner) = (drawn.next, (at, drawn.owner_epoch));
            let same = self.sent.iter().filter(|(_, whose)| **whose == owner);
            self.wrong.fell |= same.max().is_some_and(|(last, _)| f_cnt <= *last);
            self.wrong.unreserved |= f_cnt >= node.counter.next;
            self.wrong.twice |= self.sent.insert(f_cnt, owner).is_some();
        }
        Some(())
    }

    /// Returns true if one node has sent a downlink from a newer counter range while another node
    /// can still use an older range.
    fn is_overtaken_and_able(&self) -> bool {
        let newest = self.sent.values().map(|(_, epoch)| *epoch).max().unwrap_or(0);
        let memory = |node: &Node| node.memory.filter(|next_f_cnt| next_f_cnt.next < next_f_cnt.hi);
        self.nodes.iter().filter_map(memory).any(|next_f_cnt| next_f_cnt.owner_epoch < newest)
    }

    /// Returns true if a restarted node still holds usable frame counters that were reserved before
    /// its restart. The node can use the old counters until it applies the log entry that announces
    /// its restart.
    fn is_started_and_able(&self) -> bool {
        self.nodes.iter().enumerate().any(|(at, node)| {
            let void = Proposal { node: at, start: node.start, operation: Operation::Void };
            let is_void = self.log.iter().take(node.applied).any(|entry| *entry == void);
            let able = node.memory.is_some_and(|next_f_cnt| next_f_cnt.next < next_f_cnt.hi);
            node.start > 0 && !is_void && able
        })
    }

    /// Returns true if responsibility for the device has moved from one node to another. Always
    /// returns false if the log contains an entry for a node restart.
    fn is_taken_over(&self) -> bool {
        let is_void = self.log.iter().any(|entry| entry.operation == Operation::Void);
        let is_other =
            |at: usize| self.log.iter().take(self.nodes[at].applied).any(|e| e.node != at);
        let holds = |(at, node): (usize, &Node)| {
            node.counter.range.is_some_and(|range| range.owner == node_id(at)) && is_other(at)
        };
        !is_void && self.nodes.iter().enumerate().any(holds)
    }

    /// Returns whether the cluster has extended an existing range of downlink frame counters. Each
    /// new range of frame counters has the size `LENGTH`. If more than `LENGTH` counters per range
    /// have been reserved, some range must therefore have been extended.
    fn is_extended(&self) -> bool {
        let counters = self.nodes.iter().map(|node| node.counter);
        counters.into_iter().any(|counter| counter.next > counter.owner_epoch * LENGTH)
    }
}

fn node_id(at: usize) -> NodeId {
    NodeId(at as u64 + 1)
}

impl Model for Cluster {
    type State = World;
    type Action = Step;

    fn init_states(&self) -> Vec<World> {
        vec![World::default()]
    }

    fn actions(&self, world: &World, steps: &mut Vec<Step>) {
        steps.extend((0..world.air.len()).map(Step::Commit));
        for (at, node) in world.nodes.iter().enumerate() {
            if world.next_own(at).is_some() {
                steps.push(Step::Apply(at));
            }
            let can_send = world.frames < self.frames
                && node.memory.is_some_and(|next_f_cnt| next_f_cnt.next < next_f_cnt.hi);
            if can_send {
                steps.push(Step::Send(at));
            }
            // The nodes are interchangeable, so it does not matter which node proposes first. To
            // shrink the state space, node n is allowed to make its first proposal only after node
            // n-1 has made one.
            if at > 0 && !world.nodes[at - 1].has_announced_start {
                break;
            }
            if world.requests < self.requests {
                steps.push(Step::Request(at));
            }
            if world.starts < self.starts && node.has_announced_start {
                for behind in [false, true] {
                    steps.push(Step::Start { at, amid: false, behind });
                    if can_send {
                        steps.push(Step::Start { at, amid: true, behind });
                    }
                }
            }
        }
    }

    fn next_state(&self, last: &World, step: Step) -> Option<World> {
        let mut world = last.clone();
        match step {
            Step::Request(at) => {
                let next_f_cnt = world.nodes[at].memory.map(|next_f_cnt| next_f_cnt.next);
                world.requests += 1;
                world.propose(at, Operation::Reserve { next_f_cnt });
            }
            Step::Commit(which) => {
                let proposal = world.air.remove(which);
                world.log.push(proposal);
            }
            Step::Apply(at) => {
                let until = world.next_own(at)?;
                while world.nodes[at].applied < until {
                    world.apply(self, at);
                }
            }
            Step::Send(at) => world.send(at, true, true)?,
            Step::Start { at, amid, behind } => {
                if amid {
                    world.send(at, self.is_written_first, !self.is_written_first)?;
                }
                world.starts += 1;
                world.nodes[at].start += 1;
                while !behind && world.nodes[at].applied < world.log.len() {
                    world.apply(self, at);
                }
                world.nodes[at].memory = world.nodes[at].recover(node_id(at));
                world.propose(at, Operation::Void);
            }
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(TWICE, |_, world: &World| !world.wrong.twice),
            Property::always("counters of an epoch rise", |_, world: &World| !world.wrong.fell),
            Property::always("what leaves was reserved", |_, world: &World| {
                !world.wrong.unreserved
            }),
            Property::sometimes("take-over", |_, world: &World| world.is_taken_over()),
            Property::sometimes("extension", |_, world: &World| world.is_extended()),
            Property::sometimes("an old owner goes on", |_, world: &World| {
                world.is_overtaken_and_able()
            }),
            Property::sometimes("a start without the log goes on", |_, world: &World| {
                world.is_started_and_able()
            }),
        ]
    }
}

/// Runs the model checker and returns the names of the violated properties. The search stops at the
/// first violation, so the list might be incomplete.
fn failures(cluster: Cluster) -> Vec<&'static str> {
    let checker = cluster.checker().threads(2).finish_when(HasDiscoveries::AnyFailures);
    let checker = checker.spawn_bfs().join();
    let properties = checker.model().properties();
    let never = properties.iter().filter(|one| one.expectation == Expectation::Always);
    never.map(|one| one.name).filter(|name| checker.discovery(name).is_some()).collect()
}

#[test]
fn no_order_of_events_makes_a_counter_leave_twice() {
    let many_starts = Cluster { starts: 2, ..Cluster::real() };
    let many_ranges = Cluster { requests: 4, ..Cluster::real() };
    for cluster in [many_starts, many_ranges] {
        cluster.checker().threads(2).spawn_bfs().join().assert_properties();
    }
}

#[test]
fn a_range_that_is_given_back_at_a_start_is_used_twice() {
    fn given_back(counter: &mut DownlinkCounter, node: NodeId) {
        if let Some(range) = counter.range.filter(|range| range.owner == node) {
            (counter.next, counter.range) = (range.lo, None);
        }
    }
    let cluster = Cluster { voiding: given_back, ..Cluster::real() };
    assert_eq!(failures(cluster), [TWICE]);
}

#[test]
fn a_counter_written_after_its_frame_has_left_is_used_twice() {
    let cluster = Cluster { is_written_first: false, ..Cluster::real() };
    assert!(failures(cluster).contains(&TWICE));
}

#[test]
fn a_log_that_assigns_a_counter_itself_uses_what_the_owner_uses() {
    fn two_allocators(
        counter: &mut DownlinkCounter,
        owner: NodeId,
        next_f_cnt: Option<u32>,
        length: u32,
    ) -> Option<FCntRange> {
        match counter.range.filter(|current| current.owner != owner) {
            Some(current) => Some(FCntRange { owner, owner_epoch: current.owner_epoch, ..current }),
            None => reserve_range(counter, owner, next_f_cnt, length),
        }
    }
    let cluster = Cluster { reserve: two_allocators, ..Cluster::real() };
    assert_eq!(failures(cluster), [TWICE]);
}

#[test]
fn a_take_over_of_what_the_old_owner_has_left_is_used_twice() {
    fn from_lo(
        counter: &mut DownlinkCounter,
        owner: NodeId,
        next_f_cnt: Option<u32>,
        length: u32,
    ) -> Option<FCntRange> {
        if let Some(current) = counter.range.filter(|current| current.owner != owner) {
            (counter.next, counter.range) = (current.lo, None);
        }
        reserve_range(counter, owner, next_f_cnt, length)
    }
    let cluster = Cluster { reserve: from_lo, ..Cluster::real() };
    assert_eq!(failures(cluster), [TWICE]);
}
