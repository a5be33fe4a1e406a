//! The join servers that have the root keys of some devices, and which of them answers a JoinEUI.

use core::fmt;
use core::str::FromStr;
use std::sync::Arc;

use clock::WallTime;
use lorawan::JoinEui;
use mac::Sealed;
use minicbor::{Decode, Encode};

use crate::apply::{ApplyResult, check_put};
use crate::model::Device;
use crate::{Put, Refusal, Reply, State};

/// Maximum number of join servers.
pub const JOIN_SERVERS_MAX: usize = 64;
/// Maximum number of prefixes of one join server.
pub const PREFIXES_MAX: usize = 64;

/// The leading bits that the JoinEUIs of a join server share. Its text is like
/// `70b3d57ed0000000/36`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct JoinEuiPrefix {
    #[n(0)]
    first: JoinEui,
    #[n(1)]
    len: u8,
}

/// A text is not a JoinEUI prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a JoinEUI, or one with a length up to 64, like 70b3d57ed0000000/36")]
pub struct ParsePrefixError;

impl JoinEuiPrefix {
    fn new(join_eui: JoinEui, len: u8) -> Self {
        let mask = !u64::MAX.checked_shr(len.into()).unwrap_or(0);
        let bits = u64::from_be_bytes(join_eui.to_be_bytes()) & mask;
        Self { first: JoinEui::from_be_bytes(bits.to_be_bytes()), len }
    }

    /// Returns its lowest JoinEUI.
    pub const fn first(self) -> JoinEui {
        self.first
    }

    pub(crate) fn contains(self, join_eui: JoinEui) -> bool {
        Self::new(join_eui, self.len) == self
    }
}

impl FromStr for JoinEuiPrefix {
    type Err = ParsePrefixError;

    fn from_str(text: &str) -> Result<Self, ParsePrefixError> {
        let (join_eui, len) = text.split_once('/').unwrap_or((text, "64"));
        let len = len.trim().parse().ok().filter(|len| *len <= 64).ok_or(ParsePrefixError)?;
        Ok(Self::new(join_eui.parse().or(Err(ParsePrefixError))?, len))
    }
}

impl fmt::Display for JoinEuiPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.first, self.len)
    }
}

/// A join server.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct JoinServer {
    /// Identifies it.
    #[n(0)]
    pub name: String,
    /// The JoinEUIs that it answers.
    #[n(1)]
    pub prefixes: Vec<JoinEuiPrefix>,
    /// How it is reached, and its key encryption keys.
    #[n(2)]
    pub settings: Sealed,
    /// When an operator last changed it.
    #[n(3)]
    pub updated_at: WallTime,
}

impl State {
    /// Returns the join servers, in the order of their names.
    pub fn join_servers(&self) -> impl Iterator<Item = &JoinServer> {
        self.join_servers.values().map(AsRef::as_ref)
    }

    /// Finds a join server by its name, in any case.
    pub fn join_server(&self, name: &str) -> Option<&JoinServer> {
        self.join_servers().find(|one| one.name.eq_ignore_ascii_case(name))
    }

    /// Finds the join server with the longest prefix of a JoinEUI.
    pub fn join_server_of(&self, join_eui: JoinEui) -> Option<&JoinServer> {
        let all = self.join_servers().flat_map(|one| one.prefixes.iter().map(move |it| (it, one)));
        let fitting = all.filter(|(prefix, _)| prefix.contains(join_eui));
        fitting.max_by_key(|(prefix, _)| prefix.len).map(|(_, one)| one)
    }

    /// Returns whether a join server may activate a device. Root keys here take precedence, and a
    /// device that is registered without a JoinEUI can send any.
    pub fn may_join_outside(&self, device: &Device) -> bool {
        let is_otaa = || {
            let profile = self.device_profile(device.device_profile_id);
            profile.is_some_and(|profile| profile.mac.supports_otaa)
        };
        device.keys.is_none()
            && !self.join_servers.is_empty()
            && device.join_eui.is_none_or(|join_eui| self.join_server_of(join_eui).is_some())
            && is_otaa()
    }

    pub(crate) fn put_join_server(&mut self, put: &Put<JoinServer>) -> ApplyResult {
        let Put { must_exist, value } = put;
        let old = self.join_server(&value.name);
        check_put(*must_exist, old.is_some(), || format!("join server {}", value.name))?;
        if old.is_none() && self.join_servers.len() >= JOIN_SERVERS_MAX {
            return Err(Refusal::LimitReached(format!("at most {JOIN_SERVERS_MAX} join servers")));
        }
        if !(1..=PREFIXES_MAX).contains(&value.prefixes.len()) {
            return Err(Refusal::Invalid(format!(
                "a join server has 1 to {PREFIXES_MAX} prefixes"
            )));
        }
        let name = old.map_or(&value.name, |old| &old.name).clone();
        for other in self.join_servers().filter(|other| other.name != name) {
            if let Some(prefix) = value.prefixes.iter().find(|it| other.prefixes.contains(it)) {
                let text = format!("the prefix {prefix}, at the join server {}", other.name);
                return Err(Refusal::AlreadyExists(text));
            }
        }
        let updated_at = self.next_updated_at(old.map(|old| old.updated_at));
        let stored = JoinServer { name: name.clone(), updated_at, ..value.clone() };
        self.join_servers.insert(name, Arc::new(stored));
        Ok(Reply::Done)
    }

    /// The sessions that it has given go on.
    pub(crate) fn delete_join_server(&mut self, name: &str) -> ApplyResult {
        let removed = self.join_servers.remove(name).map(|_| Reply::Done);
        removed.ok_or_else(|| Refusal::NotFound(format!("join server {name}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_is_read_in_any_spelling_and_keeps_only_its_bits() {
        let read = |text: &str| text.parse().map(|prefix: JoinEuiPrefix| prefix.to_string());
        assert_eq!(read("70-B3-D5-7E-DF-FF-00-01 / 36").unwrap(), "70b3d57ed0000000/36");
        assert_eq!(read("70B3D57ED0000001").unwrap(), "70b3d57ed0000001/64");
        assert_eq!(read("ffffffffffffffff/0").unwrap(), "0000000000000000/0");
        for wrong in ["", "70b3d57e/32", "70b3d57ed0000000/65", "70b3d57ed0000000/"] {
            assert_eq!(read(wrong), Err(ParsePrefixError), "{wrong}");
        }
    }
}
