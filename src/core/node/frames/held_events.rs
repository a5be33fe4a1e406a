//! Decodes, on the leader, the uplinks that were committed before their codec had answered.
//!
//! The events wait in [`store::held_events`], so a new leader goes on where the last has stopped.

use std::collections::BTreeMap;
use std::ops::Bound;

use clock::{Duration, Instant, Now};
use codec::Report;
use integration::payload_codec::{self, Step};
use mac::Decoded;
use store::held_events::{HeldKey, LateDecode, keys_of};
use store::{Command, Id, State};

use super::codecs::decoded_of;
use crate::context::Context;
use crate::effect::Effect;
use crate::input::Token;
use crate::outbox::Owner;
use crate::timers::Timer;

/// Time between two looks at the events, while any waits.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// Number of scripts of one tenant that are asked at once. Live uplinks wait behind them.
const RUNNING_MAX: usize = 64;
/// Number of events of one tenant that one look visits.
const VISITS_MAX: usize = 512;
/// No script is begun while so many answers wait for the log.
const ANSWERS_MAX: usize = 1_024;
/// A proposal ends with the answer that exceeds this.
const PROPOSAL_BYTES: usize = 64 << 10;
const CODEC_REMOVED: &str = "not decoded, because the device's profile no longer has a codec";

/// What the leader has begun.
#[derive(Debug, Default)]
pub(crate) struct HeldDecoder {
    /// The ids of the events whose scripts run.
    running: BTreeMap<HeldKey, Id>,
    /// The answers that the state may not have yet.
    answers: BTreeMap<HeldKey, LateDecode>,
    /// For each tenant, the last event that was visited.
    cursors: BTreeMap<Id, HeldKey>,
}

/// Call this when the state has changed.
pub(crate) fn wake(cx: &mut Context, now: Instant) {
    if cx.state.held_event_count() > 0 && !cx.timers.is_set(Timer::HeldEvents) {
        cx.timers.set(Timer::HeldEvents, now);
    }
}

/// Call this when the log has taken a batch of answers.
pub(crate) fn handle_committed(cx: &mut Context, now: Instant) {
    cx.timers.set(Timer::HeldEvents, now);
}

impl HeldDecoder {
    /// Returns the next events of a tenant to decode, and notes them as running.
    fn begin(&mut self, state: &State, tenant: Id) -> Vec<(HeldKey, Option<Step>)> {
        let (keys, mut begun) = (keys_of(tenant), Vec::new());
        let room = RUNNING_MAX.saturating_sub(self.running.range(keys.clone()).count());
        let cursor = self.cursors.remove(&tenant);
        let from = cursor.map_or(Bound::Included(*keys.start()), Bound::Excluded);
        let own = state.held_events(from).take_while(|(key, _)| keys.contains(key));
        let mut last = cursor;
        for (visits, (key, event)) in own.enumerate() {
            if begun.len() >= room || visits >= VISITS_MAX {
                self.cursors.extend(last.map(|last| (tenant, last)));
                break;
            }
            last = Some(key);
            let is_begun = self.running.contains_key(&key) || self.answers.contains_key(&key);
            if event.awaits_codec && !is_begun {
                self.running.insert(key, event.record.id);
                begun.push((key, payload_codec::begin_for_event(state, &event.record)));
            }
        }
        begun
    }

    fn next_batch(&self) -> Vec<LateDecode> {
        let mut bytes = 0;
        let fits = |answer: &&LateDecode| {
            let (Decoded::Object(text) | Decoded::Failed(text)) = &answer.decoded;
            let before = bytes;
            bytes += size_of::<LateDecode>() + text.len();
            before < PROPOSAL_BYTES
        };
        self.answers.values().take_while(fits).cloned().collect()
    }

    pub(crate) fn handle_timer(&mut self, cx: &mut Context, now: Now) {
        let has_events = cx.state.held_event_count() > 0;
        if has_events {
            cx.timers.set(Timer::HeldEvents, now.instant + CHECK_EVERY);
        }
        if !has_events || !cx.is_leader() {
            (self.answers, self.cursors) = Default::default();
            return;
        }
        self.answers.retain(|_, answer| is_awaited(&cx.state, answer));
        let mut from = Bound::Unbounded;
        loop {
            let first = cx.state.held_events(from).next().map(|(key, _)| key);
            let Some((tenant, ..)) = first.filter(|_| self.answers.len() < ANSWERS_MAX) else {
                break;
            };
            from = Bound::Excluded(*keys_of(tenant).end());
            for (key, step) in self.begin(&cx.state, tenant) {
                self.run(cx, now, key, step);
            }
        }
        if !self.answers.is_empty() && !cx.outbox.is_open(Owner::HeldEvents) {
            cx.propose(Owner::HeldEvents, Command::FinishDecodes(self.next_batch()));
        }
    }

    fn run(&mut self, cx: &mut Context, now: Now, key: HeldKey, step: Option<Step>) {
        match step {
            Some(Step::Script(job)) => {
                cx.effects.push_back(Effect::RunScript { token: Token::HeldEvent(key), job });
            }
            Some(Step::Done(report)) => self.handle_decoded(cx, now, key, report),
            None => self.handle_decoded(cx, now, key, Report::failed(CODEC_REMOVED)),
        }
    }

    /// An event whose script has found no turn is visited again.
    pub(crate) fn handle_decoded(
        &mut self,
        cx: &mut Context,
        now: Now,
        key: HeldKey,
        report: Report,
    ) {
        let Some(id) = self.running.remove(&key).filter(|_| !report.is_busy) else { return };
        let (decoded, result) = decoded_of(report);
        cx.metrics.decodes.count(result);
        self.answers.insert(key, LateDecode { key, id, decoded });
        if self.running.range(keys_of(key.0)).next().is_none() {
            cx.timers.set(Timer::HeldEvents, now.instant);
        }
    }
}

fn is_awaited(state: &State, answer: &LateDecode) -> bool {
    let found = state.held_events(Bound::Included(answer.key)).next();
    found.is_some_and(|(_, event)| event.awaits_codec && event.record.id == answer.id)
}
