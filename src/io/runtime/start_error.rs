//! Completes the error of a start that has failed: which file or setting is meant, and what to do.
//! The lower crates know neither the paths nor the names of the settings.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;

use host::membership::bootstrap::BootstrapError;
use host::raft::ConsensusError;
use host::service::StartError;
use host::storage::{CONSENT_FILE, StorageError};
use settings::Config;

use crate::port_owner::port_owner;
use crate::start::ServeError;

/// Returns the message for a failed start.
pub fn explained(error: &ServeError, config: &Config) -> String {
    let serve = &config.serve;
    let data = std::path::absolute(&serve.data).unwrap_or_else(|_| serve.data.clone());
    let file = data.join("tern.redb");
    let (data, file) = (data.display(), file.display());
    match error {
        ServeError::Start(StartError::Bind { what, address, source }) => {
            let listener =
                serve.mqtt_options.listeners.iter().find(|listener| listener.address == *address);
            let setting = match listener {
                _ if *what == "udp" => "listen.gateways",
                Some(listener) => listener.setting,
                None if *address == serve.mqtt => "listen.mqtt",
                None if serve.stations.secure == Some(*address) => "listen.station_tls",
                None if serve.stations.plain == Some(*address) => "listen.station",
                None => "listen.peers",
            };
            format!("{error}{}", bind_advice(what, *address, setting, source))
        }
        ServeError::Start(StartError::PortRange { .. }) => format!(
            "{error}{}. Change listen.peers, or node.dist_listen_min and node.dist_listen_max if \
             they are set",
            serve.cluster.listen.first().map(|first| held("tcp", *first)).unwrap_or_default()
        ),
        ServeError::Start(StartError::Address { .. }) => format!(
            "this node's address {error}. Correct cluster.address, node.host or the host in \
             node.name"
        ),
        ServeError::Storage(cause)
        | ServeError::Start(
            StartError::Storage(cause)
            | StartError::Bootstrap(BootstrapError::Storage(cause))
            | StartError::Log(ConsensusError::Storage(cause)),
        ) => match cause {
            StorageError::Locked { .. } => format!(
                "{error}. Stop that process, or give this node its own folder and ports: --data \
                 DIR --port-offset 100"
            ),
            StorageError::TooNew { .. } => format!("{file}: {error}"),
            StorageError::Wal { .. } => format!(
                "data folder {data}: {error}. Put back the tern.wal that lay beside this \
                 tern.redb at the crash, not an earlier copy. If it is lost, create the file \
                 {data}/{CONSENT_FILE}, and the node starts without those commits"
            ),
            StorageError::Full => format!("{file}: {error}. Free some space on that disk"),
            StorageError::Sync { .. }
            | StorageError::Io { .. }
            | StorageError::Stopped { .. }
            | StorageError::Corrupt { .. }
            | StorageError::Unreadable { .. }
            | StorageError::LogGap { .. }
            | StorageError::LogMissing { .. } => format!("{file}: {error}. {DAMAGED}"),
        },
        ServeError::Start(StartError::Bootstrap(BootstrapError::DataKey)) => {
            format!("{data}/data.key: {error}")
        }
        ServeError::Start(StartError::Bootstrap(_) | StartError::Log(_)) => {
            format!("data folder {data}: {error}")
        }
        ServeError::Start(StartError::Ended(_))
        | ServeError::Data(_)
        | ServeError::NoSpace(_)
        | ServeError::Failed(_) => error.to_string(),
    }
}

const DAMAGED: &str = "Check the disk. If the file is damaged, move the whole data folder away and \
    keep cluster.cookie; then let the node join its cluster again (cluster.join), or use `tern \
    restore` if it was alone";

/// Returns the end of the message about an address at which the node cannot listen.
pub fn bind_advice(what: &str, address: SocketAddr, setting: &str, cause: &io::Error) -> String {
    let change = format!("Change {setting} (--set {setting}=..)");
    if cause.kind() == ErrorKind::AddrInUse {
        format!("{}. {change}, or move every port: --port-offset 100", held(what, address))
    } else if cause.kind() == ErrorKind::PermissionDenied {
        format!(". {change} to a port from 1024 on, or grant CAP_NET_BIND_SERVICE")
    } else {
        let port = address.port();
        format!(". {change} to an address of this machine; 0.0.0.0:{port} means all of them")
    }
}

/// Names the process that holds a port, as a part of a message.
fn held(what: &str, address: SocketAddr) -> String {
    match port_owner(what, address) {
        Some(holder) if holder.pid == std::process::id() => {
            "; another listen setting of this node has that port".to_owned()
        }
        Some(holder) => format!("; {} (pid {}) holds it", holder.name, holder.pid),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use settings::RawSettings;

    #[test]
    fn an_address_that_cannot_be_bound_is_named_by_its_setting() {
        let address: SocketAddr = "127.0.0.1:4567".parse().unwrap();
        for name in ["gateways", "station", "station_tls", "mqtt", "mqtt_ws", "peers"] {
            let mut settings = RawSettings::defaults();
            settings.add_toml("tern.toml", &format!("listen.{name} = \"{address}\"")).unwrap();
            let what = if name == "gateways" { "udp" } else { "tcp" };
            let source = ErrorKind::AddrNotAvailable.into();
            let error = ServeError::Start(StartError::Bind { what, address, source });
            let text = explained(&error, &settings.finish().unwrap());
            assert!(text.contains(&format!("Change listen.{name} ")), "{text}");
        }
    }
}
