//! Defines everything that a node needs from its environment, as one trait.
//!
//! A node's code accesses its environment only through the [`World`] trait. The crate `runtime`
//! implements [`World`] with tokio, real sockets and real files. The simulator implements [`World`]
//! with madsim and a simulated network, disk and clock. The monotonic clock, the wall clock and all
//! random numbers come from this trait, so that the simulator can reproduce a run from its seed.

use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use clock::{Instant, Now, WallTime};
use cluster::cookie_rotation::{Report, Step};
use cluster::identity::{NodeName, PeerAddress};
use eventual_store::{Counts, EventualStore, Receipt, Row, TableId};
use futures_util::future::BoxFuture;
use history::Owner;
use reports::{BackupStatus, DiskUsage, MemberLog, MemoryUsage};
use store::{Reply, RequestId, State};

use zeroize::Zeroizing;

use crate::env::net::{Datagrams, Listener, PeerClaim, Stream};
use crate::env::runtime::detach;
use crate::event_loop::message::Entry;
use crate::peer::cookie_key::CookieKeys;
use crate::storage::HistoryMedium;

/// Identifies one of the small files that a node keeps outside its database. The files must not be
/// readable by other users of the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StateFile {
    /// The private half of the node's identity key pair: 32 bytes.
    NodeKey,
    /// The data key, which encrypts the other keys in the storage. The data key is 32 bytes long
    /// and is the same on all members.
    DataKey,
    /// A pending membership change, such as joining or leaving a cluster, that the node must resume
    /// after a restart.
    Intent,
    /// Buffered uplinks that the cluster has not committed yet. Before the node archives its old
    /// storage, it saves the buffered uplinks in this file so that they are not lost.
    Frames,
}

/// What the history's task has just done; see [`World::history_stepped`].
#[derive(Debug)]
pub enum HistoryStep<'a> {
    /// It has opened a store.
    Opened {
        /// The raft id of the node.
        member: u64,
        /// Whether the store has a file.
        is_on_disk: bool,
    },
    /// The store has taken a write.
    Wrote(TableId, &'a Row),
    /// The store has confirmed a write. The caller is told next.
    Confirmed(&'a Receipt),
    /// The store has added these counts to the minute of this time.
    Counted(Owner, WallTime, &'a Counts),
    /// A second has passed, and all commits of the store are durable.
    Status(&'a EventualStore),
}

/// Provides one node with its network, files, clocks and random numbers.
pub trait World: Send + Sync + 'static {
    /// Returns two clock readings: the monotonic time since this node booted, and the wall-clock
    /// time.
    ///
    /// The wall clock can jump, so it does not always advance by the same amount as the monotonic
    /// clock. The monotonic clock never jumps.
    fn now(&self) -> Now;

    /// Resolves when the monotonic clock of [`World::now`] reaches the deadline `at`. Resolves
    /// immediately if the deadline has already passed.
    ///
    /// The future never resolves before the deadline. This function is cancel-safe.
    fn sleep_until(&self, at: Instant) -> BoxFuture<'_, ()>;

    /// Returns 32 new, unpredictable random bytes at each call.
    fn seed(&self) -> [u8; 32];

    /// Binds a UDP socket. If the port is 0, the operating system chooses a port.
    ///
    /// Errors: any error from the operating system, such as `AddrInUse` if the port is in use.
    fn bind_datagrams(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Arc<dyn Datagrams>>>;

    /// Binds a TCP listener. If the port is 0, the operating system chooses a port.
    ///
    /// Errors: any error from the operating system, such as `AddrInUse` if the port is in use.
    fn bind_listener(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>>;

    /// Binds a listener for MQTT clients. The argument `index` identifies one of the configured
    /// MQTT listeners. The implementation of this trait decides whether the listener's connections
    /// use TLS or WebSocket.
    fn bind_mqtt(
        &self,
        index: usize,
        address: SocketAddr,
    ) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        let _ = index;
        self.bind_listener(address)
    }

    /// Binds the listener for Basics Stations with the number `index`. Its connections carry the
    /// lines of `gateway::station::Line`. With `None`, the node does without this listener.
    fn bind_station(
        &self,
        index: usize,
        address: SocketAddr,
    ) -> BoxFuture<'_, io::Result<Option<Box<dyn Listener>>>> {
        let _ = index;
        Box::pin(async move { self.bind_listener(address).await.map(Some) })
    }

    /// Resolves `host:port` to IP addresses.
    ///
    /// Errors: if the operating system reports an error, or if the name has no address.
    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>>;

    /// Connects to a TCP listener.
    ///
    /// Errors: any error from the operating system.
    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>>;

    /// Connects to another node, with TLS if both have certificates.
    ///
    /// Errors: as [`World::connect`], and `InvalidData` if the TLS handshake is refused.
    fn connect_peer(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        self.connect(address)
    }

    /// Performs the TLS handshake with a node that has called, if it begins one.
    fn accept_peer(&self, stream: Box<dyn Stream>) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(ready(Ok(stream)))
    }

    /// Decides whether another node's certificate, or the lack of one, is acceptable.
    ///
    /// Errors: the reason, for the operators of both nodes.
    fn check_peer(&self, peer: &PeerClaim<'_>) -> Result<(), String> {
        let _ = peer;
        Ok(())
    }

    /// Returns the node name for which this process shows a certificate, if it shows one.
    fn certified_as(&self) -> Option<&str> {
        None
    }

    /// Returns why this process cannot use the certificate that its settings name.
    fn certificate_flaw(&self) -> Option<String> {
        None
    }

    /// Reads one of the small files that [`World::write_state_file`] writes. Returns `None` if the
    /// file does not exist.
    ///
    /// This call blocks, because it reads a small file synchronously. Errors: a file system error
    /// occurs, or the file is readable by other users.
    fn read_state_file(&self, what: StateFile) -> io::Result<Option<Zeroizing<Vec<u8>>>>;

    /// A callback that the node invokes after it has applied each log entry. The simulator uses
    /// this callback to check the node's behaviour. Implementations must not call back into the
    /// node.
    ///
    /// * `replies`: the replies to the commands in the entry.
    /// * `state`: the replicated state after the entry was applied.
    fn applied(&self, entry: &Entry, replies: &[(RequestId, Reply)], state: &State) {
        let _ = (entry, replies, state);
    }

    /// A callback that the node invokes each time it replaces its state with a snapshot.
    /// Implementations must not call back into the node.
    fn restored(&self, state: &State) {
        let _ = state;
    }

    /// Returns the history's file. With `None`, the history lies in memory. The node calls this
    /// method once in each boot.
    fn history_file(&self) -> Option<Arc<dyn HistoryMedium>> {
        None
    }

    /// Resolves when all fsyncs of the history's file so far are complete. A real fsync blocks
    /// until then, so only a simulated one needs this.
    fn history_synced(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(ready(Ok(())))
    }

    /// Runs the history's task to its end. The task blocks while it uses its file.
    fn run_history(&self, task: BoxFuture<'static, ()>) {
        detach(task);
    }

    /// A callback with which the simulator checks the history. Implementations must not call back
    /// into the node.
    fn history_stepped(&self, step: HistoryStep<'_>) {
        let _ = step;
    }

    /// The node calls this method to report why it is not yet participating in its cluster. The
    /// message includes advice for the operator. When the node is no longer waiting, it calls this
    /// method with an empty string. Implementations must not call back into the node.
    fn explain(&self, why: &str) {
        let _ = why;
    }

    /// Returns `Some` if the operator has told this node to stop waiting for the other members and
    /// to recover as a new single-node cluster. Otherwise returns `None`. The returned boolean is
    /// true if all device sessions must be ended, which forces the devices to activate again.
    fn recovery_requested(&self) -> Option<bool> {
        None
    }

    /// Returns the handshake keys that are derived from the cluster cookies (shared secrets) during
    /// and after a cookie rotation. Returns `None` if no cookie rotation has stored any keys. The
    /// node then derives its handshake key from the cluster cookie in its settings.
    fn cookie_keys(&self) -> Option<CookieKeys> {
        None
    }

    /// Performs one step of rotating the cluster cookie (the nodes' shared secret). The future
    /// resolves when the result is stored on disk and reflected in [`World::cookie_keys`].
    ///
    /// Errors: a message that explains the failure to an operator.
    fn rotate_cookie(&self, step: Step) -> BoxFuture<'_, Result<Report, String>> {
        drop(step);
        Box::pin(async { Err("this node cannot store a cookie".to_owned()) })
    }

    /// Measures the machine's memory, and the disk under the data folder. A figure that the system
    /// does not tell is `None`.
    fn usage(&self) -> BoxFuture<'_, (Option<MemoryUsage>, Option<DiskUsage>)> {
        Box::pin(ready((None, None)))
    }

    /// Returns when the node's TLS certificate ends, if it is overdue for renewal.
    fn certificate_expires_at(&self) -> Option<WallTime> {
        None
    }

    /// Describes the node's scheduled backups, if it writes any.
    fn backup_status(&self) -> Option<BackupStatus> {
        None
    }

    /// Returns how the node raises and sends alerts. With `None` it starts no task for them.
    fn alert_settings(&self) -> Option<node::alerts::Settings> {
        None
    }

    /// Makes one try to send a notification. The caller limits its time.
    ///
    /// Errors: a message for operators, without secrets.
    fn notify<'a>(
        &'a self,
        channel: store::alerts::AlertChannel,
        notification: &'a node::alerts::Notification,
    ) -> BoxFuture<'a, Result<node::alerts::Sent, String>> {
        let _ = (channel, notification);
        Box::pin(ready(Err("this node cannot send notifications".to_owned())))
    }

    /// Returns what reaches the targets of integrations. With `None` the node serves none.
    fn integration_connector(&self) -> Option<Arc<dyn crate::integrations::Connector>> {
        None
    }

    /// Posts one message of the Backend Interfaces. The caller limits its time.
    ///
    /// Errors: why no response has come, without secrets.
    fn post_message(
        &self,
        post: integration::backend_post::Post,
    ) -> BoxFuture<'_, Result<backend_interfaces::HttpAnswer, String>> {
        drop(post);
        Box::pin(ready(Err("this node cannot reach other servers".to_owned())))
    }

    /// Starts the script of a payload codec without waiting for it. `done` must be called once.
    fn run_script(&self, job: codec::Job, done: Box<dyn FnOnce(codec::Report) + Send>) {
        drop(job);
        done(codec::Report::failed("this node cannot run scripts"));
    }

    /// Tells the other nodes of this machine where this node listens. This call blocks briefly.
    fn register_name(&self, name: &str, address: &PeerAddress) {
        let _ = (name, address);
    }

    /// Returns the address of a running node of this machine. This call blocks briefly.
    fn find_name(&self, name: &NodeName) -> Option<PeerAddress> {
        let _ = name;
        None
    }

    /// Returns the process's recent log lines whose sequence number is above `after`.
    fn recent_log(&self, after: u64) -> MemberLog {
        MemberLog { next: after, ..MemberLog::default() }
    }

    /// Stores a value durably, replacing any previous value. Passing `None` deletes the value.
    ///
    /// This call blocks, because it writes and fsyncs a small file synchronously.
    fn write_state_file(&self, what: StateFile, bytes: Option<&[u8]>) -> io::Result<()>;
}
