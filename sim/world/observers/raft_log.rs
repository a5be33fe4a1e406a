//! Keeps the simulator's own copy of each node's Raft log.
//!
//! By replaying a copied Raft log, the simulator computes the state that a node should have.
//! Whenever a node writes a log entry to its storage, [`WriteRecorder`] adds the entry to the
//! simulator's copy. When a node overwrites a log entry, the simulator truncates its own copy of
//! the node's log at the same index.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::storage::inspect;
use lorawan::{DevAddr, DevEui, FCntKind};
use mac::{FCntRange, JoinReply, PlanReply, SessionEpoch, UplinkReply};
use store::{Command, Event, EventRecord, Id, Proposal, Reply, State};

use super::applied;
use super::item_outcomes::ItemOutcomes;
use super::local_downlinks::ranges_ahead;
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::node_world::WriteObserver;
use crate::oracle::{Fact, Permits, Reading, deleted_by};
use crate::world::record::Record;
use host::storage::Op;

/// Size limit, in bytes, for the simulator's copy of one Raft log. The size of a log is the total
/// size of the commands in its entries. If a log exceeds this size, the simulator cannot check it.
const BYTES_MAX: usize = 128 << 20;
/// An fsync that takes at least this long is recorded as slow. During a slow fsync, a downlink can
/// miss its receive window.
const STALL_MIN: Duration = Duration::from_millis(100);

/// The state from which the Raft log of a recovered cluster starts. When a majority of the nodes is
/// permanently lost, a surviving node bootstraps a new cluster from its own data.
#[derive(Debug)]
struct InitialState {
    cluster: Id,
    /// Index of the last entry in the old cluster's Raft log.
    through: u64,
    state: State,
    /// A summary of the old cluster's accepted uplinks, accepted join-requests and reserved
    /// downlink frame counters. The simulator takes this information from the surviving node's Raft
    /// log.
    permits: Permits,
    forgetful: BTreeSet<DevEui>,
}

/// The simulator's own copy of a Raft log. Maps each log index to the command stored at that index.
/// An entry without a command is stored as `None`.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogCopy {
    beginning: Option<Arc<InitialState>>,
    commands: BTreeMap<u64, Option<Bytes>>,
    bytes: usize,
    overflowed: bool,
    /// What a recovered cluster has permitted beside this log. It counts from the entry that merges
    /// that cluster's devices.
    merged: Permits,
}

/// The simulator's copies of the Raft log: one for each node, and one more with the committed
/// entries.
#[derive(Debug, Default)]
pub(crate) struct LogCopies {
    by_node: BTreeMap<String, LogCopy>,
    decided: LogCopy,
    /// The decisions of a recovered cluster that runs beside the cluster under test.
    recovered: Replay,
}

impl LogCopies {
    /// Records a Raft log entry that a node has written to its disk.
    pub(crate) fn write(&mut self, node: &str, index: u64, command: Option<Bytes>) {
        self.by_node.entry(node.to_owned()).or_default().write(index, command);
    }

    /// Records that a node has applied a Raft log entry, which means that the entry is committed.
    /// If a different entry was recorded at the same index, the new entry replaces it, and all
    /// later entries are deleted. This function does not report the loss of committed entries,
    /// because other checkers do.
    pub(crate) fn decide(&mut self, index: u64, command: Option<Bytes>) {
        if !self.decided.has(index, command.as_ref()) {
            self.decided.write(index, command);
        }
    }

    /// Inspects the replicated state with which a node boots. After a cluster is lost, a surviving
    /// node can create a new cluster from its own data. When the first node of the new cluster
    /// boots, the simulator discards its copies of the old cluster's Raft logs. The simulator also
    /// saves the state with which the first node boots. Every replay of the recovered cluster's
    /// Raft log starts from this saved state.
    pub(crate) fn start(&mut self, node: &str, state: &State) {
        let Some(cluster) = state.cluster().filter(|cluster| cluster.parent.is_some()) else {
            return;
        };
        if self.decided.beginning.as_ref().is_some_and(|known| known.cluster == cluster.id) {
            return;
        }
        let old = self.of(node);
        let last = old.commands.last_key_value().map_or(0, |(index, _)| *index);
        let through = last.max(state.applied_index());
        let (cluster, state) = (cluster.id, state.clone());
        let Replay { permits, forgetful, .. } = old.replay(through).unwrap_or_default();
        let beginning =
            Some(Arc::new(InitialState { cluster, through, state, permits, forgetful }));
        self.by_node.clear();
        self.decided = LogCopy { beginning, ..LogCopy::default() };
    }

    /// Records that a node has lost its Raft log from disk. The simulator discards the log entries
    /// that it has recorded for the node.
    pub(crate) fn lose(&mut self, node: &str) {
        self.by_node.remove(node);
    }

    /// Returns the simulator's copy of one node's Raft log.
    pub(crate) fn of(&self, node: &str) -> LogCopy {
        self.by_node.get(node).cloned().unwrap_or_default()
    }

    /// Returns a Raft log that contains every entry that any node has applied.
    pub(crate) fn decided(&self) -> LogCopy {
        LogCopy { merged: self.recovered.permits.clone(), ..self.decided.clone() }
    }

    /// Records a decision of a recovered cluster that runs beside the cluster under test.
    pub(crate) fn commit_recovered(&mut self, command: &Command, reply: &Reply, state: &State) {
        self.recovered.state = state.clone();
        // The first decision about a device can be the answer to a repeated uplink.
        if let Command::PlanDownlink(plan) = command {
            self.recovered.learn_addresses(plan.dev_eui);
        }
        self.recovered.note(command, reply);
    }
}

/// The result of replaying the simulator's copy of a Raft log.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    /// The state after the last log entry.
    pub(crate) state: State,
    /// A summary of the accepted uplinks, accepted join-requests and reserved downlink frame
    /// counters in the replayed log.
    pub(crate) permits: Permits,
    /// Sequence number of the first event in `events`. The simulator recreates events by replaying
    /// its copy of the Raft log. If the simulator's copy of the log begins with a snapshot, earlier
    /// events cannot be recreated.
    pub(crate) first_event: u64,
    /// All events that the replay produced.
    pub(crate) events: Vec<EventRecord>,
    /// The devices for which the server has deliberately erased its list of used DevNonces. The
    /// commands `FlushDevNonces` and `DeleteDeviceKeys` erase this list, and so does a deletion.
    pub(crate) forgetful: BTreeSet<DevEui>,
    addresses: BTreeMap<(DevEui, SessionEpoch), DevAddr>,
}

impl LogCopy {
    /// Stores an entry at the position `index`, and deletes all later entries.
    ///
    /// * `command`: the command in the entry, if any.
    pub(crate) fn write(&mut self, index: u64, command: Option<Bytes>) {
        let gone = self.commands.split_off(&index);
        self.bytes -= gone.values().flatten().map(Bytes::len).sum::<usize>();
        self.bytes += command.as_ref().map_or(0, Bytes::len);
        self.overflowed |= self.bytes > BYTES_MAX;
        if !self.overflowed {
            self.commands.insert(index, command);
        }
    }

    /// Returns whether the entry at `index` contains this command.
    pub(crate) fn has(&self, index: u64, command: Option<&Bytes>) -> bool {
        self.commands.get(&index).is_some_and(|known| known.as_ref() == command)
    }

    /// Fills in the entries that are missing from this Raft log, up to the index `last`. The
    /// entries are copied from the argument `own`, which is a single node's log.
    ///
    /// Errors: a required entry is missing from both logs.
    pub(crate) fn continued_by(mut self, own: &Self, last: u64) -> Result<Self, String> {
        self.commands.split_off(&(last + 1));
        let before = self.beginning.as_ref().map_or(0, |beginning| beginning.through);
        for index in before + 1..=last {
            if let Entry::Vacant(place) = self.commands.entry(index) {
                let command = own.commands.get(&index);
                let command = command.ok_or_else(|| format!("entry {index} was never seen"))?;
                place.insert(command.clone());
            }
        }
        self.overflowed |= own.overflowed;
        Ok(self)
    }

    /// Applies all entries up to the index `through`, and returns the result.
    ///
    /// Errors: an entry is invalid, or the log has exceeded its maximum size.
    pub(crate) fn replay(&self, through: u64) -> Result<Replay, String> {
        if self.overflowed {
            return Err(format!("more than {} MiB in the log", BYTES_MAX >> 20));
        }
        let mut replay = self.beginning.as_deref().map_or_else(Replay::default, Replay::after);
        let mut items = ItemOutcomes::default();
        for (index, command) in self.commands.range(..=through) {
            let Some(command) = command else { continue };
            let wrong = |why: String| format!("entry {index}: {why}");
            let entry = store::decode_entry(command).map_err(|error| wrong(error.to_string()))?;
            let applied = replay.state.apply(*index, &entry);
            let applied = applied.map_err(|error| wrong(error.to_string()))?;
            for (proposal, (_, reply)) in entry.proposals.iter().zip(&applied.replies) {
                replay.note(&proposal.command, reply);
                items.note_command(&proposal.command, reply, &replay.state);
                if let Command::MergeDevices(devices) = &proposal.command {
                    replay.permits.f_cnts.extend(&self.merged.f_cnts);
                    replay.permits.joins.extend(&self.merged.joins);
                    replay.permits.rejoins.extend(&self.merged.rejoins);
                    devices.iter().for_each(|device| replay.learn_addresses(device.dev_eui));
                }
            }
            for event in applied.events {
                replay.permits.uplinks.extend(reading_of(&event));
                items.note_event(&event);
                replay.events.push(event);
            }
        }
        replay.permits.vanished_items.extend(items.vanished(&replay.state));
        replay.permits.ended_twice.extend(items.ended_twice);
        replay.permits.acknowledged_items.extend(items.acknowledged);
        Ok(replay)
    }
}

impl Replay {
    fn after(beginning: &InitialState) -> Self {
        let InitialState { state, permits, forgetful, .. } = beginning;
        let devices: Vec<DevEui> = state.devices().map(|device| device.dev_eui).collect();
        let mut replay = Self {
            state: state.clone(),
            permits: permits.clone(),
            forgetful: forgetful.clone(),
            first_event: state.next_event(),
            ..Self::default()
        };
        devices.into_iter().for_each(|device| replay.learn_addresses(device));
        replay
    }

    fn note(&mut self, command: &Command, reply: &Reply) {
        if let (Command::AcceptUplink(uplink), Reply::Uplink(UplinkReply::Accepted { .. })) =
            (command, reply)
        {
            self.learn_addresses(uplink.dev_eui);
        } else if let (Command::AcceptJoin(join), Reply::Join(JoinReply::Accepted { .. })) =
            (command, reply)
        {
            let nonces = (join.join_eui, join.dev_eui, join.dev_nonce, join.expected_join_nonce);
            match join.rejoin {
                Some(_) => self.permits.rejoins.insert((join.dev_eui, join.expected_join_nonce)),
                None if join.outside.is_some() => {
                    self.permits.outside_joins.insert((join.join_eui, join.dev_eui, join.dev_nonce))
                }
                None => self.permits.joins.insert(nonces),
            };
            self.learn_addresses(join.dev_eui);
        } else if let Command::AcceptLocalJoin(local) = command {
            self.learn_addresses(local.join.dev_eui);
        } else if let Command::Activate { dev_eui, .. } = command {
            self.learn_addresses(*dev_eui);
        } else if let Command::FlushDevNonces(device) | Command::DeleteDeviceKeys(device) = command
        {
            self.forgetful.insert(*device);
        }
        self.forgetful.extend(deleted_by(command));
        self.note_ranges(command, reply);
        for (device, address, counter, range) in ranges_ahead(command, &self.state) {
            self.permits
                .f_cnts
                .extend((range.lo..range.hi).map(|one| (device, address, counter, one)));
        }
    }

    fn note_ranges(&mut self, command: &Command, reply: &Reply) {
        if let (
            Command::AcceptUplink(uplink),
            Reply::Uplink(UplinkReply::Accepted { session_epoch, range }),
        ) = (command, reply)
        {
            self.range(uplink.dev_eui, *session_epoch, FCntKind::Network, *range);
            self.note_new_owner(uplink.dev_eui, *session_epoch);
        } else if let (
            Command::PlanDownlink(plan),
            Reply::Plan(PlanReply::Planned { range, a_range, .. }),
        ) = (command, reply)
        {
            self.range(plan.dev_eui, plan.session_epoch, FCntKind::Network, *range);
            self.note_new_owner(plan.dev_eui, plan.session_epoch);
            self.range(plan.dev_eui, plan.session_epoch, FCntKind::Application, *a_range);
        }
    }

    /// Records which downlink frame counters are reserved for a device session. The counters are
    /// added to `self.permits`. When a different node takes over responsibility for a device, the
    /// state machine reserves a range of downlink frame counters for that node. The state machine's
    /// reply does not list the newly reserved frame counters, so this function reads them from
    /// `self.state`.
    fn note_new_owner(&mut self, device: DevEui, epoch: SessionEpoch) {
        let Some(known) = self.state.device(device) else { return };
        let session = known.sessions.get(epoch);
        let range = session.and_then(|session| session.n_f_cnt_down.range);
        self.range(device, epoch, FCntKind::Network, range);
    }

    fn learn_addresses(&mut self, device: DevEui) {
        let Some(known) = self.state.device(device) else { return };
        let sessions = known.sessions.iter();
        let addresses = sessions.map(|session| ((device, session.epoch), session.dev_addr));
        self.addresses.extend(addresses);
    }

    fn range(
        &mut self,
        device: DevEui,
        epoch: SessionEpoch,
        counter: FCntKind,
        range: Option<FCntRange>,
    ) {
        let address = self.addresses.get(&(device, epoch));
        let (Some(range), Some(address)) = (range, address) else { return };
        let f_cnts = (range.lo..range.hi).map(|number| (device, *address, counter, number));
        self.permits.f_cnts.extend(f_cnts);
    }
}

/// Returns the identifier and the content of an uplink event, or `None` for any other event.
fn reading_of(event: &EventRecord) -> Option<(String, Reading)> {
    let Event::Up(up) = &event.event else { return None };
    let reading = Reading {
        device: event.device.dev_eui,
        dev_addr: up.dev_addr,
        f_cnt: up.f_cnt,
        f_port: up.f_port,
        payload: up.data.clone(),
    };
    Some((event.id.to_string(), reading))
}

/// Watches one node's storage, and records what the node writes.
#[derive(Clone, Debug)]
pub(crate) struct WriteRecorder {
    node: String,
    record: Record,
}

impl WriteRecorder {
    pub(crate) fn new(node: &str, record: &Record) -> Self {
        Self { node: node.to_owned(), record: record.clone() }
    }
}

impl WriteObserver for WriteRecorder {
    fn logged(&self, index: u64, record: &Bytes) {
        let wrong = |why: String| {
            let text = format!("entry {index} of {} cannot be read: {why}", self.node);
            self.record.violate("audit", text);
        };
        let command = match inspect::command_of(index, record) {
            Ok(command) => command,
            Err(error) => return wrong(error.to_string()),
        };
        self.record.logs(|all| all.write(&self.node, index, command.clone()));
        let Some(command) = command else { return };
        match store::decode_entry(&command) {
            Ok(entry) => {
                let text = format!("log {index}: {}", kinds(&entry.proposals));
                let (node, proposals) = (self.node.clone(), entry.proposals);
                self.record.fact(&self.node, &text, Fact::Logged { node, index, proposals });
            }
            Err(error) => wrong(error.to_string()),
        }
    }

    fn snapshot(&self) {
        self.record.hit(Mark::SnapshotWritten);
    }

    fn writes(&self, op: &Op) {
        applied::written(&self.node, &self.record, op);
    }

    fn refused(&self, op: &Op) {
        applied::refused(&self.node, &self.record, op);
    }

    fn waits(&self, wait: Duration) {
        if wait >= STALL_MIN {
            let text = format!("the disk takes {} ms", wait.as_millis());
            let (node, until) = (self.node.clone(), virtual_now() + wait);
            self.record.fact(&self.node, &text, Fact::Stalled { node, until });
        }
    }
}

/// Returns a summary for the trace: the number of commands of each kind in a log entry.
fn kinds(proposals: &[Proposal]) -> String {
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    for proposal in proposals {
        *counts.entry(kind(&proposal.command)).or_default() += 1;
    }
    let texts: Vec<String> = counts.iter().map(|(kind, n)| format!("{kind} {n}")).collect();
    texts.join(", ")
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the trace is about frames")]
const fn kind(command: &Command) -> &'static str {
    match command {
        Command::Bootstrap { .. } => "found",
        Command::Boot { .. } => "boot",
        Command::AcceptUplink(_) => "uplink",
        Command::AcceptJoin(_) => "join",
        Command::AcceptLocalJoin(_) => "local_join",
        Command::AcceptLocalQueue(_) => "local_queue",
        Command::ReserveRanges(..) => "ranges",
        Command::PlanDownlink(_) => "plan",
        Command::RecordTxAck(_) => "tx_ack",
        Command::Enqueue { .. } => "enqueue",
        Command::CancelItem { .. } => "cancel",
        Command::Multicast(_) => "multicast",
        Command::Fuota(_) => "fuota",
        Command::OpenClientSession { .. }
        | Command::CloseClientSession { .. }
        | Command::Subscribe { .. }
        | Command::AckMessages { .. }
        | Command::AckQos2 { .. }
        | Command::PublishQos2(_)
        | Command::PublishMessage(_) => "client",
        _ => "registry",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(entries: &[(u64, &'static str)]) -> LogCopy {
        let mut log = LogCopy::default();
        for (index, text) in entries {
            let command = (!text.is_empty()).then(|| Bytes::from_static(text.as_bytes()));
            log.write(*index, command);
        }
        log
    }

    #[test]
    fn a_log_is_cut_only_at_its_end() {
        let rewritten = log(&[(1, "a"), (2, "b"), (3, "c"), (2, ""), (3, "d")]);
        let has = |index, text: &'static str| {
            rewritten.has(index, Some(&Bytes::from_static(text.as_bytes())))
        };
        assert!(has(1, "a") && !has(2, "b") && rewritten.has(2, None) && has(3, "d"));
        assert!(!rewritten.has(4, None), "nothing was written there");
    }

    #[test]
    fn what_was_committed_counts_whoever_has_written_something_else() {
        let bytes = |text: &'static str| Some(Bytes::from_static(text.as_bytes()));
        let mut all = LogCopies::default();
        for (node, index, text) in [("n1", 1, "a"), ("n1", 2, "of no majority"), ("n2", 3, "c")] {
            all.write(node, index, bytes(text));
        }
        for (index, command) in [(1, bytes("a")), (2, None), (1, bytes("a"))] {
            all.decide(index, command);
        }
        let whole = all.decided().continued_by(&all.of("n2"), 3).unwrap();
        assert!(whole.has(1, bytes("a").as_ref()) && whole.has(2, None));
        assert!(whole.has(3, bytes("c").as_ref()));
        all.lose("n2");
        assert!(all.decided().continued_by(&all.of("n2"), 3).is_err(), "nobody has the third");
        all.decide(1, bytes("b"));
        assert!(!all.decided().has(2, None), "what stood behind is gone");
    }
}
