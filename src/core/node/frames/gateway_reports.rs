//! Writes the position and the metadata that a gateway reports into its registration.
//!
//! Each change goes through the log. So the jitter of a GPS receiver is ignored, and metadata like
//! a temperature, which differs in every report, is taken only now and then.

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now};
use gateway::semtech::Stat;
use lorawan::{GatewayEui, Location, bounded_metadata};
use store::Command;
use store::model::{Gateway, GatewayReport};

use crate::context::Context;

const MOVED_METRES: f64 = 25.0;
const METRES_PER_DEGREE: f64 = 111_320.0;
const LOCATION_EVERY: Duration = Duration::from_secs(60);
const METADATA_EVERY: Duration = Duration::from_secs(600);
/// It stays within what the API takes, so that a client can write back what it has read.
const METADATA_BYTES_MAX: usize = 2_048;

/// When this node has last proposed a report of each gateway.
#[derive(Debug, Default)]
pub(crate) struct ProposedReports(BTreeMap<GatewayEui, Instant>);

impl ProposedReports {
    /// Returns what is new in a status report, if it is time for it.
    fn news(&mut self, now: Instant, gateway: &Gateway, stat: &Stat) -> Option<GatewayReport> {
        let last = self.0.get(&gateway.gateway_id);
        let is_due = |every| last.is_none_or(|at| now.since(*at) >= every);
        let location = location_of(stat).filter(|new| {
            gateway.is_location_locked.is_none()
                && is_due(LOCATION_EVERY)
                && metres_between(gateway.location, *new) > MOVED_METRES
        });
        let takes_metadata =
            !stat.metadata.is_empty() && (location.is_some() || is_due(METADATA_EVERY));
        let metadata = takes_metadata
            .then(|| bounded_metadata(stat.metadata.clone(), METADATA_BYTES_MAX))
            .filter(|new| *new != gateway.metadata);
        if location.is_none() && metadata.is_none() {
            return None;
        }
        if self.0.insert(gateway.gateway_id, now).is_none() && self.0.len().is_power_of_two() {
            self.0.retain(|_, at| now.since(*at) < METADATA_EVERY);
        }
        Some(GatewayReport { location, metadata })
    }

    /// If the proposal is lost, a later report repeats it.
    pub(crate) fn propose(&mut self, cx: &mut Context, now: Now, id: GatewayEui, stat: &Stat) {
        let Some(gateway) = cx.state.gateway(id).filter(|_| cx.quorum) else { return };
        let Some(report) = self.news(now.instant, gateway, stat) else { return };
        let command = Command::ReportGateway(id, Box::new(report));
        cx.propose_unawaited(command);
    }
}

fn location_of(stat: &Stat) -> Option<Location> {
    let altitude = stat.altitude_m.map_or(0.0, f64::from);
    Location::reported(stat.latitude_deg?, stat.longitude_deg?, altitude)
}

/// Takes the earth as flat, which is right for the short distances that matter here.
fn metres_between(one: Location, other: Location) -> f64 {
    let east = (one.longitude - other.longitude) * one.latitude.to_radians().cos();
    (one.latitude - other.latitude).hypot(east) * METRES_PER_DEGREE
}
