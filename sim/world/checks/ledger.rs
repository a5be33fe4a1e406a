//! Reads a history at rest, for the checkers S18 and S30: all notes on all nodes, each device's
//! past frames and graphs, and the counters.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::wire::{Frame, FrameKind, FrameResult, Resolution};
use api::{ApiError, FrameFilter, GraphQuery, Operation, Outcome, TimeRange, ops};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::WallTime;
use eventual_store::{Counts, Query, READ_ROWS_MAX, Span};
use lorawan::DevEui;

use crate::clocks::{Clocks, virtual_now};
use crate::invariants::v3_replicas::counted_tables;
use crate::marks::Mark;
use crate::oracle::{Cell, DeviceLedger, Fact, HistoryFact, Reading, Trust};
use crate::runtime::sleep_virtual;
use crate::world::World;
use crate::world::machine::Machine;
use crate::world::notes::{read_note, trust_of};
use crate::world::observers::event_log;
use crate::world::operator::Operator;

/// Pause before the history is read again.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// Frames for each page. It is low, so that the cursor is used.
const PAGE: u64 = 25;
const HOUR: Duration = Duration::from_hours(1);

impl World {
    /// Reads the history, and hands it to the checkers. Until `end` it tries again if a member is
    /// missing, if an answer is incomplete, or if the event log has grown meanwhile.
    pub(super) async fn compare_history(
        &self,
        nodes: &[Machine],
        end: Duration,
    ) -> Result<(), String> {
        let facts = loop {
            let mut answers = Answers::default();
            match self.read_history(nodes, &mut answers).await {
                Ok(facts) if !answers.is_any_incomplete => break facts,
                Ok(facts) if virtual_now() >= end => {
                    break [facts, vec![HistoryFact::StaysIncomplete]].concat();
                }
                Ok(_) => self.record.note("world", "not at rest: an answer is incomplete"),
                Err(why) if virtual_now() >= end => return Err(why),
                Err(why) => self.record.note("world", &format!("not at rest: {why}")),
            }
            sleep_virtual(RETRY_AFTER).await;
        };
        facts.into_iter().for_each(|fact| self.record.observe(Fact::History(fact)));
        self.record.hit(Mark::HistoryCompared);
        Ok(())
    }

    async fn read_history(
        &self,
        nodes: &[Machine],
        answers: &mut Answers,
    ) -> Result<Vec<HistoryFact>, String> {
        let reader = &nodes[self.seed.stream("ledger").index(nodes.len())];
        let operator = self.operator.of(reader);
        let log = uplinks(&operator).await?;
        for machine in nodes {
            let health = machine.node().ok_or("a node is down")?.history().health();
            if health.is_catching_up {
                return Err(format!("{} is still reading its event log", machine.name()));
            }
            for subject in self.note_subjects() {
                let trust = read_note(machine, subject, &self.record).await;
                trust.map_or(Ok(()), |trust| answers.note(trust))?;
            }
        }
        // A node whose clock is ahead looks for sums of hours that are not over for their holders.
        let clocks = nodes.iter().map(|one| Clocks::current().wall(one.id()));
        let hours: BTreeSet<_> = clocks.map(hour_of).collect();
        let mut facts = Vec::new();
        for (_, device, _) in &self.devices {
            let logged = log.iter().filter(|one| one.device == *device).cloned().collect();
            let ledger = ledger_of(&operator, (*device, logged), &hours, answers).await?;
            facts.extend(ledger.map(HistoryFact::Listed));
        }
        facts.push(HistoryFact::Summed(counters(reader).await?));
        if uplinks(&operator).await? != log {
            return Err("the event log grows".to_owned());
        }
        Ok(facts)
    }
}

/// What the answers of one reading have said about themselves.
#[derive(Default)]
struct Answers {
    is_any_incomplete: bool,
}

impl Answers {
    fn note(&mut self, trust: Trust) -> Result<(), String> {
        self.is_any_incomplete |= trust == Trust::Incomplete;
        (trust != Trust::MayBeOutdated)
            .then_some(())
            .ok_or_else(|| "a member is missing".to_owned())
    }
}

fn hour_of(time: WallTime) -> WallTime {
    WallTime::from_unix_secs(time.unix_micros() / 3_600_000_000 * 3_600)
}

async fn uplinks(operator: &Operator) -> Result<Vec<Reading>, String> {
    let events = operator.events(0).await?;
    let up = events.iter().filter(|event| event.event == "up");
    up.map(|event| Ok(event_log::uplink(&event.body)?.reading)).collect()
}

/// Reads the frames and graphs of a device. Returns `None` if it has been deleted.
///
/// * `present`: the hours that the nodes' clocks show.
async fn ledger_of(
    operator: &Operator,
    (device, logged): (DevEui, Vec<Reading>),
    present: &BTreeSet<WallTime>,
    answers: &mut Answers,
) -> Result<Option<DeviceLedger>, String> {
    let Some(past) = past_uplinks(operator, device, answers).await? else { return Ok(None) };
    let hours: BTreeSet<_> = past.iter().map(|frame| hour_of(frame.time)).collect();
    let mut sums =
        vec![("minute", sum(operator, device, &hours, Resolution::Minute, answers).await?)];
    if present.len() == 1 {
        let by_hour = sum(operator, device, &hours, Resolution::Hour, answers).await?;
        sums.push(("hour", by_hour));
    }
    let payload = |frame: &Frame| STANDARD.decode(frame.data.as_deref().unwrap_or_default());
    let frames = past.iter().map(|frame| {
        let payload = payload(frame).map_err(|error| error.to_string())?;
        Ok((frame.f_cnt.ok_or("an accepted uplink has no frame counter")?, payload.into()))
    });
    Ok(Some(DeviceLedger { device, logged, frames: frames.collect::<Result<_, String>>()?, sums }))
}

async fn past_uplinks(
    operator: &Operator,
    device: DevEui,
    answers: &mut Answers,
) -> Result<Option<Vec<Frame>>, String> {
    let mut frames = Vec::new();
    let mut filter = FrameFilter {
        dev_eui: device.to_string(),
        kind: Some(FrameKind::Uplink),
        outcome: Some(FrameResult::Accepted),
        limit: Some(PAGE),
        ..FrameFilter::default()
    };
    loop {
        let list = Operation::from(ops::ListPastFrames(filter.clone(), TimeRange::default()));
        let page = match operator.try_call(list).await {
            Ok(Outcome::PastFrames(page)) => page,
            Err(ApiError::NotFound(_)) => return Ok(None),
            other => return Err(format!("past frames were asked for, and {other:?} came")),
        };
        answers.note(trust_of(&page.coverage))?;
        frames.extend(page.frames);
        if page.cursor.is_empty() {
            return Ok(Some(frames));
        }
        filter.cursor = page.cursor;
    }
}

/// Returns the number of uplinks that a device's graphs show in these hours.
async fn sum(
    operator: &Operator,
    device: DevEui,
    hours: &BTreeSet<WallTime>,
    resolution: Resolution,
    answers: &mut Answers,
) -> Result<u64, String> {
    let mut total = 0.0;
    for start in hours {
        let end = start.saturating_add(HOUR.saturating_sub(Duration::from_secs(1)));
        let range = TimeRange { start: Some(*start), end: Some(end), last: None };
        let query = GraphQuery { range, resolution: Some(resolution) };
        let reply = operator.call(ops::GetDeviceGraph(device.to_string(), query).into()).await?;
        let Outcome::Graph(graph) = reply else { return Err("no graph has come".to_owned()) };
        answers.note(trust_of(&graph.coverage))?;
        total += graph.total("uplinks");
    }
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a small count")]
    Ok(total as u64)
}

async fn counters(machine: &Machine) -> Result<BTreeMap<Cell, Counts>, String> {
    let node = machine.node().ok_or("a node is down")?;
    let mut all = BTreeMap::new();
    for table in counted_tables() {
        let (mut rows, mut rest) = (Vec::new(), Some(Span::ALL));
        while let Some(span) = rest {
            let (limit, filter) = (READ_ROWS_MAX, Vec::new());
            let query = Query { table, subject: None, span, newest_first: false, limit, filter };
            let answer = node.history().read(query).await.map_err(|error| error.to_string())?;
            if answer.may_be_outdated() {
                return Err(format!("the counters lack the members {:?}", answer.missing));
            }
            rows.extend(answer.rows);
            rest = answer.rest;
        }
        let sums = Counts::sum(&rows).ok_or("a counter cannot be read")?;
        all.extend(sums.into_iter().map(|((time, subject), sum)| ((table, time, subject), sum)));
    }
    Ok(all)
}
