//! Decodes the uplinks in the history anew, a bounded part in each call.
//!
//! A row whose numbers change is stored with a higher version, so the sums of its hour, day and
//! month follow. One script runs at a time, so that live uplinks do not wait behind a page.

use std::collections::VecDeque;

use clock::{Duration, Instant, WallTime};
use codec::{Report, Task};
use eventual::{Answer, Key, Query, Row};
use history::{Entry, FrameFilter, FrameKind, FrameQuery, FrameResult, Owner, Record, tables};
use integration::payload_codec::{self, Step};
use store::State;
use store::redecode::CodecSubject;

use super::frames::{READS_MAX, key_text, parse_key};
use super::{Gaps, HistoryStep};
use crate::context::RequestContext;
use crate::error::ApiError;
use crate::wire::RedecodeReport;

/// Number of uplinks that one call reads.
const PAGE: usize = 1_000;
/// A call begins no script after so long.
const TIME_MAX: Duration = Duration::from_secs(5);

struct Page {
    subject: CodecSubject,
    state: State,
    query: Query,
    reads: usize,
    /// The rows that are read and not decoded, newest first.
    rows: VecDeque<Row>,
    /// The highest key that is not read; `None` if all are.
    unread: Option<Key>,
    changed: Vec<Row>,
    report: RedecodeReport,
    gaps: Gaps,
    deadline: Instant,
}

impl RequestContext<'_> {
    /// Plans one call. Of a shared profile it takes the devices that the caller may manage.
    pub(crate) fn redecode(
        &self,
        subject: CodecSubject,
        since: WallTime,
        cursor: &str,
    ) -> Result<HistoryStep, ApiError> {
        let state = self.view.state;
        let tenants = state.tenants().filter(|one| self.rights(one.id).devices);
        let (kind, result) = (Some(FrameKind::Uplink), Some(FrameResult::Accepted));
        let search = FrameQuery {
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
        let page = Page {
            subject,
            state: state.clone(),
            reads: 0,
            rows: VecDeque::new(),
            unread: Some(query.span.to),
            query,
            changed: Vec::new(),
            report: RedecodeReport::default(),
            gaps: Gaps::default(),
            deadline: self.view.now.instant + TIME_MAX,
        };
        Ok(page.read())
    }
}

impl Page {
    fn read(self) -> HistoryStep {
        HistoryStep::read(self.query.clone(), move |answer| self.take(answer))
    }

    fn take(mut self, answer: Answer) -> HistoryStep {
        self.reads += 1;
        self.gaps.add(&answer);
        self.query.limit = self.query.limit.saturating_sub(answer.rows.len());
        // As in a search, the cursor names no key of another tenant.
        let below = answer.rows.last().and_then(|oldest| oldest.key.previous()).or(self.unread);
        self.unread = answer.rest.zip(below).map(|(rest, it)| Key::last(rest.to.time).min(it));
        self.rows.extend(answer.rows);
        match answer.rest {
            Some(rest) if self.query.limit > 0 && self.reads < READS_MAX => {
                self.query.span = rest;
                self.read()
            }
            Some(_) | None => self.decode(),
        }
    }

    fn decode(mut self) -> HistoryStep {
        while let Some(row) = self.rows.pop_front() {
            match self.begin(&row) {
                Some(Step::Done(report)) => self.note(&row, report),
                Some(Step::Script(job)) => {
                    let then = move |(report, now)| {
                        self.note(&row, report);
                        if now < self.deadline { self.decode() } else { self.finish() }
                    };
                    return HistoryStep::Script(job, Box::new(then));
                }
                None => {}
            }
        }
        self.finish()
    }

    fn begin(&self, row: &Row) -> Option<Step> {
        let record = Record::from_row(row)?;
        let (Owner::Device(dev_eui, _), Entry::Frame(frame)) = (record.owner, &record.entry) else {
            return None;
        };
        let device = self.state.device(dev_eui).filter(|device| self.subject.has(device))?;
        let f_port = frame.f_port.filter(|port| *port > 0)?;
        let task = Task::Decode { bytes: frame.data.to_vec(), f_port };
        payload_codec::begin_for(&self.state, device, task, record.time)
    }

    fn note(&mut self, row: &Row, report: Report) {
        match report.into_json().map(|json| history::with_numbers(row, codec::numbers(&json))) {
            Ok(Some(new)) => {
                self.report.changed += 1;
                self.changed.push(new);
            }
            Ok(None) => self.report.unchanged += 1,
            Err(why) => {
                self.report.failed += 1;
                if self.report.error.is_empty() {
                    self.report.error = why;
                }
            }
        }
    }

    fn finish(self) -> HistoryStep {
        let next = self.rows.front().map(|row| row.key).or(self.unread);
        let cursor = next.filter(|key| *key >= self.query.span.from).map(key_text);
        let coverage = self.gaps.coverage(&self.state);
        let report = RedecodeReport { cursor: cursor.unwrap_or_default(), coverage, ..self.report };
        if self.changed.is_empty() {
            return HistoryStep::respond(report);
        }
        HistoryStep::Put(tables::FRAMES, self.changed, Box::new(|()| HistoryStep::respond(report)))
    }
}
