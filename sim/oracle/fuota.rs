//! Observations of firmware updates.

use std::time::Duration;

use bytes::Bytes;
use lorawan::DevEui;

/// Something that has happened in a firmware update.
#[derive(Clone, Debug)]
pub enum FuotaFact {
    /// The operator is about to deploy this image to these devices.
    Deploys(Bytes, Vec<DevEui>),
    /// A device has accepted a fragment.
    Fragment(DevEui),
    /// A device has put an image together; `None` if it has discarded the image for its MIC.
    Image(DevEui, Option<Bytes>),
    /// The API has shown the progress of a device.
    Reported {
        /// The device.
        device: DevEui,
        /// Whether it is said to have the image.
        is_completed: bool,
        /// The number of fragments that it is said to have received.
        fragments: u32,
    },
    /// A deployment has ended whose scenario holds it to its estimate.
    Ended {
        /// The estimate before the start.
        estimate: Duration,
        /// The time by the world's clock.
        took: Duration,
        /// The share of the estimate by which they may differ.
        tolerance: f64,
    },
}
