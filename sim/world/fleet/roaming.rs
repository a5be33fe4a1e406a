//! The radio side of roaming: the partner's gateway, and its devices at the cluster's gateways.

use bytes::Bytes;
use clock::Instant;
use emulator::{OnAir, Signal, Socket};
use futures_channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use lorawan::{CodeRate, Modulation, Region};

use super::Fleet;
use super::gateway::SimGateway;
use super::state::FleetState;
use crate::oracle::{Fact, PartnerFact};

const SF7: Modulation =
    Modulation::Lora { spreading_factor: 7, bandwidth_hz: 125_000, code_rate: CodeRate::Cr45 };

/// Takes the place of the backhaul.
pub(crate) struct PartnerLine {
    pub(super) datagrams: UnboundedSender<Vec<u8>>,
    /// The node that has asked for the last downlink.
    pub(super) node: String,
}

impl SimGateway {
    /// Makes this the partner's gateway, and returns the datagrams that it will send.
    pub(crate) fn give_to_partner(&mut self) -> UnboundedReceiver<Vec<u8>> {
        let (datagrams, receiver) = unbounded();
        (self.partner, self.is_registered) =
            (Some(PartnerLine { datagrams, node: String::new() }), false);
        receiver
    }
}

impl Fleet {
    /// Gives the partner's gateway a PULL_RESP that `node` has asked for.
    pub(crate) fn instruct(&self, place: usize, node: &str, pull_resp: &[u8]) {
        self.with(|state, now| {
            let gateway = &mut state.gateways[place];
            gateway.partner.iter_mut().for_each(|line| line.node = node.to_owned());
            gateway.forwarder.handle_datagram(now, Socket::Down, pull_resp);
            state.settle_gateway(now, place);
        });
    }

    /// Lets the registered packet forwarders hear a frame that has just ended.
    pub(crate) fn visit(&self, region: &Region, phy_payload: Bytes) {
        self.with(|state, now| state.visit(now, region, phy_payload));
    }
}

impl FleetState {
    fn visit(&mut self, now: Instant, region: &Region, phy_payload: Bytes) {
        let len = u8::try_from(phy_payload.len()).unwrap_or(u8::MAX);
        let airtime = emulator::airtime(SF7, len, true);
        let mut frames = region.uplink_channels().map(|channel| OnAir {
            phy_payload: phy_payload.clone(),
            frequency_hz: channel.frequency_hz,
            modulation: SF7,
            inverted_polarity: false,
            eirp_dbm: region.max_eirp_dbm,
            starts_at: now.saturating_sub(airtime),
            airtime,
        });
        let first = &self.gateways[0].forwarder;
        let Some(frame) = frames.find(|frame| first.can_hear(frame)) else { return };
        let hears = |one: &SimGateway| {
            let is_on = one.forwarder.is_on() && one.forwarder.can_hear(&frame);
            is_on && one.is_registered && one.client.is_none() && !one.was_sending(&frame)
        };
        let near = (0..self.gateways.len()).filter(|place| hears(&self.gateways[*place]));
        let near: Vec<usize> = near.collect();
        if !near.is_empty() {
            let fact = Fact::Partner(PartnerFact::Visits(phy_payload.clone()));
            self.record.fact("partner", &format!("a device sends {phy_payload:02x}"), fact);
        }
        for place in near {
            let signal = Signal { rssi_dbm: -90, snr_ddb: 50 };
            self.gateways[place].forwarder.handle_frame(now, &frame, signal);
            self.settle_gateway(now, place);
        }
    }
}
