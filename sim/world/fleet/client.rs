//! Runs the program of a gateway that is a Basics Station or an MQTT Forwarder.
//!
//! The checkers see what that program passes to and from the radio as datagrams, in the same way as
//! those of a packet forwarder.

use std::net::SocketAddr;
use std::time::Duration;

use clock::Instant;
use emulator::{ClientEffect, Forwarder, ForwarderConfig, GatewayClient, OnAir, Protocol, Socket};
use futures_channel::mpsc::{UnboundedSender, unbounded};

use super::backhaul::Backhaul;
use super::connection::{News, Order, Orders};
use crate::clocks::virtual_now;
use crate::net::Sent;
use crate::oracle::{Fact, RadioFact};
use crate::world::machine::PORT_MQTT;
use crate::world::machine::settings::PORT_STATIONS;
use crate::world::record::Record;

/// Time in which all nodes learn of a connection.
const KNOWN_AFTER: Duration = Duration::from_millis(500);

pub(crate) struct SimClient {
    program: GatewayClient,
    is_station: bool,
    is_on: bool,
    /// The node of its connection, and the boot of that node.
    server: (String, u32),
    /// Whether a connection has just opened. The node may have started since it was asked for.
    has_connected: bool,
    /// Whether it has sent a frame into a cut link, and has had no news from the node since.
    is_stalled: bool,
    /// When the node has written the last bytes that were read.
    written_at: Duration,
    orders: UnboundedSender<Order>,
    /// For the task that runs the connection.
    pub(super) unread: Option<Orders>,
}

fn sent<'a>(backhaul: &Backhaul, payload: &'a [u8]) -> Sent<'a> {
    let own = SocketAddr::new(backhaul.address(), 0);
    Sent { at: virtual_now(), node: backhaul.host(), from: own, to: own, payload }
}

impl SimClient {
    pub(super) fn new(now: Instant, config: &ForwarderConfig) -> Option<Self> {
        let (orders, unread) = unbounded();
        let is_station = matches!(config.protocol, Protocol::Station { .. });
        let program = GatewayClient::new(now, config)?;
        Some(Self {
            program,
            is_station,
            is_on: true,
            server: (String::new(), 0),
            has_connected: false,
            is_stalled: false,
            written_at: Duration::ZERO,
            orders,
            unread: Some(unread),
        })
    }

    pub(super) fn node_name(&self) -> &str {
        &self.server.0
    }

    /// Whether an answer may be demanded of it. Never of a station, which blocks its own bands.
    pub(super) fn is_live(&self, now: Instant, backhaul: &Backhaul) -> bool {
        let is_known = self.program.ready_since().is_some_and(|at| now.since(at) >= KNOWN_AFTER);
        !self.is_station && is_known && backhaul.reaches_server(&self.server)
    }

    pub(super) fn is_connected(&self) -> bool {
        self.program.ready_since().is_some()
    }

    /// Returns whether a frame that it sends now waits in its connection. After a cut, it does so
    /// until TCP has backed off and tried again.
    pub(super) fn holds_next_frame(&mut self, backhaul: &Backhaul) -> bool {
        self.is_stalled |= !backhaul.reaches_server(&self.server);
        self.is_connected() && self.is_stalled
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.program.poll_timeout().filter(|_| self.is_on)
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if self.is_on {
            self.program.handle_timeout(now);
        }
    }

    /// Ends the connection, as a loss of power or a balancer does.
    pub(super) fn disconnect(&mut self, is_on: bool) {
        self.is_on = is_on;
        self.orders.unbounded_send(Order::Close).ok();
    }

    pub(super) fn handle_news(&mut self, now: Instant, news: News) {
        self.is_stalled = false;
        match news {
            News::Connected => {
                self.has_connected = true;
                self.program.handle_connected(now);
            }
            News::Bytes(bytes, written_at) => {
                self.written_at = written_at;
                self.program.handle_bytes(now, &bytes);
            }
            News::Closed => self.program.handle_closed(now),
        }
    }

    pub(super) fn handle_datagram(
        &mut self,
        now: Instant,
        bytes: &[u8],
        backhaul: &Backhaul,
        record: &Record,
    ) {
        record.pushed(&sent(backhaul, bytes));
        self.program.handle_datagram(now, bytes);
    }

    pub(super) fn handle_transmit(&mut self, frame: &OnAir) {
        self.program.handle_transmit(frame);
    }

    /// Returns whether the program lets the radio send a beacon.
    pub(super) fn handle_beacon(&mut self, frame: &OnAir) -> bool {
        self.program.handle_beacon(frame)
    }

    /// Performs the program's effects.
    pub(super) fn settle(
        &mut self,
        now: Instant,
        (name, radio): (&str, &mut Forwarder),
        backhaul: &Backhaul,
        record: &Record,
    ) {
        if std::mem::take(&mut self.has_connected) {
            self.server.1 = backhaul.server().boot_number();
        }
        while let Some(effect) = self.program.poll_effect() {
            let order = match effect {
                ClientEffect::Connect => {
                    record
                        .token(radio.gateway())
                        .into_iter()
                        .for_each(|it| self.program.set_secret(it));
                    let server = backhaul.server();
                    self.server = (server.name().to_owned(), server.boot_number());
                    record.note(name, &format!("connects to {}", server.name()));
                    Order::Connect(server.socket(if self.is_station {
                        PORT_STATIONS
                    } else {
                        PORT_MQTT
                    }))
                }
                ClientEffect::Write(bytes) => Order::Write(bytes),
                ClientEffect::Beacons(beacons) => {
                    radio.set_beacons(now, beacons);
                    continue;
                }
                ClientEffect::RadioRestarted => {
                    radio.clear_queue();
                    record.observe(Fact::Radio(RadioFact::QueueCleared(radio.gateway())));
                    continue;
                }
                ClientEffect::Close => Order::Close,
                ClientEffect::Datagram(socket, bytes) => {
                    if socket == Socket::Down {
                        record.datagram(
                            &self.server.0,
                            &sent(backhaul, &bytes),
                            Some(self.written_at),
                        );
                    }
                    radio.handle_datagram(now, socket, &bytes);
                    continue;
                }
                ClientEffect::Dropped(why) => {
                    record.note(name, &format!("drops a downlink in silence: {why}"));
                    continue;
                }
            };
            self.orders.unbounded_send(order).ok();
        }
    }
}
