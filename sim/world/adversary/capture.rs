//! Stores the datagrams that the simulated attacker has intercepted. The attacker also collects
//! device addresses and frame counters, which are not encrypted.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use gateway::semtech::{Rxpk, Upstream, parse_upstream};
use lorawan::{DevAddr, Frame, GatewayEui, JoinRequest};

use crate::world::record::Record;

/// Maximum number of intercepted frames that the attacker stores.
const FRAMES_MAX: usize = 512;
/// Maximum number of intercepted join-requests that the attacker stores.
const JOINS_MAX: usize = 64;
/// The attacker remembers at most this many DevAddrs and this many DevEUIs.
const NAMES_MAX: usize = 256;

/// A LoRaWAN frame that the attacker intercepted on its way from a gateway to a node.
#[derive(Clone, Debug)]
pub(super) struct CapturedFrame {
    /// The gateway that has forwarded the frame.
    pub(super) gateway: GatewayEui,
    /// The complete datagram that contained the frame.
    pub(super) datagram: Bytes,
    /// The frame, with the radio metadata that the gateway reported.
    pub(super) rxpk: Rxpk,
}

/// Everything that the attacker has learnt from intercepted datagrams.
#[derive(Debug, Default)]
pub(super) struct Capture {
    /// The intercepted frames, oldest first.
    pub(super) frames: VecDeque<CapturedFrame>,
    /// The intercepted join-requests, oldest first.
    pub(super) joins: VecDeque<CapturedFrame>,
    /// The lower 16 bits of the latest frame counter of each DevAddr.
    pub(super) counters: BTreeMap<DevAddr, u16>,
    /// The first intercepted join-request of each device.
    pub(super) devices: Vec<JoinRequest>,
}

impl Capture {
    /// Extracts the LoRaWAN frames from an intercepted datagram and stores them. Datagrams other
    /// than PUSH_DATA contain no frames and are ignored.
    pub(super) fn take(&mut self, datagram: &[u8], record: &Record) {
        let Ok(Upstream::PushData(head, push)) = parse_upstream(datagram) else { return };
        let datagram = Bytes::copy_from_slice(datagram);
        for rxpk in push.rxpks {
            if let Some(tmst) = rxpk.tmst {
                record.overheard(head.gateway, tmst, &rxpk.phy_payload);
            }
            let heard = CapturedFrame { gateway: head.gateway, datagram: datagram.clone(), rxpk };
            self.read(&heard);
            keep(&mut self.frames, heard, FRAMES_MAX);
        }
    }

    fn read(&mut self, heard: &CapturedFrame) {
        match Frame::parse(&heard.rxpk.phy_payload) {
            Ok(Frame::Data(data)) => {
                if self.counters.len() >= NAMES_MAX && !self.counters.contains_key(&data.dev_addr) {
                    self.counters.pop_first();
                }
                self.counters.insert(data.dev_addr, data.fcnt);
            }
            Ok(Frame::JoinRequest(signed)) => {
                let asked = signed.fields;
                let known = |other: &JoinRequest| other.dev_eui == asked.dev_eui;
                if self.devices.len() < NAMES_MAX && !self.devices.iter().any(known) {
                    self.devices.push(asked);
                }
                keep(&mut self.joins, heard.clone(), JOINS_MAX);
            }
            Ok(Frame::JoinAccept(_) | Frame::Rejoin(_) | Frame::Proprietary(_)) | Err(_) => {}
        }
    }
}

fn keep(ring: &mut VecDeque<CapturedFrame>, heard: CapturedFrame, limit: usize) {
    if ring.len() >= limit {
        ring.pop_front();
    }
    ring.push_back(heard);
}
