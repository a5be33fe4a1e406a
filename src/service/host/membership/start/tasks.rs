//! Starts the background tasks of a member, and reports the state of its links to the event loop.

use std::collections::BTreeMap;
use std::sync::Arc;

use clock::Duration;
use futures_util::FutureExt as _;
use node::Input;

use crate::alerts::{search, send};
use crate::env::mailbox::{Inbox, Mailbox};
use crate::env::runtime::detach;
use crate::env::world::World;
use crate::event_loop::message::{Fatal, Local, ProposerMessage, StopReason};
use crate::health::clock_skew;
use crate::health::regions;
use crate::membership::commands::MembershipApi;
use crate::membership::reconciler;
use crate::membership::rejoin;
use crate::membership::schema;
use crate::peer::Peers;
use crate::peer::outages;
use crate::peer::rpc::{MemberContext, PeerRpc};
use crate::raft::early_election;
use crate::raft::proposer::Proposer;
use crate::raft::quorum;
use crate::recovery::parent_check;
use crate::recovery::rollback_check;

/// How often the node checks the state of its links to the members.
const LINK_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// If a peer connection stays silent for this many consecutive checks, the node assumes that the
/// network is partitioned or the peer has lost power. A process crash is different: the peer's
/// operating system keeps running and closes the connection immediately.
const SILENT_CHECKS: u32 = 30;
/// Smallest change in a peer link's latency that is reported to the node's event loop.
const TRANSIT_CHANGE_MIN: Duration = Duration::from_millis(5);

/// Starts the background tasks that connect the Raft log to the node's event loop and to other
/// nodes.
pub(super) fn spawn_tasks(
    world: &Arc<dyn World>,
    rpc: &Arc<PeerRpc>,
    context: &Arc<MemberContext>,
    proposer_rx: Inbox<ProposerMessage>,
    failure: Fatal,
) {
    let (peers, consensus, local) = (&rpc.peers, context.consensus.clone(), context.local.clone());
    let proposer = Proposer {
        world: world.clone(),
        peers: peers.clone(),
        consensus: consensus.clone(),
        inbox: proposer_rx,
        own: context.proposer.clone(),
        local: local.clone(),
        measured: Arc::clone(&context.proposals),
    };
    proposer.spawn();
    if context.history.has_task() {
        local.push(Local::Replayed);
    }
    let open = |work| detach(peers.clone().while_open(work));
    open(early_election::watch(consensus.clone(), peers.clone()).boxed());
    quorum::spawn(consensus, peers.clone(), local.clone(), failure.clone());
    open(
        rollback_check::stop_if_rolled_back(peers.clone(), Arc::clone(context), failure.clone())
            .boxed(),
    );
    open(parent_check::watch(peers.clone(), Arc::clone(context)).boxed());
    open(rejoin::watch(Arc::clone(rpc), Arc::clone(context)).boxed());
    open(reconciler::run(world.clone(), peers.clone(), Arc::clone(context)).boxed());
    open(clock_skew::watch(world.clone(), peers.clone(), Arc::clone(context)).boxed());
    if context.disk.database().is_in_memory() {
        open(schema::release_saved_uplinks(Arc::clone(context), peers.clone()).boxed());
    }
    if let Some(settings) = world.alert_settings() {
        for channel in settings.targets.keys() {
            open(send::run(world.clone(), Arc::clone(context), *channel, settings.clone()).boxed());
        }
        if settings.mails_tenants {
            let mail = send::run_for_tenants(world.clone(), Arc::clone(context), settings.clone());
            open(mail.boxed());
        }
        let membership = MembershipApi { world: world.clone(), rpc: Arc::clone(rpc) };
        open(search::run(membership, Arc::clone(context), settings).boxed());
    }
    open(crate::audit::archive::run(world.clone(), Arc::clone(context)).boxed());
    if let Some(connector) = world.integration_connector() {
        let poster = Arc::clone(&connector);
        open(crate::audit::deliver::run(world.clone(), Arc::clone(context), poster).boxed());
        open(crate::integrations::run(world.clone(), Arc::clone(context), connector).boxed());
    }
    open(outages::watch(peers.clone()).boxed());
    open(watch_links(peers.clone(), local, failure).boxed());
}

/// Tells the node's event loop which other nodes are reachable, and shuts the node down if it has
/// been removed from the cluster.
async fn watch_links(peers: Peers, local: Mailbox<Local>, fatal: Fatal) {
    let mut reported: BTreeMap<u64, (Option<u64>, Duration)> = BTreeMap::new();
    let mut silences: BTreeMap<u64, u32> = BTreeMap::new();
    loop {
        let states = peers.statuses();
        silences.retain(|id, _| states.get(id).is_some_and(|state| state.silent));
        for (id, _) in states.iter().filter(|(_, state)| state.silent) {
            let checks = silences.entry(*id).or_default();
            *checks += 1;
            if *checks == SILENT_CHECKS {
                local.push(Local::Input(Input::PeerSilent { node: *id }));
            }
        }
        for (id, state) in &states {
            if state.removed {
                fatal.raise(StopReason::Removed);
            }
            let (node, transit) = (*id, state.transit);
            let report = |up| local.push(Local::Input(Input::PeerLink { node, up, transit }));
            let before = reported.get(id).copied();
            let is_as_before = |(responsive, reported): (Option<u64>, Duration)| {
                responsive == state.responsive && transit.abs_diff(reported) <= TRANSIT_CHANGE_MIN
            };
            if before.is_some_and(is_as_before) {
                continue;
            }
            reported.insert(node, (state.responsive, transit));
            // A new connection implies that the previous connection broke, so report the link as
            // down before reporting it as up.
            let last = before.and_then(|(responsive, _)| responsive);
            if state.responsive.is_none() || last.is_some_and(|last| Some(last) != state.responsive)
            {
                report(false);
            }
            if state.responsive.is_some() {
                report(true);
                regions::note(&peers, *id);
            }
        }
        reported.retain(|id, _| states.contains_key(id));
        peers.pause(LINK_CHECK_INTERVAL).await;
    }
}
