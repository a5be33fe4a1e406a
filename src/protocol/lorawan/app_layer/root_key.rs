//! The key of a device from which the packages derive theirs.
//!
//! Source: TS005, McGroupSetupReq; TS004-2.0.0, FragSessionSetupReq.

use crate::derive::derive;
use crate::{Aes, Key};

/// A device's root key for the application layer.
#[derive(Clone, Debug)]
pub enum RootKey {
    /// Of a LoRaWAN 1.0.x device.
    GenAppKey(Key),
    /// Of a LoRaWAN 1.1 device.
    AppKey(Key),
}

impl RootKey {
    pub(super) fn mc_root_key(&self) -> Key {
        match self {
            Self::GenAppKey(key) => derive(&Aes::new(key), 0x00, &[]),
            Self::AppKey(key) => derive(&Aes::new(key), 0x20, &[]),
        }
    }

    pub(super) fn mc_ke_key(&self) -> Key {
        derive(&Aes::new(&self.mc_root_key()), 0x00, &[])
    }

    pub(super) fn data_block_int_key(&self) -> Key {
        let (Self::GenAppKey(key) | Self::AppKey(key)) = self;
        derive(&Aes::new(key), 0x30, &[])
    }
}
