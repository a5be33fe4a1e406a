//! Injects and heals the simulated faults. When a fault ends, the simulator undoes the changes that
//! the fault has made.

use std::sync::Arc;
use std::time::Duration;

use madsim::task::NodeId;
use openraft_rt::AsyncRuntime;
use scenario::{Fault, FaultKind};

use super::network::LinkChanges;
use crate::clocks::virtual_now;
use crate::oracle::Fact;
use crate::partition;
use crate::runtime::{Runtime, locked, sleep_virtual, sleep_virtual_until};
use crate::world::World;
use crate::world::fleet::gateway::Defects;
use crate::world::machine::Machine;
use crate::world::mqtt_client::ClientMode;

/// Some faults wait for a trigger event, such as a node acknowledging an uplink. If the trigger
/// event does not occur within this time, the simulator injects the fault anyway.
const PROMISE_MAX: Duration = Duration::from_secs(30);
/// Default number of bits that the fault `bit_rot` flips.
const ROT_BITS: u32 = 1;
/// By default, the fault `bit_rot` corrupts only data that is at least this old.
const ROT_OLDER: Duration = Duration::from_secs(10);
/// Default range for the time that a faulty gateway holds back a duplicate frame or a TX_ACK. By
/// default, a `join_storm` lasts as long as the lower bound of this range.
const DELAY: std::ops::Range<Duration> = Duration::from_millis(200)..Duration::from_secs(30);

impl World {
    /// Injects one fault at its scheduled time, and heals it when its duration has elapsed.
    ///
    /// * `begin`: the time at which the workload started. The scenario specifies when each fault
    ///   begins (`at`) as an offset from the start of the workload.
    pub(crate) async fn endure(self: Arc<Self>, number: usize, fault: Fault, begin: Duration) {
        sleep_virtual_until(begin + fault.at.0.start).await;
        if let Some(promise) = fault.after {
            let happened = Runtime::timeout(PROMISE_MAX, self.record.next_promise(promise)).await;
            if happened.is_ok() {
                sleep_virtual(fault.aim.as_ref().map_or(Duration::ZERO, |aim| aim.0.start)).await;
            }
        }
        if virtual_now() >= begin + self.scenario.duration.0 {
            return;
        }
        let fault = self.cast(fault);
        if !self.may_inject(&fault).await {
            return;
        }
        locked(&self.active).insert(number, fault.clone());
        let laid = self.begin(&fault).await;
        locked(&self.laid).insert(number, laid);
        let lasts = fault.lasts.as_ref().map_or(Duration::ZERO, |lasts| lasts.0.start);
        match &fault.flap {
            Some(flap) => self.flap(number, &fault, &flap.0, virtual_now() + lasts).await,
            None if fault.lasts.is_some() => sleep_virtual(lasts).await,
            None => {}
        }
        // Heal the fault only if it is still in the `active` map. When the workload ends, the
        // simulator calls `World::heal`, which empties the `active` map. `World::heal` heals only
        // some hosts, to test that they recover while the other hosts are still faulty.
        if locked(&self.active).remove(&number).is_some() {
            let laid = locked(&self.laid).remove(&number).unwrap_or_default();
            self.end(&fault, laid).await;
        }
    }

    /// Returns the index of the Raft leader, or `None` if there is no leader. In a single-node
    /// scenario, the only node is always treated as the leader.
    pub(crate) fn leader(&self) -> Option<usize> {
        match self.machines.as_slice() {
            [_] => Some(0),
            machines => machines.iter().position(Machine::leads),
        }
    }

    /// Picks a concrete node for a fault whose target is a role (`leader` or `follower`). If no
    /// node currently has the requested role, the simulator picks a node at random.
    fn cast(&self, mut fault: Fault) -> Fault {
        let leads = match fault.node.as_deref() {
            Some("leader") => true,
            Some("follower") => false,
            Some(_) | None => return fault,
        };
        let mut rng = self.seed.stream(&format!("role {}", fault.name.as_deref().unwrap_or("")));
        let (leader, all) = (self.leader(), 0..self.machines.len());
        let drawn = rng.draw();
        let mut able: Vec<usize> =
            all.clone().filter(|place| (Some(*place) == leader) == leads).collect();
        if able.is_empty() {
            able = all.collect();
        }
        let place = usize::try_from(drawn % able.len() as u64).unwrap_or(0);
        fault.node = Some(self.machines[able[place]].name().to_owned());
        partition::settle(&mut fault, &self.node_names());
        fault
    }

    pub(crate) fn node_names(&self) -> Vec<String> {
        self.machines.iter().map(|machine| machine.name().to_owned()).collect()
    }

    pub(crate) fn report_fault(&self, fault: &Fault, begins: bool) {
        let (kind, target) = (fault.kind, fault.target());
        let verb = if begins { "begins" } else { "ends" };
        let text = format!("{kind} {target} {verb}").replace("  ", " ");
        self.record.fact("world", &text, Fact::Fault { kind, target, begins });
    }

    /// Returns the machine that a fault targets.
    pub(crate) fn machine(&self, fault: &Fault) -> &Machine {
        let named = |machine: &&Machine| Some(machine.name()) == fault.node.as_deref();
        self.machines.iter().find(named).unwrap_or(&self.machines[0])
    }

    async fn begin(&self, fault: &Fault) -> LinkChanges {
        self.report_fault(fault, true);
        let machine = self.machine(fault);
        let (bits, older) =
            (fault.count.unwrap_or(ROT_BITS), fault.older.map_or(ROT_OLDER, |o| o.0));
        if may_cost_history(fault.kind) {
            machine.harm_history();
        }
        match fault.kind {
            FaultKind::PowerCut => self.cut_power(machine, fault).await,
            FaultKind::Kill => machine.kill(),
            FaultKind::Stop => machine.stop().await,
            FaultKind::NewAddress => machine.move_elsewhere().await,
            FaultKind::Pause => machine.pause(fault.frozen == Some(true)),
            FaultKind::WipeDisk => machine.wipe(),
            FaultKind::CloneDisk => machine.replace(),
            FaultKind::RestoreFolder => machine.back_up().await,
            FaultKind::DiskSetBack => machine.take_snapshot(),
            FaultKind::HungDisk => machine.disk().hang(true),
            FaultKind::Leave => self.have_leave(machine, fault).await,
            FaultKind::Remove => self.have_removed(machine, fault).await,
            FaultKind::MajorityLost => self.lose_majority(machine, fault).await,
            FaultKind::MistakenRecovery => self.recover_by_mistake(machine, fault).await,
            FaultKind::FsyncError => machine.fail_fsync(),
            FaultKind::DiskFull => machine.disk().set_capacity(Some(machine.disk().used())),
            FaultKind::WriteError => {
                let write = fault.write.as_ref().map_or(1, |write| *write.0.start());
                machine.disk().fill_at_write(write, fault.count.unwrap_or(1));
            }
            FaultKind::BitRot => machine.rot(bits, older),
            FaultKind::MisdirectedWrite => machine.misdirect_write(),
            FaultKind::SlowDisk => machine.slow_disk(fault.factor.unwrap_or(1)),
            FaultKind::DiskLow => machine.fill_disk_for_history(),
            FaultKind::HistoryRot => machine.rot_history(bits, older),
            FaultKind::HistoryDeleted => machine.delete_history(),
            FaultKind::HistoryFsyncError => machine.disk().history().fail_next_sync(),
            FaultKind::HistorySlow => machine.disk().history().slow_by(fault.factor.unwrap_or(1)),
            FaultKind::ClockJump => {
                let micros = fault.by.map_or(0, |by| by.0.as_micros());
                let micros = i64::try_from(micros).unwrap_or(i64::MAX);
                machine.jump(if fault.backwards == Some(true) { -micros } else { micros });
            }
            FaultKind::ClockDrift => machine.drift(fault.ppm.unwrap_or(0)),
            FaultKind::Noise => return self.lay_noise(fault),
            FaultKind::Partition => return self.part(fault),
            FaultKind::Cut => self.each_way(fault, |a, b| self.net.cut(a, b)),
            FaultKind::StallStreams => self.each_way(fault, |a, b| self.net.stall(a, b)),
            FaultKind::ResetStreams => drop(self.net.reset_streams(machine.id())),
            FaultKind::CounterReset => self.each_gateway(fault, |p| self.fleet.restart_gateway(p)),
            FaultKind::Hop => self.each_gateway(fault, |place| self.fleet.hop(place)),
            FaultKind::GatewayOff
            | FaultKind::LateCopies
            | FaultKind::TxAckLost
            | FaultKind::TxAckLate
            | FaultKind::GpsLost
            | FaultKind::LeapSecond
            | FaultKind::TxRefused => self.trouble(fault, true),
            FaultKind::Reboot => self.reboot(fault),
            FaultKind::Fade => self.fade(fault, 1),
            FaultKind::JoinStorm => {
                self.fleet.join_storm(fault.lasts.as_ref().map_or(DELAY.start, |l| l.0.start));
            }
            FaultKind::ClientAway => self.put_clients(fault, ClientMode::Away),
            FaultKind::SlowClient => self.put_clients(fault, ClientMode::Slow),
            FaultKind::Replay
            | FaultKind::BitFlips
            | FaultKind::ForgedGateways
            | FaultKind::JoinFlood
            | FaultKind::Malformed => self.adversary.attack(fault),
        }
        LinkChanges::default()
    }

    /// Undoes the changes that [`Self::begin`] has made for a fault.
    pub(crate) async fn end(&self, fault: &Fault, laid: LinkChanges) {
        let machine = self.machine(fault);
        if matches!(fault.kind, FaultKind::Leave | FaultKind::Remove) {
            self.bring_back(machine).await;
        } else if fault.kind == FaultKind::MistakenRecovery {
            self.undo_recovery(machine, fault).await;
        }
        self.report_fault(fault, false);
        match fault.kind {
            FaultKind::PowerCut => {
                machine.disk().disarm();
                machine.start();
            }
            FaultKind::Kill
            | FaultKind::Stop
            | FaultKind::NewAddress
            | FaultKind::CloneDisk
            | FaultKind::HistoryDeleted => machine.start(),
            FaultKind::RestoreFolder => {
                machine.restore_backup(|| self.may_copy(machine, fault)).await;
            }
            FaultKind::DiskSetBack => machine.set_back(),
            FaultKind::HungDisk => machine.disk().hang(false),
            FaultKind::WipeDisk => self.bootstrap_again(machine).await,
            FaultKind::MajorityLost => self.others(machine).for_each(Machine::start),
            FaultKind::Pause => machine.resume(),
            FaultKind::DiskFull | FaultKind::DiskLow => machine.disk().set_capacity(None),
            FaultKind::BitRot => machine.scrub(),
            FaultKind::SlowDisk => machine.slow_disk(1),
            FaultKind::HistorySlow => machine.disk().history().slow_by(1),
            FaultKind::ClockDrift => machine.drift(0),
            FaultKind::Fade => self.fade(fault, -1),
            FaultKind::Noise | FaultKind::Partition => laid.lift(&self.net),
            FaultKind::Cut => self.each_way(fault, |a, b| self.net.mend(a, b)),
            FaultKind::StallStreams => self.each_way(fault, |a, b| self.net.unstall(a, b)),
            FaultKind::GatewayOff
            | FaultKind::LateCopies
            | FaultKind::TxAckLost
            | FaultKind::TxAckLate
            | FaultKind::GpsLost
            | FaultKind::LeapSecond
            | FaultKind::TxRefused => self.trouble(fault, false),
            FaultKind::ClientAway | FaultKind::SlowClient => {
                self.put_clients(fault, ClientMode::Here)
            }
            FaultKind::Replay
            | FaultKind::BitFlips
            | FaultKind::ForgedGateways
            | FaultKind::JoinFlood
            | FaultKind::Malformed => self.adversary.cease(fault),
            FaultKind::Leave
            | FaultKind::Remove
            | FaultKind::MistakenRecovery
            | FaultKind::FsyncError
            | FaultKind::HistoryRot
            | FaultKind::HistoryFsyncError
            | FaultKind::WriteError
            | FaultKind::MisdirectedWrite
            | FaultKind::ClockJump
            | FaultKind::ResetStreams
            | FaultKind::CounterReset
            | FaultKind::Hop
            | FaultKind::Reboot
            | FaultKind::JoinStorm => {}
        }
    }

    /// Cuts a machine's power, either now or during the disk write that the fault specifies.
    pub(crate) async fn cut_power(&self, machine: &Machine, fault: &Fault) {
        let Some(write) = &fault.write else { return machine.power_cut() };
        let cut = machine.disk().cut_at_write(*write.0.start());
        match Runtime::timeout(PROMISE_MAX, cut).await {
            Ok(Ok(())) => machine.lost_power(),
            // The scheduled power cut was cancelled before it could happen.
            Ok(Err(_)) => {}
            Err(_) => machine.disk().disarm(),
        }
    }

    /// Starts a node whose disk has been wiped. If the wiped node is the only node, it bootstraps a
    /// new, empty cluster. The simulated operator then registers all devices, gateways and accounts
    /// again. In a multi-node cluster, wiping one disk loses no registrations, because the other
    /// nodes still have all data.
    async fn bootstrap_again(&self, machine: &Machine) {
        machine.start();
        if self.machines.len() > 1 {
            return;
        }
        if let Err(why) = self.provision_again().await {
            self.record.unmet(format!("after {} was wiped: {why}", machine.name()));
        }
    }

    /// Calls `change` for the network link between two hosts, in one direction or in both.
    fn each_way(&self, fault: &Fault, change: impl Fn(NodeId, NodeId)) {
        let host = |name: &Option<String>| self.hosts.get(name.as_deref()?).copied();
        let (Some(from), Some(to)) = (host(&fault.from), host(&fault.to)) else { return };
        change(from, to);
        if fault.both != Some(false) {
            change(to, from);
        }
    }

    fn each_gateway(&self, fault: &Fault, inject: impl Fn(usize)) {
        places(fault.gateway.as_deref(), "gw", self.gateways.len()).into_iter().for_each(inject);
    }

    /// Turns a simulated gateway fault on or off. For example, a fault can make gateways lose their
    /// TX_ACKs. When the fault ends, the gateways go back to the error rates and delays in the
    /// scenario's `[gateways]` section.
    fn trouble(&self, fault: &Fault, begins: bool) {
        let share = fault.share.map_or(1.0, |share| share.0);
        let delay = fault.delay.as_ref().map_or(DELAY, |delay| delay.0.clone());
        let base = Defects::of(&self.scenario.gateways);
        let change = |trouble: &mut Defects| match (fault.kind, begins) {
            (FaultKind::GatewayOff, _) => trouble.off = begins,
            (FaultKind::GpsLost, _) => trouble.gps_lost = begins,
            (FaultKind::LeapSecond, true) if fault.backwards == Some(true) => trouble.leap_s = -1,
            (FaultKind::LeapSecond, _) => trouble.leap_s = begins.into(),
            (FaultKind::LateCopies, true) => {
                (trouble.late_share, trouble.late_by) = (share, delay.clone())
            }
            (FaultKind::LateCopies, false) => trouble.late_share = base.late_share,
            (FaultKind::TxAckLost, true) => trouble.ack_lost = share,
            (FaultKind::TxAckLost, false) => trouble.ack_lost = base.ack_lost,
            (FaultKind::TxAckLate, true) => trouble.ack_late = delay.clone(),
            (FaultKind::TxAckLate, false) => trouble.ack_late = base.ack_late.clone(),
            (_, true) => trouble.refused = share,
            (_, false) => trouble.refused = base.refused,
        };
        self.each_gateway(fault, |place| self.fleet.trouble(place, change));
    }

    fn reboot(&self, fault: &Fault) {
        let count = self.scenario.devices.count as usize;
        for place in places(fault.device.as_deref(), "dev", count) {
            self.fleet.reboot(place, fault.memory_lost == Some(true));
        }
    }

    /// * `sign`: 1 to begin the fade, -1 to end it.
    fn fade(&self, fault: &Fault, sign: i16) {
        let count = self.scenario.devices.count as usize;
        for place in places(fault.device.as_deref(), "dev", count) {
            self.fleet.fade(place, sign * i16::from(fault.db.unwrap_or(0)));
        }
    }

    fn put_clients(&self, fault: &Fault, mode: ClientMode) {
        for place in places(fault.client.as_deref(), "app", self.clients.len()) {
            self.clients[place].1.set_mode(mode);
        }
    }
}

/// Returns whether a fault gives its node a reason to delete the history's file.
const fn may_cost_history(kind: FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::HistoryRot
            | FaultKind::HistoryFsyncError
            | FaultKind::DiskFull
            | FaultKind::CloneDisk
            | FaultKind::MistakenRecovery
    )
}

/// Returns the indexes of the hosts or devices that a fault affects. For example, the target `gw3`
/// yields the index 2, and the target `all` yields every index.
fn places(target: Option<&str>, prefix: &str, count: usize) -> Vec<usize> {
    let Some(name) = target else { return Vec::new() };
    if name == "all" {
        return (0..count).collect();
    }
    let number = name.strip_prefix(prefix).and_then(|text| text.parse::<usize>().ok());
    number
        .filter(|number| (1..=count).contains(number))
        .map(|number| number - 1)
        .into_iter()
        .collect()
}
