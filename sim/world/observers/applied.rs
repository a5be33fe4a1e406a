//! Observes which entries of the replicated log a node stores and applies.
//!
//! The simulator observes the node's state machine (through the trait [`ApplyObserver`]) and the
//! node's storage. The simulator's observers do not change the node's behaviour.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use host::raft::{Content, Entry};
use host::storage::inspect;
use host::storage::{Meta, Op, StorageError};
use lorawan::{DevEui, FCntKind};
use mac::{AcceptUplink, DeviceSession, FCntRange, FrameId, PlanReply, SessionEpoch, UplinkReply};
use store::integrations::DeliveryStep;
use store::model::Device;
use store::multicast::{ItemEnd, MulticastCommand, NextStep};
use store::{Command, Reply, RequestId, State};

use super::audit::applied_change;
use super::local_downlinks::{ranges_ahead, written_queue};
use crate::marks::Mark;
use crate::node_world::ApplyObserver;
use crate::oracle::{
    Acceptance, AdminStep, DeliveryFact, DeviceFact, Fact, FrameStep, ListedMember, MemberStep,
    MulticastFact, RaftStep, UplinkId, deleted_by,
};
use crate::sometimes;
use crate::world::record::Record;

/// Interval, in log entries, at which the simulator hashes a node's replicated state. Hashing reads
/// the whole state, so doing it after every log entry would be too slow.
const STATE_EVERY: u64 = 64;
/// A LinkADRAns with all three bits set.
const LINK_ADR_ACCEPTED: [u8; 2] = [0x03, 0x07];

/// Watches a node as it applies log entries. The same observer is used across restarts of the node.
#[derive(Clone, Debug)]
pub(crate) struct ApplyRecorder {
    node: String,
    record: Record,
}

impl ApplyRecorder {
    pub(crate) fn new(node: &str, record: &Record) -> Self {
        Self { node: node.to_owned(), record: record.clone() }
    }

    fn report(&self, step: RaftStep) {
        self.record.observe(Fact::Raft { node: self.node.clone(), step });
    }

    fn report_state(&self, index: u64, state: &State) {
        state.assert_consistent();
        self.report(RaftStep::State { index, hash: state.state_hash() });
    }

    fn report_members(&self, index: u64, state: &State) {
        let members = state.live_members().map(|(id, member)| {
            let node = member.identity.name.split('@').next().unwrap_or_default().to_owned();
            (id.0, ListedMember { node, status: member.status, boot: member.boot })
        });
        self.record
            .observe(Fact::Members(MemberStep::ListedMember { index, members: members.collect() }));
    }

    fn report_multicast(&self, command: &Command, reply: &Reply, state: &State) {
        if let (Command::Multicast(command), Reply::Done) = (command, reply)
            && let MulticastCommand::Step(id, step) = command.as_ref()
            && step.next == NextStep::End(ItemEnd::Sent)
            && let Some(group) = state.multicast_group(*id)
        {
            let members = state.multicast_members(*id).collect();
            let fact = MulticastFact::Finished(group.mc_addr, step.f_cnt, members);
            self.record.observe(Fact::Multicast(fact));
        }
    }

    fn report_deleted(&self, command: &Command, state: &State) {
        for device in deleted_by(command).into_iter().filter(|one| state.device(*one).is_none()) {
            self.record.observe(Fact::Device(device, DeviceFact::Deleted));
        }
    }

    fn report_refusal(&self, command: &Command, reply: &Reply) {
        if let (Command::WriteLog(log), Reply::Done) = (command, reply)
            && let Some(id) = log.context.get("queue_item_id")
        {
            self.record.observe(Fact::Device(log.dev_eui, DeviceFact::CommandRefused(id.clone())));
        }
    }

    fn report_claim(&self, command: &Command, reply: &Reply, state: &State) {
        if let (Command::StepDelivery(id, DeliveryStep::Claim(owner, _)), Reply::Done) =
            (command, reply)
            && state.member_name(*owner).split('@').next() == Some(&self.node)
            && let Some(one) = state.integration(*id)
        {
            let (node, position) = (self.node.clone(), one.progress.next);
            self.record.observe(Fact::Delivery(DeliveryFact::Claimed {
                node,
                integration: *id,
                position,
            }));
        }
    }

    /// Notifies the invariant checkers if the state machine accepted an uplink when it applied
    /// `command`.
    pub(crate) fn report_accepted(&self, command: &Command, reply: &Reply, state: &State) {
        let (
            Command::AcceptUplink(uplink),
            Reply::Uplink(UplinkReply::Accepted { session_epoch, .. }),
        ) = (command, reply)
        else {
            return;
        };
        let Some(device) = state.device(uplink.dev_eui) else { return };
        let mut sessions = device.sessions.iter();
        let session = sessions.find(|session| session.epoch == *session_epoch);
        let is_abp = device.sessions.current().is_some_and(|session| session.abp);
        let newest = |session: &DeviceSession| session.uplink.last;
        let decision = Acceptance {
            uplink: id_of(uplink),
            proposer: uplink.owner.0,
            late: uplink.late,
            is_behind: session.and_then(newest) > Some(uplink.f_cnt),
            has_ended: session.is_none() && !is_abp,
        };
        let (node, step) = (self.node.clone(), FrameStep::Accepted(decision));
        self.record.observe(Fact::Frame { node, step });
    }

    /// Notifies the invariant checkers of any downlink frame counters that were reserved when
    /// `command` was applied.
    pub(crate) fn report_ranges(
        &self,
        index: u64,
        command: &Command,
        reply: &Reply,
        state: &State,
    ) {
        let (dev_eui, epoch, given) = match (command, reply) {
            (
                Command::AcceptUplink(uplink),
                Reply::Uplink(UplinkReply::Accepted { session_epoch, range }),
            ) => (uplink.dev_eui, *session_epoch, [*range, None]),
            (
                Command::PlanDownlink(plan),
                Reply::Plan(PlanReply::Planned { range, a_range, .. }),
            ) => (plan.dev_eui, plan.session_epoch, [*range, *a_range]),
            _ => return self.report_ahead(index, command, state),
        };
        let Some(device) = state.device(dev_eui) else { return };
        self.report_range(index, (dev_eui, device), epoch, given);
        self.report_ahead(index, command, state);
    }

    fn report_ahead(&self, index: u64, command: &Command, state: &State) {
        for (device, dev_addr, counter, range) in ranges_ahead(command, state) {
            let node = self.node.clone();
            let fact = Fact::FCntsReserved { node, index, device, dev_addr, counter, range };
            self.record.observe(fact);
        }
    }

    /// Tells the invariant checkers that a node has reserved a range of downlink frame
    /// counters. `given` is the range of frame counters that the cluster has reserved for the node.
    /// The same log entry can also make another node responsible for the device's downlinks. The
    /// new node then gets its own range of frame counters. If a log entry reserves two ranges of
    /// frame counters, the function reports both.
    fn report_range(
        &self,
        index: u64,
        (dev_eui, known): (DevEui, &Device),
        epoch: SessionEpoch,
        [given, a_range]: [Option<FCntRange>; 2],
    ) {
        let mut sessions = known.sessions.iter();
        let Some(session) = sessions.find(|session| session.epoch == epoch) else { return };
        let stands = session.n_f_cnt_down.range.filter(|stands| Some(*stands) != given);
        let network = [given, stands].into_iter().flatten().map(|one| (FCntKind::Network, one));
        for (counter, range) in network.chain(a_range.map(|one| (FCntKind::Application, one))) {
            let (node, dev_addr) = (self.node.clone(), session.dev_addr);
            self.record.observe(Fact::FCntsReserved {
                node,
                index,
                device: dev_eui,
                dev_addr,
                counter,
                range,
            });
        }
    }
}

impl ApplyObserver for ApplyRecorder {
    fn applied(&self, entry: &Entry, replies: &[(RequestId, Reply)], state: &State) {
        let Entry { index, term, content } = entry;
        let mut hasher = DefaultHasher::new();
        let command = match content {
            Content::Command(bytes) => Some(bytes.clone()),
            Content::Blank | Content::Members { .. } => None,
        };
        self.record.logs(|all| all.decide(*index, command));
        let decoded = match content {
            Content::Blank => None,
            Content::Command(bytes) => {
                bytes.hash(&mut hasher);
                store::decode_entry(bytes).ok()
            }
            Content::Members { voters, learners } => {
                let sets: [&BTreeSet<u64>; 2] = [voters, learners];
                sets.hash(&mut hasher);
                let (index, voters) = (*index, voters.clone());
                self.record.observe(Fact::Members(MemberStep::Voters { index, voters }));
                None
            }
        };
        self.report(RaftStep::Applied { index: *index, term: *term, hash: hasher.finish() });
        let proposals = decoded.iter().flat_map(|entry| &entry.proposals);
        for (proposal, (_, reply)) in proposals.zip(replies) {
            self.report_accepted(&proposal.command, reply, state);
            self.report_ranges(*index, &proposal.command, reply, state);
            self.report_claim(&proposal.command, reply, state);
            self.report_multicast(&proposal.command, reply, state);
            self.report_deleted(&proposal.command, state);
            self.report_refusal(&proposal.command, reply);
            if let Some(change) = applied_change(&self.node, proposal, reply, state) {
                self.record.observe(Fact::Admin(AdminStep::Applied(change)));
            }
            if let Command::Boot { .. }
            | Command::SetMemberStatus { .. }
            | Command::RemoveMember { .. } = proposal.command
            {
                self.report_members(*index, state);
            }
        }
        if decoded.is_some() && index.is_multiple_of(STATE_EVERY) {
            self.report_state(*index, state);
        }
    }

    fn restored(&self, state: &State) {
        self.record.start_with(&self.node, state);
        self.report(RaftStep::Restored(state.applied_index()));
        self.report_state(state.applied_index(), state);
    }
}

fn id_of(uplink: &AcceptUplink) -> UplinkId {
    UplinkId { device: uplink.dev_eui, f_cnt: uplink.f_cnt, payload: uplink.data.clone() }
}

/// Notifies the invariant checkers when a node buffers an uncommitted uplink on its disk, or
/// deletes a buffered uplink.
pub(crate) fn written_frame(node: &str, record: &Record, op: &Op) {
    if let Op::PutLocalRecord { key, value } = op
        && let Some(local) = ::node::buffered_join(key, value)
    {
        return written_join(node, record, local.a_range, local.join);
    }
    if let Op::PutLocalRecord { key, value } = op
        && let Some(queue) = ::node::buffered_queue(key, value)
    {
        record.note_kept_messages(node, key, !queue.messages.is_empty());
        return written_queue(node, record, queue);
    }
    if let Op::DropLocalRecord { key } = op {
        record.note_kept_messages(node, key, false);
    }
    let (text, step) = if let Op::PutLocalRecord { key, value } = op
        && let Some((Some(primary), uplink)) = ::node::buffered_uplinks(key, value).next()
    {
        let takes_mask = uplink.mac_commands.starts_with(&LINK_ADR_ACCEPTED);
        sometimes!(record, Mark::LocalMaskTaken, takes_mask && uplink.session_epoch.is_local());
        let (name, primary) = (FrameId::of(&uplink), primary.0);
        let text = format!("keeps up {} of {}", uplink.f_cnt, uplink.dev_eui);
        (text, FrameStep::Buffered { name, uplink: id_of(&uplink), primary })
    } else if let Op::DropLocalRecord { key } = op
        && let Some(name) = ::node::buffered_name(key)
    {
        (
            format!("no longer keeps up {} of {}", name.f_cnt, name.dev_eui),
            FrameStep::Forgotten(name),
        )
    } else {
        return;
    };
    record.fact(node, &text, Fact::Frame { node: node.to_owned(), step });
}

/// Reports a local join, and the frame counters that its node may use without a reservation.
fn written_join(node: &str, record: &Record, a_range: Option<FCntRange>, join: mac::AcceptJoin) {
    let (device, dev_addr) = (join.dev_eui, join.dev_addr);
    record.observe(Fact::FCntsReserved {
        node: node.to_owned(),
        index: 0,
        device,
        dev_addr,
        counter: FCntKind::Network,
        range: FCntRange::of_local_join(join.owner),
    });
    if let Some(range) = a_range {
        let (node, counter) = (node.to_owned(), FCntKind::Application);
        record.observe(Fact::FCntsReserved { node, index: 0, device, dev_addr, counter, range });
    }
    let text = format!("keeps join {} of {device} as {dev_addr}", join.dev_nonce.0);
    let fact = DeviceFact::JoinBuffered(node.to_owned(), Box::new(join));
    record.fact(node, &text, Fact::Device(device, fact));
}

/// Notifies the invariant checkers of a node's disk write. Only writes of the Raft log, the Raft
/// vote, snapshots and buffered uplinks are reported.
pub(crate) fn written(node: &str, record: &Record, op: &Op) {
    written_frame(node, record, op);
    match step_of(op) {
        Ok(Some(step)) => record.observe(Fact::Raft { node: node.to_owned(), step }),
        Ok(None) => {}
        Err(error) => record.violate("audit", format!("{node}: unreadable write: {error}")),
    }
}

/// Reports that a node could not persist its Raft vote, because the disk rejected the write.
pub(crate) fn refused(node: &str, record: &Record, op: &Op) {
    if let Op::PutMeta { key: Meta::Vote, .. } = op {
        record.observe(Fact::Raft { node: node.to_owned(), step: RaftStep::Unvoted });
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the rest is not about the log")]
fn step_of(op: &Op) -> Result<Option<RaftStep>, StorageError> {
    Ok(Some(match op {
        Op::PutLog { index, record, .. } => {
            let mut hasher = DefaultHasher::new();
            record.hash(&mut hasher);
            let (index, term) = (*index, inspect::term_of(*index, record)?);
            RaftStep::Stored { index, term, hash: hasher.finish() }
        }
        Op::TruncateLogFrom { index } => RaftStep::Cut(*index),
        Op::PurgeLogThrough { index, .. } => RaftStep::Purged(*index),
        Op::PutMeta { key: Meta::Vote, value } => {
            let inspect::Vote { term, leader, elected } = inspect::vote_of(value)?;
            RaftStep::Voted { term, leader, elected }
        }
        Op::PutMeta { key: Meta::Snapshot, value } => match inspect::snapshot_index_of(value)? {
            Some(reach) => RaftStep::Snapshot(reach),
            None => return Ok(None),
        },
        _ => return Ok(None),
    }))
}
