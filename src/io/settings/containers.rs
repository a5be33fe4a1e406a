//! Reads settings from environment variables that are conventional in Kubernetes and in container
//! images for Erlang servers.

use super::{ConfigError, RawSettings, unquoted};

/// Alternative environment variables for some settings, as pairs of variable name and setting name.
/// If two variables map to the same setting, the later entry wins.
const ALIASES: [(&str, &str); 8] = [
    ("NODE_NAME", "node.name"),
    ("NODE_HOST", "node.host"),
    ("NODE_DNS", "cluster.dns.name"),
    ("POD_NAMESPACE", "cluster.k8s.namespace"),
    ("ERLANG_COOKIE", "node.cookie"),
    ("CLUSTER_COOKIE", "node.cookie"),
    ("DIST_MIN", "node.dist_listen_min"),
    ("DIST_MAX", "node.dist_listen_max"),
];

impl RawSettings {
    /// Reads settings from their alias environment variables, such as `NODE_NAME` for `node.name`.
    /// A generic variable name such as `NODE_NAME` might have been set for another program. These
    /// variables therefore never override a setting that the user configured explicitly.
    ///
    /// * `variable`: looks up an environment variable, and returns `None` if the variable is unset
    ///   or empty.
    pub(super) fn add_aliases(
        &mut self,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<(), ConfigError> {
        let mut found: Vec<(&str, &'static str, String)> = Vec::new();
        found.extend(ALIASES.iter().filter_map(|(name, to)| Some((*name, *to, variable(name)?))));
        let is_trial = variable("MIX_ENV").is_some_and(|mode| ["dev", "test"].contains(&&*mode));
        if variable("NODE_DNS").is_some() && !is_trial {
            found.push(("NODE_DNS", "cluster.discovery", "dns".to_owned()));
        }
        if let Some(host) = variable("KUBERNETES_SERVICE_HOST") {
            let host = if host.contains(':') { format!("[{host}]") } else { host };
            let port = variable("KUBERNETES_SERVICE_PORT").unwrap_or_else(|| "443".to_owned());
            let url = format!("https://{host}:{port}");
            found.push(("KUBERNETES_SERVICE_HOST", "cluster.k8s.apiserver", url));
        }
        // If the user has set `listen.peers`, ignore the peer port range in `DIST_MIN` and
        // `DIST_MAX`. Tern's container image always sets a default port range in those two
        // variables, and this default must not override the user's port.
        let has_ports = !self.value("listen.peers").is_default();
        found.retain(|(name, to, _)| {
            self.value(to).is_default() && !(has_ports && name.starts_with("DIST_"))
        });
        found.into_iter().try_for_each(|(name, to, value)| self.add(name, to, unquoted(to, value)))
    }
}
