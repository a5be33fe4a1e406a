//! Takes a join that was answered without a quorum to the disk, to the members that this node
//! reaches, and in the end to the log.
//!
//! The other members need the session to verify its uplinks. They also propose the join, so that it
//! outlives the node that has answered it.

use std::collections::BTreeSet;

use clock::{Instant, Now};
use mac::{AcceptJoin, NodeId};
use secrets::aad_root;
use store::model::LocalJoin;
use store::{Change, Command, Reply};

use super::local_downlinks::edit::flush_at_join;
use super::local_records::LocalRecords;
use super::local_sessions::{JoinId, id_of};
use crate::context::{Advance, Context};
use crate::outbox::{Owner, RETRY_AFTER};
use crate::peers::PeerMessage;
use crate::timers::Timer;

/// So many joins are proposed at a time, which leaves the log room for new frames.
const PROPOSED_MAX: usize = 64;
/// A member that connects gets so many joins at once. Each other one comes with an uplink.
const SHARED_MAX: usize = 256;

/// The writes and proposals of the joins in [`Context::local_sessions`].
#[derive(Debug, Default)]
pub(crate) struct LocalJoins {
    /// The joins whose join-accept waits for the disk.
    unsent: BTreeSet<JoinId>,
}

impl LocalJoins {
    /// Writes a join that this node is about to answer.
    pub(crate) fn buffer(&mut self, cx: &mut Context, records: &LocalRecords, join: AcceptJoin) {
        let Some(device) = cx.state.device(join.dev_eui) else { return };
        let (Some(keys), Some(member)) = (&device.keys, cx.state.member(cx.node)) else { return };
        let has_a_range = join.mac_version.is_1_1() && cx.state.has_local_downlinks(join.dev_eui);
        let local = LocalJoin {
            join,
            after: device.sessions.last_epoch(),
            registered_at: device.created_at,
            boot: member.boot,
            nwk_key: keys.nwk_key.clone(),
            other_key: None,
            a_range: has_a_range.then_some(mac::FCntRange::of_local_join(cx.node)),
        };
        // Two requests of one device that were due at the same moment have got the same JoinNonce.
        if cx.local_sessions.get(id_of(&local)).is_none() {
            self.unsent.insert(id_of(&local));
            records.buffer_join(cx, &local);
            cx.local_sessions.insert(&cx.state, local);
        }
    }

    /// Sends the join-accept of a join that is on disk now.
    pub(crate) fn handle_written(
        &mut self,
        cx: &mut Context,
        records: &LocalRecords,
        now: Now,
        id: JoinId,
    ) {
        let local = self.unsent.take(&id).and_then(|id| cx.local_sessions.get(id));
        let Some(local) = local.cloned() else { return };
        let (mac, devices) = cx.mac_with_view(now);
        if mac.handle_join_buffered(now, &devices, &local.join) {
            cx.metrics.uplinks.count("joined_without_quorum");
            flush_at_join(cx, records, now, local.join.dev_eui);
            cx.peers.broadcast(&PeerMessage::LocalJoin(Box::new(local)));
        } else {
            cx.local_sessions.return_nonce(local.join.dev_eui, local.join.expected_join_nonce);
            forget(cx, records, id);
        }
    }

    /// Sends the joins to a member that has just connected.
    pub(crate) fn share_all(&self, cx: &mut Context, to: NodeId) {
        let sent = cx.local_sessions.ids().filter(|id| !self.unsent.contains(id));
        for id in sent.take(SHARED_MAX).collect::<Vec<_>>() {
            share(cx, to, id);
        }
    }

    /// Proposes joins while there is a quorum. Those of one device go in the order of their nonces.
    pub(crate) fn propose(&mut self, cx: &mut Context, records: &LocalRecords) {
        let has_joins = !self.unsent.is_empty() || cx.local_sessions.ids().next().is_some();
        if !has_joins || !cx.quorum || cx.timers.is_set(Timer::LocalJoins) {
            return;
        }
        // Their writes have failed, or the log is the faster way by now.
        for id in core::mem::take(&mut self.unsent) {
            forget(cx, records, id);
        }
        let room = PROPOSED_MAX - cx.outbox.count(|owner| matches!(owner, Owner::LocalJoin(_)));
        let due = cx.local_sessions.ids().filter(|id| !cx.outbox.is_open(Owner::LocalJoin(*id)));
        for id in due.take(room).collect::<Vec<_>>() {
            let Some(mut local) = cx.local_sessions.get(id).cloned() else { continue };
            compare_root_key(cx, &mut local);
            cx.propose(Owner::LocalJoin(id), Command::AcceptLocalJoin(Box::new(local)));
        }
    }
}

/// Call this when the log has refused a join.
pub(crate) fn pause(cx: &mut Context, now: Instant) {
    cx.timers.set(Timer::LocalJoins, now + RETRY_AFTER);
}

/// Forgets the joins that the log has taken, and keeps the others in step with the state.
pub(crate) fn follow(cx: &mut Context, records: &LocalRecords, advance: Advance<'_>) {
    let Advance::Entry { entry, applied } = advance else {
        return cx.local_sessions.refresh(&cx.state, None);
    };
    for change in &applied.changes {
        if let Change::Device(dev_eui) = change {
            cx.local_sessions.refresh(&cx.state, Some(*dev_eui));
        }
    }
    for (proposal, (_, reply)) in entry.proposals.iter().zip(&applied.replies) {
        match (&proposal.command, reply) {
            (Command::Boot { node, .. }, _) if *node == cx.node => {
                cx.local_sessions.refresh(&cx.state, None);
            }
            (Command::AcceptLocalJoin(local), Reply::Done) => forget(cx, records, id_of(local)),
            _ => {}
        }
    }
}

/// Sends a member the join of a session, if the log does not have that session yet.
pub(crate) fn share(cx: &mut Context, to: NodeId, id: JoinId) {
    if let Some(local) = cx.local_sessions.get(id) {
        cx.peers.send(to, PeerMessage::LocalJoin(Box::new(local.clone())));
    }
}

/// Keeps a join that another member has sent.
pub(crate) fn handle_shared(cx: &mut Context, records: &LocalRecords, now: Now, local: LocalJoin) {
    let (dev_eui, epoch) = id_of(&local);
    let is_committed =
        cx.state.device(dev_eui).is_some_and(|one| one.sessions.has_local_join(epoch));
    if is_committed || cx.local_sessions.get((dev_eui, epoch)).is_some() {
        return;
    }
    records.buffer_join(cx, &local);
    cx.local_sessions.insert(&cx.state, local);
    super::inbox::sessions::handle_local_join(cx, now, (dev_eui, epoch));
}

fn forget(cx: &mut Context, records: &LocalRecords, id: JoinId) {
    if cx.local_sessions.remove(id) {
        records.forget_join(cx, id);
    }
}

/// Tells the log whether the device still has the root key of the join. An import may have written
/// the same key again, which changes its sealed bytes.
fn compare_root_key(cx: &Context, local: &mut LocalJoin) {
    let dev_eui = local.join.dev_eui;
    let Some(keys) = cx.state.device(dev_eui).and_then(|one| one.keys.as_ref()) else { return };
    let aad = aad_root(dev_eui);
    if cx.vault.open(&aad, &keys.nwk_key) == cx.vault.open(&aad, &local.nwk_key) {
        local.nwk_key = keys.nwk_key.clone();
    } else {
        local.other_key = Some(keys.nwk_key.clone());
    }
}
