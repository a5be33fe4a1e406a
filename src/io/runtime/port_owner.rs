//! Finds the process that is using a port, so that an error message can name that process. The
//! information about processes and sockets comes from /proc.

use std::fs;
use std::net::SocketAddr;

/// The process that uses a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortOwner {
    /// Process id.
    pub pid: u32,
    /// Name of the program that the process is running.
    pub name: String,
}

/// Finds the process that uses the port of `address`.
///
/// * `what`: the protocol, `udp` or `tcp`.
/// * Returns `None` if no process is using the port, or if the process using the port belongs to
///   another user.
pub fn port_owner(what: &str, address: SocketAddr) -> Option<PortOwner> {
    let mut bound = bound(what);
    bound.retain(|(port, _)| *port == address.port());
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let mut pids = processes.filter_map(|process| process.file_name().to_str()?.parse().ok());
    let holds = |pid: &u32| {
        sockets_of(*pid).is_some_and(|own| bound.iter().any(|(_, inode)| own.contains(inode)))
    };
    let pid = pids.find(holds)?;
    let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
    Some(PortOwner { pid, name: name.trim().to_owned() })
}

/// Returns the ports that a process is listening on, or `None` if the process belongs to another
/// user.
///
/// * `what`: the protocol, `udp` or `tcp`.
pub fn ports_of(pid: u32, what: &str) -> Option<Vec<u16>> {
    let own = sockets_of(pid)?;
    Some(bound(what).into_iter().filter(|one| own.contains(&one.1)).map(|one| one.0).collect())
}

/// Returns the inode numbers of a process's sockets, or `None` if the process belongs to another
/// user.
fn sockets_of(pid: u32) -> Option<Vec<u64>> {
    let files = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.flatten();
    let links: Vec<_> = files.filter_map(|file| fs::read_link(file.path()).ok()).collect();
    let inodes = links.iter().filter_map(|link| inode_of_link(&link.to_string_lossy()));
    // In a container, root might be able to list the file descriptors of another user's process but
    // be unable to read their symlinks.
    (!links.is_empty()).then(|| inodes.collect())
}

/// Returns the port and inode number of each listening TCP socket or bound UDP socket.
fn bound(what: &str) -> Vec<(u16, u64)> {
    [what.to_owned(), format!("{what}6")]
        .iter()
        .filter_map(|table| fs::read_to_string(format!("/proc/net/{table}")).ok())
        .flat_map(|table| rows_of(&table, what == "tcp"))
        .collect()
}

/// Parses a socket table from /proc/net, and returns the port and inode number of each socket.
///
/// * `listening_only`: whether to return only TCP sockets in the LISTEN state (0A).
fn rows_of(table: &str, listening_only: bool) -> Vec<(u16, u64)> {
    let mut rows = Vec::new();
    for line in table.lines().skip(1) {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        let [_, local, _, state, _, _, _, _, _, inode, ..] = fields.as_slice() else { continue };
        let port = local.rsplit_once(':').and_then(|(_, port)| u16::from_str_radix(port, 16).ok());
        if !listening_only || *state == "0A" {
            rows.extend(port.zip(inode.parse().ok()));
        }
    }
    rows
}

fn inode_of_link(link: &str) -> Option<u64> {
    link.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_read_by_port_and_state() {
        let row = |local: &str, state: &str, inode: u32| {
            format!("0: {local} 00000000:0000 {state} 0:0 00:0 0 0 0 {inode} 1 0\n")
        };
        let table = [
            "  sl  local_address rem_address st tx_queue tr retrnsmt uid timeout inode\n".into(),
            row("00000000:1F90", "0A", 4711),
            row("0100007F:1F90", "01", 4712),
            row("00000000:0050", "0A", 4713),
            "short\n".into(),
        ]
        .concat();
        let table = table.as_str();
        assert_eq!(rows_of(table, true), [(8080, 4711), (80, 4713)]);
        assert_eq!(rows_of(table, false), [(8080, 4711), (8080, 4712), (80, 4713)]);
        assert_eq!(inode_of_link("socket:[4711]"), Some(4711));
        assert_eq!(inode_of_link("pipe:[4711]"), None);
    }

    #[test]
    fn a_port_of_our_own_is_ours() {
        let socket = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let port_owner = port_owner("udp", socket.local_addr().unwrap()).unwrap();
        assert_eq!(port_owner.pid, std::process::id());
        assert!(!port_owner.name.is_empty());
    }
}
