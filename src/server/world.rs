//! Implements [`World`] for a real computer, with tokio, real sockets, and the system's clocks and
//! random numbers.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use clock::{Instant, Now, WallTime};
use cluster::rotation::{Report, Step};
use host::net::Datagrams;
use host::peer::CookieKeys;
use host::world::{Kept, World};
use openraft_rt_tokio::TokioRuntime;
use tokio::net::{TcpStream, UdpSocket};

use zeroize::Zeroizing;

use crate::cookies::Cookies;
use crate::data::DataFolder;
use crate::disk::FileDisk;
use crate::doors::{Door, TcpConnection, TcpListenerBound};

/// Size of the receive buffer of a socket for gateways, in bytes. The buffer is large enough for
/// many datagrams that arrive at once.
pub(crate) const UDP_BUFFER_BYTES: usize = 4 * 1024 * 1024;
/// Maximum number of TCP connections that can wait until the server accepts them.
const BACKLOG: u32 = 1024;

/// The production environment of a node: real sockets, files and clocks. All clones of this value
/// have the same monotonic clock.
#[derive(Clone, Debug)]
pub struct RealWorld {
    origin: Arc<std::time::Instant>,
    folder: Option<Arc<DataFolder>>,
    family: Family,
    reason: Reason,
    doors: Arc<[Door]>,
    cookies: Option<Arc<Cookies>>,
}

/// The reason why a node takes no part in its cluster yet. The text is empty if there is no reason.
/// All clones share one text.
#[derive(Clone, Debug, Default)]
pub struct Reason(Arc<Mutex<Waiting>>);

#[derive(Debug, Default)]
struct Waiting {
    text: String,
    /// See [`World::told_to_recover`].
    recover: Option<bool>,
}

impl Reason {
    /// Returns the reason as text.
    pub fn text(&self) -> String {
        self.waiting().text.clone()
    }

    /// Tells the waiting node to continue without its lost cluster.
    ///
    /// * `end_sessions`: whether all devices must activate again.
    pub fn recover(&self, end_sessions: bool) {
        self.waiting().recover = Some(end_sessions);
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The IP version of the connections between nodes (setting `node.proto_dist`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Family {
    /// IPv4; the setting has the value `inet_tcp`.
    #[default]
    V4,
    /// IPv6; the setting has the value `inet6_tcp`.
    V6,
}

impl RealWorld {
    /// Creates a world whose monotonic clock starts now.
    ///
    /// * `folder`: the data folder, where the node keeps its secret keys.
    #[must_use]
    pub fn new(folder: DataFolder, family: Family) -> Self {
        Self { folder: Some(Arc::new(folder)), ..Self::without_folder_over(family) }
    }

    /// Creates a world without a data folder, for callers that need only sockets and a clock.
    #[must_use]
    pub fn without_folder() -> Self {
        Self::without_folder_over(Family::V4)
    }

    /// Creates a world without a data folder, which connects only to addresses of this IP version.
    #[must_use]
    pub fn without_folder_over(family: Family) -> Self {
        let origin = Arc::new(std::time::Instant::now());
        let (reason, doors) = (Reason::default(), Arc::default());
        Self { origin, folder: None, family, reason, doors, cookies: None }
    }

    /// Sets the further listeners for MQTT clients.
    #[must_use]
    pub fn with_doors(self, doors: &[Door]) -> Self {
        Self { doors: doors.into(), ..self }
    }

    /// Lets the node take part in rotations of the cookie.
    #[must_use]
    pub fn with_cookies(self, cookies: Cookies) -> Self {
        Self { cookies: Some(Arc::new(cookies)), ..self }
    }

    /// Returns the reason why the node in this world takes no part in its cluster yet.
    pub fn reason(&self) -> Reason {
        self.reason.clone()
    }
}

/// Returns 32 random bytes from the system.
pub fn draw() -> [u8; 32] {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).expect("without the system's randomness nothing is safe");
    seed
}

impl World for RealWorld {
    type Runtime = TokioRuntime;
    type Datagrams = UdpSocketBound;
    type Listener = TcpListenerBound;
    type Disk = FileDisk;

    fn now(&self) -> Now {
        let since_epoch = std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .map_or(0, |duration| i64::try_from(duration.as_micros()).unwrap_or(i64::MAX));
        let since_start = u64::try_from(self.origin.elapsed().as_micros()).unwrap_or(u64::MAX);
        Now {
            instant: Instant::from_micros(since_start),
            wall: WallTime::from_unix_micros(since_epoch),
        }
    }

    async fn sleep_until(&self, at: Instant) {
        let at = *self.origin + std::time::Duration::from_micros(at.as_micros());
        tokio::time::sleep_until(at.into()).await;
    }

    fn seed(&self) -> [u8; 32] {
        draw()
    }

    async fn bind_datagrams(&self, address: SocketAddr) -> io::Result<UdpSocketBound> {
        let domain = socket2::Domain::for_address(address);
        let socket = socket2::Socket::new(domain, socket2::Type::DGRAM, None)?;
        // The kernel has its own limit, so this call can fail or set a smaller buffer.
        let _ = socket.set_recv_buffer_size(UDP_BUFFER_BYTES);
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        UdpSocket::from_std(socket.into()).map(UdpSocketBound)
    }

    async fn bind_listener(&self, address: SocketAddr) -> io::Result<TcpListenerBound> {
        let socket = match address {
            SocketAddr::V4(_) => tokio::net::TcpSocket::new_v4()?,
            SocketAddr::V6(_) => tokio::net::TcpSocket::new_v6()?,
        };
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG).map(TcpListenerBound::new)
    }

    async fn bind_mqtt(&self, index: usize, address: SocketAddr) -> io::Result<TcpListenerBound> {
        let mut listener = self.bind_listener(address).await?;
        if let Some(door) = index.checked_sub(1).and_then(|index| self.doors.get(index)) {
            listener.wrap(door.wrapping.clone());
        }
        Ok(listener)
    }

    async fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        let all = tokio::net::lookup_host(address).await?;
        let wanted = |one: &SocketAddr| one.is_ipv6() == (self.family == Family::V6);
        Ok(all.filter(wanted).collect())
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<TcpConnection> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(TcpConnection::plain(stream))
    }

    fn kept(&self, what: Kept) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
        self.folder.as_ref().map_or(Ok(None), |folder| folder.kept(what))
    }

    fn keep(&self, what: Kept, bytes: Option<&[u8]>) -> io::Result<()> {
        let missing = || io::Error::other("there is no data folder");
        self.folder.as_ref().ok_or_else(missing)?.keep(what, bytes)
    }

    fn cookie_keys(&self) -> Option<CookieKeys> {
        self.cookies.as_ref()?.keys()
    }

    async fn turn_cookie(&self, step: Step) -> Result<Report, String> {
        let cookies = self.cookies.clone().ok_or("there is no data folder")?;
        let turned = tokio::task::spawn_blocking(move || cookies.turn(&step));
        turned.await.map_err(|error| error.to_string())?
    }

    fn explain(&self, why: &str) {
        why.clone_into(&mut self.reason.waiting().text);
    }

    fn told_to_recover(&self) -> Option<bool> {
        self.reason.waiting().recover
    }
}

/// A bound UDP socket.
#[derive(Debug)]
pub struct UdpSocketBound(UdpSocket);

impl Datagrams for UdpSocketBound {
    async fn recv(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.0.recv_from(buffer).await
    }

    fn try_send(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        self.0.try_send_to(datagram, to).map(|_| ())
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}
