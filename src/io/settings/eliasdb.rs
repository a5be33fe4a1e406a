//! Translates EliasDB's `eliasdb.config.json` and `cluster.config.json` into settings.
//!
//! Source: `cluster.md` and `config/config.go` in the krotik/eliasdb repository.

use std::collections::BTreeMap;
use std::path::Path;

use cluster::identity::PeerAddress;
use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer};

use super::{ConfigError, RawSettings, parse};

/// Describes the only JSON that is a configuration.
pub(super) const EXPECTED: &str = "a configuration in JSON has only the keys of EliasDB: the \
    texts ClusterMemberName, ClusterMemberRPC (host:port), ClusterSecret and ClusterConfigFile, \
    the number ReplicationFactor, true or false for EnableCluster and EnableClusterTerminal, each \
    at most once, and the rest of eliasdb.config.json. For other settings, write `name = value` \
    lines";
/// The file that describes the member, unless `ClusterConfigFile` names another.
const USUAL_MEMBER_FILE: &str = "cluster.config.json";

// Names in the result of `parse` that are no settings.
const FACTOR: &str = "ReplicationFactor";
/// Its value is empty if the file is not named.
const MEMBER_FILE: &str = "ClusterConfigFile";
const NO_TERMINAL: &str = "EnableClusterTerminal";
const UNUSED: &str = "LocationDatastore";

const TERMINAL_WARNING: &str = "EnableClusterTerminal = false has no effect: /db/cluster.html is \
    part of the web page, and needs the login of a global administrator";
const UNUSED_WARNING: &str = "EliasDB's keys for its datastore, HTTPS, access control, scripts, \
    state file and log have no effect: Tern has the settings `data` and `listen.http` instead";
const NO_MEMBER_WARNING: &str = "EnableCluster is true, but there is no cluster.config.json \
    beside the configuration file: name, address and secret are Tern's own settings";

/// The keys of `eliasdb.config.json` that have no counterpart.
const UNUSED_KEYS: &str = "ClusterLogHistory ClusterStateInfoFile CookieMaxAgeSeconds \
    ECALDebugServerHost ECALDebugServerPort ECALEntryScript ECALLogFile ECALLogLevel \
    ECALScriptFolder ECALWorkerCount EnableAccessControl EnableECALDebugServer EnableECALScripts \
    EnableReadOnly EnableWebFolder EnableWebTerminal HTTPSCertificate HTTPSHost HTTPSKey \
    HTTPSPort LocationAccessDB LocationDatastore LocationHTTPS LocationUserDB LocationWebFolder \
    LockFile MemoryOnlyStorage ResultCacheMaxAgeSeconds ResultCacheMaxSize";

/// The keys of both files. One file may have them all.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Keys {
    cluster_member_name: Option<String>,
    #[serde(rename = "ClusterMemberRPC", default, deserialize_with = "address")]
    rpc: Option<PeerAddress>,
    cluster_secret: Option<String>,
    replication_factor: Option<u32>,
    enable_cluster: Option<bool>,
    enable_cluster_terminal: Option<bool>,
    cluster_config_file: Option<String>,
    #[serde(flatten)]
    unused: BTreeMap<String, IgnoredAny>,
}

fn address<'de, D: Deserializer<'de>>(json: D) -> Result<Option<PeerAddress>, D::Error> {
    String::deserialize(json)?.parse().map(Some).map_err(D::Error::custom)
}

/// Whether `text` begins like a JSON object.
pub(super) fn is_json(text: &str) -> bool {
    text.trim_start().strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with('"'))
}

/// * Errors: the number of the wrong line. serde's message is dropped, because it quotes values.
pub(super) fn parse(text: &str) -> Result<Vec<(String, String)>, usize> {
    let keys: Keys = serde_json::from_str(text).map_err(|error| error.line())?;
    let is_known = |key: &String| UNUSED_KEYS.split(' ').any(|known| known == key);
    if let Some(unknown) = keys.unused.keys().find(|key| !is_known(key)) {
        let quoted = format!("\"{unknown}\"");
        return Err(text.lines().position(|line| line.contains(&quoted)).unwrap_or(0) + 1);
    }
    let is_member_file =
        keys.cluster_member_name.is_some() || keys.rpc.is_some() || keys.cluster_secret.is_some();
    let reads_member_file = keys.enable_cluster == Some(true) && !is_member_file;
    let settings = [
        (MEMBER_FILE, reads_member_file.then(|| keys.cluster_config_file.unwrap_or_default())),
        ("node.name", keys.cluster_member_name),
        ("node.host", keys.rpc.as_ref().map(|rpc| rpc.host().to_owned())),
        ("node.dist_listen_min", keys.rpc.map(|rpc| rpc.port().to_string())),
        ("cluster.cookie", keys.cluster_secret),
        (FACTOR, keys.replication_factor.map(|factor| factor.to_string())),
        (NO_TERMINAL, (keys.enable_cluster_terminal == Some(false)).then(String::new)),
        (UNUSED, (!keys.unused.is_empty()).then(String::new)),
    ];
    Ok(settings.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect())
}

/// Parses a replication factor. A node may begin with more than its cluster has members.
pub(super) fn factor(text: &str) -> Result<Option<u8>, String> {
    match (!text.is_empty()).then(|| parse::number(text)).transpose()? {
        Some(0) => Err("Replication factor must be > 0".to_owned()),
        factor => Ok(factor),
    }
}

impl RawSettings {
    /// Adds one name and value of the file `place`, which may be a key of EliasDB.
    pub(super) fn add_of_file(
        &mut self,
        place: &str,
        name: &str,
        value: String,
    ) -> Result<(), ConfigError> {
        match name {
            FACTOR => self.add(place, "history.replication_factor", value)?,
            MEMBER_FILE => self.add_member_file(Path::new(place), &value)?,
            NO_TERMINAL if value.is_empty() => self.warn(TERMINAL_WARNING),
            UNUSED if value.is_empty() => self.warn(UNUSED_WARNING),
            name => self.add(place, name, value)?,
        }
        Ok(())
    }

    /// Reads the file `name` beside the file `beside`. It cannot name yet another file.
    fn add_member_file(&mut self, beside: &Path, name: &str) -> Result<(), ConfigError> {
        let path = beside.with_file_name(if name.is_empty() { USUAL_MEMBER_FILE } else { name });
        if name.is_empty() && matches!(path.try_exists(), Ok(false)) {
            self.warn(NO_MEMBER_WARNING);
            return Ok(());
        }
        let place = path.display().to_string();
        let settings = super::settings_of(&place, &super::read_file(&path)?)?;
        for (name, value) in settings.into_iter().filter(|(name, _)| name != MEMBER_FILE) {
            self.add_of_file(&place, &name, value)?;
        }
        // This is the file with the secret.
        self.file = Some(path);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    const MEMBER: &str = r#"{"ClusterMemberName": "member1", "ClusterMemberRPC": "member1:9030",
        "ClusterSecret": "aWm4Qz81LpYx7Kc2vTn0Rj5sEd9Hb3Gf6UoX1ZqMtW0", "ReplicationFactor": 3}"#;

    /// Reads the first of these files, which lie in one folder.
    fn read(files: &[(&str, &str)]) -> Result<Config, String> {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            std::fs::write(folder.path().join(name), text).unwrap();
        }
        let mut source = RawSettings::defaults();
        let added = source.add_file(&folder.path().join(files[0].0));
        added.and_then(|()| source.finish()).map_err(|error| error.to_string())
    }

    #[test]
    fn the_main_file_leads_to_the_member_file_if_it_enables_the_cluster() {
        let member = ("cluster.config.json", MEMBER);
        let on = r#"{"EnableCluster": true, "EnableClusterTerminal": true}"#;
        let config = read(&[("main", on), member]).unwrap();
        assert_eq!(config.serve.cluster.name, "member1@member1");
        assert_eq!((config.serve.replication_factor, config.warnings.len()), (Some(3), 0));
        assert!(config.secrets_file.unwrap().ends_with(member.0));
        assert_eq!(read(&[("main", on)]).unwrap().warnings, [NO_MEMBER_WARNING]);

        let off = r#"{"EnableCluster": false, "EnableClusterTerminal": false, "LockFile": "l"}"#;
        let config = read(&[("main", off), member]).unwrap();
        assert_eq!(config.serve.replication_factor, None);
        assert_eq!(config.warnings, [TERMINAL_WARNING, UNUSED_WARNING]);

        let named = r#"{"EnableCluster": true, "ClusterConfigFile": "m"}"#;
        let config = read(&[("main", named), ("m", MEMBER)]).unwrap();
        assert_eq!(config.serve.replication_factor, Some(3));
        assert!(read(&[("main", named), member]).unwrap_err().contains("/m: "));
        assert!(read(&[("m", named)]).is_ok(), "a file that names itself is read twice at most");
    }

    #[test]
    fn a_wrong_key_or_factor_is_refused() {
        for (text, part) in [
            ("{\"LockFile\": 1,\n\"EnableClustr\": true\n}", "line 2"),
            (r#"{"ReplicationFactor": 0}"#, "Replication factor must be > 0"),
            (r#"{"ReplicationFactor": 256}"#, "history.replication_factor"),
            (r#"{"ReplicationFactor": -1}"#, "line 1"),
        ] {
            let error = read(&[("main", text)]).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
    }
}
