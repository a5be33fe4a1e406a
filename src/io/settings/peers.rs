//! Parses the settings that a node needs as a cluster member: its name, its addresses and the
//! cluster cookie.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};

use cluster::bootstrap::BootstrapMode;
use cluster::cookie::check_given_cookie;
use cluster::identity::{NodeName, PEER_PORT_DEFAULT};
use zeroize::Zeroizing;

use super::discovery::PeerPorts;
use super::parse::{addresses, number};
use super::{ConfigError, Value, Values};
use crate::discovery::{Discovery, Provider};
use crate::names::Names;

/// IP addresses that are reserved for documentation, so no real machine uses them (RFC 5737, RFC
/// 3849). To find the machine's default route, Tern asks the operating system for a route to one of
/// these addresses.
const NOWHERE: (Ipv4Addr, Ipv6Addr) =
    (Ipv4Addr::new(192, 0, 2, 1), Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1));
/// This warning is logged if the settings say where to find other nodes but discovery is disabled.
/// Those settings can specify a seed list, a DNS name or a Kubernetes service.
const NO_DISCOVERY: &str = "the settings say where other nodes are, but this node does not look \
    for them: cluster.discovery is not set, or MIX_ENV is dev or test";
/// The warning that is logged if discovery is enabled and the node advertises a loopback address.
const LOOPBACK: &str = "this node announces a loopback address, at which other machines cannot \
    reach it: correct node.host (NODE_HOST) or the host in node.name";

/// The IP version to use for connections between nodes (the `node.proto_dist` setting).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Family {
    /// IPv4, selected by the value `inet_tcp`.
    #[default]
    V4,
    /// IPv6, selected by the value `inet6_tcp`.
    V6,
}

/// A node's cluster membership settings.
#[derive(Clone, Debug)]
pub struct ClusterSettings {
    /// Name of the node, like `tern@host`.
    pub name: String,
    /// Candidate addresses on which the node listens for connections from other nodes. The node
    /// binds to the first address in this list that is not in use.
    pub listen: Vec<SocketAddr>,
    /// The address that other nodes use to connect to this node. Port 0 in this address stands for
    /// the port that the node actually listens on.
    pub address: String,
    /// The IP version to use for connections between nodes.
    pub family: Family,
    /// The cluster cookie (the shared secret), or `None` to read the cookie from the data folder.
    pub cookie: Option<Zeroizing<String>>,
    /// The path of `~/.erlang.cookie`, whose cookie a node takes if it has no other.
    pub erlang_cookie: Option<PathBuf>,
    /// The running nodes of this user on this machine; `None` without a home folder.
    pub names: Option<Names>,
    /// Determines how a node without stored data joins an existing cluster or creates a new one.
    pub beginning: BootstrapMode,
    /// Configuration for discovering other nodes.
    pub discovery: Discovery,
}

impl Values<'_> {
    /// * `offset`: the offset to add to each port number.
    /// * `home`: the user's home folder.
    pub(super) fn cluster(
        &self,
        offset: u16,
        home: Option<&Path>,
    ) -> Result<ClusterSettings, ConfigError> {
        let family = self.family()?;
        let listen = self.peer_listeners(family, offset)?;
        let first = listen[0].port();
        // A peer address without a port defaults to port 6369 in every Tern version, even if
        // `listen.peers` uses another port. However, if `node.dist_listen_min` sets this node's
        // peer port, other nodes are assumed to use that port too.
        let is_moved = self.node_dist_listen_min.is_set();
        let configured = if is_moved { first.saturating_sub(offset) } else { PEER_PORT_DEFAULT };
        let names = home.and_then(Names::in_home);
        let (beginning, discovery) =
            self.discovery(PeerPorts { configured, first, offset }, family, names.as_ref())?;
        let provider = discovery.provider.as_ref();
        let given = self.node_host.text.trim_matches(['[', ']']);
        let needs_host = !self.node_name.text.contains('@') && !self.cluster_address.is_set();
        let host = match (given, provider) {
            ("", Some(provider)) => match own_ip(provider, listen[0].ip()) {
                Some(ip) => ip.to_string(),
                None if needs_host => return Err(ConfigError::NoAddress),
                None => host_name(),
            },
            ("", None) => host_name(),
            (host, _) => host.to_owned(),
        };
        self.node_host
            .read(|_| NodeName::parse_with_host("n", &host).map_err(|e| e.to_string()))?;
        let app = match provider {
            Some(Provider::Dns(_)) => self.cluster_dns_app.text,
            Some(Provider::K8s(_)) => self.cluster_k8s_app_name.text,
            Some(Provider::Mcast(_) | Provider::Etcd(_)) | None => "tern",
        };
        let name = self.node_name.read(|text| {
            let text = if text.is_empty() { app } else { text };
            NodeName::parse_with_host(text, &host).map_err(|error| error.to_string())
        })?;
        let host = if given.is_empty() { name.host().trim_matches(['[', ']']) } else { given };
        let address = match self.cluster_address.text {
            "" if host.contains(':') => format!("[{host}]:0"),
            "" => format!("{host}:0"),
            text => text.to_owned(),
        };
        let (name, cookie) = (name.as_str().to_owned(), self.cookie()?);
        let erlang_cookie = home.map(|home| home.join(".erlang.cookie"));
        Ok(ClusterSettings {
            name,
            listen,
            address,
            family,
            cookie,
            erlang_cookie,
            names,
            beginning,
            discovery,
        })
    }

    /// Returns warnings about settings that probably do not do what the operator expects.
    pub(super) fn warnings(&self, cluster: &ClusterSettings) -> Vec<&'static str> {
        let sources =
            [self.cluster_static_seeds, self.cluster_dns_name, self.cluster_k8s_service_name];
        let is_unused = self.cluster_discovery.is_default()
            && cluster.beginning == BootstrapMode::Alone
            && sources.iter().any(|source| source.is_set());
        let is_local =
            ["127.", "[::1]", "localhost:"].iter().any(|one| cluster.address.starts_with(one));
        let is_hidden = is_local
            && cluster.discovery.provider.is_some()
            && cluster.listen.iter().all(|one| one.ip().is_unspecified());
        let all = [(is_unused, NO_DISCOVERY), (is_hidden, LOOPBACK)];
        all.into_iter().filter_map(|(applies, text)| applies.then_some(text)).collect()
    }

    fn family(&self) -> Result<Family, ConfigError> {
        let is_aaaa = self.cluster_discovery.text.eq_ignore_ascii_case("dns")
            && self.cluster_dns_type.text.eq_ignore_ascii_case("aaaa");
        let has_ipv6 = is_aaaa || self.node_host.text.contains(':');
        self.node_proto_dist.read(|text| match &*text.to_lowercase() {
            _ if has_ipv6 && self.node_proto_dist.is_default() => Ok(Family::V6),
            "inet_tcp" | "inet_tls" => Ok(Family::V4),
            "inet6_tcp" | "inet6_tls" => Ok(Family::V6),
            _ => Err(format!("`{text}` is none of inet_tcp, inet6_tcp, inet_tls, inet6_tls")),
        })
    }

    /// Returns the addresses on which the node tries to listen for other nodes. The list is never
    /// empty.
    fn peer_listeners(&self, family: Family, offset: u16) -> Result<Vec<SocketAddr>, ConfigError> {
        let mut listen = self.listen_peers.read(|text| port_range(text, offset))?;
        if self.node_dist_listen_min.is_set() || self.node_dist_listen_max.is_set() {
            let first = self.node_dist_listen_min.read(|text| match text {
                "" => Ok(PEER_PORT_DEFAULT),
                text => number(text),
            })?;
            listen = self.node_dist_listen_max.read(|text| {
                let last = if text.is_empty() { first } else { number(text)? };
                ports(listen[0].ip(), first, last, offset)
            })?;
        }
        if family == Family::V6 && self.listen_peers.is_default() {
            listen.iter_mut().for_each(|one| one.set_ip(Ipv6Addr::UNSPECIFIED.into()));
        }
        Ok(listen)
    }

    fn cookie(&self) -> Result<Option<Zeroizing<String>>, ConfigError> {
        let setting = [self.cluster_cookie, self.node_cookie].into_iter().find(|one| one.is_set());
        let read = |setting: Value<'_>| {
            setting.read(|text| {
                check_given_cookie(text).map_err(|error| error.to_string())?;
                Ok(Zeroizing::new(text.to_owned()))
            })
        };
        setting.map(read).transpose()
    }
}

/// Returns the IP address at which other nodes can most likely reach this machine. A node that uses
/// discovery advertises its IP address, because other containers cannot resolve a container's host
/// name.
///
/// * `listens`: the IP address to which this node's peer listener is bound.
fn own_ip(provider: &Provider, listens: IpAddr) -> Option<IpAddr> {
    if !listens.is_unspecified() {
        return Some(listens);
    }
    let near: Option<IpAddr> = match provider {
        Provider::Mcast(mcast) if mcast.interface.is_unspecified() => Some(mcast.group.into()),
        Provider::Mcast(mcast) => Some(mcast.interface.into()),
        Provider::Dns(dns) => dns.servers.first().map(SocketAddr::ip),
        Provider::Etcd(etcd) => etcd.servers[0].address.host().parse().ok(),
        Provider::K8s(k8s) => k8s.server.address.host().parse().ok(),
    };
    let far = if listens.is_ipv6() { NOWHERE.1.into() } else { NOWHERE.0.into() };
    // Connecting a UDP socket only selects a route; no packet is sent.
    let source_towards = |target: IpAddr| {
        let socket = UdpSocket::bind((listens, 0)).ok()?;
        socket.connect((target, PEER_PORT_DEFAULT)).ok()?;
        Some(socket.local_addr().ok()?.ip()).filter(|ip| !ip.is_unspecified())
    };
    let routes = std::fs::read_to_string("/proc/net/route").unwrap_or_default();
    let near = near.filter(|ip| !ip.is_loopback()).into_iter();
    near.chain([far]).chain(neighbours(&routes)).find_map(source_towards)
}

/// Parses the machine's IPv4 routing table, and returns one address in each destination network.
///
/// * `routes`: the content of `/proc/net/route`. The second column of `/proc/net/route` contains
///   the network address, as a hexadecimal number in native byte order.
fn neighbours(routes: &str) -> impl Iterator<Item = IpAddr> {
    routes.lines().filter_map(|line| {
        let network = u32::from_str_radix(line.split_whitespace().nth(1)?, 16).ok()?;
        Some(Ipv4Addr::from_bits(u32::from_be(network) | 1).into())
    })
}

/// Returns this machine's host name, as reported by the kernel.
pub(super) fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    match name.trim() {
        "" => "localhost".to_owned(),
        name => name.to_owned(),
    }
}

/// Parses an address with a single port or with a port range, like `0.0.0.0:6369-7369`. Port 0 lets
/// the operating system choose the port.
fn port_range(text: &str, offset: u16) -> Result<Vec<SocketAddr>, String> {
    let Some((head, last)) = text.rsplit_once('-').filter(|(head, _)| head.contains(':')) else {
        return addresses(text, offset);
    };
    let first = match addresses(head, 0)?.as_slice() {
        [only] => *only,
        _ => return Err("one address is needed".to_owned()),
    };
    let last: u16 = last.trim().parse().map_err(|_| format!("`{last}` is no port"))?;
    ports(first.ip(), first.port(), last, offset)
}

/// Returns one socket address for each port in `first..=last`, with `offset` added to the port
/// number.
fn ports(ip: IpAddr, first: u16, last: u16, offset: u16) -> Result<Vec<SocketAddr>, String> {
    if last < first || first == 0 {
        return Err(format!("{first} to {last} is no range of ports"));
    }
    (first..=last)
        .map(|port| {
            let port = port.checked_add(offset).ok_or(format!("{port} + {offset} is no port"))?;
            Ok(SocketAddr::new(ip, port))
        })
        .collect()
}
