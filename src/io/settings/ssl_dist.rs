//! Reads the settings for certificates between nodes, and the file `node.ssl_dist_optfile`.
//!
//! Version 0.3.0 accepted any such file without reading it. A flaw therefore stops the start only
//! with `node.certificates = required`.
//!
//! Source: `etc/ssl_dist.conf` and `apps/emqx/etc/ssl_dist.conf` in the emqx/emqx repository.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Value;
use tls::{PeerFiles, PeerTls, RoleFiles};

use super::erlang_terms::{self, Term};
use super::{ConfigError, Values, read_file};

/// The options that are read, or that ask for what always holds.
const KNOWN: [&str; 6] =
    ["certfile", "keyfile", "cacertfile", "verify", "fail_if_no_peer_cert", "secure_renegotiate"];
const EXAMPLE: &str =
    r#"[{server, [{certfile, "node.pem"}, {keyfile, "node.key"}, {cacertfile, "ca.pem"}]}]."#;

/// The options of `server` and of `client`.
type Options = BTreeMap<String, BTreeMap<String, Value>>;

/// Who must show a certificate (the `node.certificates` setting).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// All but the members that have never shown one.
    Auto,
    /// None.
    Optional,
    /// All.
    Required,
}

/// The settings for certificates between nodes.
#[derive(Clone, Debug)]
pub struct PeerCertificates {
    /// This node's certificate, and the authorities that it trusts.
    pub tls: PeerTls,
    /// Who must show a certificate.
    pub demand: Demand,
    /// The options in `node.ssl_dist_optfile` that have no effect.
    pub ignored: BTreeSet<String>,
}

impl Values<'_> {
    /// Reads the certificates of the node `name`; `None` if its links use no TLS.
    pub(super) fn peer_certificates(
        &self,
        name: &str,
    ) -> Result<Option<PeerCertificates>, ConfigError> {
        let asks_for_tls = self.node_proto_dist.text.to_lowercase().ends_with("_tls");
        let demand = self.node_certificates.read(|text| match text {
            "auto" => Ok(Demand::Auto),
            "optional" => Ok(Demand::Optional),
            "required" if asks_for_tls => Ok(Demand::Required),
            "required" => Err("this needs node.proto_dist = inet_tls or inet6_tls".to_owned()),
            _ => Err(format!("`{text}` is none of auto, optional, required")),
        })?;
        if !asks_for_tls {
            return Ok(None);
        }
        let setting = self.node_ssl_dist_optfile;
        let path = expanded(setting.text, setting.place);
        let options = match path.as_str() {
            "" => Err(format!("node.ssl_dist_optfile must name a file like {EXAMPLE}")),
            path => read_file(Path::new(path))
                .map_err(|error| error.to_string())
                .and_then(|text| parse(&text).map_err(|why| format!("{path}: {why}"))),
        };
        let keys = options.iter().flat_map(BTreeMap::values).flat_map(BTreeMap::keys);
        let ignored = keys.filter(|key| !KNOWN.contains(&key.as_str())).cloned().collect();
        let tls = PeerTls::new(name, options.and_then(|options| files(&options, &path)));
        setting.read(|_| match tls.flaw() {
            Some(why) if demand == Demand::Required => Err(why),
            Some(_) | None => Ok(Some(PeerCertificates { tls, demand, ignored })),
        })
    }
}

/// Replaces EMQX's placeholder in `path` with the folder of `file`, in which the path is written.
fn expanded(path: &str, file: &str) -> String {
    let folder = Path::new(file).parent().and_then(Path::to_str).filter(|it| !it.is_empty());
    path.replace("{{ platform_etc_dir }}", folder.unwrap_or("."))
}

fn parse(text: &str) -> Result<Options, String> {
    if !erlang_terms::is_list_of_tuples(text) {
        let options = toml::from_str::<Options>(text).or_else(|_| serde_json::from_str(text));
        return options.map_err(|_| format!("write {EXAMPLE}"));
    }
    let file = erlang_terms::parse(text).map_err(|error| error.to_string())?;
    let options = |list: &Term| -> BTreeMap<String, Value> {
        list.pairs().map(|(key, value)| (key.to_owned(), Value::from(value.text()))).collect()
    };
    Ok(file.pairs().map(|(role, list)| (role.to_owned(), options(list))).collect())
}

/// The file of EMQX 2 names no CA and nothing for the client, so these have defaults.
fn files(options: &Options, path: &str) -> Result<PeerFiles, String> {
    let get = |role: &str, key: &str| Some(expanded(options.get(role)?.get(key)?.as_str()?, path));
    let of = |role: &str, other: &str| {
        let owner = if get(role, "certfile").is_some() { role } else { other };
        let certificate = get(owner, "certfile")?;
        let beside = Path::new(&certificate).with_file_name("cacert.pem").display().to_string();
        let ca = get(role, "cacertfile").or_else(|| get(other, "cacertfile")).unwrap_or(beside);
        let key = get(owner, "keyfile").unwrap_or_else(|| certificate.clone());
        Some(RoleFiles { certificate, key, ca })
    };
    let both = of("server", "client").zip(of("client", "server"));
    let (server, client) =
        both.ok_or_else(|| format!("{path} has no certfile: write {EXAMPLE}"))?;
    Ok(PeerFiles { server, client })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_client_takes_what_it_lacks_from_the_server_in_every_form() {
        for text in [
            r#"[{server, [{certfile, "{{ platform_etc_dir }}/c"}, {keyfile, "k"}]}]."#,
            "[server]\ncertfile = 'etc/c'\nkeyfile = 'k'\ndepth = 0",
            r#"{"server": {"certfile": "etc/c", "keyfile": "k"}}"#,
        ] {
            let client = files(&parse(text).unwrap(), "etc/ssl_dist.conf").unwrap().client;
            assert_eq!(
                [client.certificate, client.key, client.ca],
                ["etc/c", "k", "etc/cacert.pem"]
            );
        }
    }
}
