//! Reads the settings of `tern serve` from a file, then from the environment, then from the
//! command line. A value from a later source overrides a value from an earlier source.
//!
//! Every setting has one dotted name, like `listen.http`. The configuration file, the option
//! `--set` and error messages all use the dotted name. The environment variable for `listen.http`
//! is `TERN_LISTEN__HTTP`. An unknown setting name causes an error that suggests the most similar
//! known name.

pub mod alerts;
mod containers;
mod declare;
pub mod discovery;
mod eliasdb;
mod erl;
pub mod erlang_terms;
pub mod file;
mod history;
#[cfg(test)]
mod manual;
mod mqtt;
pub mod names;
mod origin;
mod parse;
mod peers;
mod rules;
mod ssl_dist;
mod stations;
mod sys_config;
mod table;
mod tls;
mod web;

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use ::tls::unreadable;

use self::declare::DEFAULT;
pub use self::declare::Value;
pub use self::mqtt::{MqttListener, MqttOptions, Transport};
pub use self::origin::{Origin, Origins};
pub use self::peers::{ClusterSettings, Family};
pub use self::ssl_dist::{Demand, PeerCertificates};
pub use self::stations::StationOptions;
use self::table::Values;
pub use self::table::{NAMES, ServeSettings};
pub use self::web::MapTiles;

/// The value of `port_offset` that lets the node choose one.
pub const AUTO_OFFSET: &str = "auto";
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

/// The settings of `tern serve`, and what was noticed about their sources.
#[derive(Clone, Debug)]
pub struct Config {
    /// Settings of the node.
    pub serve: ServeSettings,
    /// Warnings about settings that probably do not do what the operator expects.
    pub warnings: Vec<&'static str>,
    /// The path of the configuration file, if that file supplies a cluster cookie or a password.
    pub secrets_file: Option<PathBuf>,
}

/// The unparsed values of all settings, keyed by name. Each value records the file, environment
/// variable or option that supplied it.
#[derive(Clone, Debug, Default)]
pub struct RawSettings {
    values: BTreeMap<&'static str, (String, String)>,
    /// The non-empty environment variables whose names do not begin with `TERN_`.
    foreign: BTreeMap<String, String>,
    /// The configuration file, if one was read.
    file: Option<PathBuf>,
    /// Warnings that arose while the sources were read.
    warnings: Vec<&'static str>,
}

impl RawSettings {
    /// Returns the default values of all settings.
    pub fn defaults() -> Self {
        let mut source = Self::default();
        for &(name, value, _) in NAMES {
            source.values.insert(name, (DEFAULT.into(), value.to_owned()));
        }
        source
    }

    /// Adds the settings of a configuration file.
    ///
    /// * Errors: the file cannot be read, has none of the forms of [`mod@file`], or contains an
    ///   unknown setting name.
    pub fn add_file(&mut self, path: &Path) -> Result<(), ConfigError> {
        let text = read_file(path)?;
        self.file = Some(path.to_owned());
        self.add_toml(&path.display().to_string(), &text)
    }

    /// Adds the settings from the text of a configuration file: TOML, another form of
    /// [`mod@file`], or a `sys.config`.
    ///
    /// * Errors: the text has none of these forms, or contains an unknown setting name.
    pub fn add_toml(&mut self, place: &str, text: &str) -> Result<(), ConfigError> {
        if erlang_terms::is_list_of_tuples(text) {
            return self.add_sys_config(place, text);
        }
        for (name, value) in settings_of(place, text)? {
            self.add_of_file(place, &name, value)?;
        }
        Ok(())
    }

    /// Adds a warning for the node's log and for `tern doctor`.
    pub fn warn(&mut self, text: &'static str) {
        self.warnings.push(text);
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

    /// Returns the data folder, if a setting names one.
    pub fn data_folder(&self) -> Option<PathBuf> {
        let data = self.value("data");
        (!data.is_default()).then(|| data.text.into())
    }

    /// Returns the text of a setting, and where it comes from.
    pub fn value(&self, name: &'static str) -> Value<'_> {
        let found = self.values.get(name);
        let (place, text) = found.map_or((DEFAULT, ""), |(place, text)| (place, text.trim()));
        Value { name, place, text }
    }

    /// Whether a setting names a port, or a variable such as `DIST_MIN` does.
    pub fn has_ports(&self) -> bool {
        let mut whole = self.clone();
        let mut ports = NAMES.iter().filter(|(setting, ..)| setting.contains("listen"));
        whole.add_aliases(|name| self.foreign.get(name).cloned()).is_err()
            || ports.any(|&(setting, ..)| !whole.value(setting).is_default())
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
        let values = Values::of(self);
        let offset = values.port_offset.read(|text| match text {
            AUTO_OFFSET => Ok(0),
            text => parse::number(text),
        })?;
        let serve = ServeSettings::parse(&values, offset, self.foreign.get("HOME").map(Path::new))?;
        Ok(Config {
            warnings: [&self.warnings[..], &values.warnings(&serve.cluster)].concat(),
            serve,
            secrets_file: self.file.clone().filter(|file| {
                let secrets = self.values.iter().filter(|(name, _)| is_secret(name));
                secrets.map(|(_, (place, _))| Path::new(place)).any(|place| place == file)
            }),
        })
    }
}

fn read_file(path: &Path) -> Result<String, ConfigError> {
    let error = |why: String| ConfigError::File { path: path.to_owned(), why };
    let mut bytes = Vec::new();
    let limit = file::FILE_BYTES_MAX as u64 + 1;
    let read = std::fs::File::open(path).and_then(|it| it.take(limit).read_to_end(&mut bytes));
    if read.map_err(|source| error(unreadable(&source)))? > file::FILE_BYTES_MAX {
        return Err(error(file::SyntaxError::TooLong.to_string()));
    }
    user_text::text(&bytes).map(Into::into).map_err(|why| error(why.to_string()))
}

fn settings_of(place: &str, text: &str) -> Result<Vec<(String, String)>, ConfigError> {
    file::parse(text).map_err(|why| ConfigError::File { path: place.into(), why: why.to_string() })
}

fn is_secret(name: &str) -> bool {
    name.ends_with(".cookie")
        || name.ends_with(".password")
        || ["alerts.hook.url", "integrations.proxy"].contains(&name)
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

#[cfg(test)]
mod tests;
