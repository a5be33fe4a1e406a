//! The paths of gateways behind MQTT clients.

use clock::Instant;
use lorawan::GatewayEui;

use super::{Connections, Dialect, Failure};
use crate::Output;
use crate::mqtt::{self, Encoding, Event, Upstream};

/// How an MQTT client speaks for a gateway. It is answered in the same way.
#[derive(Debug)]
pub(super) struct Forwarder {
    pub(super) command_topic: String,
    pub(super) encoding: Encoding,
}

impl Connections {
    /// Handles a message that the broker has let a client publish for a gateway.
    pub fn handle_event(&mut self, now: Instant, event: &Event<'_>, is_registered: bool) {
        let &Event { stream, from, gateway, .. } = event;
        if !is_registered {
            return self.note_unregistered(now, from, gateway);
        }
        let upstream = match Upstream::parse(now, event) {
            Ok(upstream) => upstream,
            Err(failure) => return self.fail(now, from, Some(gateway), failure),
        };
        let is_own = self.stream_of(gateway) == Some(stream);
        match upstream {
            Upstream::Offline if is_own => self.end_path(now, gateway, None),
            Upstream::Offline | Upstream::Other => {}
            Upstream::Ack { downlink_id, statuses } => {
                self.handle_ack(now, gateway, downlink_id, &statuses)
            }
            Upstream::Online => self.take_path(now, event),
            Upstream::Stat(stat) => {
                self.take_path(now, event);
                self.outputs.push_back(Output::Stat { gateway, stat });
            }
            Upstream::Heartbeat(heartbeat) => {
                self.take_path(now, event);
                self.outputs.push_back(Output::Heartbeat { gateway, heartbeat });
            }
            Upstream::Frame(uplink) => {
                self.take_path(now, event);
                self.note_station(gateway, mqtt::is_of_station(&uplink.context));
                self.outputs.push_back(Output::Uplink(uplink));
            }
        }
    }

    /// Call this when a client's subscription to the commands of a gateway has ended.
    pub fn handle_unsubscribed(&mut self, now: Instant, stream: u64, gateway: GatewayEui) {
        if self.stream_of(gateway) == Some(stream) {
            self.end_path(now, gateway, None);
        }
    }

    fn take_path(&mut self, now: Instant, event: &Event<'_>) {
        let &Event { stream, from, gateway, .. } = event;
        let command_topic = event.command_topic.to_owned();
        if !event.is_subscribed {
            self.handle_unsubscribed(now, stream, gateway);
            return self.fail(now, from, Some(gateway), Failure::NoSubscription(command_topic));
        }
        let dialect =
            Dialect::Mqtt(Forwarder { command_topic, encoding: Encoding::of(event.payload) });
        let path = self.gateways.get_mut(&gateway).and_then(|entry| entry.path.as_mut());
        match path.filter(|path| path.stream == stream) {
            Some(path) => path.dialect = dialect,
            None => self.open_path(now, (stream, from), gateway, dialect),
        }
        self.gateways.entry(gateway).and_modify(|entry| entry.heard(now));
    }

    /// The bridge acknowledges for a station only on the air, and always as the first item.
    fn note_station(&mut self, gateway: GatewayEui, is_station: bool) {
        let link = self.gateways.get_mut(&gateway).and_then(|entry| entry.known.link.as_mut());
        if let Some(link) = link
            .filter(|link| link.protocol == super::Protocol::Mqtt && link.acks_on_air != is_station)
        {
            (link.acks_on_air, link.takes_both_windows) = (is_station, !is_station);
            self.outputs.push_back(Output::LinkChanged { gateway });
        }
    }
}
