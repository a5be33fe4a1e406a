//! What a node says when it is ready.

use std::io::IsTerminal as _;
use std::net::SocketAddr;

use api::{Credentials, Outcome, ops};
use rest::{HttpServer, NodeHandle};
use runtime::Running;
use settings::Config;

/// Prints the node's status and addresses at startup, and the initial admin password if that
/// password was just created.
pub(crate) async fn print_banner(
    running: Running,
    node: &NodeHandle,
    http: &HttpServer,
    config: &Config,
) {
    let data = std::fs::canonicalize(&running.data).unwrap_or_else(|_| running.data.clone());
    let join = |addresses: &[SocketAddr]| {
        addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    };
    let result = node.call(Credentials::Local, ops::GetNode.into()).await;
    match &result {
        Ok(Outcome::Node(info)) if !info.reason.is_empty() => {
            say!("tern {} runs and is not ready: {}", env!("CARGO_PKG_VERSION"), info.reason);
        }
        _ => say!("tern {} is ready", env!("CARGO_PKG_VERSION")),
    }
    say!("  data      {}", data.display());
    if let Ok(Outcome::Node(info)) = result {
        say!("  cluster   {} {}", info.cluster_name, info.cluster_id);
        match &*info.region {
            "" => say!("  region    none; choose it on the web page, or start with --region"),
            region if ![region, ""].contains(&&*config.serve.region) => {
                say!("  region    {region}, because the cluster's setting overrides this node's");
            }
            region => say!("  region    {region}"),
        }
        say!("  devices   {}", info.counts.get("devices").copied().unwrap_or(0));
    }
    let addresses = running.handle.addresses();
    say!("  gateways  udp {}", join(&addresses.gateways));
    if !addresses.stations.is_empty() {
        say!("  stations  tcp {}", join(&addresses.stations));
    }
    say!("  mqtt      tcp {}", join(&addresses.mqtt[..1]));
    for (listener, address) in config.serve.mqtt_options.listeners.iter().zip(&addresses.mqtt[1..])
    {
        say!("  {:<9} tcp {address}", listener.setting.trim_start_matches("listen."));
    }
    say!("  http      tcp {}", join(http.addresses()));
    if let Some(address) = http.https() {
        say!("  https     tcp {address}");
    }
    if let Some(address) = http.addresses().first() {
        say!("  page      {}", page_url(*address));
    }
    if let Some(password) = &running.new_password {
        // Print the password only on a terminal, so that it never ends up in a service log.
        if std::io::stderr().is_terminal() {
            say!("  user      admin, password {}", password.as_str());
        } else {
            say!("  user      admin, password in {}", running.password_file.display());
        }
    } else {
        let command = format!("tern --data {} user reset-password admin", data.display());
        say!("  login     if you have no password: {command}");
    }
}

/// Returns the URL under which a browser on this machine finds the web page.
fn page_url(address: SocketAddr) -> String {
    match address.ip().is_unspecified() {
        true => format!("http://localhost:{}/", address.port()),
        false => format!("http://{address}/"),
    }
}
