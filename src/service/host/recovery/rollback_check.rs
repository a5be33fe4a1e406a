//! Handles a member that boots with a copied or rolled-back data folder. A copied or rolled-back
//! folder might lack the member's latest Raft votes and acknowledged log entries.
//!
//! A member that boots from such a copy keeps its data, but does not take part in Raft yet. It
//! casts no votes and acknowledges no log entries. Instead, the member repeatedly asks the other
//! members about their Raft logs. The member can become active again in two cases:
//!
//! * The other voters form a majority and can commit log entries without this member. The node then
//!   joins the cluster again under a new raft id, and archives the old data folder.
//! * All other voters are reachable, but they need this member's vote to form a working majority.
//!   The node then rejoins Raft under its existing raft id. If this node has lost a committed
//!   entry, at least one other voter still has a copy, because a majority stored the entry. Before
//!   rejoining, the node saves the highest log position that any voter has reported. From then on,
//!   the node refuses to vote for a candidate whose log ends before that position. The node also
//!   moves to a new term, higher than any that the voters have reported. The node might have
//!   forgotten some of its votes, but they all belong to earlier terms. The node therefore never
//!   votes twice in one term. Raft thus stays safe, even if the node has forgotten earlier votes or
//!   acknowledgements. A single-node cluster is the simplest case, because there is no other voter
//!   to ask.
//!
//! Peers remember which data a member has acknowledged, and notify the member if that data later
//! turns out to be missing. If a peer reports missing data while the member is running, the member
//! concludes that its data folder is an old copy. The member then restarts and follows the
//! procedure above.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clock::{Duration, Instant, WallTime};
use cluster::identity::NodeKey;
use futures_util::future::join_all;
use openraft::impls::leader_id_std::LeaderId;
use store::{NodeId, SAVED_AGE_MAX};

use crate::env::disk::Disk;
use crate::env::runtime::{AsyncRuntime as _, Runtime, WatchReceiver};
use crate::env::world::{StateFile, World};
use crate::event_loop::handle::StartError;
use crate::event_loop::message::{Fatal, StopReason};
use crate::membership::bootstrap::{ADMISSION_MAX, BootstrapError, RETRY_DELAY, new_request_id};
use crate::membership::identity::{Identity, PendingChange, encode};
use crate::peer::Peers;
use crate::peer::address_gossip;
use crate::peer::link::{Expected, Link, LinkState};
use crate::peer::message::log_state::{LogState, LogSummary};
use crate::peer::message::{Admission, Contact, Rejection, Request, Response};
use crate::peer::rpc::{MemberContext, PeerRpc, contacts};
use crate::raft::codec::encode_vote;
use crate::raft::types::RaftVote;
use crate::recovery::data_folder::{mark_as_copy, record_stamp, save_boot_counter};
use crate::recovery::stored_log::{StoredLog, read_stored_log};
use crate::storage::{Batch, Meta, Op, StorageError};

/// Timeout for asking another member about its Raft log. The timeout allows for an extra round
/// trip, because the other member first checks with the leader that the cluster has a quorum.
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(4);
/// After all voters have responded, the node waits this long before it rejoins Raft under its
/// existing raft id. The delay gives the other members time to elect a leader without this node.
/// The delay also gives recently added members time to connect. If a member was added after the
/// data folder was copied, this node does not know about it and cannot connect to it.
const REJOIN_WAIT: Duration = Duration::from_secs(3);
/// How often this node checks for a peer's report of lost data.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Explains why a node is not ready just after booting from a copied or rolled-back data folder.
/// The node gives a more detailed reason after it has found out which members are unreachable.
const CHECKING: &str = "this data folder is a copy or an older state of itself: the node asks the \
                      other members whether it has forgotten something";

/// The next step for a node whose data folder is a copy or was rolled back.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Decision {
    /// Ask the member with the given raft id to admit this node as a new member.
    Rejoin(u64),
    /// Rejoin Raft under this node's existing raft id. The node's own term and log might be
    /// outdated, so it catches up to the voters' highest term and rejects candidates whose logs are
    /// behind any voter's.
    Continue {
        /// The highest term that any voter has seen, and the position of the last entry in the most
        /// up-to-date log.
        floor: LogState,
        /// The highest boot counter that any member has recorded for this node.
        boots: u64,
    },
    /// Wait for the voters with these raft ids.
    Wait(BTreeSet<u64>),
}

/// Chooses the next action for a member whose Raft state might be outdated.
///
/// The list of voters is normally taken from the most up-to-date Raft log. However, this node's log
/// might be wrong if its data folder was copied before the cluster had other voters. A node that
/// boots from such a folder believes that it is still the only voter, and can commit entries that
/// no other member has. If this node's log lists no other voter and is ahead of every other
/// member's log, the function treats the log as diverged. The other members then supply the list of
/// voters. A node whose log has diverged from the cluster's log can only rejoin as a new member.
///
/// * `own`: a summary of this node's own Raft log. `me` is this node's raft id.
/// * `others`: the responses of the other members, keyed by raft id.
/// * `is_patient`: whether enough time ([`REJOIN_WAIT`]) has passed for the voters to elect a
///   leader. The wait begins when all voters have responded.
fn decide(
    (me, own): (u64, &LogSummary),
    others: &BTreeMap<u64, LogSummary>,
    is_patient: bool,
) -> Decision {
    let all = || others.values().chain([own]);
    let newest = |all: &mut dyn Iterator<Item = &LogSummary>| {
        let newest = all.max_by_key(|one| one.log_state.last);
        newest.map_or((None, BTreeSet::new()), |one| (one.log_state.last, one.voters.clone()))
    };
    let (known, listed) = newest(&mut others.values());
    let is_astray = own.voters.iter().eq([&me]) && !others.is_empty() && own.log_state.last > known;
    let (last, voters) = if is_astray { (known, listed) } else { newest(&mut all()) };
    let silent = voters.into_iter().filter(|id| *id != me && !others.contains_key(id));
    let missing: BTreeSet<u64> = silent.collect();
    if missing.is_empty() && is_patient && !is_astray {
        let term = all().map(|one| one.log_state.term).max().unwrap_or_default();
        let boots = all().map(|one| one.boots).max().unwrap_or_default();
        return Decision::Continue { floor: LogState { term, last }, boots };
    }
    match others.iter().find(|(_, one)| one.can_commit) {
        Some((id, _)) => Decision::Rejoin(*id),
        None => Decision::Wait(missing),
    }
}

/// A member that has booted from a copied or rolled-back data folder. The member must not take part
/// in Raft yet.
pub(crate) struct RollbackCheck<'a> {
    pub(crate) world: &'a dyn World,
    pub(crate) disk: &'a dyn Disk,
    pub(crate) rpc: &'a PeerRpc,
    pub(crate) identity: &'a Identity,
}

impl RollbackCheck<'_> {
    /// Waits until this node can safely take part in Raft again under its existing raft id.
    ///
    /// * `boot`: the node's boot count, as stored on its own disk.
    /// * Returns the boot count that the node must use from now on. The boot count in an old copy
    ///   of the data folder might be too low. The corrected count is higher than any boot count
    ///   that the cluster has recorded for this node.
    /// * Errors: [`StopReason::Rejoin`] if the node was admitted as a new member,
    ///   [`StopReason::Removed`] if the node was removed from the cluster, or a storage error.
    pub(crate) async fn run(&self, boot: u64) -> Result<u64, StartError> {
        self.world.explain(CHECKING);
        let mut links = BTreeMap::new();
        let settled = self.wait(boot, &mut links).await;
        links.values().for_each(Link::close);
        self.world.explain("");
        settled
    }

    fn peers(&self) -> &Peers {
        &self.rpc.peers
    }

    async fn wait(
        &self,
        boot: u64,
        links: &mut BTreeMap<NodeKey, Link>,
    ) -> Result<u64, StartError> {
        let me = self.identity.raft_id;
        let (own, members, removed, state_time) = self.load_summary()?;
        // A node that was removed from the cluster might still connect to this node. The peer layer
        // needs the list of removed raft ids, so that it can tell those nodes that they were
        // removed.
        self.peers().set_members(&[], removed);
        self.rpc.log_summary.set(own.clone()).ok();
        let mut names: BTreeMap<u64, String> = BTreeMap::new();
        for one in members {
            names.entry(one.raft_id).or_insert(one.name);
            if one.key != self.peers().key() {
                let link =
                    || Link::open(self.peers().clone(), one.address, Expected::Node(one.key));
                links.entry(one.key).or_insert_with(link);
            }
        }
        let mut since: Option<Instant> = None;
        loop {
            // This node's stored member list might be outdated: addresses might have changed, and
            // new members might have joined. To reach these members anyway, connect back to every
            // member that connects to this node, using its current address.
            for (key, address) in self.peers().callers() {
                let link =
                    || Link::open(self.peers().clone(), address.clone(), Expected::Node(key));
                links.entry(key).or_insert_with(link).readdress(vec![address]);
            }
            if links.values().any(Link::is_removed) {
                return Err(StartError::Ended(StopReason::Removed));
            }
            let others = self.request_summaries(links).await;
            let now = self.peers().now();
            let is_patient = since.is_some_and(|since| now.since(since) >= REJOIN_WAIT);
            match decide((me, &own), &others, is_patient) {
                Decision::Continue { floor, boots } => {
                    return self.resume(boot.max(boots + 1), floor, state_time).await;
                }
                Decision::Rejoin(id) => {
                    let link = links.values().find(|link| responds_as(link, id));
                    if let Some(link) = link
                        && let Some(admission) = self.admitted(link).await?
                    {
                        return Err(self.rejoin_as(admission)?);
                    }
                }
                Decision::Wait(missing) => {
                    if let Some(end_sessions) = self.world.recovery_requested()
                        && others.values().all(|one| one.log_state.last <= own.log_state.last)
                    {
                        return Err(self.recover(state_time, end_sessions)?);
                    }
                    since = if missing.is_empty() { since.or(Some(now)) } else { None };
                    if is_patient || !missing.is_empty() {
                        self.report_waiting(&missing, &names);
                    }
                    // If every node changed its network address at the same time, all stored
                    // addresses are stale. In that case, this node's configuration is the only
                    // source of current addresses. This node therefore connects to each configured
                    // address. Each member that is contacted learns this node's new address, and
                    // can then connect to this node.
                    if !missing.is_empty()
                        && address_gossip::dial_all(self.peers(), &self.rpc.discovery).await
                    {
                        return Err(StartError::Ended(StopReason::Removed));
                    }
                }
            }
            Runtime::sleep(RETRY_DELAY).await;
        }
    }

    /// Loads the Raft log position, the current members, the raft ids of removed members, and the
    /// time stored in the replicated state.
    fn load_summary(&self) -> Result<(LogSummary, Vec<Contact>, Vec<u64>, WallTime), StorageError> {
        let StoredLog { log_state, voters, state } = read_stored_log(self.disk.database())?;
        let own = state.member(NodeId(self.identity.raft_id));
        let boots = own.map_or(0, |member| member.boot);
        // If a member appears twice in the list, the caller uses the first address. Put the
        // addresses from the replicated state first. The addresses in `identity.contacts` were
        // saved when this node joined the cluster, and might be stale.
        let members = contacts(&state).into_iter().chain(self.identity.contacts.iter().cloned());
        let removed = state.members().filter(|(_, member)| !member.is_live());
        let removed = removed.map(|(id, _)| id.0).collect();
        let summary = LogSummary { log_state, voters, boots, can_commit: false };
        Ok((summary, members.collect(), removed, state.now()))
    }

    /// Asks all reachable members about their logs.
    async fn request_summaries(
        &self,
        links: &BTreeMap<NodeKey, Link>,
    ) -> BTreeMap<u64, LogSummary> {
        let responses = join_all(links.values().map(|link| self.request_summary(link))).await;
        responses.into_iter().flatten().collect()
    }

    async fn request_summary(&self, link: &Link) -> Option<(u64, LogSummary)> {
        let response = link.request(&Request::LogSummary, SUMMARY_TIMEOUT).await;
        let Ok(Response::LogSummary(summary)) = response else { return None };
        let state = link.watch();
        let LinkState::Up { hello, .. } = &*state.borrow_watched() else { return None };
        let is_member = hello.cluster == Some(self.identity.cluster);
        Some((hello.raft_id.filter(|_| is_member)?, *summary))
    }

    /// Tells the operator which members this node is waiting for, and how to get the node running
    /// again.
    fn report_waiting(&self, missing: &BTreeSet<u64>, names: &BTreeMap<u64, String>) {
        let name = |id: &u64| names.get(id).cloned().unwrap_or_else(|| format!("member {id}"));
        let missing = missing.iter().map(name).collect::<Vec<_>>().join(", ");
        let missing = if missing.is_empty() { "none" } else { &missing };
        let why = format!(
            "this data folder is a copy or an older state of itself, so this node may have \
             forgotten what it had confirmed; it keeps its data and does not vote. It goes on by \
             itself when a majority of the other members runs, or all of them. Missing: \
             {missing}. Start the missing ones, or put back the original folder. If the missing \
             ones are lost for good: `tern cluster recover`"
        );
        self.world.explain(&why);
        self.peers().note("doubtful".to_owned(), |_| tracing::warn!("{why}"));
    }

    /// Asks a member to admit this node as a new member. Returns `None` if the member rejects the
    /// request or does not respond.
    async fn admitted(&self, link: &Link) -> Result<Option<Admission>, BootstrapError> {
        let stored = self.disk.database().meta(Meta::Admission)?;
        let request = match stored.and_then(|bytes| bytes[..].try_into().ok()) {
            Some(request) => request,
            None => new_request_id(self.world, self.disk).await?,
        };
        let message = Request::Admit { request, cluster: Some(self.identity.cluster) };
        match link.request(&message, ADMISSION_MAX).await {
            Ok(Response::Admitted(admission)) => return Ok(Some(*admission)),
            Ok(Response::No(Rejection::Because(why))) => {
                tracing::warn!(reason = %why, "not admitted")
            }
            Ok(Response::No(Rejection::Refused(why))) => {
                // The state machine always returns the same reply for a given request id. This node
                // might be reusing the request id with which it first joined the cluster. A retry
                // with the same request id would be rejected again. Generate a new id for the next
                // attempt.
                tracing::info!(reason = %why, "not admitted under this request");
                new_request_id(self.world, self.disk).await?;
            }
            Ok(_) | Err(_) => {}
        }
        Ok(None)
    }

    /// Saves the cluster's `Admission` response, so that this node starts as a new member at its
    /// next boot.
    fn rejoin_as(&self, admission: Admission) -> Result<StartError, BootstrapError> {
        let cluster = Some(self.identity.cluster);
        let target = admission.members.first().map(|one| one.address.clone()).unwrap_or_default();
        tracing::warn!(
            former = self.identity.raft_id,
            new = admission.raft_id,
            "this data folder is a copy or an older state of itself: the node returns as a new \
             member, copies everything from the others, and sets this data aside"
        );
        let admitted = Some(Box::new(admission));
        let intent =
            PendingChange::Join { target, from: cluster, to: cluster, admission: admitted };
        self.world.write_state_file(StateFile::Intent, Some(&intent.encode()))?;
        Ok(StartError::Ended(StopReason::Rejoin))
    }

    /// Carries out `tern cluster recover`, which rebuilds the cluster without the unreachable
    /// members. The node restarts and forms a new single-node cluster from its own data.
    fn recover(
        &self,
        state_time: WallTime,
        end_sessions: bool,
    ) -> Result<StartError, BootstrapError> {
        let is_old = self.world.now().wall.since(state_time) > SAVED_AGE_MAX;
        let (from, end_sessions) = (self.identity.cluster, end_sessions || is_old);
        let intent = PendingChange::Recover { from, end_sessions };
        self.world.write_state_file(StateFile::Intent, Some(&intent.encode()))?;
        Ok(StartError::Ended(StopReason::Recover))
    }

    /// Prepares the storage so that this node can take part in Raft again under its existing raft
    /// id. The node raises its Raft term above the terms of all voters. This node might have
    /// acknowledged log entries and then lost them. The current leader might still believe that
    /// this node stores the lost entries. The higher term forces that leader to step down.
    ///
    /// * `state_time`: the last timestamp in this node's replicated state. This timestamp is an
    ///   estimate of when the data folder was copied. The cluster might have sent more downlinks
    ///   after the data folder was copied. The state machine therefore advances the downlink frame
    ///   counters, so that no value is used twice.
    async fn resume(
        &self,
        boot: u64,
        floor: LogState,
        state_time: WallTime,
    ) -> Result<u64, StartError> {
        let copied = Op::PutMeta { key: Meta::Copied, value: encode(&state_time) };
        let mut batch = Batch::new().with(save_boot_counter(boot)).with(copied);
        // Save the highest term and log position, so that this node cannot help to elect a leader
        // that lacks committed entries. If every member's log is empty, no entry can have been
        // lost, so skip this step.
        if let Some(last) = floor.last {
            let leader_id = LeaderId { term: floor.term + 1, voted_for: self.identity.raft_id };
            let vote = RaftVote { leader_id, committed: false };
            batch.push(Op::PutMeta { key: Meta::Vote, value: encode_vote(&vote) });
            batch.push(Op::PutMeta { key: Meta::Floor, value: encode(&last) });
        }
        record_stamp(self.disk.database())?.into_iter().for_each(|op| batch.push(op));
        self.disk.commit(batch).await?;
        tracing::info!(
            "this data folder is a copy, but no member has newer data: the node goes on with it"
        );
        Ok(boot)
    }
}

fn responds_as(link: &Link, id: u64) -> bool {
    matches!(link.state(), LinkState::Up { hello, .. } if hello.raft_id == Some(id))
}

/// Stops this node if a peer reports that this node's storage lacks previously acknowledged data.
/// At its next boot, the node treats its storage as possibly outdated, and checks with the other
/// members before it takes part in Raft.
pub(crate) async fn stop_if_rolled_back(peers: Peers, context: Arc<MemberContext>, fatal: Fatal) {
    loop {
        if let Some(why) = peers.rolled_back() {
            tracing::error!(reason = %why, "this node has forgotten something: it starts again");
            let ended = match context.disk.commit(Batch::new().with(mark_as_copy())).await {
                Ok(()) => StopReason::Again,
                Err(error) => StopReason::Failed(error.to_string()),
            };
            return fatal.raise(ended);
        }
        peers.pause(CHECK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn knows(last: (u64, u64), voters: &[u64]) -> LogSummary {
        let log_state = LogState { term: last.0, last: Some(last) };
        LogSummary {
            log_state,
            voters: voters.iter().copied().collect(),
            boots: 2,
            can_commit: false,
        }
    }

    fn decided(own: &LogSummary, others: &[(u64, LogSummary)], is_patient: bool) -> Decision {
        decide((3, own), &others.iter().cloned().collect(), is_patient)
    }

    const THREE: &[u64] = &[1, 2, 3];

    #[test]
    fn a_majority_takes_the_copy_in_as_a_new_member() {
        let own = knows((2, 50), THREE);
        let decides = LogSummary { can_commit: true, ..knows((4, 90), THREE) };
        let others = [(1, decides), (2, knows((4, 90), THREE))];
        assert_eq!(decided(&own, &others, false), Decision::Rejoin(1));
        assert_eq!(decided(&own, &others[..1], false), Decision::Rejoin(1));
        assert_eq!(decided(&own, &others[1..], true), Decision::Wait([1].into()));
    }

    #[test]
    fn copies_go_on_when_all_voters_are_there_and_nothing_below_the_longest_log_leads() {
        let own = knows((2, 50), THREE);
        let others = [(1, knows((3, 40), THREE)), (2, knows((2, 90), THREE))];
        assert_eq!(decided(&own, &others, false), Decision::Wait(BTreeSet::new()));
        let floor = LogState { term: 3, last: Some((3, 40)) };
        assert_eq!(decided(&own, &others, true), Decision::Continue { floor, boots: 2 });
    }

    #[test]
    fn a_node_without_other_members_goes_on() {
        let own = knows((2, 50), &[3]);
        assert_eq!(decided(&own, &[], false), Decision::Wait(BTreeSet::new()));
        let Decision::Continue { floor, .. } = decided(&own, &[], true) else {
            panic!("it must not wait for anybody");
        };
        assert_eq!(floor, own.log_state);
    }

    #[test]
    fn the_longest_log_says_who_votes() {
        // Two new members joined after this node's data folder was copied.
        let own = knows((2, 50), &[3]);
        let others = [(1_009, knows((2, 70), &[3, 1_009, 1_020]))];
        assert_eq!(decided(&own, &others, true), Decision::Wait([1_020].into()));
        // This node has kept running in isolation, while the other members have carried on without
        // it.
        let alone = knows((9, 60), &[3]);
        assert_eq!(decided(&alone, &others, true), Decision::Wait([1_020].into()));
        let others = [(1_009, knows((2, 70), &[3, 1_009]))];
        assert_eq!(decided(&alone, &others, true), Decision::Wait(BTreeSet::new()));
        let behind = knows((2, 60), &[3]);
        assert!(matches!(decided(&behind, &others, true), Decision::Continue { .. }));
    }
}
