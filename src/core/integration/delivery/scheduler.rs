//! Decides which events go to a target next, in how many requests, and when.
//!
//! A device has one request at a time, which keeps its order. A device whose event fails waits
//! alone. If many fail and none passes, the target is down, and gets one request after each pause.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant, WallTime};
use lorawan::DevEui;
use store::EventRecord;

use super::device_queue::{DeviceQueue, Evidence, Waiting, back_off};
use super::outcome::{Cause, Outcome};
use super::window::Window;
use crate::target::{Kind, Target};

/// Number of events that wait in memory. The others wait in the event log.
const WAITING_MAX: usize = 8_192;
/// The target is down if so many devices have failed since its last delivery.
const DOWN_AFTER_DEVICES: usize = 8;
/// It is not down so soon after a delivery.
const UP_AFTER_DELIVERY: Duration = Duration::from_secs(1);
/// For so long a delivery shows that a device whose events keep failing is at fault.
const EVIDENCE_LASTS: Duration = Duration::from_secs(60);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);

/// How a kind of target takes events.
#[derive(Clone, Copy, Debug)]
struct Limits {
    requests: usize,
    /// Number of events in a request.
    batch: usize,
    /// Whether a request fails as a whole. Otherwise each event has an answer of its own, and could
    /// overtake one that fails, so a request has only one event of a device.
    is_atomic: bool,
}

impl Limits {
    fn of(target: &Target) -> Self {
        let (requests, batch, is_atomic) = match target.kind {
            Kind::Http | Kind::ThingsBoard => (1_024, target.array_max.max(1) as usize, true),
            Kind::InfluxDb => (4, 2_048, true),
            Kind::PostgreSql | Kind::Kafka => (4, 512, true),
            Kind::Mqtt | Kind::Amqp => (4, 256, false),
        };
        Self { requests, batch, is_atomic }
    }
}

/// Events for one call of a target's client.
#[derive(Debug, PartialEq)]
pub struct Request {
    /// Names it when its outcomes are known.
    pub id: u64,
    /// At least one event. Those of a device are in their order.
    pub events: Vec<EventRecord>,
}

/// An event that waits no longer.
#[derive(Debug)]
pub(super) enum Done {
    Delivered(Waiting),
    SetAside(Waiting),
}

#[derive(Debug)]
struct Underway {
    /// The device of each event.
    devices: Vec<DevEui>,
    began_at: Instant,
    began_while_down: bool,
}

#[derive(Clone, Copy, Debug)]
struct Down {
    tries: u32,
    retry_at: Instant,
}

/// Each device that has a queue is in `ready`, in `delayed`, or in one request of `underway`.
#[derive(Debug)]
pub(super) struct Scheduler {
    limits: Limits,
    queues: BTreeMap<DevEui, DeviceQueue>,
    /// By the sequence number of their first event.
    ready: BTreeSet<(u64, DevEui)>,
    delayed: BTreeSet<(Instant, DevEui)>,
    underway: BTreeMap<u64, Underway>,
    last_id: u64,
    /// Sequence number and time of the events that the position must not pass.
    unsettled: BTreeMap<u64, WallTime>,
    len: usize,
    window: Window,
    /// The limit in force. It rises with deliveries, and is halved by failures.
    batch_max: usize,
    delivered: u64,
    delivered_at: Option<Instant>,
    /// The devices whose first event has failed.
    failing: BTreeSet<DevEui>,
    failed_since_delivery: BTreeSet<DevEui>,
    /// The devices whose last event was set aside.
    suspects: BTreeSet<DevEui>,
    down: Option<Down>,
    /// The end of the pause that the target has asked for.
    paused_until: Instant,
    last_error: String,
    /// The highest sequence number that was delivered.
    newest_delivered: u64,
    /// Since when the target has not answered, although it was sent something new.
    unreached_since: Option<Instant>,
}

impl Scheduler {
    pub(super) fn new(target: &Target) -> Self {
        let limits = Limits::of(target);
        Self {
            limits,
            queues: BTreeMap::new(),
            ready: BTreeSet::new(),
            delayed: BTreeSet::new(),
            underway: BTreeMap::new(),
            last_id: 0,
            unsettled: BTreeMap::new(),
            len: 0,
            window: Window::new(limits.requests),
            batch_max: limits.batch,
            delivered: 0,
            delivered_at: None,
            failing: BTreeSet::new(),
            failed_since_delivery: BTreeSet::new(),
            suspects: BTreeSet::new(),
            down: None,
            paused_until: Instant::ZERO,
            last_error: String::new(),
            newest_delivered: 0,
            unreached_since: None,
        }
    }

    /// Returns an empty scheduler, to which the answers to this one's requests mean nothing.
    pub(super) fn successor(&self, target: &Target) -> Self {
        Self { last_id: self.last_id, ..Self::new(target) }
    }

    /// Returns sequence number and time of the oldest event that the position must not pass.
    pub(super) fn oldest(&self) -> Option<(u64, WallTime)> {
        self.unsettled.first_key_value().map(|(sequence, time)| (*sequence, *time))
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns whether an event waits that is not under way.
    pub(super) fn has_backlog(&self) -> bool {
        self.len > self.underway.values().map(|one| one.devices.len()).sum()
    }

    /// Returns why events fail, while any does.
    pub(super) fn error(&self) -> Option<&str> {
        (self.down.is_some() || !self.failing.is_empty()).then_some(&self.last_error)
    }

    pub(super) const fn unreached_since(&self) -> Option<Instant> {
        self.unreached_since
    }

    /// Returns whether further events could be sent soon.
    pub(super) fn wants_events(&self) -> bool {
        let has_enough = match self.down {
            Some(_) => self.queues.len() > self.failing.len(),
            None => !self.ready.is_empty() && self.len >= self.batch_max * self.window.size(),
        };
        self.len < WAITING_MAX && !has_enough
    }

    pub(super) fn push(&mut self, record: EventRecord, is_resent: bool) {
        let (dev_eui, sequence) = (record.device.dev_eui, record.sequence);
        if !is_resent {
            self.unsettled.insert(sequence, record.time);
        }
        let queue = self.queues.entry(dev_eui).or_insert_with(|| {
            self.ready.insert((sequence, dev_eui));
            DeviceQueue::default()
        });
        queue.events.push_back(Waiting { record, is_resent, why: String::new() });
        self.len += 1;
    }

    /// Returns the next request, if one may begin now.
    pub(super) fn next_request(&mut self, now: Instant) -> Option<Request> {
        while let Some(&(_, dev_eui)) = self.delayed.first().filter(|(at, _)| *at <= now) {
            self.delayed.pop_first();
            self.place(now, dev_eui);
        }
        let first = self.next_device(now)?;
        self.ready.remove(&first);
        let queue = self.queues.get(&first.1)?;
        let events = match queue.events.get(queue.next).filter(|_| queue.failures > 0) {
            // It goes alone, so that its outcome is its own.
            Some(retried) => vec![retried.record.clone()],
            None => self.batch_with(first.1),
        };
        let devices = events.iter().map(|record| record.device.dev_eui).collect();
        self.last_id += 1;
        let began_while_down = self.down.is_some();
        self.underway.insert(self.last_id, Underway { devices, began_at: now, began_while_down });
        Some(Request { id: self.last_id, events })
    }

    fn next_device(&self, now: Instant) -> Option<(u64, DevEui)> {
        if now < self.paused_until || self.underway.len() >= self.window.size() {
            return None;
        }
        let Some(down) = self.down else { return self.ready.first().copied() };
        if now < down.retry_at || self.underway.values().any(|one| one.began_while_down) {
            return None;
        }
        // An event that is unlike those that have failed has the best chance.
        self.ready.iter().copied().min_by_key(|(sequence, dev_eui)| {
            let queue = self.queues.get(dev_eui);
            queue.map(|queue| (queue.next == 0, queue.failures, Reverse(*sequence)))
        })
    }

    /// Takes the events of `first`, and of the next devices that have not failed.
    fn batch_with(&mut self, first: DevEui) -> Vec<EventRecord> {
        let of_device = if self.limits.is_atomic { self.batch_max } else { 1 };
        let (mut events, mut next) = (Vec::new(), Some(first));
        while let Some(queue) = next.and_then(|dev_eui| self.queues.get(&dev_eui)) {
            let own = queue.events.iter().take(of_device.min(self.batch_max - events.len()));
            events.extend(own.map(|one| one.record.clone()));
            if events.len() >= self.batch_max {
                break;
            }
            let mut others = self.ready.extract_if(.., |(_, one)| !self.failing.contains(one));
            next = others.next().map(|(_, dev_eui)| dev_eui);
        }
        events
    }

    /// Puts a device that has no request where it belongs.
    fn place(&mut self, now: Instant, dev_eui: DevEui) {
        let Some(queue) = self.queues.get(&dev_eui) else { return };
        match queue.events.front() {
            None => drop(self.queues.remove(&dev_eui)),
            Some(_) if queue.retry_at > now => drop(self.delayed.insert((queue.retry_at, dev_eui))),
            Some(first) => drop(self.ready.insert((first.record.sequence, dev_eui))),
        }
    }

    /// Takes the outcomes of the first events of a request. The others were not tried.
    pub(super) fn handle_outcomes(
        &mut self,
        now: Instant,
        id: u64,
        outcomes: Vec<Outcome>,
    ) -> Vec<Done> {
        let Some(Underway { devices, began_at, began_while_down }) = self.underway.remove(&id)
        else {
            return Vec::new();
        };
        let (mut done, mut stopped, mut failure) = (Vec::new(), BTreeSet::new(), None);
        let (tried, is_alone) = (outcomes.len().min(devices.len()), devices.len() == 1);
        for (&dev_eui, outcome) in devices.iter().zip(outcomes) {
            self.note_reach(now, dev_eui, &outcome);
            match outcome {
                _ if stopped.contains(&dev_eui) => {}
                Outcome::Delivered => self.deliver(now, dev_eui, &mut done),
                Outcome::Failed(cause, why) => {
                    self.last_error.clone_from(&why);
                    let is_own = is_alone
                        || cause == Cause::Invalid
                        || cause.is_answer() && !self.limits.is_atomic;
                    let set_aside = is_own.then(|| self.fail(now, dev_eui, (cause, why))).flatten();
                    if set_aside.is_none() {
                        stopped.insert(dev_eui);
                        failure = Some((cause, is_own));
                    }
                    done.extend(set_aside.map(Done::SetAside));
                }
            }
        }
        match failure {
            Some(failure) => self.slow_down(now, failure, (tried, began_while_down), devices[0]),
            None => self.speed_up(now.since(began_at), tried),
        }
        for Done::Delivered(one) | Done::SetAside(one) in &done {
            self.len -= 1;
            if !one.is_resent {
                self.unsettled.remove(&one.record.sequence);
            }
        }
        BTreeSet::from_iter(devices).into_iter().for_each(|dev_eui| self.place(now, dev_eui));
        debug_assert!(self.unsettled.len() <= self.len, "an event that is not settled waits");
        debug_assert!(self.queues.len() <= self.len, "no device has an empty queue");
        done
    }

    /// An event that newer ones have passed says nothing about the way to the target.
    fn note_reach(&mut self, now: Instant, dev_eui: DevEui, outcome: &Outcome) {
        let first = self.queues.get(&dev_eui).and_then(|queue| queue.events.front());
        let Some(first) = first else { return };
        let sequence = first.record.sequence;
        match outcome {
            Outcome::Failed(Cause::Unavailable, _) => {
                if sequence >= self.newest_delivered || first.is_resent {
                    self.unreached_since.get_or_insert(now);
                }
            }
            Outcome::Failed(..) => self.unreached_since = None,
            Outcome::Delivered => {
                self.newest_delivered = self.newest_delivered.max(sequence);
                self.unreached_since = None;
            }
        }
    }

    fn deliver(&mut self, now: Instant, dev_eui: DevEui, done: &mut Vec<Done>) {
        let Some(queue) = self.queues.get_mut(&dev_eui) else { return };
        let (delivered, overtaken) = queue.take_tried();
        done.extend(overtaken.into_iter().map(Done::SetAside));
        done.extend(delivered.map(Done::Delivered));
        (self.delivered, self.delivered_at, self.down) = (self.delivered + 1, Some(now), None);
        self.failed_since_delivery.clear();
        self.failing.remove(&dev_eui);
        self.suspects.remove(&dev_eui);
    }

    fn has_delivered_within(&self, now: Instant, time: Duration) -> bool {
        self.delivered_at.is_some_and(|at| now.since(at) < time)
    }

    /// Returns the event if it is set aside.
    fn fail(&mut self, now: Instant, dev_eui: DevEui, failure: (Cause, String)) -> Option<Waiting> {
        let evidence = Evidence {
            delivered: self.delivered,
            tries_while_down: self.down.map_or(0, |down| down.tries),
            is_device_at_fault: self.suspects.contains(&dev_eui)
                && self.down.is_none()
                && self.has_delivered_within(now, EVIDENCE_LASTS),
        };
        let set_aside = self.queues.get_mut(&dev_eui)?.fail(now, failure, evidence);
        if set_aside.is_none() {
            self.failing.insert(dev_eui);
            self.failed_since_delivery.insert(dev_eui);
            return None;
        }
        self.failing.remove(&dev_eui);
        if self.suspects.len() >= WAITING_MAX {
            self.suspects.pop_first();
        }
        self.suspects.insert(dev_eui);
        set_aside
    }

    fn speed_up(&mut self, took: Duration, tried: usize) {
        self.window.note_success(took, self.underway.len());
        if tried >= self.batch_max {
            self.batch_max = (self.batch_max * 2).min(self.limits.batch);
        }
    }

    /// Reacts to a request of `tried` events, of which some still wait after a failure.
    ///
    /// * `is_own`: whether the failure is known to be that of one event.
    fn slow_down(
        &mut self,
        now: Instant,
        (cause, is_own): (Cause, bool),
        (tried, began_while_down): (usize, bool),
        first: DevEui,
    ) {
        if let Cause::RetryAfter(pause) = cause {
            self.paused_until = self.paused_until.max(now + pause.min(RETRY_AFTER_MAX));
        } else if !is_own {
            // Halves find the event at fault, or a size that the target takes.
            self.batch_max = self.batch_max.min(tried / 2).max(1);
        }
        if !cause.is_answer() {
            self.window.note_failure();
        } else if !is_own || self.queues.get(&first).is_some_and(|queue| queue.next > 0) {
            // The smaller batch or the next probe follows at once.
            return;
        }
        let have_many_failed = self.failed_since_delivery.len() >= DOWN_AFTER_DEVICES
            && !self.has_delivered_within(now, UP_AFTER_DELIVERY);
        let tries = match self.down {
            Some(down) if began_while_down => down.tries + 1,
            None if have_many_failed || !is_own => 1,
            Some(_) | None => return,
        };
        self.down = Some(Down { tries, retry_at: now + back_off(tries) });
    }

    /// Lets the events of the requests that are under way wait again, as not tried.
    pub(super) fn cancel_requests(&mut self, now: Instant) {
        let underway = core::mem::take(&mut self.underway).into_values();
        let devices: BTreeSet<_> = underway.flat_map(|one| one.devices).collect();
        devices.into_iter().for_each(|dev_eui| self.place(now, dev_eui));
    }

    /// Tries every event at once, because what has made it fail may be mended.
    pub(super) fn forget_failures(&mut self, now: Instant) {
        self.cancel_requests(now);
        self.queues.values_mut().for_each(DeviceQueue::forget_failures);
        for (_, dev_eui) in core::mem::take(&mut self.delayed) {
            self.place(now, dev_eui);
        }
        (self.down, self.paused_until, self.delivered_at) = (None, now, None);
        (self.batch_max, self.unreached_since) = (self.limits.batch, None);
        (self.failing, self.failed_since_delivery, self.suspects) = Default::default();
    }
}
