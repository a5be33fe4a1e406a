//! Updates the links when members change their addresses.
//!
//! Every greeting and every message with addresses updates a [`Book`], which contains the latest
//! addresses of each member. The links then use the addresses in the book. Nodes of other clusters
//! are not added to the book.

use cluster::book::{PLACES_MAX, Place};
use cluster::identity::NodeKey;
use sabotage::Bug;

use super::{Peers, Standing};
use crate::message::peer::Hello;
use crate::world::World;

impl<W: World> Standing<W> {
    /// Updates the addresses of each link from the address book.
    pub(super) fn redirect(&self) {
        for (raft_id, known) in &self.members {
            let listed = &known.contact.address;
            let addresses = match sabotage::planted(Bug::OldAddressOnly) {
                true => vec![listed.clone()],
                false => self.book.addresses(*raft_id, known.contact.key, listed),
            };
            let first = addresses.first().cloned().unwrap_or_default();
            if known.link.readdress(addresses) {
                tracing::info!(node = %known.contact.name, address = first, "a member has moved");
            }
        }
    }

    /// Returns whether the node that has sent `hello` belongs to this node's cluster.
    fn is_fellow(&self, hello: &Hello) -> bool {
        hello.cluster.is_some() && hello.cluster == self.hello.cluster
    }
}

impl<W: World> Peers<W> {
    /// Adds the address in another node's greeting to the address book, if that node is a member.
    /// The address of a node on a copied data folder is ignored, because the original node can
    /// start again.
    ///
    /// * `at`: the address at which this node has reached the member. `None` if the member has
    ///   connected to this node.
    pub(super) fn meet(&self, key: NodeKey, hello: &Hello, at: Option<&str>) {
        let mut standing = self.standing();
        let is_sure = standing.is_fellow(hello) && !hello.doubtful;
        let Some(raft_id) = hello.raft_id.filter(|_| is_sure) else { return };
        let (boot, address) = (hello.boot, hello.address.clone());
        let mut changed = standing.book.enter(Place { raft_id, key, boot, address, found: None });
        // A connected link needs no second address.
        let is_up = standing.members.get(&raft_id).is_some_and(|known| known.link.is_up());
        if let Some(at) = at.filter(|_| !is_up) {
            changed |= standing.book.find(raft_id, key, at);
        }
        if changed {
            standing.redirect();
        }
    }

    /// Records the address of a node that has found this one by discovery. Discovery may not list
    /// that node here, and both sides must know each other.
    pub(super) fn note_visitor(&self, hello: &Hello) {
        let (now, mut standing) = (self.now(), self.standing());
        if hello.posture.is_some()
            && !standing.is_fellow(hello)
            && let Ok(address) = hello.address.parse()
        {
            standing.visitors.note(now, address);
        }
    }

    /// Returns the addresses of the nodes that have found this one recently, and are no members.
    pub(crate) fn visitors(&self) -> Vec<String> {
        let now = self.now();
        self.standing().visitors.addresses(now).iter().map(ToString::to_string).collect()
    }

    /// Adds the addresses that another member has sent to the address book.
    pub(crate) fn hear_places(&self, hello: &Hello, places: Vec<Place>) {
        let own = self.key();
        let mut standing = self.standing();
        if !standing.is_fellow(hello) {
            return;
        }
        let mut changed = false;
        for place in places.into_iter().take(PLACES_MAX).filter(|place| place.key != own) {
            changed |= standing.book.enter(place);
        }
        if changed {
            standing.redirect();
        }
    }

    /// Returns the edition of the address book, and the addresses of this node and of all known
    /// members.
    pub(crate) fn places(&self) -> (u64, Vec<Place>) {
        let key = self.key();
        let standing = self.standing();
        let hello = &standing.hello;
        let own = hello.raft_id.map(|raft_id| Place {
            raft_id,
            key,
            boot: hello.boot,
            address: hello.address.clone(),
            found: None,
        });
        let all = own.into_iter().chain(standing.book.places().cloned());
        (standing.book.edition(), all.take(PLACES_MAX).collect())
    }
}
