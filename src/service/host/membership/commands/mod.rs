//! Carries out the operator's commands `cluster join`, `leave`, `remove` and `status` on a running
//! node. The submodule `join` handles `cluster join`, `members` and `ping` what is asked of other
//! nodes, and `db` and `set_copy` handle `tern db`.

mod db;
mod integration_test;
mod join;
mod members;
mod ping;
mod set_copy;

use std::collections::BTreeSet;
use std::sync::Arc;

use backend::{ApiError, Unavailable};
use clock::Duration;
use cluster::identity::{NodeName, PeerAddress};
use cluster::join::{
    IGNORED, LEFT, REMOVED, RemoveDecision, RemoveRefusal, decide_leave, decide_remove,
};
use reports::{ClusterInfo, MemberInfo, MembershipResponse};
use store::{Command, Member, MemberStatus, NodeId, Reply, RequestId, State};

use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::env::world::{StateFile, World};
use crate::event_loop::message::Local;
use crate::health::advice;
use crate::health::clock_skew;
use crate::health::disk_space::DiskStatus;
use crate::health::regions;
use crate::membership::cookie_rotation;
use crate::membership::discovery_probe::{self, EnableOutcome};
use crate::membership::identity::PendingChange;
use crate::membership::upgrade::Levels;
use crate::peer::Peers;
use crate::peer::rpc::{MemberContext, PeerRpc};

/// How long an API call waits for the cluster to remove a member.
const REMOVAL_MAX: Duration = Duration::from_secs(15);
/// The interval at which `cluster remove` checks whether the removal is complete.
const REMOVAL_POLL: Duration = Duration::from_millis(50);
/// Delay before a leaving node retries its proposal to leave the cluster.
const LEAVE_AGAIN: Duration = Duration::from_secs(1);

/// Handles the API calls that concern cluster membership.
pub(crate) struct MembershipApi {
    pub(crate) world: Arc<dyn World>,
    pub(crate) rpc: Arc<PeerRpc>,
}

/// The result of an API call that concerns cluster membership.
pub(crate) struct Handled {
    /// The response for the API caller.
    pub(crate) response: MembershipResponse,
    /// The message that makes the main loop restart this node, if the command needs a restart.
    pub(crate) restart: Option<Local>,
}

impl From<MembershipResponse> for Handled {
    fn from(response: MembershipResponse) -> Self {
        Self { response, restart: None }
    }
}

/// The node that an operator has named in a command.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Target {
    /// Name of the node, such as `n2@host`; `None` if the operator gave only an address.
    name: Option<NodeName>,
    address: PeerAddress,
    has_port: bool,
}

impl Target {
    /// Parses a node name or address from the operator: `n2`, `n2@host`, `n2@host:port` or
    /// `host:port`. A name without a host means a node on this machine.
    fn parse(text: &str, local_host: &str) -> Result<Self, String> {
        let text = text.trim();
        let (name, location) = match text.split_once('@') {
            Some((name, location)) => (Some(name), location),
            None if text.contains(':') || text.parse::<std::net::IpAddr>().is_ok() => (None, text),
            None => (Some(text), local_host),
        };
        let (host, port) = match location.rsplit_once(':') {
            // In an IPv6 address without brackets, the last colon does not introduce a port.
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, Some(port)),
            Some(_) | None => (location, None),
        };
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        let host = if bare.contains(':') { format!("[{bare}]") } else { bare.to_owned() };
        let address = port.map_or_else(|| host.clone(), |port| format!("{host}:{port}"));
        let address = address.parse::<PeerAddress>().map_err(|error| error.to_string())?;
        let name = name.map(|name| format!("{name}@{bare}").parse::<NodeName>());
        let name = name.transpose().map_err(|error| error.to_string())?;
        Ok(Self { name, address, has_port: port.is_some() })
    }
}

impl MembershipApi {
    pub(crate) async fn enable_discovery(
        &self,
        context: &Arc<MemberContext>,
    ) -> Result<Handled, ApiError> {
        match discovery_probe::enable(&self.rpc, context).await? {
            EnableOutcome::Done(state, text) => {
                Ok(MembershipResponse::new(state, text, &self.peers().hello().name).into())
            }
            EnableOutcome::Found(address) => self.join(context, &address, false, false).await,
        }
    }

    pub(crate) fn peers(&self) -> &Peers {
        &self.rpc.peers
    }

    /// Parses what the operator has typed. The name of a node of this machine needs no port.
    fn locate(&self, text: &str) -> Result<Target, ApiError> {
        let target = Target::parse(text, self.own_name()?.host()).map_err(|why| {
            ApiError::invalid("node", format!("{why} (name@host, name@host:port or host:port)"))
        })?;
        let name = target.name.as_ref().filter(|_| !target.has_port);
        Ok(match name.and_then(|name| self.peers().world().find_name(name)) {
            Some(address) => Target { address, has_port: true, ..target },
            None => target,
        })
    }

    fn own_name(&self) -> Result<NodeName, ApiError> {
        let name = self.peers().hello().name;
        name.parse().map_err(|_| ApiError::Conflict(format!("this node's name is invalid: {name}")))
    }

    pub(crate) async fn describe(&self, context: &MemberContext) -> Result<ClusterInfo, ApiError> {
        let own = context.identity.raft_id;
        let status = context.consensus.status();
        let composition = context.consensus.membership();
        let lags = context.lags(self.peers()).await;
        let responsive = self.peers().responsive();
        let is_running = move |id: u64| id == own || responsive.contains(&id);
        let reached = composition.voters.iter().filter(|id| is_running(**id)).count();
        let quorum = status.leader.is_some() && reached > composition.voters.len() / 2;
        // Raft goes on naming the last leader, also one that has lost its majority.
        let leader = status.leader.filter(|_| quorum);
        let last_leader = status.leader;
        let disks = DiskStatus::collect(&context.consensus, self.peers());
        let full_disks = disks.advice();
        let own_witness = context.consensus.node_status().witness.then_some(own);
        let states = self.peers().statuses().into_iter();
        let others = states.filter(|(_, state)| state.status.witness).map(|(id, _)| id);
        let witnesses: BTreeSet<u64> = others.chain(own_witness).collect();
        let looked = context.with_state(move |state| {
            let cluster = state.cluster().map(|one| (one.id.to_string(), one.name.clone()));
            let member = |(id, member): (NodeId, &Member)| MemberInfo {
                name: member.identity.name.clone(),
                node_id: id.0,
                status: if quorum || is_running(id.0) { member.status.name() } else { "down" }
                    .to_owned(),
                address: member.identity.address.clone(),
                boot: member.boot,
                running: is_running(id.0),
                votes: composition.voters.contains(&id.0),
                leads: leader == Some(id.0) && is_running(id.0),
                lag: if last_leader == Some(id.0) { Some(0) } else { lags.get(&id.0).copied() },
                clock_offset: None,
                witness: witnesses.contains(&id.0),
                site: member.site.map(|site| site.to_string()).unwrap_or_default(),
                schema: member.schema().name().to_owned(),
                disk_full: disks.is_full(&member.identity.name),
            };
            let members: Vec<_> = state.live_members().map(member).collect();
            (cluster, members, Levels::of(state), advice::about_sites(state))
        });
        let (cluster, mut members, levels, about_sites) = looked.await.ok_or_else(starting)?;
        let (cluster_id, cluster_name) = cluster.unwrap_or_default();
        let mut advice = advice::about_members(&members, quorum);
        let flaw = self.world.certificate_flaw();
        advice.extend(flaw.map(|flaw| format!("this node cannot use its certificate: {flaw}")));
        advice.extend(full_disks);
        advice.extend(about_sites);
        advice.extend(self.rpc.discovery.second_cluster());
        advice.extend(regions::advice(self.peers()));
        advice.extend(clock_skew::advice(self.peers(), own, &mut members));
        advice.extend(levels.advice(own, self.peers()));
        advice.extend(cookie_rotation::advice(&*self.world).await);
        let name = self.peers().hello().name;
        let info = ClusterInfo {
            cluster_id,
            cluster_name,
            name,
            node_id: own,
            quorum,
            leader,
            members,
            advice,
            ..ClusterInfo::default()
        };
        let info = context.with_node(|node, _| node.complete_cluster_info(info)).await;
        let mut info = info.ok_or_else(starting)?;
        context.add_own_advice(self.peers(), &mut info.advice).await;
        Ok(info)
    }

    pub(crate) async fn leave(
        &self,
        context: &Arc<MemberContext>,
    ) -> Result<MembershipResponse, ApiError> {
        let own = NodeId(context.identity.raft_id);
        let members = context.with_state(|state| state.live_members().count()).await;
        let members = u32::try_from(members.ok_or_else(starting)?).unwrap_or(u32::MAX);
        decide_leave(members).map_err(|refusal| ApiError::Conflict(refusal.to_string()))?;
        let intent = PendingChange::Leave { from: context.identity.cluster };
        let stored = self.world.write_state_file(StateFile::Intent, Some(&intent.encode()));
        stored.map_err(|error| failed_to("leave the cluster", &error.to_string()))?;
        match self.propose_leaving(context, own).await {
            Ok(()) => Ok(MembershipResponse::new("underway", LEFT, &self.peers().hello().name)),
            Err(error) => {
                // The API call returns an error, but the proposal to remove this node might still
                // be committed later. If the cluster does remove this node later, the node stops.
                if let Err(error) = self.world.write_state_file(StateFile::Intent, None) {
                    tracing::warn!(%error, "cannot withdraw the intent to leave");
                }
                Err(error)
            }
        }
    }

    /// Proposes a command that marks a member as leaving the cluster.
    async fn propose_leaving(
        &self,
        context: &Arc<MemberContext>,
        node: NodeId,
    ) -> Result<(), ApiError> {
        let mut request = [0; 16];
        request.copy_from_slice(&self.world.seed()[..16]);
        let removal = Command::RemoveMember { node, by: NodeId(context.identity.raft_id) };
        let command = context.with_state(move |state| match state.may_propose(&removal) {
            true => removal,
            false => Command::SetMemberStatus { node, status: MemberStatus::Leaving },
        });
        let command = command.await.ok_or_else(starting)?;
        let reply = context.commit(RequestId(request), command).await;
        let going = context.with_state(move |state| {
            state.member(node).is_none_or(|one| {
                matches!(one.status, MemberStatus::Leaving | MemberStatus::Revoked)
            })
        });
        if going.await == Some(true) {
            return Ok(());
        }
        match reply {
            Some(Reply::Refused(refusal)) => Err(ApiError::Conflict(refusal.to_string())),
            Some(_) => Ok(()),
            None => Err(ApiError::UnknownOutcome),
        }
    }

    pub(crate) async fn remove(
        &self,
        context: &Arc<MemberContext>,
        text: &str,
    ) -> Result<MembershipResponse, ApiError> {
        let own = self.own_name()?;
        let (given, is_number) = (text.trim().to_owned(), text.trim().parse::<u64>().ok());
        let member = self.find_member(context, &given).await.ok().flatten();
        let name = match (is_number, member.filter(|_| !given.is_empty())) {
            (Some(_), _) => None,
            (None, Some(member)) => member.name.parse().ok(),
            (None, None) => Target::parse(&given, own.host()).ok().and_then(|target| target.name),
        };
        let wanted = name.clone();
        let found = context.with_state(move |state| {
            let is_it = |id: NodeId, member: &Member| match (is_number, &wanted) {
                (Some(number), _) => id.0 == number,
                (None, Some(name)) => member.identity.name == name.as_str(),
                (None, None) => false,
            };
            let mut live = state.live_members();
            let found = live.find(|(id, member)| is_it(*id, member));
            found.map(|(id, member)| (id, member.identity.name.clone()))
        });
        let found = found.await.ok_or_else(starting)?;
        let asked = found.as_ref().and_then(|(_, name)| name.parse().ok()).or(name);
        let Some(asked) = asked else {
            let why = format!("no member has this name or raft id: `{given}`");
            return Err(ApiError::invalid("node", why));
        };
        let verdict = decide_remove(&own, &asked, found.is_some());
        let (node, name) = match (verdict, found) {
            (RemoveDecision::Ignore, _) => {
                return Ok(MembershipResponse::new("ignored", IGNORED, own.as_str()));
            }
            (RemoveDecision::Remove, Some(found)) => found,
            (RemoveDecision::Remove, None) => {
                let refusal = RemoveRefusal::NotInCluster(asked);
                return Err(ApiError::NotFound(refusal.to_string()));
            }
            (RemoveDecision::Refuse(refusal), _) => {
                return Err(ApiError::NotFound(refusal.to_string()));
            }
        };
        self.propose_leaving(context, node).await?;
        // A node that returns under a new raft id is two members until the old one is gone.
        let others = match is_number {
            Some(_) => Vec::new(),
            None => others_named(context, name.clone(), node).await.ok_or_else(starting)?,
        };
        for other in &others {
            self.propose_leaving(context, *other).await?;
        }
        let gone = async {
            for id in others.into_iter().chain([node]) {
                let is_live = move |state: &State| state.member(id).is_some_and(Member::is_live);
                while context.with_state(is_live).await == Some(true) {
                    Runtime::sleep(REMOVAL_POLL).await;
                }
            }
        };
        let is_gone = Runtime::timeout(REMOVAL_MAX, gone).await.is_ok();
        Ok(MembershipResponse::new(if is_gone { "done" } else { "underway" }, REMOVED, &name))
    }
}

async fn others_named(
    context: &MemberContext,
    name: String,
    except: NodeId,
) -> Option<Vec<NodeId>> {
    let found = context.with_state(move |state| {
        let named = state.live_members().filter(|(_, member)| member.identity.name == name);
        named.map(|(id, _)| id).filter(|id| *id != except).collect()
    });
    found.await
}

fn starting() -> ApiError {
    ApiError::Unavailable(Unavailable::Starting)
}

fn failed_to(what: &str, why: &str) -> ApiError {
    ApiError::Conflict(format!("Failed to {what}: {why}"))
}

/// Asks the cluster to remove this node, and retries until the proposal is committed. The node
/// calls this function at boot if a restart interrupted `cluster leave`.
pub(crate) async fn keep_leaving(registrar: MembershipApi) {
    loop {
        Runtime::sleep(LEAVE_AGAIN).await;
        let Some(context) = registrar.rpc.context.get() else { continue };
        let own = NodeId(context.identity.raft_id);
        if registrar.propose_leaving(context, own).await.is_ok() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operator_may_write_a_name_an_address_or_both() {
        for (text, name, address, has_port) in [
            ("n2", Some("n2@h1"), "h1:6369", false),
            ("n2@h2", Some("n2@h2"), "h2:6369", false),
            ("n2@10.0.0.5:7000", Some("n2@10.0.0.5"), "10.0.0.5:7000", true),
            ("10.0.0.5:7000", None, "10.0.0.5:7000", true),
            ("10.0.0.5", None, "10.0.0.5:6369", false),
            ("n2@[::1]:7000", Some("n2@::1"), "[::1]:7000", true),
            ("n2@::1", Some("n2@::1"), "[::1]:6369", false),
        ] {
            let target = Target::parse(text, "h1").unwrap();
            assert_eq!(target.name.as_ref().map(NodeName::as_str), name, "{text}");
            assert_eq!((target.address.to_string().as_str(), target.has_port), (address, has_port));
        }
        for text in ["", "@h", "n@h@x", "n2@h:port"] {
            assert!(Target::parse(text, "h1").is_err(), "{text}");
        }
    }
}
