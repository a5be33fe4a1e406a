//! Takes what gateways say about themselves: their position, their metadata and their time.

use std::sync::Arc;

use clock::Duration;
use lorawan::GatewayEui;
use mac::{ClockReading, RECEPTIONS_MAX, Reception};

use crate::apply::ApplyResult;
use crate::legacy::OldRule;
use crate::model::{GatewayReport, Location};
use crate::{Refusal, Reply, State};

/// A stored reading of a gateway's clock is replaced at this age, because clocks drift.
const CLOCK_RENEWED_AFTER: Duration = Duration::from_secs(3_600);

impl State {
    /// `updated_at` stays, because it tells a station that its settings have changed.
    pub(crate) fn report_gateway(&mut self, id: GatewayEui, report: &GatewayReport) -> ApplyResult {
        let gateway = self.gateways.get_mut(&id).map(Arc::make_mut);
        let gateway = gateway.ok_or_else(|| Refusal::NotFound(format!("gateway {id}")))?;
        if let Some(location) = report.location.filter(|_| gateway.is_location_locked.is_none()) {
            gateway.location = location;
        }
        if let Some(metadata) = &report.metadata {
            gateway.metadata.clone_from(metadata);
        }
        Ok(Reply::Done)
    }

    /// Stores which gateways have a right clock, for a node that starts and gets their backlogs.
    pub(crate) fn note_gateway_clocks(&mut self, receptions: &[Reception]) {
        if self.is_under(OldRule::NoGatewayBacklogs) {
            return;
        }
        for reception in receptions.iter().take(RECEPTIONS_MAX) {
            let Some(reading) = ClockReading::if_right(reception) else { continue };
            let still_holds = self.gateway_clock(reception.gateway).is_some_and(|stored| {
                reading.continues(stored) && reading.time.since(stored.time) < CLOCK_RENEWED_AFTER
            });
            if !still_holds && self.gateways.contains_key(&reception.gateway) {
                self.gateway_clocks.insert(reception.gateway, reading);
            }
        }
    }

    /// Returns a recent reading at which the gateway's clock was right.
    pub fn gateway_clock(&self, gateway: GatewayEui) -> Option<ClockReading> {
        self.gateway_clocks.get(&gateway).copied()
    }

    /// Returns when an uplink was heard, by a gateway whose clock was right and has not jumped.
    pub(crate) fn heard_at(&self, receptions: &[Reception]) -> Option<clock::WallTime> {
        receptions.iter().take(RECEPTIONS_MAX).find_map(|reception| {
            let reading = ClockReading::of_reception(reception)?;
            reading.continues(self.gateway_clock(reception.gateway)?).then_some(reading.time)
        })
    }

    /// Returns the locations of the gateways that received an uplink. Returns `None` if none of
    /// those gateways is registered.
    pub fn locations_of(&self, receptions: &[Reception]) -> Option<Vec<Option<Location>>> {
        let of = |reception: &Reception| {
            let gateway = self.gateway(reception.gateway)?;
            let reported = reception.extras.as_ref().and_then(|extras| extras.location);
            let reported = reported.filter(|_| gateway.is_location_locked.is_none());
            Some(reported.unwrap_or(gateway.location))
        };
        let all: Vec<_> = receptions.iter().take(RECEPTIONS_MAX).map(of).collect();
        let any = all.iter().any(Option::is_some);
        (any && !self.is_under(OldRule::NoEventLocations)).then_some(all)
    }
}
