//! The files of a simulated disk that one writer uses: those of the log, or that of the history.
//!
//! Each volume has its own queue of fsyncs, so an fsync of one neither waits for the other nor
//! makes its writes durable. It also has its own random generators, so what is done to the
//! history's file changes no draw for the log's files.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use super::Speed;
use super::capacity::FullWrites;
use super::files::Inode;
use super::image::Storage;
use crate::clocks::virtual_now;
use crate::rng::{Rng, Seed};

#[derive(Debug)]
pub(super) struct Volume {
    pub(super) storage: Storage,
    /// Multiplier for the fsync durations that are configured in [`Speed`].
    pub(super) slow: u32,
    /// Number of requested fsyncs that [`Self::enqueue`] has not put into the queue yet.
    pub(super) unpaid: u32,
    busy_until: Duration,
    /// The fsyncs in progress. Each entry holds the simulated time at which an fsync completes, and
    /// a sequence number. The fsync makes all changes up to that sequence number durable.
    in_progress: VecDeque<(Duration, u64)>,
    pub(super) full: FullWrites,
    pub(super) fail_sync: bool,
    /// While this is set, no fsync ends.
    pub(super) is_hung: bool,
    /// Separate random number generators for fsync durations, power cuts, bit rot and misdirected
    /// writes.
    times: Rng,
    cuts: Rng,
    pub(super) rot: Rng,
    pub(super) strays: Rng,
}

impl Volume {
    pub(super) fn new(seed: Seed, name: &str) -> Self {
        Self {
            storage: Storage::default(),
            slow: 1,
            unpaid: 0,
            busy_until: Duration::ZERO,
            in_progress: VecDeque::new(),
            full: FullWrites::default(),
            fail_sync: false,
            is_hung: false,
            times: seed.stream(&format!("disk times {name}")),
            cuts: seed.stream(&format!("disk cuts {name}")),
            rot: seed.stream(&format!("disk rot {name}")),
            strays: seed.stream(&format!("disk strays {name}")),
        }
    }

    pub(super) fn sync(&mut self, file: Inode) -> io::Result<()> {
        if std::mem::take(&mut self.fail_sync) {
            self.storage.orphan(file, virtual_now(), &mut self.cuts);
            return Err(io::Error::other("simulated disk: input/output error"));
        }
        self.unpaid += 1;
        self.storage.sync(file);
        Ok(())
    }

    /// Gives each requested fsync a duration. Returns the time at which the last one is complete.
    pub(super) fn enqueue(&mut self, speed: &Speed) -> Duration {
        let now = virtual_now();
        self.settle(now);
        self.busy_until = self.busy_until.max(now);
        for _ in 0..std::mem::take(&mut self.unpaid) {
            let takes = speed.draw(&mut self.times).saturating_mul(self.slow);
            self.busy_until = self.busy_until.saturating_add(takes);
        }
        let fsync = (self.busy_until, self.storage.mark());
        if self.in_progress.back() != Some(&fsync) {
            self.in_progress.push_back(fsync);
        }
        self.busy_until
    }

    /// Marks each queued fsync as complete if its completion time has been reached, even if no task
    /// is waiting for the result.
    pub(super) fn settle(&mut self, now: Duration) {
        while let Some(&(done_at, mark)) = self.in_progress.front()
            && done_at <= now
            && !self.is_hung
        {
            self.in_progress.pop_front();
            self.storage.settle(mark, done_at);
        }
    }

    pub(super) fn lose_power(&mut self) {
        let now = virtual_now();
        self.settle(now);
        self.forget_fsyncs();
        self.storage.power_cut(now, &mut self.cuts);
    }

    pub(super) fn forget_faults(&mut self) {
        self.fail_sync = false;
        self.full.empty();
    }

    pub(super) fn forget_fsyncs(&mut self) {
        self.unpaid = 0;
        self.busy_until = Duration::ZERO;
        self.in_progress.clear();
    }
}
