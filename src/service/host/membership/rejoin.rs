//! Lets a node that has lost its data folder take its old place.
//!
//! The first node of a cluster has no `cluster.join`, so with an empty folder it creates a cluster
//! of its own. Its former fellows keep calling at its address, prove the cookie, and name the
//! member that they look for. If that is this node's name, the node stops being ready. If its
//! cluster also holds nothing, the cluster dissolves and the node joins the caller's. A node that
//! holds data, or was told to stay alone, is never moved.
//!
//! The same loop lets a member follow its copy of `schema`, which ends in such a return, too.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use clock::Duration;
use store::{Command, NodeId, RequestId, SchemaCopy, State};

use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::event_loop::message::Local;
use crate::membership::discovery_probe::{is_apart, move_to};
use crate::membership::schema;
use crate::peer::Peers;
use crate::peer::message::{Contact, Rejection, Request, Response};
use crate::peer::rpc::{MemberContext, PeerRpc};

/// How often a node that holds nothing checks whether a cluster calls for it.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How often a node that holds data does so, only to warn.
const WARN_EVERY: Duration = Duration::from_secs(5);
/// Timeout for asking the caller whether it would admit this node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);

/// Tells the operator that another cluster misses a member with this node's name.
pub(crate) fn advice(Contact { name, address, .. }: &Contact) -> String {
    format!(
        "{name} belongs to another cluster and calls here for a member with this node's name, so \
         this node has probably lost its data folder. While it holds nothing, it takes its old \
         place as soon as that cluster has a majority. Otherwise run `tern cluster join \
         {address}` here, or `tern cluster remove` for this node there"
    )
}

/// The part of the replicated state that decides whether the node may move.
struct StateSummary {
    is_empty: bool,
    members: u32,
    dissolved_into: Option<String>,
    schema: SchemaCopy,
}

fn summary_of(state: &State, own: NodeId) -> StateSummary {
    StateSummary {
        schema: schema::due(state, own),
        is_empty: state.inventory().is_empty(),
        members: u32::try_from(state.live_members().count()).unwrap_or(u32::MAX),
        dissolved_into: state.dissolved_into().map(str::to_owned),
    }
}

/// Watches for a cluster that calls for this node, and moves the node when its cluster has
/// dissolved, for whatever reason.
pub(crate) async fn watch(rpc: Arc<PeerRpc>, context: Arc<MemberContext>) {
    let (peers, own) = (&rpc.peers, NodeId(context.identity.raft_id));
    while let Some(summary) = context.with_state(move |state| summary_of(state, own)).await {
        let StateSummary { is_empty, members, dissolved_into, schema } = summary;
        if let Some(target) = dissolved_into {
            context.local.push(Local::Input(node::Input::Halt { halted: true }));
            return move_to(peers, &context, target).await;
        }
        if schema::follow(&context, peers, schema).await {
            return;
        }
        let has_cluster = members > 0;
        if let Some(seeker) = peers.seeker().filter(|_| has_cluster && !peers.hello().joining) {
            peers.note("sought".to_owned(), |_| tracing::warn!("{}", advice(&seeker)));
            if is_empty && !is_apart(peers.world()) {
                context.left.store(true, Ordering::Relaxed);
                if dissolve(peers, &context, seeker, members).await {
                    continue;
                }
            }
        }
        let changes = schema != SchemaCopy::Disc || context.disk.database().is_in_memory();
        let may_move = is_empty || !has_cluster || changes;
        Runtime::sleep(if may_move { CHECK_INTERVAL } else { WARN_EVERY }).await;
    }
}

/// Ends this cluster if the caller's would admit this node. Returns whether it has ended. The log
/// refuses the end if anybody has stored something meanwhile.
async fn dissolve(peers: &Peers, context: &MemberContext, seeker: Contact, members: u32) -> bool {
    let Ok(other) = peers.dial(&seeker.address, Some(seeker.key)).await else { return false };
    let response = other.link.request(&Request::MayJoin, REQUEST_TIMEOUT).await;
    if let Ok(Response::No(Rejection::Because(why))) = &response {
        peers.note(format!("old place: {why}"), |count| {
            tracing::warn!(reason = %why, count, "this node cannot take its old place yet");
        });
    }
    let mut request = [0; 16];
    request.copy_from_slice(&peers.world().seed()[..16]);
    let command = Command::Dissolve { into: seeker.address, members };
    response == Ok(Response::Yes)
        && context.commit(RequestId(request), command).await == Some(store::Reply::Done)
}
