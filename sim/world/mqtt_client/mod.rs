//! Simulates MQTT clients in three roles:
//!
//! * A client in the *listener* role behaves like a customer's application. The client has a
//!   persistent session and subscribes to all events at QoS 1.
//! * An *onlooker* is an MQTT client that always connects with a clean session and subscribes to
//!   `#` at QoS 0. Despite the wildcard, the client must receive only the messages that its account
//!   is allowed to read.
//! * A *publisher* is an MQTT client that publishes messages. Each publisher also subscribes to its
//!   own topics, so it both sends and receives messages.
//!
//! All clients reconnect whenever their connection closes. Clients in the same role differ in their
//! behaviour, for example in their keep-alive time.
//!
//! The module [`connection`] implements the client itself. The code that chooses a node for each
//! connection is in the module [`node_picker`]. The module [`publisher`] creates the messages that
//! a client publishes. The module [`abandoned`] handles connections that a client has abandoned
//! without closing them.

mod abandoned;
mod behaviour;
mod connection;
mod node_picker;
mod publisher;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft_rt::WatchSender as _;
use scenario::Clients;

pub(crate) use connection::AppClient;
pub(crate) use node_picker::NodePicker;

use super::operator::Account;
use crate::clocks::virtual_now;
use crate::runtime::{WatchRx, WatchTx, locked, watched};

/// The role of a simulated MQTT client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientRole {
    /// The client has a persistent session and subscribes to all events at QoS 1.
    Listener,
    /// The client always connects with a clean session and subscribes to all topics at QoS 0.
    CleanListener {
        /// True if the client's account belongs to an application that has no devices, and
        /// therefore produces no events.
        foreign: bool,
    },
    /// The client publishes messages and subscribes to the topics that it publishes on.
    Publisher {
        /// True if the client's account has access to all topics, rather than only one
        /// application's topics.
        wide: bool,
    },
}

impl ClientRole {
    /// Returns the role of a client. `place` is the client's index among all clients. The first
    /// `clients.count` clients are subscribers with a persistent session. The next
    /// `clients.transient` clients are subscribers with a clean session. All remaining clients are
    /// publishers. Half of the clean-session subscribers use the MQTT account of a separate LoRaWAN
    /// application, which has no devices. Half of the publishers are allowed to use all topics.
    pub(crate) fn of(clients: &Clients, place: u32) -> Self {
        let Some(onlooker) = place.checked_sub(clients.count) else { return Self::Listener };
        match onlooker.checked_sub(clients.transient) {
            None => Self::CleanListener { foreign: onlooker % 2 == 1 },
            Some(publisher) => Self::Publisher { wide: publisher % 2 == 1 },
        }
    }
}

/// How the simulator currently wants an MQTT client to behave: work normally, stay disconnected, or
/// stop reading.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ClientMode {
    /// The client connects and reads everything that the node sends.
    #[default]
    Here,
    /// The client stays disconnected.
    Away,
    /// The client connects, but does not read from its socket.
    Slow,
}

#[derive(Debug, Default)]
struct ClientStatus {
    subscribed: bool,
    settled: bool,
    mode: ClientMode,
    resting: bool,
    /// If this list is not empty, the client connects only to the nodes at these addresses.
    core: Vec<SocketAddr>,
    /// New credentials that the simulator has assigned to the client, and that the client has not
    /// started using yet.
    account: Option<Account>,
    /// The client's most recent successful connection. The pair holds the connection's sequence
    /// number and the time at which a node accepted the connection.
    newest: Option<(u64, Duration)>,
    /// Number of still-open connections that the client has abandoned.
    abandoned: usize,
}

#[derive(Debug)]
struct Shared {
    part: ClientRole,
    shown: Mutex<ClientStatus>,
    wake: Mutex<WatchTx<u64>>,
    woken: WatchRx<u64>,
}

/// A handle to observe and control a simulated MQTT client. Clones refer to the same client.
#[derive(Clone, Debug)]
pub(crate) struct ClientHandle(Arc<Shared>);

impl ClientHandle {
    fn new(part: ClientRole) -> Self {
        let (wake, woken) = watched(0);
        let (shown, wake) = (Mutex::default(), Mutex::new(wake));
        Self(Arc::new(Shared { part, shown, wake, woken }))
    }

    pub(crate) fn part(&self) -> ClientRole {
        self.0.part
    }

    /// Returns whether any node has confirmed the client's subscriptions so far.
    pub(crate) fn is_subscribed(&self) -> bool {
        locked(&self.0.shown).subscribed
    }

    /// Returns whether the client is connected and subscribed, and has no requests in flight.
    pub(crate) fn is_settled(&self) -> bool {
        locked(&self.0.shown).settled
    }

    /// Tells the client to reconnect with the credentials of `account`.
    pub(crate) fn set_account(&self, account: Account) {
        self.notify(|shown| shown.account = Some(account));
    }

    /// Gives the client a new instruction, for example to disconnect.
    pub(crate) fn set_mode(&self, mode: ClientMode) {
        self.notify(|shown| shown.mode = mode);
    }

    /// Prepares the client for the checks at the end of the run.
    ///
    /// From now on, the client stops publishing, acknowledges messages immediately, and never
    /// disconnects voluntarily. The client must connect to one of the given node addresses. A
    /// client that is already connected to one of the given addresses stays connected.
    pub(crate) fn rest(&self, core: &[SocketAddr]) {
        self.notify(|shown| (shown.resting, shown.core) = (true, core.to_vec()));
    }

    fn notify(&self, change: impl FnOnce(&mut ClientStatus)) {
        change(&mut locked(&self.0.shown));
        locked(&self.0.wake).send_if_modified(|count| {
            *count += 1;
            true
        });
    }

    fn mode(&self) -> ClientMode {
        locked(&self.0.shown).mode
    }

    fn is_resting(&self) -> bool {
        locked(&self.0.shown).resting
    }

    fn core(&self) -> Vec<SocketAddr> {
        locked(&self.0.shown).core.clone()
    }

    fn has_new_account(&self) -> bool {
        locked(&self.0.shown).account.is_some()
    }

    fn take_account(&self) -> Option<Account> {
        locked(&self.0.shown).account.take()
    }

    /// Records that a node has accepted a connection from the client. `number` is the connection's
    /// sequence number.
    fn connected(&self, number: u64) {
        locked(&self.0.shown).newest = Some((number, virtual_now()));
    }

    /// Checks whether connection `number` has been replaced by a newer connection from the same
    /// client. If the client has reconnected, returns the time at which the client's newest
    /// connection was accepted. Returns `None` if the client has not reconnected.
    fn replaced(&self, number: u64) -> Option<Duration> {
        let newest = locked(&self.0.shown).newest;
        newest.filter(|(newer, _)| *newer > number).map(|(_, since)| since)
    }

    fn abandoned(&self) -> usize {
        locked(&self.0.shown).abandoned
    }

    fn change(&self, change: impl FnOnce(&mut ClientStatus)) {
        change(&mut locked(&self.0.shown));
    }

    /// Returns a channel receiver that wakes the client whenever the simulator gives it a new
    /// instruction, for example to disconnect.
    fn wakeups(&self) -> WatchRx<u64> {
        self.0.woken.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_dealt_in_the_order_of_the_page() {
        let clients = Clients { count: 1, transient: 2, publishers: 2, ..Clients::default() };
        let parts: Vec<_> =
            (0..clients.total()).map(|place| ClientRole::of(&clients, place)).collect();
        let expected = [
            ClientRole::Listener,
            ClientRole::CleanListener { foreign: false },
            ClientRole::CleanListener { foreign: true },
            ClientRole::Publisher { wide: false },
            ClientRole::Publisher { wide: true },
        ];
        assert_eq!(parts, expected);
    }

    #[test]
    fn a_connection_is_replaced_by_newer_ones_alone() {
        crate::runtime::new_runtime(1).block_on(async {
            let handle = ClientHandle::new(ClientRole::Listener);
            assert_eq!(handle.replaced(1), None);
            handle.connected(1);
            assert_eq!(handle.replaced(1), None);
            handle.connected(2);
            assert!(handle.replaced(1).is_some());
        });
    }
}
