//! Translates the flags of Erlang's `erl` command, as `--erl` gives them, into settings.
//!
//! Source: the manual pages erl(1), kernel(6) and mnesia(3) of Erlang/OTP.

use super::{ConfigError, RawSettings};

/// The words of each flag, and the setting that takes the flag's value.
const FLAGS: [(&str, &str); 10] = [
    ("-name", "node.name"),
    ("-sname", "node.name"),
    ("-setcookie", "cluster.cookie"),
    ("-proto_dist", "node.proto_dist"),
    ("-ssl_dist_optfile", "node.ssl_dist_optfile"),
    ("-kernel inet_dist_listen_min", "node.dist_listen_min"),
    ("-kernel inet_dist_listen_max", "node.dist_listen_max"),
    ("-mnesia dir", "data"),
    ("-mnesia extra_db_nodes", "cluster.join"),
    ("-mnesia schema_location", "node.schema"),
];
/// The flag that starts Erlang's database. Tern's storage always starts.
const START_MNESIA: &str = "-s mnesia";

/// Parses `node.schema`. Like Mnesia's `opt_disc`, `ram` uses a storage file that is there already.
pub(super) fn schema_in_ram(text: &str) -> Result<bool, String> {
    match text {
        "disc" | "disk" => Ok(false),
        "ram" | "opt_disc" => Ok(true),
        _ => Err(format!("`{text}` is neither disc nor ram")),
    }
}

impl RawSettings {
    /// Adds the settings of flags like `-sname n1 -kernel inet_dist_listen_min 6900`.
    ///
    /// * Errors: a flag is unknown, or has not exactly one value.
    pub fn add_erl_flags(&mut self, text: &str) -> Result<(), ConfigError> {
        let words: Vec<&str> = text.split_whitespace().collect();
        for (number, flag) in (1..).zip(words.chunk_by(|_, next| !next.starts_with('-'))) {
            let flag = flag.join(" ");
            if flag == START_MNESIA {
                continue;
            }
            let found = FLAGS.iter().find_map(|(words, setting)| {
                Some((*setting, flag.strip_prefix(words)?.strip_prefix(' ')?))
            });
            let is_one = |value: &str| !value.contains(' ') || value.ends_with(['"', '\'', ']']);
            let Some((setting, value)) = found.filter(|(_, value)| is_one(value)) else {
                // The flag is not quoted, because it may be the cookie.
                let known = FLAGS.map(|(words, _)| words).join(", ");
                let why = format!("known are {known}, each with one value");
                let (place, name) = ("--erl".to_owned(), format!("flag {number}"));
                return Err(ConfigError::Value { place, name, why });
            };
            self.add("--erl", setting, value.trim_matches(['"', '\'']).to_owned())?;
            // Mnesia's default: a node that joins with an empty folder has its schema in RAM.
            if setting == "cluster.join" && self.value("node.schema").is_default() {
                self.add("--erl", "node.schema", "opt_disc".to_owned())?;
            }
        }
        Ok(())
    }
}
