//! Updates the peer links when members change their addresses.
//!
//! The node keeps an [`AddressBook`](cluster::address_book::AddressBook) with the latest addresses
//! of each member. The node fills the address book from the `Hello` messages and address lists that
//! members send. To connect to a member, the node looks up the member's address in the address
//! book. Nodes of other clusters are never added to the address book.

use cluster::address_book::{AddressEntry, ENTRIES_MAX};
use cluster::identity::NodeKey;
use planted_bugs::Bug;

use super::{PeerTable, Peers};
use crate::peer::message::{Contact, Hello};

/// A member calls for a missing one every second, so a longer silence means that it has stopped.
const SEEKER_LASTS: clock::Duration = clock::Duration::from_secs(5);

impl PeerTable {
    /// Updates every peer link to use the latest known addresses of its member.
    pub(super) fn redirect(&self) {
        for (raft_id, known) in &self.members {
            let listed = &known.contact.address;
            let addresses = match planted_bugs::planted(Bug::OldAddressOnly) {
                true => vec![listed.clone()],
                false => self.book.addresses(*raft_id, known.contact.key, listed),
            };
            let first = addresses.first().cloned().unwrap_or_default();
            if known.link.readdress(addresses) {
                tracing::info!(node = %known.contact.name, address = first, "a member has moved");
            }
        }
    }

    /// Returns whether the sender of `hello` belongs to this node's cluster.
    fn is_same_cluster(&self, hello: &Hello) -> bool {
        hello.cluster.is_some() && hello.cluster == self.hello.cluster
    }
}

impl Peers {
    /// If the sender of `hello` is a member, records the sender's address in the address book. The
    /// address is ignored if the `Hello` says that the sender's data folder might be a copy. A
    /// process that runs from a copied data folder might be at a different address than the real
    /// member.
    ///
    /// * `at`: the address that this node used to connect to the member. The argument is `None` for
    ///   an incoming connection.
    pub(super) fn record_address(&self, key: NodeKey, hello: &Hello, at: Option<&str>) {
        let mut table = self.table();
        let is_sure = table.is_same_cluster(hello) && !hello.maybe_stale;
        let Some(raft_id) = hello.raft_id.filter(|_| is_sure) else { return };
        let (boot, address) = (hello.boot, hello.address.clone());
        let mut changed =
            table.book.insert(AddressEntry { raft_id, key, boot, address, reached_at: None });
        // If the link to this member is already connected, there is no need to record an
        // alternative address for the member.
        let is_up = table.members.get(&raft_id).is_some_and(|known| known.link.is_up());
        if let Some(at) = at.filter(|_| !is_up) {
            changed |= table.book.record_reached(raft_id, key, at);
        }
        if changed {
            table.redirect();
        }
    }

    /// Records the address of a peer that has found this node through discovery. Discovery can be
    /// one-sided: a peer might find this node even though this node cannot find the peer. Recording
    /// the peer's address lets this node contact the peer too.
    pub(super) fn note_visitor(&self, hello: &Hello) {
        let (now, mut table) = (self.now(), self.table());
        if hello.discovery_state.is_some()
            && !table.is_same_cluster(hello)
            && let Ok(address) = hello.address.parse()
        {
            table.visitors.note(now, address);
        }
    }

    /// Returns the name of another member.
    pub(super) fn name_of(&self, raft_id: u64) -> Option<String> {
        self.table().members.get(&raft_id).map(|known| known.contact.name.clone())
    }

    /// Records a member of another cluster that looks for a member with this node's name.
    pub(super) fn note_seeker(&self, key: NodeKey, hello: &Hello) {
        let (now, mut table) = (self.now(), self.table());
        if hello.seeks.as_ref() == Some(&table.hello.name)
            && table.hello.cluster.is_some()
            && !table.is_same_cluster(hello)
            && let Some(raft_id) = hello.raft_id
        {
            let (name, address) = (hello.name.clone(), hello.address.clone());
            table.seeker = Some((now, Contact { raft_id, key, name, address, boot: hello.boot }));
        }
    }

    /// Returns a member of another cluster that keeps calling here for a member with this node's
    /// name.
    pub(crate) fn seeker(&self) -> Option<Contact> {
        let (now, seeker) = (self.now(), self.table().seeker.clone());
        seeker.filter(|(at, _)| now.since(*at) < SEEKER_LASTS).map(|(_, contact)| contact)
    }

    /// Returns the addresses of the nodes outside this cluster that have recently discovered this
    /// node and connected to it.
    pub(crate) fn visitors(&self) -> Vec<String> {
        let now = self.now();
        self.table().visitors.addresses(now).iter().map(ToString::to_string).collect()
    }

    /// Updates the address book with a list of addresses received from another member.
    pub(crate) fn handle_addresses(&self, hello: &Hello, entries: Vec<AddressEntry>) {
        let own = self.key();
        let mut table = self.table();
        if !table.is_same_cluster(hello) {
            return;
        }
        let mut changed = false;
        for entry in entries.into_iter().take(ENTRIES_MAX).filter(|entry| entry.key != own) {
            changed |= table.book.insert(entry);
        }
        if changed {
            table.redirect();
        }
    }

    /// Returns the addresses of all known members, including this node. The first tuple field is a
    /// counter that increases whenever the address book changes.
    pub(crate) fn addresses(&self) -> (u64, Vec<AddressEntry>) {
        let key = self.key();
        let table = self.table();
        let hello = &table.hello;
        let own = hello.raft_id.map(|raft_id| AddressEntry {
            raft_id,
            key,
            boot: hello.boot,
            address: hello.address.clone(),
            reached_at: None,
        });
        let all = own.into_iter().chain(table.book.entries().cloned());
        (table.book.version(), all.take(ENTRIES_MAX).collect())
    }
}
