//! A source of addresses that is often wrong, for nodes that use discovery.
//!
//! Real name servers and API servers answer from caches, so each node gets answers of its own. An
//! answer can fail, lack nodes, and contain addresses at which no node listens.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use cluster::discovery::Finding;
use cluster::identity::PeerAddress;
use host::discovery::Board;

use super::places::Places;
use crate::dice::Dice;
use crate::runtime::sleep_virtual;

/// Time between two answers.
const ANSWER_EVERY: Duration = Duration::from_secs(1);
/// After a node's start, up to this many answers are empty.
const EMPTY_MAX: u64 = 12;
/// Share of the answers that fail.
const FAILS: f64 = 0.05;
/// Chance that an answer contains a certain node.
const LISTS: f64 = 0.6;
/// An address that no node has.
const STALE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 7, 200));

/// Posts answers to the board of one node, until the node's process ends.
///
/// * `address`: makes the address of a node from its IP address.
pub(super) async fn answer(
    board: Board,
    places: Places,
    mut dice: Dice,
    address: fn(&IpAddr) -> PeerAddress,
) {
    let empty = dice.below(EMPTY_MAX);
    for count in 0.. {
        let all = places.all().into_iter().chain([STALE]);
        let listed = all.filter(|_| count >= empty && dice.chance(LISTS));
        let finding =
            Finding { addresses: listed.map(|ip| address(&ip)).collect(), obstacle: None };
        board.post(if dice.chance(FAILS) { Err("no answer".to_owned()) } else { Ok(finding) });
        sleep_virtual(ANSWER_EVERY).await;
    }
}
