//! The gateways and ABP devices of a benchmark. Their names and keys follow from a few numbers,
//! which a file keeps.

use std::fs::{self, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use lorawan::{Aes, DevAddr, GatewayEui, Key};
use serde::{Deserialize, Serialize};

use crate::DemoError;

/// Size limit of the file, in bytes.
const FILE_BYTES_MAX: u64 = 4_096;
/// The first address of the private NetID 000001.
const FIRST_DEV_ADDR: u32 = 0x0200_0000;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Fleet {
    pub(super) tenant_id: String,
    pub(super) application_id: String,
    /// Empty if the broker wants no login.
    pub(super) mqtt_user: String,
    pub(super) mqtt_password: String,
    pub(super) devices: u32,
    pub(super) gateways: u32,
    /// Random. All EUIs and keys are derived from it.
    pub(super) secret: [u8; 16],
    /// The next frame counter of every device.
    pub(super) f_cnt: u32,
}

impl Fleet {
    pub(super) fn read(path: &Path) -> Result<Self, DemoError> {
        let failed = |why: String| DemoError::Failed(format!("{}: {why}", path.display()));
        let mut bytes = Vec::new();
        fs::File::open(path)
            .and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes))
            .map_err(|error| failed(format!("{error}; `tern bench setup` makes this file")))?;
        let json = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
        let fleet: Self = serde_json::from_slice(json).map_err(|error| {
            failed(format!("not the UTF-8 JSON of `tern bench setup`: {error}"))
        })?;
        if !(1..=1_000_000).contains(&fleet.devices) || !(1..=1_000).contains(&fleet.gateways) {
            return Err(failed("its number of devices or gateways is out of range".to_owned()));
        }
        Ok(fleet)
    }

    pub(super) fn write(&self, path: &Path) -> Result<(), DemoError> {
        let write = || -> io::Result<()> {
            let temporary = path.with_added_extension("new");
            let mut options = OpenOptions::new();
            options.write(true).create(true).truncate(true).mode(0o600);
            options.open(&temporary)?.write_all(&serde_json::to_vec(self)?)?;
            fs::rename(temporary, path)
        };
        write().map_err(|error| DemoError::Failed(format!("{}: {error}", path.display())))
    }

    fn derive(&self, purpose: u8, number: u32) -> [u8; 16] {
        let block = u128::from(purpose) << 32 | u128::from(number);
        Aes::new(&Key::from_bytes(self.secret)).encrypt_block(block.to_be_bytes())
    }

    /// The first four bytes are the same in a fleet. The first marks a locally administered EUI.
    pub(super) fn eui(&self, number: u32) -> [u8; 8] {
        let [a, b, c, ..] = self.derive(0, 0);
        (u64::from(u32::from_be_bytes([0xBE, a, b, c])) << 32 | u64::from(number)).to_be_bytes()
    }

    pub(super) fn gateway(&self, number: u32) -> GatewayEui {
        GatewayEui::from_be_bytes(self.eui(1 << 31 | number))
    }

    /// Returns the NwkSKey and the AppSKey of a device.
    pub(super) fn keys(&self, device: u32) -> [[u8; 16]; 2] {
        [1, 2].map(|purpose| self.derive(purpose, device))
    }

    pub(super) const fn dev_addr(device: u32) -> DevAddr {
        DevAddr::from_u32(FIRST_DEV_ADDR + device)
    }

    /// Returns the number of the device that has this address.
    pub(super) const fn device_at(dev_addr: u32) -> Option<u32> {
        dev_addr.checked_sub(FIRST_DEV_ADDR)
    }
}
