//! Simulates ChirpStack's MQTT Forwarder with its backend for a UDP forwarder.
//!
//! Source: chirpstack/chirpstack-mqtt-forwarder 4.6, `src/mqtt.rs` and
//! `src/backend/semtech_udp/mod.rs`.

use std::collections::BTreeMap;

use clock::{Duration, Instant};
use gateway::mqtt::{Encoding, forwarder};
use gateway::semtech::{Txpk, Upstream};
use lorawan::{GatewayEui, TxStatus};
use mqtt::{Client, ClientConfig, ClientEvent, Publish, Qos, TopicName, Version};

use super::{ClientEffect, Outbox};

const PREFIX: &str = "eu868";
const RECONNECT_AFTER: Duration = Duration::from_secs(1);
/// Number of downlinks that can wait for the radio's answer.
const WAITING_MAX: usize = 64;

/// A downlink whose items are tried in order.
#[derive(Debug)]
struct Downlink {
    id: u32,
    items: Vec<Txpk>,
    statuses: Vec<Option<TxStatus>>,
}

#[derive(Debug)]
pub(super) struct MqttForwarder {
    gateway: GatewayEui,
    pub(super) login: (String, String),
    encoding: Encoding,
    client: Option<Client>,
    pub(super) ready_since: Option<Instant>,
    waiting: BTreeMap<u16, Downlink>,
}

impl MqttForwarder {
    pub(super) const fn new(
        gateway: GatewayEui,
        login: (String, String),
        encoding: Encoding,
    ) -> Self {
        Self { gateway, login, encoding, client: None, ready_since: None, waiting: BTreeMap::new() }
    }

    fn topic(&self, end: &str) -> String {
        format!("{PREFIX}/gateway/{}/{end}", self.gateway)
    }

    fn publish(&mut self, now: Instant, end: &str, payload: Vec<u8>) {
        let topic = TopicName::parse(&self.topic(end));
        if let (Some(client), Ok(topic)) =
            (self.client.as_mut().filter(|it| it.is_connected()), topic)
        {
            let publish = Publish { retain: end == "state/conn", ..Publish::new(topic, payload) };
            // What finds no connection is lost, as at QoS 0.
            client.publish(now, publish, Qos::AtMostOnce).ok();
        }
    }

    pub(super) fn handle_connected(&mut self, now: Instant, outbox: &mut Outbox) {
        let config = ClientConfig::new(Version::V5, &self.gateway.to_string());
        let mut config = config.account(&self.login.0, &self.login.1);
        config.connect.clean_start = false;
        self.client = Some(Client::new(now, config));
        self.settle(now, outbox);
    }

    pub(super) fn handle_closed(&mut self) -> Duration {
        (self.client, self.ready_since) = (None, None);
        RECONNECT_AFTER
    }

    pub(super) fn handle_bytes(&mut self, now: Instant, bytes: &[u8], outbox: &mut Outbox) {
        self.client.iter_mut().for_each(|client| client.handle_bytes(now, bytes));
        self.settle(now, outbox);
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        Some(self.client.as_ref()?.poll_timeout()?.0)
    }

    pub(super) fn handle_timeout(&mut self, now: Instant, outbox: &mut Outbox) {
        self.client.iter_mut().for_each(|client| client.handle_timeout(now));
        self.settle(now, outbox);
    }

    pub(super) fn handle_radio(&mut self, now: Instant, upstream: Upstream, outbox: &mut Outbox) {
        let (gateway, encoding) = (self.gateway, self.encoding);
        match upstream {
            Upstream::PushData(_, push) => {
                for rxpk in &push.rxpks {
                    self.publish(
                        now,
                        "event/up",
                        forwarder::encode_uplink(gateway, rxpk, encoding),
                    );
                }
                if let Some(stat) = &push.stat {
                    self.publish(
                        now,
                        "event/stats",
                        forwarder::encode_stats(gateway, stat, encoding),
                    );
                }
            }
            Upstream::TxAck(head, reply) => {
                if let Some(mut downlink) = self.waiting.remove(&head.token) {
                    downlink.statuses.push(Some(reply.status));
                    self.try_next(now, downlink, outbox);
                }
            }
            Upstream::PullData(_) => {}
        }
        self.settle(now, outbox);
    }

    fn try_next(&mut self, now: Instant, mut downlink: Downlink, outbox: &mut Outbox) {
        let is_sent = downlink.statuses.contains(&Some(TxStatus::Ok));
        if let Some(next) = downlink.items.get(downlink.statuses.len()).filter(|_| !is_sent) {
            if self.waiting.len() >= WAITING_MAX {
                self.waiting.pop_first();
            }
            self.waiting.insert(outbox.request(next), downlink);
        } else {
            downlink.statuses.resize(downlink.items.len(), None);
            let ack =
                forwarder::encode_ack(self.gateway, downlink.id, &downlink.statuses, self.encoding);
            self.publish(now, "event/ack", ack);
        }
    }

    fn settle(&mut self, now: Instant, outbox: &mut Outbox) {
        let commands = self.topic("command/+");
        while let Some(client) = &mut self.client
            && let Some(event) = client.poll_event()
        {
            match event {
                ClientEvent::Connected(_) => {
                    client.subscribe(now, &[(&commands, Qos::AtMostOnce)]).ok();
                    self.publish(
                        now,
                        "state/conn",
                        forwarder::encode_state(self.gateway, true, self.encoding),
                    );
                }
                ClientEvent::Subscribed(_) => self.ready_since = Some(now),
                ClientEvent::Message(publish) => {
                    match forwarder::parse_downlink(self.gateway, &publish.payload, self.encoding) {
                        Some((id, items)) => {
                            self.try_next(now, Downlink { id, items, statuses: Vec::new() }, outbox)
                        }
                        None => outbox.effects.push_back(ClientEffect::Dropped("unreadable")),
                    }
                }
                ClientEvent::Closed(_) => {
                    self.client = None;
                    outbox.effects.push_back(ClientEffect::Close);
                }
                ClientEvent::Published(..) | ClientEvent::Unsubscribed(_) => {}
            }
        }
        while let Some(bytes) = self.client.as_mut().and_then(Client::poll_transmit) {
            outbox.effects.push_back(ClientEffect::Write(bytes.into()));
        }
    }
}
