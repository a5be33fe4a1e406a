//! A small MQTT client without a socket, for the demo, the simulator and the tests.
//!
//! The client has the same interface as a [`crate::Connection`]. The caller passes incoming bytes
//! to the client, and polls the client for events, outgoing bytes and deadlines. The client
//! publishes through a [`Session`], so QoS 1 and 2 messages survive [`Client::reconnect`]. Source:
//! MQTT 5.0 and 3.1.1, §3 and §4.4.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use clock::{Duration, Instant};

use crate::packet::*;
use crate::session::{Incoming, Outgoing, Session, SessionLimits, Stage};
use crate::{Decoder, EncodeError, PacketError, ReasonCode, SessionError, encode};

/// Maximum number of SUBSCRIBE and UNSUBSCRIBE packets without an answer.
const MAX_REQUESTS: usize = 100;

/// The identity and the settings of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientConfig {
    /// The CONNECT that the client sends at the start of each connection.
    pub connect: Connect,
    /// Limits of the client's session.
    pub limits: SessionLimits,
    /// How long the client waits for a CONNACK or a PINGRESP.
    pub response_timeout: Duration,
    /// Maximum size of a packet that the client accepts, in bytes including the fixed header.
    pub max_packet_bytes: u32,
    /// Whether the client acknowledges QoS 1 messages automatically. If the value is false, the
    /// caller must use [`Client::acknowledge`].
    pub auto_acknowledge: bool,
}

impl ClientConfig {
    /// Creates the settings of a client with a clean session and a keep-alive of 60 s.
    pub fn new(version: Version, client_id: &str) -> Self {
        Self {
            connect: Connect {
                version,
                bridge: false,
                client_id: client_id.to_owned(),
                clean_start: true,
                keep_alive_secs: 60,
                username: None,
                password: None,
                will: None,
                properties: ConnectProperties::default(),
            },
            limits: SessionLimits::default(),
            response_timeout: Duration::from_secs(10),
            max_packet_bytes: 1024 * 1024,
            auto_acknowledge: true,
        }
    }

    /// Adds the user name and the password of an account.
    #[must_use]
    pub fn account(mut self, username: &str, password: &str) -> Self {
        self.connect.username = Some(username.to_owned());
        self.connect.password = Some(Password(Bytes::copy_from_slice(password.as_bytes())));
        self
    }

    /// Makes the session of the client outlive the connection. A 3.1.1 client cannot specify how
    /// long its session lasts.
    #[must_use]
    pub fn persistent(mut self, expiry_secs: u32) -> Self {
        self.connect.clean_start = false;
        if self.connect.version == Version::V5 {
            self.connect.properties.session_expiry_secs = Some(expiry_secs);
        }
        self
    }
}

/// An event that the client reports to its caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientEvent {
    /// The server has accepted the connection.
    Connected(Box<Connack>),
    /// The client has received a message.
    Message(Publish),
    /// The server has acknowledged or rejected a QoS 1 or 2 message that this client published.
    Published(Publish, ReasonCode),
    /// The answer to [`Client::subscribe`].
    Subscribed(Suback),
    /// The answer to [`Client::unsubscribe`].
    Unsubscribed(Suback),
    /// The connection has ended. The client reports no further events until the caller invokes
    /// [`Client::reconnect`].
    Closed(ClientClosed),
}

/// The reason why a client's connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientClosed {
    /// The caller ended the connection with [`Client::disconnect`].
    #[error("the client disconnected")]
    Left,
    /// The stream of the connection ended.
    #[error("the stream ended")]
    StreamEnded,
    /// The server refused the connection in its CONNACK.
    #[error("refused with {0:?}")]
    Refused(ReasonCode),
    /// The server ended the connection with a DISCONNECT.
    #[error("ended by the server with {0:?}")]
    Server(ReasonCode),
    /// A CONNACK or a PINGRESP did not arrive in time.
    #[error("no answer in time")]
    Silent,
    /// The server sent bytes that are not a valid packet.
    #[error("{0}")]
    Packet(PacketError),
    /// The server sent a packet that it must not send at this time.
    #[error("unexpected {kind:?}")]
    Unexpected {
        /// Kind of the unexpected packet.
        kind: PacketKind,
    },
    /// The server sent more QoS 2 messages than the session can remember.
    #[error("{0}")]
    Session(SessionError),
}

/// The reason why a function of the client fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// The client is not connected.
    #[error("not connected")]
    NotConnected,
    /// The client has reached its limit of unacknowledged SUBSCRIBE and UNSUBSCRIBE packets.
    #[error("{MAX_REQUESTS} requests wait for their answers")]
    TooManyRequests,
    /// The queue was full, so the oldest message was dropped to make space for the new one.
    #[error("the queue was full: the oldest message is dropped")]
    QueueFull,
    /// The packet cannot be encoded.
    #[error(transparent)]
    Encode(#[from] EncodeError),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    AwaitConnack,
    Connected,
    Closed,
}

/// An MQTT client. After every call, call [`Self::poll_event`] and [`Self::poll_transmit`] until
/// both return `None`.
#[derive(Debug)]
pub struct Client {
    config: ClientConfig,
    state: State,
    decoder: Decoder,
    session: Session<Publish>,
    events: VecDeque<ClientEvent>,
    out: BytesMut,
    requests: usize,
    keep_alive: Option<Duration>,
    sent_at: Instant,
    /// Deadline for receiving the CONNACK or the PINGRESP.
    response_deadline: Option<Instant>,
}

impl Client {
    /// Creates a client for a stream that was just opened. The client's CONNECT is ready to be
    /// sent.
    pub fn new(now: Instant, config: ClientConfig) -> Self {
        let mut client = Self {
            state: State::Closed,
            decoder: Decoder::client(config.connect.version, config.max_packet_bytes),
            session: Session::new(config.limits),
            events: VecDeque::new(),
            out: BytesMut::new(),
            requests: 0,
            keep_alive: None,
            sent_at: now,
            response_deadline: None,
            config,
        };
        client.reconnect(now);
        client
    }

    /// Starts a new connection for the same session. Call this function when a new stream has been
    /// opened.
    pub fn reconnect(&mut self, now: Instant) {
        let connect = &self.config.connect;
        self.decoder = Decoder::client(connect.version, self.config.max_packet_bytes)
            .with_aliases(connect.properties.topic_alias_maximum.unwrap_or(0));
        self.session.disconnected();
        self.requests = 0;
        self.out.clear();
        let secs = connect.keep_alive_secs;
        self.keep_alive = (secs > 0).then(|| Duration::from_secs(secs.into()));
        let connect = Packet::Connect(Box::new(connect.clone()));
        self.state = State::AwaitConnack;
        self.response_deadline = Some(now + self.config.response_timeout);
        if self.write(now, &connect).is_err() {
            self.close(ClientClosed::Unexpected { kind: PacketKind::Connect });
        }
    }

    /// Returns true if the server has accepted the connection and it is still open.
    pub fn is_connected(&self) -> bool {
        self.state == State::Connected
    }

    /// Returns the number of published messages that the server might not have received yet.
    pub fn unacknowledged(&self) -> usize {
        let state = self.session.state();
        state.inflight.len() + state.queue.len()
    }

    /// Subscribes to topic filters.
    ///
    /// * `filters`: at least one topic filter, each with its highest QoS.
    /// * Returns the packet id of the SUBSCRIBE, which the server repeats in the SUBACK.
    /// * Errors: if the client is not connected, if too many requests are waiting, or if a filter
    ///   cannot be encoded.
    pub fn subscribe(
        &mut self,
        now: Instant,
        filters: &[(&str, Qos)],
    ) -> Result<PacketId, ClientError> {
        let request = |(filter, qos): &(&str, Qos)| SubscribeRequest {
            filter: (*filter).to_owned(),
            options: SubscribeOptions { qos: *qos, ..SubscribeOptions::default() },
        };
        let requests: Vec<_> = filters.iter().map(request).collect();
        self.request(now, |packet_id| {
            let (subscription_id, user) = (None, UserProperties::new());
            Packet::Subscribe(Subscribe { packet_id, requests, subscription_id, user })
        })
    }

    /// Ends the subscriptions to topic filters.
    ///
    /// * Returns the packet id of the UNSUBSCRIBE, which the server repeats in the UNSUBACK.
    /// * Errors: the same errors as [`Self::subscribe`].
    pub fn unsubscribe(&mut self, now: Instant, filters: &[&str]) -> Result<PacketId, ClientError> {
        let filters = filters.iter().map(|filter| (*filter).to_owned()).collect();
        self.request(now, |packet_id| {
            Packet::Unsubscribe(Unsubscribe { packet_id, filters, user: UserProperties::new() })
        })
    }

    fn request(
        &mut self,
        now: Instant,
        packet: impl FnOnce(PacketId) -> Packet,
    ) -> Result<PacketId, ClientError> {
        if self.state != State::Connected {
            return Err(ClientError::NotConnected);
        }
        if self.requests >= MAX_REQUESTS {
            return Err(ClientError::TooManyRequests);
        }
        let packet_id = self.session.reserve();
        if let Err(error) = self.write(now, &packet(packet_id)) {
            self.session.release(packet_id);
            return Err(error.into());
        }
        self.requests += 1;
        Ok(packet_id)
    }

    /// Publishes a message immediately, or as soon as the client is connected.
    ///
    /// * `publish`: the message to send. The message's `delivery` field is ignored: the QoS comes
    ///   from the `qos` argument, and the session chooses the packet id.
    /// * Errors: [`ClientError::QueueFull`] if an older message was dropped to make room. The new
    ///   message is queued despite the error.
    pub fn publish(&mut self, now: Instant, publish: Publish, qos: Qos) -> Result<(), ClientError> {
        let dropped = self.session.enqueue(publish, qos);
        self.flush(now);
        if dropped.is_some() { Err(ClientError::QueueFull) } else { Ok(()) }
    }

    /// Sends a PUBACK for a QoS 1 message. Call this only if the client does not acknowledge
    /// messages automatically.
    ///
    /// * Errors: if the client is not connected.
    pub fn acknowledge(&mut self, now: Instant, packet_id: PacketId) -> Result<(), ClientError> {
        if self.state != State::Connected {
            return Err(ClientError::NotConnected);
        }
        let ack = Ack::new(packet_id, ReasonCode::Success);
        Ok(self.write(now, &Packet::Puback(ack))?)
    }

    /// Ends the connection with a normal DISCONNECT, so that the server does not publish the
    /// client's will.
    pub fn disconnect(&mut self, now: Instant) {
        if self.state != State::Closed {
            let _ = self.write(now, &Packet::Disconnect(Disconnect::new(ReasonCode::Success)));
            self.close(ClientClosed::Left);
        }
    }

    /// Processes bytes that the client has received.
    pub fn handle_bytes(&mut self, now: Instant, bytes: &[u8]) {
        self.decoder.feed(bytes);
        while self.state != State::Closed {
            match self.decoder.next_packet() {
                Ok(Some(packet)) => self.take(now, packet),
                Ok(None) => break,
                Err(error) => self.close(ClientClosed::Packet(error)),
            }
        }
        self.flush(now);
    }

    /// Informs the client that the stream has ended or failed.
    pub fn handle_end(&mut self) {
        self.close(ClientClosed::StreamEnded);
    }

    /// Returns the next event, or `None` if there is no event.
    pub fn poll_event(&mut self) -> Option<ClientEvent> {
        self.events.pop_front()
    }

    /// Returns all bytes that wait to be sent, or `None` if there are none.
    pub fn poll_transmit(&mut self) -> Option<Bytes> {
        if self.out.is_empty() { None } else { Some(core::mem::take(&mut self.out).freeze()) }
    }

    /// Returns the next deadline and its name, or `None` if there is no deadline.
    pub fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        match (self.state, self.response_deadline) {
            (State::Closed, _) => None,
            (State::AwaitConnack | State::Connected, Some(at)) => Some((at, "answer")),
            (State::AwaitConnack | State::Connected, None) => {
                // The ping is sent after three quarters of the keep-alive, so that it reaches the
                // server in time.
                self.keep_alive.map(|keep_alive| (self.sent_at + keep_alive * 3 / 4, "ping"))
            }
        }
    }

    /// Handles an expired deadline by sending a ping or closing the connection.
    pub fn handle_timeout(&mut self, now: Instant) {
        match self.poll_timeout() {
            Some((at, "ping")) if at <= now => {
                self.response_deadline = Some(now + self.config.response_timeout);
                let _ = self.write(now, &Packet::Pingreq);
            }
            Some((at, _)) if at <= now => self.close(ClientClosed::Silent),
            Some(_) | None => {}
        }
    }

    fn write(&mut self, now: Instant, packet: &Packet) -> Result<(), EncodeError> {
        encode(self.config.connect.version, packet, &mut self.out)?;
        self.sent_at = now;
        Ok(())
    }

    fn close(&mut self, cause: ClientClosed) {
        if self.state != State::Closed {
            self.state = State::Closed;
            self.session.disconnected();
            self.events.push_back(ClientEvent::Closed(cause));
        }
    }

    /// Sends all packets that the session allows the client to send now.
    fn flush(&mut self, now: Instant) {
        while self.state == State::Connected {
            let packet = match self.session.poll_outgoing() {
                Some(Outgoing::Publish { message, delivery }) => {
                    Packet::Publish(Publish { delivery, ..message })
                }
                Some(Outgoing::Pubrel(ack)) => Packet::Pubrel(ack),
                None => return,
            };
            if self.write(now, &packet).is_err() {
                self.close(ClientClosed::Unexpected { kind: packet.kind() });
            }
        }
    }

    fn take(&mut self, now: Instant, packet: Packet) {
        let kind = packet.kind();
        match (self.state, packet) {
            (State::AwaitConnack, Packet::Connack(connack)) => self.take_connack(connack),
            (State::Connected, Packet::Publish(publish)) => self.take_publish(now, publish),
            (State::Connected, Packet::Puback(ack)) => {
                if let Ok(publish) = self.session.handle_puback(ack.packet_id) {
                    self.events.push_back(ClientEvent::Published(publish, ack.reason));
                }
            }
            (State::Connected, Packet::Pubrec(ack)) => {
                let acked = self.session.handle_pubrec(ack.packet_id, ack.reason);
                if let Some(publish) = acked.released {
                    self.events.push_back(ClientEvent::Published(publish, ack.reason));
                }
                if let Some(pubrel) = acked.pubrel {
                    let _ = self.write(now, &Packet::Pubrel(pubrel));
                }
            }
            (State::Connected, Packet::Pubrel(ack)) => {
                let pubcomp = self.session.handle_pubrel(ack.packet_id);
                let _ = self.write(now, &Packet::Pubcomp(pubcomp));
            }
            (State::Connected, Packet::Pubcomp(ack)) => {
                // A PUBCOMP with an unknown packet id changes nothing.
                let _ = self.session.handle_pubcomp(ack.packet_id);
            }
            (State::Connected, Packet::Suback(suback))
                if self.response_received(suback.packet_id) =>
            {
                self.events.push_back(ClientEvent::Subscribed(suback));
            }
            (State::Connected, Packet::Unsuback(suback))
                if self.response_received(suback.packet_id) =>
            {
                self.events.push_back(ClientEvent::Unsubscribed(suback));
            }
            (State::Connected, Packet::Pingresp) => self.response_deadline = None,
            (State::Connected, Packet::Disconnect(disconnect)) => {
                self.close(ClientClosed::Server(disconnect.reason));
            }
            (State::AwaitConnack | State::Connected | State::Closed, _) => {
                self.close(ClientClosed::Unexpected { kind });
            }
        }
    }

    fn response_received(&mut self, packet_id: PacketId) -> bool {
        let known = self.session.release(packet_id);
        self.requests -= usize::from(known);
        known
    }

    fn take_connack(&mut self, connack: Box<Connack>) {
        if connack.reason.is_error() {
            return self.close(ClientClosed::Refused(connack.reason));
        }
        if !connack.session_present {
            self.start_new_session();
        }
        self.session.connected(connack.properties.receive_maximum.unwrap_or(u16::MAX));
        if connack.session_present {
            self.session.resumed();
        }
        if let Some(secs) = connack.properties.server_keep_alive_secs {
            self.keep_alive = (secs > 0).then(|| Duration::from_secs(secs.into()));
        }
        self.response_deadline = None;
        self.state = State::Connected;
        self.events.push_back(ClientEvent::Connected(connack));
    }

    /// Starts a new session, because the server has no session for this client. The client
    /// publishes its unacknowledged messages again, as new messages.
    fn start_new_session(&mut self) {
        let old = core::mem::replace(&mut self.session, Session::new(self.config.limits));
        let state = old.into_state();
        for inflight in state.inflight {
            let _ = match inflight.stage {
                Stage::AwaitPuback(publish) => self.session.enqueue(publish, Qos::AtLeastOnce),
                Stage::AwaitPubrec(publish) => self.session.enqueue(publish, Qos::ExactlyOnce),
                Stage::AwaitPubcomp => None,
            };
        }
        for queued in state.queue {
            let _ = self.session.enqueue(queued.message, queued.qos);
        }
    }

    fn take_publish(&mut self, now: Instant, publish: Publish) {
        let incoming = match self.session.handle_publish(publish.delivery) {
            Ok(incoming) => incoming,
            Err(error) => return self.close(ClientClosed::Session(error)),
        };
        let delivery = publish.delivery;
        if incoming == Incoming::New {
            self.events.push_back(ClientEvent::Message(publish));
        }
        let answer = match delivery {
            Delivery::AtLeastOnce { packet_id, .. } if self.config.auto_acknowledge => {
                Packet::Puback(Ack::new(packet_id, ReasonCode::Success))
            }
            Delivery::ExactlyOnce { packet_id, .. } => {
                Packet::Pubrec(Ack::new(packet_id, ReasonCode::Success))
            }
            Delivery::AtMostOnce | Delivery::AtLeastOnce { .. } => return,
        };
        let _ = self.write(now, &answer);
    }
}
