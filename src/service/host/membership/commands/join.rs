//! Carries out the operator's command `cluster join` on a running node.
//!
//! `cluster join` involves two nodes, and one of them must move to the other node's cluster.
//! [`cluster::join`] decides which node switches clusters, and both nodes must reach the same
//! decision. If each node decided differently, both might switch clusters and discard their data,
//! or each might wait for the other. This module finds out what both clusters hold,
//! and passes that to [`cluster::join`]. This module then makes the chosen node switch
//! clusters. Moving to another cluster requires a restart, and the API call does not always wait
//! for the restart. The response might therefore report the state `underway`. The operator can
//! check the member list to see whether the join has finished.

use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};

use backend::ApiError;
use clock::Duration;
use cluster::identity::{NodeName, PeerAddress};
use cluster::join::{
    IGNORED, JOINED, JoinDecision, JoinRefusal, JoinStatus, TWO_VOTERS, decide_join,
};
use reports::MembershipResponse;
use store::levels::FINISH_FIRST;

use super::{Handled, MembershipApi, Target, failed_to, starting};
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::event_loop::message::Local;
use crate::peer::link::RequestError;
use crate::peer::message::merge::MergeRequest;
use crate::peer::message::{Hello, Rejection, Request, Response};
use crate::peer::rpc::{JOINING, MemberContext, NOT_REACHED};
use crate::peer::{Dialled, SAME_NODE};

/// How long this node waits for a single response from another node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// How long an API call waits for a node that is busy with another `cluster join`.
const SETTLE_MAX: Duration = Duration::from_secs(12);
/// Delay before retrying a node that is busy with another `cluster join`.
const SETTLE_POLL: Duration = Duration::from_millis(200);

/// The result of one attempt to execute the `cluster join` command.
enum JoinAttempt {
    /// The attempt has ended, with this response for the API caller.
    Done(Box<Handled>),
    /// The named node already belongs to this node's cluster.
    Member(NodeName),
    /// The named node did not respond to an invitation, but it might have accepted. A node that
    /// accepts restarts at once, which can close the connection before the response has been sent.
    NoResponse(NodeName),
    /// This node or the target is busy with another `cluster join`, so this node retries later.
    Later(JoinRefusal),
    /// One of the two nodes cannot connect to the other. The unreachable node might only be
    /// restarting to complete an earlier `cluster join`, so it might soon be reachable again.
    Down(ApiError),
}

impl MembershipApi {
    /// Forms one cluster with the node that the operator has named in `text`. Retries for up to
    /// [`SETTLE_MAX`] while either node is busy with another join.
    pub(crate) async fn join(
        &self,
        context: &Arc<MemberContext>,
        text: &str,
        discard_local: bool,
        attach: bool,
    ) -> Result<Handled, ApiError> {
        let own = self.own_name()?;
        let mut target = self.locate(text)?;
        // If the operator gave no port, try the default port first and then this node's own port.
        let moved = target.address.at(context.address.port());
        let is_moved = !target.has_port && ![&target.address, &context.address].contains(&&moved);
        if is_moved && !self.is_there(&target, &target.address).await {
            let is_there = self.is_there(&target, &moved).await;
            target.address = if is_there { moved } else { target.address };
        }
        let is_here = target.address == context.address;
        let is_own = |name: &NodeName| *name == own && (is_here || !target.has_port);
        if target.name.as_ref().map_or(is_here, is_own) {
            return Ok(ignored(&own));
        }
        let known = self.peers().contacts().into_iter().map(|one| one.name);
        // After a recovery, a node that is listed as a member can belong to another cluster.
        if let Some(name) = &target.name
            && !discard_local
            && known.into_iter().any(|one| one == name.as_str())
        {
            return Err(refused(&JoinRefusal::AlreadyInCluster(name.clone())));
        }
        let until = self.peers().now() + SETTLE_MAX;
        let was_only_voter = is_only_voter(context);
        let (mut was_busy, mut was_invited) = (false, false);
        if discard_local && context.disk.database().is_in_memory() {
            return Err(failed(
                "this node has its schema in RAM and nothing to bring along. Start it again to \
                 follow a recovery, or run `tern cluster leave` first",
            ));
        }
        loop {
            let error = match self.try_join(context, &target, discard_local, attach).await? {
                JoinAttempt::Done(handled) => return Ok(*handled),
                JoinAttempt::Member(name) if was_invited => {
                    return Ok(underway(&name, was_only_voter));
                }
                JoinAttempt::Member(name) => {
                    return Err(refused(&JoinRefusal::AlreadyInCluster(name)));
                }
                JoinAttempt::NoResponse(name) => {
                    was_invited = true;
                    refused(&JoinRefusal::Busy(name))
                }
                JoinAttempt::Later(refusal) => refused(&refusal),
                JoinAttempt::Down(error) if was_busy || self.is_amid_join(context) => error,
                JoinAttempt::Down(error) => return Err(error),
            };
            if self.peers().now() >= until {
                return Err(error);
            }
            was_busy = true;
            Runtime::sleep(SETTLE_POLL).await;
        }
    }

    /// Returns whether this node is restarting to join another cluster, or another node is
    /// restarting to join this cluster. A restarting node can drop a connection during the
    /// handshake, which looks the same as a wrong cluster cookie.
    fn is_amid_join(&self, context: &MemberContext) -> bool {
        let announced = *context.announced.lock().unwrap_or_else(PoisonError::into_inner);
        let is_recent = |at| self.peers().now().since(at) < SETTLE_MAX;
        self.peers().hello().joining || announced.is_some_and(is_recent)
    }

    async fn try_join(
        &self,
        context: &Arc<MemberContext>,
        target: &Target,
        discard_local: bool,
        attach: bool,
    ) -> Result<JoinAttempt, ApiError> {
        let own = self.own_name()?;
        let asked = target.name.clone();
        let (dialled, them) = match self.dial(&target.address).await {
            Ok(reached) => reached,
            Err(why) if why.contains(SAME_NODE) => {
                return match asked.filter(|asked| *asked != own) {
                    Some(asked) => Err(another_node(asked, &target.address, &own)),
                    None => Ok(JoinAttempt::Done(Box::new(ignored(&own)))),
                };
            }
            Err(why) if why.contains("secret mismatch") || asked.is_none() => {
                return Ok(JoinAttempt::Down(failed(&why)));
            }
            Err(why) => {
                let down = JoinRefusal::NodeDown(asked.unwrap_or(own));
                return Ok(JoinAttempt::Down(ApiError::Conflict(format!("{down} ({why})"))));
            }
        };
        let RemoteNode { name, side, hello } = them;
        if let Some(asked) = asked.filter(|asked| *asked != name) {
            return Err(another_node(asked, &target.address, &name));
        }
        if name == own {
            return Err(refused(&JoinRefusal::SameName(name)));
        }
        let Some(side) = side else {
            // The other node is in the middle of joining this cluster or a different one.
            if hello.joining {
                return Ok(JoinAttempt::Later(JoinRefusal::Busy(name)));
            }
            return Err(refused(&JoinRefusal::Starting(name)));
        };
        let us = self.side(context, own, discard_local).await?;
        let is_loading = hello.holds.is_none();
        if is_loading && us.cluster_id != side.cluster_id {
            return Ok(JoinAttempt::Later(JoinRefusal::Starting(name)));
        }
        let mut verdict = decide_join(&name, &us, Some(&side));
        if attach {
            verdict = attached(verdict, &side)?;
        }
        if us.is_related_to(&side) && matches!(verdict, JoinDecision::WeJoinThem) {
            check_merge(&dialled).await?;
        }
        match verdict {
            JoinDecision::Ignore => Ok(JoinAttempt::Done(Box::new(ignored(&us.name)))),
            JoinDecision::Refuse(JoinRefusal::AlreadyInCluster(name)) => {
                Ok(JoinAttempt::Member(name))
            }
            JoinDecision::Refuse(busy @ JoinRefusal::Busy(_)) => Ok(JoinAttempt::Later(busy)),
            JoinDecision::Refuse(refusal) => Err(refused(&refusal)),
            JoinDecision::TheyJoinUs => self.invite(context, &dialled, &name, attach).await,
            JoinDecision::WeJoinThem => {
                let location = target.address.to_string();
                self.move_to(context, &dialled, (&us, &name), location).await
            }
        }
    }

    /// Describes this node and its cluster, as input for the decision in [`cluster::join`].
    async fn side(
        &self,
        context: &Arc<MemberContext>,
        name: NodeName,
        discard_local: bool,
    ) -> Result<JoinStatus, ApiError> {
        let looked = context.with_state(|state| {
            let parent = state.cluster().and_then(|cluster| cluster.parent.as_ref());
            (state.live_members().count(), state.inventory(), parent.map(|parent| parent.id.0))
        });
        let (members, holdings, parent) = looked.await.ok_or_else(starting)?;
        Ok(JoinStatus {
            key: self.peers().key(),
            name,
            cluster_id: context.identity.cluster.0,
            members: u32::try_from(members).unwrap_or(u32::MAX),
            holds: holdings.to_string(),
            parent,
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
    async fn dial(&self, address: &PeerAddress) -> Result<(Dialled, RemoteNode), String> {
        let dialled = self.peers().dial(&address.to_string(), None).await?;
        let (key, hello) = (dialled.key, Arc::clone(&dialled.hello));
        let name: NodeName = hello
            .name
            .parse()
            .map_err(|error| format!("{address} calls itself {}: {error}", hello.name))?;
        let side = hello.cluster.map(|cluster| JoinStatus {
            key,
            name: name.clone(),
            cluster_id: cluster.0,
            members: hello.members,
            holds: hello.holds.clone().unwrap_or_default(),
            parent: hello.origin.or(hello.parent).map(|parent| parent.0),
            is_joining: hello.joining,
            discard_local: false,
        });
        Ok((dialled, RemoteNode { name, side, hello }))
    }

    /// Invites the other node to join this cluster. With `discard`, it gives up what it holds.
    async fn invite(
        &self,
        context: &Arc<MemberContext>,
        other: &Dialled,
        name: &NodeName,
        discard: bool,
    ) -> Result<JoinAttempt, ApiError> {
        if let Err(why) = context.may_admit(self.peers(), other.key, &other.hello).await {
            return not_admitted(&self.own_name()?, &why);
        }
        let busy = || Ok(JoinAttempt::Later(JoinRefusal::Busy(name.clone())));
        if context.inviting.swap(true, Ordering::SeqCst) {
            return busy();
        }
        let address = context.address.to_string();
        let is_second = is_only_voter(context);
        let invite = Request::Invite { address, discard: discard.then_some(true) };
        let response = other.link.request(&invite, REQUEST_TIMEOUT).await;
        context.inviting.store(false, Ordering::SeqCst);
        match response {
            Ok(Response::Yes) => Ok(JoinAttempt::Done(Box::new(underway(name, is_second)))),
            Ok(Response::No(Rejection::NotReady)) | Err(RequestError::Unreachable(_)) => busy(),
            Err(RequestError::Unknown) => Ok(JoinAttempt::NoResponse(name.clone())),
            Ok(Response::No(Rejection::Because(why))) => Err(failed(&why)),
            Ok(_) => Err(failed("the other node does not answer as it should")),
        }
    }

    /// Makes this node archive its current data and restart as a member of the other cluster.
    async fn move_to(
        &self,
        context: &Arc<MemberContext>,
        other: &Dialled,
        (us, them): (&JoinStatus, &NodeName),
        location: String,
    ) -> Result<JoinAttempt, ApiError> {
        // A peer that accepts an invitation from this node will soon send a request to join this
        // node's cluster. This node must not switch clusters while it is inviting a peer to join.
        let begin = || !context.inviting.load(Ordering::SeqCst) && self.peers().begin_joining();
        let busy = || Ok(JoinAttempt::Later(JoinRefusal::Busy(us.name.clone())));
        // Two nodes can each be told to give up their data for the other. Each says that it is
        // joining before it asks, so that at most one of them is admitted.
        if us.discard_local && !begin() {
            return busy();
        }
        let refusal = match other.link.request(&Request::MayJoin, REQUEST_TIMEOUT).await {
            Ok(Response::Yes) => None,
            Ok(Response::No(Rejection::Because(why))) => Some(not_admitted(them, &why)),
            Ok(Response::No(Rejection::NoQuorum)) => Some(Err(failed("it has no quorum"))),
            Err(_) => Some(Ok(JoinAttempt::Later(JoinRefusal::Busy(them.clone())))),
            Ok(_) => Some(Err(failed("the other node does not answer as it should"))),
        };
        if let Some(refusal) = refusal {
            if us.discard_local {
                self.peers().update_hello(|hello| hello.joining = false);
                // If both were refused, the node with the higher cluster id tries again first.
                if other.hello.cluster.is_some_and(|theirs| us.cluster_id < theirs.0) {
                    Runtime::sleep(SETTLE_POLL).await;
                }
            }
            return refusal;
        }
        if !us.discard_local && !begin() {
            return busy();
        }
        let (cluster, discard_local) = (other.hello.cluster, us.discard_local);
        let restart = Some(Local::Join { target: location, cluster, discard_local });
        Ok(JoinAttempt::Done(Box::new(Handled {
            restart,
            ..underway(&us.name, other.hello.members == 1)
        })))
    }
}

/// The details that the remote node reports about itself during `cluster join`.
struct RemoteNode {
    name: NodeName,
    /// A summary of the remote node's cluster. [`cluster::join`] uses the summary to decide which
    /// of the two nodes switches clusters. `None` if the remote node is not in a cluster.
    side: Option<JoinStatus>,
    hello: Arc<Hello>,
}

/// Corrects a verdict for `POST /api/servers`, whose caller has confirmed that the remote node
/// gives up its data, whatever it holds. Returns an error if that node has fellow members.
fn attached(verdict: JoinDecision, them: &JoinStatus) -> Result<JoinDecision, ApiError> {
    use JoinRefusal::{BothHaveData, JoinerHasData};
    let is_about_data = matches!(
        verdict,
        JoinDecision::WeJoinThem | JoinDecision::Refuse(BothHaveData { .. } | JoinerHasData { .. })
    );
    if is_about_data && them.members > 1 {
        let why = format!(
            "'{}' is in a cluster of {} members; run `tern cluster leave` on it first",
            them.name, them.members
        );
        return Err(failed(&why));
    }
    Ok(if is_about_data { JoinDecision::TheyJoinUs } else { verdict })
}

/// Checks that the other cluster can take the counters of this related one. Tern 0.4.0 refuses them
/// while its own upgrade is unfinished.
async fn check_merge(other: &Dialled) -> Result<(), ApiError> {
    let cluster = other.hello.cluster.unwrap_or_default();
    let probe = Request::Merge { cluster, step: MergeRequest::Fingerprints { from: u64::MAX } };
    let response = other.link.request(&probe, REQUEST_TIMEOUT).await;
    let is_able = !matches!(response, Ok(Response::No(Rejection::Refused(_))));
    let why = format!(
        "both clusters have served the same devices, and their frame counters and events cannot \
         be merged yet. In the cluster that stays, {FINISH_FIRST}"
    );
    if is_able { Ok(()) } else { Err(failed(&why)) }
}

/// Decides whether to retry after the node `host` has declined to admit the other node. If each
/// node is told to join the other, one command can restart a node while the second is checking it.
fn not_admitted(host: &NodeName, why: &str) -> Result<JoinAttempt, ApiError> {
    if why == JOINING {
        Ok(JoinAttempt::Later(JoinRefusal::Busy(host.clone())))
    } else if why.contains(NOT_REACHED) {
        Ok(JoinAttempt::Down(failed(why)))
    } else {
        Err(failed(why))
    }
}

fn another_node(asked: NodeName, address: &PeerAddress, found: &NodeName) -> ApiError {
    let down = JoinRefusal::NodeDown(asked);
    ApiError::Conflict(format!(
        "{down} ({address} is '{found}'). If the node runs, write its port as in name@host:port; \
         `tern names` on its machine shows it"
    ))
}

fn refused(refusal: &JoinRefusal) -> ApiError {
    ApiError::Conflict(refusal.to_string())
}

fn failed(why: &str) -> ApiError {
    failed_to("join the cluster", why)
}

fn ignored(own: &NodeName) -> Handled {
    MembershipResponse::new("ignored", IGNORED, own.as_str()).into()
}

fn is_only_voter(context: &MemberContext) -> bool {
    context.consensus.membership().voters.len() == 1
}

fn underway(joiner: &NodeName, is_second_voter: bool) -> Handled {
    let mut response = MembershipResponse::new("underway", JOINED, joiner.as_str());
    if is_second_voter {
        TWO_VOTERS.clone_into(&mut response.warning);
    }
    response.into()
}
