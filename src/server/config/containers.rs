//! Reads the environment variables that images of Erlang servers and Kubernetes use.

use super::{ConfigError, Source, unquoted};

/// Each variable, and the setting that it gives. Of two variables for one setting, the later wins.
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

impl Source {
    /// Takes settings from variables without `TERN_`. Other programs use these variables, too, so
    /// they only replace defaults.
    ///
    /// * `variable`: returns the value of a variable that is not empty.
    pub(super) fn add_aliases(
        &mut self,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<(), ConfigError> {
        let mut found: Vec<(&str, &str, String)> = Vec::new();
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
        // An image sets the range of ports, and `listen.peers` must be able to replace it.
        let has_ports = !self.is_default("listen.peers");
        found.retain(|(name, to, _)| {
            self.is_default(to) && !(has_ports && name.starts_with("DIST_"))
        });
        found.into_iter().try_for_each(|(name, to, value)| self.add(name, to, unquoted(to, value)))
    }
}
