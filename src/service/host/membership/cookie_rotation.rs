//! Rotates the cluster cookie (the nodes' shared secret) at an operator's request.
//!
//! [`cluster::cookie_rotation`] plans the steps for replacing the cluster cookie. Each node saves
//! the old and the new cookie through its I/O layer (the [`World`] trait). While the cluster cookie
//! is being replaced, the nodes send each other the new secret in their requests. Requests that
//! carry the new cluster cookie are therefore sent only to peers that have authenticated as
//! members.

use backend::{ApiError, Unavailable};
use clock::Duration;
use cluster::cookie::cookie_from_random;
use cluster::cookie_rotation::{
    Cookie, Participant, Phase, Report, RotationRequest, Stage, StatusResponse, Step, plan,
};
use futures_util::future::join_all;
use reports::CookieRotation;
use store::MemberStatus;

use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::env::world::World;
use crate::peer::Peers;
use crate::peer::message::{Rejection, Request, Response};
use crate::peer::rpc::MemberContext;

/// How long to wait for a member's response to each step of rotating the cluster cookie.
const STEP_MAX: Duration = Duration::from_secs(5);
/// Delay before retrying a request when a member has not responded.
const STEP_AGAIN: Duration = Duration::from_millis(50);

/// The error for a member that failed to perform one step of a cookie rotation.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error("it does not answer")]
    Away,
    #[error("{0}")]
    Refused(String),
}

/// Asks one member to perform a step of the cookie rotation. The member can be this node itself.
///
/// * `timeout`: how long to keep retrying the request if the member does not respond.
async fn send(
    (context, peers): (&MemberContext, &Peers),
    raft_id: u64,
    step: Step,
    timeout: Duration,
) -> Result<Report, StepError> {
    if raft_id == context.identity.raft_id {
        return peers.world().rotate_cookie(step).await.map_err(StepError::Refused);
    }
    let (request, until) = (Request::Cookie(step), peers.now() + timeout);
    loop {
        let link = peers.link(raft_id).ok_or(StepError::Away)?;
        match link.request(&request, STEP_MAX).await {
            Ok(Response::Cookie(report)) => return Ok(report),
            Ok(Response::No(Rejection::Refused(why))) => return Err(StepError::Refused(why)),
            Ok(_) | Err(_) if peers.now() >= until => return Err(StepError::Away),
            Ok(_) | Err(_) => Runtime::sleep(STEP_AGAIN).await,
        }
    }
}

/// Asks every member how far it has progressed in replacing the cluster cookie. Returns the
/// members' Raft ids and their responses.
async fn collect_statuses(
    context: &MemberContext,
    peers: &Peers,
) -> Result<(Vec<u64>, Vec<Participant>), ApiError> {
    let members = context.with_state(|state| {
        let members = state.live_members();
        members.map(|(id, one)| (id.0, one.identity.name.clone(), one.status)).collect::<Vec<_>>()
    });
    let members = members.await.ok_or(ApiError::Unavailable(Unavailable::Starting))?;
    let voters = &context.consensus.membership().voters;
    let requests = members.into_iter().map(|(id, name, status)| async move {
        let is_down = matches!(status, MemberStatus::Down | MemberStatus::Cleaned);
        let timeout = if is_down { Duration::ZERO } else { STEP_MAX };
        let seen = match send((context, peers), id, Step::Status, timeout).await {
            Ok(report) => StatusResponse::Reports(report),
            Err(StepError::Away | StepError::Refused(_)) => StatusResponse::Away,
        };
        (id, Participant { name, votes: voters.contains(&id), seen })
    });
    Ok(join_all(requests).await.into_iter().unzip())
}

/// Rotates the cluster cookie as the operator has requested.
pub(crate) async fn rotate(
    context: &MemberContext,
    peers: &Peers,
    order: &RotationRequest,
) -> Result<CookieRotation, ApiError> {
    let (ids, mut participants) = collect_statuses(context, peers).await?;
    let drawn = Cookie::new(&zeroize::Zeroizing::new(cookie_from_random(peers.world().seed())));
    let plan =
        plan(order, &participants, drawn).map_err(|why| ApiError::Conflict(why.to_string()))?;
    for (index, step) in plan.steps {
        let participant = &mut participants[index];
        let report = send((context, peers), ids[index], step, STEP_MAX).await.map_err(|why| {
            ApiError::Conflict(format!(
                "the rotation has stopped at {}: {why}. The members can still talk with each \
                 other. To finish it, repeat `tern cluster cookie rotate`",
                participant.name
            ))
        })?;
        participant.seen = StatusResponse::Reports(report);
    }
    let names = |is_meant: fn(&Report) -> bool| {
        let meant = |one: &&Participant| match &one.seen {
            StatusResponse::Reports(report) => is_meant(report),
            StatusResponse::Away => false,
        };
        participants.iter().filter(meant).map(|one| one.name.clone()).collect()
    };
    Ok(CookieRotation {
        phase: order.until.unwrap_or(Phase::Drop).into(),
        resumed: plan.resumes,
        reached: names(|_| true),
        left_behind: plan.left_behind,
        outdated_settings: names(|report| report.is_setting_outdated),
    })
}

/// Returns a warning for the cluster status, if one is needed. The warning reports an unfinished
/// cookie rotation on this node, or an outdated `cluster.cookie` setting.
pub(crate) async fn advice(world: &dyn World) -> Option<String> {
    let report = world.rotate_cookie(Step::Status).await.ok()?;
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
