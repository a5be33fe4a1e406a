//! Gives the cluster the joins and uplinks that a node still buffers when it learns of its removal.
//!
//! A node that was removed during a partition has gone on answering devices. Only it has their new
//! sessions and their readings. It sends copies to one member, which keeps them as it keeps the
//! second copy of any buffered frame. The originals stay, in case the node joins again.

use bytes::Bytes;
use clock::Duration;
use cluster::identity::NodeKey;
use minicbor::bytes::ByteVec;
use node::BUFFERED;
use store::NodeIdentity;

use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::peer::Peers;
use crate::peer::link::Expected;
use crate::peer::message::merge::MergeRequest;
use crate::peer::message::{Rejection, Request, Response};
use crate::peer::rpc::MemberContext;

/// The member handles one request in one turn of its event loop.
const RECORDS_PER_REQUEST: usize = 128;
const REQUEST_MAX: Duration = Duration::from_secs(5);
/// The member waits two seconds for its disk, and then lets the next member try.
const DISK_POLL: Duration = Duration::from_millis(20);
const DISK_POLLS: u32 = 100;
/// The node exits after this time, whatever is left. Its systemd unit gives a stop 60 s.
const HAND_OVER_MAX: Duration = Duration::from_secs(45);
/// A link that has just come back after a partition often breaks again.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Sends the buffered records to the first member that takes them, and logs the outcome.
pub(crate) async fn hand_over(peers: &Peers, context: &MemberContext) {
    let prefix = [BUFFERED, &context.identity.cluster.0].concat();
    let mut records = match context.disk.database().local_records(&prefix) {
        Ok(records) => records,
        Err(error) => {
            return tracing::error!(%error, "the buffered joins and uplinks cannot be read");
        }
    };
    // A downlink that has waited so long must not surprise a device.
    records.retain(|(key, value)| node::buffered_queue(key, value).is_none());
    if records.is_empty() {
        return;
    }
    // The log would refuse an uplink that comes before the join of its session.
    records.sort_by_cached_key(|(key, value)| node::buffered_join(key, value).is_none());
    let mut left = &records[..];
    let try_all = async {
        for member in other_members(peers, context).await.iter().cycle() {
            let Err(why) = send(peers, context, member, &mut left).await else { break };
            tracing::debug!(member = member.name, why, "it takes no buffered frames");
            Runtime::sleep(RETRY_AFTER).await;
        }
    };
    let _ = Runtime::timeout(HAND_OVER_MAX, try_all).await;
    let (taken, left) = (records.len() - left.len(), left.len());
    if left == 0 {
        tracing::info!(taken, "the cluster has taken this node's buffered joins and uplinks");
    } else {
        tracing::warn!(
            taken,
            left,
            "no member takes the rest of the buffered joins and uplinks: start this node and run \
             `tern cluster join`, or they are lost"
        );
    }
}

/// Those come first that have just told this node of its removal.
async fn other_members(peers: &Peers, context: &MemberContext) -> Vec<NodeIdentity> {
    let (statuses, own) = (peers.statuses(), peers.key());
    let listed = context.with_state(move |state| {
        let live = state.members().filter(|(_, member)| member.is_live());
        live.map(|(id, member)| (id, member.identity.clone())).collect::<Vec<_>>()
    });
    let mut members = listed.await.unwrap_or_default();
    members.retain(|(_, identity)| NodeKey(identity.key) != own);
    members.sort_by_key(|(id, _)| !statuses.get(&id.0).is_some_and(|link| link.removed));
    members.into_iter().map(|(_, identity)| identity).collect()
}

/// Shortens `left` by what the member takes.
async fn send(
    peers: &Peers,
    context: &MemberContext,
    member: &NodeIdentity,
    left: &mut &[(Bytes, Bytes)],
) -> Result<(), String> {
    let other = peers.dial_to(&member.address, Expected::FormerPeer(NodeKey(member.key))).await?;
    while !left.is_empty() {
        let (batch, rest) = left.split_at(left.len().min(RECORDS_PER_REQUEST));
        let owned = |bytes: &Bytes| ByteVec::from(bytes.to_vec());
        let records = batch.iter().map(|(key, value)| (owned(key), owned(value))).collect();
        let step = MergeRequest::Buffered(records);
        let request = Request::Merge { cluster: context.identity.cluster, step };
        let response = other.link.request(&request, REQUEST_MAX).await;
        if !matches!(response, Ok(Response::Yes)) {
            return Err(format!("{response:?}"));
        }
        *left = rest;
    }
    Ok(())
}

/// Keeps the records that a removed node sends, and agrees once its uplinks are on disk. That needs
/// no quorum.
pub(crate) async fn receive(
    context: &MemberContext,
    records: Vec<(ByteVec, ByteVec)>,
) -> Result<Response, Rejection> {
    if records.len() > RECORDS_PER_REQUEST {
        return Err(Rejection::Because("too many records in one step".to_owned()));
    }
    if context.disk.database().is_in_memory() {
        return Err(Rejection::Because("it has no disk".to_owned()));
    }
    let shared = |bytes: ByteVec| Bytes::from(Vec::from(bytes));
    let records: Vec<_> =
        records.into_iter().map(|(key, value)| (shared(key), shared(value))).collect();
    for _ in 0..DISK_POLLS {
        let records = records.clone().into_iter();
        if context.with_node(move |node, now| node.keep_copies(now, records)).await == Some(true) {
            return Ok(Response::Yes);
        }
        Runtime::sleep(DISK_POLL).await;
    }
    Err(Rejection::Because("it does not serve, its buffer is full or its disk is slow".to_owned()))
}
