//! Asks members for their reports and logs, and tells them to drain. No call needs a quorum, and
//! none waits longer than [`ANSWER_MAX`] for a member.

use std::collections::BTreeSet;

use backend::ApiError;
use clock::Duration;
use cluster::clock_skew::ClockComparison;
use cluster::identity::is_called;
use futures_util::future::join_all;
use reports::{
    ClusterMembers, MemberContact, MemberDetails, MemberInfo, MemberLog, MemberPreview,
    MemberReport,
};
use serde::de::DeserializeOwned;

use super::{MembershipApi, starting};
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::health::{alerts, preview};
use crate::peer::acceptor::UNKNOWN_REQUEST;
use crate::peer::link::{Link, LinkState, RequestError};
use crate::peer::message::member::MemberCall;
use crate::peer::message::{Rejection, Request, Response};
use crate::peer::rpc::MemberContext;

/// How long this node waits for the answer of another node.
pub(super) const ANSWER_MAX: Duration = Duration::from_secs(2);

/// Why a member has not given what it was asked for.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum AskError {
    /// Nothing was sent.
    #[error("{0}")]
    Unreachable(String),
    #[error("no answer within {} s", ANSWER_MAX.as_secs())]
    NoAnswer,
    #[error("its version of Tern is too old for this")]
    TooOld,
    #[error("{0}")]
    Refused(String),
}

impl From<RequestError> for AskError {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Unreachable(why) => Self::Unreachable(why),
            RequestError::Unknown => Self::NoAnswer,
        }
    }
}

/// A member as an operator can name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Named {
    pub(crate) raft_id: u64,
    pub(super) name: String,
    pub(super) address: String,
}

/// Finds the member that `text` names, by raft id or by name.
///
/// * Errors: several members have this name.
fn find(members: Vec<Named>, text: &str) -> Result<Option<Named>, ApiError> {
    if let Some(member) = members.iter().find(|one| text.parse() == Ok(one.raft_id)) {
        return Ok(Some(member.clone()));
    }
    let mut found: Vec<_> = members.into_iter().filter(|one| is_called(&one.name, text)).collect();
    if found.len() > 1 {
        let all: Vec<_> =
            found.iter().map(|one| format!("{} ({})", one.raft_id, one.name)).collect();
        let why = format!("several members are called `{text}`: give one of {}", all.join(", "));
        return Err(ApiError::invalid("member", why));
    }
    Ok(found.pop())
}

/// Turns a rejection into its error.
pub(super) fn accepted(response: Response) -> Result<Response, AskError> {
    let Response::No(rejection) = response else { return Ok(response) };
    Err(match rejection {
        Rejection::Because(why) if why == UNKNOWN_REQUEST => AskError::TooOld,
        Rejection::Because(why) | Rejection::Refused(why) => AskError::Refused(why),
        Rejection::NotReady
        | Rejection::NotLeader(_)
        | Rejection::NoQuorum
        | Rejection::DiskFull => AskError::Refused("it is not ready to answer".to_owned()),
    })
}

pub(super) fn read<T: DeserializeOwned>(response: Response) -> Result<T, AskError> {
    let unreadable = |why: &str| AskError::Refused(format!("its answer is unreadable: {why}"));
    let Response::Member(json) = response else { return Err(unreadable("it is of another kind")) };
    serde_json::from_str(&json).map_err(|error| unreadable(&error.to_string()))
}

fn details(info: MemberInfo, report: Result<MemberReport, AskError>) -> MemberDetails {
    let (contact, error) = match &report {
        Ok(_) => (MemberContact::Answered, String::new()),
        Err(error @ AskError::TooOld) => (MemberContact::TooOld, error.to_string()),
        Err(error) => (MemberContact::Unreachable, error.to_string()),
    };
    MemberDetails { info, contact, error, alerts: Vec::new(), report: report.ok() }
}

impl MembershipApi {
    pub(crate) async fn member_log(
        &self,
        context: &MemberContext,
        member: &str,
        after: u64,
    ) -> Result<MemberLog, ApiError> {
        let member = self.member(context, member).await?;
        let response = self.ask(context, member.raft_id, MemberCall::Log { after }).await;
        response.and_then(read).map_err(|why| failed(&member, &why))
    }

    pub(crate) async fn preview(
        &self,
        context: &MemberContext,
        member: &str,
    ) -> Result<MemberPreview, ApiError> {
        let Named { raft_id, name, .. } = self.member(context, member).await?;
        let cluster = self.members(context).await?;
        let member = cluster.members.iter().find(|member| member.info.node_id == raft_id);
        Ok(preview::of_member(&cluster, member.ok_or_else(|| no_member(&name))?))
    }

    pub(crate) async fn drain(
        &self,
        context: &MemberContext,
        member: &str,
        undo: bool,
    ) -> Result<(), ApiError> {
        let member = self.member(context, member).await?;
        let call = if undo { MemberCall::EndDrain } else { MemberCall::Drain };
        match self.ask(context, member.raft_id, call).await {
            Ok(_) => Ok(()),
            Err(AskError::NoAnswer) => Err(ApiError::UnknownOutcome),
            Err(why) => Err(failed(&member, &why)),
        }
    }

    /// Collects the reports of all members at the same time.
    pub(crate) async fn members(
        &self,
        context: &MemberContext,
    ) -> Result<ClusterMembers, ApiError> {
        let cluster = self.describe(context).await?;
        let asked = cluster.members.into_iter().map(|info| async move {
            let report = self.ask(context, info.node_id, MemberCall::Report).await;
            details(info, report.and_then(read))
        });
        let reported = join_all(asked).await;
        let clocks = ClockComparison::new(cluster.node_id, &self.peers().clocks());
        let wrong_clocks: BTreeSet<u64> = clocks.wrong().map(|(id, _)| id).collect();
        let with_alerts = |member: &MemberDetails| {
            let has_wrong_clock = wrong_clocks.contains(&member.info.node_id);
            let alerts = alerts::of_member(member, &reported, has_wrong_clock);
            MemberDetails { alerts, ..member.clone() }
        };
        let tolerance = alerts::failure_tolerance(&reported).filter(|_| cluster.quorum);
        Ok(ClusterMembers {
            cluster_name: cluster.cluster_name,
            name: cluster.name,
            node_id: cluster.node_id,
            quorum: cluster.quorum,
            no_quorum_since: cluster.no_quorum_since,
            failure_tolerance: tolerance.unwrap_or(0),
            members: reported.iter().map(with_alerts).collect(),
            advice: cluster.advice,
            works: cluster.works,
            waits: cluster.waits,
        })
    }

    /// Finds the member that an operator has named. An empty text names this node.
    pub(super) async fn find_member(
        &self,
        context: &MemberContext,
        text: &str,
    ) -> Result<Option<Named>, ApiError> {
        let members = context.with_state(|state| {
            let named = state.live_members().map(|(id, member)| Named {
                raft_id: id.0,
                name: member.identity.name.clone(),
                address: member.identity.address.clone(),
            });
            named.collect::<Vec<_>>()
        });
        let own = context.identity.raft_id.to_string();
        let text = if text.is_empty() { own.as_str() } else { text.trim() };
        find(members.await.ok_or_else(starting)?, text)
    }

    pub(crate) async fn member(
        &self,
        context: &MemberContext,
        text: &str,
    ) -> Result<Named, ApiError> {
        self.find_member(context, text).await?.ok_or_else(|| no_member(text))
    }

    /// Returns the link to a member that has sent something recently. A request to a silent member
    /// would wait in the connection, and a drain could take effect long after its caller gave up.
    pub(crate) fn responsive_link(&self, raft_id: u64) -> Result<Link, AskError> {
        let unreachable = |why: &str| AskError::Unreachable(why.to_owned());
        let link =
            self.peers().link(raft_id).ok_or_else(|| unreachable("there is no link to it"))?;
        match link.state() {
            LinkState::Down(why) => Err(unreachable(&why)),
            LinkState::Removed => Err(unreachable("it says that this node was removed")),
            LinkState::Up { .. } if link.is_responsive() => Ok(link),
            LinkState::Up { .. } => Err(unreachable("its connection is open, but silent")),
        }
    }

    /// Sends a call to a member, which can be this node.
    async fn ask(
        &self,
        context: &MemberContext,
        raft_id: u64,
        call: MemberCall,
    ) -> Result<Response, AskError> {
        if raft_id == context.identity.raft_id {
            let response = Runtime::timeout(ANSWER_MAX, context.answer(self.peers(), call));
            return accepted(response.await.map_err(|_| AskError::NoAnswer)?);
        }
        let link = self.responsive_link(raft_id)?;
        accepted(link.request(&Request::Member(call), ANSWER_MAX).await?)
    }
}

fn failed(member: &Named, why: &AskError) -> ApiError {
    ApiError::Conflict(format!("{}: {why}", member.name))
}

fn no_member(text: &str) -> ApiError {
    let text: String = text.chars().take(64).collect();
    ApiError::NotFound(format!("no member has this name or raft id: `{text}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_found_by_raft_id_name_or_unique_short_name() {
        let named = |(raft_id, name): (u64, &str)| Named {
            raft_id,
            name: name.to_owned(),
            address: String::new(),
        };
        let members = [(1, "tern@a"), (2, "tern@b"), (7, "n3@c")].map(named);
        let id = |text| find(members.to_vec(), text).map(|one| one.map(|one| one.raft_id));
        assert_eq!([id("7"), id("n3"), id("n3@c")], [Ok(Some(7)), Ok(Some(7)), Ok(Some(7))]);
        assert_eq!([id("3"), id("n3@a"), id("n")], [Ok(None), Ok(None), Ok(None)]);
        assert!(id("tern").unwrap_err().to_string().contains("1 (tern@a), 2 (tern@b)"));
    }

    #[test]
    fn a_version_that_does_not_know_the_request_is_reported_as_too_old() {
        let response = Response::No(Rejection::Because(UNKNOWN_REQUEST.to_owned()));
        let member = details(MemberInfo::default(), accepted(response).and_then(read));
        assert_eq!((member.contact, member.report), (MemberContact::TooOld, None));
    }

    #[test]
    fn a_report_of_another_version_may_have_other_fields() {
        let response = Response::Member(r#"{"version": "9.0.0", "later": 1}"#.to_owned());
        assert_eq!(read::<MemberReport>(response).unwrap().version, "9.0.0");
    }
}
