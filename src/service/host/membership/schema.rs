//! A member whose schema is in RAM: its storage is in memory, and it is a Raft learner for good.
//!
//! Such a node is empty at each start, so it is admitted as a new member each time, like any node
//! without a log. A change between disk and memory is such a start, too:
//!
//! 1. The log records the operator's wish. A voter then loses its vote and hands over its history.
//! 2. The node stores [`PendingChange::Schema`], drains, and restarts inside its process.
//! 3. It opens the other storage, and is admitted in the place of the member that it was.
//!
//! After a crash the node goes on at step 1 or 3, by whether the file `intent` was written.

use std::collections::BTreeSet;
use std::sync::Arc;

use backend::{ApiError, Unavailable};
use clock::Duration;
use cluster::schema::check_without_vote;
use store::{Command, MemberStatus, NodeId, Reply, RequestId, SchemaCopy, State};

use crate::env::runtime::{AsyncRuntime as _, Runtime, once};
use crate::env::world::{StateFile, World};
use crate::event_loop::message::{Local, StopReason};
use crate::history::hand_over;
use crate::membership::bootstrap::{BootstrapError, intent_of};
use crate::membership::identity::PendingChange;
use crate::peer::Peers;
use crate::peer::message::Response;
use crate::peer::rpc::MemberContext;

/// How often a node in memory checks whether the frames of its former storage are committed.
const SAVED_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The node restarts after this time even if it has not drained, as it would stop.
const DRAIN_MAX: Duration = Duration::from_secs(25);
/// A node serves its API before the leader has marked it as up. A change waits 15 s for that.
const JOIN_CHECKS_MAX: u32 = 150;
const JOIN_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Returns whether a node that has no storage file starts with its storage in memory.
///
/// * `configured`: whether the settings say so. What the node has been told since comes first.
/// * Errors: the node's pending membership change cannot be read.
pub fn starts_in_memory(world: &dyn World, configured: bool) -> Result<bool, BootstrapError> {
    Ok(intent_of(world)?.map_or(configured, |intent| intent.is_in_memory(configured)))
}

/// Tells the member `node` to keep its schema on disk, or in RAM. Returns when the log has the
/// wish, and does nothing if the member has that copy already.
///
/// * Errors: a message that says why the change is refused, or there is no quorum.
pub(crate) async fn set_schema_copy(
    context: &MemberContext,
    peers: &Peers,
    node: NodeId,
    on_disk: bool,
) -> Result<(), ApiError> {
    if !context.read_barrier(peers).await {
        return Err(ApiError::Unavailable(Unavailable::NoQuorum));
    }
    await_join(context, node).await;
    let read = move |state: &State| state.member(node).filter(|member| member.is_live()).cloned();
    let looked = context.with_state(read).await;
    let member = looked.ok_or(ApiError::Unavailable(Unavailable::Starting))?;
    let member = member.ok_or_else(|| ApiError::NotFound(format!("member {}", node.0)))?;
    let (name, place) = (&member.identity.name, if on_disk { "on disc" } else { "in RAM" });
    let refused =
        |why: &str| ApiError::Conflict(format!("{name} cannot keep its schema {place}: {why}"));
    match (member.schema(), on_disk) {
        (SchemaCopy::Disc | SchemaCopy::ToDisc, true)
        | (SchemaCopy::Ram | SchemaCopy::ToRam, false) => return Ok(()),
        // The log refuses it.
        (SchemaCopy::ToDisc | SchemaCopy::ToRam, _) => {}
        (SchemaCopy::Disc | SchemaCopy::Ram, _) => {
            check_change(context, peers, node.0, member.status, on_disk)
                .map_err(|why| refused(&why))?;
        }
    }
    let mut request = [0; 16];
    request.copy_from_slice(&peers.world().seed()[..16]);
    match context.commit(RequestId(request), Command::SetSchemaCopy { node, on_disk }).await {
        Some(Reply::Refused(refusal)) => Err(refused(&refusal.to_string())),
        Some(_) => Ok(()),
        None => Err(ApiError::UnknownOutcome),
    }
}

async fn await_join(context: &MemberContext, node: NodeId) {
    let is_joining = move |state: &State| {
        state.member(node).is_some_and(|member| member.status == MemberStatus::Joining)
    };
    for _ in 0..JOIN_CHECKS_MAX {
        if context.with_state(is_joining).await != Some(true) {
            return;
        }
        Runtime::sleep(JOIN_CHECK_INTERVAL).await;
    }
}

/// Checks what the replicated state does not know: who runs, and who votes.
fn check_change(
    context: &MemberContext,
    peers: &Peers,
    node: u64,
    status: MemberStatus,
    on_disk: bool,
) -> Result<(), String> {
    let own = context.identity.raft_id;
    let running: BTreeSet<u64> = peers.responsive().into_iter().chain([own]).collect();
    if !running.contains(&node) {
        return Err("it does not answer, and must run for the change".to_owned());
    }
    let raft = context.consensus.membership();
    if status != MemberStatus::Up || raft.changing || raft.voters.contains(&node) == on_disk {
        return Err("the members are changing: try again when all are up".to_owned());
    }
    if on_disk {
        return Ok(());
    }
    let is_witness = match peers.statuses().get(&node) {
        Some(link) => link.status.witness,
        None => context.consensus.node_status().witness,
    };
    if is_witness {
        return Err("it is a witness, which does nothing but vote".to_owned());
    }
    check_without_vote(node, &raft.voters, &running).map_err(|why| why.to_string())
}

/// Returns what [`follow`] is to do for the member `own`.
pub(crate) fn due(state: &State, own: NodeId) -> SchemaCopy {
    match state.member(own) {
        // A voter cannot be admitted in the place of a member that is still joining.
        Some(one) if one.is_in_memory() && one.status == MemberStatus::Joining => SchemaCopy::Ram,
        Some(one) => one.schema(),
        None => SchemaCopy::Disc,
    }
}

/// Does what this node's entry in the member list asks of it. Call it again and again.
///
/// * Returns true if the node ends, to start with the other storage.
pub(crate) async fn follow(context: &MemberContext, peers: &Peers, schema: SchemaCopy) -> bool {
    match schema {
        SchemaCopy::Disc => false,
        SchemaCopy::Ram => {
            store_intent(context, peers, true);
            false
        }
        SchemaCopy::ToDisc => restart(context, peers, false).await,
        SchemaCopy::ToRam => {
            has_handed_over(context, peers).await && restart(context, peers, true).await
        }
    }
}

/// Returns whether the cluster needs nothing from this node's disk any more.
async fn has_handed_over(context: &MemberContext, peers: &Peers) -> bool {
    if !context.read_barrier(peers).await {
        return false;
    }
    let raft = context.consensus.membership();
    if raft.changing || !raft.learners.contains(&context.identity.raft_id) {
        return false;
    }
    if !context.history.is_on() {
        return true;
    }
    let Some(epoch) = context.with_state(State::history_epoch).await else { return false };
    let Response::Index(transfers) = hand_over::answer(&context.history, epoch).await else {
        return false;
    };
    if transfers > 0 {
        peers.note("schema waits".to_owned(), |_| {
            tracing::info!(transfers, "this node keeps its disk until others have its history");
        });
    }
    transfers == 0
}

/// Stores how the node starts the next time, and where it then finds its cluster.
///
/// * Returns false if that fails, or the node is about to leave the cluster.
fn store_intent(context: &MemberContext, peers: &Peers, in_memory: bool) -> bool {
    let wanted = PendingChange::schema(context.identity.cluster, &peers.contacts(), in_memory);
    let stored = intent_of(peers.world()).and_then(|known| match known {
        Some(known) if known == wanted => Ok(true),
        // A node that was alone once has other members by now.
        Some(PendingChange::Schema { .. } | PendingChange::Alone | PendingChange::Standalone)
        | None => {
            peers.world().write_state_file(StateFile::Intent, Some(&wanted.encode()))?;
            Ok(true)
        }
        Some(_) => Ok(false),
    });
    stored.unwrap_or_else(|error| {
        peers.note("schema intent".to_owned(), |count| {
            tracing::error!(%error, count, "cannot store how this node starts the next time");
        });
        false
    })
}

async fn restart(context: &MemberContext, peers: &Peers, in_memory: bool) -> bool {
    if !store_intent(context, peers, in_memory) {
        return false;
    }
    let schema = if in_memory { "ram" } else { "disc" };
    tracing::info!(schema, "this node drains, and starts anew with another copy of schema");
    let (done, drained) = once();
    context.local.push(Local::Drain(done));
    let _ = Runtime::timeout(DRAIN_MAX, drained).await;
    context.local.push(Local::End(StopReason::Again));
    true
}

/// Deletes the file with the frames of an earlier storage, once they are committed. Until then a
/// node in memory has no other copy that outlives it.
pub(crate) async fn release_saved_uplinks(context: Arc<MemberContext>, peers: Peers) {
    let is_empty = || {
        let waiting = context.disk.database().local_records(node::BUFFERED);
        waiting.is_ok_and(|frames| frames.is_empty())
    };
    while !(context.read_barrier(&peers).await && is_empty()) {
        Runtime::sleep(SAVED_CHECK_INTERVAL).await;
    }
    if let Err(error) = peers.world().write_state_file(StateFile::Frames, None) {
        tracing::warn!(%error, "cannot delete the file of frames that no longer wait");
    }
}
