//! Looks for problems at a fixed interval. Every node looks for its own. The leader also asks the
//! members for their reports, and searches gateways and devices on another thread.

use std::sync::Arc;

use clock::Instant;
use node::alerts::{Findings, PAUSE_PER_DEVICE, Rules, Settings, View};
use reports::alert_text::describe;
use store::alerts::{ALERT_STEPS_MAX, AlertStep};
use store::{Command, Reply, RequestId};

use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::env::world::World;
use crate::membership::commands::MembershipApi;
use crate::peer::rpc::MemberContext;

pub(super) async fn view_of(context: &MemberContext) -> Option<View> {
    context.with_node(|node, now| node.alert_view(now)).await
}

/// Returns whether the cluster has committed the command in time.
pub(crate) async fn commit(world: &dyn World, context: &MemberContext, command: Command) -> bool {
    let mut request = [0; 16];
    request.copy_from_slice(&world.seed()[..16]);
    context.commit(RequestId(request), command).await == Some(Reply::Done)
}

/// What a node remembers while it leads.
struct Leader {
    rules: Rules,
    fleet_due: Instant,
}

/// Searches until the node stops.
pub(crate) async fn run(
    membership: MembershipApi,
    context: Arc<MemberContext>,
    settings: Settings,
) {
    let mut own_rules = Rules::new(settings.delay);
    let mut leader: Option<Leader> = None;
    loop {
        Runtime::sleep(settings.check_interval()).await;
        let Some(view) = view_of(&context).await else { return };
        let steps = own_rules.decide(view.now, &view.own, &Findings::of_own(&view));
        log(&steps);
        let left_out = leader.as_ref().map_or(0, |leader| leader.rules.left_out());
        context.with_node(move |node, now| node.handle_alert_search(now, &steps, left_out)).await;
        if !view.leads() {
            leader = None;
            continue;
        }
        let new = || Leader { rules: Rules::new(settings.delay), fleet_due: Instant::ZERO };
        leader.get_or_insert_with(new).search(&membership, &context, view).await;
    }
}

impl Leader {
    async fn search(
        &mut self,
        membership: &MembershipApi,
        context: &MemberContext,
        view: View,
    ) -> Option<()> {
        let cluster = membership.members(context).await.ok()?;
        let history = context.history.status();
        let mut findings = Findings::of_cluster(&view, &cluster.members, history.as_ref());
        // A halted node hears nothing, so it would report every gateway and device.
        if view.now.instant >= self.fleet_due && !view.is_halted {
            let devices = u32::try_from(view.state.device_count()).unwrap_or(u32::MAX);
            self.fleet_due = view.now.instant + PAUSE_PER_DEVICE * devices;
            let fleet = context.with_node(|node, now| node.alert_fleet(now)).await?;
            let search = move || {
                fleet.search(&cluster.members, &mut findings);
                findings
            };
            findings = Runtime::spawn_blocking(search).await.ok()?;
        }
        let steps = self.rules.decide(view.now, &view.state.alerts(), &findings);
        for part in steps.chunks(ALERT_STEPS_MAX) {
            // A leader that was cut off meanwhile would report the others as down.
            view_of(context).await.filter(View::leads)?;
            commit(&*membership.world, context, Command::RecordAlerts(part.to_vec()))
                .await
                .then_some(())?;
            log(part);
        }
        Some(())
    }
}

/// Writes one line for the alerts that these steps raise.
fn log(steps: &[AlertStep]) {
    let mut raised = steps.iter().filter_map(|step| match step {
        AlertStep::Raise(alert) => Some(alert),
        AlertStep::Count(..) | AlertStep::Clear(..) | AlertStep::Detail(..) => None,
    });
    if let Some(first) = raised.next() {
        let (title, others) = (describe(first, None).title, raised.count());
        tracing::info!(others, "alert: {title}");
    }
}
