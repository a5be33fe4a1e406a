//! Rotates the cluster cookie (the nodes' shared secret) at an operator's request.
//!
//! [`cluster::rotation`] plans the steps for replacing the cluster cookie. Each node saves the old
//! and the new cookie through its I/O layer (the [`World`] trait). While the cluster cookie is
//! being replaced, the nodes send each other the new secret in their requests. Requests that carry
//! the new cluster cookie are therefore sent only to peers that have authenticated as members.

use clock::Duration;
use cluster::cookie::cookie_from_random;
use cluster::rotation::{Cookie, Order, Party, Phase, Report, Seen, Stage, Step, plan};
use futures_util::future::join_all;
use node::api::wire::CookieRotation;
use node::api::{ApiError, Outcome, Unavailable};
use store::MemberStatus;

use crate::desk::Office;
use crate::message::local::CallReply;
use crate::message::peer::{Answer, Ask, Denial};
use crate::peer::Peers;
use crate::peer::door::UNKNOWN_ASK;
use crate::runtime::AsyncRuntime;
use crate::world::World;

/// How long to wait for a member's response to each step of rotating the cluster cookie.
const STEP_MAX: Duration = Duration::from_secs(5);
/// Delay before retrying a request when a member has not responded.
const STEP_AGAIN: Duration = Duration::from_millis(50);

/// The error for a member that failed to perform one step of a cookie rotation.
#[derive(Debug, thiserror::Error)]
enum Missed {
    #[error("it does not answer")]
    Away,
    #[error("its version of Tern is too old")]
    TooOld,
    #[error("{0}")]
    Refused(String),
}

/// Asks one member to perform a step of the cookie rotation. The member can be this node itself.
///
/// * `patience`: how long to keep retrying the request if the member does not respond.
async fn send<W: World>(
    (office, peers): (&Office<W>, &Peers<W>),
    raft_id: u64,
    step: Step,
    patience: Duration,
) -> Result<Report, Missed> {
    if raft_id == office.identity.raft_id {
        return peers.world().turn_cookie(step).await.map_err(Missed::Refused);
    }
    let (ask, until) = (Ask::Cookie(step), peers.now() + patience);
    loop {
        let link = peers.link(raft_id).ok_or(Missed::Away)?;
        match link.ask(&ask, STEP_MAX).await {
            Ok(Answer::Cookie(report)) => return Ok(report),
            Ok(Answer::No(Denial::Refused(why))) => return Err(Missed::Refused(why)),
            Ok(Answer::No(Denial::Because(why))) if why == UNKNOWN_ASK => {
                return Err(Missed::TooOld);
            }
            Ok(_) | Err(_) if peers.now() >= until => return Err(Missed::Away),
            Ok(_) | Err(_) => W::Runtime::sleep(STEP_AGAIN).await,
        }
    }
}

/// Asks every member how far it has progressed in replacing the cluster cookie. Returns the
/// members' Raft ids and their responses.
async fn survey<W: World>(
    office: &Office<W>,
    peers: &Peers<W>,
) -> Result<(Vec<u64>, Vec<Party>), ApiError> {
    let members = office.look(|state| {
        let members = state.live_members();
        members.map(|(id, one)| (id.0, one.plate.name.clone(), one.status)).collect::<Vec<_>>()
    });
    let members = members.await.ok_or(ApiError::Unavailable(Unavailable::Starting))?;
    let voters = &office.consensus.composition().voters;
    let looks = members.into_iter().map(|(id, name, status)| async move {
        let is_down = matches!(status, MemberStatus::Down | MemberStatus::Cleaned);
        let patience = if is_down { Duration::ZERO } else { STEP_MAX };
        let seen = match send((office, peers), id, Step::Look, patience).await {
            Ok(report) => Seen::Reports(report),
            Err(Missed::TooOld) => Seen::TooOld,
            Err(Missed::Away | Missed::Refused(_)) => Seen::Away,
        };
        (id, Party { name, votes: voters.contains(&id), seen })
    });
    Ok(join_all(looks).await.into_iter().unzip())
}

/// Rotates the cluster cookie as the operator has requested.
pub(crate) async fn rotate<W: World>(
    office: &Office<W>,
    peers: &Peers<W>,
    order: &Order,
) -> CallReply {
    let (ids, mut parties) = survey(office, peers).await?;
    let drawn = Cookie::new(&zeroize::Zeroizing::new(cookie_from_random(peers.world().seed())));
    let plan = plan(order, &parties, drawn).map_err(|why| ApiError::Conflict(why.to_string()))?;
    for (index, step) in plan.steps {
        let party = &mut parties[index];
        let report = send((office, peers), ids[index], step, STEP_MAX).await.map_err(|why| {
            ApiError::Conflict(format!(
                "the rotation has stopped at {}: {why}. The members can still talk with each \
                 other. To finish it, repeat `tern cluster cookie rotate`",
                party.name
            ))
        })?;
        party.seen = Seen::Reports(report);
    }
    let names = |is_meant: fn(&Report) -> bool| {
        let meant = |one: &&Party| matches!(&one.seen, Seen::Reports(report) if is_meant(report));
        parties.iter().filter(meant).map(|one| one.name.clone()).collect()
    };
    Ok(Outcome::CookieRotation(CookieRotation {
        phase: order.until.unwrap_or(Phase::Drop).into(),
        resumed: plan.resumes,
        reached: names(|_| true),
        left_behind: plan.left_behind,
        outdated_settings: names(|report| report.is_setting_outdated),
    }))
}

/// Returns a warning for the cluster status, if one is needed. The warning reports an unfinished
/// cookie rotation on this node, or an outdated `cluster.cookie` setting.
pub(crate) async fn advice<W: World>(world: &W) -> Option<String> {
    let report = world.turn_cookie(Step::Look).await.ok()?;
    let text = if report.stage != Stage::Settled {
        "a rotation of the cookie is unfinished, and this node accepts two cookies: repeat `tern \
         cluster cookie rotate`"
    } else if report.is_setting_outdated {
        "this node was started with a replaced cookie in the setting cluster.cookie, and uses the \
         one in its data folder: the setting must have the new one; this note ends at a restart"
    } else {
        return None;
    };
    Some(text.to_owned())
}
