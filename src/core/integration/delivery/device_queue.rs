//! The events of one device that wait for a target, and the rules by which one is set aside.
//!
//! The first event is tried until it is delivered, or until other events show that the target
//! works. Those of other devices show it by passing between its tries. If there are none, the
//! device's own next events are sent as probes, in their order: when one passes, those before it
//! are set aside. So a target that refuses everything loses nothing.

use std::collections::VecDeque;

use clock::{Duration, Instant};
use planted_bugs::Bug;
use store::EventRecord;

use super::outcome::Cause;

const BACK_OFF: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(30));
/// Probes reach no further into a queue. If an outage ends between two probes, so many events are
/// set aside without need.
const PROBES_MAX: usize = 32;
/// Events that were probes already are tried again after so many tries of the first.
const PROBE_AGAIN_EACH: u32 = 16;

/// Returns the pause after so many failures in a row.
pub(super) fn back_off(failures: u32) -> Duration {
    (BACK_OFF.0 * (1 << failures.saturating_sub(1).min(8))).min(BACK_OFF.1)
}

/// Returns how often an event fails again while others pass, before it is set aside. With the
/// back-off that takes 3 s, 31 s or 2 minutes.
const fn strikes_max(cause: Cause) -> u32 {
    match cause {
        Cause::Invalid => 0,
        Cause::Refused => 2,
        Cause::Error => 5,
        Cause::Unavailable => 8,
        Cause::RetryAfter(_) => u32::MAX,
    }
}

/// Returns after how many failures probes are sent.
const fn probes_after(cause: Cause) -> u32 {
    match cause {
        Cause::Invalid | Cause::Refused => 3,
        Cause::Error => 5,
        Cause::Unavailable | Cause::RetryAfter(_) => u32::MAX,
    }
}

/// An event that waits.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) record: EventRecord,
    /// Whether it was set aside, and an operator has asked for it again.
    pub(super) is_resent: bool,
    /// Why its last try has failed.
    pub(super) why: String,
}

/// What is known of the target when an event fails.
#[derive(Clone, Copy, Debug)]
pub(super) struct Evidence {
    /// Number of events that it has taken.
    pub(super) delivered: u64,
    /// Number of tries since it counts as down.
    pub(super) tries_while_down: u32,
    /// Whether it has just taken other devices' events, and the last of this one was set aside.
    pub(super) is_device_at_fault: bool,
}

#[derive(Debug, Default)]
pub(super) struct DeviceQueue {
    pub(super) events: VecDeque<Waiting>,
    /// How often the first event has failed.
    pub(super) failures: u32,
    /// How many of these followed a delivery of another event.
    strikes: u32,
    /// [`Evidence::delivered`] at the last failure.
    delivered_before: u64,
    /// The place of the event to try next. It is above 0 for a probe.
    pub(super) next: usize,
    /// The place of the furthest probe so far.
    probed_to: usize,
    pub(super) retry_at: Instant,
}

impl DeviceQueue {
    /// Removes the event that was tried. Returns it, and the events that it has overtaken.
    pub(super) fn take_tried(&mut self) -> (Option<Waiting>, Vec<Waiting>) {
        let overtaken = self.events.drain(..self.next.min(self.events.len())).collect();
        let tried = self.events.pop_front();
        self.forget_failures();
        (tried, overtaken)
    }

    pub(super) fn forget_failures(&mut self) {
        *self = Self { events: core::mem::take(&mut self.events), ..Self::default() };
    }

    /// Notes that the event that was tried has failed. Returns it if it is set aside.
    pub(super) fn fail(
        &mut self,
        now: Instant,
        (cause, why): (Cause, String),
        evidence: Evidence,
    ) -> Option<Waiting> {
        let tried = self.events.get_mut(self.next)?;
        tried.why = why;
        let is_resent = tried.is_resent;
        let last_probe = self.events.len().min(PROBES_MAX) - 1;
        if self.next > 0 {
            self.probed_to = self.probed_to.max(self.next);
            self.next = if cause.is_answer() && self.next < last_probe { self.next + 1 } else { 0 };
        } else {
            let have_others_passed = evidence.delivered > self.delivered_before;
            self.strikes += u32::from(self.failures > 0 && have_others_passed);
            (self.failures, self.delivered_before) = (self.failures + 1, evidence.delivered);
            if self.strikes >= strikes_max(cause)
                || cause.is_answer() && (is_resent || evidence.is_device_at_fault)
                || planted_bugs::planted(Bug::SendsAfterFailure)
            {
                return self.take_tried().0;
            }
            let may_probe = self.failures.max(evidence.tries_while_down) >= probes_after(cause);
            let is_due =
                self.probed_to < last_probe || self.failures.is_multiple_of(PROBE_AGAIN_EACH);
            self.next = usize::from(may_probe && is_due && last_probe > 0);
        }
        self.retry_at = if self.next > 0 { now } else { now + back_off(self.failures) };
        None
    }
}
