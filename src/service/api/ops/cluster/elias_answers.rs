//! Gives Tern's own ping, join and removal the form of EliasDB's cluster API. As in EliasDB, one
//! that fails has the status 403.
//!
//! Source: `api/v1/cluster.go`, `cluster/manager/manager.go` and `cluster/manager/server.go` in the
//! krotik/eliasdb repository.

use cluster::identity::is_called;

use crate::ApiError;
use crate::context::RequestContext;
use crate::wire::{
    EliasMemberInfo, EliasPeer, EliasState, MemberDetails, MemberLogLine, MembershipResponse,
    PingResult,
};

/// Gives a refusal EliasDB's status and the beginning of its text. An error that a retry can cure
/// keeps its status.
pub(super) fn forbidden(beginning: &str, error: ApiError) -> ApiError {
    match error.http_status() {
        503 => error,
        _ => ApiError::PermissionDenied(format!("{beginning}: {error}")),
    }
}

pub(super) fn member_info(member: MemberDetails) -> (String, EliasMemberInfo) {
    let info = match member.report.map(|report| report.url) {
        None => EliasMemberInfo::Failed { error: member.error },
        Some(url) if url.is_empty() => EliasMemberInfo::Terminal { termurl: url },
        Some(url) => EliasMemberInfo::Terminal { termurl: format!("{url}/db/cluster.html") },
    };
    (member.info.name, info)
}

pub(super) fn log_line(line: MemberLogLine) -> String {
    format!("{} {}", line.time.unix_micros() / 1_000, line.message)
}

pub(super) async fn state(cx: &RequestContext) -> Result<EliasState, ApiError> {
    let membership = cx.membership()?;
    let mut cluster = membership.describe().await?;
    let history = membership.history_report().await?;
    let own = cluster.node_id;
    cluster.members.sort_by_key(|member| (member.node_id != own, member.name.clone()));
    let leader = cluster.members.iter().find(|member| member.leads);
    let mut state = EliasState {
        replication: match cx.state.history_layout().factor {
            0 => u32::try_from(cluster.members.len()).unwrap_or(u32::MAX),
            factor => factor.into(),
        },
        warnings: history
            .map(|one| one.shortage)
            .into_iter()
            .filter(|text| !text.is_empty())
            .collect(),
        ts: vec![
            leader.map(|one| one.name.clone()).unwrap_or_default(),
            cx.state.applied_index().to_string(),
        ],
        tsold: vec![String::new(), "0".to_owned()],
        ..EliasState::default()
    };
    for member in cluster.members {
        if !member.running
            && let Some(why) = membership.why_unreachable(member.node_id)
        {
            state.failed.extend([member.name.clone(), why]);
        }
        state.members.extend([member.name, member.address]);
    }
    Ok(state)
}

/// Pings a node, and checks that it has the name that the operator expects.
pub(super) async fn reach(cx: &RequestContext, peer: &EliasPeer) -> Result<PingResult, ApiError> {
    let membership = cx.membership()?;
    let target = match peer.netaddr.trim() {
        "" => membership.raft_id(peer.name.clone()).await?.to_string(),
        address => address.to_owned(),
    };
    let result = membership.ping(target).await?;
    if !result.answered {
        return Err(ApiError::Conflict(result.error));
    }
    if !is_called(&result.name, peer.name.trim()) {
        let why = format!("the node at {} is called {}", result.address, result.name);
        return Err(ApiError::Conflict(why));
    }
    Ok(result)
}

pub(super) async fn eject(cx: &RequestContext, name: &str) -> Result<MembershipResponse, ApiError> {
    let membership = cx.membership()?;
    let raft_id = membership.raft_id(name.to_owned()).await?;
    if raft_id == membership.raft_id(String::new()).await? {
        let why = "a member cannot eject itself: ask another one, or run `tern cluster leave`";
        return Err(ApiError::Conflict(why.to_owned()));
    }
    membership.remove(raft_id.to_string()).await
}
