//! The task of a site's integration on a node without a quorum: it drives a [`LocalDelivery`].

use clock::{Duration, Instant};
use futures_util::stream::FuturesUnordered;
use integration::delivery::{LocalDelivery, LocalStep, Outcome};
use integration::payload_codec::{self, Step};
use integration::target::Target;
use node::integrations::LocalProgress;
use store::State;
use store::held_events::HeldEvent;
use store::integrations::Integration;

use super::task::{Connection, Counts, Task, is_unavailable, next_answer};
use super::{Connector, POLL_EVERY, redecode};
use crate::env::runtime::{AsyncRuntime as _, Runtime};

/// How often the node learns of the error and the lag.
const REPORT_EVERY: Duration = Duration::from_millis(500);

impl Task {
    /// Ends when the quorum is back, or the integration has changed.
    pub(super) async fn serve_locally(&self, connector: &dyn Connector) -> Option<()> {
        self.deliver_locally(connector).await;
        self.report(None).await
    }

    async fn report(&self, progress: Option<LocalProgress>) -> Option<()> {
        let (context, id) = (self.context.upgrade()?, *self.id);
        context.with_node(move |node, _| node.set_local_progress(id, progress)).await
    }

    async fn deliver_locally(&self, connector: &dyn Connector) -> Option<()> {
        let (target, settings_of, mut delivery) = {
            let view = self.view()?;
            let one = view.state.integration(*self.id)?;
            let (target, end) = (Target::open(&view.vault, one)?, view.state.next_event());
            (target.clone(), one.updated_at, LocalDelivery::new(self.now(), one, target, end))
        };
        let (mut connection, mut counts) = (None::<Connection>, Counts::default());
        let mut report_at = None::<Instant>;
        loop {
            self.flush(&mut counts).await?;
            let view = self.view()?;
            let one = view.state.integration(*self.id)?;
            if !view.delivers_locally(one) || one.updated_at != settings_of {
                return None;
            }
            if report_at.is_some_and(|at| at <= self.now()) {
                report_at = Some(self.now() + REPORT_EVERY);
                let error = delivery.error().unwrap_or_default().to_owned();
                let waiting_since = delivery.waiting_since();
                self.report(Some(LocalProgress { node: view.node, error, waiting_since })).await?;
            }
            let step = delivery.poll(self.now(), &view.state);
            // The status in the log stands until this delivery has begun.
            if report_at.is_none() && step != LocalStep::Wait {
                report_at = Some(self.now() + REPORT_EVERY);
            }
            match step {
                LocalStep::ReadLog(from, limit) => {
                    let mut records = self.read(from, limit).await?;
                    redecode::replace_objects(&*self.world, &view.state, one, &mut records).await;
                    delivery.handle_log(records);
                }
                LocalStep::ReadBuffer(after, limit) => {
                    let (context, id) = (self.context.upgrade()?, one.application_id);
                    let read =
                        context.with_node(move |node, _| node.buffered_events(id, after, limit));
                    let page = read.await?;
                    counts.add("local_skipped", page.skipped);
                    delivery.handle_buffer(self.now(), &page.visited, page.events);
                }
                LocalStep::Decode(events) => {
                    for held in events {
                        let object = self.awaited_object(&view.state, &held).await;
                        let is_taken = delivery.handle_uplink(held, object);
                        counts.add("local_skipped", usize::from(!is_taken));
                    }
                }
                LocalStep::Send(request) => {
                    let open = connection.get_or_insert_with(|| Connection {
                        target: target.clone(),
                        client: connector.local_client(one, &target, view.node).into(),
                        requests: FuturesUnordered::new(),
                    });
                    self.begin(open, &view, request);
                }
                LocalStep::Wait => {
                    self.await_answer(&mut connection, &mut delivery, &mut counts, one).await;
                }
            }
        }
    }

    async fn awaited_object(&self, state: &State, held: &HeldEvent) -> Option<String> {
        if !held.awaits_codec {
            return None;
        }
        let report = match payload_codec::begin_for_event(state, &held.record)? {
            Step::Script(job) => crate::scripts::run(&*self.world, &job).await,
            Step::Done(report) => report,
        };
        report.into_json().ok()
    }

    async fn await_answer(
        &self,
        connection: &mut Option<Connection>,
        delivery: &mut LocalDelivery,
        counts: &mut Counts,
        one: &Integration,
    ) {
        let Some(open) = connection.as_mut() else { return Runtime::sleep(POLL_EVERY).await };
        let Some((request, outcomes)) = next_answer(open, POLL_EVERY).await else { return };
        let is_broken = !open.target.kind.is_http() && outcomes.iter().any(is_unavailable);
        let delivered = outcomes.iter().filter(|it| **it == Outcome::Delivered).count();
        let (failed, was_failing) = (outcomes.len() - delivered, delivery.error().is_some());
        let skipped = delivery.handle_sent(self.now(), request, outcomes);
        counts.add("local_delivered", delivered);
        counts.add("local_skipped", skipped);
        counts.add("local_failed", failed.saturating_sub(skipped));
        if let Some(why) = delivery.error().filter(|_| !was_failing) {
            tracing::warn!(integration = one.name, why, "events wait for a target at this site");
        }
        if is_broken {
            *connection = None;
            delivery.handle_cancelled(self.now());
        }
    }
}
