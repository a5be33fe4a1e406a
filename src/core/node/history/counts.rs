//! Counts what only this node sees of gateways, tenants and itself, between two reports.
//!
//! What the event log says is not counted here: the accepted uplinks of gateways and tenants with
//! their signal, and the joins of tenants. Only registered gateways are counted, so the registry
//! bounds the number of counters.

use std::collections::BTreeMap;

use clock::{Duration, Instant};
use eventual_store::Counts;
use gateway::Output;
use history::{Owner, field};
use lorawan::{DevEui, Direction, GatewayEui, Modulation, Region, TxStatus};
use mac::AnswerTrace;
use reports::{FrameKind, FrameResult};
use store::State;

use super::History;
use crate::records::Record;

/// MHDR, FHDR without options, and MIC (LoRaWAN 1.0.4 §4).
const HEADER_BYTES: usize = 12;
/// Maximum number of downlinks whose round trip is being measured.
const IN_FLIGHT_MAX: usize = 4_096;
/// A downlink that has no TX_ACK after this time has no round trip.
const TX_ACK_WITHIN: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Counters {
    own: Counts,
    others: BTreeMap<Owner, Counts>,
    /// When each downlink went to its gateway.
    in_flight: BTreeMap<(GatewayEui, u32), Instant>,
}

impl History {
    /// Adds one to a field of this node.
    pub(crate) fn count_own(&mut self, field: u32) {
        if self.has_begun() {
            self.counters.own.add(field, 1);
        }
    }

    /// Notes that a downlink has gone to its gateway, whose TX_ACK ends the round trip.
    pub(crate) fn note_sent(&mut self, now: Instant, gateway: GatewayEui, downlink_id: u32) {
        if self.has_begun() && self.counters.in_flight.len() < IN_FLIGHT_MAX {
            self.counters.in_flight.insert((gateway, downlink_id), now);
        }
    }

    /// Counts what a gateway has sent to this node.
    pub(crate) fn count_output(&mut self, now: Instant, state: &State, output: &Output) {
        if self.has_begun() {
            self.counters.count_output(now, state, output);
        }
    }
}

impl Counters {
    /// Returns all counts, and begins at 0.
    pub(super) fn take(&mut self, now: Instant, node: Owner) -> Vec<(Owner, Counts)> {
        self.in_flight.retain(|_, at| now.since(*at) < TX_ACK_WITHIN);
        let own = (node, core::mem::take(&mut self.own));
        let all = core::mem::take(&mut self.others).into_iter().chain([own]);
        all.filter(|(_, counts)| counts.fields().len() > 0).collect()
    }

    fn of_gateway(&mut self, state: &State, gateway: GatewayEui) -> Option<&mut Counts> {
        Some(self.others.entry(state.gateway_owner(gateway)?).or_default())
    }

    fn count_output(&mut self, now: Instant, state: &State, output: &Output) {
        let (gateway, uplink, sent_at) = match output {
            Output::Uplink(uplink) => (uplink.gateway, Some(uplink), None),
            Output::TxAck(ack) => {
                (ack.gateway, None, self.in_flight.remove(&(ack.gateway, ack.downlink_id)))
            }
            Output::Stat { gateway, .. }
            | Output::Heartbeat { gateway, .. }
            | Output::PathConfirmed { gateway, .. } => (*gateway, None, None),
            Output::Send { .. }
            | Output::Write { .. }
            | Output::Close { .. }
            | Output::Shutdown { .. }
            | Output::Publish { .. }
            | Output::LinkChanged { .. }
            | Output::NextCredentialUsed { .. }
            | Output::Failed { .. }
            | Output::SecondWindowUnused { .. }
            | Output::TxAckTimeout { .. }
            | Output::StrayTxAck { .. }
            | Output::PathChanged { .. }
            | Output::DuplicateEui { .. }
            | Output::UnregisteredGateway { .. }
            | Output::Refused { .. } => return,
        };
        let Some(counts) = self.of_gateway(state, gateway) else { return };
        counts.add(field::MESSAGES, 1);
        field::ROUND_TRIP_US.add(counts, sent_at.map(|at| micros(now.since(at))));
        if let Some(uplink) = uplink {
            let airtime = airtime_us(uplink.modulation, &uplink.phy_payload, Direction::Up);
            counts.extend([(field::RECEIVED, 1), (field::RECEIVED_AIRTIME_US, airtime)]);
            self.own.add(field::RECEIVED, 1);
        }
    }

    /// Counts the verdict on a frame, and its answer.
    pub(super) fn count_record(&mut self, state: &State, record: &Record) {
        let verdict = match record.result {
            FrameResult::Accepted if record.kind == FrameKind::Join => Some(field::JOINS),
            FrameResult::Accepted => Some(field::UPLINKS),
            FrameResult::Buffered => None,
            FrameResult::Repeated => Some(field::REPEATED),
            FrameResult::Refused => Some(field::REFUSED),
            FrameResult::Unknown => Some(field::UNKNOWN),
        };
        let answer = record.trace.answer.as_deref();
        let downlink = answer.map(|answer| match answer.failure {
            None => field::DOWNLINKS,
            Some(_) => field::FAILED_DOWNLINKS,
        });
        self.own.extend(verdict.into_iter().chain(downlink).map(|field| (field, 1)));
        let unlogged = verdict.filter(|_| record.result != FrameResult::Accepted);
        for field in unlogged.into_iter().chain(downlink) {
            let tenant = record.tenant.map(|id| Owner::Tenant(id.0));
            for owner in tenant.into_iter().chain([Owner::Network]) {
                self.others.entry(owner).or_default().add(field, 1);
            }
        }
        if let (FrameResult::Accepted, Some(tenant), Some(best)) =
            (record.result, record.tenant, record.trace.receptions.first())
        {
            // A buffered uplink has lost its frame. The smallest header stands in for its own.
            let data = record.trace.content.as_ref().map_or(0, |one| HEADER_BYTES + one.data.len());
            let length = u8::try_from(record.trace.phy_payload.len().max(data)).unwrap_or(u8::MAX);
            let airtime = micros(lorawan::airtime(best.modulation, length, true));
            let counts = self.others.entry(Owner::Tenant(tenant.0)).or_default();
            counts.add(field::RECEIVED_AIRTIME_US, airtime);
        }
        // The event of a join does not name its gateways.
        if let Some(field) = verdict.filter(|field| *field != field::UPLINKS) {
            for one in &record.trace.receptions {
                if let Some(counts) = self.of_gateway(state, one.gateway) {
                    counts.add(field, 1);
                }
            }
        }
        if let Some(answer) = answer {
            self.count_attempts(state, region_of(state, record), answer);
        }
    }

    pub(super) fn count_transmitted(&mut self, state: &State, dev_eui: DevEui, airtime: Duration) {
        let tenant = state.device(dev_eui).and_then(|one| state.tenant_of(one.application_id));
        if let Some(tenant) = tenant {
            let counts = self.others.entry(Owner::Tenant(tenant.0)).or_default();
            counts.extend([(field::TRANSMITTED, 1), (field::SENT_AIRTIME_US, micros(airtime))]);
        }
    }

    fn count_attempts(&mut self, state: &State, region: Option<&Region>, answer: &AnswerTrace) {
        let last = answer.attempts.len().checked_sub(1).filter(|_| answer.failure.is_none());
        // If an answer counts as sent without a TX_ACK, its last attempt was the one.
        let sent = answer.attempts.iter().position(|one| one.status == Some(TxStatus::Ok)).or(last);
        for (at, one) in answer.attempts.iter().enumerate() {
            let Some(counts) = self.of_gateway(state, one.gateway) else { continue };
            if Some(at) != sent {
                counts.add(field::FAILED_DOWNLINKS, 1);
                continue;
            }
            let airtime = airtime_us(one.modulation, &answer.phy_payload, Direction::Down);
            counts.extend([(field::DOWNLINKS, 1), (field::SENT_AIRTIME_US, airtime)]);
            field::DOWNLINKS_BY_100_HZ.add(counts, one.frequency_hz / 100);
            field::SENT_AIRTIME_US_BY_100_HZ.add_amount(counts, one.frequency_hz / 100, airtime);
            if let Some(dr) = region.and_then(|known| known.dr_of(one.modulation, Direction::Down))
            {
                field::DOWNLINKS_BY_DR.add(counts, dr.into());
            }
        }
    }
}

fn region_of(state: &State, record: &Record) -> Option<&'static Region> {
    let profile = state.device_profile(state.device(record.device?)?.device_profile_id)?;
    profile.mac.region_table().ok()
}

/// Only uplinks have a CRC (LoRaWAN 1.0.3 §3.1, §3.2).
fn airtime_us(modulation: Modulation, bytes: &[u8], direction: Direction) -> i64 {
    let length = u8::try_from(bytes.len()).unwrap_or(u8::MAX);
    micros(lorawan::airtime(modulation, length, direction == Direction::Up))
}

fn micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX)
}
