//! Carries out the operator's commands `cluster join`, `leave`, `remove` and `status` on a running
//! node.
//!
//! `cluster join` involves two nodes, and one of them must move to the other node's cluster.
//! [`cluster::join`] decides which node switches clusters, and both nodes must reach the same
//! decision. If each node decided differently, both might switch clusters and discard their data,
//! or each might wait for the other. This module counts the members and devices in both clusters,
//! and passes the counts to [`cluster::join`]. This module then makes the chosen node switch
//! clusters. Moving to another cluster requires a restart, and the API call does not always wait
//! for the restart. The response might therefore report the state `underway`. The operator can
//! check the member list to see whether the join has finished.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};

use clock::Duration;
use cluster::identity::{NodeName, PeerAddress};
use cluster::join::{
    IGNORED, JOINED, JoinRefusal, LEFT, REMOVED, RemoveRefusal, RemoveVerdict, Side, Verdict,
    decide_join, decide_leave, decide_remove,
};
use node::ClusterAsk;
use node::api::wire::{ClusterInfo, MemberInfo, MembershipAnswer};
use node::api::{ApiError, Outcome, Unavailable};
use store::{Command, Member, MemberStatus, NodeId, Reply, RequestId};

use crate::advice;
use crate::clocks;
use crate::desk::{FrontDesk, Office};
use crate::identity::Intent;
use crate::lookout::{self, Enabled};
use crate::message::local::{CallReply, Local, said};
use crate::message::peer::{Answer, Ask, Denial, Hello};
use crate::peer::{Dialled, Peers, SAME_NODE};
use crate::regions;
use crate::room::Disks;
use crate::rotation;
use crate::runtime::AsyncRuntime;
use crate::upgrade::{self, Levels};
use crate::vigil;
use crate::world::{Kept, World};

/// How long this node waits for a single response from another node.
const ASK_MAX: Duration = Duration::from_secs(4);
/// How long an API call waits for a node that is busy with another `cluster join`.
const SETTLE_MAX: Duration = Duration::from_secs(12);
/// Delay before retrying a node that is busy with another `cluster join`.
const SETTLE_LOOK: Duration = Duration::from_millis(200);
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

/// The node that an operator has named in a command.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Target {
    /// Name of the node, such as `n2@host`; `None` if the operator gave only an address.
    name: Option<NodeName>,
    address: PeerAddress,
    has_port: bool,
}

/// The result of one attempt to execute the `cluster join` command.
enum Tried {
    /// The attempt has ended, with this response for the API caller.
    Answer(MembershipAnswer),
    /// This node or the target is busy with another `cluster join`, so this node retries later.
    Later(JoinRefusal),
    /// No node responds at the given address. The target might only be restarting to complete an
    /// earlier `cluster join`, so it might soon be reachable again.
    Down(ApiError),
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
    /// Handles an API call that concerns cluster membership.
    pub(crate) async fn answer(&self, ask: ClusterAsk) -> CallReply {
        let Some(office) = self.desk.office.get() else { return Err(starting()) };
        match ask {
            ClusterAsk::Describe => self.describe(office).await,
            ClusterAsk::DescribeDiscovery => {
                let info = lookout::describe(self.peers(), &self.desk.board).await;
                Ok(Outcome::Discovery(Box::new(info)))
            }
            ClusterAsk::EnableDiscovery => match lookout::enable(&self.desk, office).await? {
                Enabled::Answer(state, text) => said(state, text, &self.peers().hello().name),
                Enabled::Found(address) => self.join(office, &address, false, false).await,
            },
            ClusterAsk::Join { target, discard_local, attach } => {
                self.join(office, &target, discard_local, attach).await
            }
            ClusterAsk::Upgrade { finish } => upgrade::answer(office, self.peers(), finish).await,
            ClusterAsk::RotateCookie(order) => rotation::rotate(office, self.peers(), &order).await,
            ClusterAsk::Leave => self.leave(office).await,
            ClusterAsk::StandAlone => vigil::stand_alone(office, self.peers()).await,
            ClusterAsk::Remove { member } => self.remove(office, &member).await,
            ClusterAsk::Recover { end_sessions } => self.recover(office, end_sessions).await,
        }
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

    async fn join(
        &self,
        office: &Arc<Office<W>>,
        text: &str,
        discard_local: bool,
        attach: bool,
    ) -> CallReply {
        let own = self.own_name()?;
        let mut target = Target::parse(text, own.host()).map_err(|why| {
            ApiError::invalid("node", format!("{why} (name@host, name@host:port or host:port)"))
        })?;
        // If the operator gave no port, try the default port first and then this node's own port.
        let moved = target.address.at(office.address.port());
        let is_moved = !target.has_port && ![&target.address, &office.address].contains(&&moved);
        if is_moved && !self.is_there(&target, &target.address).await {
            let is_there = self.is_there(&target, &moved).await;
            target.address = if is_there { moved } else { target.address };
        }
        let elsewhere = target.has_port && target.address != office.address;
        if target.address == office.address || (target.name.as_ref() == Some(&own) && !elsewhere) {
            return said("ignored", IGNORED, own.as_str());
        }
        let known = self.peers().contacts().into_iter().map(|one| one.name);
        if let Some(name) = &target.name
            && known.into_iter().any(|one| one == name.as_str())
        {
            return Err(refused(&JoinRefusal::AlreadyInCluster(name.clone())));
        }
        let until = self.peers().now() + SETTLE_MAX;
        let mut was_busy = false;
        loop {
            match self.try_join(office, &target, discard_local, attach).await? {
                Tried::Answer(answer) => return Ok(Outcome::Membership(answer)),
                Tried::Later(refusal) if self.peers().now() >= until => {
                    return Err(refused(&refusal));
                }
                Tried::Down(error) if self.peers().now() >= until => return Err(error),
                Tried::Down(error) if !was_busy && !self.is_amid_join(office) => return Err(error),
                Tried::Later(_) | Tried::Down(_) => {
                    was_busy = true;
                    W::Runtime::sleep(SETTLE_LOOK).await;
                }
            }
        }
    }

    /// Returns whether this node is restarting to join another cluster, or another node is
    /// restarting to join this cluster. A restarting node can drop a connection during the
    /// handshake, which looks the same as a wrong cluster cookie.
    fn is_amid_join(&self, office: &Office<W>) -> bool {
        let announced = *office.announced.lock().unwrap_or_else(PoisonError::into_inner);
        let is_recent = |at| self.peers().now().since(at) < SETTLE_MAX;
        self.peers().hello().joining || announced.is_some_and(is_recent)
    }

    async fn try_join(
        &self,
        office: &Arc<Office<W>>,
        target: &Target,
        discard_local: bool,
        attach: bool,
    ) -> Result<Tried, ApiError> {
        let own = self.own_name()?;
        let asked = target.name.clone();
        let (dialled, them) = match self.dial(&target.address).await {
            Ok(reached) => reached,
            Err(why) if why.contains(SAME_NODE) => return Ok(ignored(&own)),
            Err(why) if why.contains("secret mismatch") || asked.is_none() => {
                return Ok(Tried::Down(failed(&why)));
            }
            Err(why) => {
                let down = JoinRefusal::NodeDown(asked.unwrap_or(own));
                return Ok(Tried::Down(ApiError::Conflict(format!("{down} ({why})"))));
            }
        };
        let Theirs { name, side, hello } = them;
        if asked.as_ref().is_some_and(|asked| *asked != name) {
            let down = JoinRefusal::NodeDown(asked.unwrap_or(own));
            let why = format!("{down} ({} is '{name}')", target.address);
            return Err(ApiError::Conflict(why));
        }
        if name == own {
            return Err(refused(&JoinRefusal::SameName(name)));
        }
        let Some(side) = side else {
            // The other node is in the middle of joining this cluster or a different one.
            if hello.joining {
                return Ok(Tried::Later(JoinRefusal::Busy(name)));
            }
            return Err(refused(&JoinRefusal::Starting(name)));
        };
        let us = self.side(office, own, discard_local).await?;
        let mut verdict = decide_join(&name, &us, Some(&side));
        if verdict == Verdict::WeJoinThem && attach {
            verdict = attached(&us, &side)?;
        }
        match verdict {
            Verdict::Ignore => Ok(ignored(&us.name)),
            Verdict::Refuse(busy @ JoinRefusal::Busy(_)) => Ok(Tried::Later(busy)),
            Verdict::Refuse(refusal) => Err(refused(&refusal)),
            Verdict::TheyJoinUs => self.invite(office, &dialled, &name, &hello).await,
            Verdict::WeJoinThem => {
                let place = target.address.to_string();
                self.move_to(office, &dialled, (&us, &name), place).await
            }
        }
    }

    /// Describes this node and its cluster, as input for the decision in [`cluster::join`].
    async fn side(
        &self,
        office: &Arc<Office<W>>,
        name: NodeName,
        discard_local: bool,
    ) -> Result<Side, ApiError> {
        let counted = office.look(|state| (state.live_members().count(), state.device_count()));
        let (members, devices) = counted.await.ok_or_else(starting)?;
        Ok(Side {
            key: self.peers().key(),
            name,
            cluster_id: office.identity.cluster.0,
            members: u32::try_from(members).unwrap_or(u32::MAX),
            devices: u64::try_from(devices).unwrap_or(u64::MAX),
            is_joining: self.peers().hello().joining,
            discard_local,
        })
    }

    /// Returns whether the node `target` responds at `address`. If the operator did not specify a
    /// node name, any node at the address is accepted.
    async fn is_there(&self, target: &Target, address: &PeerAddress) -> bool {
        let there = self.dial(address).await;
        there.is_ok_and(|(_, them)| target.name.as_ref().is_none_or(|name| *name == them.name))
    }

    /// Connects to the node at `address`, and reads that node's description of itself.
    async fn dial(&self, address: &PeerAddress) -> Result<(Dialled<W>, Theirs), String> {
        let dialled = self.peers().dial(&address.to_string(), None).await?;
        let (key, hello) = (dialled.key, Arc::clone(&dialled.hello));
        let name: NodeName = hello
            .name
            .parse()
            .map_err(|error| format!("{address} calls itself {}: {error}", hello.name))?;
        let side = hello.cluster.map(|cluster| Side {
            key,
            name: name.clone(),
            cluster_id: cluster.0,
            members: hello.members,
            devices: hello.devices,
            is_joining: hello.joining,
            discard_local: false,
        });
        Ok((dialled, Theirs { name, side, hello }))
    }

    /// Invites the other node to join this cluster.
    async fn invite(
        &self,
        office: &Arc<Office<W>>,
        other: &Dialled<W>,
        name: &NodeName,
        hello: &Hello,
    ) -> Result<Tried, ApiError> {
        office.may_admit(self.peers(), other.key, hello).await.map_err(|why| failed(&why))?;
        let busy = || Ok(Tried::Later(JoinRefusal::Busy(name.clone())));
        if office.inviting.swap(true, Ordering::SeqCst) {
            return busy();
        }
        let address = office.address.to_string();
        let answer = other.link.ask(&Ask::Invite { address }, ASK_MAX).await;
        office.inviting.store(false, Ordering::SeqCst);
        match answer {
            Ok(Answer::Yes) => underway(JOINED, name.as_str()),
            Ok(Answer::No(Denial::NotReady)) | Err(_) => busy(),
            Ok(Answer::No(Denial::Because(why))) => Err(failed(&why)),
            Ok(_) => Err(failed("the other node does not answer as it should")),
        }
    }

    /// Makes this node archive its current data and restart as a member of the other cluster.
    async fn move_to(
        &self,
        office: &Arc<Office<W>>,
        other: &Dialled<W>,
        (us, them): (&Side, &NodeName),
        place: String,
    ) -> Result<Tried, ApiError> {
        match other.link.ask(&Ask::MayJoin, ASK_MAX).await {
            Ok(Answer::Yes) => {}
            Ok(Answer::No(Denial::Because(why))) => return Err(failed(&why)),
            Ok(Answer::No(Denial::NoQuorum)) => return Err(failed("it has no quorum")),
            Err(_) => return Ok(Tried::Later(JoinRefusal::Busy(them.clone()))),
            Ok(_) => return Err(failed("the other node does not answer as it should")),
        }
        // A peer that accepts an invitation from this node will soon send a request to join this
        // node's cluster. This node must not switch clusters while it is inviting a peer to join.
        if office.inviting.load(Ordering::SeqCst) || !self.peers().begin_joining() {
            return Ok(Tried::Later(JoinRefusal::Busy(us.name.clone())));
        }
        let (cluster, discard_local) = (other.hello.cluster, us.discard_local);
        office.local.push(Local::Join { target: place, cluster, discard_local });
        underway(JOINED, us.name.as_str())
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
            Ok(()) => {
                let answer = MembershipAnswer {
                    state: "underway".to_owned(),
                    message: LEFT.to_owned(),
                    node: self.peers().hello().name,
                };
                Ok(Outcome::Membership(answer))
            }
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

/// The details that the remote node reports about itself during `cluster join`.
struct Theirs {
    name: NodeName,
    /// A summary of the remote node's cluster. [`cluster::join`] uses the summary to decide which
    /// of the two nodes switches clusters. `None` if the remote node is not in a cluster.
    side: Option<Side>,
    hello: Arc<Hello>,
}

/// Decides which node switches clusters when a `cluster join` request sets the `attach` flag. The
/// `attach` flag forces the remote node to join this node's cluster, never the other way round.
/// Returns an error if the remote node's cluster has other members or any registered devices.
fn attached(us: &Side, them: &Side) -> Result<Verdict, ApiError> {
    if them.members > 1 {
        let why = format!(
            "'{}' is in a cluster of {} members; run `tern cluster leave` on it first",
            them.name, them.members
        );
        return Err(failed(&why));
    }
    if them.devices > 0 {
        let (joiner, host) = (them.name.clone(), us.name.clone());
        let devices = them.devices;
        return Err(refused(&JoinRefusal::JoinerHasDevices { joiner, devices, host }));
    }
    Ok(Verdict::TheyJoinUs)
}

fn starting() -> ApiError {
    ApiError::Unavailable(Unavailable::Starting)
}

fn refused(refusal: &JoinRefusal) -> ApiError {
    ApiError::Conflict(refusal.to_string())
}

fn failed(why: &str) -> ApiError {
    failed_to("join the cluster", why)
}

fn failed_to(what: &str, why: &str) -> ApiError {
    ApiError::Conflict(format!("Failed to {what}: {why}"))
}

fn ignored(own: &NodeName) -> Tried {
    let (state, message) = ("ignored".to_owned(), IGNORED.to_owned());
    Tried::Answer(MembershipAnswer { state, message, node: own.to_string() })
}

#[expect(clippy::unnecessary_wraps, reason = "ends a try, which may fail")]
fn underway(message: &str, node: &str) -> Result<Tried, ApiError> {
    let (state, message) = ("underway".to_owned(), message.to_owned());
    Ok(Tried::Answer(MembershipAnswer { state, message, node: node.to_owned() }))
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
