//! Reports the progress of a cluster upgrade, and finalises the upgrade at an operator's request.
//!
//! The cluster has a version number, called its feature level, that determines which commands are
//! allowed in the Raft log. Commands added by a new Tern version stay disabled until the operator
//! raises the cluster's feature level. [`cluster::upgrade`] decides whether the cluster is ready
//! for a higher feature level.

use backend::{ApiError, Unavailable};
use cluster::upgrade::{FinishRefusal, MemberVersion, decide_finish};
use reports::{MemberLevel, UpgradeInfo};
use store::levels::switched_off;
use store::limits::{FEATURE_LEVEL, PREVIOUS_LEVEL};
use store::{Command, Reply, RequestId, State};

use crate::env::net::ANOTHER_NODE;
use crate::env::runtime::WatchReceiver;
use crate::peer::Peers;
use crate::peer::link::LinkState;
use crate::peer::message::is_too_old;
use crate::peer::rpc::MemberContext;

/// The message shown to the operator when the upgrade is ready to be finalised.
const READY: &str = "all members run the new version. When you no longer need a way back, run \
                     `tern cluster upgrade finish`; `tern cluster upgrade status` shows what is \
                     switched off until then";

/// The feature levels of the cluster and of its members. A feature level is a version number that
/// determines which commands are allowed in the Raft log. All values come from the replicated
/// state.
pub(crate) struct Levels {
    cluster: u32,
    /// For each member: its raft id, its name, and the feature level that its binary supports.
    members: Vec<(u64, String, u32)>,
}

impl Levels {
    pub(crate) fn of(state: &State) -> Self {
        let members = state.live_members();
        let members = members.map(|(id, one)| (id.0, one.identity.name.clone(), one.feature_level));
        Self { cluster: state.feature_level(), members: members.collect() }
    }

    /// Returns advice for the operator if an upgrade is unfinished. The advice appears in the
    /// cluster status.
    ///
    /// * `own`: raft id of this node.
    pub(crate) fn advice(self, own: u64, peers: &Peers) -> Option<String> {
        next_step(self.cluster, &self.versions(own, peers))
    }

    fn versions(self, own: u64, peers: &Peers) -> Vec<MemberVersion> {
        let version = |(id, name, logged): (u64, String, u32)| {
            let running = if id == own { Some(FEATURE_LEVEL) } else { announced_level(peers, id) };
            // When a member is downgraded, its handshake reveals the older version immediately, but
            // the replicated state is updated only later. Use the lower of the two feature levels.
            let level = running.map_or(logged, |running| running.min(logged));
            MemberVersion { name, level, is_running: running.is_some() }
        };
        self.members.into_iter().map(version).collect()
    }
}

/// Returns the highest feature level that a member's binary can support, as its handshake shows.
/// Returns `None` if the member is not responding.
fn announced_level(peers: &Peers, raft_id: u64) -> Option<u32> {
    let link = peers.link(raft_id)?;
    level_of_link(&link.watch().borrow_watched(), link.is_responsive())
}

fn level_of_link(state: &LinkState, is_responsive: bool) -> Option<u32> {
    match state {
        LinkState::Up { hello, .. } => is_responsive.then_some(hello.feature_level),
        LinkState::Down(why) if is_too_old(why) && !why.contains(ANOTHER_NODE) => {
            Some(PREVIOUS_LEVEL - 1)
        }
        LinkState::Down(_) | LinkState::Removed => None,
    }
}

/// Returns the next upgrade step for the operator, or `None` if no upgrade is in progress.
fn next_step(level: u32, members: &[MemberVersion]) -> Option<String> {
    match decide_finish(level, members) {
        Ok(higher) => higher.map(|_| READY.to_owned()),
        Err(refusal) => Some(format!("an upgrade is unfinished: {refusal}")),
    }
}

/// Responds to an API request for the upgrade status. If `finish` is true, this function also
/// finalises the upgrade: it raises the cluster's feature level to enable the new version's
/// commands.
pub(crate) async fn respond(
    context: &MemberContext,
    peers: &Peers,
    finish: bool,
) -> Result<UpgradeInfo, ApiError> {
    let levels = context.with_state(Levels::of).await;
    let levels = levels.ok_or(ApiError::Unavailable(Unavailable::Starting))?;
    let (mut level, members) = (levels.cluster, levels.versions(context.identity.raft_id, peers));
    let refused = |refusal: FinishRefusal| ApiError::Conflict(refusal.to_string());
    if finish && let Some(higher) = decide_finish(level, &members).map_err(refused)? {
        let mut request = [0; 16];
        request.copy_from_slice(&peers.world().seed()[..16]);
        match context.commit(RequestId(request), Command::RaiseFeatureLevel(higher)).await {
            Some(Reply::Refused(refusal)) => return Err(ApiError::Conflict(refusal.to_string())),
            Some(_) => level = higher,
            None => return Err(ApiError::UnknownOutcome),
        }
        tracing::info!(feature_level = level, "the upgrade is finished");
    }
    let next_step = next_step(level, &members);
    let member = |MemberVersion { name, level, is_running }| MemberLevel {
        name,
        feature_level: level,
        running: is_running,
    };
    Ok(UpgradeInfo {
        feature_level: level,
        finished: next_step.is_none(),
        members: members.into_iter().map(member).collect(),
        switched_off: switched_off(level).collect(),
        next_step,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::message::tests::first_hello;

    #[test]
    fn a_member_that_is_refused_for_its_age_runs_an_older_version() {
        let ours = first_hello("n1@h", FEATURE_LEVEL);
        let why = ours.version_mismatch(&first_hello("n3@h", PREVIOUS_LEVEL - 1)).unwrap();
        let level = |why: &str| level_of_link(&LinkState::Down(why.into()), false);
        assert_eq!(level(&why), Some(PREVIOUS_LEVEL - 1));
        assert_eq!(level(&format!("{ANOTHER_NODE}: {why}")), None);
        assert_eq!(level("connection refused"), None);
    }
}
