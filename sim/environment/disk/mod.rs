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
//!
//! The history's file is apart from the log's files: [`Disk::history`] is the handle to it. Both
//! share the power, the capacity and the speed, but not their fsyncs, faults and random numbers.

mod age;
mod backend;
mod capacity;
mod files;
mod image;
mod volume;

use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub use backend::DiskFile;
pub use image::{SECTOR_LEN, Tally};

use openraft_rt::OneshotSender as _;

use crate::clocks::virtual_now;
use crate::rng::{Rng, Seed};
use crate::runtime::{OnceRx, OnceTx, locked, once, sleep_virtual_until};
use files::Inode;
use volume::Volume;

/// The indexes of a disk's volumes.
const LOG: usize = 0;
const HISTORY: usize = 1;
/// How often a task that waits for a hung disk looks whether it goes on.
const HUNG_LOOKS: Duration = Duration::from_millis(50);

/// The durable content of a simulated disk at some moment.
#[derive(Clone, Debug)]
pub struct Image([image::Image; 2]);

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
    sprung: OnceTx<()>,
}

#[derive(Debug)]
struct State {
    volumes: [Volume; 2],
    /// A counter that is used to detect stale file handles. The counter is incremented whenever the
    /// process dies, the machine crashes or the disk is replaced. Each increment invalidates all
    /// open file handles.
    boot: u64,
    speed: Speed,
    /// Maximum total size of all files in bytes.
    capacity: Option<u64>,
    trap: Option<PlannedCut>,
    /// When a write last cut the power. The task that wrote runs on until it yields.
    cut_at: Option<Duration>,
    tap: Tapped,
}

impl State {
    fn used(&self) -> u64 {
        self.volumes.iter().map(|volume| volume.storage.used()).sum()
    }

    /// Checks whether the disk has space for a write that makes a file `len` bytes long.
    fn check_space(&mut self, (volume, file): (usize, Inode), len: u64) -> io::Result<()> {
        let grown = len.saturating_sub(self.volumes[volume].storage.len(file));
        let is_over = grown > 0 && self.capacity.is_some_and(|most| self.used() + grown > most);
        let volume = &mut self.volumes[volume];
        if volume.full.count_write() || is_over {
            volume.storage.tally.refused += 1;
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    /// Counts a write, and cuts the power if a power cut is scheduled for this write.
    fn written(&mut self) {
        let Some(trap) = &mut self.trap else { return };
        trap.writes -= 1;
        if trap.writes == 0
            && let Some(trap) = self.trap.take()
        {
            self.lose_power();
            self.cut_at = Some(virtual_now());
            // The receiver might already have been dropped, so ignore a send error.
            let _ = trap.sprung.send(());
        }
    }

    fn lose_power(&mut self) {
        self.boot += 1;
        self.volumes.iter_mut().for_each(Volume::lose_power);
    }

    /// Invalidates all open files and cancels the scheduled faults, because the disk is replaced.
    fn replace(&mut self, mut fill: impl FnMut(usize, &mut image::Storage)) {
        self.boot += 1;
        for (index, volume) in self.volumes.iter_mut().enumerate() {
            volume.forget_fsyncs();
            volume.forget_faults();
            fill(index, &mut volume.storage);
        }
    }
}

/// A handle to the disk of one simulated machine. All clones refer to the same disk.
///
/// What concerns files, fsyncs and their faults acts on the log's files, or on the history's file
/// if the handle is from [`Self::history`]. The rest acts on the whole disk.
#[derive(Clone, Debug)]
pub struct Disk {
    state: Arc<Mutex<State>>,
    volume: usize,
}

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
        let state = State {
            volumes: [Volume::new(seed, machine), Volume::new(seed, &format!("{machine} history"))],
            boot: 0,
            speed,
            capacity: None,
            trap: None,
            cut_at: None,
            tap: Tapped::default(),
        };
        Self { state: Arc::new(Mutex::new(state)), volume: LOG }
    }

    /// Returns the handle to the history's file on this disk.
    #[must_use]
    pub fn history(&self) -> Self {
        Self { state: Arc::clone(&self.state), volume: HISTORY }
    }

    /// Returns the name of the database among this handle's files.
    pub const fn database_name(&self) -> &'static str {
        if self.volume == HISTORY { "history.redb" } else { "tern.redb" }
    }

    fn with<T>(&self, f: impl FnOnce(&mut Volume) -> T) -> T {
        f(&mut locked(&self.state).volumes[self.volume])
    }

    /// Returns whether the disk has a file with this name.
    pub fn exists(&self, name: &str) -> bool {
        self.with(|volume| volume.storage.find(name).is_some())
    }

    /// Opens a file. Errors: `NotFound` if no file has this name.
    pub fn open(&self, name: &str) -> io::Result<DiskFile> {
        let state = locked(&self.state);
        let file = state.volumes[self.volume].storage.find(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(DiskFile { disk: self.clone(), boot: state.boot, file })
    }

    /// Creates and opens an empty file. If a file with this name exists, the new file replaces it.
    pub fn create(&self, name: &str) -> DiskFile {
        let mut state = locked(&self.state);
        let file = state.volumes[self.volume].storage.create(name);
        DiskFile { disk: self.clone(), boot: state.boot, file }
    }

    /// Renames a file and requests an fsync of the folder. The new name is durable after the next
    /// call of [`Self::flush`].
    pub fn rename(&self, from: &str, to: &str) {
        self.with(|volume| volume.storage.rename(from, to));
        self.sync_folder();
    }

    /// Requests an fsync of the folder.
    pub fn sync_folder(&self) {
        self.with(|volume| {
            volume.storage.sync_folder();
            volume.unpaid += 1;
        });
    }

    /// Unlinks a file. The file can reappear if the power is cut before the next fsync of the
    /// folder.
    pub fn remove(&self, name: &str) {
        self.with(|volume| volume.storage.remove(name));
    }

    /// Returns the whole content of a file; `None` if no file has this name.
    pub fn read_file(&self, name: &str) -> Option<Vec<u8>> {
        self.with(|volume| {
            let file = volume.storage.find(name)?;
            volume.storage.read(file, 0, None).map(<[u8]>::to_vec)
        })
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
        let state = &mut *locked(&self.state);
        // A machine without power completes no fsync.
        let boot = state.boot - u64::from(state.cut_at == Some(virtual_now()));
        Flush { boot, done_at: state.volumes[self.volume].enqueue(&state.speed) }
    }

    /// Waits until an fsync is complete. All changes that the fsync covers are then durable.
    ///
    /// Errors: `NotConnected` if the machine crashed during the wait.
    pub async fn finish(&self, flush: Flush) -> io::Result<()> {
        if virtual_now() < flush.done_at {
            sleep_virtual_until(flush.done_at).await;
        }
        while self.with(|volume| volume.is_hung) {
            sleep_virtual_until(virtual_now() + HUNG_LOOKS).await;
        }
        let mut state = locked(&self.state);
        if state.boot != flush.boot {
            return Err(io::ErrorKind::NotConnected.into());
        }
        state.volumes[self.volume].settle(virtual_now());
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
        locked(&self.state).lose_power();
    }

    /// Schedules a power cut for the `n`-th write, where 1 is the next write. A change of a file's
    /// length also counts as a write. After the power cut, every disk access by the node fails. The
    /// returned channel signals the simulated power cut. The caller must then kill the node's
    /// tasks. Calling this function again replaces the scheduled power cut.
    pub fn cut_at_write(&self, n: u64) -> OnceRx<()> {
        let (sprung, receiver) = once();
        locked(&self.state).trap = Some(PlannedCut { writes: n.max(1), sprung });
        receiver
    }

    /// Cancels the power cut that was scheduled with [`Self::cut_at_write`].
    pub fn disarm(&self) {
        locked(&self.state).trap = None;
    }

    /// Returns how many times in total the process has died, the machine has crashed or the disk
    /// has been replaced.
    pub fn deaths(&self) -> u64 {
        locked(&self.state).boot
    }

    /// Closes all open files, because the process was killed. No written data is lost, because the
    /// simulated kernel still runs.
    pub fn process_died(&self) {
        locked(&self.state).boot += 1;
    }

    /// Returns a copy of the durable data. The copy does not include changes that have not been
    /// fsynced yet. The copy includes any corruption caused by simulated bit rot. The returned
    /// image does not record which bits were corrupted. `scrub` needs that information, so it
    /// cannot repair bit rot on a disk that was restored from an image.
    pub fn image(&self) -> Image {
        Image(locked(&self.state).volumes.each_mut().map(|volume| {
            volume.settle(virtual_now());
            volume.storage.image()
        }))
    }

    /// Replaces the entire contents of the disk with an image taken from this disk or from another
    /// disk. Call this function only while the machine is off. This function cancels all scheduled
    /// faults, except a power cut scheduled by [`Self::cut_at_write`].
    pub fn restore(&self, image: &Image) {
        locked(&self.state).replace(|at, storage| storage.restore(&image.0[at], virtual_now()));
    }

    /// Replaces the entire contents of the disk with copies of the files in an image. Each copy
    /// gets a new inode number, as with the command `cp`. Call this function only while no process
    /// uses the disk. This function cancels all scheduled faults, except a power cut scheduled by
    /// [`Self::cut_at_write`].
    pub fn restore_copies(&self, image: &Image) {
        let now = virtual_now();
        locked(&self.state).replace(|at, storage| storage.restore_copies(&image.0[at], now));
    }

    /// Replaces this disk with an empty disk that has the same speed, capacity and write callback
    /// ([`Self::set_tap`]). Call this function only while the machine is off. This function cancels
    /// all scheduled faults, except a power cut scheduled by [`Self::cut_at_write`].
    pub fn wipe(&self) {
        locked(&self.state).replace(|_, storage| storage.wipe());
    }

    /// Makes the next fsync of a file fail. The writes that this fsync failed to make durable can
    /// be lost in a later power cut.
    pub fn fail_next_sync(&self) {
        self.with(|volume| volume.fail_sync = true);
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
        self.with(|volume| {
            volume.settle(now);
            volume.storage.rot(bits, older_than, now, &mut volume.rot)
        })
    }

    /// Repairs all flipped bits that have not been overwritten, like a scrub of a mirrored disk.
    /// Returns the number of repaired bits.
    pub fn scrub(&self) -> u64 {
        self.with(|volume| volume.storage.scrub())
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
        self.with(|volume| volume.storage.misdirect(&mut volume.strays));
    }

    /// Sets the maximum total size of all files in bytes; `None` means unlimited.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        locked(&self.state).capacity = bytes;
    }

    /// Makes the disk run out of space at the `n`-th write from now on, where 1 is the next write.
    /// The `writes` argument specifies how many consecutive writes fail, starting with the `n`-th.
    /// Extending a file also counts as a write. Only one "disk full" fault can be scheduled at a
    /// time, so each call replaces the previous schedule.
    ///
    /// While the disk is out of space, even overwriting existing data fails. This behaviour models
    /// a copy-on-write file system, where every write needs free space.
    pub fn fill_at_write(&self, n: u64, writes: u32) {
        self.with(|volume| volume.full.fill_at(n, writes));
    }

    /// Returns the number of writes attempted since the disk was created. Extending a file also
    /// counts as a write. Rejected writes are included in the count.
    pub fn writes_seen(&self) -> u64 {
        self.with(|volume| volume.full.seen)
    }

    /// Returns the total size of all files in bytes.
    pub fn used(&self) -> u64 {
        locked(&self.state).used()
    }

    /// Returns the free space in bytes; `None` if the disk is unlimited.
    pub fn free(&self) -> Option<u64> {
        let state = locked(&self.state);
        state.capacity.map(|capacity| capacity.saturating_sub(state.used()))
    }

    /// Sets how long fsyncs take from now on.
    pub fn set_speed(&self, speed: Speed) {
        locked(&self.state).speed = speed;
    }

    /// Multiplies the fsync durations that are configured in [`Speed`] by `factor`. Fsyncs that are
    /// already queued keep their original completion times.
    pub fn slow_by(&self, factor: u32) {
        self.with(|volume| volume.slow = factor.max(1));
    }

    /// Lets no fsync of the whole disk end, or lets them go on.
    pub fn hang(&self, is_hung: bool) {
        for volume in &mut locked(&self.state).volumes {
            volume.settle(virtual_now());
            volume.is_hung = is_hung;
        }
    }

    /// Registers the callback `tap`, which receives the data of every write at the moment the write
    /// is issued.
    pub fn set_tap(&self, tap: Tap) {
        locked(&self.state).tap = Tapped(Some(tap));
    }

    /// Returns the counts of the writes, fsyncs and faults of this disk.
    pub fn tally(&self) -> Tally {
        self.with(|volume| volume.storage.tally)
    }
}

#[cfg(test)]
mod fault_tests;
#[cfg(test)]
mod tests;
