//! The QoS 2 exchanges of a persistent MQTT session, as they are replicated.
//!
//! The broker sends PUBREC, PUBREL and PUBCOMP only after the step before it is committed, so any
//! node can continue an exchange. Source: MQTT 5.0 §4.3.3, §4.4.

use std::collections::BTreeMap;

use lorawan::DevEui;
use minicbor::{Decode, Encode};

use crate::MqttMessage;
use crate::limits::AWAITING_COMP_MAX;
use crate::model::QueueItem;

/// A QoS 2 message from a client with a persistent session.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Qos2Publish {
    /// The message. Its `publisher` and `fence` name the session and the connection.
    #[n(0)]
    pub message: MqttMessage,
    /// The packet id of the PUBLISH.
    #[n(1)]
    pub packet_id: u16,
    /// The downlink to queue, if the message is a downlink command.
    #[n(2)]
    pub downlink: Option<(DevEui, QueueItem)>,
}

/// A client's acknowledgement in a QoS 2 exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Qos2Ack {
    /// The client releases the packet id of a message that it has published.
    #[n(0)]
    Pubrel(#[n(0)] u16),
    /// The client has received a message: the packet id, and the message's sequence number in the
    /// session's queue. A retained message that answers a SUBSCRIBE is not in the queue.
    #[n(1)]
    Pubrec(#[n(0)] u16, #[n(1)] Option<u64>),
    /// The client has completed the delivery with this packet id.
    #[n(2)]
    Pubcomp(#[n(0)] u16),
}

/// The packet ids of a session's unfinished QoS 2 exchanges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Qos2State {
    /// The ids that await the client's PUBREL, as a sparse bitmap with 64 ids in each word. A
    /// client of MQTT 3.1.1 can use all 65,535 ids at once, which then take 1,024 words.
    #[n(0)]
    awaiting_rel: BTreeMap<u16, u64>,
    #[n(1)]
    awaiting_comp: Vec<u16>,
}

/// Returns the word of the bitmap that holds a packet id, and the id's bit in that word.
const fn bit(packet_id: u16) -> (u16, u64) {
    (packet_id / 64, 1 << (packet_id % 64))
}

impl Qos2State {
    /// Whether the client has published a message with this packet id, and has not released it.
    pub fn awaits_rel(&self, packet_id: u16) -> bool {
        let (word, mask) = bit(packet_id);
        self.awaiting_rel.get(&word).is_some_and(|bits| bits & mask != 0)
    }

    /// Returns the ids that await the client's PUBCOMP, in the order of their PUBRECs.
    pub fn awaiting_comp(&self) -> &[u16] {
        &self.awaiting_comp
    }

    pub(crate) fn publish(&mut self, packet_id: u16) {
        let (word, mask) = bit(packet_id);
        *self.awaiting_rel.entry(word).or_default() |= mask;
    }

    pub(crate) fn acknowledge(&mut self, ack: Qos2Ack) {
        match ack {
            Qos2Ack::Pubrel(packet_id) => {
                let (word, mask) = bit(packet_id);
                let left = self.awaiting_rel.remove(&word).unwrap_or(0) & !mask;
                self.awaiting_rel.extend((left != 0).then_some((word, left)));
            }
            Qos2Ack::Pubrec(packet_id, _) => {
                self.awaiting_comp.retain(|id| *id != packet_id);
                if self.awaiting_comp.len() >= AWAITING_COMP_MAX {
                    self.awaiting_comp.remove(0);
                }
                self.awaiting_comp.push(packet_id);
            }
            Qos2Ack::Pubcomp(packet_id) => self.awaiting_comp.retain(|id| *id != packet_id),
        }
    }
}
