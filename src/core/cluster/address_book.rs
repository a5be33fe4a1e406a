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
/// a cluster has at most 25 members, and the addresses of removed members are deleted.
pub const ENTRIES_MAX: usize = 32;
/// Maximum length of a member's stored network address, in bytes. The longest DNS name has 253
/// bytes.
pub const ADDRESS_LEN_MAX: usize = 300;

/// The network addresses of one cluster member, valid until that member restarts.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AddressEntry {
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
    pub reached_at: Option<String>,
}

impl AddressEntry {
    fn is_valid(&self) -> bool {
        let all = self.reached_at.iter().chain([&self.address]);
        all.into_iter().all(|address| address.len() <= ADDRESS_LEN_MAX)
    }
}

/// A table of the network addresses of all cluster members. When a member restarts, its new
/// addresses replace the old ones.
#[derive(Clone, Debug, Default)]
pub struct AddressBook {
    entries: BTreeMap<(RaftId, NodeKey), AddressEntry>,
    /// Counts the changes made to this address table.
    version: u64,
}

impl AddressBook {
    /// Stores a member's reported addresses. An outdated report, whose boot counter is lower than
    /// the stored one, is ignored.
    ///
    /// * Returns whether the address table changed.
    pub fn insert(&mut self, entry: AddressEntry) -> bool {
        let name = (entry.raft_id, entry.key);
        let has_space = self.entries.len() < ENTRIES_MAX;
        let changes = match self.entries.get_mut(&name) {
            _ if !entry.is_valid() => false,
            Some(known) if entry.boot > known.boot => {
                *known = entry;
                true
            }
            // A member announces its own address, but another node might report that it reached the
            // member at a different address. Keep only the first alternative address that is
            // reported. For example, nodes A and B might each connect to node C through a different
            // address. If each node's report overwrote the previous one, the stored address would
            // alternate between the two addresses forever.
            Some(known) if entry.boot == known.boot && known.reached_at.is_none() => {
                known.reached_at = entry.reached_at.filter(|found| *found != known.address);
                known.reached_at.is_some()
            }
            Some(_) => false,
            None if has_space => {
                self.entries.insert(name, entry);
                true
            }
            None => false,
        };
        self.version += u64::from(changes);
        changes
    }

    /// Records an address at which this node has successfully contacted a member.
    ///
    /// * Returns whether the address table changed.
    pub fn record_reached(&mut self, raft_id: RaftId, key: NodeKey, at: &str) -> bool {
        let Some(known) = self.entries.get_mut(&(raft_id, key)) else { return false };
        if known.address == at
            || known.reached_at.as_deref() == Some(at)
            || at.len() > ADDRESS_LEN_MAX
        {
            return false;
        }
        known.reached_at = Some(at.to_owned());
        self.version += 1;
        true
    }

    /// Calls `is_gone` with each member's Raft id, and deletes the member's addresses if the result
    /// is `true`.
    pub fn forget(&mut self, is_gone: impl Fn(RaftId) -> bool) {
        self.entries.retain(|(raft_id, _), _| !is_gone(*raft_id));
    }

    /// Returns the stored addresses of all members, ordered by Raft id.
    pub fn entries(&self) -> impl Iterator<Item = &AddressEntry> {
        self.entries.values()
    }

    /// Returns how many times this address table has changed. After each change, this node needs to
    /// send its table of member addresses to the other nodes.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns the possible addresses of a member. The addresses are in the order in which they
    /// should be tried.
    ///
    /// * `listed`: the address that the Raft log records for the member. This address might be
    ///   outdated.
    pub fn addresses(&self, raft_id: RaftId, key: NodeKey, listed: &str) -> Vec<String> {
        let entry = self.entries.get(&(raft_id, key));
        let known =
            entry.into_iter().flat_map(|entry| entry.reached_at.iter().chain([&entry.address]));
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

    fn entry(boot: u64, address: &str, found: Option<&str>) -> AddressEntry {
        let (address, found) = (address.to_owned(), found.map(ToOwned::to_owned));
        AddressEntry { raft_id: 1, key: KEY, boot, address, reached_at: found }
    }

    #[test]
    fn the_later_start_wins_in_any_order_of_reports() {
        let reports =
            [entry(3, "old:1", None), entry(5, "new:1", None), entry(4, "between:1", None)];
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let mut book = AddressBook::default();
            for report in order {
                book.insert(reports[report].clone());
            }
            assert_eq!(book.addresses(1, KEY, "old:1"), ["new:1", "old:1"], "{order:?}");
        }
    }

    #[test]
    fn a_member_found_elsewhere_is_tried_there_first_until_it_starts_again() {
        let mut book = AddressBook::default();
        assert!(!book.record_reached(1, KEY, "b:1"), "this member is not known");
        assert!(book.insert(entry(2, "a:1", None)));
        assert!(!book.record_reached(1, KEY, "a:1"), "it is where it says");
        assert!(book.record_reached(1, KEY, "b:1") && !book.record_reached(1, KEY, "b:1"));
        assert_eq!(book.addresses(1, KEY, "a:1"), ["b:1", "a:1"]);
        assert!(!book.insert(entry(2, "a:1", Some("c:1"))), "this node knows better");
        assert!(book.insert(entry(3, "d:1", None)));
        assert_eq!(book.addresses(1, KEY, "a:1"), ["d:1", "a:1"]);
    }

    #[test]
    fn two_address_books_agree_after_a_few_exchanges_and_then_stay_as_they_are() {
        let (mut one, mut two) = (AddressBook::default(), AddressBook::default());
        one.insert(entry(2, "a:1", None));
        one.record_reached(1, KEY, "b:1");
        two.insert(entry(2, "a:1", None));
        two.record_reached(1, KEY, "c:1");
        let before = (one.version(), two.version());
        for _ in 0..3 {
            for entry in one.entries() {
                two.insert(entry.clone());
            }
            for entry in two.entries() {
                one.insert(entry.clone());
            }
        }
        assert_eq!((one.version(), two.version()), before);
        let mut three = AddressBook::default();
        assert!(three.insert(one.entries().next().unwrap().clone()));
        assert_eq!(three.addresses(1, KEY, "a:1"), ["b:1", "a:1"]);
    }

    #[test]
    fn the_address_book_is_bounded_and_forgets_removed_members() {
        let mut book = AddressBook::default();
        for raft_id in 0..100 {
            book.insert(AddressEntry { raft_id, ..entry(1, "a:1", None) });
        }
        assert_eq!(book.entries().count(), ENTRIES_MAX);
        assert!(!book.insert(entry(9, &"a".repeat(ADDRESS_LEN_MAX + 1), None)));
        book.forget(|raft_id| raft_id < 10);
        assert!(book.insert(AddressEntry { raft_id: 99, ..entry(1, "a:1", None) }));
        assert_eq!(book.addresses(3, KEY, "listed:1"), ["listed:1"]);
    }

    #[test]
    fn an_entry_keeps_its_encoding() {
        let entry = entry(2, "a:1", Some("b:1"));
        let bytes = minicbor::to_vec(&entry).unwrap();
        assert_eq!(bytes.len(), 1 + 1 + 34 + 1 + 4 + 4);
        assert_eq!(minicbor::decode::<AddressEntry>(&bytes).unwrap(), entry);
    }
}
