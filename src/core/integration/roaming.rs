//! The settings of a roaming partner. They are stored sealed, because some of them are secrets.

use lorawan::{NetId, NsId};
use mac::Sealed;
use secrets::Vault;
use serde::{Deserialize, Serialize};
use store::roaming::Partner;

use crate::backend_post::check_calls_per_second;
use crate::target::Target;

/// The limit on forwarded frames of a partner for which none is given.
pub const CALLS_PER_SECOND_DEFAULT: u32 = 100;
/// The longest roaming session, in seconds.
pub const LIFETIME_MAX_S: u32 = 86_400;
/// The length of a token, in bytes.
const TOKEN_BYTES: core::ops::RangeInclusive<usize> = 16..=512;

/// How this network and a partner call each other.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// Its URL, headers and certificates.
    pub target: Target,
    /// Whether `/fns` or `/sns` is added to the URL, for the partner's role in a message.
    pub has_role_suffix: bool,
    /// With it, the Backend Interfaces have version 1.1.
    pub ns_id: Option<NsId>,
    /// Whether its requests are answered by a later POST, and not in the response.
    pub is_asynchronous: bool,
    /// The Lifetime that it is given, in seconds; 0 for stateless roaming.
    pub lifetime_s: u32,
    /// How many frames each node may forward to it in a second.
    pub calls_per_second: u32,
    /// What it must show in each call.
    pub token: String,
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
        if self.lifetime_s > LIFETIME_MAX_S {
            return Err(("lifetime", format!("at most {LIFETIME_MAX_S} seconds")));
        }
        let is_one_word = self.token.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_one_word || !TOKEN_BYTES.contains(&self.token.len()) {
            let (least, most) = TOKEN_BYTES.into_inner();
            return Err(("token", format!("{least} to {most} ASCII characters without a space")));
        }
        Ok(())
    }

    /// Returns where a message goes that the partner gets in the role `fns` or `sns`.
    pub fn target_for(&self, role: &str) -> Target {
        let mut target = self.target.clone();
        if self.has_role_suffix {
            let url = &self.target.url;
            let (path, query) = url.split_at(url.find('?').unwrap_or(url.len()));
            target.url = format!("{}/{role}{query}", path.trim_end_matches('/'));
        }
        target
    }

    /// Seals the settings of the partner with this NetID.
    pub fn seal(&self, vault: &Vault, net_id: NetId, nonce: [u8; 24]) -> Sealed {
        vault.seal(&aad(net_id), nonce, &serde_json::to_vec(self).expect("settings have text keys"))
    }

    /// Returns the settings of a partner; `None` under another data key.
    pub fn open(vault: &Vault, partner: &Partner) -> Option<Self> {
        serde_json::from_slice(&vault.open(&aad(partner.net_id), &partner.settings)?).ok()
    }
}

fn aad(net_id: NetId) -> Vec<u8> {
    format!("roaming partner:{net_id}").into_bytes()
}
