//! How much the event log keeps, and how long an outage of a target that covers.

use core::ops::RangeInclusive;

use clock::Duration;
use minicbor::{Decode, Encode};

use super::event_log::micros;
use super::spared::DroppedSpans;
use crate::limits::EVENT_SEGMENT_BYTES;
use crate::{Applied, Feature, Refusal, State};

const DAY: Duration = Duration::from_hours(24);
/// A shorter time says too little about the rate of events.
const SAMPLE_MIN: Duration = Duration::from_secs(60);
/// Under a retention that an operator has set, one segment is deleted in so many microseconds.
/// That is 40 MiB a second, several times what a node can write.
const TRIM_EVERY_MICROS: u64 = 100_000;
/// How often the sessions are searched for spared events that they have passed.
const SESSIONS_EVERY_MICROS: u64 = 60_000_000;

/// The bounds of the event log. The oldest events are deleted when either is reached, unless an
/// integration or a persistent session waits for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Retention {
    /// The size of all encoded events, in bytes.
    #[n(0)]
    pub bytes: u64,
    /// The age of an event, in seconds.
    #[n(1)]
    pub age_s: u64,
}

impl Retention {
    /// The sizes that can be set. The upper one bounds the list of segments in the state.
    pub const BYTES: RangeInclusive<u64> = 64 << 20..=16 << 30;
    /// The ages that can be set: from an hour to 90 days.
    pub const AGE_S: RangeInclusive<u64> = 3_600..=90 * 86_400;
}

/// How full the event log is, and how fast it grows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventLogUsage {
    /// The size of the events that it has, in bytes.
    pub bytes: u64,
    /// The growth during the last day, or since the oldest event if that is younger.
    pub bytes_per_day: u64,
    /// For how long an event stays at that rate.
    pub covers: Duration,
}

impl State {
    /// Returns the bounds of the event log.
    pub const fn retention(&self) -> Retention {
        let bounds = &self.events.bounds;
        Retention { bytes: bounds.bytes, age_s: bounds.age_micros / 1_000_000 }
    }

    /// Returns the usage of the event log as of the last log entry.
    pub fn event_log_usage(&self) -> EventLogUsage {
        let (recent, took) = self.events.recent_bytes(self.clocks(), DAY);
        let took_s = took.max(SAMPLE_MIN).as_secs();
        let Retention { bytes, age_s } = self.retention();
        let fills_in_s = bytes.saturating_mul(took_s).checked_div(recent).unwrap_or(u64::MAX);
        EventLogUsage {
            bytes: self.events.bytes,
            bytes_per_day: recent.saturating_mul(DAY.as_secs()) / took_s,
            covers: Duration::from_secs(fills_in_s.min(age_s)),
        }
    }

    /// Changes the bounds, unless that deletes events for which an integration waits.
    pub(crate) fn set_retention(&mut self, retention: Retention) -> Result<(), Refusal> {
        let (Retention { bytes, age_s }, before) = (retention, self.retention());
        if !Retention::BYTES.contains(&bytes) || !Retention::AGE_S.contains(&age_s) {
            return Err(Refusal::Invalid("the event log cannot have these bounds".into()));
        }
        let mut events = self.events.clone();
        events.bounds.bytes = bytes;
        events.bounds.age_micros = micros(Duration::from_secs(age_s));
        let bounds = events.bounds;
        let is_lower = bytes < before.bytes || age_s < before.age_s;
        let may_lose = is_lower && !self.supports(Feature::SparedEvents);
        if let Some(first) = events.trim(self.clocks()).filter(|_| may_lose)
            && let Some(waiting) = self.integrations().find(|one| one.progress.next < first)
        {
            return Err(Refusal::InUse(format!(
                "this would delete events that the integration {} has not delivered: let it catch \
                 up, or delete it",
                waiting.name
            )));
        }
        self.events.bounds = bounds;
        Ok(())
    }

    /// Deletes the events beyond the bounds, and the spared ones that are due.
    ///
    /// A lower bound can make gigabytes due at once. Commits wait while a disk deletes, so that
    /// work is spread over time.
    ///
    /// * `elapsed_micros`: by how much the current log entry has advanced the ticks.
    pub(crate) fn trim_events(&mut self, elapsed_micros: u64, applied: &mut Applied) {
        let now = self.clocks();
        let is_due = self.core.ticks % TRIM_EVERY_MICROS < elapsed_micros;
        let is_set = self.core.settings.as_ref().is_some_and(|it| it.retention.is_some());
        let trimmed = match is_set {
            true => self.events.trim_some(now, if is_due { EVENT_SEGMENT_BYTES } else { 0 }),
            false => self.events.trim(now),
        };
        let mut dropped = DroppedSpans::default();
        if trimmed.is_some() {
            self.spare_awaited(&mut dropped);
        } else if self.core.ticks % SESSIONS_EVERY_MICROS < elapsed_micros
            && !self.core.session_positions.is_empty()
        {
            self.note_session_positions();
        }
        if is_due {
            self.drop_spared(&mut dropped, applied);
        }
        if trimmed.is_some() || !dropped.is_empty() {
            self.note_dropped(dropped, applied);
        }
    }
}
