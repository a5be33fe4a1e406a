//! The settings of each mechanism of discovery.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use hickory_resolver::proto::rr::RecordType;
use tokio_rustls::rustls::ClientConfig;
use zeroize::Zeroizing;

use crate::Origin;

/// A dynamic discovery mechanism (multicast, DNS, etcd or Kubernetes) and its settings.
#[derive(Clone, Debug)]
pub enum Provider {
    /// Announcements in a multicast group.
    Mcast(Mcast),
    /// The records of a DNS name.
    Dns(Dns),
    /// Keys in etcd.
    Etcd(Etcd),
    /// The endpoints of a service in Kubernetes.
    K8s(K8s),
}

/// The `cluster.mcast.*` settings.
#[derive(Clone, Debug)]
pub struct Mcast {
    /// The address of the multicast group.
    pub group: Ipv4Addr,
    /// The multicast ports. A node sends each announcement to the multicast group on all of these
    /// ports. The node listens on the first free port in this list.
    pub ports: Vec<u16>,
    /// Address of the interface to use. With 0.0.0.0, the kernel chooses the interface by looking
    /// up the multicast address in the routing table.
    pub interface: Ipv4Addr,
    /// The IP time-to-live of the multicast announcements: one more than the number of routers that
    /// they can cross.
    pub ttl: u8,
    /// Whether multicast announcements are looped back to other nodes on the same machine.
    pub loops: bool,
}

/// The `cluster.dns.*` settings.
#[derive(Clone, Debug)]
pub struct Dns {
    /// The name whose records are the nodes.
    pub name: String,
    /// The DNS record type to query: A, AAAA or SRV.
    pub record: RecordType,
    /// The record type used to resolve SRV targets to IP addresses: A or AAAA.
    pub target_record: RecordType,
    /// The name servers to query. If this list is empty, the system's name servers are used.
    pub servers: Vec<SocketAddr>,
    /// The peer ports to try for A and AAAA records, which do not include a port.
    pub ports: Vec<u16>,
}

/// The `cluster.etcd.*` settings.
#[derive(Clone, Debug)]
pub struct Etcd {
    /// The servers of the etcd cluster. The list is never empty.
    pub servers: Vec<Origin>,
    /// The files for TLS.
    pub trust: Trust,
    /// The etcd user name and password.
    pub login: Option<(String, Zeroizing<String>)>,
    /// The common prefix of this cluster's etcd keys, in the form `PREFIX/CLUSTER/`.
    pub folder: String,
    /// How long etcd retains a node's keys after the node has stopped refreshing them.
    pub node_ttl: Duration,
    /// Whether to use version 2 of the etcd API instead of version 3.
    pub is_v2: bool,
}

/// The `cluster.k8s.*` settings.
#[derive(Clone, Debug)]
pub struct K8s {
    /// The API server.
    pub server: Origin,
    /// The files for TLS.
    pub trust: Trust,
    /// The file that contains the bearer token; `None` to send no token.
    pub token_file: Option<String>,
    /// The namespace of the service.
    pub namespace: String,
    /// The service whose endpoints are the nodes.
    pub service: String,
    /// How pods are addressed.
    pub addressing: Addressing,
    /// Whether nodes reach each other over IPv6. A dual-stack service lists each pod twice, once
    /// for IPv4 and once for IPv6.
    pub is_ipv6: bool,
    /// The peer ports to try on each pod.
    pub ports: Vec<u16>,
}

/// Selects whether Tern connects to a discovered pod by IP address or by DNS name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Addressing {
    /// Use the pod's IP address.
    Ip,
    /// Use a DNS name that consists of the pod's IP address, written with dashes, followed by the
    /// given domain.
    Dashed(String),
    /// Use a DNS name that consists of the pod's host name followed by the given domain.
    Hostname(String),
}

/// The paths of the PEM files used for TLS connections. The PEM files are reread for each request,
/// so certificates can be renewed without a restart.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    /// The file of CA certificates used to verify the server; `None` to use the system's CA
    /// certificates.
    pub ca_file: Option<String>,
    /// This node's client certificate and private key, for servers that request a client
    /// certificate.
    pub identity: Option<(String, String)>,
}

impl Trust {
    /// Reads the files.
    pub fn config(&self) -> Result<Arc<ClientConfig>, String> {
        let identity = self.identity.as_ref().map(|(one, key)| (one.as_str(), key.as_str()));
        tls::client_config(self.ca_file.as_deref(), identity)
    }
}
