//! Tells from the receptions of an uplink which gateways reach its device without another uplink.

use core::ops::RangeInclusive;

use clock::GpsTime;
use lorawan::GatewayEui;
use minicbor::{Decode, Encode};

use crate::transition::required_snr_ddb;
use crate::{AcceptUplink, Reception};

/// How long a report may seem to have taken, by its GPS time and the node's clock. The range is one
/// second wide, so that a gateway is either in it or a leap second off.
const REPORT_DELAY_US: RangeInclusive<i64> = -300_000..=700_000;

/// SNR above the need that a gateway other than the best must have to be chosen.
pub(crate) const MARGIN_DDB: i32 = 50;

const GATEWAYS_MAX: usize = 4;

/// A gateway that has heard a device's last uplink well.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct HeardBy {
    /// The gateway.
    #[n(0)]
    pub gateway: GatewayEui,
    /// Whether it had [true GPS time](Reception::true_gps_time).
    #[n(1)]
    pub has_gps_time: bool,
    /// Whether it has only got the uplink from a relay gateway, so that it can send no multicast.
    #[n(2)]
    #[cbor(with = "crate::cbor_default", has_nil)]
    pub through_mesh: bool,
}

impl Reception {
    /// The gateway's GPS time at the end of the frame, if it agrees with the node's clock.
    #[must_use]
    pub fn true_gps_time(&self) -> Option<GpsTime> {
        let time = GpsTime::from_micros(self.gps_micros?);
        let delay_us = self.ns_time.unix_micros().saturating_sub(time.to_wall().unix_micros());
        REPORT_DELAY_US.contains(&delay_us).then_some(time)
    }
}

/// Returns the best gateways of an uplink among those that `may_send`, the best first.
pub fn heard_by(uplink: &AcceptUplink, may_send: impl Fn(GatewayEui) -> bool) -> Vec<HeardBy> {
    let floor_ddb = required_snr_ddb(uplink.modulation) + MARGIN_DDB;
    let mut all: Vec<HeardBy> = Vec::with_capacity(uplink.receptions.len().min(GATEWAYS_MAX));
    let through_mesh = !uplink.receptions.iter().any(Reception::is_direct);
    for reception in uplink.receptions.iter().filter(|one| through_mesh || one.is_direct()) {
        let (gateway, has_gps_time) = (reception.gateway, reception.true_gps_time().is_some());
        let is_best = all.iter().all(|one| has_gps_time && !one.has_gps_time);
        let is_good = all.len() < GATEWAYS_MAX && i32::from(reception.snr_ddb) >= floor_ddb;
        if (is_best || is_good) && all.iter().all(|one| one.gateway != gateway) && may_send(gateway)
        {
            all.push(HeardBy { gateway, has_gps_time, through_mesh });
        }
    }
    all
}
