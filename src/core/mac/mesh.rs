//! Frames that relay gateways have passed over LoRa to a border gateway.
//!
//! The border gateway reports such a frame under its own EUI. It takes only answers into the mesh,
//! and acknowledges them before the relay has them, so the server never hears that one was late.
//!
//! Sources: chirpstack/chirpstack-gateway-mesh, `src/mesh.rs`; chirpstack/chirpstack-concentratord,
//! `libconcentratord/src/jitqueue.rs`.

use clock::Duration;
use lorawan::{RelayId, RxExtras};
use minicbor::{Decode, Encode};

use crate::{DeviceSession, Reception};

/// The header of a mesh packet has three bits for the hops.
const HOPS_MAX: u8 = 8;
/// One hop, there and back. A relay sends 80 ms after it has a packet, and 100 bytes take 175 ms at
/// the mesh's default of SF7.
const HOP_ROUND_TRIP: Duration = Duration::from_millis(500);

/// The way of a frame through the mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MeshPath {
    /// The relay gateway that has heard the device.
    pub(crate) relay_id: RelayId,
    hops: u8,
}

impl MeshPath {
    /// Returns `None` for a frame that the reporting gateway has heard itself.
    pub(crate) fn of(extras: Option<&RxExtras>) -> Option<Self> {
        let metadata = &extras?.metadata;
        let relay_id = metadata.get("relay_id")?.parse().ok()?;
        let hops: u8 = metadata.get("hop_count")?.parse().ok()?;
        Some(Self { relay_id, hops: hops.clamp(1, HOPS_MAX) })
    }

    /// Returns the time that the uplink and its answer together spend in the mesh.
    pub(crate) fn round_trip(self) -> Duration {
        HOP_ROUND_TRIP * u32::from(self.hops)
    }

    /// Returns the usual second, and the round trip in whole seconds.
    fn rx1_delay_s(self) -> u8 {
        let round_trip_s = self.round_trip().as_millis().div_ceil(1_000);
        1 + u8::try_from(round_trip_s).unwrap_or(HOPS_MAX)
    }
}

impl Reception {
    pub(crate) fn mesh_path(&self) -> Option<MeshPath> {
        MeshPath::of(self.extras.as_deref())
    }

    /// Returns whether a gateway of this network has heard the device itself.
    pub(crate) fn is_direct(&self) -> bool {
        self.mesh_path().is_none() && self.relay().is_none() && self.partner().is_none()
    }
}

/// Returns the RX1 delay that the shortest way of a frame needs; `None` if one way is direct.
pub(crate) fn rx1_delay_s<'a>(receptions: impl Iterator<Item = &'a Reception>) -> Option<u8> {
    // Behind a relay, the answer leaves in the relay's windows, and the device's delay is unused.
    let needed = |one: &Reception| match one.relay() {
        Some(_) => Some(1),
        None if one.partner().is_some() => Some(crate::roaming::RX1_DELAY_S),
        None => one.mesh_path().map(MeshPath::rx1_delay_s),
    };
    receptions.map(needed).min().flatten()
}

/// What is kept of a session that has had an uplink through the mesh, a relay or a partner alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MeshState {
    /// The longest RX1 delay that an uplink has needed, in seconds. It never falls, or a device at
    /// the edge of a gateway's range would be sent one RXTimingSetupReq after the other.
    #[n(0)]
    pub rx1_delay_s: u8,
    /// Whether the last uplink came only that way.
    #[n(1)]
    pub is_behind: bool,
}

impl DeviceSession {
    pub(crate) fn mesh(&self) -> Option<MeshState> {
        self.link.as_ref()?.mesh
    }

    pub(crate) fn is_behind_mesh(&self) -> bool {
        self.mesh().is_some_and(|mesh| mesh.is_behind)
    }

    /// Follows the receptions of an accepted uplink.
    pub(crate) fn note_mesh(&mut self, receptions: &[Reception]) {
        let needed = rx1_delay_s(receptions.iter());
        if let Some(rx1_delay_s) = needed.max(self.mesh().map(|mesh| mesh.rx1_delay_s)) {
            let mesh = MeshState { rx1_delay_s, is_behind: needed.is_some() };
            self.link.get_or_insert_default().mesh = Some(mesh);
        }
    }
}
