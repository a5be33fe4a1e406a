//! Simulates an attacker who knows no keys. The attacker can replay frames, flip bits, impersonate
//! gateways, and flood nodes with datagrams.
//!
//! The attacker can read the datagrams that gateways send to nodes. The attacker sends from several
//! simulated hosts, and each host impersonates one gateway.
//!
//! The attacker can replay a genuine uplink, and a node might respond with a downlink. The
//! simulator must be able to match every downlink to the uplink that triggered it. Every replayed
//! uplink is therefore recorded ([`super::observers::decoder`]).
//!
//! All invariants must hold during an attack. An intercepted downlink is not a violation, because
//! the server cannot prevent the interception. The gateway protocol has no authentication, so the
//! attacker can redirect a gateway's downlinks with a forged PULL_DATA. After a forged PULL_DATA,
//! devices receive no downlinks through that gateway until the real gateway sends its next
//! PULL_DATA.

mod capture;
mod generator;
mod malformed;
pub(super) mod stranger;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use gateway::semtech::{Downstream, Header, TxReply, Version, parse_downstream};
use lorawan::{GatewayEui, TxStatus};
use scenario::{Fault, FaultKind, Scenario};

use super::record::Record;
use crate::clocks::virtual_now;
use crate::net::{Sent, UdpSocket};
use crate::oracle::Fact;
use crate::rng::{Rng, Seed};
use crate::runtime::{locked, sleep_virtual_until};
use capture::Capture;
use generator::Generator;

/// Maximum number of registered gateways that the attacker impersonates. The attacker needs a
/// separate host for each impersonated gateway.
const SPOOFED_EUIS_MAX: usize = 4;
/// The EUI that the attacker uses to pose as an unregistered gateway.
const STRANGER: GatewayEui = GatewayEui::from_be_bytes([0xBA, 0xD0, 0, 0, 0, 0, 0, 1]);
/// Probability that the attacker sends a TX_ACK when it receives a downlink meant for a real
/// gateway.
const ANSWERS: f64 = 0.8;

/// One of the attacker's hosts. Each host impersonates one gateway.
#[derive(Clone)]
struct AttackHost {
    spoofed_eui: GatewayEui,
    /// The two sockets of a packet forwarder. The first socket sends PUSH_DATA, and the second
    /// socket sends PULL_DATA and receives downlinks.
    sockets: [Arc<UdpSocket>; 2],
}

/// Selects the socket from which the attacker sends a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Channel {
    Up,
    Down,
}

/// A datagram that the attacker is about to send, together with the sending host.
struct Datagram {
    host: usize,
    channel: Channel,
    bytes: Bytes,
    /// True if the datagram may contain a genuine frame of a device.
    genuine: bool,
}

struct Shared {
    seed: Seed,
    /// The addresses at which the nodes receive datagrams from gateways. Each of the attacker's
    /// hosts sends to only one node.
    servers: Vec<SocketAddr>,
    record: Record,
    listens: bool,
    capture: Mutex<Capture>,
    hosts: Mutex<Vec<AttackHost>>,
    own: Mutex<BTreeSet<IpAddr>>,
    /// The name and kind of each attack that is currently running. A scenario defines attacks in
    /// its `[[fault]]` tables.
    running: Mutex<BTreeSet<(String, FaultKind)>>,
}

/// The simulated attacker. All clones of an `Adversary` share the same state.
#[derive(Clone)]
pub(crate) struct Adversary(Arc<Shared>);

impl Adversary {
    pub(crate) fn new(
        scenario: &Scenario,
        seed: Seed,
        servers: Vec<SocketAddr>,
        record: &Record,
    ) -> Self {
        Self(Arc::new(Shared {
            seed,
            servers,
            record: record.clone(),
            listens: scenario.fault.iter().any(|fault| is_attack(fault.kind)),
            capture: Mutex::default(),
            hosts: Mutex::default(),
            own: Mutex::default(),
            running: Mutex::default(),
        }))
    }

    /// Returns the EUIs of the gateways that the attacker impersonates. The list is empty if the
    /// scenario contains no attack.
    pub(crate) fn spoofed_euis(&self, gateways: &[(String, GatewayEui)]) -> Vec<GatewayEui> {
        if !self.0.listens {
            return Vec::new();
        }
        let mut spoofed_euis: Vec<GatewayEui> = Vec::new();
        for (_, eui) in gateways {
            if spoofed_euis.len() < SPOOFED_EUIS_MAX && !spoofed_euis.contains(eui) {
                spoofed_euis.push(*eui);
            }
        }
        spoofed_euis.push(STRANGER);
        spoofed_euis
    }

    /// Adds a host from which the attacker can send. The host also listens for downlinks that the
    /// attacker has redirected with a forged PULL_DATA.
    ///
    /// * `spoofed_eui`: the gateway EUI that the attacker uses when it sends from this host.
    pub(crate) fn add_host(
        &self,
        spoofed_eui: GatewayEui,
        address: IpAddr,
        sockets: [Arc<UdpSocket>; 2],
    ) {
        locked(&self.0.own).insert(address);
        let host = AttackHost { spoofed_eui, sockets };
        locked(&self.0.hosts).push(host.clone());
        let (adversary, name) = (self.clone(), format!("adversary {address}"));
        let rng = self.0.seed.stream(&name);
        madsim::task::spawn(async move { adversary.answer(host, rng).await });
    }

    /// Lets the attacker read a datagram. The simulated network calls this function for every
    /// datagram whose sender is not a node.
    pub(crate) fn intercept(&self, sent: &Sent<'_>) {
        let shared = &self.0;
        if shared.listens
            && shared.servers.contains(&sent.to)
            && !locked(&shared.own).contains(&sent.from.ip())
        {
            locked(&shared.capture).take(sent.payload, &shared.record);
        }
    }

    /// Starts an attack. Scenarios describe attacks as faults, so the parameters come from a
    /// `Fault`. The parameters are the kind of attack and the attacker's send rate in datagrams per
    /// second.
    pub(crate) fn attack(&self, fault: &Fault) {
        let name = fault.name.clone().unwrap_or_default();
        let per_s = u64::from(fault.per_s.unwrap_or(1).max(1));
        let begun = locked(&self.0.running).insert((name.clone(), fault.kind));
        if begun && !locked(&self.0.hosts).is_empty() {
            self.0.record.note("world", &format!("{} at {per_s} a second", fault.kind));
            let (adversary, kind) = (self.clone(), fault.kind);
            madsim::task::spawn(async move { adversary.press(name, kind, per_s).await });
        }
    }

    /// Stops the attack that was started for the scenario entry `fault`.
    pub(crate) fn cease(&self, fault: &Fault) {
        let name = fault.name.clone().unwrap_or_default();
        locked(&self.0.running).remove(&(name, fault.kind));
    }

    /// Sends `per_s` datagrams per second, until [`Self::cease`] stops the attack. Datagrams that
    /// are due in the same millisecond are sent together.
    async fn press(self, name: String, kind: FaultKind, per_s: u64) {
        let rng = self.0.seed.stream(&format!("attack {name}"));
        let spoofed_euis: Vec<_> =
            locked(&self.0.hosts).iter().map(|host| host.spoofed_eui).collect();
        let mut generator = Generator::new(kind, rng, spoofed_euis);
        let begin = virtual_now();
        let attack = (name, kind);
        let (mut sent, mut millis) = (0, 0);
        while locked(&self.0.running).contains(&attack) {
            let due = (millis + 1) * per_s / 1_000;
            for _ in sent..due {
                let datagram = generator.datagram(&locked(&self.0.capture));
                if let Some(datagram) = datagram {
                    self.send(&datagram);
                }
            }
            sent = due;
            // Compute when the next datagram is due, in milliseconds since the attack began.
            millis = ((sent + 1) * 1_000).div_ceil(per_s) - 1;
            sleep_virtual_until(begin + Duration::from_millis(millis)).await;
        }
    }

    fn send(&self, datagram: &Datagram) {
        if datagram.genuine {
            self.0.record.forged(&datagram.bytes);
        }
        let socket = locked(&self.0.hosts).get(datagram.host).map(|host| match datagram.channel {
            Channel::Up => Arc::clone(&host.sockets[0]),
            Channel::Down => Arc::clone(&host.sockets[1]),
        });
        if let Some(socket) = socket {
            // A send error is ignored: the simulated network rejected the datagram, so the datagram
            // is simply lost.
            let server = self.0.servers[datagram.host % self.0.servers.len()];
            let _ = socket.send_to(server, &datagram.bytes);
        }
    }

    /// Receives the downlinks that nodes send to one of the attacker's hosts instead of the real
    /// gateway. During a `forged_gateways` attack, the attacker replies to most downlinks with a
    /// TX_ACK, as a real gateway would.
    async fn answer(self, host: AttackHost, mut rng: Rng) {
        let [_, down] = &host.sockets;
        while let Ok((bytes, from)) = down.recv_from().await {
            let Ok(Downstream::PullResp { token, .. }) = parse_downstream(&bytes) else { continue };
            let (answers, status) = (rng.chance(ANSWERS), generator::status(&mut rng));
            let forging = |(_, kind): &(String, FaultKind)| *kind == FaultKind::ForgedGateways;
            if answers && locked(&self.0.running).iter().any(forging) {
                let head = Header { version: Version::V2, token, gateway: host.spoofed_eui };
                let reply = TxReply { status, power_used_dbm: None };
                let _ = down.send_to(from, &reply.encode(head));
                // Only a refusal is true: the attacker transmits nothing.
                if status != TxStatus::Ok
                    && let Some(place) = self.0.servers.iter().position(|one| *one == from)
                {
                    let pull_resp = (format!("n{}", place + 1), host.spoofed_eui, token);
                    self.0.record.observe(Fact::TxAcked { pull_resp, status });
                }
            }
        }
    }
}

/// Returns whether a fault of this kind is an attack.
fn is_attack(kind: FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::Replay
            | FaultKind::BitFlips
            | FaultKind::ForgedGateways
            | FaultKind::JoinFlood
            | FaultKind::Malformed
    )
}

#[cfg(test)]
mod tests;
