//! What connections need to know of the registered gateways.

use std::collections::BTreeMap;

use clock::{Duration, Instant, WallTime};
use lorawan::{GatewayEui, Region};

use super::Failure;
use crate::BeaconPlan;

/// How long an answer of [`Registry::uses_class_b`] counts.
const CLASS_B_AGE_MAX: Duration = Duration::from_secs(1);

/// The SHA-256 of what a station has shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Proof {
    /// Of the token in its header `Authorization`.
    pub token: Option<[u8; 32]>,
    /// Of its certificate, whose key it has proved to have.
    pub certificate: Option<[u8; 32]>,
}

/// Why a station is let in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// The gateway has no credentials.
    Open,
    /// It has shown its credential.
    Current,
    /// It has shown the credential that CUPS hands out.
    Next,
}

/// What a station is to listen on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RadioPlan {
    /// The region.
    pub region: &'static Region,
    /// The centres of the uplink channels, in hertz.
    pub uplink_hz: Vec<u32>,
    /// The gateway's own limit of the radiated power, in dBm.
    pub max_eirp_dbm: Option<i8>,
    /// The station's name of a region, instead of the usual one.
    pub station_region: Option<String>,
}

/// The registered gateways.
pub trait Registry {
    /// Returns values that change with the gateway and its plan; `None` if it is not registered.
    fn revision(&self, gateway: GatewayEui) -> Option<[Option<WallTime>; 2]>;

    /// Checks what a station has shown.
    fn admit(&self, gateway: GatewayEui, proof: &Proof) -> Result<Admission, Failure>;

    /// Returns the channels of a gateway, or why it has none.
    fn radio_plan(&self, gateway: GatewayEui) -> Result<RadioPlan, String>;

    /// Returns whether a device profile or a multicast group of a region uses class B.
    fn uses_class_b(&self, _region: &Region) -> bool {
        false
    }

    /// Returns the certificate, as DER, that a station must trust; `None` if that is not known.
    fn trust(&self) -> Option<Vec<u8>>;

    /// Returns the credential that CUPS is to hand out, as [`crate::station::identity`] made it.
    fn next_identity(&self, gateway: GatewayEui) -> Option<Vec<u8>>;
}

/// Caches [`Registry::uses_class_b`], which reads all profiles, for thousands of stations.
#[derive(Debug, Default)]
pub(super) struct ClassBRegions(BTreeMap<&'static str, (Instant, bool)>);

impl ClassBRegions {
    /// Returns the beacons that the stations of a region are to send.
    pub(super) fn beacons(
        &mut self,
        now: Instant,
        region: &'static Region,
        registry: &dyn Registry,
    ) -> Option<BeaconPlan> {
        self.0.retain(|_, (at, _)| now.since(*at) < CLASS_B_AGE_MAX);
        let ask = || (now, registry.uses_class_b(region));
        let (_, is_used) = *self.0.entry(region.name).or_insert_with(ask);
        BeaconPlan::of(region).filter(|_| is_used)
    }
}
