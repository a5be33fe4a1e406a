//! Application Layer Clock Synchronization. Versions 1 and 2 have the same bytes.
//!
//! Source: TS003, as in Lora-net/LoRaMac-node, `LmhpClockSync.c`.

use super::package::{CommandError, read_all};

/// ForceDeviceResyncReq for one AppTimeReq.
pub const FORCE_DEVICE_RESYNC_REQ: [u8; 2] = [0x03, 1];

/// A device asks how wrong its clock is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppTimeReq {
    /// The device's GPS time in seconds when it began to send.
    pub device_time: u32,
    /// TokenReq, 0..=15.
    pub token: u8,
}

impl AppTimeReq {
    /// Encodes AppTimeAns, given the true GPS time in seconds at which the uplink began.
    #[must_use]
    pub fn answer(self, gps_seconds: u32) -> Vec<u8> {
        let [a, b, c, d] = gps_seconds.wrapping_sub(self.device_time).to_le_bytes();
        vec![0x01, a, b, c, d, self.token]
    }
}

/// Returns the requests in an uplink's payload.
pub fn parse(payload: &[u8]) -> Result<Vec<AppTimeReq>, CommandError> {
    read_all(payload, |cid, reader| match cid {
        0x01 => {
            let [time @ .., param] = reader.take::<5>()?;
            Ok(Some(AppTimeReq { device_time: u32::from_le_bytes(time), token: param & 0x0F }))
        }
        // DeviceAppTimePeriodicityAns.
        0x02 => reader.skip(5),
        _ => Err(CommandError::Unknown(cid)),
    })
}
