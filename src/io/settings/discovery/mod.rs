//! Parses the settings that control how a node discovers other nodes.

mod providers;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use cluster::bootstrap::{BootstrapMode, SEEDS_MAX, SeedList};
use cluster::identity::PeerAddress;
use hickory_resolver::proto::rr::{Name, RecordType};
use user_text::duration;
use zeroize::Zeroizing;

pub use self::providers::{Addressing, Dns, Etcd, K8s, Mcast, Provider, Trust};
use super::parse::{items, number};
use super::{ConfigError, Family, Origin, Value, Values};
use crate::names::Names;

/// The default value of `cluster.expect`, which is the expected number of nodes in a new cluster.
/// Two of the three expected nodes must agree to create the cluster, so an isolated node cannot
/// create a cluster on its own.
const EXPECT_DEFAULT: usize = 3;
/// Minimum and maximum value of `cluster.etcd.node_ttl`.
const NODE_TTL: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(86_400));

/// The folder in which Kubernetes mounts the service account token, the name of the pod's
/// namespace, and the Kubernetes CA certificate.
const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// How a node finds other nodes. The default is not to look for any.
#[derive(Clone, Debug, Default)]
pub struct Discovery {
    /// The value of `cluster.discovery`; `None` if it is off.
    pub kind: Option<&'static str>,
    /// Where the node looks, for people to read.
    pub source: String,
    /// The likely addresses of static seeds that share a host.
    pub guesses: Vec<PeerAddress>,
    /// The mechanism, unless the list of nodes is static.
    pub provider: Option<Provider>,
}

/// The ports on which this node expects other nodes to listen.
#[derive(Clone, Copy, Debug)]
pub(super) struct PeerPorts {
    /// The default port for a configured peer address that does not specify a port.
    pub(super) configured: u16,
    /// The first port on which this node tries to listen.
    pub(super) first: u16,
    /// The value of the `port_offset` setting. This offset has already been added to the port
    /// number in `self.first`.
    pub(super) offset: u16,
}

impl PeerPorts {
    /// Returns the two ports to try on a discovered host. The first port is the port on which this
    /// node listens for peers. The second port is this node's peer port minus `port_offset`, in
    /// case the discovered node uses no offset.
    fn discovered(self) -> Vec<u16> {
        vec![self.first, self.first.saturating_sub(self.offset)]
    }
}

/// Parses a comma-separated list that must contain at least one item.
fn list<T>(text: &str, read: impl Fn(&str) -> Result<T, String>) -> Result<Vec<T>, String> {
    let all = items(text).map(read).collect::<Result<Vec<T>, String>>()?;
    if all.is_empty() { Err("at least one is needed".to_owned()) } else { Ok(all) }
}

/// Parses a Kubernetes object name or a domain name. The returned name is safe to use in a URL.
fn label(text: &str) -> Result<String, String> {
    let name = text.trim_matches('.').to_lowercase();
    match format!("{name}.local").parse::<PeerAddress>() {
        Ok(_) => Ok(name),
        Err(_) if text.is_empty() => Err("discovery by k8s needs this name".to_owned()),
        Err(_) => Err(format!("`{text}` is not a name of letters, digits and dashes")),
    }
}

/// Parses the address of another node, like `name@host:port`.
fn peer(text: &str, port: u16) -> Result<PeerAddress, String> {
    let (name, host) = text.rsplit_once('@').unwrap_or(("", text));
    if name.contains(['@', '[', ' ']) {
        return Err(format!("`{text}` is not one node: write a list as a, b or as [a, b]"));
    }
    PeerAddress::parse_with_port(host, port).map_err(|error| format!("`{text}`: {error}"))
}

/// Handles a seed list in which several node names share one address. When several EMQX nodes run
/// on one machine, their seed list looks like `a@host,b@host`. The list does not give each node's
/// port, so this function assumes that nodes on the same host use consecutive ports. The assumed
/// ports might be wrong. The guessed addresses therefore serve only as hints for discovery. The
/// cluster is bootstrapped by the nodes that discovery actually finds, not by a fixed list of
/// seeds. The cluster is expected to have one node for each address, up to `SEEDS_MAX` nodes.
///
/// * `seeds`: the configured seeds. Each item holds the original string and the parsed address.
/// * Returns the number of nodes and their likely addresses. Returns `None` if no two nodes in the
///   seed list share an address.
fn crowded<'a>(
    seeds: impl Iterator<Item = (&'a str, PeerAddress)>,
) -> Option<(usize, Vec<PeerAddress>)> {
    let mut names: BTreeMap<PeerAddress, BTreeSet<&str>> = BTreeMap::new();
    for (text, address) in seeds {
        names.entry(address).or_default().extend(text.split_once('@').map(|(name, _)| name));
    }
    let places = names.iter().flat_map(|(address, names)| {
        (address.port()..=u16::MAX).take(names.len().max(1)).map(|port| address.at(port))
    });
    let addresses: Vec<PeerAddress> = places.collect();
    (addresses.len() > names.len()).then(|| (addresses.len().min(SEEDS_MAX), addresses))
}

impl Values<'_> {
    /// Parses the settings for discovering other nodes, and for bootstrapping or joining a cluster
    /// when the node has no stored data.
    pub(super) fn discovery(
        &self,
        ports: PeerPorts,
        family: Family,
        names: Option<&Names>,
    ) -> Result<(BootstrapMode, Discovery), ConfigError> {
        if let Some(master) =
            [self.cluster_join, self.db_master].into_iter().find(|one| one.is_set())
        {
            let target = |one: &str| match names.and_then(|names| names.find(one)) {
                Some(address) => Ok(vec![address]),
                None => Ok(peer(one, ports.configured)?.with_offset(one, ports.offset)),
            };
            let targets = master.read(|text| list(text, target))?;
            return Ok((BootstrapMode::Join(targets.concat()), Discovery::default()));
        }
        let seeds = self.cluster_static_seeds.read(|text| {
            items(text).map(|one| peer(one, ports.configured)).collect::<Result<Vec<_>, _>>()
        })?;
        let refuse = |why: String| self.cluster_discovery.read(|_| Err(why));
        let (kind, source, provider) = match &*self.cluster_discovery.text.to_lowercase() {
            "off" | "manual" => return Ok((BootstrapMode::Alone, Discovery::default())),
            "static" if seeds.is_empty() => {
                return refuse("static discovery needs cluster.static.seeds".to_owned());
            }
            "static" => {
                let named = items(self.cluster_static_seeds.text).zip(seeds.iter().cloned());
                let (beginning, guesses) = match crowded(named) {
                    Some((expect, addresses)) => (BootstrapMode::Discover { expect }, addresses),
                    None => {
                        // With a list that is too long, each node would found a cluster alone.
                        let check =
                            |_: &str| SeedList::new(seeds.clone()).map_err(|e| e.to_string());
                        self.cluster_static_seeds.read(check)?;
                        (BootstrapMode::Seeds(seeds), Vec::new())
                    }
                };
                let source = self.cluster_static_seeds.text.to_owned();
                let discovery = Discovery { kind: Some("static"), source, guesses, provider: None };
                return Ok((beginning, discovery));
            }
            "mcast" => {
                self.mcast().map(|it| ("mcast", it.group.to_string(), Provider::Mcast(it)))?
            }
            "dns" => {
                self.dns(ports, family).map(|it| ("dns", it.name.clone(), Provider::Dns(it)))?
            }
            "etcd" => self.etcd().map(|it| ("etcd", it.folder.clone(), Provider::Etcd(it)))?,
            "k8s" => {
                let k8s = self.k8s(ports, family)?;
                ("k8s", format!("{}/{}", k8s.namespace, k8s.service), Provider::K8s(k8s))
            }
            text => {
                return refuse(format!("`{text}` is none of off, static, mcast, dns, etcd, k8s"));
            }
        };
        let expect = self.cluster_expect.read(|text| match text {
            // etcd lets only one node create the cluster, so no majority is needed and
            // `cluster.expect` defaults to 1.
            "" => Ok(if kind == "etcd" { 1 } else { EXPECT_DEFAULT }),
            text => number(text).ok().filter(|count| (1..=SEEDS_MAX).contains(count)).ok_or(
                format!("the number of nodes that begin together is needed, 1 to {SEEDS_MAX}"),
            ),
        })?;
        let discovery =
            Discovery { kind: Some(kind), source, guesses: Vec::new(), provider: Some(provider) };
        Ok((BootstrapMode::Discover { expect }, discovery))
    }

    fn mcast(&self) -> Result<Mcast, ConfigError> {
        Ok(Mcast {
            group: self.cluster_mcast_addr.read(|text| {
                let group = text.parse().ok().filter(Ipv4Addr::is_multicast);
                group.ok_or(format!("`{text}` is no IPv4 multicast address like 239.192.0.1"))
            })?,
            ports: self.cluster_mcast_ports.read(|text| {
                let port = |one: &str| number(one).ok().filter(|port: &u16| *port != 0);
                list(text, |one| port(one).ok_or(format!("`{one}` is no port")))
            })?,
            interface: self.cluster_mcast_iface.read(|text| {
                text.parse()
                    .map_err(|_| format!("`{text}` is not the IPv4 address of an interface"))
            })?,
            ttl: self.cluster_mcast_ttl.read(number)?,
            loops: self.cluster_mcast_loop.read(super::parse::on_or_off)?,
        })
    }

    fn dns(&self, ports: PeerPorts, family: Family) -> Result<Dns, ConfigError> {
        let usual = if family == Family::V6 { RecordType::AAAA } else { RecordType::A };
        let server = |text: &str| {
            let bare = text.trim_matches(['[', ']']).parse().map(|ip: IpAddr| (ip, 53).into());
            let address = text.parse::<SocketAddr>().or(bare);
            address.map_err(|_| format!("`{text}` is not an address like 10.0.0.2 or 10.0.0.2:53"))
        };
        Ok(Dns {
            name: self.cluster_dns_name.read(|text| match Name::from_str_relaxed(text) {
                _ if text.is_empty() => Err("discovery by dns needs this name".to_owned()),
                _ if text.contains("$(") => Err(format!(
                    "`{text}` has a variable that was not replaced: in a pod, list that variable \
                     before this one"
                )),
                Ok(_) => Ok(text.to_owned()),
                Err(_) => Err(format!("`{text}` is no DNS name")),
            })?,
            record: self.cluster_dns_type.read(|text| match (&*text.to_lowercase(), family) {
                ("", _) | ("a", Family::V4) | ("aaaa", Family::V6) => Ok(usual),
                ("srv", _) => Ok(RecordType::SRV),
                ("a" | "aaaa", _) => Err(format!("`{text}` does not fit node.proto_dist")),
                _ => Err(format!("`{text}` is none of a, aaaa, srv")),
            })?,
            target_record: usual,
            servers: self.cluster_dns_server.read(|text| items(text).map(server).collect())?,
            ports: ports.discovered(),
        })
    }

    fn etcd(&self) -> Result<Etcd, ConfigError> {
        let given = |value: Value<'_>| value.is_set().then(|| value.text.to_owned());
        let identity =
            match (given(self.cluster_etcd_ssl_certfile), given(self.cluster_etcd_ssl_keyfile)) {
                (None, None) => None,
                (Some(certificate), key) => Some((certificate.clone(), key.unwrap_or(certificate))),
                (None, Some(_)) => self.cluster_etcd_ssl_keyfile.read(|_| {
                    Err("a key needs its certificate in cluster.etcd.ssl.certfile".to_owned())
                })?,
            };
        let trust = Trust { ca_file: given(self.cluster_etcd_ssl_cacertfile), identity };
        let password = Zeroizing::new(self.cluster_etcd_password.text.to_owned());
        let prefix = self.cluster_etcd_prefix.text.trim_end_matches('/');
        Ok(Etcd {
            servers: self.cluster_etcd_server.read(|text| {
                let servers = list(text, Origin::parse)?;
                servers.iter().any(|one| one.is_tls).then(|| trust.config()).transpose()?;
                Ok(servers)
            })?,
            trust,
            login: given(self.cluster_etcd_username).map(|name| (name, password)),
            folder: format!("{prefix}/{}/", self.cluster_name.text),
            node_ttl: self.cluster_etcd_node_ttl.read(|text| {
                let fits = |ttl: &Duration| (NODE_TTL.0..=NODE_TTL.1).contains(ttl);
                Some(duration(text)?).filter(fits).ok_or("3s to 1d is needed".to_owned())
            })?,
            is_v2: self.cluster_etcd_version.read(|text| match &*text.to_lowercase() {
                "v2" | "2" => Ok(true),
                "v3" | "3" => Ok(false),
                _ => Err(format!("`{text}` is neither v3 nor v2")),
            })?,
        })
    }

    fn k8s(&self, ports: PeerPorts, family: Family) -> Result<K8s, ConfigError> {
        let server = self.cluster_k8s_apiserver.read(|text| match text {
            "" => Err("outside a pod, discovery by k8s needs this URL".to_owned()),
            text => Origin::parse(text),
        })?;
        // Use the pod's service account token only if the connection to the API server uses TLS.
        let file = |setting: Value<'_>, name: &str| {
            let of_pod = Some(format!("{ACCOUNT}/{name}"));
            let of_pod = of_pod.filter(|path| server.is_tls && Path::new(path).exists());
            setting.is_set().then(|| setting.text.to_owned()).or(of_pod)
        };
        let trust = Trust { ca_file: file(self.cluster_k8s_ca_file, "ca.crt"), identity: None };
        self.cluster_k8s_ca_file.read(|_| server.is_tls.then(|| trust.config()).transpose())?;
        let namespace = self.cluster_k8s_namespace.read(|text| {
            let of_pod = || std::fs::read_to_string(format!("{ACCOUNT}/namespace"));
            match text {
                "" => label(of_pod().as_deref().map_or("default", str::trim)),
                text => label(text),
            }
        })?;
        let service = self.cluster_k8s_service_name.read(label)?;
        let suffix = |usual: &str| {
            self.cluster_k8s_suffix.read(|text| label(if text.is_empty() { usual } else { text }))
        };
        let (of_pods, of_services) = (suffix("pod.cluster.local")?, suffix("svc.cluster.local")?);
        let addressing =
            self.cluster_k8s_address_type.read(|text| match &*text.to_lowercase() {
                "ip" => Ok(Addressing::Ip),
                "dns" => Ok(Addressing::Dashed(format!("{namespace}.{of_pods}"))),
                "hostname" => {
                    Ok(Addressing::Hostname(format!("{service}.{namespace}.{of_services}")))
                }
                _ => Err(format!("`{text}` is none of ip, dns, hostname")),
            })?;
        let (token_file, is_ipv6) =
            (file(self.cluster_k8s_token_file, "token"), family == Family::V6);
        let ports = ports.discovered();
        Ok(K8s { server, trust, token_file, namespace, service, addressing, is_ipv6, ports })
    }
}
