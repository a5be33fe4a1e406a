//! Tracks the gateways that have recently sent datagrams, and the address to which each gateway's
//! downlinks are sent. When there are too many gateways, the least recently seen gateway is
//! evicted.
//!
//! Downlinks are sent to the source address of the gateway's latest PULL_DATA. The source address
//! of a PUSH_DATA is not used for downlinks, because a packet forwarder listens for downlinks on a
//! different port. The address of a packet forwarder behind a NAT might change.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use clock::{Duration, Instant};
use lorawan::{CounterSample, GatewayEui};
use planted_bugs::Bug;

use super::datagram::Version;
use super::power::TxPowers;
use super::return_address::ReturnAddresses;

/// The path to a gateway: the address to which its downlinks are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Path {
    /// The source address of the latest PULL_DATA.
    pub address: SocketAddr,
    /// The arrival time of the latest PULL_DATA.
    pub last_pull: Instant,
    /// The protocol version of the latest PULL_DATA. The forwarder ignores a PULL_RESP with a
    /// different protocol version.
    pub version: Version,
}

/// The information that a listener keeps about one gateway.
#[derive(Clone, Debug)]
pub struct SeenGateway {
    /// The arrival time of the gateway's first datagram.
    pub first_seen: Instant,
    /// The arrival time of the gateway's latest datagram.
    pub last_seen: Instant,
    /// The source address of the gateway's latest datagram of any type.
    pub last_address: SocketAddr,
    /// Number of PUSH_DATA datagrams received.
    pub pushes: u64,
    /// Number of PULL_DATA datagrams received.
    pub pulls: u64,
    /// Number of valid frames received. The frames of an unregistered gateway are counted too,
    /// although they are dropped.
    pub frames: u64,
    /// The address for the gateway's downlinks; `None` until its first PULL_DATA.
    pub path: Option<Path>,
    pub(crate) powers: TxPowers,
    counter: Option<CounterSample>,
    /// The addresses of any other packet forwarders that use the same gateway EUI.
    pub(crate) addresses: ReturnAddresses,
}

impl SeenGateway {
    fn new(now: Instant, from: SocketAddr) -> Self {
        Self {
            first_seen: now,
            last_seen: now,
            last_address: from,
            pushes: 0,
            pulls: 0,
            frames: 0,
            path: None,
            powers: TxPowers::default(),
            counter: None,
            addresses: ReturnAddresses::default(),
        }
    }

    /// Records a sample of the concentrator's microsecond counter. `at` is the time at which the
    /// server received the counter value. Because of network latency, the sample is already
    /// slightly out of date when it arrives.
    pub(crate) fn observe_counter(&mut self, at: Instant, tmst: u32) {
        if !self.addresses.is_one() {
            return;
        }
        let counter = CounterSample { tmst, at };
        if self.counter.is_some_and(|before| before.is_across_restart(counter)) {
            // The gateway has restarted, and might have a different power table now.
            self.powers = TxPowers::default();
        }
        self.counter = Some(counter);
    }

    /// Returns the time remaining until the concentrator's counter reaches `tmst`, or zero if the
    /// counter has already passed that value. Returns `None` if the concentrator's counter has not
    /// been sampled yet. Also returns `None` if several packet forwarders share this gateway's EUI,
    /// because their concentrators have unrelated `tmst` counters.
    ///
    /// The result is slightly too large, because the gateway's latest `tmst` reading was already a
    /// little old when it reached the server.
    pub(crate) fn time_until(&self, now: Instant, tmst: u32) -> Option<Duration> {
        let CounterSample { tmst: seen, at } = self.counter.filter(|_| self.addresses.is_one())?;
        let elapsed = now.since(at).as_micros();
        // The concentrator's counter wraps every 71.6 minutes. With wrapping subtraction, a `tmst`
        // that has just passed appears to be almost 71.6 minutes in the future. If `tmst` appears
        // to be more than 35.8 minutes (half the counter's range) in the future, assume that it has
        // already passed.
        let ahead = tmst.wrapping_sub(seen);
        let ahead = if ahead > u32::MAX / 2 { 0 } else { u128::from(ahead) };
        Some(Duration::from_micros(u64::try_from(ahead.saturating_sub(elapsed)).unwrap_or(0)))
    }
}

/// A bounded list of recently seen gateways. When the list is full, adding a gateway evicts the
/// least recently seen gateway.
#[derive(Debug)]
pub(crate) struct SeenList {
    limit: usize,
    gateways: BTreeMap<GatewayEui, SeenGateway>,
    by_age: BTreeSet<(Instant, GatewayEui)>,
}

impl SeenList {
    pub(crate) fn new(limit: usize) -> Self {
        assert!(limit > 0, "the list has room for a gateway");
        Self { limit, gateways: BTreeMap::new(), by_age: BTreeSet::new() }
    }

    /// Records that a datagram has arrived from the gateway. Returns `true` if the gateway was not
    /// already in the list.
    pub(crate) fn touch(&mut self, now: Instant, gateway: GatewayEui, from: SocketAddr) -> bool {
        let known = self.remove(gateway);
        let is_new = known.is_none();
        let mut entry = known.unwrap_or_else(|| SeenGateway::new(now, from));
        entry.last_seen = now;
        entry.last_address = from;
        self.insert(gateway, entry);
        is_new
    }

    /// Adds a gateway to the list. If the list is full, the least recently seen gateway is evicted.
    pub(crate) fn insert(&mut self, gateway: GatewayEui, entry: SeenGateway) {
        self.remove(gateway);
        if self.gateways.len() == self.limit
            && !planted_bugs::planted(Bug::UnknownGatewaysUnbounded)
            && let Some((_, oldest)) = self.by_age.pop_first()
        {
            self.gateways.remove(&oldest);
        }
        self.by_age.insert((entry.last_seen, gateway));
        self.gateways.insert(gateway, entry);
        assert!(self.by_age.len() == self.gateways.len(), "both views hold the same gateways");
    }

    pub(crate) fn remove(&mut self, gateway: GatewayEui) -> Option<SeenGateway> {
        let entry = self.gateways.remove(&gateway)?;
        self.by_age.remove(&(entry.last_seen, gateway));
        Some(entry)
    }

    pub(crate) fn entry(&self, gateway: GatewayEui) -> Option<&SeenGateway> {
        self.gateways.get(&gateway)
    }

    pub(crate) fn entry_mut(&mut self, gateway: GatewayEui) -> Option<&mut SeenGateway> {
        self.gateways.get_mut(&gateway)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (GatewayEui, &SeenGateway)> {
        self.gateways.iter().map(|(gateway, entry)| (*gateway, entry))
    }
}
