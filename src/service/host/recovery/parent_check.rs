//! A restore or a recovery creates a new cluster from the data of an old one, called its parent.
//! This module checks whether the old cluster still has a running node. Two clusters must not serve
//! the same devices, so this node stops serving gateways if it finds the old cluster running. When
//! the old cluster's running node moves to the new cluster, the conflict is over and this node
//! resumes serving gateways. An operator can override the check by running
//! `tern cluster standalone`. The override lets the old and the new cluster serve gateways at the
//! same time. The operator must then ensure that no device can reach both clusters.

use std::sync::Arc;

use backend::ApiError;
use bytes::Bytes;
use clock::Duration;
use cluster::identity::NodeKey;
use futures_util::future::join_all;
use node::Input;
use reports::MembershipResponse;
use store::{Id, NodeIdentity, Parent};

use crate::env::net::ANOTHER_NODE;
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::event_loop::message::Local;
use crate::peer::Peers;
use crate::peer::link::Expected;
use crate::peer::message::hides_running_node;
use crate::peer::rpc::MemberContext;
use crate::storage::{Batch, Meta, Op};

/// How often a node of a restored or recovered cluster checks whether the original cluster is still
/// running.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// The delay between boot and the first check for running nodes of the old cluster.
const FIRST_CHECK: Duration = Duration::from_secs(1);
/// The message that `tern cluster standalone` prints on a restored or recovered cluster. It
/// confirms that this cluster will serve gateways even if the original cluster is still running.
const ACCEPTED: &str = "This cluster goes on beside the one from which it was made, and \
     serves gateways. The same devices must never reach both.";

/// The result of contacting a node that used to be in the old cluster.
enum Affiliation {
    /// The node belongs to this cluster.
    Ours,
    /// The node belongs to the old cluster, or to a third cluster that was also created from the
    /// old cluster's data.
    Relative,
    /// The node runs and is no member of this cluster. It is too old, or one side lacks a
    /// certificate, so its cluster is unknown.
    Unknown,
}

async fn probe(peers: &Peers, parent: Id, identity: &NodeIdentity) -> Option<Affiliation> {
    // Accept any identity key. A node of the old cluster might have been wiped before it joined the
    // new cluster, and would then have a new key.
    let dialled = match peers.dial_to(&identity.address, Expected::Guessed).await {
        Ok(dialled) => dialled,
        Err(why) if hides_running_node(&why) => return probe_key(peers, identity).await,
        Err(_) => return None,
    };
    let theirs = &dialled.hello;
    if theirs.cluster == peers.hello().cluster {
        return Some(Affiliation::Ours);
    }
    let is_relative = theirs.cluster == Some(parent) || theirs.parent == Some(parent);
    is_relative.then_some(Affiliation::Relative)
}

/// Tells a node of the old cluster from another server at its address. A node proves its identity
/// key before the link is refused for its version or for lack of a certificate.
async fn probe_key(peers: &Peers, identity: &NodeIdentity) -> Option<Affiliation> {
    let key = NodeKey(identity.key);
    if peers.member(key).is_some() {
        return None;
    }
    let why = peers.dial(&identity.address, Some(key)).await.err()?;
    (hides_running_node(&why) && !why.contains(ANOTHER_NODE)).then_some(Affiliation::Unknown)
}

/// Periodically checks whether the old cluster is still running. The check applies only if this
/// cluster was created from an old cluster's data. This task runs until the node stops or the
/// operator runs `tern cluster standalone`.
pub(crate) async fn watch(peers: Peers, context: Arc<MemberContext>) {
    let (mut pause, mut is_proven) = (FIRST_CHECK, true);
    loop {
        Runtime::sleep(pause).await;
        // A node that has just joined might not have received the cluster's replicated state yet.
        match context.with_state(|state| state.cluster().is_some()).await {
            None => return,
            Some(false) => continue,
            Some(true) => pause = CHECK_INTERVAL,
        }
        let Some(parent) = parent_of(&context).await else { return };
        peers.update_hello(|hello| hello.parent = Some(parent.id));
        let others: Vec<&NodeIdentity> =
            parent.nodes.iter().filter(|identity| NodeKey(identity.key) != peers.key()).collect();
        let looked =
            join_all(others.iter().map(|identity| probe(&peers, parent.id, identity))).await;
        let before = context.parent.running_node();
        // A node of an unknown cluster halts this one only for as long as it answers.
        let (mut met, mut unknown) = (before.clone().filter(|_| is_proven), None);
        for (identity, now) in others.iter().zip(looked) {
            let key = NodeKey(identity.key);
            match now {
                Some(Affiliation::Relative) => met = Some((key, identity.name.clone())),
                Some(Affiliation::Ours) => met = met.filter(|(known, _)| *known != key),
                Some(Affiliation::Unknown) => unknown = Some((key, identity.name.clone())),
                None => {}
            }
        }
        is_proven = met.is_some();
        let met = met.or(unknown);
        // The operator may have run `tern cluster standalone` during the probes.
        if met == before || parent_of(&context).await.is_none() {
            continue;
        }
        context.parent.set(met.clone());
        context.local.push(Local::Input(Input::Halt { halted: met.is_some() }));
        match context.parent.warning() {
            Some(warning) => tracing::error!("{warning}"),
            None => tracing::info!("gateways are served again"),
        }
    }
}

/// Returns the old cluster whose data was used to create this cluster. Returns `None` if this
/// cluster was created from scratch. Also returns `None` if the operator has run
/// `tern cluster standalone`, because this node then ignores the old cluster.
async fn parent_of(context: &MemberContext) -> Option<Parent> {
    let parent = context.with_state(|state| state.cluster()?.parent.clone()).await??;
    // If the storage cannot be read, assume that the operator has not run
    // `tern cluster standalone`.
    let accepted = context.disk.database().meta(Meta::Parent).ok().flatten();
    (accepted.as_deref() != Some(&parent.id.0[..])).then_some(parent)
}

/// Handles `tern cluster standalone`. A cluster that was created from an old cluster's data
/// normally stops serving gateways while the old cluster is running. The `standalone` command lifts
/// that restriction for this node. On a node that has left its cluster, `standalone` puts the node
/// back into service as a single-node cluster.
pub(crate) async fn stand_alone(
    context: &MemberContext,
    peers: &Peers,
) -> Result<MembershipResponse, ApiError> {
    let is_accepted = accept(context).await?;
    if is_accepted && !context.has_left() {
        return Ok(MembershipResponse::new("done", ACCEPTED, &peers.hello().name));
    }
    context.stand_alone(peers)
}

/// Saves the operator's decision to let this restored or recovered cluster run alongside the
/// original cluster. This node then resumes serving gateways.
///
/// * Returns `false` if there is nothing to save: there is no original cluster, or the decision is
///   already saved.
/// * Errors: the write to disk fails.
async fn accept(context: &MemberContext) -> Result<bool, ApiError> {
    let Some(parent) = parent_of(context).await else { return Ok(false) };
    let value = Bytes::copy_from_slice(&parent.id.0);
    let put = Op::PutMeta { key: Meta::Parent, value };
    let stored = context.disk.commit(Batch::new().with(put)).await;
    stored.map_err(|error| ApiError::Conflict(format!("cannot store this decision: {error}")))?;
    context.parent.set(None);
    context.local.push(Local::Input(Input::Halt { halted: false }));
    Ok(true)
}
