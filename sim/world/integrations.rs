//! Simulates the targets of integrations, and the script of the devices' payload codec.
//!
//! A target is away or refuses everything now and then, fails before or after it has taken a
//! request, hangs, asks for a pause, and refuses some events each time. Every other one takes
//! batches. Each node of a cluster also fails to reach it for times of its own. It is well again
//! when the workload ends. The script gives the payload as text, sometimes late or not at once.

use std::ops::Range;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::{Outcome as Response, ops, wire};
use codec::{Job, Object, Output, Report, Task};
use host::integrations::{Batch, Connector, DownlinkSink, TargetClient};
use integration::delivery::{Cause, Outcome};
use integration::target::Target;
use openraft_rt::AsyncRuntime as _;
use scenario::Scenario;
use store::integrations::Integration;
use store::{Event, EventRecord, Id, NodeId};

use super::World;
use super::record::Record;
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::node_world::Applications;
use crate::oracle::{DeliveryFact, EventCopy, Fact, Reading};
use crate::rng::{Rng, Seed};
use crate::runtime::{Runtime, locked};

const ONE_WAY: Range<Duration> = Duration::from_millis(1)..Duration::from_millis(60);
const SCRIPT_TAKES: Range<Duration> = Duration::ZERO..Duration::from_millis(220);
/// The key of a decoded value from 0 to 3, which changes from uplink to uplink.
pub(super) const LEVEL: &str = "level";
/// The share of the scripts that find no turn.
const BUSY_SHARE: f64 = 0.05;
/// One event of so many is refused.
const REFUSED_EACH: u8 = 40;
/// Shorter than the default, so that a request that hangs ends within a run.
const TIMEOUT_S: u32 = 10;

#[derive(Clone, Debug)]
struct Outside {
    node: String,
    settings: scenario::Integrations,
    well_from: Duration,
    is_in_cluster: bool,
    seed: Seed,
    rng: Arc<Mutex<Rng>>,
    record: Record,
}

struct Client {
    outside: Outside,
    integration: Id,
    has_site: bool,
    /// Whether it sends early copies, whose sequence numbers are not those of the log.
    is_local: bool,
    /// Each with the status that the target answers, or `None` if it is not reached.
    outages: Vec<(Range<Duration>, Option<u16>)>,
}

/// Returns what one node reaches, if the scenario has integrations.
pub(super) fn of_node(
    scenario: &Scenario,
    seed: Seed,
    node: &str,
    record: &Record,
) -> Option<Arc<dyn Applications>> {
    let never_fails = scenario.integrations.local_within.is_some();
    let outside = Outside {
        node: node.to_owned(),
        settings: Some(scenario.integrations.clone()).filter(|it| it.count > 0)?,
        well_from: if never_fails { Duration::ZERO } else { scenario.duration.0 },
        is_in_cluster: scenario.nodes.count > 1,
        seed,
        rng: Arc::new(Mutex::new(seed.stream(&format!("targets of {node}")))),
        record: record.clone(),
    };
    Some(Arc::new(outside))
}

fn object_of(payload: &[u8]) -> Object {
    let level = payload.iter().fold(0, |sum, byte| sum ^ byte) % 4;
    let values = [("hex", hex::encode(payload).into()), (LEVEL, level.into())];
    Object::from_iter(values.map(|(key, value)| (key.to_owned(), value)))
}

impl Applications for Outside {
    fn run_script(&self, job: Job, done: Box<dyn FnOnce(Report) + Send>) {
        let takes = locked(&self.rng).between(&SCRIPT_TAKES);
        let is_busy = locked(&self.rng).chance(BUSY_SHARE);
        madsim::task::spawn(async move {
            Runtime::sleep(takes).await;
            done(match job.input.task {
                Task::Compile => Ok(Output::Object(Object::new())).into(),
                Task::Decode { .. } if is_busy => Report::busy(),
                Task::Decode { bytes, .. } => Ok(Output::Object(object_of(&bytes))).into(),
                Task::Encode { .. } => Report::failed("this script only decodes"),
            });
        });
    }
}

impl Outside {
    fn outages(&self, of: &str, statuses: &[Option<u16>]) -> Vec<(Range<Duration>, Option<u16>)> {
        let mut rng = self.seed.stream(&format!("outages of {of}"));
        let (mut outages, mut end) = (Vec::new(), Duration::ZERO);
        while end < self.well_from {
            let start = end + rng.between(&self.settings.away_every.0);
            end = start + rng.between(&self.settings.away_for.0);
            outages.push((start..end.min(self.well_from), statuses[rng.index(statuses.len())]));
        }
        outages
    }

    fn connect(&self, one: &Integration, is_local: bool) -> Box<dyn TargetClient> {
        // All nodes draw the same outages of the target itself.
        let statuses = [None, None, Some(400), Some(500)];
        let mut outages = self.outages(&one.name, &statuses);
        if self.is_in_cluster && self.settings.only_from.is_none() {
            outages.extend(self.outages(&format!("{} at {}", one.name, self.node), &[None]));
        }
        let (integration, has_site) = (one.id, one.site.is_some());
        Box::new(Client { outside: self.clone(), integration, has_site, is_local, outages })
    }
}

impl Connector for Outside {
    fn client(
        &self,
        one: &Integration,
        _: &Target,
        _: Option<DownlinkSink>,
    ) -> Box<dyn TargetClient> {
        self.connect(one, false)
    }

    fn local_client(&self, one: &Integration, _: &Target, _: NodeId) -> Box<dyn TargetClient> {
        self.connect(one, true)
    }
}

impl TargetClient for Client {
    fn send<'a>(
        &'a self,
        batch: Batch<'a>,
    ) -> Pin<Box<dyn Future<Output = Vec<Outcome>> + Send + 'a>> {
        Box::pin(async move { vec![self.post(batch.events).await; batch.events.len()] })
    }
}

impl Client {
    async fn post(&self, events: &[EventRecord]) -> Outcome {
        let Outside { node, settings, well_from, rng, record, .. } = &self.outside;
        let (one_way, failure) = {
            let mut rng = locked(rng);
            let fails = rng.chance(settings.failures.0) && virtual_now() < *well_from;
            (rng.between(&ONE_WAY), fails.then(|| rng.below(6)))
        };
        Runtime::sleep(one_way).await;
        if settings.only_from.as_ref().is_some_and(|only| only != node) {
            let fact =
                DeliveryFact::Unreached { node: node.clone(), integration: self.integration };
            record.observe(Fact::Delivery(fact));
            return Cause::Unavailable.because("there is no route");
        }
        let now = virtual_now();
        let outage = self.outages.iter().find(|(time, _)| time.contains(&now)).map(|it| it.1);
        if matches!(failure, Some(0 | 1)) || outage == Some(None) {
            return Cause::Unavailable.because("the connection is refused");
        } else if failure == Some(5) {
            return Cause::RetryAfter(Duration::from_secs(2)).because("too many requests");
        }
        let is_bad = |event: &EventRecord| event.id.0[0].is_multiple_of(REFUSED_EACH);
        let has_bad = now < *well_from && events.iter().any(is_bad);
        let refusal = outage.flatten().or(has_bad.then_some(400));
        // A batch that is refused blames none of its events.
        if refusal.is_none() || events.len() == 1 {
            events.iter().for_each(|event| self.arrive(event, refusal.is_none()));
        }
        Runtime::sleep(one_way).await;
        match failure {
            Some(2) => std::future::pending().await,
            Some(_) => Cause::Unavailable.because("the connection has broken"),
            None => Outcome::of_status(refusal.unwrap_or(200), ""),
        }
    }

    fn arrive_at_site(&self, event: &EventRecord) {
        let Outside { node, record, .. } = &self.outside;
        let Event::Up(up) = &event.event else { return };
        let reading = Reading {
            device: event.device.dev_eui,
            dev_addr: up.dev_addr,
            f_cnt: up.f_cnt,
            f_port: up.f_port,
            payload: up.data.clone(),
        };
        let text = format!("delivers up {} of {} as {}", up.f_cnt, reading.device, event.id);
        let copy = EventCopy {
            id: event.id,
            is_early: self.is_local,
            reading,
            object: up.object.clone(),
            time: event.time,
        };
        record.fact(node, &text, Fact::Delivery(DeliveryFact::AtSite(Box::new(copy))));
        if self.is_local {
            record.hit(Mark::DeliveredEarly);
        }
    }

    fn arrive(&self, event: &EventRecord, is_taken: bool) {
        if self.has_site && is_taken {
            self.arrive_at_site(event);
        }
        if self.is_local {
            return;
        }
        let Outside { node, record, .. } = &self.outside;
        let (integration, device, sequence) =
            (self.integration, event.device.dev_eui, event.sequence);
        let fact =
            DeliveryFact::Arrived { node: node.clone(), integration, device, sequence, is_taken };
        let verb = if is_taken { "delivers" } else { "fails to deliver" };
        record.fact(
            node,
            &format!("{verb} event {sequence} to {integration}"),
            Fact::Delivery(fact),
        );
        if let Event::Up(up) = &event.event
            && up.f_port > Some(0)
            // A relay's own frames on this port are not for a codec.
            && up.f_port != Some(lorawan::RELAY_F_PORT)
            && is_taken
        {
            let object = up.object.as_ref().and_then(|it| serde_json::from_str(it).ok());
            let has_values = object == Some(object_of(&up.data));
            record.observe(Fact::Delivery(DeliveryFact::Reading { sequence, has_values }));
            record.hit(Mark::PayloadDecoded);
        }
    }
}

/// Returns the calls that create the integrations of an application.
pub(super) fn creations(scenario: &Scenario, application: &str) -> Vec<api::Operation> {
    let one = |number: u32| {
        let (kind, url) = match number % 2 {
            0 => (wire::IntegrationKind::Postgresql, "postgres://tern@example.org"),
            _ => (wire::IntegrationKind::Http, "https://example.org"),
        };
        wire::Integration {
            application_id: application.to_owned(),
            name: format!("target{number}"),
            kind,
            url: url.to_owned(),
            timeout_seconds: TIMEOUT_S,
            site: scenario.integrations.site.clone().filter(|_| number == 1),
            ..wire::Integration::default()
        }
    };
    (1..=scenario.integrations.count)
        .map(|it| ops::CreateIntegration(Box::new(one(it))).into())
        .collect()
}

impl World {
    /// Errors: the nodes raise alerts, and none is about events that are set aside.
    async fn await_alert(&self, integration: Id) -> Result<(), String> {
        if !self.scenario.nodes.alerts {
            return Ok(());
        }
        let query = wire::ListQuery { limit: 1_000, ..wire::ListQuery::default() };
        let list = ops::ListAlerts { query, ended: false, kinds: String::new() };
        let Response::Alerts(open) = self.operator.call(list.into()).await? else {
            return Err("alerts were asked for, and something else came".to_owned());
        };
        let is_told = open.result.iter().any(|it| it.kind == wire::AlertKind::IntegrationSetAside);
        self.record.observe(Fact::Delivery(DeliveryFact::Listed { integration, is_told }));
        is_told
            .then_some(())
            .ok_or_else(|| "no alert tells of the events that are set aside".into())
    }

    /// Tells the checker what each integration was owed. Errors: one is not through yet.
    pub(super) async fn finish_deliveries(&self, events: &[wire::EventItem]) -> Result<(), String> {
        if self.scenario.integrations.count == 0 {
            return Ok(());
        }
        let all = wire::ListQuery { limit: 100, ..wire::ListQuery::default() };
        let Response::Integrations(all) =
            self.operator.call(ops::ListIntegrations(all, String::new()).into()).await?
        else {
            return Err("integrations were asked for, and something else came".to_owned());
        };
        for status in all.result {
            let wire::IntegrationDetails { integration: one, position, last_error, .. } = status;
            let own = events.iter().filter(|event| event.topic.contains(&one.application_id));
            let owed: Vec<_> = own.map(|event| event.sequence).collect();
            if owed.last().is_some_and(|last| *last >= position) {
                return Err(format!("{} is only at event {position}: {last_error}", one.name));
            }
            let integration = one.id.parse().map_err(|_| "an integration has no id")?;
            if status.set_aside > 0 {
                self.await_alert(integration).await?;
                self.record.hit(Mark::SetAsideResent);
                let resend = ops::ResendSetAside(one.id, wire::SetAsideChoice::default());
                self.operator.call(resend.into()).await?;
                return Err(format!("{} has set {} events aside", one.name, status.set_aside));
            }
            self.record.observe(Fact::Delivery(DeliveryFact::Finished { integration, owed }));
        }
        if let Some(scenario::Span(within)) = self.scenario.integrations.local_within {
            let (all, site) = (&self.scenario.nodes, self.scenario.integrations.site.as_deref());
            let places = (0..all.count).filter(|place| all.site(*place) == site);
            let nodes = places.map(|place| format!("n{}", place + 1)).collect();
            self.record.observe(Fact::Delivery(DeliveryFact::OwedAtSite { nodes, within }));
        }
        self.record.hit(Mark::DeliveryFinished);
        Ok(())
    }
}
