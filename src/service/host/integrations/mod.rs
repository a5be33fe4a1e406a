//! Drives the delivery of the integrations that this node owns. Each has a task of its own, so
//! that a slow target holds up neither another one nor the node's loop.

mod downlinks;
mod local;
mod redecode;
mod task;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use clock::{Duration, WallTime};
use futures_util::future::BoxFuture;
use integration::delivery::{Cause, Outcome, Owners};
use integration::target::Target;
use integration::test_event::IntegrationTest;
use node::integrations::DeliveryView;
use reports::alert_text::one_line;
use store::integrations::{DeliveryStep, Integration};
use store::{Command, EventRecord, Id, NodeId, State};

pub use self::downlinks::{Downlink, DownlinkSink};
use self::task::Task;
use crate::alerts::search::commit;
use crate::env::runtime::{AsyncRuntime as _, Runtime, detach};
use crate::env::world::World;
use crate::peer::rpc::MemberContext;

/// How often an owner looks for new events.
const POLL_EVERY: Duration = Duration::from_millis(50);
/// The same while more than one event comes in that time.
const BUSY_POLL_EVERY: Duration = Duration::from_millis(10);
/// The call that asks for a test has a limit of its own.
pub(crate) const TEST_TIMEOUT_MAX: Duration = Duration::from_secs(10);
/// How often a node without work looks for some.
const IDLE_POLL_EVERY: Duration = Duration::from_secs(1);

/// Makes clients for targets.
pub trait Connector: Send + Sync {
    /// Returns a client. One that gets `downlinks` may connect at once.
    fn client(
        &self,
        integration: &Integration,
        target: &Target,
        downlinks: Option<DownlinkSink>,
    ) -> Box<dyn TargetClient>;

    /// Returns a client that takes no downlinks, and can work beside those of other nodes.
    fn local_client(&self, one: &Integration, target: &Target, _: NodeId) -> Box<dyn TargetClient> {
        self.client(one, target, None)
    }

    /// Posts records of the audit log to a web hook. The caller limits the time.
    ///
    /// Errors: why the target has not taken them.
    fn post_audit_records<'a>(
        &'a self,
        target: &'a Target,
        (id, now): (Id, WallTime),
        json: Vec<u8>,
    ) -> BoxFuture<'a, Result<(), String>> {
        let _ = (target, id, now, json);
        Box::pin(std::future::ready(Err("this node posts no records".to_owned())))
    }
}

/// The connections to one target. Unless they speak HTTP, the client is replaced by a new one when
/// the target is unavailable.
pub trait TargetClient: Send + Sync {
    /// Tries the first events, at least one, and returns what became of each. Several calls
    /// run at once, with the events of different devices. The caller limits the time.
    fn send<'a>(&'a self, batch: Batch<'a>) -> BoxFuture<'a, Vec<Outcome>>;

    /// Returns what is wrong with the connection that brings downlinks.
    fn connection_error(&self) -> Option<String> {
        None
    }
}

/// Events for [`TargetClient::send`].
#[derive(Clone, Copy, Debug)]
pub struct Batch<'a> {
    /// The events, in their order. There is at least one.
    pub events: &'a [EventRecord],
    /// The replicated state.
    pub state: &'a State,
    /// The time.
    pub now: WallTime,
    /// Whether some events were decoded anew, so that the target may have other values of them.
    pub is_redecoded: bool,
}

async fn send_in_time(
    client: &dyn TargetClient,
    batch: Batch<'_>,
    timeout: Duration,
) -> Vec<Outcome> {
    let late = |_| {
        let why = format!("no answer within {} s", timeout.as_secs());
        vec![Cause::Unavailable.because(why); batch.events.len()]
    };
    let outcomes = Runtime::timeout(timeout, client.send(batch)).await.unwrap_or_else(late);
    outcomes.into_iter().map(|outcome| outcome.shortened(one_line)).collect()
}

/// Sends one event that is not in the log, over a connection of its own. Errors: the reason.
pub(crate) async fn test(world: &dyn World, test: &IntegrationTest) -> Result<(), String> {
    let connector = world.integration_connector().ok_or("this node serves no integrations")?;
    let client = connector.client(&test.integration, &test.target, None);
    let events = core::slice::from_ref(&test.event);
    let batch = Batch { events, state: &test.state, now: world.now().wall, is_redecoded: false };
    let timeout = test.target.timeout().min(TEST_TIMEOUT_MAX);
    match send_in_time(&*client, batch, timeout).await.pop() {
        Some(Outcome::Failed(_, why)) => Err(why),
        Some(Outcome::Delivered) | None => Ok(()),
    }
}

/// Tests an integration for another member. Returns `None` unless this node has the same settings.
pub(crate) async fn test_as_owner(
    world: &dyn World,
    context: &MemberContext,
    (id, updated_at, event): (Id, WallTime, Id),
) -> Option<Result<(), String>> {
    let view = context.with_node(|node, _| node.delivery_view()).await??;
    let one = view.state.integration(id).filter(|one| one.updated_at == updated_at)?;
    let target = Target::open(&view.vault, one)?;
    let prepared = IntegrationTest::new(&view.state, one, target, event, world.now().wall);
    Some(test(world, &prepared).await)
}

/// Does not wait. The state shows what has become of the proposal.
fn propose(world: &Arc<dyn World>, context: Arc<MemberContext>, id: Id, step: DeliveryStep) {
    let world = world.clone();
    detach(async move {
        commit(&*world, &context, Command::StepDelivery(id, step)).await;
    });
}

/// The latest view, which all tasks share. They end when it is `None` or gone.
type Latest = Mutex<Option<Arc<DeliveryView>>>;

/// Runs until the node stops.
pub(crate) async fn run(
    world: Arc<dyn World>,
    context: Arc<MemberContext>,
    connector: Arc<dyn Connector>,
) {
    let (latest, mut running) = (Arc::new(Latest::default()), BTreeMap::<Id, Weak<Id>>::new());
    let (mut owners, mut next_event, mut pause) = (Owners::default(), 0, IDLE_POLL_EVERY);
    while let Some(view) = context.with_node(|node, _| node.delivery_view()).await {
        let view = view.map(Arc::new);
        latest.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&view);
        running.retain(|_, task| task.strong_count() > 0);
        match view.as_ref().filter(|view| view.leads) {
            Some(view) => {
                let (now, all) = (world.now().instant, view.state.integrations());
                let site_of = |node| view.state.member_site(node);
                for (id, claim) in owners.appoint(now, (view.node, &view.servers), all, site_of) {
                    propose(&world, Arc::clone(&context), id, claim);
                }
            }
            None => owners = Owners::default(),
        }
        let is_cut_off = view.as_ref().is_some_and(|view| view.cut_off_site.is_some());
        for one in view.iter().flat_map(|view| {
            view.state.integrations().filter(|it| view.owns(it) || view.delivers_locally(it))
        }) {
            running.entry(one.id).or_insert_with(|| {
                let (context, latest) = (Arc::downgrade(&context), Arc::downgrade(&latest));
                let task = Task { world: world.clone(), context, latest, id: Arc::new(one.id) };
                let is_running = Arc::downgrade(&task.id);
                let connector = Arc::clone(&connector);
                detach(async move {
                    if is_cut_off {
                        task.serve_locally(&*connector).await;
                    } else {
                        task.serve(&*connector).await;
                    }
                });
                is_running
            });
        }
        pause = view.map_or(IDLE_POLL_EVERY, |view| {
            let before = core::mem::replace(&mut next_event, view.state.next_event());
            let events = u32::try_from(next_event.saturating_sub(before)).unwrap_or(u32::MAX);
            let is_busy = !running.is_empty() && BUSY_POLL_EVERY * events > pause;
            if is_busy { BUSY_POLL_EVERY } else { POLL_EVERY }
        });
        Runtime::sleep(pause).await;
    }
}
