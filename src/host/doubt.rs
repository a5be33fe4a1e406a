//! Decides what a member does if its data folder is a copy or an older state of itself. On an
//! outdated data folder, a member may have lost votes and log entries that it has confirmed.
//!
//! The member neither votes nor confirms log entries, and keeps all its data. The member asks the
//! other members about their logs until one of two cases is certain:
//!
//! * A majority of the voters can commit log entries without this member. The cluster then admits
//!   the node as a new member, and the node sets its data aside.
//! * All voters have answered, and no majority can commit log entries without this member. The node
//!   then continues as the same member. Each committed log entry is also on the disk of another
//!   voter, even if this node has lost it. The node votes for no candidate whose log is shorter
//!   than the longest log of all voters. The node also votes only in terms that no voter knows yet.
//!   The node therefore cannot contradict a vote or a confirmation that it has lost. A cluster of
//!   one node is the simplest case.
//!
//! Other members can also inform a running member that it has lost confirmed data. The running
//! member then restarts and follows the same procedure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clock::{Duration, Instant, WallTime};
use cluster::identity::NodeKey;
use futures_util::future::join_all;
use openraft::impls::leader_id_std::LeaderId;
use store::{NodeId, SAVED_AGE_MAX};

use crate::desk::{FrontDesk, Office, contacts};
use crate::disk::Disk;
use crate::folder::{claim, count_start, disown};
use crate::forming::{ADMISSION_MAX, ASK_AGAIN, FormError, draw_request};
use crate::handle::StartError;
use crate::identity::{Identity, Intent, encode};
use crate::message::local::{Ended, Fatal};
use crate::message::peer::{Admission, Answer, Ask, Contact, Denial};
use crate::message::raft::codec::encode_vote;
use crate::message::raft::types::VoteGiven;
use crate::message::recall::{Reach, Recollection};
use crate::peer::Peers;
use crate::peer::link::{Line, Link, Whom};
use crate::recall::{Recalled, recall};
use crate::runtime::{AsyncRuntime, WatchReceiver};
use crate::storage::{Batch, Meta, Op, StorageError};
use crate::whereabouts;
use crate::world::{Kept, World};

/// Time limit for a member to answer a request about its log. The member asks its leader before it
/// answers.
const RECALL_MAX: Duration = Duration::from_secs(4);
/// How long all voters must have answered before the node continues as the same member. This pause
/// gives the other members time to elect a leader without this node. Members that are missing in
/// the node's old storage can also connect during the pause.
const PATIENCE: Duration = Duration::from_secs(3);
/// How often a running member checks whether another member has reported lost data.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The reason why the node is not ready, before it knows which members are missing.
const ASKING: &str = "this data folder is a copy or an older state of itself: the node asks the \
                      other members whether it has forgotten something";

/// The next step of a member that may have lost confirmed data.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Verdict {
    /// Ask the member with this raft id to admit the node as a new member.
    Return(u64),
    /// Continue as the same member, because all voters have answered.
    Continue {
        /// The highest term that any voter knows, and the end of the longest log.
        floor: Reach,
        /// The highest number of this node's starts that any member knows.
        starts: u64,
    },
    /// Wait for the voters with these raft ids.
    Wait(BTreeSet<u64>),
}

/// Decides the next step of a member that may have lost confirmed data.
///
/// The longest log contains the newest list of voters, with one exception. After its storage was
/// copied, a node that was the only voter may have continued alone. The longer log of such a node
/// does not count against the logs of the other members. A node that has continued alone can only
/// join as a new member.
///
/// * `own`: the raft id of this node, and the content of its storage.
/// * `others`: the answers of the other members. The map's keys are raft ids.
/// * `is_patient`: whether all voters have answered for [`PATIENCE`].
fn decide(
    (me, own): (u64, &Recollection),
    others: &BTreeMap<u64, Recollection>,
    is_patient: bool,
) -> Verdict {
    let all = || others.values().chain([own]);
    let newest = |all: &mut dyn Iterator<Item = &Recollection>| {
        let newest = all.max_by_key(|one| one.reach.last);
        newest.map_or((None, BTreeSet::new()), |one| (one.reach.last, one.voters.clone()))
    };
    let (known, listed) = newest(&mut others.values());
    let is_astray = own.voters.iter().eq([&me]) && !others.is_empty() && own.reach.last > known;
    let (last, voters) = if is_astray { (known, listed) } else { newest(&mut all()) };
    let silent = voters.into_iter().filter(|id| *id != me && !others.contains_key(id));
    let missing: BTreeSet<u64> = silent.collect();
    if missing.is_empty() && is_patient && !is_astray {
        let term = all().map(|one| one.reach.term).max().unwrap_or_default();
        let starts = all().map(|one| one.starts).max().unwrap_or_default();
        return Verdict::Continue { floor: Reach { term, last }, starts };
    }
    match others.iter().find(|(_, one)| one.decides) {
        Some((id, _)) => Verdict::Return(*id),
        None => Verdict::Wait(missing),
    }
}

/// A member that may have lost votes or log entries that it has confirmed.
pub(crate) struct Doubtful<'a, W: World> {
    pub(crate) world: &'a W,
    pub(crate) disk: &'a W::Disk,
    pub(crate) desk: &'a FrontDesk<W>,
    pub(crate) identity: &'a Identity,
}

impl<W: World> Doubtful<'_, W> {
    /// Waits until the node can continue as the same member.
    ///
    /// * `boot`: the number of this start.
    /// * Returns the corrected number of this start.
    /// * Errors: [`Ended::Rejoin`] after the node was admitted as a new member, [`Ended::Removed`]
    ///   after it was removed, or a failure of the storage.
    pub(crate) async fn settle(&self, boot: u64) -> Result<u64, StartError> {
        self.world.explain(ASKING);
        let mut links = BTreeMap::new();
        let settled = self.wait(boot, &mut links).await;
        links.values().for_each(Link::close);
        self.world.explain("");
        settled
    }

    fn peers(&self) -> &Peers<W> {
        &self.desk.peers
    }

    async fn wait(
        &self,
        boot: u64,
        links: &mut BTreeMap<NodeKey, Link<W>>,
    ) -> Result<u64, StartError> {
        let me = self.identity.raft_id;
        let (own, members, removed, state_time) = self.recollect()?;
        // Former members of the cluster can still connect to this node. The node informs them that
        // they were removed.
        self.peers().set_members(&[], removed);
        self.desk.recalled.set(own.clone()).ok();
        let mut names: BTreeMap<u64, String> = BTreeMap::new();
        for one in members {
            names.entry(one.raft_id).or_insert(one.name);
            if one.key != self.peers().key() {
                let link = || Link::open(self.peers().clone(), one.address, Whom::Node(one.key));
                links.entry(one.key).or_insert_with(link);
            }
        }
        let mut since: Option<Instant> = None;
        loop {
            // Members may have moved or joined after the storage was copied. Connect to each member
            // that has connected to this node.
            for (key, address) in self.peers().callers() {
                let link = || Link::open(self.peers().clone(), address.clone(), Whom::Node(key));
                links.entry(key).or_insert_with(link).readdress(vec![address]);
            }
            if links.values().any(Link::is_removed) {
                return Err(StartError::Ended(Ended::Removed));
            }
            let others = self.ask(links).await;
            let now = self.peers().now();
            let is_patient = since.is_some_and(|since| now.since(since) >= PATIENCE);
            match decide((me, &own), &others, is_patient) {
                Verdict::Continue { floor, starts } => {
                    return self.go_on(boot.max(starts + 1), floor, state_time).await;
                }
                Verdict::Return(id) => {
                    let link = links.values().find(|link| answers_as(link, id));
                    if let Some(link) = link
                        && let Some(admission) = self.admitted(link).await?
                    {
                        return Err(self.return_as(admission)?);
                    }
                }
                Verdict::Wait(missing) => {
                    if let Some(end_sessions) = self.world.told_to_recover()
                        && others.values().all(|one| one.reach.last <= own.reach.last)
                    {
                        return Err(self.give_up(state_time, end_sessions)?);
                    }
                    since = if missing.is_empty() { since.or(Some(now)) } else { None };
                    if is_patient || !missing.is_empty() {
                        self.tell(&missing, &names);
                    }
                    // If all nodes have moved together, only the settings contain their new
                    // addresses. After a greeting, the node at such an address connects to this
                    // node.
                    if !missing.is_empty() && whereabouts::ask(self.peers(), &self.desk.board).await
                    {
                        return Err(StartError::Ended(Ended::Removed));
                    }
                }
            }
            W::Runtime::sleep(ASK_AGAIN).await;
        }
    }

    /// Reads the log position, the members, the raft ids of removed members, and the state time
    /// from the storage.
    fn recollect(&self) -> Result<(Recollection, Vec<Contact>, Vec<u64>, WallTime), StorageError> {
        let Recalled { reach, voters, state } = recall(self.disk.database())?;
        let own = state.member(NodeId(self.identity.raft_id));
        let starts = own.map_or(0, |member| member.boot);
        // The state has newer addresses than the identity, so the members in the state come first.
        let members = contacts(&state).into_iter().chain(self.identity.contacts.iter().cloned());
        let removed = state.members().filter(|(_, member)| !member.is_live());
        let removed = removed.map(|(id, _)| id.0).collect();
        let recollection = Recollection { reach, voters, starts, decides: false };
        Ok((recollection, members.collect(), removed, state.now()))
    }

    /// Asks all reachable members about their logs.
    async fn ask(&self, links: &BTreeMap<NodeKey, Link<W>>) -> BTreeMap<u64, Recollection> {
        let answers = join_all(links.values().map(|link| self.ask_one(link))).await;
        answers.into_iter().flatten().collect()
    }

    async fn ask_one(&self, link: &Link<W>) -> Option<(u64, Recollection)> {
        let answer = link.ask(&Ask::Recall, RECALL_MAX).await;
        let Ok(Answer::Recalled(recalled)) = answer else { return None };
        let line = link.line();
        let Line::Up { hello, .. } = &*line.borrow_watched() else { return None };
        let is_member = hello.cluster == Some(self.identity.cluster);
        Some((hello.raft_id.filter(|_| is_member)?, *recalled))
    }

    /// Informs operators which members the node waits for, and what the operators can do.
    fn tell(&self, missing: &BTreeSet<u64>, names: &BTreeMap<u64, String>) {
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

    /// Asks a member to admit this node as a new member. Returns `None` if the member refuses or
    /// does not answer.
    async fn admitted(&self, link: &Link<W>) -> Result<Option<Admission>, FormError> {
        let kept = self.disk.database().meta(Meta::Admission)?;
        let request = match kept.and_then(|bytes| bytes[..].try_into().ok()) {
            Some(request) => request,
            None => draw_request(self.world, self.disk).await?,
        };
        let ask = Ask::Admit { request, cluster: Some(self.identity.cluster) };
        match link.ask(&ask, ADMISSION_MAX).await {
            Ok(Answer::Admitted(admission)) => return Ok(Some(*admission)),
            Ok(Answer::No(Denial::Because(why))) => tracing::warn!(reason = %why, "not admitted"),
            Ok(Answer::No(Denial::Refused(why))) => {
                // The log gives the same answer whenever it receives the same request id. The
                // stored request id can be that of the node's first admission.
                tracing::info!(reason = %why, "not admitted under this request");
                draw_request(self.world, self.disk).await?;
            }
            Ok(_) | Err(_) => {}
        }
        Ok(None)
    }

    /// Stores the admission, so that the node becomes a new member at its next start.
    fn return_as(&self, admission: Admission) -> Result<StartError, FormError> {
        let cluster = Some(self.identity.cluster);
        let target = admission.members.first().map(|one| one.address.clone()).unwrap_or_default();
        tracing::warn!(
            former = self.identity.raft_id,
            new = admission.raft_id,
            "this data folder is a copy or an older state of itself: the node returns as a new \
             member, copies everything from the others, and sets this data aside"
        );
        let granted = Some(Box::new(admission));
        let intent = Intent::Join { target, from: cluster, to: cluster, granted };
        self.world.keep(Kept::Intent, Some(&intent.encode()))?;
        Ok(StartError::Ended(Ended::Rejoin))
    }

    /// Gives up the lost cluster, as the operator asks. The node restarts, and continues alone with
    /// its data.
    fn give_up(&self, state_time: WallTime, end_sessions: bool) -> Result<StartError, FormError> {
        let is_old = self.world.now().wall.since(state_time) > SAVED_AGE_MAX;
        let (from, end_sessions) = (self.identity.cluster, end_sessions || is_old);
        let intent = Intent::Recover { from, end_sessions };
        self.world.keep(Kept::Intent, Some(&intent.encode()))?;
        Ok(StartError::Ended(Ended::Recover))
    }

    /// Continues as the same member. The node sets its term above the terms of all voters. No
    /// leader of an earlier term can then rely on a confirmation that this node has lost.
    ///
    /// * `state_time`: the state time of the copy. The log skips the downlink counter values that
    ///   the cluster may have used since.
    async fn go_on(
        &self,
        boot: u64,
        floor: Reach,
        state_time: WallTime,
    ) -> Result<u64, StartError> {
        let copied = Op::PutMeta { key: Meta::Copied, value: encode(&state_time) };
        let mut batch = Batch::new().with(count_start(boot)).with(copied);
        // An empty log means that the cluster is not founded yet, so this node has confirmed
        // nothing.
        if let Some(last) = floor.last {
            let leader_id = LeaderId { term: floor.term + 1, voted_for: self.identity.raft_id };
            let vote = VoteGiven { leader_id, committed: false };
            batch.push(Op::PutMeta { key: Meta::Vote, value: encode_vote(&vote) });
            batch.push(Op::PutMeta { key: Meta::Floor, value: encode(&last) });
        }
        claim(self.disk.database())?.into_iter().for_each(|op| batch.push(op));
        self.disk.commit(batch).await?;
        tracing::info!(
            "this data folder is a copy, but no member has newer data: the node goes on with it"
        );
        Ok(boot)
    }
}

fn answers_as<W: World>(link: &Link<W>, id: u64) -> bool {
    matches!(&*link.line().borrow_watched(), Line::Up { hello, .. } if hello.raft_id == Some(id))
}

/// Ends this node when another member reports that this node has lost confirmed data. At its next
/// start, the node treats its storage like a copy.
pub(crate) async fn heed<W: World>(
    peers: Peers<W>,
    office: Arc<Office<W>>,
    fatal: Fatal<W::Runtime>,
) {
    loop {
        if let Some(why) = peers.forgotten() {
            tracing::error!(reason = %why, "this node has forgotten something: it starts again");
            let ended = match office.disk.commit(Batch::new().with(disown())).await {
                Ok(()) => Ended::Again,
                Err(error) => Ended::Failed(error.to_string()),
            };
            return fatal.raise(ended);
        }
        W::Runtime::sleep(LOOK_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn knows(last: (u64, u64), voters: &[u64]) -> Recollection {
        let reach = Reach { term: last.0, last: Some(last) };
        Recollection { reach, voters: voters.iter().copied().collect(), starts: 2, decides: false }
    }

    fn decided(own: &Recollection, others: &[(u64, Recollection)], is_patient: bool) -> Verdict {
        decide((3, own), &others.iter().cloned().collect(), is_patient)
    }

    const THREE: &[u64] = &[1, 2, 3];

    #[test]
    fn a_majority_takes_the_copy_in_as_a_new_member() {
        let own = knows((2, 50), THREE);
        let decides = Recollection { decides: true, ..knows((4, 90), THREE) };
        let others = [(1, decides), (2, knows((4, 90), THREE))];
        assert_eq!(decided(&own, &others, false), Verdict::Return(1));
        assert_eq!(decided(&own, &others[..1], false), Verdict::Return(1));
        assert_eq!(decided(&own, &others[1..], true), Verdict::Wait([1].into()));
    }

    #[test]
    fn copies_go_on_when_all_voters_are_there_and_nothing_below_the_longest_log_leads() {
        let own = knows((2, 50), THREE);
        let others = [(1, knows((3, 40), THREE)), (2, knows((2, 90), THREE))];
        assert_eq!(decided(&own, &others, false), Verdict::Wait(BTreeSet::new()));
        let floor = Reach { term: 3, last: Some((3, 40)) };
        assert_eq!(decided(&own, &others, true), Verdict::Continue { floor, starts: 2 });
    }

    #[test]
    fn a_node_without_other_members_goes_on() {
        let own = knows((2, 50), &[3]);
        assert_eq!(decided(&own, &[], false), Verdict::Wait(BTreeSet::new()));
        let Verdict::Continue { floor, .. } = decided(&own, &[], true) else {
            panic!("it must not wait for anybody");
        };
        assert_eq!(floor, own.reach);
    }

    #[test]
    fn the_longest_log_says_who_votes() {
        // Since the copy was made, two new members have joined.
        let own = knows((2, 50), &[3]);
        let others = [(1_009, knows((2, 70), &[3, 1_009, 1_020]))];
        assert_eq!(decided(&own, &others, true), Verdict::Wait([1_020].into()));
        // The node has continued alone, and the other members have continued without the node.
        let alone = knows((9, 60), &[3]);
        assert_eq!(decided(&alone, &others, true), Verdict::Wait([1_020].into()));
        let others = [(1_009, knows((2, 70), &[3, 1_009]))];
        assert_eq!(decided(&alone, &others, true), Verdict::Wait(BTreeSet::new()));
        let behind = knows((2, 60), &[3]);
        assert!(matches!(decided(&behind, &others, true), Verdict::Continue { .. }));
    }
}
