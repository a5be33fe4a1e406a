//! Drives the delivery of the integrations that this node owns. Each has a task of its own, so
//! that a slow target holds up neither another one nor the node's loop.

mod downlinks;
mod local;
mod redecode;
mod room;
pub(crate) mod tails;
mod task;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use clock::{Duration, Instant, WallTime};
use futures_util::future::BoxFuture;
use integration::delivery::{Cause, Outcome, Owners};
use integration::target::Target;
use integration::test_event::IntegrationTest;
use node::integrations::DeliveryView;
use reports::alert_text::one_line;
use store::integrations::Integration;
use store::{Command, EventRecord, Id, NodeId, State};

pub use self::downlinks::{Downlink, DownlinkSink};
use self::tails::TailId;
use self::task::Task;
use crate::alerts::search::commit;
use crate::env::mailbox::{Mailbox, mailbox};
use crate::env::runtime::{AsyncRuntime as _, Runtime, detach};
use crate::env::world::World;
use crate::peer::rpc::MemberContext;

/// How often the node looks for changed integrations, and a busy one for what is due.
const POLL_EVERY: Duration = Duration::from_millis(50);
/// New events wake their integrations no more often, because each turn copies a part of the state.
const TURN_MIN: Duration = Duration::from_millis(5);
/// How often the node looks at the room for spared events.
const ROOM_EVERY: Duration = Duration::from_secs(5);
/// The call that asks for a test has a limit of its own.
pub(crate) const TEST_TIMEOUT_MAX: Duration = Duration::from_secs(10);
/// How often a node or an integration without work looks for some.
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
fn propose(world: &Arc<dyn World>, context: Arc<MemberContext>, command: Command) {
    let world = world.clone();
    detach(async move {
        commit(&*world, &context, command).await;
    });
}

/// The latest view, which all tasks share. They end when it is `None` or gone.
type Latest = Mutex<Option<Arc<DeliveryView>>>;

/// A task, as the node's turns see it.
struct Running {
    /// Ends with the task.
    id: Weak<Id>,
    tail: TailId,
    wake: Mailbox<()>,
}

/// Starts and wakes the tasks.
struct Tasks {
    world: Arc<dyn World>,
    context: Arc<MemberContext>,
    connector: Arc<dyn Connector>,
    latest: Arc<Latest>,
    running: BTreeMap<Id, Running>,
    /// Gets the integrations that have new events.
    news: Mailbox<Id>,
}

impl Tasks {
    /// Gives the tasks a new view, and wakes those for which it has something.
    fn follow(&mut self, view: Option<&Arc<DeliveryView>>, with_events: &BTreeSet<Id>) {
        let old = core::mem::replace(
            &mut *self.latest.lock().unwrap_or_else(PoisonError::into_inner),
            view.cloned(),
        );
        self.running.retain(|id, task| {
            let owned = |view: Option<&Arc<DeliveryView>>| {
                view?
                    .state
                    .integration(*id)
                    .filter(|it| view.is_some_and(|view| view.owns(it)))
                    .map(core::ptr::from_ref)
            };
            if with_events.contains(id) || owned(old.as_ref()) != owned(view) {
                task.wake.push(());
            }
            let has_ended = task.id.strong_count() == 0;
            if has_ended {
                self.context.event_tails.close(task.tail);
            }
            !has_ended
        });
        let Some(view) = view else { return };
        for one in view.state.integrations().filter(|it| view.owns(it) || view.delivers_locally(it))
        {
            if !self.running.contains_key(&one.id) {
                self.start(one, view.cut_off_site.is_some());
            }
        }
    }

    fn start(&mut self, integration: &Integration, is_cut_off: bool) {
        let (id, tail) = (Arc::new(integration.id), (integration.application_id, integration.id));
        let (wake, woken) = mailbox();
        self.running.insert(*id, Running { id: Arc::downgrade(&id), tail, wake });
        self.context.event_tails.open(tail, self.news.clone());
        let (context, latest) = (Arc::downgrade(&self.context), Arc::downgrade(&self.latest));
        let task = Task { world: self.world.clone(), context, latest, id };
        let connector = Arc::clone(&self.connector);
        detach(async move {
            if is_cut_off {
                task.serve_locally(&*connector).await;
            } else {
                task.serve(&*connector, woken).await;
            }
        });
    }

    async fn watch_room(&self) {
        let (node, free) =
            (NodeId(self.context.identity.raft_id), self.context.consensus.free_bytes());
        let due = self.context.with_state(move |state| room::limit(state, node, free)).await;
        if let Some(command) = due.flatten() {
            propose(&self.world, Arc::clone(&self.context), command);
        }
    }
}

/// Runs until the node stops.
pub(crate) async fn run(
    world: Arc<dyn World>,
    context: Arc<MemberContext>,
    connector: Arc<dyn Connector>,
) {
    let (news, mut with_events) = mailbox();
    let (latest, running) = Default::default();
    let mut tasks = Tasks { world, context, connector, latest, running, news };
    let (mut owners, mut room_at) = (Owners::default(), Instant::ZERO);
    // These are taken before the view, so that the view has their events.
    let mut woken = BTreeSet::new();
    while let Some(view) = tasks.context.with_node(|node, _| node.delivery_view()).await {
        let (view, now) = (view.map(Arc::new), tasks.world.now().instant);
        tasks.follow(view.as_ref(), &woken);
        match view.as_ref().filter(|view| view.leads) {
            Some(view) => {
                let all = view.state.integrations();
                let site_of = |node| view.state.member_site(node);
                for (id, claim) in owners.appoint(now, (view.node, &view.servers), all, site_of) {
                    propose(
                        &tasks.world,
                        Arc::clone(&tasks.context),
                        Command::StepDelivery(id, claim),
                    );
                }
            }
            None => owners = Owners::default(),
        }
        if room_at <= now {
            room_at = now + ROOM_EVERY;
            tasks.watch_room().await;
        }
        if !woken.is_empty() {
            Runtime::sleep(TURN_MIN).await;
        }
        let pause = view.map_or(IDLE_POLL_EVERY, |_| POLL_EVERY);
        let ids = Runtime::timeout(pause, with_events.take()).await;
        woken = ids.into_iter().flatten().flatten().collect();
    }
}
