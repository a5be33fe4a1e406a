//! Simulates MQTT clients in three roles:
//!
//! * A *listener* acts like the program of a customer. A listener keeps its session and subscribes
//!   to all events at QoS 1.
//! * An *onlooker* begins a new session with each connection and subscribes to all topics at QoS 0.
//!   An onlooker must only receive messages that its account may read.
//! * A *publisher* publishes messages and subscribes to the same topics.
//!
//! All clients connect again whenever a connection ends. Clients in the same role differ in their
//! behaviour, for example in their keep-alive time.
//!
//! [`conversation`] implements a client, and [`doors`] selects the node to which the client
//! connects. [`publisher`] creates the messages that a client publishes. [`leftover`] handles
//! connections that a client has abandoned without closing them.

mod conversation;
mod doors;
mod habits;
mod leftover;
mod publisher;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft_rt::{Watch as _, WatchSender as _};
use scenario::Clients;

pub(super) use conversation::AppClient;
pub(super) use doors::Doors;

use super::operator::Account;
use crate::clocks::virtual_now;
use crate::runtime::{Watch, WatchReceiver, WatchSender, held};

/// The role of a simulated MQTT client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Part {
    /// The client keeps its session and subscribes to all events at QoS 1.
    Listener,
    /// The client begins a new session with each connection and subscribes to all topics at QoS 0.
    Onlooker {
        /// True if the client's account belongs to an application without devices, and therefore
        /// without events.
        foreign: bool,
    },
    /// The client publishes messages and subscribes to the same topics.
    Publisher {
        /// True if the client's account may use all topics, and not only those of one application.
        wide: bool,
    },
}

impl Part {
    /// Returns the role of the client with the index `place`. The first clients are listeners, the
    /// next ones are onlookers, and the last ones are publishers. Every second onlooker has the
    /// flag `foreign`, and every second publisher has the flag `wide`.
    pub(super) fn of(clients: &Clients, place: u32) -> Self {
        let Some(onlooker) = place.checked_sub(clients.count) else { return Self::Listener };
        match onlooker.checked_sub(clients.transient) {
            None => Self::Onlooker { foreign: onlooker % 2 == 1 },
            Some(publisher) => Self::Publisher { wide: publisher % 2 == 1 },
        }
    }
}

/// The simulator's current instruction for a client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Mood {
    /// The client connects and reads everything that the node sends.
    #[default]
    Here,
    /// The client stays disconnected.
    Away,
    /// The client connects, but reads nothing.
    Slow,
}

#[derive(Debug, Default)]
struct Shown {
    subscribed: bool,
    settled: bool,
    mood: Mood,
    resting: bool,
    /// If this list is not empty, the client connects only to the nodes at these addresses.
    core: Vec<SocketAddr>,
    /// The account to which the client must change, if any.
    account: Option<Account>,
    /// The number of the latest accepted connection, and the time at which the node accepted it.
    newest: Option<(u64, Duration)>,
    /// Number of connections that the client has abandoned, but that are still open.
    leftovers: usize,
}

#[derive(Debug)]
struct Shared {
    part: Part,
    shown: Mutex<Shown>,
    wake: Mutex<WatchSender<u64>>,
    woken: WatchReceiver<u64>,
}

/// A handle to observe and control a simulated MQTT client. Clones refer to the same client.
#[derive(Clone, Debug)]
pub(super) struct Standing(Arc<Shared>);

impl Standing {
    fn new(part: Part) -> Self {
        let (wake, woken) = Watch::channel(0);
        let (shown, wake) = (Mutex::default(), Mutex::new(wake));
        Self(Arc::new(Shared { part, shown, wake, woken }))
    }

    pub(super) fn part(&self) -> Part {
        self.0.part
    }

    /// Returns whether any node has confirmed the client's subscriptions so far.
    pub(super) fn is_subscribed(&self) -> bool {
        held(&self.0.shown).subscribed
    }

    /// Returns whether the client is connected and subscribed, and the node has answered all its
    /// requests.
    pub(super) fn is_settled(&self) -> bool {
        held(&self.0.shown).settled
    }

    /// Makes the client use another account.
    pub(super) fn set_account(&self, account: Account) {
        self.tell(|shown| shown.account = Some(account));
    }

    /// Gives the client a new instruction, for example to disconnect.
    pub(super) fn set_mood(&self, mood: Mood) {
        self.tell(|shown| shown.mood = mood);
    }

    /// Prepares the client for the checks at the end of the run.
    ///
    /// From now on, the client publishes nothing, acknowledges messages immediately, and does not
    /// disconnect by itself. The client changes to another node only if `core` does not contain its
    /// current node.
    pub(super) fn rest(&self, core: &[SocketAddr]) {
        self.tell(|shown| (shown.resting, shown.core) = (true, core.to_vec()));
    }

    fn tell(&self, change: impl FnOnce(&mut Shown)) {
        change(&mut held(&self.0.shown));
        held(&self.0.wake).send_if_modified(|count| {
            *count += 1;
            true
        });
    }

    fn mood(&self) -> Mood {
        held(&self.0.shown).mood
    }

    fn is_resting(&self) -> bool {
        held(&self.0.shown).resting
    }

    fn core(&self) -> Vec<SocketAddr> {
        held(&self.0.shown).core.clone()
    }

    fn has_new_account(&self) -> bool {
        held(&self.0.shown).account.is_some()
    }

    fn take_account(&self) -> Option<Account> {
        held(&self.0.shown).account.take()
    }

    /// Records that a node has accepted the client's connection with this number.
    fn connected(&self, number: u64) {
        held(&self.0.shown).newest = Some((number, virtual_now()));
    }

    /// Returns the time at which a node accepted a newer connection than `number`. Returns `None`
    /// if there is no newer connection.
    fn replaced(&self, number: u64) -> Option<Duration> {
        let newest = held(&self.0.shown).newest;
        newest.filter(|(newer, _)| *newer > number).map(|(_, since)| since)
    }

    fn leftovers(&self) -> usize {
        held(&self.0.shown).leftovers
    }

    fn change(&self, change: impl FnOnce(&mut Shown)) {
        change(&mut held(&self.0.shown));
    }

    /// Returns a receiver that is notified of each new instruction for the client.
    fn ear(&self) -> WatchReceiver<u64> {
        self.0.woken.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_dealt_in_the_order_of_the_page() {
        let clients = Clients { count: 1, transient: 2, publishers: 2, ..Clients::default() };
        let parts: Vec<_> = (0..clients.total()).map(|place| Part::of(&clients, place)).collect();
        let expected = [
            Part::Listener,
            Part::Onlooker { foreign: false },
            Part::Onlooker { foreign: true },
            Part::Publisher { wide: false },
            Part::Publisher { wide: true },
        ];
        assert_eq!(parts, expected);
    }

    #[test]
    fn a_connection_is_replaced_by_newer_ones_alone() {
        crate::runtime::machine_room(1).block_on(async {
            let standing = Standing::new(Part::Listener);
            assert_eq!(standing.replaced(1), None);
            standing.connected(1);
            assert_eq!(standing.replaced(1), None);
            standing.connected(2);
            assert!(standing.replaced(1).is_some());
        });
    }
}
