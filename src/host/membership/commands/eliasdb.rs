//! Answers EliasDB's cluster API by Tern's own ping, join and removal. As in EliasDB, a ping, join
//! or eject that fails has the status 403.
//!
//! Source: `api/v1/cluster.go`, `cluster/manager/manager.go` and `cluster/manager/server.go` in the
//! krotik/eliasdb repository.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use api::wire::{
    EliasLog, EliasMemberInfo, EliasPeer, EliasPong, EliasState, Empty, MemberDetails,
    MemberLogLine, PingResult,
};
use api::{ApiError, EliasRequest, Outcome};

use super::members::is_called;
use super::{Handled, MembershipApi, starting};
use crate::env::world::World;
use crate::event_loop::message::CallReply;
use crate::peer::rpc::MemberContext;

/// Gives a refusal EliasDB's status and the beginning of its text. An error that a retry can cure
/// keeps its status.
fn forbidden(beginning: &str, error: ApiError) -> ApiError {
    match error.http_status() {
        503 => error,
        _ => ApiError::PermissionDenied(format!("{beginning}: {error}")),
    }
}

fn member_info(member: MemberDetails) -> (String, EliasMemberInfo) {
    let info = match member.report.map(|report| report.url) {
        None => EliasMemberInfo::Failed { error: member.error },
        Some(url) if url.is_empty() => EliasMemberInfo::Terminal { termurl: url },
        Some(url) => EliasMemberInfo::Terminal { termurl: format!("{url}/db/cluster.html") },
    };
    (member.info.name, info)
}

fn log_line(line: MemberLogLine) -> String {
    format!("{} {}", line.time.unix_micros() / 1_000, line.message)
}

impl<W: World> MembershipApi<W> {
    pub(super) async fn serve_elias(
        &self,
        context: &Arc<MemberContext<W>>,
        request: EliasRequest,
    ) -> Result<Handled<W>, ApiError> {
        let outcome = match request {
            EliasRequest::State => Outcome::EliasState(self.elias_state(context).await?),
            EliasRequest::MemberInfos => {
                let members = self.members(context).await?.members;
                Outcome::EliasMemberInfos(members.into_iter().map(member_info).collect())
            }
            EliasRequest::Log => {
                let log = self.world.recent_log(context.log_cleared.load(Ordering::Relaxed));
                Outcome::EliasLog(EliasLog(log.lines.into_iter().map(log_line).collect()))
            }
            EliasRequest::ClearLog => {
                context.log_cleared.store(self.world.recent_log(0).next, Ordering::Relaxed);
                Outcome::Empty(Empty {})
            }
            EliasRequest::Ping(peer) => {
                let reached = self.reach(context, &peer).await;
                let reached = reached.map_err(|why| forbidden("Ping returned an error", why))?;
                let mut pong = vec!["Pong".to_owned()];
                if reached.is_member {
                    let EliasState { ts, tsold, .. } = self.elias_state(context).await?;
                    pong.extend(ts.into_iter().chain(tsold));
                }
                Outcome::EliasPong(EliasPong(pong))
            }
            EliasRequest::Join(peer) => {
                let refused = |why| forbidden("Could not join the cluster", why);
                self.reach(context, &peer).await.map_err(refused)?;
                return self.join(context, &peer.netaddr, false, false).await.map_err(refused);
            }
            EliasRequest::Eject(name) => {
                let ejected = self.eject(context, &name).await;
                ejected.map_err(|why| forbidden(&format!("Could not eject {name}"), why))?
            }
        };
        Ok(Handled { reply: Ok(outcome), restart: None })
    }

    async fn elias_state(&self, context: &MemberContext<W>) -> Result<EliasState, ApiError> {
        let mut cluster = self.cluster(context).await?;
        let read =
            context.with_state(|state| (state.applied_index(), state.history_layout().factor));
        let (applied, factor) = read.await.ok_or_else(starting)?;
        let history = context.history_report(self.peers()).await;
        let own = cluster.node_id;
        cluster.members.sort_by_key(|member| (member.node_id != own, member.name.clone()));
        let leader = cluster.members.iter().find(|member| member.leads);
        let mut state = EliasState {
            replication: match factor {
                0 => u32::try_from(cluster.members.len()).unwrap_or(u32::MAX),
                factor => factor.into(),
            },
            warnings: history
                .map(|one| one.shortage)
                .into_iter()
                .filter(|text| !text.is_empty())
                .collect(),
            ts: vec![leader.map(|one| one.name.clone()).unwrap_or_default(), applied.to_string()],
            tsold: vec![String::new(), "0".to_owned()],
            ..EliasState::default()
        };
        for member in cluster.members {
            if !member.running
                && let Err(why) = self.responsive_link(member.node_id)
            {
                state.failed.extend([member.name.clone(), why.to_string()]);
            }
            state.members.extend([member.name, member.address]);
        }
        Ok(state)
    }

    /// Pings a node, and checks that it has the name that the operator expects.
    async fn reach(
        &self,
        context: &MemberContext<W>,
        EliasPeer { name, netaddr }: &EliasPeer,
    ) -> Result<PingResult, ApiError> {
        let target = match netaddr.trim() {
            "" => self.member(context, name).await?.raft_id.to_string(),
            address => address.to_owned(),
        };
        let result = self.ping(context, &target).await?;
        if !result.answered {
            return Err(ApiError::Conflict(result.error));
        }
        if !is_called(&result.name, name.trim()) {
            let why = format!("the node at {} is called {}", result.address, result.name);
            return Err(ApiError::Conflict(why));
        }
        Ok(result)
    }

    async fn eject(&self, context: &Arc<MemberContext<W>>, name: &str) -> CallReply {
        let member = self.member(context, name).await?;
        if member.raft_id == context.identity.raft_id {
            let why = "a member cannot eject itself: ask another one, or run `tern cluster leave`";
            return Err(ApiError::Conflict(why.to_owned()));
        }
        self.remove(context, &member.raft_id.to_string()).await
    }
}
