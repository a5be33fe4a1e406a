//! Keeps secrets out of logs and off disks: strings that are never printed, keys that are sealed
//! before they are stored, and the formats of password hashes.

mod basic_login;
mod password_hash;
mod secret;
mod vault;

pub use basic_login::basic_login;
pub use password_hash::KnownHash;
pub use secret::Secret;
pub use vault::{
    AAD_BACKUPS, AAD_PROVIDER, Vault, aad_fuota, aad_gateway, aad_multicast, aad_root,
    aad_second_factor, aad_session,
};
