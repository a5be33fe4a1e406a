//! Integrations: readers of the event log that deliver an application's events to another server.
//! Each has its position here, so that any node can go on from it.

use std::sync::Arc;

use clock::WallTime;
use mac::Sealed;
use minicbor::{Decode, Encode};

use crate::apply::{Applied, ApplyResult, Dropped, check_put};
use crate::legacy::OldRule;
use crate::redecode::{CodecSubject, Redecode};
use crate::set_aside::{Changes, SetAside};
use crate::{Feature, Id, NodeId, Put, Refusal, Reply, State};

/// Maximum number of integrations of one tenant, and before [`Feature::SparedEvents`] of all.
pub const INTEGRATIONS_MAX: usize = 256;
/// Maximum number of integrations of one application.
pub const OF_APPLICATION_MAX: usize = 8;
/// How many of the latest skipped events an integration names.
pub const SKIPPED_KEPT: usize = 20;

/// One integration.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Integration {
    /// Its identifier.
    #[n(0)]
    pub id: Id,
    /// The application whose events it delivers.
    #[n(1)]
    pub application_id: Id,
    /// Its name, which no other integration of the application has.
    #[n(2)]
    pub name: String,
    /// The JSON of its `integration::target::Target`.
    #[n(3)]
    pub target: Sealed,
    /// Whether a global administrator has named the target, which may then be a private address.
    #[n(4)]
    pub is_trusted: bool,
    /// Whether events wait in the log.
    #[n(5)]
    pub is_paused: bool,
    /// When its settings were last changed.
    #[n(6)]
    pub updated_at: WallTime,
    /// How far it has come. [`crate::Command::PutIntegration`] ignores this.
    #[n(7)]
    pub progress: Progress,
    /// What it has set aside. That command ignores this, too.
    #[n(8)]
    pub set_aside: Option<Box<SetAside>>,
    /// Which stored uplinks it decodes anew. That command ignores this, too.
    #[n(9)]
    pub redecode: Option<Box<Redecode>>,
    /// The site whose nodes deliver to it also without a quorum.
    #[n(10)]
    pub site: Option<crate::SiteName>,
}

/// How far an integration has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Progress {
    /// The fencing token. It rises with each new owner, and when an operator moves the position.
    #[n(0)]
    pub fence: u64,
    /// The node that delivers.
    #[n(1)]
    pub owner: Option<NodeId>,
    /// The first event of the log that is not done.
    #[n(2)]
    pub next: u64,
    /// The time of that event, if it waits for the target.
    #[n(3)]
    pub waiting_since: Option<WallTime>,
    /// Number of events that the target has taken.
    #[n(4)]
    pub delivered: u64,
    /// Number of events that were skipped.
    #[n(5)]
    pub skipped: u64,
    /// Number of its application's events that the log dropped unread. Before
    /// [`Feature::SparedEvents`] the owner counts them, with those of other applications.
    #[n(6)]
    pub lost: u64,
    /// Why the last try has failed; empty if it has not.
    #[n(7)]
    pub error: String,
    /// The latest skipped events with their reasons, oldest first.
    #[n(8)]
    pub latest_skipped: Vec<(u64, String)>,
    /// A replay leaves out the events below this number that are older than this time.
    #[n(9)]
    pub replay: Option<(u64, WallTime)>,
}

impl Progress {
    /// Returns [`Self::replay`] while events of it wait.
    pub fn unfinished_replay(&self) -> Option<(u64, WallTime)> {
        self.replay.filter(|(end, _)| *end > self.next)
    }

    /// Counts an event as skipped.
    pub fn skip(&mut self, sequence: u64, why: String) {
        self.skipped += 1;
        if self.latest_skipped.len() >= SKIPPED_KEPT {
            self.latest_skipped.remove(0);
        }
        self.latest_skipped.push((sequence, why));
    }
}

/// A change of an integration's position or owner.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum DeliveryStep {
    /// A node becomes the owner with this fencing token, if it is the next one.
    #[n(0)]
    Claim(#[n(0)] NodeId, #[n(1)] u64),
    /// The owner tells how far it has come.
    #[n(1)]
    Record(#[n(0)] Box<Progress>),
    /// Deliver the events from this time on again.
    #[n(2)]
    Replay(#[n(0)] WallTime),
    /// Give up on this event, which is the next one.
    #[n(3)]
    Skip(#[n(0)] u64),
    /// The owner tells how far it has come, and what it has set aside or delivered after all.
    #[n(4)]
    RecordWith(#[n(0)] Box<Progress>, #[n(1)] Changes),
    /// Send this event of those that are set aside again, or all of them.
    #[n(5)]
    Resend(#[n(0)] Option<u64>),
    /// Give up on this event of those that are set aside, or on all of them.
    #[n(6)]
    Discard(#[n(0)] Option<u64>),
    /// Deliver these uplinks from this time on again, with what their codec makes of them now.
    #[n(7)]
    Redecode(#[n(0)] CodecSubject, #[n(1)] WallTime),
}

impl State {
    /// Finds an integration.
    pub fn integration(&self, id: Id) -> Option<&Integration> {
        self.integrations.get(&id).map(AsRef::as_ref)
    }

    /// Returns all integrations.
    pub fn integrations(&self) -> impl Iterator<Item = &Integration> {
        self.integrations.values().map(AsRef::as_ref)
    }

    /// Returns the integrations of one application.
    pub fn integrations_of(&self, application: Id) -> impl Iterator<Item = &Integration> {
        let (first, last) = ((application, Id([0; 16])), (application, Id([u8::MAX; 16])));
        self.index.integrations_of.range(first..=last).filter_map(|(_, id)| self.integration(*id))
    }

    /// Returns the number of dropped events, from this one on, that [`Progress::lost`] lacks.
    pub const fn events_dropped_from(&self, sequence: u64) -> u64 {
        if self.supports(Feature::SparedEvents) {
            return 0;
        }
        self.first_event().saturating_sub(sequence)
    }

    /// Returns whether an awaited event has used up half of the age or the room that the log gives
    /// it, and may not be spared.
    pub fn will_drop_event(&self, sequence: u64) -> bool {
        let is_safe = self.supports(Feature::SparedEvents) && self.spared_bytes_max().is_none();
        !is_safe && self.events.is_half_gone(sequence, self.clocks())
    }

    pub(crate) fn put_integration(&mut self, put: &Put<Integration>) -> ApplyResult {
        let Put { must_exist, value } = put;
        let old = self.integration(value.id);
        check_put(*must_exist, old.is_some(), || format!("integration {}", value.id))?;
        let Some(tenant) = self.tenant_of(value.application_id) else {
            return Err(Refusal::NotFound(format!("application {}", value.application_id)));
        };
        if old.is_none() {
            self.check_integration_quota(tenant)?;
        }
        let siblings = self.integrations_of(value.application_id);
        let siblings: Vec<_> = siblings.filter(|one| one.id != value.id).collect();
        if siblings.iter().any(|one| one.name == value.name) {
            return Err(Refusal::AlreadyExists(format!("an integration named {}", value.name)));
        }
        let is_by_tenant = self.supports(Feature::SparedEvents);
        let counts = |one: &&Integration| {
            !is_by_tenant || self.tenant_of(one.application_id) == Some(tenant)
        };
        let is_full =
            old.is_none() && self.integrations().filter(counts).count() >= INTEGRATIONS_MAX;
        if is_full || siblings.len() >= OF_APPLICATION_MAX {
            let whole = if is_by_tenant { "tenant" } else { "cluster" };
            return Err(Refusal::LimitReached(format!(
                "an application has up to {OF_APPLICATION_MAX} integrations, and a {whole} \
                 {INTEGRATIONS_MAX}"
            )));
        }
        let new = || Progress { next: self.next_event(), ..Progress::default() };
        let mut progress = old.map_or_else(new, |old| old.progress.clone());
        if old.is_some_and(|old| old.is_paused == value.is_paused) {
            progress.error.clear();
        }
        let updated_at = self.next_updated_at(old.map(|old| old.updated_at));
        let set_aside = old.and_then(|old| old.set_aside.clone());
        let redecode = old.and_then(|old| old.redecode.clone());
        let value = Integration { updated_at, progress, set_aside, redecode, ..value.clone() };
        self.remove_integration(value.id);
        self.index.integrations_of.insert((value.application_id, value.id));
        self.integrations.insert(value.id, Arc::new(value));
        Ok(Reply::Done)
    }

    pub(crate) fn delete_integration(&mut self, id: Id) -> ApplyResult {
        self.remove_integration(id).map(|()| Reply::Done).ok_or_else(|| not_found(id))
    }

    pub(crate) fn remove_integrations_of(&mut self, application: Id) {
        for id in self.integrations_of(application).map(|one| one.id).collect::<Vec<_>>() {
            self.remove_integration(id);
        }
    }

    fn remove_integration(&mut self, id: Id) -> Option<()> {
        let removed = self.integrations.remove(&id)?;
        self.index.integrations_of.remove(&(removed.application_id, id)).map(drop)
    }

    pub(crate) fn step_delivery(
        &mut self,
        id: Id,
        step: &DeliveryStep,
        applied: &mut Applied,
    ) -> ApplyResult {
        let mut one = self.integration(id).ok_or_else(|| not_found(id))?.clone();
        let progress = &mut one.progress;
        let Progress { fence, next, lost, .. } = *progress;
        let follows = |new: &Progress| new.fence == fence && new.next >= next;
        match step {
            DeliveryStep::Claim(node, fence) if *fence == progress.fence + 1 => {
                (progress.owner, progress.fence) = (Some(*node), *fence);
            }
            DeliveryStep::Record(new) if follows(new) => progress.clone_from(new),
            DeliveryStep::RecordWith(new, changes) if follows(new) => {
                progress.clone_from(new);
                one.set_aside.get_or_insert_default().apply(changes);
            }
            DeliveryStep::Resend(which) => set_aside_of(&mut one.set_aside)?.request(*which)?,
            DeliveryStep::Discard(which) => set_aside_of(&mut one.set_aside)?.discard(*which)?,
            DeliveryStep::Replay(since) => {
                one.redecode.iter_mut().for_each(|redecode| redecode.is_only = false);
                if let Some(list) = &mut one.set_aside {
                    list.unlisted_since.take_if(|oldest| *since <= *oldest);
                }
                self.go_back(progress, *since);
            }
            DeliveryStep::Redecode(subject, since) => {
                let (earlier, until) = (one.redecode.as_deref(), self.next_event());
                let redecode = Redecode::after(earlier, progress, (*subject, *since, until))?;
                one.redecode = Some(Box::new(redecode));
                self.go_back(progress, *since);
            }
            DeliveryStep::Skip(sequence) if *sequence == progress.next => {
                let why = format!("skipped on request: {}", core::mem::take(&mut progress.error));
                progress.skip(*sequence, why);
                (progress.next, progress.waiting_since) = (sequence + 1, None);
                self.end_claim(progress);
            }
            DeliveryStep::Claim(..)
            | DeliveryStep::Record(_)
            | DeliveryStep::RecordWith(..)
            | DeliveryStep::Skip(_) => {
                return Err(Refusal::InUse("the integration has moved on meanwhile".into()));
            }
        }
        if self.supports(Feature::SparedEvents) {
            one.progress.lost = lost;
        } else if let Some(list) = &mut one.set_aside {
            list.expire(0..self.first_event());
        }
        if one.progress.lost > lost {
            let (integration, events) = (one.name.clone(), one.progress.lost - lost);
            applied.dropped.push(Dropped::Unread { integration, events });
        }
        self.integrations.insert(id, Arc::new(one));
        Ok(Reply::Done)
    }

    fn go_back(&self, progress: &mut Progress, since: WallTime) {
        // An unfinished replay keeps what it has not delivered yet.
        progress.replay = Some(match progress.unfinished_replay() {
            Some((end, before)) => (end, before.min(since)),
            None => (progress.next, since),
        });
        progress.next = progress.next.min(self.events.first_since(since));
        // They were those of another event, which a skip must not mistake for this one.
        (progress.error, progress.waiting_since) = (String::new(), None);
        self.end_claim(progress);
    }

    /// Makes the owner begin anew at the stored position. It stays, for it may be the only node
    /// that reaches the target.
    fn end_claim(&self, progress: &mut Progress) {
        progress.fence += 1;
        progress.owner.take_if(|_| self.is_under(OldRule::OwnerEndsWithClaim));
    }
}

fn set_aside_of(list: &mut Option<Box<SetAside>>) -> Result<&mut SetAside, Refusal> {
    let list = list.as_deref_mut().filter(|list| !list.is_empty());
    list.ok_or_else(|| Refusal::NotFound("an event that is set aside".into()))
}

fn not_found(id: Id) -> Refusal {
    Refusal::NotFound(format!("integration {id}"))
}
