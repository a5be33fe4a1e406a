//! Implements the [`World`] trait for production, using tokio, real sockets, and the operating
//! system's clocks and random number generator.

use std::any::Any;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use clock::{Instant, Now, WallTime};
use cluster::cookie_rotation::{Report, Step};
use cluster::identity::{NodeName, PeerAddress};
use descriptors::User;
use futures_util::future::BoxFuture;
use host::env::net::{Datagrams, Listener, PeerClaim, Stream};
use host::env::world::{StateFile, World};
use host::peer::CookieKeys;
use host::storage::{HistoryFolder, HistoryMedium};
use reports::{BackupStatus, DiskUsage, MemberLog, MemoryUsage};
use settings::alerts::AlertOptions;
use settings::names::{NameEntry, Names};
use settings::{Family, MqttListener, StationOptions};
use tls::{PeerTls, StationTls, Tls};
use tokio::net::TcpStream;
use zeroize::Zeroizing;

use crate::backup::folder::BackupFolder;
use crate::cookies::Cookies;
use crate::data_folder::DataFolder;
use crate::listeners::{TcpConnection, TcpListenerBound};
use crate::partition::LinkFilter;
use crate::peer_certificates::CertificatePolicy;
use crate::system_clock::SystemClock;
use crate::udp::UdpSocketBound;
use crate::{alerts, executor, machine_usage, recent_log};

/// Receive buffer size of each UDP socket for gateways, in bytes. The buffer is large enough to
/// absorb a burst of datagrams.
pub const UDP_BUFFER_BYTES: usize = 4 * 1024 * 1024;
/// The TCP listen backlog: the maximum number of connections waiting to be accepted.
const BACKLOG: u32 = 4096;
/// The nice value of the history's thread. On a busy core it gets a third of the time of another
/// thread: frames go first, and it still answers the other members in time.
#[cfg(target_os = "linux")]
const HISTORY_NICE: i32 = 5;

/// The production environment of a node: real sockets, files and clocks. All clones of this value
/// share the same monotonic clock.
#[derive(Clone, Debug)]
pub struct RealWorld {
    clock: SystemClock,
    folder: Option<Arc<DataFolder>>,
    family: Family,
    reason: WaitReason,
    listeners: Arc<[MqttListener]>,
    gateways: Arc<[SocketAddr]>,
    cookies: Option<Arc<Cookies>>,
    link_filter: Option<Arc<LinkFilter>>,
    stations: Arc<StationOptions>,
    station_tls: Option<Arc<StationTls>>,
    tls: Option<Tls>,
    peer_policy: Option<Arc<CertificatePolicy>>,
    alerts: Option<Arc<AlertOptions>>,
    backups: Option<BackupFolder>,
    connectors: Arc<connectors::Connectors>,
    has_history_file: bool,
    names: Option<Names>,
    scripts: Arc<javascript::Pool>,
}

/// A message that explains why a node is not yet participating in its cluster. The message is empty
/// if there is nothing to report. All clones of this value share the same message.
#[derive(Clone, Debug, Default)]
pub struct WaitReason(Arc<Mutex<Waiting>>);

#[derive(Debug, Default)]
struct Waiting {
    text: String,
    /// See [`World::recovery_requested`].
    recover: Option<bool>,
}

impl WaitReason {
    /// Returns the message that explains why the node is waiting.
    pub fn text(&self) -> String {
        self.waiting().text.clone()
    }

    /// Tells the node to stop waiting for the other members of its cluster, and to recover as a
    /// single-node cluster.
    ///
    /// * `end_sessions`: whether to end all device sessions, so that every device must activate
    ///   again.
    pub fn recover(&self, end_sessions: bool) {
        self.waiting().recover = Some(end_sessions);
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RealWorld {
    /// Creates a `RealWorld` whose monotonic clock starts at zero now.
    ///
    /// * `folder`: the data folder in which the node stores its secret keys.
    #[must_use]
    pub fn new(folder: DataFolder, family: Family) -> Self {
        Self { folder: Some(Arc::new(folder)), ..Self::without_folder_over(family) }
    }

    /// Creates a `RealWorld` without a data folder, for callers that need only sockets and a clock.
    #[must_use]
    pub fn without_folder() -> Self {
        Self::without_folder_over(Family::V4)
    }

    /// Creates a `RealWorld` without a data folder. Host names are resolved only to addresses of
    /// the given IP version.
    #[must_use]
    pub fn without_folder_over(family: Family) -> Self {
        executor::install();
        let (reason, listeners) = (WaitReason::default(), Arc::default());
        Self {
            clock: SystemClock::start(),
            folder: None,
            family,
            reason,
            listeners,
            gateways: Arc::default(),
            cookies: None,
            link_filter: None,
            stations: Arc::default(),
            station_tls: None,
            tls: None,
            peer_policy: None,
            alerts: None,
            backups: None,
            connectors: Arc::default(),
            has_history_file: true,
            names: None,
            scripts: Arc::default(),
        }
    }

    /// Sets the additional MQTT listeners (TLS and WebSocket).
    #[must_use]
    pub fn with_listeners(self, listeners: &[MqttListener]) -> Self {
        Self { listeners: listeners.into(), ..self }
    }

    /// Names all addresses for gateways, so that `[::]` can leave IPv4 to another one of them.
    #[must_use]
    pub fn with_gateways(self, addresses: &[SocketAddr]) -> Self {
        Self { gateways: addresses.into(), ..self }
    }

    /// Names the certificates that the node serves, so that it can report when they end.
    #[must_use]
    pub fn with_tls(self, tls: Option<Tls>) -> Self {
        Self { tls, ..self }
    }

    /// Makes links between nodes use certificates.
    #[must_use]
    pub fn with_peer_policy(self, policy: Option<CertificatePolicy>) -> Self {
        Self { peer_policy: policy.map(Arc::new), ..self }
    }

    /// Returns the certificates for other nodes, if they are usable.
    fn peer_tls(&self) -> Option<&PeerTls> {
        self.peer_policy.as_deref().map(CertificatePolicy::tls).filter(|tls| tls.flaw().is_none())
    }

    /// Sets the listeners for Basics Stations.
    #[must_use]
    pub fn with_stations(self, options: &StationOptions) -> Self {
        let settings = &options.settings;
        let public = settings
            .public_addresses
            .iter()
            .filter_map(|it| it.split_once("://")?.1.rsplit_once(':'));
        let hosts = public.map(|(host, _)| host).chain([&*settings.host]);
        let hosts = hosts.map(|host| host.trim_matches(['[', ']']).to_owned()).collect();
        let tls = StationTls::new(options.own_certificate.clone(), hosts, random_bytes());
        Self {
            stations: options.clone().into(),
            station_tls: options.secure.map(|_| tls.into()),
            ..self
        }
    }

    pub(crate) fn station_tls(&self) -> Option<Arc<StationTls>> {
        self.station_tls.clone()
    }

    /// Keeps the history in memory, and not in a file of the data folder.
    #[must_use]
    pub fn with_history_in_memory(self) -> Self {
        Self { has_history_file: false, ..self }
    }

    /// Sets how integrations reach their targets.
    #[must_use]
    pub fn with_connectors(self, connectors: connectors::Connectors) -> Self {
        Self { connectors: Arc::new(connectors), ..self }
    }

    /// Lets the node and the other nodes of its machine find each other by name.
    #[must_use]
    pub fn with_names(self, names: Option<Names>) -> Self {
        Self { names, ..self }
    }

    /// Lets the node raise and send alerts.
    #[must_use]
    pub fn with_alerts(self, alerts: Option<AlertOptions>) -> Self {
        Self { alerts: alerts.map(Arc::new), ..self }
    }

    /// Lets the node report its scheduled backups.
    #[must_use]
    pub fn with_backups(self, backups: BackupFolder) -> Self {
        Self { backups: Some(backups), ..self }
    }

    /// Enables the node to take part in rotating the cluster cookie.
    #[must_use]
    pub fn with_cookies(self, cookies: Cookies) -> Self {
        Self { cookies: Some(Arc::new(cookies)), ..self }
    }

    /// Lets a simulated partition block the connections that the node opens to its peers.
    #[must_use]
    pub fn with_link_filter(self, filter: LinkFilter) -> Self {
        Self { link_filter: Some(Arc::new(filter)), ..self }
    }

    /// Returns the reason why the node is not yet participating in its cluster.
    pub fn reason(&self) -> WaitReason {
        self.reason.clone()
    }

    async fn connect_tcp(&self, address: SocketAddr) -> io::Result<TcpConnection> {
        let mut link = self.link_filter.as_ref().map(|filter| Box::new(filter.link_to(address)));
        if let Some(link) = &mut link {
            link.up().await;
        }
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        Ok(TcpConnection::plain(stream).over(link))
    }
}

fn listen(address: SocketAddr, user: User) -> io::Result<TcpListenerBound> {
    let socket = match address {
        SocketAddr::V4(_) => tokio::net::TcpSocket::new_v4()?,
        SocketAddr::V6(_) => tokio::net::TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG).map(|socket| TcpListenerBound::new(socket, user))
}

/// Returns 32 random bytes from the operating system.
pub fn random_bytes() -> [u8; 32] {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).expect("without the system's randomness nothing is safe");
    seed
}

impl World for RealWorld {
    fn now(&self) -> Now {
        self.clock.now()
    }

    fn sleep_until(&self, at: Instant) -> BoxFuture<'_, ()> {
        Box::pin(self.clock.sleep_until(at))
    }

    fn seed(&self) -> [u8; 32] {
        random_bytes()
    }

    fn bind_datagrams(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Arc<dyn Datagrams>>> {
        Box::pin(async move { Ok(Arc::new(UdpSocketBound::bind(address, &self.gateways)?) as _) })
    }

    fn bind_listener(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Box::pin(async move { Ok(Box::new(listen(address, User::Peer)?) as _) })
    }

    fn bind_mqtt(
        &self,
        index: usize,
        address: SocketAddr,
    ) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let mut listener = listen(address, User::Mqtt)?;
            if let Some(extra) = index.checked_sub(1).and_then(|index| self.listeners.get(index)) {
                listener.wrap(extra.transport.clone());
            }
            Ok(Box::new(listener) as _)
        })
    }

    fn bind_station(
        &self,
        index: usize,
        address: SocketAddr,
    ) -> BoxFuture<'_, io::Result<Option<Box<dyn Listener>>>> {
        let is_plain = index == 0 && self.stations.plain.is_some();
        Box::pin(async move {
            match listen(address, User::Station) {
                Ok(mut listener) => {
                    listener.take_stations(self.station_tls().filter(|_| !is_plain));
                    Ok(Some(Box::new(listener) as _))
                }
                // Settings that worked before this listener existed must go on working.
                Err(error) if is_plain && self.stations.is_default => {
                    tracing::warn!(%address, %error, "no station can connect: set listen.station");
                    Ok(None)
                }
                Err(error) => Err(error),
            }
        })
    }

    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async move {
            let all = tokio::net::lookup_host(address).await?;
            Ok(all.filter(|found| found.is_ipv6() == (self.family == Family::V6)).collect())
        })
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move { Ok(Box::new(self.connect_tcp(address).await?) as _) })
    }

    fn connect_peer(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            if let Some(tls) = self.peer_tls() {
                let stream = self.connect_tcp(address).await?;
                if let Some(stream) = stream.connect_tls(tls).await? {
                    return Ok(Box::new(stream) as _);
                }
            }
            // Whether a node may do without TLS is decided when it has proved its identity key.
            self.connect(address).await
        })
    }

    fn accept_peer(&self, stream: Box<dyn Stream>) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let Some(tls) = self.peer_tls() else { return Ok(stream) };
            let stream: Box<dyn Any + Send> = stream;
            let stream = stream.downcast::<TcpConnection>().expect("it comes from our listener");
            Ok(Box::new(stream.accept_tls(tls).await?) as _)
        })
    }

    fn check_peer(&self, peer: &PeerClaim<'_>) -> Result<(), String> {
        self.peer_policy.as_ref().map_or(Ok(()), |policy| policy.check(peer))
    }

    fn certified_as(&self) -> Option<&str> {
        self.peer_tls().map(PeerTls::name)
    }

    fn certificate_flaw(&self) -> Option<String> {
        self.peer_policy.as_ref()?.tls().flaw()
    }

    fn read_state_file(&self, what: StateFile) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
        self.folder.as_ref().map_or(Ok(None), |folder| folder.read_state_file(what))
    }

    fn write_state_file(&self, what: StateFile, bytes: Option<&[u8]>) -> io::Result<()> {
        let missing = || io::Error::other("there is no data folder");
        self.folder.as_ref().ok_or_else(missing)?.write_state_file(what, bytes)
    }

    fn history_file(&self) -> Option<Arc<dyn HistoryMedium>> {
        let folder = self.folder.as_ref().filter(|_| self.has_history_file)?;
        Some(Arc::new(HistoryFolder(folder.path().to_owned())))
    }

    fn run_history(&self, task: BoxFuture<'static, ()>) {
        let run = move || {
            // Only Linux has a nice value for each thread.
            #[cfg(target_os = "linux")]
            if let Err(error) = rustix::process::nice(HISTORY_NICE) {
                tracing::debug!(%error, "the history's thread keeps its priority");
            }
            match tokio::runtime::Builder::new_current_thread().enable_time().build() {
                Ok(runtime) => runtime.block_on(task),
                Err(error) => tracing::error!(%error, "this node runs without its history"),
            }
        };
        if let Err(error) = std::thread::Builder::new().name("history".to_owned()).spawn(run) {
            tracing::error!(%error, "this node runs without its history");
        }
    }

    fn cookie_keys(&self) -> Option<CookieKeys> {
        self.cookies.as_ref()?.keys()
    }

    fn rotate_cookie(&self, step: Step) -> BoxFuture<'_, Result<Report, String>> {
        Box::pin(async move {
            let cookies = self.cookies.clone().ok_or("there is no data folder")?;
            let turned = tokio::task::spawn_blocking(move || cookies.turn(&step));
            turned.await.map_err(|error| error.to_string())?
        })
    }

    fn usage(&self) -> BoxFuture<'_, (Option<MemoryUsage>, Option<DiskUsage>)> {
        Box::pin(async move {
            let folder = self.folder.clone();
            let measured = tokio::task::spawn_blocking(move || {
                (
                    machine_usage::memory(),
                    folder.and_then(|folder| machine_usage::disk(folder.path())),
                )
            });
            measured.await.unwrap_or_default()
        })
    }

    fn certificate_expires_at(&self) -> Option<WallTime> {
        let of_links = self.peer_policy.as_ref().and_then(|policy| policy.tls().expires_at());
        self.tls.as_ref().and_then(Tls::expires_at).into_iter().chain(of_links).min()
    }

    fn backup_status(&self) -> Option<BackupStatus> {
        self.backups.as_ref()?.status()
    }

    fn alert_settings(&self) -> Option<host::alerts::Settings> {
        self.alerts.as_ref().map(|options| options.settings.clone())
    }

    fn notify<'a>(
        &'a self,
        channel: store::alerts::AlertChannel,
        notification: &'a host::alerts::Notification,
    ) -> BoxFuture<'a, Result<host::alerts::Sent, String>> {
        Box::pin(async move {
            let options = self.alerts.as_ref().ok_or("alerts are switched off")?;
            alerts::send(options, channel, notification).await
        })
    }

    fn integration_connector(&self) -> Option<Arc<dyn host::integrations::Connector>> {
        Some(Arc::<connectors::Connectors>::clone(&self.connectors))
    }

    fn post_message(
        &self,
        post: integration::backend_post::Post,
    ) -> BoxFuture<'_, Result<backend_interfaces::HttpAnswer, String>> {
        Box::pin(async move { self.connectors.post_message(post).await })
    }

    fn run_script(&self, job: codec::Job, done: Box<dyn FnOnce(codec::Report) + Send>) {
        self.scripts.submit(job, done);
    }

    fn register_name(&self, name: &str, address: &PeerAddress) {
        let (Some(names), Some(folder)) = (&self.names, &self.folder) else { return };
        let data = folder.path().display().to_string();
        let entry = NameEntry { name: name.to_owned(), address: address.to_string(), data };
        if let Err(error) = names.register(entry) {
            tracing::info!(%error, "this node cannot list its name in ~/.local/state/tern");
        }
    }

    fn find_name(&self, name: &NodeName) -> Option<PeerAddress> {
        self.names.as_ref()?.find(name.as_str())
    }

    fn recent_log(&self, after: u64) -> MemberLog {
        recent_log::after(after)
    }

    fn explain(&self, why: &str) {
        why.clone_into(&mut self.reason.waiting().text);
    }

    fn recovery_requested(&self) -> Option<bool> {
        self.reason.waiting().recover
    }
}
