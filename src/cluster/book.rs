//! Remembers the addresses at which the members of a cluster can be reached.
//!
//! A member's network address can change whenever the member restarts. Each entry in the address
//! table therefore records the member's boot counter, in addition to its Raft id and public key. A
//! member can restart with a new address, and a different node can then take over the old address.
//! When two reports of a member's address conflict, the report with the higher boot counter wins. A
//! node learns a member's address from the Raft log, from the member itself or from any other node.
//!
//! A member might also be reachable at an address other than the one that it announces. For
//! example, a member announces the wrong address if its machine has moved and its settings have not
//! been updated. In that case, this module stores both the member's announced address and the
//! address at which the member was actually reached.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use crate::RaftId;
use crate::identity::NodeKey;

/// Maximum number of cluster members whose network addresses a node stores. This limit is generous:
/// a cluster has at most nine members, and the addresses of removed members are deleted.
pub const PLACES_MAX: usize = 32;
/// Maximum length of a member's stored network address, in bytes. The longest DNS name has 253
/// bytes.
pub const ADDRESS_LEN_MAX: usize = 300;

/// The network addresses of one cluster member, valid until that member restarts.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Place {
    /// The member's Raft id.
    #[n(0)]
    pub raft_id: RaftId,
    /// The identity key of the member's node.
    #[n(1)]
    pub key: NodeKey,
    /// The member's boot counter, starting at 1. The value 0 means that the counter is unknown.
    #[n(2)]
    pub boot: u64,
    /// Address that the member announces, in the form `host:port`.
    #[n(3)]
    pub address: String,
    /// An address at which the member was actually reached, if that differs from the announced
    /// address. The format is `host:port`.
    #[n(4)]
    pub found: Option<String>,
}

impl Place {
    fn is_sound(&self) -> bool {
        let all = self.found.iter().chain([&self.address]);
        all.into_iter().all(|address| address.len() <= ADDRESS_LEN_MAX)
    }
}

/// A table of the network addresses of all cluster members. When a member restarts, its new
/// addresses replace the old ones.
#[derive(Clone, Debug, Default)]
pub struct Book {
    places: BTreeMap<(RaftId, NodeKey), Place>,
    /// Counts the changes made to this address table.
    edition: u64,
}

impl Book {
    /// Stores a member's reported addresses. An outdated report, whose boot counter is lower than
    /// the stored one, is ignored.
    ///
    /// * Returns whether the address table changed.
    pub fn enter(&mut self, place: Place) -> bool {
        let name = (place.raft_id, place.key);
        let has_room = self.places.len() < PLACES_MAX;
        let changes = match self.places.get_mut(&name) {
            _ if !place.is_sound() => false,
            Some(known) if place.boot > known.boot => {
                *known = place;
                true
            }
            // A member announces its own address, but another node might report that it reached the
            // member at a different address. Keep only the first alternative address that is
            // reported. For example, nodes A and B might each connect to node C through a different
            // address. If each node's report overwrote the previous one, the stored address would
            // alternate between the two addresses forever.
            Some(known) if place.boot == known.boot && known.found.is_none() => {
                known.found = place.found.filter(|found| *found != known.address);
                known.found.is_some()
            }
            Some(_) => false,
            None if has_room => {
                self.places.insert(name, place);
                true
            }
            None => false,
        };
        self.edition += u64::from(changes);
        changes
    }

    /// Records an address at which this node has successfully contacted a member.
    ///
    /// * Returns whether the address table changed.
    pub fn find(&mut self, raft_id: RaftId, key: NodeKey, at: &str) -> bool {
        let Some(known) = self.places.get_mut(&(raft_id, key)) else { return false };
        if known.address == at || known.found.as_deref() == Some(at) || at.len() > ADDRESS_LEN_MAX {
            return false;
        }
        known.found = Some(at.to_owned());
        self.edition += 1;
        true
    }

    /// Calls `is_gone` with each member's Raft id, and deletes the member's addresses if the result
    /// is `true`.
    pub fn forget(&mut self, is_gone: impl Fn(RaftId) -> bool) {
        self.places.retain(|(raft_id, _), _| !is_gone(*raft_id));
    }

    /// Returns the stored addresses of all members, ordered by Raft id.
    pub fn places(&self) -> impl Iterator<Item = &Place> {
        self.places.values()
    }

    /// Returns how many times this address table has changed. After each change, this node needs to
    /// send its table of member addresses to the other nodes.
    pub fn edition(&self) -> u64 {
        self.edition
    }

    /// Returns the possible addresses of a member. The addresses are in the order in which they
    /// should be tried.
    ///
    /// * `listed`: the address that the Raft log records for the member. This address might be
    ///   outdated.
    pub fn addresses(&self, raft_id: RaftId, key: NodeKey, listed: &str) -> Vec<String> {
        let place = self.places.get(&(raft_id, key));
        let known = place.into_iter().flat_map(|place| place.found.iter().chain([&place.address]));
        let mut addresses: Vec<String> = Vec::new();
        for address in known.map(String::as_str).chain([listed]) {
            if addresses.iter().all(|one| one != address) {
                addresses.push(address.to_owned());
            }
        }
        addresses
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: NodeKey = NodeKey([7; 32]);

    fn place(boot: u64, address: &str, found: Option<&str>) -> Place {
        let (address, found) = (address.to_owned(), found.map(ToOwned::to_owned));
        Place { raft_id: 1, key: KEY, boot, address, found }
    }

    #[test]
    fn the_later_start_wins_in_any_order_of_reports() {
        let reports =
            [place(3, "old:1", None), place(5, "new:1", None), place(4, "between:1", None)];
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let mut book = Book::default();
            for report in order {
                book.enter(reports[report].clone());
            }
            assert_eq!(book.addresses(1, KEY, "old:1"), ["new:1", "old:1"], "{order:?}");
        }
    }

    #[test]
    fn a_member_found_elsewhere_is_tried_there_first_until_it_starts_again() {
        let mut book = Book::default();
        assert!(!book.find(1, KEY, "b:1"), "this member is not known");
        assert!(book.enter(place(2, "a:1", None)));
        assert!(!book.find(1, KEY, "a:1"), "it is where it says");
        assert!(book.find(1, KEY, "b:1") && !book.find(1, KEY, "b:1"));
        assert_eq!(book.addresses(1, KEY, "a:1"), ["b:1", "a:1"]);
        assert!(!book.enter(place(2, "a:1", Some("c:1"))), "this node knows better");
        assert!(book.enter(place(3, "d:1", None)));
        assert_eq!(book.addresses(1, KEY, "a:1"), ["d:1", "a:1"]);
    }

    #[test]
    fn two_books_agree_after_a_few_exchanges_and_then_stay_as_they_are() {
        let (mut one, mut two) = (Book::default(), Book::default());
        one.enter(place(2, "a:1", None));
        one.find(1, KEY, "b:1");
        two.enter(place(2, "a:1", None));
        two.find(1, KEY, "c:1");
        let before = (one.edition(), two.edition());
        for _ in 0..3 {
            for place in one.places() {
                two.enter(place.clone());
            }
            for place in two.places() {
                one.enter(place.clone());
            }
        }
        assert_eq!((one.edition(), two.edition()), before);
        let mut three = Book::default();
        assert!(three.enter(one.places().next().unwrap().clone()));
        assert_eq!(three.addresses(1, KEY, "a:1"), ["b:1", "a:1"]);
    }

    #[test]
    fn the_book_is_bounded_and_forgets_removed_members() {
        let mut book = Book::default();
        for raft_id in 0..100 {
            book.enter(Place { raft_id, ..place(1, "a:1", None) });
        }
        assert_eq!(book.places().count(), PLACES_MAX);
        assert!(!book.enter(place(9, &"a".repeat(ADDRESS_LEN_MAX + 1), None)));
        book.forget(|raft_id| raft_id < 10);
        assert!(book.enter(Place { raft_id: 99, ..place(1, "a:1", None) }));
        assert_eq!(book.addresses(3, KEY, "listed:1"), ["listed:1"]);
    }

    #[test]
    fn a_place_keeps_its_encoding() {
        let place = place(2, "a:1", Some("b:1"));
        let bytes = minicbor::to_vec(&place).unwrap();
        assert_eq!(bytes.len(), 1 + 1 + 34 + 1 + 4 + 4);
        assert_eq!(minicbor::decode::<Place>(&bytes).unwrap(), place);
    }
}
