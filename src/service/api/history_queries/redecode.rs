//! Decodes the uplinks in the history anew, a bounded part in each call.
//!
//! A row whose numbers change is stored with a higher version, so the sums of its hour, day and
//! month follow. One script runs at a time, so that live uplinks do not wait behind a page.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use clock::{Duration, WallTime};
use codec::{Report, Task};
use eventual_store::{Key, Query, Row, TableId};
use history::{Entry, FrameFilter, FrameKind, FrameQuery, FrameResult, Owner, Record};
use integration::payload_codec::{self, Step};
use lorawan::DevEui;
use store::redecode::{CodecSubject, Correction};
use store::{Command, Feature};

use super::Gaps;
use super::frames::{READS_MAX, key_text, parse_key};
use crate::ApiError;
use crate::context::RequestContext;
use crate::wire::RedecodeReport;

/// Number of uplinks that one call reads.
const PAGE: usize = 1_000;
/// Number of decoded objects in one log entry.
const CORRECTIONS_MAX: usize = 64;
/// A call begins no script after so long.
const TIME_MAX: Duration = Duration::from_secs(5);
/// How long a script waits when all workers are busy.
const AGAIN_AFTER: Duration = Duration::from_millis(100);

impl RequestContext {
    /// Decodes one part. Of a shared profile it takes the devices that the caller may manage.
    pub(crate) async fn redecode(
        &self,
        subject: CodecSubject,
        since: WallTime,
        cursor: &str,
    ) -> Result<RedecodeReport, ApiError> {
        let state = &self.state;
        let tenants = state.tenants().filter(|one| self.rights(one.id).devices);
        let limited = state.tenants().filter(|one| self.rights(one.id).is_limited);
        let granted = limited.flat_map(|one| self.applications_of(one.id)).map(|one| one.id);
        let applications =
            granted.filter(|id| self.rights_in(*id).devices).map(|id| id.0).collect();
        let (kind, result) = (Some(FrameKind::Uplink), Some(FrameResult::Accepted));
        let search = FrameQuery {
            applications,
            tenants: (!self.caller.is_writing_admin()).then(|| tenants.map(|it| it.id.0).collect()),
            owner: match subject {
                CodecSubject::Device(dev_eui) => state.device_owner(dev_eui),
                CodecSubject::Profile(_) => None,
            },
            range: (since, WallTime::from_unix_secs(u32::MAX.into())),
            filter: FrameFilter { kind, result, ..FrameFilter::default() },
            limit: PAGE,
        };
        let mut query = search.query();
        if !cursor.is_empty() {
            let to = parse_key(cursor).filter(|to| *to >= query.span.from);
            let why = "the `cursor` of the last answer is needed, with the same `since`";
            query.span.to = to.ok_or_else(|| ApiError::invalid("cursor", why))?;
        }
        let oldest = query.span.from;
        let Page { mut rows, unread, gaps } = self.read_uplinks(query).await?;
        let mut report = RedecodeReport::default();
        let (mut changed, mut latest) = (BTreeMap::<_, Vec<_>>::new(), Latest::default());
        while let Some(row) = rows.pop_front() {
            let Some(step) = self.begin_decoding(subject, &row) else { continue };
            let is_script = matches!(step, Step::Script(_));
            let decoded = self.run_patiently(step).await?.into_json();
            if let Ok(object) = &decoded {
                latest.note(state, &row, object);
            }
            for (table, row) in note(&mut report, state, &row, decoded).unwrap_or_default() {
                changed.entry(table).or_default().push(row);
            }
            if is_script && self.elapsed().await? >= TIME_MAX {
                break;
            }
        }
        // The frames come last: a second try would find them unchanged, and leave their sums.
        for (table, rows) in changed.into_iter().rev() {
            self.history()?.put(table, rows).await?;
        }
        for some in latest.corrections.chunks(CORRECTIONS_MAX) {
            self.commit([Command::CorrectValues(some.to_vec())]).await?;
        }
        let next = rows.front().map(|row| row.key).or(unread).filter(|key| *key >= oldest);
        let cursor = next.map(key_text).unwrap_or_default();
        Ok(RedecodeReport { cursor, coverage: gaps.coverage(state), ..report })
    }

    async fn elapsed(&self) -> Result<Duration, ApiError> {
        let begun = self.now.instant;
        self.backend.with_node(move |_, now| now.instant.since(begun)).await
    }

    async fn read_uplinks(&self, mut query: Query) -> Result<Page, ApiError> {
        let history = self.history()?;
        let mut page =
            Page { rows: VecDeque::new(), unread: Some(query.span.to), gaps: Gaps::default() };
        for _ in 0..READS_MAX {
            let answer = history.read(query.clone()).await?;
            page.gaps.add(&answer);
            query.limit = query.limit.saturating_sub(answer.rows.len());
            // As in a search, the cursor names no key of another tenant.
            let below = answer.rows.last().and_then(|oldest| oldest.key.previous()).or(page.unread);
            page.unread =
                answer.rest.zip(below).map(|(rest, key)| Key::last(rest.to.time).min(key));
            page.rows.extend(answer.rows);
            let Some(rest) = answer.rest.filter(|_| query.limit > 0) else { break };
            query.span = rest;
        }
        Ok(page)
    }

    fn begin_decoding(&self, subject: CodecSubject, row: &Row) -> Option<Step> {
        let record = Record::from_row(row)?;
        let (Owner::Device(dev_eui, _), Entry::Frame(frame)) = (record.owner, &record.entry) else {
            return None;
        };
        let device = self.state.device(dev_eui).filter(|device| subject.has(device))?;
        let f_port = frame.f_port.filter(|port| *port > 0 && !device.is_end_to_end_encrypted())?;
        let task = Task::Decode { bytes: frame.data.to_vec(), f_port };
        payload_codec::begin_for(&self.state, device, task, record.time)
    }

    /// Runs a codec, and waits for a free worker.
    async fn run_patiently(&self, step: Step) -> Result<Report, ApiError> {
        let job = match step {
            Step::Done(report) => return Ok(report),
            Step::Script(job) => *job,
        };
        loop {
            let report = self.backend.run_script(job.clone()).await?;
            if !report.is_busy {
                return Ok(report);
            }
            self.backend.sleep(AGAIN_AFTER).await;
        }
    }
}

/// The uplinks that one call has read.
struct Page {
    /// Newest first.
    rows: VecDeque<Row>,
    /// The highest key that is not read; `None` if all are.
    unread: Option<Key>,
    gaps: Gaps,
}

/// The decoded uplinks that change the latest values of their devices.
#[derive(Default)]
struct Latest {
    corrections: Vec<Correction>,
    /// The keys that newer uplinks have had.
    keys: BTreeSet<(DevEui, String)>,
}

impl Latest {
    /// Call this for the newest uplink first.
    fn note(&mut self, state: &store::State, row: &Row, object: &str) -> Option<()> {
        let record = Record::from_row(row).filter(|_| state.supports(Feature::Corrections))?;
        let (Owner::Device(dev_eui, _), Entry::Frame(frame)) = (record.owner, &record.entry) else {
            return None;
        };
        let uplink = Correction {
            dev_eui,
            at: record.time,
            f_port: frame.f_port?,
            object: object.to_owned(),
        };
        let known = state.device(dev_eui)?.values.as_deref();
        let mut is_needed =
            known.is_some_and(|all| all.all().iter().any(|it| uplink.has_brought(it)));
        for (key, _) in codec::values(object) {
            let is_newer = known.and_then(|all| all.get(&key)).is_none_or(|old| old.at < uplink.at);
            is_needed |= self.keys.insert((dev_eui, key)) && is_newer;
        }
        is_needed.then(|| self.corrections.push(uplink))
    }
}

/// Counts a decoded uplink, and returns its new rows if its numbers have changed.
fn note(
    counts: &mut RedecodeReport,
    state: &store::State,
    row: &Row,
    decoded: Result<String, String>,
) -> Option<Vec<(TableId, Row)>> {
    let Owner::Device(dev_eui, _) = Record::from_row(row)?.owner else { return None };
    let graphed = state.graphed_keys(dev_eui).unwrap_or_default();
    let with_numbers = |json: String| history::with_numbers(row, codec::numbers(&json, &graphed));
    match decoded.map(with_numbers) {
        Ok(Some(new)) => {
            counts.changed += 1;
            return Some(new);
        }
        Ok(None) => counts.unchanged += 1,
        Err(why) => {
            counts.failed += 1;
            if counts.error.is_empty() {
                counts.error = why;
            }
        }
    }
    None
}
