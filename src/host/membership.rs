//! Carries out the operator's commands `cluster join`, `leave`, `remove` and `status` on a running
//! node. The submodule `join` handles `cluster join`.

mod join;

use std::collections::BTreeSet;
use std::sync::Arc;

use clock::Duration;
use cluster::identity::{NodeName, PeerAddress};
use cluster::join::{
    IGNORED, LEFT, REMOVED, RemoveRefusal, RemoveVerdict, decide_leave, decide_remove,
};
use node::api::wire::{ClusterInfo, MemberInfo};
use node::api::{ApiError, Outcome, Unavailable};
use node::{CallId, ClusterAsk};
use store::{Command, Member, MemberStatus, NodeId, Reply, RequestId};

use crate::advice;
use crate::clocks;
use crate::desk::{FrontDesk, Office};
use crate::identity::Intent;
use crate::lookout::{self, Enabled};
use crate::mailbox::Mailbox;
use crate::message::local::{CallReply, Local, said};
use crate::peer::Peers;
use crate::regions;
use crate::room::Disks;
use crate::rotation;
use crate::runtime::AsyncRuntime;
use crate::upgrade::{self, Levels};
use crate::vigil;
use crate::world::{Kept, World};

/// How long an API call waits for the cluster to remove a member.
const REMOVAL_MAX: Duration = Duration::from_secs(15);
/// The interval at which `cluster remove` checks whether the removal is complete.
const REMOVAL_LOOK: Duration = Duration::from_millis(50);
/// Delay before a leaving node retries its proposal to leave the cluster.
const LEAVE_AGAIN: Duration = Duration::from_secs(1);

/// Handles the API calls that concern cluster membership.
pub(crate) struct Registrar<W: World> {
    pub(crate) world: W,
    pub(crate) desk: Arc<FrontDesk<W>>,
}

/// The result of an API call that concerns cluster membership.
pub(crate) struct Handled<W: World> {
    /// The response for the API caller.
    pub(crate) reply: CallReply,
    /// The message that makes the main loop restart this node, if the command needs a restart.
    pub(crate) restart: Option<Local<W::Runtime>>,
}

impl<W: World> From<CallReply> for Handled<W> {
    fn from(reply: CallReply) -> Self {
        Self { reply, restart: None }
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
        let (name, place) = match text.split_once('@') {
            Some((name, place)) => (Some(name), place),
            None if text.contains(':') || text.parse::<std::net::IpAddr>().is_ok() => (None, text),
            None => (Some(text), local_host),
        };
        let (host, port) = match place.rsplit_once(':') {
            // In an IPv6 address without brackets, the last colon does not introduce a port.
            Some((host, port)) if !host.contains(':') || host.ends_with(']') => (host, Some(port)),
            Some(_) | None => (place, None),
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

impl<W: World> Registrar<W> {
    /// Handles an API call that concerns cluster membership, and sends the response to the main
    /// loop.
    pub(crate) async fn serve(
        self,
        call: CallId,
        ask: ClusterAsk,
        local: Mailbox<W::Runtime, Local<W::Runtime>>,
    ) {
        let handled = self.handle(ask).await;
        let Handled { reply, restart } = handled.unwrap_or_else(|error| Err(error).into());
        // Queue the response before the restart. A node that stops drops its unanswered calls, so
        // the caller would not learn that the command has succeeded.
        local.push(Local::Answer(call, reply));
        if let Some(restart) = restart {
            local.push(restart);
        }
    }

    async fn handle(&self, ask: ClusterAsk) -> Result<Handled<W>, ApiError> {
        let office = self.desk.office.get().ok_or_else(starting)?;
        Ok(match ask {
            ClusterAsk::Describe => self.describe(office).await.into(),
            ClusterAsk::DescribeDiscovery => {
                let info = lookout::describe(self.peers(), &self.desk.board).await;
                Ok(Outcome::Discovery(Box::new(info))).into()
            }
            ClusterAsk::EnableDiscovery => match lookout::enable(&self.desk, office).await? {
                Enabled::Answer(state, text) => {
                    said(state, text, &self.peers().hello().name).into()
                }
                Enabled::Found(address) => self.join(office, &address, false, false).await?,
            },
            ClusterAsk::Join { target, discard_local, attach } => {
                self.join(office, &target, discard_local, attach).await?
            }
            ClusterAsk::Upgrade { finish } => {
                upgrade::answer(office, self.peers(), finish).await.into()
            }
            ClusterAsk::RotateCookie(order) => {
                rotation::rotate(office, self.peers(), &order).await.into()
            }
            ClusterAsk::Leave => self.leave(office).await.into(),
            ClusterAsk::StandAlone => vigil::stand_alone(office, self.peers()).await.into(),
            ClusterAsk::Remove { member } => self.remove(office, &member).await.into(),
            ClusterAsk::Recover { end_sessions } => self.recover(office, end_sessions).await?,
        })
    }

    fn peers(&self) -> &Peers<W> {
        &self.desk.peers
    }

    fn own_name(&self) -> Result<NodeName, ApiError> {
        let name = self.peers().hello().name;
        name.parse().map_err(|_| ApiError::Conflict(format!("this node's name is invalid: {name}")))
    }

    async fn describe(&self, office: &Arc<Office<W>>) -> CallReply {
        let own = office.identity.raft_id;
        let status = office.consensus.status();
        let composition = office.consensus.composition();
        let lags = office.lags(self.peers()).await;
        let lively = self.peers().lively();
        let is_running = move |id: u64| id == own || lively.contains(&id);
        let reached = composition.voters.iter().filter(|id| is_running(**id)).count();
        let quorum = status.leader.is_some() && reached > composition.voters.len() / 2;
        let leader = status.leader;
        let disks = Disks::look::<W>(&office.consensus, self.peers());
        let full_disks = disks.advice();
        let own_witness = office.consensus.vitals().witness.then_some(own);
        let lines = self.peers().lines().into_iter();
        let others = lines.filter(|(_, line)| line.vitals.witness).map(|(id, _)| id);
        let witnesses: BTreeSet<u64> = others.chain(own_witness).collect();
        let looked = office.look(move |state| {
            let cluster = state.cluster().map(|one| (one.id.to_string(), one.name.clone()));
            let member = |(id, member): (NodeId, &Member)| MemberInfo {
                name: member.plate.name.clone(),
                node_id: id.0,
                status: if quorum || is_running(id.0) { member.status.name() } else { "down" }
                    .to_owned(),
                address: member.plate.address.clone(),
                boot: member.boot,
                running: is_running(id.0),
                votes: composition.voters.contains(&id.0),
                leads: leader == Some(id.0) && is_running(id.0),
                lag: if leader == Some(id.0) { Some(0) } else { lags.get(&id.0).copied() },
                clock_offset: None,
                witness: witnesses.contains(&id.0),
                disk_full: disks.is_full(&member.plate.name),
            };
            (cluster, state.live_members().map(member).collect::<Vec<_>>(), Levels::of(state))
        });
        let (cluster, mut members, levels) = looked.await.ok_or_else(starting)?;
        let (cluster_id, cluster_name) = cluster.unwrap_or_default();
        let mut advice = advice::about_members(&members, quorum);
        advice.extend(full_disks);
        advice.extend(self.desk.board.rival());
        advice.extend(self.desk.board.refused());
        advice.extend(regions::advice(self.peers()));
        advice.extend(clocks::advice(self.peers(), own, &mut members));
        advice.extend(levels.advice(own, self.peers()));
        advice.extend(rotation::advice(&self.world).await);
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
        Ok(Outcome::Cluster(Box::new(info)))
    }

    async fn leave(&self, office: &Arc<Office<W>>) -> CallReply {
        let own = NodeId(office.identity.raft_id);
        let members = office.look(|state| state.live_members().count()).await;
        let members = u32::try_from(members.ok_or_else(starting)?).unwrap_or(u32::MAX);
        decide_leave(members).map_err(|refusal| ApiError::Conflict(refusal.to_string()))?;
        let intent = Intent::Leave { from: office.identity.cluster };
        let kept = self.world.keep(Kept::Intent, Some(&intent.encode()));
        kept.map_err(|error| failed_to("leave the cluster", &error.to_string()))?;
        match self.let_go(office, own).await {
            Ok(()) => said("underway", LEFT, &self.peers().hello().name),
            Err(error) => {
                // The API call returns an error, but the proposal to remove this node might still
                // be committed later. If the cluster does remove this node later, the node stops.
                if let Err(error) = self.world.keep(Kept::Intent, None) {
                    tracing::warn!(%error, "cannot withdraw the intent to leave");
                }
                Err(error)
            }
        }
    }

    /// Proposes a command that marks a member as leaving the cluster.
    async fn let_go(&self, office: &Arc<Office<W>>, node: NodeId) -> Result<(), ApiError> {
        let mut request = [0; 16];
        request.copy_from_slice(&self.world.seed()[..16]);
        let command = Command::SetMemberStatus { node, status: MemberStatus::Leaving };
        let reply = office.decide(RequestId(request), command).await;
        let going = office.look(move |state| {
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

    async fn remove(&self, office: &Arc<Office<W>>, text: &str) -> CallReply {
        let own = self.own_name()?;
        let (given, is_number) = (text.trim().to_owned(), text.trim().parse::<u64>().ok());
        let name = match is_number {
            Some(_) => None,
            None => Target::parse(&given, own.host()).ok().and_then(|target| target.name),
        };
        let wanted = name.clone();
        let found = office.look(move |state| {
            let is_it = |id: NodeId, member: &Member| match (is_number, &wanted) {
                (Some(number), _) => id.0 == number,
                (None, Some(name)) => member.plate.name == name.as_str(),
                (None, None) => false,
            };
            let mut live = state.live_members();
            let found = live.find(|(id, member)| is_it(*id, member));
            found.map(|(id, member)| (id, member.plate.name.clone()))
        });
        let found = found.await.ok_or_else(starting)?;
        let asked = found.as_ref().and_then(|(_, name)| name.parse().ok()).or(name);
        let Some(asked) = asked else {
            let why = format!("no member has this name or raft id: `{given}`");
            return Err(ApiError::invalid("node", why));
        };
        let verdict = decide_remove(&own, &asked, found.is_some());
        let (node, name) = match (verdict, found) {
            (RemoveVerdict::Ignore, _) => return said("ignored", IGNORED, own.as_str()),
            (RemoveVerdict::Remove, Some(found)) => found,
            (RemoveVerdict::Remove, None) => {
                let refusal = RemoveRefusal::NotInCluster(asked);
                return Err(ApiError::NotFound(refusal.to_string()));
            }
            (RemoveVerdict::Refuse(refusal), _) => {
                return Err(ApiError::NotFound(refusal.to_string()));
            }
        };
        self.let_go(office, node).await?;
        let gone = async {
            loop {
                let live =
                    office.look(move |state| state.member(node).is_some_and(Member::is_live));
                if live.await != Some(true) {
                    return;
                }
                W::Runtime::sleep(REMOVAL_LOOK).await;
            }
        };
        let is_gone = W::Runtime::timeout(REMOVAL_MAX, gone).await.is_ok();
        said(if is_gone { "done" } else { "underway" }, REMOVED, &name)
    }
}

fn starting() -> ApiError {
    ApiError::Unavailable(Unavailable::Starting)
}

fn failed_to(what: &str, why: &str) -> ApiError {
    ApiError::Conflict(format!("Failed to {what}: {why}"))
}

/// Asks the cluster to remove this node, and retries until the proposal is committed. The node
/// calls this function at boot if a restart interrupted `cluster leave`.
pub(crate) async fn go_on_leaving<W: World>(registrar: Registrar<W>) {
    loop {
        W::Runtime::sleep(LEAVE_AGAIN).await;
        let Some(office) = registrar.desk.office.get() else { continue };
        let own = NodeId(office.identity.raft_id);
        if registrar.let_go(office, own).await.is_ok() {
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
