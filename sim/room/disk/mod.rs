//! Simulates the disk of one machine. The data on the disk survives a restart of the node. A power
//! cut can destroy all data that no fsync has stored yet.
//!
//! Writes return immediately, because they go to a simulated page cache. [`Disk::flush`] waits
//! until all earlier writes are durable, like a real fsync. Each fsync takes a random time, and
//! some fsyncs take very long on purpose. If all fsyncs were fast, the simulator could not find
//! nodes that answer before their data is durable.
//!
//! Call [`Disk::power_cut`] *before* the node's tasks are killed. If the tasks were killed first,
//! their destructors could still write a clean shutdown to the disk.
//!
//! Some disk faults occur only on request. [`Disk::rot`] flips bits in old durable data.
//! [`Disk::misdirect_next_write`] makes the disk store a write at a wrong position.
//! [`Disk::fill_at_write`] makes the disk full at a chosen write. Each kind of random fault has its
//! own random generator.

mod age;
mod backend;
mod platter;
mod room;
mod surface;

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub use backend::DiskFile;
pub use platter::{Image, SECTOR_LEN, Tally};

use openraft_rt::{Oneshot as _, OneshotSender as _};

use crate::clocks::virtual_now;
use crate::dice::{Dice, Seed};
use crate::runtime::{Once, OnceReceiver, OnceSender, held, sleep_virtual_until};
use platter::Platter;
use room::Room;
use surface::Inode;

/// A function that gets the content of each write to a disk. The function must not call the disk.
pub type Tap = Box<dyn FnMut(&[u8]) + Send>;

/// The function that observes the writes to a disk, if any. This wrapper implements `Debug`,
/// because a closure does not.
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
    /// Share of slow fsyncs, 0 to 1.
    pub slow_share: f64,
    /// Shortest and longest time of a slow fsync.
    pub slow: Range<Duration>,
    /// Share of fsyncs that must wait because the disk is busy with other work, 0 to 1.
    pub stall_share: f64,
    /// Shortest and longest time of an fsync that waits for other work of the disk.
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
    /// Chooses at random how long one fsync takes. Each call uses the same number of random values.
    fn draw(&self, dice: &mut Dice) -> Duration {
        let (slow, stall) = (dice.chance(self.slow_share), dice.chance(self.stall_share));
        let times = [&self.usual, &self.slow, &self.stall].map(|range| dice.between(range));
        times[if stall { 2 } else { usize::from(slow) }]
    }
}

/// A planned power cut at a chosen write.
#[derive(Debug)]
struct Trap {
    /// Number of writes until the power cut, including the write that causes the power cut.
    writes: u64,
    sprung: OnceSender<()>,
}

#[derive(Debug)]
struct State {
    platter: Platter,
    /// How often the process or the machine has died, or the disk was replaced. After each death or
    /// replacement, all files must be opened again.
    boot: u64,
    speed: Speed,
    /// Factor by which each fsync takes longer than [`Speed`] says.
    slow: u32,
    /// Number of requested fsyncs that [`Disk::enqueue`] has not put into the disk's queue yet.
    unpaid: u32,
    busy_until: Duration,
    /// The fsyncs that are not complete yet. For each fsync: the virtual time of its end, and the
    /// number of the last journal entry that it covers.
    under_way: VecDeque<(Duration, u64)>,
    room: Room,
    fail_sync: bool,
    trap: Option<Trap>,
    tap: Tapped,
    /// Random generators that decide how long fsyncs take, what a power cut destroys, which bits
    /// flip, and where misdirected writes are stored.
    times: Dice,
    cuts: Dice,
    rot: Dice,
    strays: Dice,
}

impl State {
    /// Checks whether the disk has space for a write that makes a file `len` bytes long.
    fn room_for(&mut self, file: Inode, len: u64) -> io::Result<()> {
        let grown = len.saturating_sub(self.platter.len(file));
        let answer = self.room.ask(grown, || self.platter.used());
        self.platter.tally.refused += u64::from(answer.is_err());
        answer
    }

    fn sync(&mut self, file: Inode) -> io::Result<()> {
        if std::mem::take(&mut self.fail_sync) {
            self.platter.orphan(file, virtual_now(), &mut self.cuts);
            return Err(io::Error::other("simulated disk: input/output error"));
        }
        self.unpaid += 1;
        self.platter.sync(file);
        Ok(())
    }

    /// Completes all fsyncs that are due at `now`, even if no task waits for them.
    fn settle(&mut self, now: Duration) {
        while let Some(&(done_at, mark)) = self.under_way.front()
            && done_at <= now
        {
            self.under_way.pop_front();
            self.platter.settle(mark, done_at);
        }
    }

    /// Counts a write, and cuts the power if a power cut is planned for this write.
    fn written(&mut self) {
        let Some(trap) = &mut self.trap else { return };
        trap.writes -= 1;
        if trap.writes == 0
            && let Some(trap) = self.trap.take()
        {
            self.lose_power();
            // Ignore the error, because there may be no task that waits for the power cut.
            let _ = trap.sprung.send(());
        }
    }

    fn lose_power(&mut self) {
        let now = virtual_now();
        self.settle(now);
        self.forget_users();
        self.platter.power_cut(now, &mut self.cuts);
    }

    fn forget_faults(&mut self) {
        self.fail_sync = false;
        self.room.empty();
    }

    /// Makes all open files unusable, because the machine has died or its disk was replaced.
    fn forget_users(&mut self) {
        self.boot += 1;
        self.unpaid = 0;
        self.busy_until = Duration::ZERO;
        self.under_way.clear();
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
    /// Creates an empty disk. The names of its random generators contain the name of the machine.
    pub fn new(seed: Seed, machine: &str, speed: Speed) -> Self {
        Self(Arc::new(Mutex::new(State {
            platter: Platter::default(),
            boot: 0,
            speed,
            slow: 1,
            unpaid: 0,
            busy_until: Duration::ZERO,
            under_way: VecDeque::new(),
            room: Room::default(),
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
        held(&self.0).platter.find(name).is_some()
    }

    /// Opens a file. Errors: `NotFound` if no file has this name.
    pub fn open(&self, name: &str) -> io::Result<DiskFile> {
        let state = held(&self.0);
        let file = state.platter.find(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(DiskFile { disk: self.clone(), boot: state.boot, file })
    }

    /// Creates and opens an empty file. If a file with this name exists, the new file replaces it.
    pub fn create(&self, name: &str) -> DiskFile {
        let mut state = held(&self.0);
        let file = state.platter.create(name);
        DiskFile { disk: self.clone(), boot: state.boot, file }
    }

    /// Renames a file and requests an fsync of the folder. The new name is durable after the next
    /// call of [`Self::flush`].
    pub fn rename(&self, from: &str, to: &str) {
        let mut state = held(&self.0);
        state.platter.rename(from, to);
        state.platter.sync_folder();
        state.unpaid += 1;
    }

    /// Deletes the name of a file. A power cut before the next fsync of the folder can restore this
    /// name.
    pub fn remove(&self, name: &str) {
        held(&self.0).platter.remove(name);
    }

    /// Returns the whole content of a file; `None` if no file has this name.
    pub fn read_file(&self, name: &str) -> Option<Vec<u8>> {
        let mut state = held(&self.0);
        let file = state.platter.find(name)?;
        state.platter.read(file, 0, None).map(<[u8]>::to_vec)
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

    /// Puts all requested fsyncs into the disk's queue, and returns the last of them.
    pub fn enqueue(&self) -> Flush {
        let now = virtual_now();
        let mut state = held(&self.0);
        let state = &mut *state;
        state.settle(now);
        state.busy_until = state.busy_until.max(now);
        for _ in 0..std::mem::take(&mut state.unpaid) {
            let takes = state.speed.draw(&mut state.times).saturating_mul(state.slow);
            state.busy_until = state.busy_until.saturating_add(takes);
        }
        let fsync = (state.busy_until, state.platter.mark());
        if state.under_way.back() != Some(&fsync) {
            state.under_way.push_back(fsync);
        }
        Flush { boot: state.boot, done_at: state.busy_until }
    }

    /// Waits until an fsync is complete. All changes that the fsync covers are then durable.
    ///
    /// Errors: `NotConnected` if the machine has died during the wait.
    pub async fn finish(&self, flush: Flush) -> io::Result<()> {
        if virtual_now() < flush.done_at {
            sleep_virtual_until(flush.done_at).await;
        }
        let mut state = held(&self.0);
        if state.boot != flush.boot {
            return Err(io::ErrorKind::NotConnected.into());
        }
        state.settle(virtual_now());
        Ok(())
    }

    /// Waits until all requested fsyncs are complete. All changes before these fsyncs are then
    /// durable.
    ///
    /// Errors: those of [`Self::finish`].
    pub async fn flush(&self) -> io::Result<()> {
        self.finish(self.enqueue()).await
    }

    /// Cuts the power of the machine. At random, data without an fsync survives completely, in part
    /// or not at all. Call this function before the node's tasks are killed.
    ///
    /// An fsync is complete when its time is over, even if a paused task still waits for the fsync.
    pub fn power_cut(&self) {
        held(&self.0).lose_power();
    }

    /// Cuts the power at the `n`-th write from now on, counted from 1. A change of a file's length
    /// also counts as a write. After the power cut, the disk refuses all accesses of the node. The
    /// returned receiver then gets a message, and the caller must kill the node's tasks. A later
    /// call replaces a planned power cut.
    pub fn cut_at_write(&self, n: u64) -> OnceReceiver<()> {
        let (sprung, receiver) = Once::channel();
        held(&self.0).trap = Some(Trap { writes: n.max(1), sprung });
        receiver
    }

    /// Cancels the power cut that was planned with [`Self::cut_at_write`].
    pub fn disarm(&self) {
        held(&self.0).trap = None;
    }

    /// Returns how often the process or the machine has died, or the disk was replaced.
    pub fn deaths(&self) -> u64 {
        held(&self.0).boot
    }

    /// Closes all open files, because the process was killed. No written data is lost, because the
    /// simulated kernel still runs.
    pub fn process_died(&self) {
        held(&self.0).boot += 1;
    }

    /// Returns a copy of the durable data. The copy lacks all changes that no fsync has stored yet.
    /// The copy contains flipped bits as ordinary data, so no repair can find them later.
    pub fn image(&self) -> Image {
        let mut state = held(&self.0);
        state.settle(virtual_now());
        state.platter.image()
    }

    /// Replaces the whole content of the disk by an image of this disk or another disk. Call this
    /// function only while the machine is off. The call cancels all planned faults, except the
    /// power cut of [`Self::cut_at_write`].
    pub fn restore(&self, image: &Image) {
        let mut state = held(&self.0);
        state.forget_users();
        state.forget_faults();
        state.platter.restore(image, virtual_now());
    }

    /// Replaces the whole content of the disk by copies of the files in an image. Each copy gets a
    /// new inode number, as with the command `cp`. Call this function only while no process
    /// uses the disk. The call cancels all planned faults, except the power cut of
    /// [`Self::cut_at_write`].
    pub fn restore_copies(&self, image: &Image) {
        let mut state = held(&self.0);
        state.forget_users();
        state.forget_faults();
        state.platter.restore_copies(image, virtual_now());
    }

    /// Replaces this disk by an empty one with the same speed, capacity and observer
    /// ([`Self::set_tap`]). Call this function only while the machine is off. The call cancels all
    /// planned faults, except the power cut of [`Self::cut_at_write`].
    pub fn wipe(&self) {
        let mut state = held(&self.0);
        state.forget_users();
        state.forget_faults();
        state.platter.wipe();
    }

    /// Makes the next fsync of a file fail. A power cut can then destroy the writes that this fsync
    /// should have stored.
    pub fn fail_next_sync(&self) {
        held(&self.0).fail_sync = true;
    }

    /// Simulates bit rot: flips up to `bits` random bits in named files, and returns the number of
    /// flipped bits. Bits flip only in sectors whose last write became durable longer than
    /// `older_than` ago.
    ///
    /// The machine sees the flipped bits immediately. The simulator thus assumes the worst case, in
    /// which the page cache no longer contains the correct data. A new write replaces the flipped
    /// bits at its position. After the write has become durable, a power cut cannot restore these
    /// flipped bits. [`Self::scrub`] repairs all flipped bits that no write has replaced.
    pub fn rot(&self, bits: u32, older_than: Duration) -> u32 {
        let now = virtual_now();
        let mut state = held(&self.0);
        let state = &mut *state;
        state.settle(now);
        state.platter.rot(bits, older_than, now, &mut state.rot)
    }

    /// Repairs all flipped bits that no write has replaced yet, as the scrub of a mirrored disk
    /// does. Returns the number of repaired bits.
    pub fn scrub(&self) -> u64 {
        held(&self.0).platter.scrub()
    }

    /// Makes the disk store a later write at a wrong position: at another random sector of the same
    /// file. The sector that should have changed keeps its old data. The fault affects the next
    /// write that is at least one sector long and also fits at another position in its file.
    ///
    /// The running machine does not notice the fault, because its page cache shows the written data
    /// at the right position. After a power cut, the machine reads what the disk has really stored.
    /// [`Tally::misdirected`] counts the write when it becomes durable.
    pub fn misdirect_next_write(&self) {
        let mut state = held(&self.0);
        let state = &mut *state;
        state.platter.misdirect(&mut state.strays);
    }

    /// Sets the maximum total size of all files in bytes; `None` means unlimited.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        held(&self.0).room.capacity = bytes;
    }

    /// Makes the disk full at the `n`-th write from now on, where 1 is the next write. The disk
    /// refuses this write and the following ones, `writes` in total. A change that makes a file
    /// longer also counts as a write. A later call replaces a fault that is still planned.
    ///
    /// The full disk refuses even writes that do not make a file longer. Some file systems copy
    /// data at every write (copy on write), so every write needs free space.
    pub fn fill_at_write(&self, n: u64, writes: u32) {
        held(&self.0).room.fill_at(n, writes);
    }

    /// Returns how many writes and file extensions were requested since the disk was new. Refused
    /// writes count too.
    pub fn writes_seen(&self) -> u64 {
        held(&self.0).room.seen
    }

    /// Returns the total size of all files in bytes.
    pub fn used(&self) -> u64 {
        held(&self.0).platter.used()
    }

    /// Returns the free space in bytes; `None` if the disk is unlimited.
    pub fn free(&self) -> Option<u64> {
        let state = held(&self.0);
        state.room.capacity.map(|capacity| capacity.saturating_sub(state.platter.used()))
    }

    /// Sets how long fsyncs take from now on.
    pub fn set_speed(&self, speed: Speed) {
        held(&self.0).speed = speed;
    }

    /// Makes each fsync take `factor` times as long as [`Speed`] says. Fsyncs that are already in
    /// the disk's queue do not change.
    pub fn slow_by(&self, factor: u32) {
        held(&self.0).slow = factor.max(1);
    }

    /// Calls the function `tap` with the content of every write, when the machine requests the
    /// write.
    pub fn set_tap(&self, tap: Tap) {
        held(&self.0).tap = Tapped(Some(tap));
    }

    /// Returns the counts of the writes, fsyncs and faults of this disk.
    pub fn tally(&self) -> Tally {
        held(&self.0).platter.tally
    }
}

#[cfg(test)]
mod fault_tests;
#[cfg(test)]
mod tests;
