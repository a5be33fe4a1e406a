//! Selects the node to which an MQTT client connects. A client either always connects to the same
//! node, or picks a random node for each connection. If a node does not accept the client, the
//! client tries the next node.

use std::net::SocketAddr;

use crate::rng::{Rng, Seed};

/// The nodes to which one MQTT client can connect.
#[derive(Debug)]
pub(crate) struct NodePicker {
    servers: Vec<SocketAddr>,
    /// Index of the node that the client most recently tried to connect to.
    place: usize,
    anywhere: bool,
    /// True if the client's latest connection attempt has not succeeded yet.
    refused: bool,
    rng: Rng,
}

impl NodePicker {
    /// Creates the node selector for one MQTT client. `place` is this client's index in the list of
    /// all simulated MQTT clients. Client 0 tries the first node, client 1 the second, and so on,
    /// which spreads the clients across the nodes.
    ///
    /// * `servers`: the MQTT addresses of the nodes. The list must not be empty.
    /// * `anywhere`: if true, the client picks a random node each time it connects.
    pub(crate) fn new(seed: Seed, place: u32, servers: Vec<SocketAddr>, anywhere: bool) -> Self {
        let rng = seed.stream(&format!("doors app{}", place + 1));
        let place = place as usize % servers.len();
        Self { servers, place, anywhere, refused: false, rng }
    }

    /// Returns the address for the client's next connection.
    ///
    /// * `core`: the addresses of the nodes that the client is allowed to connect to. An empty list
    ///   means no restriction.
    pub(super) fn next(&mut self, core: &[SocketAddr]) -> SocketAddr {
        let drawn = self.rng.index(self.servers.len());
        if self.refused {
            self.place = (self.place + 1) % self.servers.len();
        } else if self.anywhere {
            self.place = drawn;
        }
        self.refused = true;
        let open = |place: usize| core.is_empty() || core.contains(&self.servers[place]);
        let mut places = (self.place..self.servers.len()).chain(0..self.place);
        self.place = places.find(|place| open(*place)).unwrap_or(self.place);
        self.servers[self.place]
    }

    /// Returns a suffix such as " to n2", which names the client's node in trace messages. Returns
    /// an empty string if the cluster has only one node.
    pub(super) fn suffix(&self) -> String {
        let several = self.servers.len() > 1;
        if several { format!(" to n{}", self.place + 1) } else { String::new() }
    }

    /// Returns the name of the node that the client most recently tried to connect to.
    pub(super) fn node(&self) -> String {
        format!("n{}", self.place + 1)
    }

    /// Records that the node has accepted the client.
    pub(super) fn let_in(&mut self) {
        self.refused = false;
    }

    /// Returns `true` if the client is no longer allowed to use its current node and must switch to
    /// another. The argument lists the node addresses that the client is allowed to connect to. An
    /// empty list allows all nodes.
    pub(super) fn is_outside(&self, core: &[SocketAddr]) -> bool {
        !core.is_empty() && !core.contains(&self.servers[self.place])
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn servers(count: u8) -> Vec<SocketAddr> {
        (1..=count).map(|host| SocketAddr::from(([10, 0, 0, host], 1_883))).collect()
    }

    #[test]
    fn a_client_stays_with_its_node_until_that_does_not_let_it_in() {
        let all = servers(3);
        let mut picker = NodePicker::new(Seed(1), 4, all.clone(), false);
        assert_eq!(picker.next(&[]), all[1]);
        picker.let_in();
        assert_eq!(picker.next(&[]), all[1]);
        assert_eq!(
            [picker.next(&[]), picker.next(&[]), picker.next(&[])],
            [all[2], all[0], all[1]]
        );
        picker.let_in();
        assert!(picker.is_outside(&all[2..]) && !picker.is_outside(&[]));
        assert_eq!(picker.next(&all[2..]), all[2]);
        assert_eq!(picker.next(&all[2..]), all[2], "there is no other");
    }

    #[test]
    fn a_client_goes_anywhere_if_it_may() {
        let all = servers(3);
        let mut picker = NodePicker::new(Seed(1), 0, all.clone(), true);
        let mut seen = BTreeSet::new();
        for _ in 0..100 {
            seen.insert(picker.next(&[]));
            picker.let_in();
        }
        assert_eq!(seen.len(), 3);
        let mut only = NodePicker::new(Seed(1), 7, servers(1), true);
        assert_eq!([only.next(&[]), only.next(&[])], [all[0]; 2]);
    }
}
