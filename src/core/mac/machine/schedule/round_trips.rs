//! Learns from TX_ACKs how slow the link to a UDP forwarder is.
//!
//! Over a cellular link the TX_ACK comes after the usual timeout. Each answer would then go out in
//! both windows, and a class C frame would be booked for a time that has passed when it arrives.

use std::collections::BTreeMap;

use clock::{Duration, Instant};
use lorawan::GatewayEui;

/// A node that waited longer would leave too little time for RX2.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(700);

#[derive(Debug, Default)]
struct Entry {
    /// The request that is being timed.
    timed: Option<(u32, Instant)>,
    round_trip: Duration,
}

/// The last round trip of each gateway to which this node has sent.
#[derive(Debug, Default)]
pub(crate) struct RoundTrips(BTreeMap<GatewayEui, Entry>);

impl RoundTrips {
    pub(super) fn note_request(&mut self, now: Instant, gateway: GatewayEui, downlink_id: u32) {
        let timed = &mut self.0.entry(gateway).or_default().timed;
        if timed.is_none_or(|(_, at)| now.since(at) > ROUND_TRIP_MAX) {
            *timed = Some((downlink_id, now));
        }
    }

    pub(crate) fn note_ack(&mut self, now: Instant, gateway: GatewayEui, downlink_id: u32) {
        if let Some(entry) = self.0.get_mut(&gateway)
            && let Some((_, at)) = entry.timed.take_if(|(id, _)| *id == downlink_id)
            && now.since(at) <= ROUND_TRIP_MAX
        {
            entry.round_trip = now.since(at);
        }
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(GatewayEui) -> bool) {
        self.0.retain(|gateway, _| is_kept(*gateway));
    }

    /// Returns zero for a gateway that has not answered yet.
    pub(crate) fn of(&self, gateway: GatewayEui) -> Duration {
        self.0.get(&gateway).map_or(Duration::ZERO, |entry| entry.round_trip)
    }
}
