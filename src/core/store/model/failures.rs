//! What has lately gone wrong for a device, as far as the alerts need it.

use clock::WallTime;
use minicbor::{Decode, Encode};

use super::Device;

/// The failures of a device's codec and downlinks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Failures {
    /// A success does not end the codec's failures, because their values still lack.
    #[n(0)]
    pub(crate) codec_count: u32,
    #[n(1)]
    pub(crate) codec_at: WallTime,
    #[n(2)]
    pub(crate) downlink_at: Option<WallTime>,
}

impl Device {
    /// When a queued downlink has last failed; `None` once a later one is acknowledged.
    pub fn downlink_failed_at(&self) -> Option<WallTime> {
        self.failures.as_ref()?.downlink_at
    }
}
