//! Follows when nodes may not agree on who handles a frame, and when a gateway is of no use.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lorawan::GatewayEui;
use scenario::FaultKind;

use crate::invariants::periods::Periods;
use crate::invariants::{Exemption, Tampering};
use crate::oracle::{Fact, NetworkFact, Observation};

/// A node may notice a disk error only much later. And a replay uses up the answers to a frame,
/// which the device goes on repeating.
const DELAYED_EFFECT: Duration = Duration::from_secs(45);
/// A retransmission that arrives just after the delayed commit of its uplink looks like the copy of
/// another gateway.
const AFTER_STALL: Duration = Duration::from_secs(1);

const ATTACKS: [FaultKind; 5] = [
    FaultKind::Replay,
    FaultKind::BitFlips,
    FaultKind::ForgedGateways,
    FaultKind::JoinFlood,
    FaultKind::Malformed,
];

/// The faults of a run so far.
#[derive(Debug, Default)]
pub(crate) struct Disturbances {
    /// How long a cluster may take to recover from a fault.
    calm: Duration,
    /// The times at which an exemption covers all frames.
    general: BTreeMap<Exemption, Periods>,
    of_gateways: BTreeMap<GatewayEui, Periods>,
    /// The gateways that have moved to a node which does not know their address yet.
    moved: BTreeSet<GatewayEui>,
    tampering: Tampering,
}

impl Disturbances {
    pub(crate) fn observe(&mut self, seen: &Observation) {
        self.tampering.observe(seen);
        let at = seen.at;
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts disturb")]
        match &seen.fact {
            Fact::Begins(setting) => self.calm = setting.calm,
            Fact::Fault { kind, target, begins } => self.fault(at, *kind, target, *begins),
            Fact::Started { .. } | Fact::Down { .. } => {
                self.cover(Exemption::NodeFault, at, self.calm);
            }
            Fact::Stalled { until, .. } => {
                self.cover(Exemption::SlowDisk, at, (*until + AFTER_STALL).saturating_sub(at));
            }
            Fact::Network(NetworkFact::NodeLink(until)) => {
                self.cover(Exemption::SlowLink, at, until.saturating_sub(at));
            }
            Fact::Network(NetworkFact::Backhaul(gateway, until)) => {
                self.of_gateway(*gateway).add(at, *until);
            }
            Fact::CounterReset { gateway } => {
                let until = at + self.calm;
                self.of_gateway(*gateway).add(at, until);
            }
            Fact::Hopped { gateway } if self.moved.insert(*gateway) => {
                self.of_gateway(*gateway).switch(at, true);
            }
            Fact::GatewayReceived { gateway, live: true, .. } if self.moved.remove(gateway) => {
                let before = at.saturating_sub(Duration::from_nanos(1));
                self.of_gateway(*gateway).switch(before, false);
            }
            _ => {}
        }
    }

    fn cover(&mut self, exemption: Exemption, at: Duration, lasts: Duration) {
        self.general.entry(exemption).or_default().add(at, at + lasts);
    }

    fn of_gateway(&mut self, gateway: GatewayEui) -> &mut Periods {
        self.of_gateways.entry(gateway).or_default()
    }

    fn fault(&mut self, at: Duration, kind: FaultKind, target: &str, begins: bool) {
        let Some(exemption) = general_exemption(kind, target) else { return };
        self.general.entry(exemption).or_default().switch(at, begins);
        let lasts = match (exemption, kind) {
            (Exemption::DiskError, _) | (_, FaultKind::Replay) => DELAYED_EFFECT,
            (Exemption::SlowDisk, _) => AFTER_STALL,
            _ => self.calm,
        };
        self.cover(exemption, at, lasts);
    }

    /// Returns why the nodes may not agree on who handles a device between two times.
    pub(crate) fn of_nodes(&self, from: Duration, until: Duration) -> Option<Exemption> {
        let mut all = self.general.iter().filter(|(one, _)| **one != Exemption::Tampered);
        all.find(|(_, periods)| periods.touch(from, until)).map(|(one, _)| *one)
    }

    /// Returns whether a disk or a link between nodes is at fault between two times.
    pub(crate) fn of_links_or_disks(&self, from: Duration, until: Duration) -> bool {
        let is_meant = |one: &Exemption| !matches!(one, Exemption::Tampered | Exemption::NodeFault);
        self.general.iter().any(|(one, periods)| is_meant(one) && periods.touch(from, until))
    }

    /// Returns whether frames may have been forged, replayed or corrupted between two times.
    pub(crate) fn of_attacks(&self, from: Duration, until: Duration) -> Option<Exemption> {
        let attacks = self.general.get(&Exemption::Tampered);
        let is_attacked = attacks.is_some_and(|periods| periods.touch(from, until));
        Exemption::Tampered.when(is_attacked).or(self.tampering.during(from, until, &ATTACKS))
    }

    /// Returns whether a gateway may be of no use between two times.
    pub(crate) fn of_path(&self, gateway: GatewayEui, from: Duration, until: Duration) -> bool {
        let own = self.of_gateways.get(&gateway);
        self.tampering.twin(gateway).is_some() || own.is_some_and(|all| all.touch(from, until))
    }
}

/// Returns the exemption that covers all frames during a fault. A fault of a gateway or a device
/// has none, because it is seen by what it does to that gateway or device.
fn general_exemption(kind: FaultKind, target: &str) -> Option<Exemption> {
    use FaultKind as Kind;
    let names = |prefix| target.split(' ').any(|host| host.starts_with(prefix));
    match kind {
        Kind::PowerCut
        | Kind::Kill
        | Kind::Stop
        | Kind::NewAddress
        | Kind::Pause
        | Kind::WipeDisk
        | Kind::CloneDisk
        | Kind::RestoreFolder
        | Kind::DiskSetBack
        | Kind::Leave
        | Kind::Remove
        | Kind::MajorityLost
        | Kind::MistakenRecovery
        | Kind::DiskFull
        | Kind::ResetStreams => Some(Exemption::NodeFault),
        Kind::FsyncError | Kind::WriteError | Kind::BitRot | Kind::MisdirectedWrite => {
            Some(Exemption::DiskError)
        }
        Kind::SlowDisk | Kind::HungDisk => Some(Exemption::SlowDisk),
        Kind::Partition => Some(Exemption::Partition),
        Kind::Cut | Kind::StallStreams => Exemption::Partition.when(!names("app") && !names("gw")),
        Kind::Noise => Exemption::SlowLink.when(!names("app")),
        Kind::Replay
        | Kind::BitFlips
        | Kind::ForgedGateways
        | Kind::JoinFlood
        | Kind::Malformed => Some(Exemption::Tampered),
        Kind::DiskLow
        | Kind::HistoryRot
        | Kind::HistoryDeleted
        | Kind::HistoryFsyncError
        | Kind::HistorySlow
        | Kind::ClockJump
        | Kind::ClockDrift
        | Kind::CounterReset
        | Kind::Hop
        | Kind::GatewayOff
        | Kind::LateCopies
        | Kind::TxAckLost
        | Kind::TxAckLate
        | Kind::TxRefused
        | Kind::GpsLost
        | Kind::LeapSecond
        | Kind::Reboot
        | Kind::Fade
        | Kind::JoinStorm
        | Kind::ClientAway
        | Kind::SlowClient => None,
    }
}
