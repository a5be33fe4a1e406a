//! Records the keys of devices and groups, and the sessions that the event log shows.

use std::net::IpAddr;

use clock::GpsTime;
use emulator::OnAir;
use lorawan::{DevAddr, DevEui, GatewayEui, JoinEui, SessionKeys};
use mac::{EventKind, EventSource, event_id};
use store::Id;

use super::Record;
use crate::oracle::{DeviceFact, Fact, MulticastFact, RadioFact};
use crate::runtime::locked;
use crate::world::observers::decoder::{FrameContent, RegisteredKeys};

impl Record {
    /// Registers the keys of a device, so that the simulator can decrypt its frames.
    pub fn introduce_device(&self, dev_eui: DevEui, root: RegisteredKeys) {
        for key in root.nwk_key.iter().chain(&root.gen_app_key).chain([&root.app_key]) {
            self.guard(&format!("the root key of {dev_eui}"), key.expose());
        }
        self.observe(Fact::Device(dev_eui, DeviceFact::Registered(root.capabilities)));
        locked(&self.0).decoder.introduce(dev_eui, root);
    }

    /// Returns the keys of a device that has been introduced.
    pub(crate) fn root_keys(&self, dev_eui: DevEui) -> Option<RegisteredKeys> {
        locked(&self.0).decoder.root_keys(dev_eui).cloned()
    }

    /// Records what a relay forwards in an uplink with this payload.
    pub(crate) fn relayed(&self, payload: &bytes::Bytes, carried: &std::sync::Arc<FrameContent>) {
        locked(&self.0).decoder.relayed(payload, carried);
    }

    /// Registers the keys of a multicast group.
    pub fn introduce_group(&self, mc_addr: DevAddr, keys: SessionKeys, class_b: bool) {
        locked(&self.0).decoder.introduce_group(mc_addr, keys, class_b);
    }

    /// Records what a gateway's counter shows at a time of its GPS receiver.
    pub fn set_gps(&self, address: IpAddr, time: GpsTime, tmst: u32) {
        locked(&self.0).decoder.set_gps(address, time, tmst);
    }

    /// Records that a gateway begins to transmit.
    pub fn radiated(&self, gateway: GatewayEui, frame: &OnAir) {
        let OnAir { frequency_hz, airtime, .. } = *frame;
        self.observe(Fact::Radio(RadioFact::Transmitted { gateway, frequency_hz, airtime }));
        let Some(content) = locked(&self.0).decoder.multicast(&frame.phy_payload) else { return };
        self.observe(Fact::Multicast(MulticastFact::OnAir(gateway, content, frame.airtime)));
    }

    /// Records a device's OTAA activation, which the simulator has found in the event log.
    ///
    /// * `id`: the event's `deduplicationId`, which is computed from the accepted join-request.
    pub fn activated(&self, index: u64, dev_eui: DevEui, dev_addr: DevAddr, id: &str) {
        if locked(&self.0).local_joins.has_session(dev_eui, dev_addr) {
            let text = format!("event {index}: {dev_eui} joined as {dev_addr} without a quorum");
            let fact = Fact::Device(dev_eui, DeviceFact::JoinedLocally(index, dev_addr));
            return self.fact("audit", &text, fact);
        }
        let request = {
            let inner = locked(&self.0);
            let first = JoinEui::from_be_bytes([0; 8]);
            let last = JoinEui::from_be_bytes([u8::MAX; 8]);
            let requests = inner.join_requests.range((dev_eui, first)..=(dev_eui, last));
            let mut all = requests
                .flat_map(|((_, join_eui), nonces)| nonces.iter().map(|nonce| (*join_eui, *nonce)));
            all.find(|(join_eui, dev_nonce)| {
                let source = EventSource::Join { join_eui: *join_eui, dev_nonce: *dev_nonce };
                inner.clusters.iter().any(|cluster| {
                    Id(event_id(*cluster, dev_eui, EventKind::Join, &source)).to_string() == id
                })
            })
        };
        let is_1_1 = locked(&self.0).decoder.is_1_1(dev_eui);
        match request {
            Some((join_eui, dev_nonce)) => {
                let text = format!("event {index}: {dev_eui} joined as {dev_addr}");
                let fact = Fact::Activated { index, join_eui, dev_eui, dev_nonce, dev_addr };
                self.fact("audit", &text, fact);
            }
            None if is_1_1 => {
                let text = format!("event {index}: {dev_eui} rejoined as {dev_addr}");
                self.fact("audit", &text, Fact::Device(dev_eui, DeviceFact::Rejoined(dev_addr)));
            }
            None => {
                let text = format!("event {index}: {dev_eui} joined with a request it never sent");
                self.violate("S4", text);
            }
        }
    }
}
