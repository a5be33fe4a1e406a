//! Drives a [`Delivery`] for each integration while this node leads. Each has a task of its own, so
//! that a slow target holds up neither another one nor the node's loop.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use api::alerts::one_line;
use clock::{Duration, WallTime};
use futures_util::future::{BoxFuture, join_all};
use integration::delivery::{Delivery, Outcome, Step};
use integration::target::{Kind, Origin, Request, Target};
use node::integrations::DeliveryView;
use store::{Command, EventRecord, Id};

use crate::alerts::search::{commit, with_node};
use crate::env::disk::Disk as _;
use crate::env::runtime::{AsyncRuntime, detach};
use crate::env::world::World;
use crate::peer::rpc::MemberContext;
use crate::storage::read_records;

/// How often the leader looks for new events.
const POLL_EVERY: Duration = Duration::from_millis(50);
/// How often a node without work looks for some.
const IDLE_POLL_EVERY: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// No request begins later in a round, so that a pause or a new leader is noticed.
const ROUND_MAX: Duration = Duration::from_secs(1);

/// Makes clients for targets.
pub trait Connector: Send + Sync {
    /// Returns a client, which does not connect yet.
    ///
    /// * `is_trusted`: whether a global administrator has named the server.
    fn client(&self, origin: Origin, is_trusted: bool) -> Box<dyn TargetClient>;
}

/// The connections to one target.
pub trait TargetClient: Send + Sync {
    /// Returns the status and the start of the body. The caller limits the time.
    fn post(&self, request: Request) -> BoxFuture<'_, Result<(u16, String), String>>;
}

/// The latest view, which all tasks share. They end when it is `None` or gone.
type Latest = Mutex<Option<Arc<DeliveryView>>>;

/// Runs until the node stops.
pub(crate) async fn run<W: World>(
    world: W,
    context: Arc<MemberContext<W>>,
    connector: Arc<dyn Connector>,
) {
    let (latest, mut running) = (Arc::new(Latest::default()), BTreeMap::<Id, Weak<Id>>::new());
    while let Some(view) = with_node(&context, |node, _| node.delivery_view()).await {
        let view = view.map(Arc::new);
        latest.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&view);
        running.retain(|_, task| task.strong_count() > 0);
        for one in view.iter().flat_map(|view| view.state.integrations()) {
            running.entry(one.id).or_insert_with(|| {
                let (context, latest) = (Arc::downgrade(&context), Arc::downgrade(&latest));
                let task = Task { world: world.clone(), context, latest, id: Arc::new(one.id) };
                let is_running = Arc::downgrade(&task.id);
                let connector = Arc::clone(&connector);
                detach::<W::Runtime>(async move {
                    task.serve(&*connector).await;
                });
                is_running
            });
        }
        W::Runtime::sleep(if view.is_some() { POLL_EVERY } else { IDLE_POLL_EVERY }).await;
    }
}

/// It holds the node only weakly, so that a target that hangs does not keep the storage open.
struct Task<W: World> {
    world: W,
    context: Weak<MemberContext<W>>,
    latest: Weak<Latest>,
    id: Arc<Id>,
}

impl<W: World> Task<W> {
    fn view(&self) -> Option<Arc<DeliveryView>> {
        self.latest.upgrade()?.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Ends when the integration is deleted, or this node no longer leads.
    async fn serve(&self, connector: &dyn Connector) -> Option<()> {
        let mut delivery = Delivery::new(self.view()?.node);
        let mut opened: Option<(WallTime, Target, Box<dyn TargetClient>)> = None;
        loop {
            let view = self.view()?;
            let one = view.state.integration(*self.id)?;
            if opened.as_ref().is_none_or(|(at, ..)| *at != one.updated_at) {
                let target = Target::open(&view.vault, one)?;
                let client = connector.client(target.origin()?, one.is_trusted);
                opened = Some((one.updated_at, target, client));
            }
            let (_, target, client) = opened.as_ref()?;
            match delivery.poll(self.world.now().instant, &view.state, one) {
                Step::Wait => W::Runtime::sleep(POLL_EVERY).await,
                Step::Propose(step) => {
                    let (context, command) =
                        (self.context.upgrade()?, Command::StepDelivery(one.id, step));
                    commit(&self.world, &context, command).await;
                }
                Step::Read(from, limit) => {
                    let disk = self.context.upgrade()?.disk.clone();
                    let read = move || read_records(disk.database().events(from, limit));
                    let records = W::Runtime::spawn_blocking(read).await.ok()?;
                    let records = records.inspect_err(|error| tracing::debug!(%error, "no events"));
                    let now = self.world.now().instant;
                    delivery.handle_read(now, (one, target), records.unwrap_or_default());
                }
                Step::Send(lists) => {
                    let all = join_all(lists.iter().map(|list| self.send(target, &**client, list)));
                    let outcomes = all.await.concat();
                    self.count(&outcomes).await?;
                    delivery.handle_sent(self.world.now().instant, outcomes);
                }
            }
        }
    }

    async fn send(
        &self,
        target: &Target,
        client: &dyn TargetClient,
        list: &[EventRecord],
    ) -> Vec<(u64, Outcome)> {
        let (mut outcomes, until) = (Vec::new(), self.world.now().instant + ROUND_MAX);
        for record in list {
            let request = client.post(target.request(self.world.now().wall, record));
            let late = |_| Err(format!("no answer within {} s", REQUEST_TIMEOUT.as_secs()));
            let outcome =
                match W::Runtime::timeout(REQUEST_TIMEOUT, request).await.unwrap_or_else(late) {
                    // InfluxDB names the field at fault. Other servers' pages can quote a secret.
                    Ok((status @ (400 | 422), body)) if target.kind == Kind::InfluxDb => {
                        Outcome::of_status(status, &format!(": {}", one_line(body.trim())))
                    }
                    Ok((status, _)) => Outcome::of_status(status, ""),
                    Err(why) => Outcome::Failed(one_line(&why)),
                };
            let has_failed = matches!(outcome, Outcome::Failed(_));
            outcomes.push((record.sequence, outcome));
            if has_failed || self.world.now().instant >= until {
                break;
            }
        }
        outcomes
    }

    async fn count(&self, outcomes: &[(u64, Outcome)]) -> Option<()> {
        let results = outcomes.iter().map(|(_, outcome)| match outcome {
            Outcome::Delivered => "delivered",
            Outcome::Refused(_) => "refused",
            Outcome::Failed(_) => "failed",
        });
        let (results, context): (Vec<_>, _) = (results.collect(), self.context.upgrade()?);
        with_node(&context, |node, _| results.into_iter().for_each(|it| node.count_delivery(it)))
            .await
    }
}
