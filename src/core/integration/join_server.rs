//! The settings of a join server. They are stored sealed, because most of them are secrets.

use std::collections::BTreeMap;

use backend_interfaces::{Kek, Keks, LABEL_BYTES_MAX};
use lorawan::NsId;
use mac::Sealed;
use secrets::Vault;
use serde::{Deserialize, Serialize};
use store::join_servers::JoinServer;

use crate::backend_post::check_calls_per_second;
use crate::target::Target;

/// The limit on calls of a join server for which none is given.
pub const CALLS_PER_SECOND_DEFAULT: u32 = 50;
const KEKS_MAX: usize = 32;

/// How a join server is asked.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// Its URL, headers and certificates.
    pub target: Target,
    /// With it, the Backend Interfaces have version 1.1.
    pub ns_id: Option<NsId>,
    /// The key encryption keys in hexadecimal, by label.
    pub keks: BTreeMap<String, String>,
    /// How many calls each node may make in a second.
    pub calls_per_second: u32,
}

impl core::fmt::Debug for Settings {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Settings(..)")
    }
}

impl Settings {
    /// Errors: the name of a field in the API, and what is wrong with it. No secret is quoted.
    pub fn check(&self) -> Result<(), (&'static str, String)> {
        self.target.check()?;
        check_calls_per_second(self.calls_per_second)?;
        if self.keks.len() > KEKS_MAX {
            return Err(("keks", format!("at most {KEKS_MAX}")));
        }
        for (label, kek) in &self.keks {
            if !(1..=LABEL_BYTES_MAX).contains(&label.len()) || label.contains(char::is_control) {
                return Err((
                    "keks",
                    format!("a label is one line of 1 to {LABEL_BYTES_MAX} bytes"),
                ));
            }
            kek.parse::<Kek>().map_err(|error| ("keks", error.to_string()))?;
        }
        Ok(())
    }

    /// Returns the key encryption keys.
    pub fn keks(&self) -> Keks {
        self.keks
            .iter()
            .filter_map(|(label, kek)| Some((label.clone(), kek.parse().ok()?)))
            .collect()
    }

    /// Seals the settings of the join server with this name.
    pub fn seal(&self, vault: &Vault, name: &str, nonce: [u8; 24]) -> Sealed {
        vault.seal(&aad(name), nonce, &serde_json::to_vec(self).expect("settings have text keys"))
    }

    /// Returns the settings of a join server; `None` under another data key.
    pub fn open(vault: &Vault, server: &JoinServer) -> Option<Self> {
        serde_json::from_slice(&vault.open(&aad(&server.name), &server.settings)?).ok()
    }
}

fn aad(name: &str) -> Vec<u8> {
    format!("join server:{}", name.to_ascii_lowercase()).into_bytes()
}
