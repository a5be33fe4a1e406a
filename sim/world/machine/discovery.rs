//! Simulates an unreliable discovery service, in which nodes look up the addresses of their peers.
//!
//! Each node gets different lookup results, because real DNS servers and API servers respond from
//! caches that can disagree. A simulated lookup can fail, omit nodes, or return an address on which
//! no node listens.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use cluster::discovery::Lookup;
use cluster::identity::PeerAddress;
use host::membership::discovery::DiscoveryHandle;

use super::addresses::Addresses;
use crate::rng::Rng;
use crate::runtime::sleep_virtual;

/// Interval between simulated discovery lookups.
const ANSWER_EVERY: Duration = Duration::from_secs(1);
/// After a node boots, its first few discovery lookups return no addresses. The number of lookups
/// that return no addresses is chosen at random from `0..EMPTY_MAX`.
const EMPTY_MAX: u64 = 12;
/// Probability that a discovery lookup fails.
const FAILS: f64 = 0.05;
/// Probability that any given address is included in the result of a discovery lookup.
const LISTS: f64 = 0.6;
/// An IP address that belongs to no node. Discovery lookups sometimes return this address, to
/// simulate a stale entry.
const STALE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 7, 200));

/// Periodically simulates a lookup of peer addresses for one node. Each lookup result is passed to
/// the node through the `board` argument. Runs until the node's process exits.
///
/// * `address`: converts a node's IP address into its peer address.
pub(crate) async fn answer(
    board: DiscoveryHandle,
    places: Addresses,
    mut rng: Rng,
    address: fn(&IpAddr) -> PeerAddress,
) {
    let empty = rng.below(EMPTY_MAX);
    for count in 0..=u64::MAX {
        let all = places.all().into_iter().chain([STALE]);
        let listed = all.filter(|_| count >= empty && rng.chance(LISTS));
        let finding = Lookup { addresses: listed.map(|ip| address(&ip)).collect(), blocker: None };
        board.record_lookup(if rng.chance(FAILS) {
            Err("no answer".to_owned())
        } else {
            Ok(finding)
        });
        sleep_virtual(ANSWER_EVERY).await;
    }
}
