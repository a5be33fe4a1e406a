//! A simulated machine that runs one node. The simulator can start the machine, cut its power, and
//! kill or pause the node's process.
//!
//! The disk keeps its content when the machine loses power. If the node fails, a supervisor
//! restarts it, as on a real server. A node must not stop with an error unless an injected fault
//! explains the error (invariant S22).

pub(super) mod addresses;
mod copies;
mod discovery;
mod history;
mod membership;
mod memory;
pub(super) mod settings;
mod time;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use host::env::disk::Disk as _;
use host::service::{StartError, StopReason};
use madsim::runtime::Handle;
use madsim::task::NodeId;
use openraft_rt::AsyncRuntime;
use planted_bugs::Bug;
use scenario::Scenario;

use self::membership::{Membership, Standalone};
use super::observers::applied::ApplyRecorder;
use super::observers::onlooker::NodeOnlooker;
use super::observers::raft_log::WriteRecorder;
use super::record::Record;
use crate::disk::{Disk, Image, Speed};
use crate::handle::NodeHandle;
use crate::marks::Mark;
use crate::net::{Death, Net};
use crate::node_world::{NodeWorld, Store};
use crate::oracle::{Fact, FrameStep, RaftStep};
use crate::rng::Seed;
use crate::runtime::{Runtime, locked, sleep_virtual};
use crate::sometimes;
use addresses::Addresses;

/// The UDP port on which every node receives datagrams from gateways.
pub(crate) const PORT_GATEWAYS: u16 = 1_700;
/// The TCP port on which every node accepts MQTT clients.
pub(crate) const PORT_MQTT: u16 = 1_883;
/// Delay before the supervisor restarts a failed node.
const SUPERVISOR_PAUSE: Duration = Duration::from_secs(2);
/// Interval at which the supervisor checks whether its node has failed.
const SUPERVISOR_LOOKS: Duration = Duration::from_millis(500);
/// Part of the error text that a simulated disk returns after a power cut.
const NO_POWER: &str = "the machine has died";
/// What [`NodeHandle::ended`] says when the node's loop has ended without an error.
const LOOP_ENDED: &str = "the node's loop has ended";
/// Time that a node is given to shut down gracefully. The stop timeout in `deploy/tern.service` is
/// longer than this.
const STOP_PATIENCE: Duration = Duration::from_secs(30);
/// Time that a process needs to close its files during a graceful shutdown.
const CLOSES_FILES: Duration = Duration::from_millis(1);

#[derive(Default)]
struct Boot {
    up: bool,
    /// True while the node's process is paused.
    paused: bool,
    /// True from the shutdown request until the node's process has exited.
    stopping: bool,
    /// True once the node has ended by itself. It takes no datagram until its process exits.
    has_ended: bool,
    number: u32,
    handle: Option<NodeHandle>,
    failed: bool,
    /// The number of times that the node is still expected to fail because of injected faults.
    /// These failures are not reported as violations.
    excused: u32,
    /// True while the disk contains flipped bits. Reading corrupted data is a legitimate reason for
    /// a node to fail.
    rotten: bool,
    /// The disk keeps a running count of the corrupted bytes that the node reads. This field saves
    /// that count just before the simulator flips bits. If the count has risen since then, the node
    /// might have copied corrupted bytes elsewhere on the disk. Repairing the flipped bits on the
    /// disk does not repair copies of the corrupted bytes. If this field is `None`, the simulator
    /// assumes the worst case: the node has read corrupted data. The field is set to `None` if the
    /// simulator corrupts an already corrupted disk. A newly saved count would hide any reads of
    /// the earlier corruption.
    rotten_read: Option<u64>,
    misdirected: bool,
    /// True if the node has failed while its disk contained damaged data.
    damaged: bool,
    /// True from a copy of the disk until the node has started on it.
    on_copy: bool,
    /// True from a snapshot of the disk being restored until the node has learned of that.
    is_set_back: bool,
    /// True from a wipe of the disk until the node is a full member again.
    wiped: bool,
    /// The node's cluster membership status.
    membership: Membership,
    /// True if the node is no longer a cluster member, and the simulator has not wiped its disk
    /// yet.
    removed: bool,
    /// True if the node returns under a new raft id while the operator is removing it.
    awaits_removal: bool,
    /// True if the simulator must restart the node after wiping its disk.
    returns: bool,
    /// Tracks whether the node runs on its own after being removed from the cluster.
    standalone: Standalone,
    /// True if the node's own cluster is a recovered one, which serves the gateways.
    recovered: bool,
    /// Snapshots of the disk's durable data, one for each power cut. The simulator takes these
    /// snapshots only if the planted bug `StaleDisk` is active. That bug rolls the disk back to an
    /// old snapshot.
    images: Vec<Image>,
    /// A backup of the node's data folder, if the simulated operator has made one.
    backup: Option<copies::DataFolder>,
}

pub(crate) struct Inner {
    pub(crate) name: String,
    id: NodeId,
    pub(crate) address: IpAddr,
    /// The index of the machine, from 0.
    pub(crate) place: u8,
    /// The addresses at which the nodes reach each other.
    pub(crate) places: Addresses,
    pub(crate) scenario: Scenario,
    pub(crate) seed: Seed,
    disk: Disk,
    outside: NodeWorld,
    onlooker: Arc<NodeOnlooker>,
    pub(crate) record: Record,
    boot: Mutex<Boot>,
}

/// A simulated machine with one node. Clones refer to the same machine.
#[derive(Clone)]
pub(crate) struct Machine(Arc<Inner>);

impl Machine {
    /// Creates a machine that is switched off.
    ///
    /// * `place`: the index of the machine, from 0.
    /// * `places`: the addresses at which the nodes reach each other.
    pub(crate) fn new(
        scenario: &Scenario,
        seed: Seed,
        (place, places): (u8, &Addresses),
        (join_server, partner): (&super::join_server::JoinServer, &super::partner::Partner),
        record: &Record,
    ) -> Self {
        let name = format!("n{}", place + 1);
        let id = Handle::current().create_node().name(name.clone()).build().id();
        let address = IpAddr::V4(Ipv4Addr::new(10, 0, 0, place + 1));
        Net::current().attach(id, address);
        Net::current().lend(id, places.of(place));
        record.guard("the cookie", &seed.bytes("cookie"));
        let disk = Disk::new(seed, &name, speed(scenario));
        let onlooker = Arc::new(NodeOnlooker::new(&name, record));
        Self(Arc::new(Inner {
            outside: NodeWorld::new(seed, id, &name)
                .overseen_by(Arc::new(ApplyRecorder::new(&name, record)))
                .watched_by(onlooker.clone())
                .with_history_on((u32::from(place) < scenario.nodes.on_disk()).then_some(&disk))
                .with_backends(vec![join_server.link(), partner.link(&name)])
                .with_alerts(scenario.nodes.alerts)
                .with_applications(super::integrations::of_node(scenario, seed, &name, record)),
            disk,
            onlooker,
            name,
            id,
            address,
            place,
            places: places.clone(),
            scenario: scenario.clone(),
            seed,
            record: record.clone(),
            boot: Mutex::default(),
        }))
    }

    pub(crate) fn name(&self) -> &str {
        &self.0.name
    }

    /// Returns the machine's identifier in the simulated network.
    pub(crate) fn id(&self) -> NodeId {
        self.0.id
    }

    pub(crate) fn disk(&self) -> &Disk {
        &self.0.disk
    }

    /// Returns the socket address that consists of the machine's IP address and `port`.
    pub(crate) fn socket(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.0.address, port)
    }

    /// Returns a handle to the running node, or `None` if no node runs on this machine.
    pub(crate) fn node(&self) -> Option<NodeHandle> {
        locked(&self.0.boot).handle.clone()
    }

    /// Returns whether the node's process is paused.
    pub(crate) fn is_paused(&self) -> bool {
        locked(&self.0.boot).paused
    }

    /// Returns whether the node has been asked to shut down. A real load balancer would detect the
    /// shutdown through the node's health check.
    pub(crate) fn is_stopping(&self) -> bool {
        locked(&self.0.boot).stopping
    }

    /// Returns whether the node regards itself as the Raft leader.
    pub(crate) fn leads(&self) -> bool {
        self.node().is_some_and(|node| node.leads())
    }

    /// Returns how many times the machine has booted so far.
    pub(crate) fn boot_number(&self) -> u32 {
        locked(&self.0.boot).number
    }

    /// Marks the node's next failure as expected, because an injected fault is about to cause it.
    pub(crate) fn excuse(&self) {
        locked(&self.0.boot).excused += 1;
    }

    /// Makes the next fsync fail, which must stop the node with an error.
    pub(crate) fn fail_fsync(&self) {
        self.excuse();
        self.0.disk.fail_next_sync();
    }

    /// Flips random bits in old data on the disk. If the node reads the corrupted data and fails,
    /// the failure is not a violation.
    ///
    /// * `bits`: the number of bits to flip.
    /// * `older`: only data older than this duration is corrupted.
    pub(crate) fn rot(&self, bits: u32, older: Duration) {
        let before = self.0.disk.tally().rotten_read;
        let turned = self.0.disk.rot(bits, older);
        {
            let mut boot = locked(&self.0.boot);
            boot.rotten_read = if boot.rotten { None } else { Some(before) };
            boot.rotten |= turned > 0;
        }
        self.0.record.note(&self.0.name, &format!("{turned} bits have rotted"));
        if turned > 0 {
            self.report_frames_lost();
        }
    }

    /// Repairs the bits that the simulator has flipped on the disk. This simulates a RAID scrub. If
    /// the node has already read corrupted data, it might have copied that data elsewhere on the
    /// disk. This method does not repair copies of the corrupted data.
    pub(crate) fn scrub(&self) {
        self.0.disk.scrub();
        let read = self.0.disk.tally().rotten_read;
        let mut boot = locked(&self.0.boot);
        boot.rotten &= boot.rotten_read != Some(read);
    }

    /// Makes the disk write the next block to a wrong position.
    pub(crate) fn misdirect_write(&self) {
        self.0.disk.misdirect_next_write();
        locked(&self.0.boot).misdirected = true;
        // The node does not notice when the disk writes a block to the wrong position. The block
        // that should have been written keeps its old content, and an unrelated block is
        // overwritten.
        self.disk_lost("the next write goes astray", false);
    }

    /// Returns whether the disk might contain corrupted data.
    pub(crate) fn may_be_corrupt(&self) -> bool {
        let boot = locked(&self.0.boot);
        boot.rotten || boot.misdirected
    }

    /// Returns whether disk corruption might have caused the node to fail. Corrupted data might
    /// prevent the node from booting again.
    pub(crate) fn is_damaged(&self) -> bool {
        locked(&self.0.boot).damaged
    }

    /// Starts the machine and its node, unless the machine is already running.
    pub(crate) fn start(&self) {
        if self.is_stopping() {
            self.kill();
        }
        let number = {
            let mut boot = locked(&self.0.boot);
            if boot.up {
                return;
            }
            boot.up = true;
            boot.paused = false;
            (boot.failed, boot.has_ended) = (false, false);
            boot.number += 1;
            boot.number
        };
        let inner = &self.0;
        let fact = Fact::Started { node: inner.name.clone() };
        inner.record.fact(&inner.name, &format!("boot {number}"), fact);
        let handle = Handle::current();
        if number > 1 {
            inner.record.count(|counts| counts.restarts += 1);
            handle.restart(inner.id);
        }
        let machine = self.clone();
        let node = handle.get_node(inner.id).expect("the machine was built with its node");
        node.spawn(async move { machine.run().await });
    }

    async fn run(self) {
        let inner = &self.0;
        let (refused_before, deaths_before) = (inner.disk.tally().refused, inner.disk.deaths());
        if self.is_alone() {
            return self.run_alone().await;
        }
        let started = async {
            let clerk = Arc::new(WriteRecorder::new(&inner.name, &inner.record));
            let disk = self.open_store(clerk).await.map_err(|error| error.to_string())?;
            self.report_frames_found(&disk);
            let settings = settings::of(inner);
            match NodeHandle::start(inner.outside.clone(), disk, settings).await {
                Err(StartError::Ended(ended)) => Ok(Err(ended)),
                started => started.map(Ok).map_err(|error| error.to_string()),
            }
        };
        let mut failed = None;
        let (text, disk_full) = match started.await {
            // The node has detected that its data folder is an outdated copy. The node might have
            // forgotten Raft votes and log entries, so it rejoins the cluster as a new member.
            Ok(Err(StopReason::Rejoin)) => return self.rejoin_empty(),
            Ok(Err(StopReason::Removed)) if self.is_going() => {
                return self.end_as_removed(None).await;
            }
            Ok(Err(ended)) => (format!("does not start: {ended:?}"), false),
            Ok(Ok(handle)) => {
                locked(&inner.boot).handle = Some(handle.clone());
                locked(&inner.boot).on_copy = false;
                let ended = handle.ended().await;
                locked(&inner.boot).has_ended = true;
                // A node that stops in order ends its loop before it closes its history.
                if self.is_stopping() && ended == StopReason::Failed(LOOP_ENDED.to_owned()) {
                    return;
                }
                if ended == StopReason::Removed && self.is_going() {
                    return self.end_as_removed(Some(handle)).await;
                }
                if ended == StopReason::Again {
                    if std::mem::take(&mut locked(&inner.boot).is_set_back) {
                        locked(&inner.boot).on_copy = true;
                        self.excuse();
                    } else if inner.scenario.nodes.heal_by_reboot {
                        return self.reboot(handle).await;
                    } else if self.is_in_ram() {
                        // It starts again, empty, when a voter runs on a copied folder.
                        self.excuse();
                    }
                }
                (failed.insert(handle).failed().await, false)
            }
            // A node is allowed to refuse to boot if its disk is full. A running node must survive
            // a full disk.
            Err(text) => {
                let disk_full = inner.disk.tally().refused > refused_before;
                (format!("does not start: {text}"), disk_full)
            }
        };
        {
            let mut boot = locked(&inner.boot);
            boot.failed = true;
            boot.handle = None;
            boot.damaged |= boot.rotten || boot.misdirected;
        }
        let excused = self.excuses(&text, deaths_before) || disk_full;
        self.down(&format!("failed: {text}"));
        sometimes!(inner.record, Mark::StoppedByRot, locked(&inner.boot).rotten);
        if !excused {
            inner.record.violate("S22", format!("{} failed without a reason: {text}", inner.name));
        }
        // Like the real process, it takes no frames until the supervisor starts it again.
        if let Some(handle) = failed {
            handle.stop().await;
        }
    }

    /// Returns whether an injected fault explains the node's failure.
    ///
    /// * `text`: the node's error text.
    /// * `deaths_before`: the value of the counter [`Disk::deaths`] before the node booted. That
    ///   counter increases whenever the process exits, the machine crashes or the disk is replaced.
    fn excuses(&self, text: &str, deaths_before: u64) -> bool {
        // If the power fails during a write, the node might report a disk error before its process
        // dies.
        let unpowered = text.contains(NO_POWER) || self.0.disk.deaths() > deaths_before;
        let mut boot = locked(&self.0.boot);
        let excused = boot.excused > 0;
        boot.excused = boot.excused.saturating_sub(1);
        excused || boot.rotten || boot.misdirected || unpowered
    }

    /// Restarts the node after each failure. Wipes the node's disk after the cluster has removed
    /// the node.
    pub(crate) async fn supervise(self) {
        loop {
            sleep_virtual(SUPERVISOR_LOOKS).await;
            if locked(&self.0.boot).failed {
                sleep_virtual(SUPERVISOR_PAUSE).await;
                self.kill();
                self.start();
            }
            if locked(&self.0.boot).removed {
                self.set_aside().await;
            }
        }
    }

    /// Cuts the power of the machine, if the machine is running.
    pub(crate) fn power_cut(&self) {
        if locked(&self.0.boot).up {
            let before = self.0.disk.tally();
            // Cut the disk's power first, so that the node's tasks cannot write to the disk while
            // they are being dropped.
            self.0.disk.power_cut();
            let after = self.0.disk.tally();
            sometimes!(self.0.record, Mark::TornWrite, after.torn > before.torn);
            sometimes!(self.0.record, Mark::LostWrite, after.lost > before.lost);
            self.turn_back();
            self.end("power cut");
        }
    }

    /// Ends the node's process after a power cut that happened during a disk write.
    pub(crate) fn lost_power(&self) {
        if locked(&self.0.boot).up {
            self.end("power cut at a write");
        }
    }

    /// Implements `StaleDisk`, a deliberate bug that tests whether the simulator notices lost data.
    /// At the machine's second power cut, this method rolls the disk back to its state at the first
    /// power cut.
    fn turn_back(&self) {
        if !planted_bugs::planted(Bug::StaleDisk) {
            return;
        }
        let mut boot = locked(&self.0.boot);
        boot.images.push(self.0.disk.image());
        if boot.images.len() == 2 {
            self.0.disk.restore(&boot.images[0]);
        }
    }

    /// Kills the node's process, if the process is running.
    pub(crate) fn kill(&self) {
        if locked(&self.0.boot).up {
            self.0.disk.process_died();
            Net::current().announce_death(self.0.id, Death::Process);
            self.end("killed");
        }
    }

    fn end(&self, how: &str) {
        crate::runtime::kill(self.0.id);
        self.down(how);
        self.0.onlooker.end_process();
        self.lose_memory();
        let handle = {
            let mut boot = locked(&self.0.boot);
            sometimes!(self.0.record, Mark::CutWhileRecovering, boot.handle.is_none());
            boot.up = false;
            boot.stopping = false;
            boot.failed = false;
            boot.removed = false;
            boot.standalone.leave();
            boot.handle.take()
        };
        drop(handle);
    }

    /// Asks the node to shut down, and waits until its process has exited. The supervisor does not
    /// restart the stopped process.
    pub(crate) async fn stop(&self) {
        let Some(node) = self.node() else { return };
        self.0.record.note(&self.0.name, "stops");
        locked(&self.0.boot).stopping = true;
        let boot = self.boot_number();
        // If the node does not shut down in time, the simulator kills it, as a service manager
        // would.
        let in_order = Runtime::timeout(STOP_PATIENCE, node.stop()).await.is_ok();
        drop(node);
        if in_order && locked(&self.0.boot).up && self.boot_number() == boot {
            locked(&self.0.boot).handle = None;
            crate::runtime::kill(self.0.id);
            sleep_virtual(CLOSES_FILES).await;
        }
        if self.boot_number() == boot {
            self.kill();
        }
    }

    /// Stops the node, and changes the address at which other nodes reach it.
    pub(crate) async fn move_elsewhere(&self) {
        let boot = self.boot_number();
        self.stop().await;
        // Another fault has restarted the node meanwhile, and the run may be at rest by now.
        if self.boot_number() != boot && locked(&self.0.boot).up {
            return;
        }
        // Make sure that the process is gone, because `stop` does nothing if the node is still
        // booting.
        self.kill();
        let address = self.0.places.change(self.0.place, self.0.id);
        self.0.record.note(&self.0.name, &format!("moves to {address}"));
    }

    /// Cuts the machine's power and deletes all data on its disk.
    pub(crate) fn wipe(&self) {
        self.power_cut();
        self.0.disk.wipe();
        self.0.outside.forget();
        // The copy of the folder lacks the node's key, which is gone now.
        locked(&self.0.boot).backup = None;
        let (node, step) = (self.0.name.clone(), RaftStep::Wiped);
        self.0.record.observe(Fact::Raft { node, step });
        self.disk_lost("the disk is empty", true);
        locked(&self.0.boot).wiped = true;
        self.lose_place();
    }

    /// Records that the node's disk has lost data. The cluster is expected to recover everything
    /// from the other replicas, as long as at most half of the nodes have lost data. If more than
    /// half of the nodes have lost data, recovery might be impossible, so the simulator notifies
    /// the invariant checkers.
    fn disk_lost(&self, how: &str, wiped: bool) {
        let inner = &self.0;
        self.report_frames_lost();
        inner.onlooker.lose_file();
        let lost = inner.record.lose_disk(&inner.name, wiped);
        if lost.len() * 2 <= inner.scenario.nodes.on_disk() as usize {
            return inner.record.note(&inner.name, how);
        }
        if !inner.scenario.disaster {
            let text = "a majority of the disks has lost data, which takes `disaster = true`";
            inner.record.unmet(format!("expect: {text}"));
        }
        for (node, wiped) in lost {
            inner.record.fact(&node, how, Fact::DiskLost { node: node.clone(), wiped });
        }
    }

    /// Tells the invariant checkers which uplinks the node finds on its disk at boot. The node
    /// buffers uplinks on disk until the cluster commits them.
    fn report_frames_found(&self, disk: &Store) {
        // If the disk is damaged, the node itself reports the error.
        let Ok(found) = disk.database().local_records(node::BUFFERED) else { return };
        let names = found.iter().filter_map(|(key, _)| node::buffered_name(key)).collect();
        let (node, step) = (self.0.name.clone(), FrameStep::Found(names));
        self.0.record.observe(Fact::Frame { node, step });
    }

    /// Records that a fault might have destroyed the uncommitted uplinks that the node had saved on
    /// disk.
    fn report_frames_lost(&self) {
        let (node, step) = (self.0.name.clone(), FrameStep::Lost);
        self.0.record.observe(Fact::Frame { node, step });
    }

    fn down(&self, how: &str) {
        let fact = Fact::Down { node: self.0.name.clone() };
        self.0.record.fact(&self.0.name, how, fact);
    }
}

/// Returns the fsync latencies that a scenario configures for the simulated disks.
fn speed(scenario: &Scenario) -> Speed {
    let disk = &scenario.disk;
    Speed {
        usual: disk.fsync.0.clone(),
        slow_share: disk.slow_share.0,
        slow: disk.slow.0.clone(),
        stall_share: disk.stall_share.0,
        stall: disk.stall.0.clone(),
    }
}
