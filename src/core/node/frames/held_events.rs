//! Decodes, on the leader, the uplinks that were committed before their codec had answered.
//!
//! The events wait in [`store::held_events`], so a new leader goes on where the last has stopped.

use std::collections::BTreeMap;
use std::ops::Bound;

use clock::{Duration, Instant, Now};
use codec::Report;
use integration::payload_codec::{self, Step};
use mac::Decoded;
use rand_chacha::rand_core::Rng as _;
use store::held_events::{HeldKey, LateDecode, keys_of};
use store::{Command, Id, Proposal, RequestId, State};

use super::codecs::decoded_of;
use crate::effect::Effect;
use crate::input::Token;
use crate::machine::Node;

/// Time between two looks at the events, while any waits.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// After so long without an outcome, a proposal counts as lost.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);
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
    proposed: Option<(RequestId, Instant)>,
    /// For each tenant, the last event that was visited.
    cursors: BTreeMap<Id, HeldKey>,
    due: Option<Instant>,
}

impl HeldDecoder {
    pub(crate) fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        self.due.map(|at| (at, "held events"))
    }

    /// Call this when the state has changed.
    pub(crate) fn wake(&mut self, now: Instant, state: &State) {
        if state.held_event_count() > 0 {
            self.due.get_or_insert(now);
        }
    }

    /// Call this with each request that was applied, or has failed.
    pub(crate) fn handle_outcome(&mut self, now: Instant, request: RequestId, is_applied: bool) {
        if self.proposed.take_if(|(own, _)| *own == request).is_some() && is_applied {
            self.due = Some(now);
        }
    }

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
}

fn is_awaited(state: &State, answer: &LateDecode) -> bool {
    let found = state.held_events(Bound::Included(answer.key)).next();
    found.is_some_and(|(_, event)| event.awaits_codec && event.record.id == answer.id)
}

impl Node {
    pub(crate) fn handle_held_timeout(&mut self, now: Now) {
        if self.held.due.take_if(|at| *at <= now.instant).is_none() {
            return;
        }
        let has_events = self.state.held_event_count() > 0;
        self.held.due = has_events.then(|| now.instant + CHECK_EVERY);
        if !has_events || self.leader != Some(self.node) {
            (self.held.answers, self.held.cursors) = Default::default();
            return;
        }
        self.held.proposed.take_if(|(_, at)| now.instant.since(*at) >= PROPOSAL_TIMEOUT);
        self.held.answers.retain(|_, answer| is_awaited(&self.state, answer));
        let mut from = Bound::Unbounded;
        loop {
            let first = self.state.held_events(from).next().map(|(key, _)| key);
            let Some((tenant, ..)) = first.filter(|_| self.held.answers.len() < ANSWERS_MAX) else {
                break;
            };
            from = Bound::Excluded(*keys_of(tenant).end());
            for (key, step) in self.held.begin(&self.state, tenant) {
                self.run_held(now, key, step);
            }
        }
        self.propose_decodes(now);
    }

    fn run_held(&mut self, now: Now, key: HeldKey, step: Option<Step>) {
        match step {
            Some(Step::Script(job)) => {
                self.effects.push_back(Effect::RunScript { token: Token::HeldEvent(key), job });
            }
            Some(Step::Done(report)) => self.handle_held_decoded(now, key, report),
            None => self.handle_held_decoded(now, key, Report::failed(CODEC_REMOVED)),
        }
    }

    /// An event whose script has found no turn is visited again.
    pub(super) fn handle_held_decoded(&mut self, now: Now, key: HeldKey, report: Report) {
        let Some(id) = self.held.running.remove(&key).filter(|_| !report.is_busy) else { return };
        let (decoded, result) = decoded_of(report);
        self.metrics.decodes.count(result);
        self.held.answers.insert(key, LateDecode { key, id, decoded });
        if self.held.running.range(keys_of(key.0)).next().is_none() {
            self.held.due = Some(now.instant);
        }
    }

    fn propose_decodes(&mut self, now: Now) {
        if self.held.proposed.is_some() || self.held.answers.is_empty() {
            return;
        }
        let mut request = RequestId([0; 16]);
        self.rng.fill_bytes(&mut request.0);
        self.held.proposed = Some((request, now.instant));
        let command = Command::FinishDecodes(self.held.next_batch());
        self.effects.push_back(Effect::Propose(Proposal { request, command }));
    }
}
