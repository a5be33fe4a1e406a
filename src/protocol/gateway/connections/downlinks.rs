//! Sends downlinks over connections, and matches the acknowledgements.
//!
//! Each window of a downlink gets exactly one outcome. On the wire a downlink has a number of 16
//! bits, because no more reach a UDP forwarder behind an MQTT client.

use clock::{Duration, Instant};
use lorawan::{Downlink, DownlinkTiming, GatewayEui, Modulation, TxAck, TxStatus};

use super::{Connections, Dialect, Timer};
use crate::semtech::{
    IN_FLIGHT_MAX, IN_FLIGHT_PER_GATEWAY_MAX, PHY_PAYLOAD_LEN_MAX, RETRY_LEAD_MIN,
};
use crate::station::{self, Line, dnmsg};
use crate::{GatewaySettings, Output, SendError, mqtt};

/// How long after its last window a downlink waits for its acknowledgement.
const ACK_WITHIN: Duration = Duration::from_secs(2);
/// A downlink at a GPS time is handed over at most this long before.
const GPS_LEAD_MAX: Duration = Duration::from_secs(3);
const HALF_SECOND_US: u32 = 500_000;

/// A downlink that waits for its acknowledgement.
#[derive(Debug)]
pub(super) struct Flight {
    downlink: Downlink,
    settings: GatewaySettings,
    /// What an MQTT client was asked for in each window. A station chooses for itself.
    powers_dbm: Vec<i8>,
    sent_at: Instant,
    deadline: Instant,
}

impl Connections {
    /// Returns whether a downlink belongs on a connection. One that answers a datagram does not.
    pub(crate) fn carries(&self, downlink: &Downlink) -> bool {
        let context = &downlink.context;
        station::is_own(context)
            || mqtt::is_own(context)
            || !matches!(downlink.timing, DownlinkTiming::Delay { .. })
                && self.stream_of(downlink.gateway).is_some()
    }

    pub(super) fn flights_of(&self, gateway: GatewayEui) -> usize {
        self.flights.range((gateway, 0)..=(gateway, u16::MAX)).count()
    }

    pub(crate) fn send(
        &mut self,
        now: Instant,
        downlink: &Downlink,
        settings: GatewaySettings,
    ) -> Result<Output, SendError> {
        let (gateway, len) = (downlink.gateway, downlink.phy_payload.len());
        if len == 0 || len > PHY_PAYLOAD_LEN_MAX {
            return Err(SendError::PayloadLength(len));
        } else if matches!(downlink.modulation, Modulation::LrFhss { .. }) {
            return Err(SendError::Modulation);
        } else if self.flights_of(gateway) >= IN_FLIGHT_PER_GATEWAY_MAX
            || self.flights.len() >= IN_FLIGHT_MAX
        {
            return Err(SendError::TooManyInFlight);
        }
        self.last_flight = self.last_flight.wrapping_add(1).max(1);
        while self.flights.contains_key(&(gateway, self.last_flight)) {
            self.last_flight = self.last_flight.wrapping_add(1).max(1);
        }
        let id = self.last_flight;
        let round_trip = self.known(gateway).and_then(|known| known.link?.round_trip);
        let path = self.gateways.get_mut(&gateway).and_then(|entry| entry.path.as_mut());
        let path = path.ok_or(SendError::NoPath { path_age: None })?;
        let (stream, powers_dbm) =
            (path.stream, mqtt::powers_dbm(downlink, settings, &path.powers));
        let output = match &mut path.dialect {
            Dialect::Station(station) => {
                if station.is_stalled(now, round_trip.unwrap_or_default()) {
                    return Err(SendError::Dropped(TxStatus::QueueFull));
                }
                let json = dnmsg::encode(id, downlink, station.region(), station.session);
                let json = json.map_err(SendError::Dropped)?;
                station.book(now, id, downlink).map_err(SendError::Dropped)?;
                let limits = station.bands.limits();
                self.outputs.extend(limits.then_some(Output::LinkChanged { gateway }));
                let mut lines = Line::encode(&json);
                if station.begin_ping(now) {
                    lines.extend(Line::PING);
                }
                self.output(stream, lines)
            }
            Dialect::Mqtt(forwarder) => {
                let payload = mqtt::encode_downlink(id, downlink, &powers_dbm, forwarder.encoding);
                let payload = payload.ok_or(SendError::Dropped(TxStatus::TooLate))?;
                Output::Publish { stream, gateway, topic: forwarder.command_topic.clone(), payload }
            }
        };
        let last = downlink.second().map_or(downlink.starts_at(), |second| second.starts_at());
        let last =
            last.or(matches!(downlink.timing, DownlinkTiming::Gps(_)).then(|| now + GPS_LEAD_MAX));
        let deadline = last.unwrap_or(now).max(now) + ACK_WITHIN;
        self.timers.insert((deadline, Timer::Flight(gateway, id)));
        let flight =
            Flight { downlink: downlink.clone(), settings, powers_dbm, sent_at: now, deadline };
        self.flights.insert((gateway, id), flight);
        Ok(output)
    }

    fn land(&mut self, gateway: GatewayEui, id: u16) -> Option<Flight> {
        let flight = self.flights.remove(&(gateway, id))?;
        self.timers.remove(&(flight.deadline, Timer::Flight(gateway, id)));
        Some(flight)
    }

    pub(super) fn give_up(&mut self, gateway: GatewayEui, id: u16) {
        let Some(Flight { downlink, .. }) = self.land(gateway, id) else { return };
        let ids = [downlink.downlink_id]
            .into_iter()
            .chain(downlink.second_window.map(|it| it.downlink_id));
        self.outputs.extend(ids.map(|downlink_id| Output::TxAckTimeout { gateway, downlink_id }));
    }

    /// Reports the outcome of each window. A second one that was not tried has none.
    fn report(&mut self, downlink: &Downlink, first: TxStatus, second: Option<TxStatus>) {
        let Downlink { gateway, downlink_id, .. } = *downlink;
        self.outputs.push_back(Output::TxAck(TxAck { gateway, downlink_id, status: first }));
        let Some(downlink_id) = downlink.second_window.map(|it| it.downlink_id) else { return };
        self.outputs.push_back(if first == TxStatus::Ok {
            Output::SecondWindowUnused { gateway, downlink_id }
        } else {
            let status = second.unwrap_or(TxStatus::InternalError);
            Output::TxAck(TxAck { gateway, downlink_id, status })
        });
    }

    /// A station's frame is on the air. Its `xtime` tells the window.
    pub(super) fn handle_dntxed(
        &mut self,
        now: Instant,
        gateway: GatewayEui,
        diid: i64,
        xtime: i64,
    ) {
        let Ok(id) = u16::try_from(diid) else { return };
        let Some(Flight { downlink, .. }) = self.land(gateway, id) else { return };
        let second = downlink.second().filter(|second| {
            let DownlinkTiming::Delay { tmst, delay } = second.timing else { return false };
            let after = station::upstream::tmst_of(xtime).wrapping_sub(tmst);
            u128::from(after) + u128::from(HALF_SECOND_US) > delay.as_micros()
        });
        if let Some(station) = self.gateways.get_mut(&gateway).and_then(|entry| entry.station()) {
            station.bands.confirm(now, id, second.as_ref().unwrap_or(&downlink));
            let limits = station.bands.limits();
            self.outputs.extend(limits.then_some(Output::LinkChanged { gateway }));
        }
        // A station does not say why it has passed over RX1.
        let first = if second.is_some() { TxStatus::CollisionPacket } else { TxStatus::Ok };
        self.report(&downlink, first, Some(TxStatus::Ok));
    }

    /// An MQTT client has answered with one status for each window; `None` for one not tried.
    pub(super) fn handle_ack(
        &mut self,
        now: Instant,
        gateway: GatewayEui,
        id: u32,
        statuses: &[Option<TxStatus>],
    ) {
        let Some(flight) = u16::try_from(id).ok().and_then(|id| self.land(gateway, id)) else {
            return;
        };
        let status = |at: usize| statuses.get(at).copied().flatten();
        if let Some(entry) = self.gateways.get_mut(&gateway) {
            entry.heard(now);
            // A second try, or the wait for the air, is no part of the round trip.
            if status(1).is_none() && entry.known.link.is_some_and(|link| !link.acks_on_air) {
                entry.add_round_trip(now.since(flight.sent_at));
            }
        }
        if !self.retry_with_less_power(now, &flight, statuses) {
            self.report(&flight.downlink, status(0).unwrap_or(TxStatus::InternalError), status(1));
        }
    }

    /// An SX1301 refuses a power that its table lacks. Returns whether the frame is sent again.
    fn retry_with_less_power(
        &mut self,
        now: Instant,
        flight: &Flight,
        statuses: &[Option<TxStatus>],
    ) -> bool {
        let Flight { downlink, settings, powers_dbm, .. } = flight;
        let entry = self.gateways.get_mut(&downlink.gateway);
        let Some(path) = entry.and_then(|entry| entry.path.as_mut()) else { return false };
        for (status, &power_dbm) in statuses.iter().zip(powers_dbm) {
            if *status == Some(TxStatus::TxPower) {
                path.powers.refuse(power_dbm);
            }
        }
        let last = downlink.second().map_or(downlink.starts_at(), |second| second.starts_at());
        let lower = mqtt::powers_dbm(downlink, *settings, &path.powers);
        if statuses.contains(&Some(TxStatus::Ok))
            || last.is_some_and(|at| at < now + RETRY_LEAD_MIN)
            || !lower.iter().zip(powers_dbm).any(|(next, before)| next < before)
        {
            return false;
        }
        self.send(now, downlink, *settings).map(|output| self.outputs.push_back(output)).is_ok()
    }
}
