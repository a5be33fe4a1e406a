//! Records the frames in the datagrams that gateways send to nodes. The module also tracks which of
//! these frames a node has confirmed with a PUSH_ACK.

use std::collections::VecDeque;
use std::net::SocketAddr;

use bytes::Bytes;
use gateway::semtech::{Downstream, Upstream, parse_downstream, parse_upstream};
use lorawan::GatewayEui;

use super::{Inner, Record};
use crate::net::{Delivered, Sent};
use crate::oracle::{Fact, Reading};
use crate::runtime::locked;

/// Maximum number of uplinks in the simulator's list of outstanding PUSH_ACKs.
const AWAITED_MAX: usize = 1_024;

/// The uplinks for which no node has sent a PUSH_ACK yet, oldest first. Each uplink is stored with
/// the gateway's address and the token of the PUSH_DATA.
pub(super) type Awaited = VecDeque<((SocketAddr, u16), Reading)>;

impl Record {
    /// Records that the simulated attacker has intercepted a frame from a device.
    pub fn overheard(&self, gateway: GatewayEui, tmst: u32, phy_payload: &Bytes) {
        locked(&self.0).decoder.overheard(gateway, tmst, phy_payload);
    }

    /// Records the frames in a datagram that is on its way to a node.
    pub fn pushed(&self, sent: &Sent<'_>) {
        let Ok(Upstream::PushData(head, push)) = parse_upstream(sent.payload) else { return };
        let mut inner = locked(&self.0);
        // A token has 16 bits and comes again. Its PUSH_ACK is not for the earlier datagram.
        inner.awaited.retain(|(earlier, _)| *earlier != (sent.from, head.token));
        for rxpk in push.rxpks {
            // Skip frames that have no gateway timestamp (`tmst`), because a node cannot schedule a
            // downlink for them.
            let Some(tmst) = rxpk.tmst else { continue };
            inner.decoder.overheard(head.gateway, tmst, &rxpk.phy_payload);
            if let Some(reading) = inner.decoder.reading_of(&rxpk.phy_payload).cloned() {
                while inner.awaited.len() >= AWAITED_MAX {
                    inner.awaited.pop_front();
                }
                let within = inner.decoder.reading_in(&reading).cloned();
                for reading in [reading].into_iter().chain(within) {
                    inner.awaited.push_back(((sent.from, head.token), reading));
                }
            }
            let fact = Fact::Pushed {
                gateway: head.gateway,
                from: sent.from.ip(),
                tmst,
                frequency_hz: rxpk.frequency_hz,
                modulation: rxpk.modulation,
            };
            inner.fact(sent.at, fact);
        }
    }

    /// Records the frames in a datagram that has arrived at a node. The network might have
    /// corrupted an uplink's gateway timestamp (`tmst`), in which case the node schedules the reply
    /// for the wrong time.
    pub fn arrived_at_node(&self, delivered: &Delivered<'_>) {
        locked(&self.0).decoder.forged(delivered.at, delivered.payload);
    }
}

impl Inner {
    /// Checks whether a node's datagram is a PUSH_ACK. If so, the method records that the node has
    /// received the uplinks in the matching PUSH_DATA.
    pub(super) fn acknowledged(&mut self, sent: &Sent<'_>) {
        let Ok(Downstream::PushAck { token }) = parse_downstream(sent.payload) else { return };
        let acknowledged =
            |((to, awaited), _): &((SocketAddr, u16), Reading)| (*to, *awaited) == (sent.to, token);
        while let Some(place) = self.awaited.iter().position(acknowledged) {
            if let Some((_, reading)) = self.awaited.remove(place) {
                self.fact(sent.at, Fact::Taken(reading));
            }
        }
    }
}
