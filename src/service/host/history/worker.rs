//! The loop of the history's task. Each turn takes all that waits: first the layout, then events
//! and what the node has seen, and last messages and calls, so that a read finds what came before.
//!
//! With little room left the file stops growing. Only frames then make room for new rows.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use clock::{Duration, Instant, Now};
use eventual_store::Counts;
use futures_util::future::select;
use history::field;

use crate::env::world::HistoryStep;
use crate::history::environment::Environment;
use crate::history::files::Files;
use crate::history::mailbox::{
    Basis, EVENTS_MAX, Gone, LiveEvent, LogPosition, Mail, Mailbox, Observation,
};
use crate::history::member::Member;
use crate::history::settings::Settings;
use crate::storage::HistoryMedium;

/// Time between two looks at the disk, and between two reports of the status.
const TICK: Duration = Duration::from_secs(1);
/// Time between two samples of the node's load, memory and disk.
const SAMPLE_EVERY: Duration = Duration::from_secs(15);
/// Time between two log lines about what was dropped.
const WARN_EVERY: Duration = Duration::from_secs(60);
/// How many stamps of the Lamport clock lie between two entries of the log, as a power of 2.
const STAMPS_PER_ENTRY_BITS: u32 = 20;

pub(crate) struct Worker {
    environment: Box<dyn Environment>,
    raft_id: u64,
    free_bytes_min: u64,
    files: Files,
    /// `None` until the cluster has a history, and while a damaged file is replaced.
    member: Option<Member>,
    basis: Option<Basis>,
    position: LogPosition,
    /// The events below this one were taken by an earlier store.
    taken_below: u64,
    events: VecDeque<LiveEvent>,
    gone: Gone,
    tick_at: Instant,
    sample_at: Instant,
    /// When the next line about drops may be logged, and their number at the last one.
    warned: (Instant, u64),
    // Last, so that the file is closed before anybody hears of the end.
    mailbox: Ending,
}

/// Ends the mailbox however the task ends, so that no caller waits for ever.
struct Ending(Arc<Mailbox>);

impl Drop for Ending {
    fn drop(&mut self) {
        self.0.end();
    }
}

impl Worker {
    pub(crate) fn new(
        environment: Box<dyn Environment>,
        medium: Option<Arc<dyn HistoryMedium>>,
        (raft_id, settings): (u64, Settings),
        mailbox: Arc<Mailbox>,
    ) -> Self {
        Self {
            environment,
            raft_id,
            free_bytes_min: settings.free_bytes_min,
            files: Files::new(medium, raft_id, settings.tables),
            member: None,
            basis: None,
            position: LogPosition::default(),
            taken_below: 0,
            events: VecDeque::new(),
            gone: Gone::default(),
            tick_at: Instant::ZERO,
            sample_at: Instant::ZERO,
            warned: (Instant::ZERO, 0),
            mailbox: Ending(mailbox),
        }
    }

    pub(crate) async fn run(mut self) {
        while self.turn().await {
            let opens = self.basis.as_ref().map(|_| self.files.open_at);
            let due = self.member.as_ref().map_or(opens, Member::poll_timeout);
            let at = due.map_or(self.tick_at, |due| due.min(self.tick_at));
            let (mail, timer) = (pin!(self.mailbox.0.due()), self.environment.sleep_until(at));
            select(mail, timer).await;
        }
    }

    /// Returns false if it was the last turn.
    pub(crate) async fn turn(&mut self) -> bool {
        let mut mail = self.mailbox.0.take();
        let is_stopping = mail.is_stopping;
        self.follow_log(&mut mail);
        mail.observations.extend(self.sample().await);
        self.serve(mail);
        let now = self.now();
        if let Some(member) = self.member.as_mut().filter(|_| is_stopping) {
            member.store.flush_now(now);
        }
        self.sync().await;
        if is_stopping {
            self.report_transfers();
        } else if self.tick_at <= now.instant {
            self.tick_at = now.instant + TICK;
            self.watch_disk();
            self.publish();
        }
        !is_stopping
    }

    /// Returns the time, with the earlier of this node's clock and the replicated time. Both must
    /// be ahead for rows to age too soon.
    fn now(&self) -> Now {
        let Now { instant, wall } = self.environment.now();
        let elapsed = instant.since(Instant::ZERO);
        let replicated = self.position.time_at_zero.map(|zero| zero.saturating_add(elapsed));
        Now { instant, wall: replicated.map_or(wall, |replicated| replicated.min(wall)) }
    }

    /// Takes the basis and the events, and opens the store if it is time to.
    fn follow_log(&mut self, mail: &mut Mail) {
        let was_current = self.position.time_at_zero.is_some();
        let live_from = mail.position.live_from.max(self.taken_below);
        self.position = LogPosition { live_from, ..mail.position };
        self.events.append(&mut mail.events);
        self.events.drain(..self.events.len().saturating_sub(EVENTS_MAX));
        self.gone.is_unknown |= mail.gone.is_unknown;
        mail.gone.owners.iter().for_each(|owner| self.gone.add(*owner));
        let mut raises_clock = !was_current && self.position.time_at_zero.is_some();
        if let Some(basis) = mail.basis.take() {
            let now = self.now();
            raises_clock |= self.member.as_mut().is_some_and(|it| it.handle_basis(now, &basis));
            self.basis = Some(basis);
        }
        if self.member.is_none() && !mail.is_stopping {
            raises_clock = self.open();
        }
        let now = self.now();
        let Some((member, basis)) = self.member.as_mut().zip(self.basis.as_ref()) else { return };
        // The clock stays above its past although the file was lost.
        if raises_clock {
            member.store.resume_clock(self.position.applied << STAMPS_PER_ENTRY_BITS);
        }
        member.sweep(now, core::mem::take(&mut self.gone));
        let log = (&self.position, &basis.registry);
        member.record_events(now, &mut self.events, log, &*self.environment);
    }

    /// Returns whether the store is open now.
    fn open(&mut self) -> bool {
        let now = self.now();
        let Some(basis) = self.basis.as_ref().filter(|_| self.files.open_at <= now.instant) else {
            return false;
        };
        self.tick_at = now.instant;
        let free = self.environment.free_bytes();
        let room = free.map_or(u64::MAX, |free| free.saturating_sub(self.free_bytes_min));
        let Some(store) = self.files.open(now, basis, self.environment.incarnation(), room) else {
            return false;
        };
        let is_on_disk = !self.files.is_in_memory();
        self.environment.stepped(HistoryStep::Opened { member: self.raft_id, is_on_disk });
        self.member = Some(Member::new(now.instant, store, &self.files.tables(), basis));
        true
    }

    /// Measures what the node cannot know about itself, if that is due.
    async fn sample(&mut self) -> Option<Observation> {
        let now = self.now();
        if self.member.is_none() || now.instant < self.sample_at {
            return None;
        }
        self.sample_at = now.instant + SAMPLE_EVERY;
        let (load_percent, memory_bytes) = self.environment.usage().await;
        let (mut counts, free_bytes) = (Counts::default(), self.environment.free_bytes());
        let shifted = |bytes: Option<u64>, bits: u32| i64::try_from(bytes? >> bits).ok();
        field::LOAD_PERMILLE.add(&mut counts, Some(10 * load_percent));
        field::MEMORY_KIB.add(&mut counts, shifted(memory_bytes, 10));
        field::DISK_FREE_MIB.add(&mut counts, shifted(free_bytes, 20));
        Some(Observation::Counts(self.basis.as_ref()?.node, now.wall, counts))
    }

    /// Passes on the rest of the mail. Without a store it is dropped, and calls fail.
    fn serve(&mut self, mail: Mail) {
        let Mail { links, observations, messages, calls, .. } = mail;
        let (mut inputs, mut unread) = (observations.len() as u64, messages.len() as u64);
        if let Some(mut member) = self.member.take() {
            let (environment, now) = (&*self.environment, self.now());
            member.store.set_restoring(self.mailbox.0.is_restoring.load(Ordering::Relaxed));
            member.handle_links(now, links);
            let lost = observations.iter().filter(|one| !member.observe(now, one, environment));
            (inputs, unread) = (lost.count() as u64, 0);
            for (from, bytes) in messages {
                // The store counts what it refuses. A member that joins or leaves causes some.
                if let Err(error) = member.store.handle_message(self.now(), from, &bytes) {
                    tracing::debug!(from, %error, "message of the history refused");
                }
                member.do_effects(environment);
            }
            for call in calls {
                member.handle_call(self.now(), call, environment);
                member.do_effects(environment);
            }
            member.handle_timeout(self.now());
            self.member = Some(member);
        }
        if inputs + unread > 0 {
            self.mailbox.0.update_health(|health| {
                health.inputs_dropped += inputs;
                health.messages_dropped += unread;
            });
        }
    }

    /// Performs all effects, and drops a store that has stopped.
    async fn sync(&mut self) {
        let Some(mut member) = self.member.take() else { return };
        member.do_effects(&*self.environment);
        while member.damage.is_none() && core::mem::take(&mut member.needs_sync) {
            match self.environment.synced().await {
                Ok(()) => member.store.handle_synced(self.now()),
                Err(error) => member.damage = Some(format!("fsync failed: {error}")),
            }
            member.do_effects(&*self.environment);
        }
        if let Some(why) = member.damage.take() {
            self.close(member);
            return self.files.handle_damage(self.environment.now().instant, &why);
        }
        member.confirm_puts();
        self.member = Some(member);
    }

    fn close(&mut self, member: Member) {
        self.taken_below = self.taken_below.max(member.catch_up.next);
        self.tick_at = Instant::ZERO;
        self.mailbox.0.set_status(None);
        drop(member);
    }

    fn watch_disk(&mut self) {
        let Some(free) = self.environment.free_bytes().filter(|_| !self.files.is_in_memory())
        else {
            self.files.forbid_growth(false);
            return;
        };
        let is_short = free < self.free_bytes_min;
        match (self.files.forbid_growth(is_short), is_short) {
            (true, true) => {
                tracing::warn!(free, "little room on the disk: the history stops growing")
            }
            (true, false) => tracing::info!("the history has room to grow again"),
            (false, _) => {}
        }
    }

    fn publish(&mut self) {
        let (mut epoch, mut behind, mut unsent, mut skipped) = (0, None, 0, 0);
        if let Some(member) = &mut self.member {
            self.environment.stepped(HistoryStep::Status(&member.store));
            self.mailbox.0.set_status(Some(member.store.status()));
            let end = self.events.back().map_or(0, |live| live.event.sequence + 1);
            let end = end.max(self.position.live_from);
            behind = member.catch_up.step_at.map(|_| end.saturating_sub(member.catch_up.next));
            epoch = member.store.layout().epoch;
            unsent = core::mem::take(&mut member.unsent);
            skipped = core::mem::take(&mut member.catch_up.skipped);
        }
        let (files, file_bytes) = (&self.files, self.files.disk_bytes());
        self.mailbox.0.update_health(|health| {
            (health.epoch, health.file_bytes) = (epoch, file_bytes);
            (health.is_catching_up, health.events_behind) = (behind.is_some(), behind.unwrap_or(0));
            health.file_error.clone_from(&files.error);
            (health.is_in_memory, health.files_replaced) = (files.is_in_memory(), files.replaced);
            health.messages_dropped += unsent;
            health.events_skipped += skipped;
        });
        let (health, now) = (self.mailbox.0.health(), self.environment.now().instant);
        let (traces_and_counts, events) = (health.inputs_dropped, health.events_skipped);
        if traces_and_counts + events > self.warned.1 && self.warned.0 <= now {
            self.warned = (now + WARN_EVERY, traces_and_counts + events);
            tracing::warn!(traces_and_counts, events, "this node's history lacks some inputs");
        }
    }

    fn report_transfers(&self) {
        let Some(member) = &self.member else { return };
        let transfers = member.store.status().transfers;
        let partitions: usize = transfers.iter().map(|transfer| transfer.unconfirmed).sum();
        if partitions > 0 {
            tracing::info!(partitions, "outstanding transfers of the history wait in the file");
        }
    }
}

#[cfg(test)]
mod tests;
