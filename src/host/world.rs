//! Defines everything that a node needs from its environment, as one trait.
//!
//! All code of a node uses its environment only through [`World`]. The crate `server` implements
//! [`World`] with tokio, real sockets and real files. The simulator implements [`World`] with
//! madsim and a simulated network, disk and clock. Both clocks and all random numbers come from
//! this trait, so that the simulator can repeat a run from its seed.

use std::future::Future;
use std::io;
use std::net::SocketAddr;

use clock::{Instant, Now};
use cluster::rotation::{Report, Step};
use openraft_rt::AsyncRuntime;
use store::{Reply, RequestId, State};

use zeroize::Zeroizing;

use crate::cookie_key::CookieKeys;
use crate::disk::Disk;
use crate::message::local::Entry;
use crate::net::{Datagrams, Listener, Stream};

/// The type of a TCP connection in the [`World`] `W`.
pub type StreamOf<W> = <<W as World>::Listener as Listener>::Stream;
/// The receiving half of a TCP connection in the [`World`] `W`.
pub(crate) type ReaderOf<W> = <StreamOf<W> as Stream>::Reader;
/// The sending half of a TCP connection in the [`World`] `W`.
pub(crate) type WriterOf<W> = <StreamOf<W> as Stream>::Writer;

/// The kinds of small values that a node stores outside its database. Other users of the computer
/// must not be able to read the values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kept {
    /// The secret half of the node's identity key: 32 bytes.
    NodeKey,
    /// The data key, which encrypts the keys in the storage: 32 bytes, the same on all members.
    DataKey,
    /// The change of membership that the node has begun and must continue after a restart.
    Intent,
    /// The frames that waited for the log when the node moved its storage to another folder.
    Frames,
}

/// Gives one node its runtime, network, disk, clocks and random numbers.
///
/// A value of this type is a cheap handle, and all its clones give access to the same network, disk
/// and clocks.
pub trait World: Clone + Send + Sync + 'static {
    /// The async runtime, with tasks, timers and channels.
    type Runtime: AsyncRuntime;
    /// The type of a bound UDP socket.
    type Datagrams: Datagrams;
    /// The type of a bound TCP listener.
    type Listener: Listener;
    /// The disk that contains the node's single storage file.
    type Disk: Disk;

    /// Returns the time of both clocks: the monotonic time since this node's start, and the wall
    /// time.
    ///
    /// The two clocks can advance by different amounts, because the wall clock can jump. The
    /// monotonic clock never jumps.
    fn now(&self) -> Now;

    /// Resolves when the monotonic clock of [`World::now`] has reached `at`. Resolves immediately
    /// if `at` has passed.
    ///
    /// The future never resolves before `at`. This function is cancel-safe.
    fn sleep_until(&self, at: Instant) -> impl Future<Output = ()> + Send;

    /// Returns 32 new, unpredictable random bytes at each call.
    fn seed(&self) -> [u8; 32];

    /// Binds a UDP socket. If the port is 0, the operating system chooses a port.
    ///
    /// Errors: errors of the operating system, such as `AddrInUse` if the port is in use.
    fn bind_datagrams(
        &self,
        address: SocketAddr,
    ) -> impl Future<Output = io::Result<Self::Datagrams>> + Send;

    /// Binds a TCP listener. If the port is 0, the operating system chooses a port.
    ///
    /// Errors: errors of the operating system, such as `AddrInUse` if the port is in use.
    fn bind_listener(
        &self,
        address: SocketAddr,
    ) -> impl Future<Output = io::Result<Self::Listener>> + Send;

    /// Binds the listener for MQTT clients with this index. The world decides whether its
    /// connections use TLS or WebSocket.
    fn bind_mqtt(
        &self,
        index: usize,
        address: SocketAddr,
    ) -> impl Future<Output = io::Result<Self::Listener>> + Send {
        let _ = index;
        self.bind_listener(address)
    }

    /// Finds the IP addresses of `host:port`.
    ///
    /// Errors: if the operating system reports an error, or if the name has no address.
    fn resolve(&self, address: &str) -> impl Future<Output = io::Result<Vec<SocketAddr>>> + Send;

    /// Connects to a TCP listener.
    ///
    /// Errors: errors of the operating system.
    fn connect(
        &self,
        address: SocketAddr,
    ) -> impl Future<Output = io::Result<StreamOf<Self>>> + Send;

    /// Reads a value that was stored with [`World::keep`]. Returns `None` if there is no such
    /// value.
    ///
    /// The call blocks while a small file is read. Errors: errors of the file system, or an error
    /// if other users can read the file.
    fn kept(&self, what: Kept) -> io::Result<Option<Zeroizing<Vec<u8>>>>;

    /// The node calls this function for each log entry that it has applied. The simulator uses this
    /// function to check the node. Implementations must not call the node from this function.
    ///
    /// * `replies`: the replies to the commands in the entry.
    /// * `state`: the replicated state after the entry.
    fn applied(&self, entry: &Entry, replies: &[(RequestId, Reply)], state: &State) {
        let _ = (entry, replies, state);
    }

    /// The node calls this function for each snapshot that replaces its state. Implementations must
    /// not call the node from this function.
    fn restored(&self, state: &State) {
        let _ = state;
    }

    /// Receives the reason why the node takes no part in its cluster yet, with advice for the
    /// operator. The text is empty when the node takes part again. This function must not call the
    /// node.
    fn explain(&self, why: &str) {
        let _ = why;
    }

    /// Whether the operator has told a waiting node to continue without its lost cluster. The value
    /// says whether all devices must activate again.
    fn told_to_recover(&self) -> Option<bool> {
        None
    }

    /// Returns the keys of the cookies during and after a rotation. `None` while the node has only
    /// the cookie of its settings.
    fn cookie_keys(&self) -> Option<CookieKeys> {
        None
    }

    /// Takes a step in a rotation of the cookie, and resolves when the step is on the disk and in
    /// [`World::cookie_keys`].
    ///
    /// Errors: the reason as text for an operator.
    fn turn_cookie(&self, step: Step) -> impl Future<Output = Result<Report, String>> + Send {
        drop(step);
        async { Err("this node cannot store a cookie".to_owned()) }
    }

    /// Stores a value durably in place of the earlier one. `None` deletes the value.
    ///
    /// The call blocks while a small file is written and synced.
    fn keep(&self, what: Kept, bytes: Option<&[u8]>) -> io::Result<()>;
}
