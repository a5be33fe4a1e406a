//! Warns operators if two members have different `region` settings.
//!
//! A node's `region` setting has no effect on frame handling, because every node uses the region in
//! the device's profile. The members' regions might differ on purpose, so a node is never rejected
//! because of its region. However, a device profile that is created without a region inherits the
//! region of the node that handles the API call. Behind a load balancer, the operator cannot
//! predict which node will handle an API call. When two nodes have different regions, each of them
//! warns the operator.

use crate::env::runtime::WatchReceiver;
use crate::peer::Peers;
use crate::peer::link::LinkState;

/// Returns a warning if the member's region differs from the region of this node. Returns `None` if
/// either region is unknown.
fn differs(peers: &Peers, raft_id: u64) -> Option<String> {
    let own = peers.hello();
    let link = peers.link(raft_id)?;
    let state = link.watch();
    let LinkState::Up { hello, .. } = &*state.borrow_watched() else { return None };
    let (ours, theirs) = (own.region.as_ref()?, hello.region.as_ref()?);
    (ours != theirs).then(|| {
        format!(
            "{} is set to region {ours}, {} to {theirs}: a device profile made without a region \
             takes that of the node that was asked; set the same `region` on both and restart, or \
             name it each time (`tern profile add NAME --region {ours}`)",
            own.name, hello.name
        )
    })
}

/// Returns a warning for each member whose region differs from this node's region.
pub(crate) fn advice(peers: &Peers) -> Vec<String> {
    let members = peers.contacts().into_iter().map(|one| one.raft_id);
    members.filter_map(|id| differs(peers, id)).collect()
}

/// Logs a warning if a newly connected member has a different region than this node.
pub(crate) fn note(peers: &Peers, raft_id: u64) {
    if let Some(why) = differs(peers, raft_id) {
        peers.note(format!("region of {raft_id}"), |_| tracing::warn!("{why}"));
    }
}
