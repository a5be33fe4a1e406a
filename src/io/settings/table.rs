//! All settings of `tern serve`, each with its name, default, description and parser. File,
//! environment, command line, help, manual and [`ServeSettings`] follow from this table.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use http_client::proxy::Proxies;
use lorawan::NetId;
use mac::ChannelSet;
use node::MemberSettings;
use tls::Tls;
use user_text::duration;

use super::declare::{DEFAULT, Value, settings};
use super::web::{self, MapTiles};
use super::{
    ClusterSettings, ConfigError, MqttOptions, PeerCertificates, RawSettings, StationOptions, parse,
};
use crate::alerts::AlertOptions;

settings! {
    fn parse(values, offset: u16, home: Option<&Path>);

    "data" = "./tern-data", "data folder"
        => data: PathBuf = |text| Ok(text.into());
    "region" = "", "region of the devices, like EU868 or AS923; a broker alone needs none"
        => region: String = parse::region;
    "channels" = "", "uplink channels of a fixed channel plan, like 8-15+65"
        => channels: Option<ChannelSet> = |text| parse::channels(text, &region);
    "net_id" = "000000", "NetID of the network, 6 hexadecimal digits"
        => net_id: NetId = parse::from_str;
    "port_offset" = "0", "number added to every port below; auto chooses one at the first start"
        => port_offset;
    "listen.gateways" = "0.0.0.0:1700, 0.0.0.0:1680", "UDP addresses for gateways"
        => gateways: Vec<SocketAddr> = |text| parse::addresses(text, offset);
    "listen.station" = "0.0.0.0:3001", "TCP address for Basics Stations; if empty, none"
        => listen_station;
    "listen.station_tls" = "", "address for Basics Stations over TLS, like 0.0.0.0:8887"
        => listen_station_tls;
    "listen.mqtt" = "0.0.0.0:1883", "TCP address for MQTT clients"
        => mqtt: SocketAddr = |text| parse::address(text, offset);
    "listen.mqtt_tls" = "", "address for MQTT over TLS, like 0.0.0.0:8883"
        => listen_mqtt_tls;
    "listen.mqtt_ws" = "", "address for MQTT over WebSocket, like 0.0.0.0:8083"
        => listen_mqtt_ws;
    "listen.mqtt_wss" = "", "address for MQTT over WebSocket with TLS, like 0.0.0.0:8084"
        => listen_mqtt_wss;
    "listen.http" = "0.0.0.0:8080", "TCP address for HTTP clients"
        => http: SocketAddr = |text| parse::address(text, offset);
    "listen.https" = "", "address for HTTPS clients, like 0.0.0.0:8443"
        => https: Option<SocketAddr> = |text| parse::optional_address(text, offset);
    "uplink.deduplication" = "200ms", "how long copies of an uplink are collected from all gateways"
        => dedup: Duration = duration;
    "downlink.wait" = "100ms",
        "how long after deduplication an application may still answer an uplink"
        => downlink_wait: Duration = duration;
    "downlink.gateway_delay" = "200ms",
        "how long before its receive window a downlink must leave the node"
        => gateway_delay: Duration = duration;
    "downlink.duty_cycle" = "on", "whether gateways are kept within their duty cycle: on or off"
        => duty_cycle: bool = parse::on_or_off;
    "listen.peers" = "0.0.0.0:6369-7369",
        "TCP address for other nodes; the first free port of the range is used"
        => listen_peers;
    "ack.min_copies" = "2",
        "disks that must have a frame before it is acknowledged without a quorum"
        => needs_second: bool = parse::is_two;
    "minority.events" = "hold", "events of a node without a quorum: hold them, or provisional"
        => minority_events;
    "minority.joins" = "on", "whether a node without a quorum answers join-requests: on or off"
        => minority_joins;
    "tls.certificate" = "", "PEM file with this node's certificate, followed by its chain"
        => tls_certificate;
    "tls.key" = "", "PEM file with the private key of this certificate"
        => tls_key;
    "mqtt.client_ca" = "", "PEM file with the CAs whose certificates log MQTT clients in"
        => mqtt_client_ca;
    "mqtt.origins" = "", "web pages that may log in with a browser's client certificate"
        => mqtt_origins;
    "mqtt.anonymous" = "", "listeners that take clients without a user name, like mqtt, mqtt_ws"
        => mqtt_anonymous;
    "mqtt.keep_alive_max" = "", "longest keep-alive of MQTT 5 clients, like 5m"
        => mqtt_keep_alive_max;
    "mqtt.connections_max" = "5000", "most MQTT connections at a time"
        => connections_max: usize = parse::number;
    "mqtt.session_expiry" = "7d", "how long a persistent session is kept without a connection"
        => session_expiry_s: u32 = parse::seconds;
    "station.public_address" = "",
        "where stations are sent, like wss://lora.example.org:443; if empty, where they have asked"
        => station_public_address;
    "station.trust" = "",
        "PEM file with the root that stations trust; if empty, the cluster's own CA"
        => station_trust;
    "station.ping_interval" = "30s", "time between two pings to a station"
        => station_ping_interval;
    "station.connections_max" = "10000", "most connections of stations at a time"
        => station_connections_max;
    "routing.mode" = "full", "full: every node gets all MQTT routes; ring: two nodes get each"
        => routing_mode;
    "http.connections_max" = "1024", "most HTTP connections at a time"
        => http_connections_max: usize = parse::number;
    "web.map_tiles" = "", "URL of the map's tiles, with {z}, {x} and {y}; if empty, it has none"
        => map_tiles: MapTiles = web::map_tiles;
    "web.map_attribution" = "", "credit that the map shows for these tiles"
        => map_attribution: String = |text| Ok(text.into());
    "storage.reserve" = "64MiB", "disk space held back for the case that the disk runs full"
        => reserve_bytes: u64 = parse::bytes;
    "storage.hold" = "256MiB", "memory for frames that wait, and disk space for unverified ones"
        => buffer_bytes: usize = parse::bytes_in_memory;
    "backup.folder" = "", "where scheduled backups go; if empty, backups in the data folder"
        => backups: PathBuf = |text| Ok(backup_folder(&data, text));
    "history.frames_age" = "7d", "how long the history keeps frames; at least 2h"
        => history_frames_age;
    "history.frames_bytes" = "16GiB", "room for frames on this node; above it the oldest go"
        => history_frames_bytes;
    "history.memory_bytes" = "256MiB", "room for each table that this node has in memory"
        => history_memory_bytes;
    "history.tombstone_lifetime" = "30d",
        "how long deletions are remembered for a member that the cluster has given up"
        => history_tombstone_lifetime;
    "history.replication_factor" = "",
        "members that keep each row of the history, if the cluster has chosen none; if empty, 2"
        => replication_factor: Option<u8> = super::eliasdb::factor;
    "node.name" = "", "name of this node, name@host; if empty, tern@ and the host's name"
        => node_name;
    "node.host" = "", "host name or IP address at which other nodes reach this one"
        => node_host;
    "node.cookie" = "", "another name for cluster.cookie"
        => node_cookie;
    "node.dist_listen_min" = "", "first port for other nodes; replaces the ports of listen.peers"
        => node_dist_listen_min;
    "node.dist_listen_max" = "", "last port for other nodes; if empty, node.dist_listen_min"
        => node_dist_listen_max;
    "node.ssl_dist_optfile" = "", "file that names this node's certificate, key and CA for inet_tls"
        => node_ssl_dist_optfile;
    "node.certificates" = "auto",
        "with inet_tls, whether other nodes need a certificate: auto, optional or required"
        => node_certificates;
    "node.witness" = "false", "whether this node only votes, and serves no gateway and no client"
        => node_witness;
    "node.site" = "", "name of the site where this node is; owners and copies follow the sites"
        => node_site;
    "node.schema" = "disc", "with ram, an empty node joins without a vote and writes no log"
        => schema_in_ram: bool = super::erl::schema_in_ram;
    "node.proto_dist" = "inet_tcp",
        "links between nodes: inet_tcp, inet6_tcp, or with certificates inet_tls, inet6_tls"
        => node_proto_dist;
    "cluster.name" = "tern", "name of the cluster; must be the same on all its nodes"
        => cluster_name: String = |text| Ok(text.into());
    "cluster.cookie" = "",
        "secret of the cluster; if empty, it is in the file cluster.cookie of the data folder"
        => cluster_cookie;
    "cluster.address" = "",
        "host:port at which other nodes reach this one; if empty, this node's host"
        => cluster_address;
    "cluster.discovery" = "off", "how nodes find each other: off, static, mcast, dns, etcd or k8s"
        => cluster_discovery;
    "cluster.static.seeds" = "",
        "addresses of all nodes that start the cluster together, this one included"
        => cluster_static_seeds;
    "cluster.expect" = "",
        "nodes that begin together; if empty, 1 with etcd, and 3 with mcast, dns and k8s"
        => cluster_expect;
    "cluster.mcast.addr" = "239.192.0.1", "IPv4 multicast group in which nodes announce themselves"
        => cluster_mcast_addr;
    "cluster.mcast.ports" = "4369, 4370",
        "UDP ports of the group; a node listens on the first free one"
        => cluster_mcast_ports;
    "cluster.mcast.iface" = "0.0.0.0",
        "address of the interface to use; with 0.0.0.0 the route decides"
        => cluster_mcast_iface;
    "cluster.mcast.ttl" = "1", "hops that an announcement may take; 1 is the local network"
        => cluster_mcast_ttl;
    "cluster.mcast.loop" = "on", "whether nodes on the same machine hear each other"
        => cluster_mcast_loop;
    "cluster.dns.name" = "", "DNS name whose records are the nodes"
        => cluster_dns_name;
    "cluster.dns.app" = "tern", "part of this node's name before the @, if node.name is empty"
        => cluster_dns_app;
    "cluster.dns.type" = "",
        "records to ask for: a, aaaa or srv; if empty, as node.proto_dist needs"
        => cluster_dns_type;
    "cluster.dns.server" = "",
        "name servers to ask, like 10.0.0.2:53; if empty, those of the system"
        => cluster_dns_server;
    "cluster.etcd.server" = "http://127.0.0.1:2379", "URLs of the etcd servers"
        => cluster_etcd_server;
    "cluster.etcd.prefix" = "tern", "beginning of all keys in etcd"
        => cluster_etcd_prefix;
    "cluster.etcd.node_ttl" = "1m", "time after which etcd forgets a silent node"
        => cluster_etcd_node_ttl;
    "cluster.etcd.version" = "v3", "version of etcd's API: v3 or v2"
        => cluster_etcd_version;
    "cluster.etcd.username" = "", "user in etcd"
        => cluster_etcd_username;
    "cluster.etcd.password" = "", "password of this user"
        => cluster_etcd_password;
    "cluster.etcd.ssl.cacertfile" = "",
        "PEM file with the CA of etcd; if empty, those of the system"
        => cluster_etcd_ssl_cacertfile;
    "cluster.etcd.ssl.certfile" = "", "PEM file with this node's certificate for etcd"
        => cluster_etcd_ssl_certfile;
    "cluster.etcd.ssl.keyfile" = "", "PEM file with the private key of this certificate"
        => cluster_etcd_ssl_keyfile;
    "cluster.k8s.apiserver" = "",
        "URL of the Kubernetes API server; if empty, that of the pod's cluster"
        => cluster_k8s_apiserver;
    "cluster.k8s.service_name" = "", "service whose endpoints are the nodes"
        => cluster_k8s_service_name;
    "cluster.k8s.namespace" = "", "namespace of the service; if empty, that of the pod"
        => cluster_k8s_namespace;
    "cluster.k8s.address_type" = "ip", "how pods are addressed: ip, dns or hostname"
        => cluster_k8s_address_type;
    "cluster.k8s.suffix" = "",
        "end of these names; if empty, pod.cluster.local or svc.cluster.local"
        => cluster_k8s_suffix;
    "cluster.k8s.app_name" = "tern", "part of this node's name before the @, if node.name is empty"
        => cluster_k8s_app_name;
    "cluster.k8s.token_file" = "",
        "file with the token for the API server; if empty, that of the pod"
        => cluster_k8s_token_file;
    "cluster.k8s.ca_file" = "",
        "PEM file with the CA of the API server; if empty, that of the pod"
        => cluster_k8s_ca_file;
    "cluster.ticktime" = "10s", "a node counts as down after this time without a message"
        => ticktime: Duration = parse::ticktime;
    "cluster.autoheal" = "on",
        "whether a member that was cut off heals by itself: on, off or a delay"
        => cluster_autoheal;
    "cluster.autoheal_mode" = "merge",
        "merge keeps gateways and clients; reboot starts the member's services anew"
        => cluster_autoheal_mode;
    "cluster.autoclean" = "5m", "how long the cluster waits for a member that is away; 0 for ever"
        => cluster_autoclean;
    "cluster.min_members" = "2", "members that must remain when the cluster gives up one"
        => cluster_min_members;
    "cluster.join" = "", "running nodes, whose cluster this node joins at its first start"
        => cluster_join;
    "db_master" = "", "another name for cluster.join"
        => db_master;
    "integrations.private_targets" = "off",
        "whether tenants' integrations may reach private addresses: on or off"
        => private_targets: bool = parse::on_or_off;
    "integrations.proxy" = "",
        "the proxy for targets that speak HTTP, like http://USER:PASSWORD@HOST:3128"
        => proxy;
    "integrations.no_proxy" = "localhost,127.0.0.0/8,::1",
        "the names, addresses and networks that are reached without that proxy"
        => no_proxy;
    "alerts.enabled" = "true", "whether this node looks for problems and sends notifications"
        => alerts_enabled;
    "alerts.delay" = "30s", "how long a problem must last to become an alert"
        => alerts_delay;
    "alerts.burst" = "5", "notifications that e-mail and webhook each send without a pause"
        => alerts_burst;
    "alerts.interval" = "5m", "time between notifications after a burst; each is then a digest"
        => alerts_interval;
    "alerts.mail.server" = "", "SMTP server for alerts, like smtp.example.org or host:port"
        => alerts_mail_server;
    "alerts.mail.security" = "starttls", "starttls (port 587), tls (port 465) or none (port 25)"
        => alerts_mail_security;
    "alerts.mail.user" = "", "login name at the SMTP server"
        => alerts_mail_user;
    "alerts.mail.password" = "", "password at the SMTP server"
        => alerts_mail_password;
    "alerts.mail.to" = "", "e-mail addresses that get all alerts"
        => alerts_mail_to;
    "alerts.mail.from" = "", "sender of the e-mails; if empty, the first recipient"
        => alerts_mail_from;
    "alerts.mail.tenants" = "on", "whether tenants' own recipients get their alerts: on or off"
        => alerts_mail_tenants;
    "alerts.hook.url" = "", "URL to which alerts are posted as JSON, like a Slack webhook"
        => alerts_hook_url;
    "alerts.ca_file" = "", "CA file for the SMTP server and the webhook; if empty, the system's"
        => alerts_ca_file;
    "log.level" = "info", "what is logged: error, warn, info, debug, trace, or per module"
        => log_level: String = parse::log_level;

    combined {
        /// The certificates of all listeners; `None` if no listener uses TLS.
        tls: Option<Tls> = values.tls()?;
        /// Additional listeners and options for the MQTT broker.
        mqtt_options: MqttOptions = values.mqtt_options(offset, tls.as_ref())?;
        /// How alerts are raised and sent; `None` if they are switched off.
        alerts: Option<AlertOptions> = values.alerts()?;
        /// The proxy for integrations and for single sign-on.
        proxies: Proxies = values.proxy.read(|url| Proxies::new(url, values.no_proxy.text))?;
        /// The node's cluster membership settings.
        cluster: ClusterSettings = values.cluster(offset, home)?;
        /// The certificates for links between nodes; `None` if these use no TLS.
        peer_certificates: Option<PeerCertificates> = values.peer_certificates(&cluster.name)?;
        /// The listeners for Basics Stations, and what stations are told.
        stations: StationOptions = values.stations(offset, tls.as_ref(), &cluster.address)?;
        /// The rules that govern the node's behavior in its cluster.
        rules: MemberSettings = values.rules()?;
        /// The bounds and the replication factor of the history.
        history: node::HistoryConfig = values.history(replication_factor)?;
    }
}

fn backup_folder(data: &Path, setting: &str) -> PathBuf {
    let path = if setting.is_empty() { data.join("backups") } else { setting.into() };
    std::path::absolute(&path).unwrap_or(path)
}

impl Default for ServeSettings {
    /// Returns the defaults of `tern serve`. The host is `127.0.0.1` instead of the machine's name,
    /// so the result is the same on every machine.
    fn default() -> Self {
        let mut source = RawSettings::defaults();
        let read = source.add(DEFAULT, "node.host", "127.0.0.1".into());
        read.and_then(|()| source.finish()).expect("the defaults are valid").serve
    }
}

impl ServeSettings {
    /// Returns the settings of a short-lived node, for a demo or a test. The node listens on free
    /// loopback ports, and reserves little disk space.
    pub fn on_loopback(data: PathBuf) -> Self {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let mut settings = Self {
            backups: backup_folder(&data, ""),
            data,
            gateways: vec![any],
            mqtt: any,
            http: any,
            reserve_bytes: 1 << 20,
            ..Self::default()
        };
        settings.cluster.listen = vec![any];
        settings.stations.plain = Some(any);
        settings
    }
}
