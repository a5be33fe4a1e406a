//! Reads the settings of `tern serve` from a file, then from the environment, then from the
//! command line. A value from a later source overrides a value from an earlier source.
//!
//! Every setting has one dotted name, like `listen.http`. The configuration file, the option
//! `--set` and error messages all use the dotted name. The environment variable for `listen.http`
//! is `TERN_LISTEN__HTTP`. An unknown setting name causes an error that suggests the most similar
//! known name.

mod containers;
mod discovery;
mod eliasdb;
mod erl;
pub mod file;
mod mqtt;
mod peers;
mod tls;

use std::collections::BTreeMap;
use std::io::Read as _;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ::tls::{Tls, unreadable};
use cluster::autoclean;
use lorawan::{NetId, Region};
use mac::ChannelSet;
use node::reading::{self, duration};
use node::rules::{HealMode, Rules, read_autoclean};
use tracing::level_filters::LevelFilter;

pub use crate::settings::NAMES;
use crate::start::ServeSettings;

/// The `TERN_` environment variables that are not node settings. The CLI reads these variables.
const OTHER_VARIABLES: [&str; 5] =
    ["TERN_CONFIG", "TERN_URL", "TERN_TOKEN", "TERN_JSON", "TERN_PASSPHRASE"];

/// The reason why a configuration is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The configuration file cannot be read.
    #[error("{path}: {why}")]
    File {
        /// Path of the configuration file.
        path: PathBuf,
        /// The reason why the file cannot be read.
        why: String,
    },
    /// A setting has an unknown name.
    #[error("{place}: unknown key `{name}`: did you mean `{nearest}`?")]
    Unknown {
        /// Where the unknown name came from: a file or the environment.
        place: String,
        /// The unknown name.
        name: String,
        /// The known setting name that is most similar to the unknown one.
        nearest: &'static str,
    },
    /// A setting has an invalid value.
    #[error("{place}: {name}: {why}")]
    Value {
        /// Where the value came from: a file, the environment or the command line.
        place: String,
        /// The name of the setting.
        name: String,
        /// The reason why the value is invalid.
        why: String,
    },
    /// Cluster discovery is enabled, but the node cannot determine its own IP address to advertise
    /// to other nodes.
    #[error(
        "this machine has no network address that other nodes could use yet; if it has one, set \
         node.host"
    )]
    NoAddress,
}

/// The values of all settings of `tern serve`.
#[derive(Clone, Debug)]
pub struct Config {
    /// Settings of the node.
    pub serve: ServeSettings,
    /// TCP address of the HTTPS listener, if one is configured.
    pub https: Option<SocketAddr>,
    /// The certificates of all listeners; `None` if no listener uses TLS.
    pub tls: Option<Tls>,
    /// Maximum number of simultaneous HTTP connections.
    pub http_connections_max: usize,
    /// The filter for log messages, in the syntax of `tracing_subscriber::EnvFilter`.
    pub log_level: String,
    /// Warnings about settings that probably do not do what the operator expects.
    pub remarks: Vec<&'static str>,
    /// The path of the configuration file, if that file supplies a cluster cookie or a password.
    pub secrets_file: Option<PathBuf>,
}

/// The unparsed values of all settings, keyed by name. Each value records the file, environment
/// variable or option that supplied it.
#[derive(Clone, Debug, Default)]
pub struct Source {
    values: BTreeMap<&'static str, (String, String)>,
    /// The non-empty environment variables whose names do not begin with `TERN_`.
    foreign: BTreeMap<String, String>,
    /// The configuration file, if one was read.
    file: Option<PathBuf>,
    /// Warnings that arose while the sources were read.
    remarks: Vec<&'static str>,
}

impl Source {
    /// Returns the default values of all settings.
    pub fn defaults() -> Self {
        let mut source = Self::default();
        for (name, value, _) in NAMES {
            source.values.insert(name, ("default".into(), value.to_owned()));
        }
        source
    }

    /// Adds the settings of a configuration file.
    ///
    /// * Errors: the file cannot be read, has none of the forms of [`mod@file`], or contains an
    ///   unknown setting name.
    pub fn add_file(&mut self, path: &Path) -> Result<(), ConfigError> {
        let error = |why: String| ConfigError::File { path: path.to_owned(), why };
        let mut bytes = Vec::new();
        let limit = file::FILE_BYTES_MAX as u64 + 1;
        let read = std::fs::File::open(path).and_then(|it| it.take(limit).read_to_end(&mut bytes));
        if read.map_err(|source| error(unreadable(&source)))? > file::FILE_BYTES_MAX {
            return Err(error(file::SyntaxError::TooLong.to_string()));
        }
        let text = reading::text(&bytes).map_err(|why| error(why.to_string()))?;
        self.file = Some(path.to_owned());
        self.add_toml(&path.display().to_string(), &text)
    }

    /// Adds the settings from the text of a configuration file: TOML, or another form of
    /// [`mod@file`].
    ///
    /// * Errors: the text has none of these forms, or contains an unknown setting name.
    pub fn add_toml(&mut self, place: &str, text: &str) -> Result<(), ConfigError> {
        let settings = file::parse(text)
            .map_err(|why| ConfigError::File { path: place.into(), why: why.to_string() })?;
        for (name, value) in settings {
            match &*name {
                eliasdb::FACTOR => self.remark(eliasdb::NO_FACTOR),
                name => self.add(place, name, value)?,
            }
        }
        Ok(())
    }

    /// Adds a warning for the node's log and for `tern doctor`.
    pub fn remark(&mut self, text: &'static str) {
        self.remarks.push(text);
    }

    /// Adds the settings from the `TERN_..` environment variables. Variables whose names do not
    /// start with `TERN_` are saved for [`Self::finish`].
    ///
    /// * Errors: fails if the name of a `TERN_..` variable appears to be misspelled. An unknown
    ///   name is treated as a misspelling if it closely resembles a setting's name, or contains the
    ///   section separator `__`. All other unknown `TERN_..` variables are ignored, because
    ///   container platforms can define variables with that prefix automatically.
    pub fn add_environment(
        &mut self,
        variables: impl Iterator<Item = (String, String)>,
    ) -> Result<(), ConfigError> {
        for (variable, value) in variables {
            let Some(rest) = variable.strip_prefix("TERN_") else {
                self.foreign.extend((!value.trim().is_empty()).then_some((variable, value)));
                continue;
            };
            if OTHER_VARIABLES.contains(&variable.as_str()) {
                continue;
            }
            let name = rest.to_lowercase().replace("__", ".");
            let near = strsim::damerau_levenshtein(&name, nearest(&name)) <= 2;
            if rest.contains("__") || near {
                self.add(&variable, &name, unquoted(&name, value))?;
            }
        }
        Ok(())
    }

    /// Adds the value of one setting.
    ///
    /// * Errors: there is no setting with this name.
    pub fn add(&mut self, place: &str, name: &str, value: String) -> Result<(), ConfigError> {
        let Some((known, ..)) = NAMES.iter().find(|(known, ..)| *known == name) else {
            return Err(ConfigError::Unknown {
                place: place.to_owned(),
                name: name.to_owned(),
                nearest: nearest(name),
            });
        };
        self.values.insert(known, (place.to_owned(), value));
        Ok(())
    }

    /// Parses the settings that control the node's behaviour as a cluster member.
    fn rules(&self) -> Result<Rules, ConfigError> {
        Ok(Rules {
            witness: self.read("node.witness", |text| {
                reading::yes_or_no(text)
                    .ok_or_else(|| format!("`{text}` is neither true nor false"))
            })?,
            autoclean: autoclean::Rules {
                after: self.read("cluster.autoclean", read_autoclean)?,
                min_members: self.read("cluster.min_members", |text| match number(text)? {
                    least @ 1..=store::limits::MEMBERS_MAX => Ok(least),
                    _ => Err(format!("1 to {} is needed", store::limits::MEMBERS_MAX)),
                })?,
            },
            autoheal: self.read("cluster.autoheal", |text| match text {
                "on" | "true" => Ok(Some(Duration::ZERO)),
                "off" | "false" => Ok(None),
                text => duration(text).map(Some).map_err(|why| format!("{why}, nor on or off")),
            })?,
            heal_mode: self.read("cluster.autoheal_mode", |text| match text {
                "merge" => Ok(HealMode::Merge),
                "reboot" => Ok(HealMode::Reboot),
                _ => Err(format!("`{text}` is neither merge nor reboot")),
            })?,
            provisional: self.read("minority.events", |text| match text {
                "hold" => Ok(false),
                "provisional" => Ok(true),
                _ => Err(format!("`{text}` is neither hold nor provisional")),
            })?,
        })
    }

    fn text(&self, name: &str) -> &str {
        self.values.get(name).map_or("", |(_, value)| value.trim())
    }

    /// Whether a setting has a non-empty value.
    fn has(&self, name: &str) -> bool {
        !self.text(name).is_empty()
    }

    /// Returns `true` if no file, environment variable or command-line option has specified this
    /// setting.
    fn is_default(&self, name: &str) -> bool {
        self.values.get(name).is_none_or(|(place, _)| place == "default")
    }

    /// Parses the value of a setting with the function `read`. On failure, the error names the
    /// setting and the source of its value.
    fn read<T>(
        &self,
        name: &str,
        read: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<T, ConfigError> {
        read(self.text(name)).map_err(|why| ConfigError::Value {
            place: self.values.get(name).map_or_else(String::new, |(place, _)| place.clone()),
            name: name.to_owned(),
            why,
        })
    }

    /// Parses and validates all settings, and returns the resulting `Config`.
    ///
    /// * Errors: a value is invalid.
    pub fn finish(&self) -> Result<Config, ConfigError> {
        let mut whole = self.clone();
        whole.add_aliases(|name| self.foreign.get(name).cloned())?;
        whole.convert()
    }

    fn convert(&self) -> Result<Config, ConfigError> {
        let offset = self.read("port_offset", number::<u16>)?;
        let shifted = |name: &str| self.read(name, |text| addresses(text, offset));
        let one = |name: &str| {
            let all = shifted(name)?;
            self.read(name, |_| match all.as_slice() {
                [only] => Ok(*only),
                _ => Err("one address is needed".to_owned()),
            })
        };
        let region = self.read("region", |text| match text {
            "" => Ok(""),
            text => Region::from_name(text).map(|region| region.name).map_err(|e| e.to_string()),
        })?;
        let tls = self.tls()?;
        let serve = ServeSettings {
            data: PathBuf::from(self.text("data")),
            gateways: shifted("listen.gateways")?,
            mqtt: one("listen.mqtt")?,
            mqtt_options: self.mqtt_options(offset, tls.as_ref())?,
            http: one("listen.http")?,
            connections_max: self.read("mqtt.connections_max", number)?,
            region: region.to_owned(),
            channels: self.read("channels", |text| match text {
                "" => Ok(None),
                _ if region.is_empty() => Err("channels need a region, like US915".to_owned()),
                text => text.parse::<ChannelSet>().map(Some).map_err(|error| error.to_string()),
            })?,
            net_id: self.read("net_id", |text| text.parse::<NetId>().map_err(|e| e.to_string()))?,
            dedup: self.read("uplink.deduplication", duration)?,
            downlink_wait: self.read("downlink.wait", duration)?,
            gateway_delay: self.read("downlink.gateway_delay", duration)?,
            session_expiry_s: self.read("mqtt.session_expiry", |text| {
                u32::try_from(duration(text)?.as_secs()).map_err(|_| "this is too long".to_owned())
            })?,
            cluster_name: self.text("cluster.name").to_owned(),
            ticktime: self.read("cluster.ticktime", |text| {
                let time = duration(text)?;
                let least = cluster::detector::TICKTIME_MIN;
                if time < least { Err("at least 800ms is needed".to_owned()) } else { Ok(time) }
            })?,
            cluster: self.cluster(offset)?,
            reserve_bytes: self.read("storage.reserve", bytes)?,
            hold_bytes: self.read("storage.hold", |text| {
                usize::try_from(bytes(text)?).map_err(|_| "this is too much".to_owned())
            })?,
            needs_second: self.read("ack.min_copies", |text| match text {
                "1" => Ok(false),
                "2" => Ok(true),
                _ => Err("1 or 2 is needed".to_owned()),
            })?,
            rules: self.rules()?,
        };
        Ok(Config {
            remarks: [&self.remarks[..], &self.remarks(&serve.cluster)].concat(),
            serve,
            https: self.listener("listen.https", offset)?,
            tls,
            http_connections_max: self.read("http.connections_max", number)?,
            log_level: self.read("log.level", log_level)?,
            secrets_file: self.file.clone().filter(|file| {
                let secrets = self.values.iter().filter(|(name, _)| is_secret(name));
                secrets.map(|(_, (place, _))| Path::new(place)).any(|place| place == file)
            }),
        })
    }
}

impl Default for ServeSettings {
    /// Returns the defaults of `tern serve`. The host is `127.0.0.1` instead of the machine's name,
    /// so the result is the same on every machine.
    fn default() -> Self {
        let mut source = Source::defaults();
        let read = source.add("default", "node.host", "127.0.0.1".into());
        read.and_then(|()| source.finish()).expect("the defaults are valid").serve
    }
}

impl ServeSettings {
    /// Returns the settings of a short-lived node, for a demo or a test. The node listens on free
    /// loopback ports, and reserves little disk space.
    pub fn on_loopback(data: PathBuf) -> Self {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let mut settings = Self {
            data,
            gateways: vec![any],
            mqtt: any,
            http: any,
            reserve_bytes: 1 << 20,
            ..Self::default()
        };
        settings.cluster.listen = vec![any];
        settings
    }
}

/// Checks a log filter. The logger takes a single unknown word for the name of a module, and then
/// logs nothing at all.
fn log_level(text: &str) -> Result<String, String> {
    const MODULES: [&str; 9] =
        ["server", "host", "node", "cluster", "store", "mac", "gateway", "mqtt", "openraft"];
    let is_word = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphabetic());
    match &*text.to_lowercase() {
        // The levels of syslog, which EMQX uses.
        "warning" => Ok("warn".to_owned()),
        "notice" => Ok("info".to_owned()),
        "critical" | "alert" | "emergency" => Ok("error".to_owned()),
        word if is_word && word.parse::<LevelFilter>().is_err() && !MODULES.contains(&word) => {
            Err(format!("`{text}` is none of off, error, warn, info, debug, trace"))
        }
        _ => Ok(text.split(',').map(for_each_crate).collect::<Vec<_>>().join(",")),
    }
}

/// Repeats a directive of a log filter for each crate that its module covers. The log knows a
/// message by its crate, but the modules `server` and `node` consist of several.
fn for_each_crate(directive: &str) -> String {
    let (module, level) = directive.split_at(directive.find('=').unwrap_or(directive.len()));
    let crates: &[&str] = match module {
        "server" => &["runtime", "rest", "tls", "cli", "demo"],
        "node" => &["node", "api", "broker"],
        _ => return directive.to_owned(),
    };
    crates.iter().map(|name| format!("{name}{level}")).collect::<Vec<_>>().join(",")
}

fn is_secret(name: &str) -> bool {
    name.ends_with(".cookie") || name.ends_with(".password")
}

/// Splits a list into its items: `a, b`, `[a, b]` or `['a', "b"]`. The brackets of an IPv6 address
/// stay.
fn items(text: &str) -> impl Iterator<Item = &str> {
    let inner = text.trim().strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    // In `[::1]:1, [::2]`, the first bracket is closed before the last one.
    let encloses = |inner: &&str| {
        let first = inner.matches(['[', ']']).next();
        first != Some("]") && inner.parse::<Ipv6Addr>().is_err()
    };
    let all = inner.filter(encloses).unwrap_or(text).split(',');
    all.map(|item| item.trim().trim_matches(['"', '\''])).filter(|item| !item.is_empty())
}

/// Returns the known setting name that is most similar to `name`.
fn nearest(name: &str) -> &'static str {
    let known = NAMES.iter().map(|(known, ..)| *known);
    known.min_by_key(|known| strsim::damerau_levenshtein(known, name)).unwrap_or("region")
}

/// Removes the quotes that `docker --env-file` leaves around a value. Quotes around a secret, such
/// as a password, are not removed, because they might be part of the secret.
fn unquoted(name: &str, value: String) -> String {
    let inner = ['"', '\''].iter().find_map(|quote| {
        value.trim().strip_prefix(*quote).and_then(|rest| rest.strip_suffix(*quote))
    });
    match inner {
        Some(inner) if !is_secret(name) => inner.to_owned(),
        Some(_) | None => value,
    }
}

fn number<T: TryFrom<i128>>(text: &str) -> Result<T, String> {
    let number = reading::whole(text).and_then(|number| number.try_into().ok());
    number.ok_or_else(|| format!("`{text}` is not a whole number that fits here"))
}

/// Parses a size like `64MiB`, `1GiB` or `512KiB`, or a plain number of bytes.
fn bytes(text: &str) -> Result<u64, String> {
    let why = || format!("`{text}` is not an amount like 64MiB");
    let split = text.find(|character: char| !character.is_ascii_digit()).unwrap_or(text.len());
    let (digits, unit) = text.split_at(split);
    let count: u64 = digits.parse().map_err(|_| why())?;
    let size = match unit.trim().to_ascii_lowercase().as_str() {
        "" => 1,
        "kib" => 1 << 10,
        "mib" => 1 << 20,
        "gib" => 1 << 30,
        _ => return Err(why()),
    };
    count.checked_mul(size).ok_or_else(why)
}

/// Parses a comma-separated list of socket addresses, and adds `offset` to each port. Port 0 stays
/// 0, so that the operating system chooses the port.
fn addresses(text: &str, offset: u16) -> Result<Vec<SocketAddr>, String> {
    let mut all = Vec::new();
    for part in items(text) {
        let mut address: SocketAddr = part
            .parse()
            .map_err(|_| format!("`{part}` is not an address like 0.0.0.0:8080 or [::]:8080"))?;
        if address.port() != 0 {
            let port = address.port().checked_add(offset);
            address.set_port(port.ok_or_else(|| format!("{part} + {offset} is no port"))?);
        }
        all.push(address);
    }
    if all.is_empty() { Err("an address is needed".into()) } else { Ok(all) }
}

#[cfg(test)]
mod tests;
