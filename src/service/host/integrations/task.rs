//! The task of one integration: it reads, sends and proposes what its [`Delivery`] asks for.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, PoisonError, Weak};

use clock::{Duration, Instant, WallTime};
use futures_util::future::{BoxFuture, Either, select};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use integration::delivery::{Cause, Delivery, Outcome, Request, Step};
use integration::target::Target;
use node::integrations::DeliveryView;
use reports::alert_text::one_line;
use store::integrations::Integration;
use store::{Command, EventRecord, Id, State};

use super::{
    Batch, Connector, IDLE_POLL_EVERY, Latest, POLL_EVERY, TargetClient, downlinks, propose,
    redecode, send_in_time,
};
use crate::env::mailbox::Inbox;
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::env::world::World;
use crate::peer::rpc::MemberContext;
use crate::storage::missing_events::read_kept;
use crate::storage::read_records;

/// An integration stays busy for so long after its last work, until that is recorded.
const BUSY_FOR: Duration = Duration::from_millis(1_200);

/// It holds the node only weakly, so that a target that hangs does not keep the storage open.
pub(super) struct Task {
    pub(super) world: Arc<dyn World>,
    pub(super) context: Weak<MemberContext>,
    pub(super) latest: Weak<Latest>,
    pub(super) id: Arc<Id>,
}

/// The client of a target, with the requests that are under way. They end with it.
pub(super) struct Connection {
    pub(super) target: Target,
    pub(super) client: Arc<dyn TargetClient>,
    pub(super) requests: FuturesUnordered<BoxFuture<'static, (u64, Vec<Outcome>)>>,
}

/// The tries that the node's metrics do not have yet, by result.
#[derive(Default)]
pub(super) struct Counts {
    results: BTreeMap<&'static str, usize>,
    flush_at: Instant,
}

impl Counts {
    pub(super) fn add(&mut self, result: &'static str, count: usize) {
        if count > 0 {
            *self.results.entry(result).or_default() += count;
        }
    }
}

impl Task {
    pub(super) fn view(&self) -> Option<Arc<DeliveryView>> {
        self.latest.upgrade()?.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn now(&self) -> Instant {
        self.world.now().instant
    }

    /// Ends when the integration is deleted, or this node no longer owns it.
    pub(super) async fn serve(
        &self,
        connector: &dyn Connector,
        mut woken: Inbox<()>,
    ) -> Option<()> {
        let (mut delivery, mut counts) = (Delivery::new(self.view()?.node), Counts::default());
        let (mut connection, mut settings_of) = (None::<Connection>, WallTime::UNIX_EPOCH);
        let mut busy_until = Instant::ZERO;
        loop {
            let view = self.view()?;
            let one = view.state.integration(*self.id).filter(|one| view.owns(one))?;
            if connection.is_none() || settings_of != one.updated_at {
                let target = Target::open(&view.vault, one)?;
                // The old connection ends before one with the same MQTT client id begins.
                let is_kept = |old: &Connection| old.target == target && delivery.error().is_none();
                connection = connection.filter(is_kept);
                if connection.is_none() {
                    delivery.handle_cancelled(self.now());
                    connection = Some(self.connect(connector, one, target));
                }
                settings_of = one.updated_at;
            }
            let open = connection.as_mut()?;
            let error = open.client.connection_error();
            delivery.handle_connection_error(error.map(|why| one_line(&why)));
            match delivery.poll(self.now(), (&view.state, &view.servers), (one, &open.target)) {
                Step::Propose(step) => {
                    busy_until = self.now() + BUSY_FOR;
                    let command = Command::StepDelivery(one.id, step);
                    propose(&self.world, self.context.upgrade()?, command);
                }
                Step::Read(from, limit) => {
                    let (mut records, end) = self.read_own(&view.state, one, from, limit).await?;
                    redecode::replace_objects(&*self.world, &view.state, one, &mut records).await;
                    delivery.handle_read(self.now(), (&view.state, one), records, end);
                }
                Step::Send(request) => self.begin(open, &view, request),
                Step::Wait => {
                    self.flush(&mut counts).await?;
                    let is_idle = delivery.is_idle(&view.state) && busy_until <= self.now();
                    let pause = if is_idle { IDLE_POLL_EVERY } else { POLL_EVERY };
                    let answer =
                        match select(pin!(next_answer(open, pause)), pin!(woken.take())).await {
                            Either::Left((answer, _)) => answer,
                            Either::Right((wakes, _)) => wakes.map(|_| None)?,
                        };
                    let Some((request, outcomes)) = answer else { continue };
                    busy_until = self.now() + BUSY_FOR;
                    // An HTTP client replaces a connection that has broken by itself.
                    if !open.target.kind.is_http() && outcomes.iter().any(is_unavailable) {
                        connection = None;
                    }
                    self.finish(&mut delivery, &mut counts, one, (request, outcomes));
                }
            }
        }
    }

    fn connect(&self, connector: &dyn Connector, one: &Integration, target: Target) -> Connection {
        let downlinks = downlinks::sink(self.world.clone(), self.context.clone(), one);
        let client = connector.client(one, &target, Some(downlinks)).into();
        Connection { target, client, requests: FuturesUnordered::new() }
    }

    /// Returns events from `from` on, and up to which number none of its own is missing.
    async fn read_own(
        &self,
        state: &State,
        one: &Integration,
        from: u64,
        limit: usize,
    ) -> Option<(Vec<EventRecord>, u64)> {
        let (context, tail) = (self.context.upgrade()?, (one.application_id, one.id));
        if let Some(newest) = context.event_tails.take(tail, from..state.next_event(), limit) {
            return Some(newest);
        }
        let (disk, whole_from) = (context.disk.clone(), state.first_event());
        drop(context);
        let read = Runtime::spawn_blocking(move || {
            let kept = read_kept(disk.database(), from, limit, whole_from)?;
            read_records(Ok(kept.records)).map(|records| (records, kept.end))
        });
        let read = read.await.ok()?.inspect_err(|error| tracing::debug!(%error, "no events"));
        Some(read.unwrap_or((Vec::new(), from)))
    }

    pub(super) async fn read(&self, from: u64, limit: usize) -> Option<Vec<EventRecord>> {
        let disk = self.context.upgrade()?.disk.clone();
        let read = move || read_records(disk.database().events(from, limit));
        let records = Runtime::spawn_blocking(read).await.ok()?;
        Some(records.inspect_err(|error| tracing::debug!(%error, "no events")).unwrap_or_default())
    }

    pub(super) fn begin(
        &self,
        connection: &mut Connection,
        view: &Arc<DeliveryView>,
        request: Request,
    ) {
        let (client, view) = (Arc::clone(&connection.client), Arc::clone(view));
        let (now, timeout) = (self.world.now().wall, connection.target.timeout());
        let redecode = view.state.integration(*self.id).and_then(|one| one.redecode.as_deref());
        let is_redecoded = redecode.is_some_and(|redecode| {
            request.events.iter().any(|record| redecode.device_of(&view.state, record).is_some())
        });
        let send = async move {
            let batch = Batch { events: &request.events, state: &view.state, now, is_redecoded };
            (request.id, send_in_time(&*client, batch, timeout).await)
        };
        connection.requests.push(send.boxed());
    }

    fn finish(
        &self,
        delivery: &mut Delivery,
        counts: &mut Counts,
        one: &Integration,
        (request, outcomes): (u64, Vec<Outcome>),
    ) {
        let delivered = outcomes.iter().filter(|one| **one == Outcome::Delivered).count();
        let (failed, was_failing) = (outcomes.len() - delivered, delivery.error().is_some());
        let set_aside = delivery.handle_sent(self.now(), request, outcomes);
        counts.add("delivered", delivered);
        counts.add("refused", set_aside);
        counts.add("failed", failed.saturating_sub(set_aside));
        if let Some(why) = delivery.error().filter(|_| !was_failing) {
            tracing::warn!(integration = one.name, why, "events wait for a target");
        }
    }

    pub(super) async fn flush(&self, counts: &mut Counts) -> Option<()> {
        if counts.results.is_empty() || self.now() < counts.flush_at {
            return Some(());
        }
        counts.flush_at = self.now() + POLL_EVERY;
        let (results, context) = (core::mem::take(&mut counts.results), self.context.upgrade()?);
        let tries = results.into_iter().flat_map(|(it, count)| core::iter::repeat_n(it, count));
        context.with_node(|node, _| tries.for_each(|result| node.count_delivery(result))).await
    }
}

/// Returns `None` if no request ends within `pause`.
pub(super) async fn next_answer(
    connection: &mut Connection,
    pause: Duration,
) -> Option<(u64, Vec<Outcome>)> {
    if connection.requests.is_empty() {
        Runtime::sleep(pause).await;
        return None;
    }
    Runtime::timeout(pause, connection.requests.next()).await.ok()?
}

pub(super) const fn is_unavailable(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Failed(Cause::Unavailable, _))
}
