//! Simulates the disk of one machine. The data on the disk survives a restart of the node. A power
//! cut can destroy any data that has not been fsynced yet.
//!
//! Writes return immediately, because they go to a simulated page cache. [`Disk::flush`] waits
//! until all earlier writes are durable, like a real fsync. Each fsync takes a random time, and
//! some fsyncs take very long on purpose. If all fsyncs were fast, the simulator could not catch a
//! node that responds before its data is durable.
//!
//! Call [`Disk::power_cut`] *before* the node's tasks are killed. If the tasks were killed before
//! the power cut, their destructors could close the database cleanly, which cannot happen in a real
//! power cut.
//!
//! Some disk faults never occur spontaneously and must be injected explicitly. [`Disk::rot`] flips
//! bits in old durable data. [`Disk::misdirect_next_write`] makes the disk store a write at the
//! wrong offset. [`Disk::fill_at_write`] makes the disk run out of space at a chosen write. Each
//! kind of random fault has its own random generator.

mod age;
mod backend;
mod capacity;
mod files;
mod image;

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub use backend::DiskFile;
pub use image::{Image, SECTOR_LEN, Tally};

use openraft_rt::{Oneshot as _, OneshotSender as _};

use crate::clocks::virtual_now;
use crate::rng::{Rng, Seed};
use crate::runtime::{Once, OnceReceiver, OnceSender, locked, sleep_virtual_until};
use capacity::Capacity;
use files::Inode;
use image::Storage;

/// A callback that receives the data of every write to a disk. The callback must not call any
/// method of the `Disk`.
pub type Tap = Box<dyn FnMut(&[u8]) + Send>;

/// The callback that observes the writes to a disk, if any. Closures do not implement `Debug`, so
/// the callback is wrapped in this type, which does.
#[derive(Default)]
struct Tapped(Option<Tap>);

impl fmt::Debug for Tapped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "tapped" } else { "not tapped" })
    }
}

/// How long the fsyncs of a simulated disk take.
#[derive(Clone, Debug, PartialEq)]
pub struct Speed {
    /// Shortest and longest time of a normal fsync.
    pub usual: Range<Duration>,
    /// Fraction of fsyncs that are slow, from 0 to 1.
    pub slow_share: f64,
    /// Shortest and longest time of a slow fsync.
    pub slow: Range<Duration>,
    /// Fraction of fsyncs that stall because the disk is busy with other work, from 0 to 1.
    pub stall_share: f64,
    /// Shortest and longest duration of an fsync that stalls on a busy disk.
    pub stall: Range<Duration>,
}

impl Default for Speed {
    /// The default values describe a slow SD card.
    fn default() -> Self {
        let ms = Duration::from_millis;
        Self {
            usual: ms(1)..ms(6),
            slow_share: 0.08,
            slow: ms(10)..ms(60),
            stall_share: 0.01,
            stall: ms(100)..ms(900),
        }
    }
}

impl Speed {
    /// Chooses at random how long one fsync takes. Each call consumes the same number of random
    /// values.
    fn draw(&self, rng: &mut Rng) -> Duration {
        let (slow, stall) = (rng.chance(self.slow_share), rng.chance(self.stall_share));
        let times = [&self.usual, &self.slow, &self.stall].map(|range| rng.between(range));
        times[if stall { 2 } else { usize::from(slow) }]
    }
}

/// A power cut that is scheduled to occur at a chosen write.
#[derive(Debug)]
struct PlannedCut {
    /// Countdown of writes: the simulator cuts the power when a write brings this number to 0.
    writes: u64,
    sprung: OnceSender<()>,
}

#[derive(Debug)]
struct State {
    storage: Storage,
    /// A counter that is used to detect stale file handles. The counter is incremented whenever the
    /// process dies, the machine crashes or the disk is replaced. Each increment invalidates all
    /// open file handles.
    boot: u64,
    speed: Speed,
    /// Multiplier for the fsync durations that are configured in [`Speed`].
    slow: u32,
    /// Number of requested fsyncs that [`Disk::enqueue`] has not put into the disk's queue yet.
    unpaid: u32,
    busy_until: Duration,
    /// The fsyncs in progress. Each entry holds the simulated time at which an fsync completes, and
    /// a sequence number. The fsync makes all changes up to that sequence number durable.
    in_progress: VecDeque<(Duration, u64)>,
    capacity: Capacity,
    fail_sync: bool,
    trap: Option<PlannedCut>,
    tap: Tapped,
    /// Separate random number generators for fsync durations, power cuts, bit rot and misdirected
    /// writes.
    times: Rng,
    cuts: Rng,
    rot: Rng,
    strays: Rng,
}

impl State {
    /// Checks whether the disk has space for a write that makes a file `len` bytes long.
    fn check_space(&mut self, file: Inode, len: u64) -> io::Result<()> {
        let grown = len.saturating_sub(self.storage.len(file));
        let answer = self.capacity.check(grown, || self.storage.used());
        self.storage.tally.refused += u64::from(answer.is_err());
        answer
    }

    fn sync(&mut self, file: Inode) -> io::Result<()> {
        if std::mem::take(&mut self.fail_sync) {
            self.storage.orphan(file, virtual_now(), &mut self.cuts);
            return Err(io::Error::other("simulated disk: input/output error"));
        }
        self.unpaid += 1;
        self.storage.sync(file);
        Ok(())
    }

    /// Marks each queued fsync as complete if its completion time has been reached, even if no task
    /// is waiting for the result.
    fn settle(&mut self, now: Duration) {
        while let Some(&(done_at, mark)) = self.in_progress.front()
            && done_at <= now
        {
            self.in_progress.pop_front();
            self.storage.settle(mark, done_at);
        }
    }

    /// Counts a write, and cuts the power if a power cut is scheduled for this write.
    fn written(&mut self) {
        let Some(trap) = &mut self.trap else { return };
        trap.writes -= 1;
        if trap.writes == 0
            && let Some(trap) = self.trap.take()
        {
            self.lose_power();
            // The receiver might already have been dropped, so ignore a send error.
            let _ = trap.sprung.send(());
        }
    }

    fn lose_power(&mut self) {
        let now = virtual_now();
        self.settle(now);
        self.forget_users();
        self.storage.power_cut(now, &mut self.cuts);
    }

    fn forget_faults(&mut self) {
        self.fail_sync = false;
        self.capacity.empty();
    }

    /// Invalidates all open files, because the machine has crashed or its disk was replaced.
    fn forget_users(&mut self) {
        self.boot += 1;
        self.unpaid = 0;
        self.busy_until = Duration::ZERO;
        self.in_progress.clear();
    }
}

/// A handle to the disk of one simulated machine. All clones refer to the same disk.
#[derive(Clone, Debug)]
pub struct Disk(Arc<Mutex<State>>);

/// An fsync that waits in the disk's queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Flush {
    boot: u64,
    /// The virtual time at which the fsync is complete.
    pub done_at: Duration,
}

impl Disk {
    /// Creates an empty disk. The disk's random number generators are seeded from `seed` and the
    /// machine's name, so each machine's disk behaves differently.
    pub fn new(seed: Seed, machine: &str, speed: Speed) -> Self {
        Self(Arc::new(Mutex::new(State {
            storage: Storage::default(),
            boot: 0,
            speed,
            slow: 1,
            unpaid: 0,
            busy_until: Duration::ZERO,
            in_progress: VecDeque::new(),
            capacity: Capacity::default(),
            fail_sync: false,
            trap: None,
            tap: Tapped::default(),
            times: seed.stream(&format!("disk times {machine}")),
            cuts: seed.stream(&format!("disk cuts {machine}")),
            rot: seed.stream(&format!("disk rot {machine}")),
            strays: seed.stream(&format!("disk strays {machine}")),
        })))
    }

    /// Returns whether the disk has a file with this name.
    pub fn exists(&self, name: &str) -> bool {
        locked(&self.0).storage.find(name).is_some()
    }

    /// Opens a file. Errors: `NotFound` if no file has this name.
    pub fn open(&self, name: &str) -> io::Result<DiskFile> {
        let state = locked(&self.0);
        let file = state.storage.find(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(DiskFile { disk: self.clone(), boot: state.boot, file })
    }

    /// Creates and opens an empty file. If a file with this name exists, the new file replaces it.
    pub fn create(&self, name: &str) -> DiskFile {
        let mut state = locked(&self.0);
        let file = state.storage.create(name);
        DiskFile { disk: self.clone(), boot: state.boot, file }
    }

    /// Renames a file and requests an fsync of the folder. The new name is durable after the next
    /// call of [`Self::flush`].
    pub fn rename(&self, from: &str, to: &str) {
        let mut state = locked(&self.0);
        state.storage.rename(from, to);
        state.storage.sync_folder();
        state.unpaid += 1;
    }

    /// Unlinks a file. The file can reappear if the power is cut before the next fsync of the
    /// folder.
    pub fn remove(&self, name: &str) {
        locked(&self.0).storage.remove(name);
    }

    /// Returns the whole content of a file; `None` if no file has this name.
    pub fn read_file(&self, name: &str) -> Option<Vec<u8>> {
        let mut state = locked(&self.0);
        let file = state.storage.find(name)?;
        state.storage.read(file, 0, None).map(<[u8]>::to_vec)
    }

    /// Writes a whole file under a temporary name, requests an fsync of the file, and then renames
    /// the file to `name`.
    ///
    /// The file is durable after the next call of [`Self::flush`]. Errors: `StorageFull`, or the
    /// error of a failed fsync.
    pub fn write_file(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let temporary = format!("{name}.new");
        let file = self.create(&temporary);
        file.put(0, bytes)?;
        file.sync()?;
        self.rename(&temporary, name);
        Ok(())
    }

    /// Schedules the fsyncs that have been requested so far, giving each a random duration. Returns
    /// a handle that the caller can use to wait for all scheduled fsyncs to complete.
    pub fn enqueue(&self) -> Flush {
        let now = virtual_now();
        let mut state = locked(&self.0);
        let state = &mut *state;
        state.settle(now);
        state.busy_until = state.busy_until.max(now);
        for _ in 0..std::mem::take(&mut state.unpaid) {
            let takes = state.speed.draw(&mut state.times).saturating_mul(state.slow);
            state.busy_until = state.busy_until.saturating_add(takes);
        }
        let fsync = (state.busy_until, state.storage.mark());
        if state.in_progress.back() != Some(&fsync) {
            state.in_progress.push_back(fsync);
        }
        Flush { boot: state.boot, done_at: state.busy_until }
    }

    /// Waits until an fsync is complete. All changes that the fsync covers are then durable.
    ///
    /// Errors: `NotConnected` if the machine crashed during the wait.
    pub async fn finish(&self, flush: Flush) -> io::Result<()> {
        if virtual_now() < flush.done_at {
            sleep_virtual_until(flush.done_at).await;
        }
        let mut state = locked(&self.0);
        if state.boot != flush.boot {
            return Err(io::ErrorKind::NotConnected.into());
        }
        state.settle(virtual_now());
        Ok(())
    }

    /// Waits until all requested fsyncs are complete. Each completed fsync has made the changes
    /// that preceded it durable.
    ///
    /// Errors: the same as for [`Self::finish`].
    pub async fn flush(&self) -> io::Result<()> {
        self.finish(self.enqueue()).await
    }

    /// Cuts the power of the machine. The simulator decides at random whether unsynced data
    /// survives completely, partly or not at all. Call this function before the node's tasks are
    /// killed.
    ///
    /// An fsync takes effect as soon as its simulated duration has elapsed. The fsynced data is
    /// then safe from a power cut. The data is safe even if the task that awaits the fsync has not
    /// woken up yet.
    pub fn power_cut(&self) {
        locked(&self.0).lose_power();
    }

    /// Schedules a power cut for the `n`-th write, where 1 is the next write. A change of a file's
    /// length also counts as a write. After the power cut, every disk access by the node fails. The
    /// returned channel signals the simulated power cut. The caller must then kill the node's
    /// tasks. Calling this function again replaces the scheduled power cut.
    pub fn cut_at_write(&self, n: u64) -> OnceReceiver<()> {
        let (sprung, receiver) = Once::channel();
        locked(&self.0).trap = Some(PlannedCut { writes: n.max(1), sprung });
        receiver
    }

    /// Cancels the power cut that was scheduled with [`Self::cut_at_write`].
    pub fn disarm(&self) {
        locked(&self.0).trap = None;
    }

    /// Returns how many times in total the process has died, the machine has crashed or the disk
    /// has been replaced.
    pub fn deaths(&self) -> u64 {
        locked(&self.0).boot
    }

    /// Closes all open files, because the process was killed. No written data is lost, because the
    /// simulated kernel still runs.
    pub fn process_died(&self) {
        locked(&self.0).boot += 1;
    }

    /// Returns a copy of the durable data. The copy does not include changes that have not been
    /// fsynced yet. The copy includes any corruption caused by simulated bit rot. The returned
    /// image does not record which bits were corrupted. `scrub` needs that information, so it
    /// cannot repair bit rot on a disk that was restored from an image.
    pub fn image(&self) -> Image {
        let mut state = locked(&self.0);
        state.settle(virtual_now());
        state.storage.image()
    }

    /// Replaces the entire contents of the disk with an image taken from this disk or from another
    /// disk. Call this function only while the machine is off. This function cancels all scheduled
    /// faults, except a power cut scheduled by [`Self::cut_at_write`].
    pub fn restore(&self, image: &Image) {
        let mut state = locked(&self.0);
        state.forget_users();
        state.forget_faults();
        state.storage.restore(image, virtual_now());
    }

    /// Replaces the entire contents of the disk with copies of the files in an image. Each copy
    /// gets a new inode number, as with the command `cp`. Call this function only while no process
    /// uses the disk. This function cancels all scheduled faults, except a power cut scheduled by
    /// [`Self::cut_at_write`].
    pub fn restore_copies(&self, image: &Image) {
        let mut state = locked(&self.0);
        state.forget_users();
        state.forget_faults();
        state.storage.restore_copies(image, virtual_now());
    }

    /// Replaces this disk with an empty disk that has the same speed, capacity and write callback
    /// ([`Self::set_tap`]). Call this function only while the machine is off. This function cancels
    /// all scheduled faults, except a power cut scheduled by [`Self::cut_at_write`].
    pub fn wipe(&self) {
        let mut state = locked(&self.0);
        state.forget_users();
        state.forget_faults();
        state.storage.wipe();
    }

    /// Makes the next fsync of a file fail. The writes that this fsync failed to make durable can
    /// be lost in a later power cut.
    pub fn fail_next_sync(&self) {
        locked(&self.0).fail_sync = true;
    }

    /// Simulates bit rot: flips up to `bits` random bits in files that have not been unlinked, and
    /// returns the number of flipped bits. Only old sectors are corrupted. A sector is old if its
    /// last write became durable more than `older_than` ago.
    ///
    /// Reads return the corrupted data immediately. On a real machine, the page cache might hide
    /// the corruption for a while, but the simulator assumes the worst case. Writing new data to a
    /// corrupted location removes the corruption there. After corrupted data has been durably
    /// overwritten, a power cut cannot bring the corruption back. [`Self::scrub`] repairs all
    /// flipped bits that have not been overwritten.
    pub fn rot(&self, bits: u32, older_than: Duration) -> u32 {
        let now = virtual_now();
        let mut state = locked(&self.0);
        let state = &mut *state;
        state.settle(now);
        state.storage.rot(bits, older_than, now, &mut state.rot)
    }

    /// Repairs all flipped bits that have not been overwritten, like a scrub of a mirrored disk.
    /// Returns the number of repaired bits.
    pub fn scrub(&self) -> u64 {
        locked(&self.0).storage.scrub()
    }

    /// Injects a misdirected write: the disk will store one write in a wrong, randomly chosen
    /// sector of the same file. The write never reaches its intended sectors, so those sectors keep
    /// their old data. The fault affects the next write that is at least one sector long. If the
    /// file is so small that the data fits nowhere else, the fault is postponed to a later write.
    ///
    /// A misdirected write goes unnoticed at first, because reads are served from the page cache,
    /// where the data is correct. After a power cut, reads return the data that the disk actually
    /// stored. The [`Tally::misdirected`] counter increases only when the misplaced data moves from
    /// the page cache to the disk.
    pub fn misdirect_next_write(&self) {
        let mut state = locked(&self.0);
        let state = &mut *state;
        state.storage.misdirect(&mut state.strays);
    }

    /// Sets the maximum total size of all files in bytes; `None` means unlimited.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        locked(&self.0).capacity.capacity = bytes;
    }

    /// Makes the disk run out of space at the `n`-th write from now on, where 1 is the next write.
    /// The `writes` argument specifies how many consecutive writes fail, starting with the `n`-th.
    /// Extending a file also counts as a write. Only one "disk full" fault can be scheduled at a
    /// time, so each call replaces the previous schedule.
    ///
    /// While the disk is out of space, even overwriting existing data fails. This behaviour models
    /// a copy-on-write file system, where every write needs free space.
    pub fn fill_at_write(&self, n: u64, writes: u32) {
        locked(&self.0).capacity.fill_at(n, writes);
    }

    /// Returns the number of writes attempted since the disk was created. Extending a file also
    /// counts as a write. Rejected writes are included in the count.
    pub fn writes_seen(&self) -> u64 {
        locked(&self.0).capacity.seen
    }

    /// Returns the total size of all files in bytes.
    pub fn used(&self) -> u64 {
        locked(&self.0).storage.used()
    }

    /// Returns the free space in bytes; `None` if the disk is unlimited.
    pub fn free(&self) -> Option<u64> {
        let state = locked(&self.0);
        state.capacity.capacity.map(|capacity| capacity.saturating_sub(state.storage.used()))
    }

    /// Sets how long fsyncs take from now on.
    pub fn set_speed(&self, speed: Speed) {
        locked(&self.0).speed = speed;
    }

    /// Multiplies the fsync durations that are configured in [`Speed`] by `factor`. Fsyncs that are
    /// already queued keep their original completion times.
    pub fn slow_by(&self, factor: u32) {
        locked(&self.0).slow = factor.max(1);
    }

    /// Registers the callback `tap`, which receives the data of every write at the moment the write
    /// is issued.
    pub fn set_tap(&self, tap: Tap) {
        locked(&self.0).tap = Tapped(Some(tap));
    }

    /// Returns the counts of the writes, fsyncs and faults of this disk.
    pub fn tally(&self) -> Tally {
        locked(&self.0).storage.tally
    }
}

#[cfg(test)]
mod fault_tests;
#[cfg(test)]
mod tests;
