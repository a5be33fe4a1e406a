//! Recovers a cluster that has permanently lost its majority. One surviving node continues alone.
//!
//! The surviving node keeps its data, but creates a new cluster. The other members are presumed
//! lost, but they might come back and keep sending downlinks with the old cluster's frame counters.
//! To avoid reusing a downlink frame counter, the new cluster advances the counters by a large
//! margin ([`State::renew`]). The surviving node must restart to switch to the new cluster. The
//! operator's request to recover is saved on disk before the restart. If the node crashes while
//! switching clusters, it simply tries again at the next boot.

use std::collections::BTreeSet;
use std::sync::Arc;

use backend::ApiError;
use clock::Duration;
use futures_util::future::join_all;
use reports::MembershipResponse;
use store::{Id, Renewal, SAVED_AGE_MAX, State, Usage};

use crate::env::disk::Disk;
use crate::env::world::{StateFile, World};
use crate::event_loop::message::{Local, StopReason};
use crate::membership::bootstrap::{BootstrapError, intent_of, random_id};
use crate::membership::commands::{Handled, MembershipApi};
use crate::membership::identity::{Identity, PendingChange};
use crate::peer::Peers;
use crate::peer::message::{Contact, Request, Response, hides_running_node};
use crate::peer::rpc::MemberContext;
use crate::raft::wire::WireVoteRequest;
use crate::recovery::new_cluster::NewClusterBatches;
use crate::storage::backfill;
use crate::storage::inspect::{self, StoredState};
use crate::storage::{Batch, Database, Op, StorageError};

/// Timeout for asking another node for its last log entry.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// Number of bytes to read from the Raft log at a time.
const LOG_BYTES: usize = 4 << 20;
/// Number of event records to read at a time.
const EVENTS_PER_READ: usize = 2_000;
/// Maximum number of recent event records that are scanned to estimate each device's traffic.
/// Scanning a million event records takes a few seconds.
const EVENTS_COUNTED: u64 = 1_000_000;
/// The error that `tern cluster recover` reports if the cluster still has a majority.
const HAS_MAJORITY: &str = "this cluster has a majority, so there is nothing to recover; `tern \
                            cluster remove NAME` takes out a node that is lost";
/// The error on a node whose storage would not outlive the restart.
const IN_MEMORY: &str = "this node has its schema in RAM: run `tern cluster recover` on a voter. \
                         If none is left, run `tern backup` here before this node stops";
/// The response that the operator sees when the node starts the recovery.
const RECOVERING: &str = "This node goes on alone, as a new cluster with the data that it has.";

/// Rebuilds the replicated state from the stored snapshot and all later log entries. This function
/// applies every stored entry, even if this node never learned whether the entry was committed. The
/// members that were lost might have committed an entry without this node finding out.
pub(crate) async fn replay(disk: &dyn Disk) -> Result<State, StorageError> {
    let database = disk.database();
    let StoredState { through, mut state } = inspect::snapshot_of(database)?;
    let mut next = through.map_or(0, |through| through + 1);
    loop {
        let records = database.log(next..u64::MAX, LOG_BYTES)?;
        let Some((last, _)) = records.last() else { return Ok(state) };
        let last = *last;
        if records.first().is_some_and(|(first, _)| *first != next) {
            return Err(StorageError::LogMissing { index: next });
        }
        let mut batch = Batch::new();
        for (index, record) in records {
            let Some(command) = inspect::command_of(index, &record)? else { continue };
            let unreadable = |text: String| StorageError::Unreadable {
                table: "log",
                key: index.to_string(),
                text,
            };
            let entry = store::decode_entry(&command);
            let entry = entry.map_err(|error| unreadable(error.to_string()))?;
            let applied = state.apply(index, &entry);
            let applied = applied.map_err(|error| unreadable(error.to_string()))?;
            put_events(&mut batch, &applied.events);
        }
        disk.commit(batch).await?;
        next = last + 1;
    }
}

fn put_events(batch: &mut Batch, records: &[store::EventRecord]) {
    for record in records {
        let bytes = store::encode_event_record(record).into();
        batch.push(Op::PutEvent { sequence: record.sequence, record: bytes });
    }
}

/// Reads the most recent part of the event log, and counts how many uplinks each device has sent.
fn usage_of(database: &Database, state: &State) -> Result<Usage, StorageError> {
    let mut usage = Usage::default();
    let mut from = state.first_event().max(state.next_event().saturating_sub(EVENTS_COUNTED));
    loop {
        let records = database.sound_events(from, EVENTS_PER_READ)?;
        let Some((last, _)) = records.last() else { return Ok(usage) };
        from = last + 1;
        // Skip records that cannot be decoded. The only harm of skipping an unreadable event is
        // that a device's uplink count comes out too low.
        let readable =
            records.iter().filter_map(|(_, record)| store::decode_event_record(record).ok());
        readable.for_each(|record| usage.note(&record));
    }
}

/// Performs the recovery that `tern cluster recover` requested before the node restarted. The
/// recovery turns this node's stored data into a new single-node cluster. Does nothing unless the
/// operator has run `tern cluster recover`.
///
/// * Errors: the storage cannot be read or written.
pub(crate) async fn run_pending(world: &dyn World, disk: &dyn Disk) -> Result<(), BootstrapError> {
    let Some(PendingChange::Recover { from, end_sessions }) = intent_of(world)? else {
        return Ok(());
    };
    let database = disk.database();
    if Identity::read(database)?.is_none_or(|identity| identity.cluster != from) {
        return Ok(());
    }
    let mut state = replay(disk).await?;
    let renewal = Renewal {
        cluster: random_id(&world.seed()),
        elapsed: world.now().wall.since(state.now()),
        usage: usage_of(database, &state)?,
        first_event: backfill::whole_from(database, &state)?,
        log_end: database.log_bounds()?.map_or(0, |(_, last)| last),
        end_sessions,
    };
    let Some(renewed) = state.renew(&renewal) else { return Ok(()) };
    let mut batch = Batch::new();
    put_events(&mut batch, &renewed.events);
    disk.commit(batch).await?;
    for batch in NewClusterBatches::new(database, &state)? {
        disk.commit(batch).await?;
    }
    tracing::warn!(
        lost_cluster = %from,
        new_cluster = %renewal.cluster,
        devices = state.device_count(),
        must_join_again = renewed.ended,
        get_no_downlinks = renewed.muted,
        may_refuse_downlinks = renewed.far.len(),
        downlinks_in_queues = renewed.queued,
        "this node goes on alone as a new cluster; decisions that only the lost nodes had are gone"
    );
    Ok(())
}

/// The result of contacting another member after the cluster has lost its majority.
enum MemberProbe {
    /// The other node still belongs to the same cluster as this node. The field contains the term
    /// and index of the node's last log entry.
    Survivor(Option<(u64, u64)>),
    /// The node now belongs to the cluster with this id.
    Elsewhere(Id),
    /// A node runs there, but no link to it is possible, for this reason.
    Unlinked(String),
}

/// Asks another member for the position of its last log entry. Returns `None` if the node cannot be
/// reached.
async fn probe(peers: &Peers, contact: &Contact, request: &Request) -> Option<MemberProbe> {
    let dialled = match peers.dial(&contact.address, Some(contact.key)).await {
        Ok(dialled) => dialled,
        Err(why) => return hides_running_node(&why).then_some(MemberProbe::Unlinked(why)),
    };
    let cluster = dialled.hello.cluster?;
    if peers.hello().cluster != Some(cluster) {
        return Some(MemberProbe::Elsewhere(cluster));
    }
    match dialled.link.request(request, REQUEST_TIMEOUT).await {
        Ok(Response::Vote(response)) => Some(MemberProbe::Survivor(response.last_entry())),
        Ok(_) | Err(_) => None,
    }
}

/// Returns whether more than half of the voters are among the members that are `alive`.
fn is_majority(voters: &BTreeSet<u64>, alive: &BTreeSet<u64>) -> bool {
    voters.intersection(alive).count() > voters.len() / 2
}

impl MembershipApi {
    /// Starts the recovery of this node after its cluster has lost its majority.
    ///
    /// * Errors: recovery is unnecessary, because the cluster still has a majority. Recovery is
    ///   also refused if another node has a longer log, or if this node's data is too old. The
    ///   error text says what the operator can do instead.
    pub(crate) async fn recover(
        &self,
        context: &Arc<MemberContext>,
        end_sessions: bool,
    ) -> Result<Handled, ApiError> {
        self.may_recover(context, end_sessions).await.map_err(ApiError::Conflict)?;
        let intent = PendingChange::Recover { from: context.identity.cluster, end_sessions };
        let stored = self.world.write_state_file(StateFile::Intent, Some(&intent.encode()));
        stored
            .map_err(|error| ApiError::Conflict(format!("cannot store this decision: {error}")))?;
        let response =
            MembershipResponse::new("underway", RECOVERING, &self.rpc.peers.hello().name);
        Ok(Handled { response, restart: Some(Local::End(StopReason::Recover)) })
    }

    async fn may_recover(
        &self,
        context: &Arc<MemberContext>,
        end_sessions: bool,
    ) -> Result<(), String> {
        let peers = &self.rpc.peers;
        if context.read_barrier(peers).await {
            return Err(HAS_MAJORITY.to_owned());
        }
        if context.disk.database().is_in_memory() {
            return Err(IN_MEMORY.to_owned());
        }
        let own = context.identity.raft_id;
        let voters = context.consensus.membership().voters;
        let status = context.consensus.status();
        let request = Request::PreVote(WireVoteRequest::about_log(status.term, own));
        let ours = match context.consensus.handle_request(request.clone()).await {
            Some(Response::Vote(response)) => response.last_entry(),
            Some(_) | None => return Err("the node is starting: try again in a moment".to_owned()),
        };
        let mut others: Vec<Contact> = peers.contacts();
        let with_disks = context.with_state(move |state| {
            others.retain(|one| !state.is_in_memory(store::NodeId(one.raft_id)));
            others
        });
        let others = with_disks.await.ok_or("the node is stopping")?;
        let looked = join_all(others.iter().map(|other| probe(peers, other, &request))).await;
        let survivors = others.iter().zip(&looked).filter_map(|(other, found)| {
            matches!(found, Some(MemberProbe::Survivor(_))).then_some(other.raft_id)
        });
        if is_majority(&voters, &survivors.chain([own]).collect()) {
            return Err(HAS_MAJORITY.to_owned());
        }
        for (other, found) in others.iter().zip(looked) {
            let name = &other.name;
            match found {
                Some(MemberProbe::Survivor(theirs)) if theirs > ours => {
                    return Err(format!(
                        "{name} is alive and knows more than this node: run `tern cluster \
                         recover` there instead, then `tern cluster join {name} --discard-local` \
                         here"
                    ));
                }
                Some(MemberProbe::Elsewhere(cluster)) => {
                    return Err(format!(
                        "{name} belongs to cluster {cluster} by now, so it has probably been \
                         recovered: let this node follow with `tern cluster join {} \
                         --discard-local`",
                        other.address
                    ));
                }
                Some(MemberProbe::Unlinked(why)) => {
                    return Err(format!(
                        "{name} is alive, and may know more than this node: {why}"
                    ));
                }
                Some(MemberProbe::Survivor(_)) | None => {}
            }
        }
        let now = self.world.now().wall;
        let age = context.with_state(move |state| now.since(state.now())).await.unwrap_or_default();
        if age > SAVED_AGE_MAX && !end_sessions {
            let days = age.as_secs() / 86_400;
            return Err(format!(
                "the last decision that this node knows is {days} days old, and too many \
                 frame counters may have been used since: add --end-sessions. Devices then \
                 join again, and personalised (ABP) devices get no downlinks until they have new \
                 keys"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_learner_does_not_count_towards_a_majority() {
        let voters = BTreeSet::from([1, 2, 3]);
        assert!(is_majority(&voters, &BTreeSet::from([1, 3])));
        assert!(!is_majority(&voters, &BTreeSet::from([1, 4])));
        assert!(!is_majority(&BTreeSet::from([1]), &BTreeSet::from([2])));
    }
}
