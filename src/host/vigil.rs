//! Searches for running nodes of the parent cluster. The data of this cluster comes from the parent
//! cluster, through a restore or a recovery. While a node of the parent cluster runs, this node
//! serves no gateways, because both clusters have the same devices. This node serves gateways again
//! after the other node has joined this cluster. An operator can also allow both clusters to run.

use std::sync::Arc;

use bytes::Bytes;
use clock::Duration;
use cluster::identity::NodeKey;
use futures_util::future::join_all;
use node::Input;
use node::api::ApiError;
use store::{Id, Nameplate, Parent};

use crate::desk::Office;
use crate::disk::Disk;
use crate::message::local::{CallReply, Local, said};
use crate::peer::Peers;
use crate::peer::link::Whom;
use crate::runtime::AsyncRuntime;
use crate::storage::{Batch, Meta, Op};
use crate::world::World;

/// How often a node searches for nodes of its parent cluster.
const LOOK_EVERY: Duration = Duration::from_secs(10);
/// Time between the start of a node and its first search for the parent cluster.
const FIRST_LOOK: Duration = Duration::from_secs(1);
/// The answer to an operator who allows both clusters to run.
const ACCEPTED: &str = "This cluster goes on beside the one from which it was made, and \
     serves gateways. The same devices must never reach both.";

/// The current cluster of a node that was a member of the parent cluster.
enum Now {
    /// The node belongs to this cluster.
    Ours,
    /// The node belongs to the parent cluster, or to another cluster that was made from its data.
    Relative,
}

async fn look_at<W: World>(peers: &Peers<W>, parent: Id, plate: &Nameplate) -> Option<Now> {
    // A former member that has joined this cluster with an empty data folder has a new key.
    let dialled = peers.dial_to(&plate.address, Whom::Guessed).await.ok()?;
    let theirs = &dialled.hello;
    if theirs.cluster == peers.hello().cluster {
        return Some(Now::Ours);
    }
    let is_relative = theirs.cluster == Some(parent) || theirs.parent == Some(parent);
    is_relative.then_some(Now::Relative)
}

/// Searches for nodes of the parent cluster until this node stops or the operator allows both
/// clusters.
pub(crate) async fn watch<W: World>(peers: Peers<W>, office: Arc<Office<W>>) {
    let mut pause = FIRST_LOOK;
    loop {
        W::Runtime::sleep(pause).await;
        // A newly admitted node does not know the state of its cluster yet.
        match office.look(|state| state.cluster().is_some()).await {
            None => return,
            Some(false) => continue,
            Some(true) => pause = LOOK_EVERY,
        }
        let Some(parent) = parent_of(&office).await else { return };
        peers.introduce(|hello| hello.parent = Some(parent.id));
        let others: Vec<&Nameplate> =
            parent.nodes.iter().filter(|plate| NodeKey(plate.key) != peers.key()).collect();
        let looked = join_all(others.iter().map(|plate| look_at(&peers, parent.id, plate))).await;
        let (mut met, before) = (office.kin.met(), office.kin.met());
        for (plate, now) in others.iter().zip(looked) {
            let key = NodeKey(plate.key);
            match now {
                Some(Now::Relative) => met = Some((key, plate.name.clone())),
                Some(Now::Ours) => met = met.filter(|(known, _)| *known != key),
                None => {}
            }
        }
        if met == before {
            continue;
        }
        office.kin.set(met.clone());
        office.local.push(Local::Input(Input::Halt { halted: met.is_some() }));
        match office.kin.warning() {
            Some(warning) => tracing::error!("{warning}"),
            None => tracing::info!("gateways are served again"),
        }
    }
}

/// Returns the parent of this node's cluster, unless the operator allows both clusters to run.
async fn parent_of<W: World>(office: &Office<W>) -> Option<Parent> {
    let parent = office.look(|state| state.cluster()?.parent.clone()).await??;
    // If the storage cannot be read, the operator must allow the parent cluster again.
    let accepted = office.disk.database().meta(Meta::Parent).ok().flatten();
    (accepted.as_deref() != Some(&parent.id.0[..])).then_some(parent)
}

/// Makes this cluster independent, as the operator of its node asks: of its parent cluster, and of
/// the cluster that the node has left.
pub(crate) async fn stand_alone<W: World>(office: &Office<W>, peers: &Peers<W>) -> CallReply {
    let is_accepted = accept(office).await?;
    if is_accepted && !office.has_left() {
        return said("done", ACCEPTED, &peers.hello().name);
    }
    office.stand_alone(peers)
}

/// Records that the operator allows the parent cluster to run, and serves gateways again.
///
/// * Returns `false` if there is no parent cluster that the operator could allow.
/// * Errors: the decision cannot be stored.
async fn accept<W: World>(office: &Office<W>) -> Result<bool, ApiError> {
    let Some(parent) = parent_of(office).await else { return Ok(false) };
    let value = Bytes::copy_from_slice(&parent.id.0);
    let put = Op::PutMeta { key: Meta::Parent, value };
    let kept = office.disk.commit(Batch::new().with(put)).await;
    kept.map_err(|error| ApiError::Conflict(format!("cannot store this decision: {error}")))?;
    office.kin.set(None);
    office.local.push(Local::Input(Input::Halt { halted: false }));
    Ok(true)
}
