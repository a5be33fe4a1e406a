//! Checks the kernel resources that a node needs: file descriptors, the UDP receive buffer, and
//! ports.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;

use runtime::port_owner::{port_owner, ports_of};
use runtime::world::UDP_BUFFER_BYTES;
use settings::Config;
use socket2::{Domain, Socket, Type};

use super::node::Node;
use super::{Finding, Verdict, ok};

/// Number of file descriptors that a node needs for peer connections, listeners and storage. Client
/// connections are counted separately.
const OWN_FILES: u64 = 256;

/// Checks that the limit on open files is high enough for the configured maximum number of
/// connections.
pub(super) fn open_files(config: &Config, node: Option<&Node>) -> Finding {
    let clients = config.serve.connections_max.saturating_add(config.serve.http_connections_max);
    let needed = (clients as u64).saturating_add(OWN_FILES);
    // Use the hard limit on open files, because a node raises its soft limit to the hard limit at
    // startup.
    let own = || rustix::process::getrlimit(rustix::process::Resource::Nofile).maximum;
    let (whose, limit) = match node.and_then(|node| file_limit_of(node.pid?)) {
        Some(limit) => ("the running node", limit),
        None => ("a node started from here", own().unwrap_or(u64::MAX)),
    };
    let text = format!("{whose} may open {limit} files, and needs up to {needed}");
    if limit >= needed {
        return ok("open-files", text);
    }
    let advice = format!(
        "raise the limit (LimitNOFILE={needed} for systemd, --ulimit nofile={needed} for Docker), \
         or lower mqtt.connections_max and http.connections_max"
    );
    Verdict::Warning.of("open-files", text, advice)
}

fn file_limit_of(pid: u32) -> Option<u64> {
    let limits = std::fs::read_to_string(format!("/proc/{pid}/limits")).ok()?;
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    line.split_whitespace().next()?.parse().ok()
}

/// Checks whether the kernel grants a UDP receive buffer as large as a node needs, by requesting
/// one on a test socket. Reading `net.core.rmem_max` instead would not work in some containers.
pub(super) fn udp_buffer() -> Finding {
    let granted = Socket::new(Domain::IPV4, Type::DGRAM, None).and_then(|socket| {
        socket.set_recv_buffer_size(UDP_BUFFER_BYTES)?;
        // Linux reports twice the buffer size that it granted; see socket(7).
        Ok(socket.recv_buffer_size()? / 2)
    });
    let advice = format!(
        "a burst of datagrams from gateways can be lost: run `sysctl -w \
         net.core.rmem_max={UDP_BUFFER_BYTES}` on the host, keep it in /etc/sysctl.d, and restart \
         the node"
    );
    let granted = match granted {
        Ok(granted) => granted,
        Err(error) => return Verdict::Skipped.of("udp-buffer", error.to_string(), advice),
    };
    let (kib, requested) = (granted >> 10, UDP_BUFFER_BYTES >> 10);
    let text = format!("the kernel grants {kib} KiB of the {requested} KiB that a node asks for");
    match granted < UDP_BUFFER_BYTES {
        true => Verdict::Warning.of("udp-buffer", text, advice),
        false => ok("udp-buffer", text),
    }
}

/// Checks that each configured port is either free or held by the running node.
///
/// * Returns the check results, and the node's peer port if that port is known.
pub(super) fn ports(config: &Config, node: Option<&Node>) -> (Vec<Finding>, Option<u16>) {
    let own = |what| node.map_or(Some(Vec::new()), |node| ports_of(node.pid?, what));
    let (Some(own_udp), Some(own_tcp)) = (own("udp"), own("tcp")) else {
        let text = "the sockets of the running node cannot be seen".to_owned();
        let advice = "run this command as the user of the node, in its container";
        return (vec![Verdict::Skipped.of("port", text, advice)], None);
    };
    let serve = &config.serve;
    let mut findings = Vec::new();
    for address in &serve.gateways {
        // A running node might not have bound its gateway port yet, because the node is still
        // waiting to form a cluster. `tern doctor` must then skip its usual check of binding the
        // port. If the node tried to bind the port while `tern doctor` was holding it, the node
        // would fail.
        let is_spared = node.is_some() && port_owner("udp", *address).is_none();
        let tried = || if is_spared { Ok(()) } else { bind("udp", *address) };
        findings.push(port("listen.gateways", "udp", *address, &own_udp, tried));
    }
    let range = &serve.cluster.listen;
    let is_taken = |one| bind("tcp", one).is_err_and(|error| error.kind() == ErrorKind::AddrInUse);
    let peers = range.iter().find(|one| own_tcp.contains(&one.port()));
    let peers = peers.or_else(|| range.iter().find(|one| !is_taken(**one))).or(range.first());
    let listeners =
        serve.mqtt_options.listeners.iter().map(|listener| (listener.setting, listener.address));
    let tcp =
        [("listen.mqtt", serve.mqtt), ("listen.http", serve.http)].into_iter().chain(listeners);
    let tcp = tcp.chain(config.serve.https.map(|address| ("listen.https", address)));
    let plain = serve.stations.plain.filter(|_| !serve.stations.is_default);
    let tcp = tcp.chain(plain.map(|address| ("listen.station", address)));
    let tcp = tcp.chain(serve.stations.secure.map(|address| ("listen.station_tls", address)));
    for (setting, address) in tcp.chain(peers.map(|address| ("listen.peers", *address))) {
        findings.push(port(setting, "tcp", address, &own_tcp, || bind("tcp", address)));
    }
    if let Some(address) = serve.stations.plain.filter(|_| serve.stations.is_default) {
        let mut finding = port("listen.station", "tcp", address, &own_tcp, || bind("tcp", address));
        // A node starts without the default port of stations, if another program has that.
        if finding.verdict == Verdict::Failure {
            finding.verdict = Verdict::Warning;
            finding.text.push_str(", so no Basics Station can connect there");
            findings.push(finding);
        }
    }
    (findings, peers.map(SocketAddr::port).filter(|port| *port != 0))
}

/// Tests whether an address can be bound, and closes the socket immediately. A TCP test socket sets
/// `SO_REUSEADDR` and never listens, so the test does not prevent another process from binding the
/// port.
fn bind(what: &str, address: SocketAddr) -> io::Result<()> {
    let kind = if what == "udp" { Type::DGRAM } else { Type::STREAM };
    let socket = Socket::new(Domain::for_address(address), kind, None)?;
    socket.set_reuse_address(what == "tcp")?;
    socket.bind(&address.into())
}

/// * `own`: the ports that the running node has bound.
fn port(
    setting: &str,
    what: &str,
    address: SocketAddr,
    own: &[u16],
    bind: impl FnOnce() -> io::Result<()>,
) -> Finding {
    let name = format!("{what} {address} ({setting})");
    if own.contains(&address.port()) {
        return ok("port", format!("{name}: the node listens"));
    }
    let Err(error) = bind() else { return ok("port", format!("{name} is free")) };
    let (text, advice) = if error.kind() == ErrorKind::AddrInUse {
        let by = port_owner(what, address).map(|one| format!("{} (pid {})", one.name, one.pid));
        let by = by.unwrap_or_else(|| "a process of another user (sudo shows it)".to_owned());
        let advice = format!("stop it, change {setting}, or move every port: --port-offset 100");
        (format!("{name} is taken by {by}"), advice)
    } else if error.kind() == ErrorKind::PermissionDenied {
        let advice =
            format!("give the node CAP_NET_BIND_SERVICE, or {setting} a port from 1024 on");
        (format!("{name} is not allowed for this user"), advice)
    } else {
        let advice = format!("write an address of this machine, or 0.0.0.0, into {setting}");
        (format!("{name}: {error}"), advice)
    };
    Verdict::Failure.of("port", text, advice)
}
