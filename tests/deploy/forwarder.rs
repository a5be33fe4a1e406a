//! A packet forwarder in front of a balancer. It sends ten uplinks a second, and records which of
//! them were acknowledged and answered. Like Semtech's, it has two sockets and connects both.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::{Duration, Instant};

use demo::gateway_socket::GatewaySocket;
use gateway::semtech::{DatagramError, Downstream, TxTiming};
use lorawan::TxStatus;
use tests::traffic::{self, GATEWAY, TrafficConfig};

pub(super) const DEVICES: TrafficConfig = TrafficConfig {
    devices: 41,
    joiners: 1,
    every: Duration::from_millis(100),
    confirmed_each: 5,
    join_each: 1,
    rx2_dr: 5,
};
/// The gateway's counter advances by this many microseconds with each uplink, so that the time of a
/// downlink names its uplink.
const TMST_STEP: u32 = 100_001;
/// Maximum time to wait for a condition, on a busy machine.
const WAIT_MAX: Duration = Duration::from_secs(90);

pub(super) struct Forwarder {
    up: GatewaySocket,
    down: GatewaySocket,
    /// The number of uplinks between two PULL_DATA.
    pull_each: u16,
    /// The number of uplinks so far. Each has its number as its token.
    pub(super) sent: u16,
    /// The uplinks that got a PUSH_ACK.
    pub(super) acknowledged: BTreeSet<u16>,
    /// The uplinks that got a downlink.
    answered: BTreeSet<u16>,
    has_joined: bool,
}

impl Forwarder {
    pub(super) fn new(server: SocketAddr, keepalive_s: u16) -> Self {
        let [up, down] = [(); 2].map(|()| {
            let socket = GatewaySocket::connect(GATEWAY.parse().unwrap(), server).unwrap();
            socket.udp.set_nonblocking(true).unwrap();
            socket
        });
        let pull_each = keepalive_s * 10;
        let (acknowledged, answered) = Default::default();
        Self { up, down, pull_each, sent: 0, acknowledged, answered, has_joined: false }
    }

    /// Sends one uplink, and listens until the next one is due. Sending fails after an ICMP error.
    pub(super) fn step(&mut self) {
        if self.sent.is_multiple_of(self.pull_each) {
            let _ = self.down.pull(0);
        }
        let number = u32::from(self.sent);
        let (device, fcnt) = (number % DEVICES.devices, number / DEVICES.devices);
        let frame = traffic::data(device, fcnt, is_confirmed(self.sent));
        let _ = self.up.push(self.sent, traffic::rxpk(number * TMST_STEP, frame));
        self.sent += 1;
        std::thread::sleep(DEVICES.every);
        while let Some(answer) = receive(&self.up) {
            let Downstream::PushAck { token } = answer else { panic!("{answer:?}") };
            self.acknowledged.insert(token);
        }
        while let Some(answer) = receive(&self.down) {
            let Downstream::PullResp { token, txpk } = answer else { continue };
            let _ = self.down.tx_ack(token, TxStatus::Ok);
            let TxTiming::Counter(tmst) = txpk.timing else { panic!("{txpk:?}") };
            let uplinks = [1_000_000, 2_000_000].map(|delay| tmst.wrapping_sub(delay));
            let uplink = uplinks.into_iter().find(|tmst| tmst.is_multiple_of(TMST_STEP));
            self.answered.extend(uplink.and_then(|tmst| u16::try_from(tmst / TMST_STEP).ok()));
            self.has_joined |= traffic::join_nonce(DEVICES.devices, &txpk.phy_payload).is_some();
        }
    }

    /// Keeps sending until a condition holds.
    pub(super) fn until(&mut self, what: &str, mut holds: impl FnMut(&Self) -> bool) {
        let (since, first) = (Instant::now(), self.sent);
        while !holds(self) {
            assert!(since.elapsed() < WAIT_MAX, "{what}: lost {:?}", self.lost(first..self.sent));
            self.step();
        }
    }

    /// Keeps sending until 20 new uplinks in a row were acknowledged, and one of them answered.
    pub(super) fn until_served(&mut self, what: &str) {
        let first = self.sent;
        self.until(what, |this| {
            let row = this.sent.saturating_sub(20)..this.sent;
            let is_answered = this.answered.range(row.clone()).next().is_some();
            row.start >= first && is_answered && this.lost(row).0.is_empty()
        });
    }

    /// Sends a join-request every three seconds until a join-accept arrives.
    pub(super) fn join(&mut self) {
        let first = self.sent;
        self.until("a join-accept", |this| {
            if (this.sent - first).is_multiple_of(30) && !this.has_joined {
                let request = traffic::join_request(DEVICES.devices, this.sent);
                let tmst = u32::from(this.sent) * TMST_STEP + 250_000;
                let _ = this.up.push(u16::MAX, traffic::rxpk(tmst, request));
            }
            this.has_joined
        });
    }

    /// Returns the uplinks without a PUSH_ACK, and the confirmed uplinks without a downlink.
    pub(super) fn lost(&self, uplinks: Range<u16>) -> (Vec<u16>, Vec<u16>) {
        let is_unanswered = |one: &u16| is_confirmed(*one) && !self.answered.contains(one);
        let unacknowledged = uplinks.clone().filter(|one| !self.acknowledged.contains(one));
        (unacknowledged.collect(), uplinks.filter(is_unanswered).collect())
    }
}

fn is_confirmed(number: u16) -> bool {
    u32::from(number).is_multiple_of(DEVICES.confirmed_each)
}

fn receive(socket: &GatewaySocket) -> Option<Downstream> {
    loop {
        match socket.receive().ok()?.datagram {
            // nginx sends an empty datagram when a node's port is closed.
            Err(DatagramError::TooShort { len: 0 }) => {}
            datagram => return Some(datagram.unwrap()),
        }
    }
}
