//! Takes what gateways say about themselves: their position and their metadata.

use std::sync::Arc;

use lorawan::GatewayEui;
use mac::{RECEPTIONS_MAX, Reception};

use super::ApplyResult;
use crate::model::{GatewayReport, Location};
use crate::{Feature, Refusal, Reply, State};

impl State {
    /// `updated_at` stays, because it tells a station that its settings have changed.
    pub(super) fn report_gateway(&mut self, id: GatewayEui, report: &GatewayReport) -> ApplyResult {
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

    /// Returns the locations of the gateways that received an uplink. Returns `None` if none of
    /// those gateways is registered, and without [`Feature::ExtendedMetadata`].
    pub fn locations_of(&self, receptions: &[Reception]) -> Option<Vec<Option<Location>>> {
        let of = |reception: &Reception| {
            let gateway = self.gateway(reception.gateway)?;
            let reported = reception.extras.as_ref().and_then(|extras| extras.location);
            let reported = reported.filter(|_| gateway.is_location_locked.is_none());
            Some(reported.unwrap_or(gateway.location))
        };
        let all: Vec<_> = receptions.iter().take(RECEPTIONS_MAX).map(of).collect();
        let any = all.iter().any(Option::is_some);
        (any && self.supports(Feature::ExtendedMetadata)).then_some(all)
    }
}
