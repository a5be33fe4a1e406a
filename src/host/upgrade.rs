//! Shows how far an upgrade is, and finishes it when an operator asks for that.
//!
//! [`cluster::upgrade`] decides whether the feature level of the log may rise.

use cluster::upgrade::{FinishRefusal, Version, decide_finish};
use node::api::wire::{MemberLevel, UpgradeInfo};
use node::api::{ApiError, Outcome, Unavailable};
use store::levels::switched_off;
use store::limits::FEATURE_LEVEL;
use store::{Command, Reply, RequestId, State};

use crate::desk::Office;
use crate::message::local::CallReply;
use crate::peer::Peers;
use crate::peer::link::Line;
use crate::runtime::WatchReceiver;
use crate::world::World;

/// The advice when nothing stands in the way of the finish.
const READY: &str = "all members run the new version. When you no longer need a way back, run \
                     `tern cluster upgrade finish`; `tern cluster upgrade status` shows what is \
                     switched off until then";

/// The feature levels that the log has recorded.
pub(crate) struct Levels {
    cluster: u32,
    /// Raft id, name and feature level of each member.
    members: Vec<(u64, String, u32)>,
}

impl Levels {
    pub(crate) fn of(state: &State) -> Self {
        let members = state.live_members();
        let members = members.map(|(id, one)| (id.0, one.plate.name.clone(), one.feature_level));
        Self { cluster: state.feature_level(), members: members.collect() }
    }

    /// Returns the advice about an unfinished upgrade for the description of the cluster.
    ///
    /// * `own`: raft id of this node.
    pub(crate) fn advice<W: World>(self, own: u64, peers: &Peers<W>) -> Option<String> {
        next_step(self.cluster, &self.versions(own, peers))
    }

    fn versions<W: World>(self, own: u64, peers: &Peers<W>) -> Vec<Version> {
        let version = |(id, name, logged): (u64, String, u32)| {
            let running = if id == own { Some(FEATURE_LEVEL) } else { greeted_level(peers, id) };
            // A member that has just gone back to an older version greets before the log knows it.
            let level = running.map_or(logged, |running| running.min(logged));
            Version { name, level, is_running: running.is_some() }
        };
        self.members.into_iter().map(version).collect()
    }
}

/// Returns the feature level in a member's greeting; `None` if the member does not answer.
fn greeted_level<W: World>(peers: &Peers<W>, raft_id: u64) -> Option<u32> {
    let line = peers.link(raft_id).filter(|link| link.is_lively())?.line();
    let Line::Up { hello, .. } = &*line.borrow_watched() else { return None };
    Some(hello.feature_level)
}

/// Returns what an operator does next; `None` if no upgrade is unfinished.
fn next_step(level: u32, members: &[Version]) -> Option<String> {
    match decide_finish(level, members) {
        Ok(higher) => higher.map(|_| READY.to_owned()),
        Err(refusal) => Some(format!("an upgrade is unfinished: {refusal}")),
    }
}

/// Answers an API call about the upgrade, after raising the feature level if `finish` is set.
pub(crate) async fn answer<W: World>(
    office: &Office<W>,
    peers: &Peers<W>,
    finish: bool,
) -> CallReply {
    let levels = office.look(Levels::of).await;
    let levels = levels.ok_or(ApiError::Unavailable(Unavailable::Starting))?;
    let (mut level, members) = (levels.cluster, levels.versions(office.identity.raft_id, peers));
    let refused = |refusal: FinishRefusal| ApiError::Conflict(refusal.to_string());
    if finish && let Some(higher) = decide_finish(level, &members).map_err(refused)? {
        let mut request = [0; 16];
        request.copy_from_slice(&peers.world().seed()[..16]);
        match office.decide(RequestId(request), Command::RaiseFeatureLevel(higher)).await {
            Some(Reply::Refused(refusal)) => return Err(ApiError::Conflict(refusal.to_string())),
            Some(_) => level = higher,
            None => return Err(ApiError::UnknownOutcome),
        }
        tracing::info!(feature_level = level, "the upgrade is finished");
    }
    let next_step = next_step(level, &members);
    let member = |Version { name, level, is_running }| MemberLevel {
        name,
        feature_level: level,
        running: is_running,
    };
    Ok(Outcome::Upgrade(UpgradeInfo {
        feature_level: level,
        finished: next_step.is_none(),
        members: members.into_iter().map(member).collect(),
        switched_off: switched_off(level).map(str::to_owned).collect(),
        next_step,
    }))
}
