//! The server's side of one MQTT connection, before and after the connection is accepted. The
//! broker, not this module, handles accounts, sessions and routing.
//!
//! A [`Connection`] processes received bytes ([`Connection::handle_bytes`]) and returns events
//! ([`Connection::poll_event`]). In the other direction, [`Connection::send`] encodes a packet, and
//! [`Connection::poll_transmit`] returns the encoded bytes. A connection enforces only those
//! protocol rules that do not depend on other connections or on a stored session. The client must
//! send exactly one CONNECT, as its first packet. A connection enforces timeouts, size limits, and
//! a limit on unacknowledged messages. A connection answers PINGREQ packets automatically. Source:
//! MQTT 5.0 §3.1 to §3.15, §4.9, §4.13.

use std::collections::{BTreeSet, VecDeque};

use bytes::{Bytes, BytesMut};
use clock::{Duration, Instant};

use crate::alias::Aliases;
use crate::connection_event::*;
use crate::packet::*;
use crate::{Decoder, MAX_CONTROL_BYTES, PacketError, ReasonCode, encode, filters, wire};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The CONNECT has not arrived yet, and the connection accepts no other packet.
    AwaitConnect,
    /// The connection reads no further packets until the broker has accepted or rejected the
    /// CONNECT.
    AwaitAccept,
    Open,
    Closed,
}

/// The values from the client's CONNECT that the connection needs.
#[derive(Clone, Copy, Debug)]
struct Peer {
    version: Version,
    bridge: bool,
    receive_maximum: u16,
    maximum_packet_size: u32,
    keep_alive_secs: u16,
    session_expiry_secs: u32,
    problem_information: bool,
}

/// The server's side of one MQTT connection. After every call, call [`Self::poll_event`] and
/// [`Self::poll_transmit`] until both return `None`.
#[derive(Debug)]
pub struct Connection {
    config: ConnectionConfig,
    state: State,
    decoder: Decoder,
    peer: Peer,
    events: VecDeque<Event>,
    out: BytesMut,
    /// The topic aliases that the server has sent.
    aliases: Aliases,
    /// Packet ids of the client's unacknowledged QoS 1 and 2 messages. The server's Receive Maximum
    /// limits the size of this set. In MQTT 5.0, a message stays unacknowledged until the server
    /// sends a PUBACK or PUBCOMP for it (§4.9). In MQTT 3.1.1, a QoS 2 message counts as
    /// acknowledged as soon as the server sends the PUBREC. The server stops reading from a 3.1.1
    /// client that has too many unacknowledged messages. If the server waited until the PUBCOMP to
    /// count such a client's message as acknowledged, the connection could deadlock. The server
    /// must read the client's PUBREL before it can send the PUBCOMP, but it might already have
    /// stopped reading.
    unacknowledged: BTreeSet<PacketId>,
    connect_deadline: Instant,
    /// Time at which the last complete packet arrived.
    received_at: Instant,
    /// Deadline for the last byte of a packet whose first byte has arrived.
    packet_deadline: Option<Instant>,
    stream_ended: bool,
}

impl Connection {
    /// Creates the state of a connection that was just opened.
    pub fn new(now: Instant, config: ConnectionConfig) -> Self {
        Self {
            state: State::AwaitConnect,
            decoder: Decoder::server(config.max_packet_bytes)
                .with_aliases(config.max_topic_aliases),
            aliases: Aliases::default(),
            peer: Peer {
                version: Version::V311,
                bridge: false,
                receive_maximum: u16::MAX,
                maximum_packet_size: u32::MAX,
                keep_alive_secs: 0,
                session_expiry_secs: 0,
                problem_information: true,
            },
            events: VecDeque::new(),
            out: BytesMut::new(),
            unacknowledged: BTreeSet::new(),
            connect_deadline: now + config.connect_timeout,
            received_at: now,
            packet_deadline: None,
            stream_ended: false,
            config,
        }
    }

    /// Processes bytes that the server has received. Before reading more from the stream, check
    /// [`Self::wants_bytes`].
    pub fn handle_bytes(&mut self, now: Instant, bytes: &[u8]) {
        if self.state == State::Closed {
            return;
        }
        self.decoder.feed(bytes);
        self.read(now);
    }

    /// Informs the connection that the stream has ended or failed. If received packets still wait
    /// to be read, the connection closes after them: a client need not wait for its CONNACK
    /// (§3.1.4) or for acknowledgements.
    pub fn handle_end(&mut self) {
        self.stream_ended = true;
        let is_paused = self.state == State::AwaitAccept || self.is_window_full();
        if !is_paused || self.decoder.buffered() == 0 {
            self.close(CloseCause::StreamEnded);
        }
    }

    /// Whether [`Self::handle_end`] has been called.
    pub fn has_stream_ended(&self) -> bool {
        self.stream_ended
    }

    /// Returns the next deadline and its name, or `None` if there is no deadline.
    pub fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        match self.state {
            State::AwaitConnect | State::AwaitAccept => Some((self.connect_deadline, "connect")),
            State::Open => {
                let packet = self.packet_deadline.map(|at| (at, "packet"));
                packet.into_iter().chain(self.silence_deadline()).min()
            }
            State::Closed => None,
        }
    }

    /// Closes the connection if a deadline has passed.
    pub fn handle_timeout(&mut self, now: Instant) {
        let cause = match self.poll_timeout() {
            Some((at, name)) if at <= now => match (self.state, name) {
                (State::AwaitConnect, _) => CloseCause::ConnectTimeout,
                (State::AwaitAccept, _) => return self.give_up(CloseCause::AcceptTimeout),
                (State::Open | State::Closed, "packet") => CloseCause::PacketTimeout,
                (State::Open | State::Closed, "held_up") => CloseCause::PausedTooLong,
                (State::Open | State::Closed, _) => CloseCause::KeepAlive,
            },
            Some(_) | None => return,
        };
        self.close(cause);
    }

    /// Returns the next event, or `None` if there is no event.
    pub fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front()
    }

    /// Returns all bytes that are waiting to be sent, or `None` if there are none. Finish sending
    /// the returned bytes before calling this method again. `max_out_bytes` limits only the
    /// connection's own buffer, so a caller that takes bytes faster than it sends them could use
    /// unlimited memory.
    pub fn poll_transmit(&mut self) -> Option<Bytes> {
        if self.out.is_empty() { None } else { Some(core::mem::take(&mut self.out).freeze()) }
    }

    /// Whether the caller can read more bytes from the stream now.
    pub fn wants_bytes(&self) -> bool {
        match self.state {
            State::AwaitConnect => true,
            State::AwaitAccept => self.decoder.buffered() < MAX_CONTROL_BYTES as usize,
            State::Open => !self.is_window_full(),
            State::Closed => false,
        }
    }

    /// Whether the client is reading fast enough to be sent more messages. If the client reads too
    /// slowly, keep QoS 1 and 2 messages in the session, and drop QoS 0 messages.
    pub fn is_writable(&self) -> bool {
        self.state == State::Open && self.out.len() < self.config.max_out_bytes / 2
    }

    /// Whether the connection has been accepted and is not yet closed.
    pub fn is_open(&self) -> bool {
        self.state == State::Open
    }

    /// Returns the MQTT version of the client, or 3.1.1 before the CONNECT.
    pub fn version(&self) -> Version {
        self.peer.version
    }

    /// Returns the keep-alive that applies to the client, in seconds (0: no limit).
    pub fn keep_alive_secs(&self) -> u16 {
        match (self.peer.version, self.config.max_keep_alive_secs, self.peer.keep_alive_secs) {
            (Version::V5, Some(max), requested) if requested == 0 || requested > max => max,
            (_, _, requested) => requested,
        }
    }

    /// Returns the client's Receive Maximum: the number of unacknowledged QoS 1 and 2 messages that
    /// it accepts. Pass this value to [`crate::Session::connected`].
    pub fn receive_maximum(&self) -> u16 {
        self.peer.receive_maximum
    }

    /// Accepts the CONNECT, and processes any packets that arrived after it.
    ///
    /// * Errors: if no CONNECT is pending, or if the CONNACK is too large for the client. If the
    ///   CONNACK is too large, the connection is closed.
    pub fn accept(&mut self, now: Instant, accept: Accept) -> Result<(), SendError> {
        if self.state != State::AwaitAccept {
            return Err(SendError::NotOpen);
        }
        let keep_alive = self.keep_alive_secs();
        let properties = ConnackProperties {
            session_expiry_secs: accept.session_expiry_secs,
            assigned_client_id: accept.assigned_client_id,
            server_keep_alive_secs: (keep_alive != self.peer.keep_alive_secs).then_some(keep_alive),
            ..self.config.announced()
        };
        // In MQTT 3.1, the byte of the Session Present flag is reserved.
        let session_present = accept.session_present && self.peer.version != Version::V31;
        let connack = Connack { session_present, reason: ReasonCode::Success, properties };
        if let Err(error) = self.write(&Packet::Connack(Box::new(connack))) {
            self.close(CloseCause::Broker(ReasonCode::PacketTooLarge));
            return Err(error);
        }
        self.state = State::Open;
        self.received_at = now;
        self.read(now);
        Ok(())
    }

    /// Rejects the CONNECT: sends the reason to the client, and closes the connection.
    pub fn refuse(&mut self, reason: ReasonCode) {
        if self.state == State::AwaitAccept {
            self.give_up(CloseCause::Refused(reason));
        }
    }

    /// Closes the connection without responding to the CONNECT. Use this function if the broker is
    /// temporarily unable to serve clients. `mosquitto_sub` reconnects after a dropped connection,
    /// but exits after any CONNACK that rejects it (repository eclipse-mosquitto/mosquitto,
    /// `client/sub_client.c`).
    pub fn hang_up(&mut self) {
        if self.state == State::AwaitAccept {
            self.close(CloseCause::Broker(ReasonCode::ServerUnavailable));
        }
    }

    /// Closes the connection, and sends the reason to an MQTT 5.0 client.
    pub fn disconnect(&mut self, reason: ReasonCode) {
        match self.state {
            State::AwaitAccept => self.give_up(CloseCause::Broker(reason)),
            State::AwaitConnect | State::Open => self.close(CloseCause::Broker(reason)),
            State::Closed => {}
        }
    }

    /// Closes the connection because the client's acknowledgement has the wrong type (see
    /// [`crate::Session::is_wrong_ack`]).
    pub fn reject_ack(&mut self, kind: PacketKind) {
        self.close(CloseCause::WrongAck { kind });
    }

    /// Sends a packet to the client. If the connection has stopped reading because too many
    /// messages are unacknowledged, it resumes reading when the caller sends an acknowledgement.
    /// Poll for new events afterwards. The session, not this function, limits the number of
    /// messages in flight.
    ///
    /// * Errors: see [`SendError`]. After [`SendError::SlowReader`], the connection is closed.
    pub fn send(&mut self, now: Instant, packet: Packet) -> Result<(), SendError> {
        if self.state != State::Open {
            return Err(SendError::NotOpen);
        }
        let packet = self.without_notes(packet);
        match &packet {
            Packet::Publish(_)
            | Packet::Pubrel(_)
            | Packet::Suback(_)
            | Packet::Unsuback(_)
            | Packet::Pingresp => self.write(&packet),
            Packet::Puback(ack) | Packet::Pubcomp(ack) => {
                self.write(&packet)?;
                self.acknowledged(now, ack.packet_id);
                Ok(())
            }
            Packet::Pubrec(ack) => {
                self.write(&packet)?;
                if ack.reason.is_error() || self.peer.version < Version::V5 {
                    self.acknowledged(now, ack.packet_id);
                }
                Ok(())
            }
            Packet::Connect(_)
            | Packet::Connack(_)
            | Packet::Subscribe(_)
            | Packet::Unsubscribe(_)
            | Packet::Pingreq
            | Packet::Disconnect(_)
            | Packet::Auth(_) => Err(SendError::Kind { kind: packet.kind() }),
        }
    }

    /// Removes reason strings and user properties from a packet if the client has opted out of
    /// problem information (§3.1.2.11.7). A CONNACK, PUBLISH or DISCONNECT always keeps its reason
    /// string and user properties.
    fn without_notes(&self, mut packet: Packet) -> Packet {
        if self.peer.problem_information {
            return packet;
        }
        match &mut packet {
            Packet::Puback(ack)
            | Packet::Pubrec(ack)
            | Packet::Pubrel(ack)
            | Packet::Pubcomp(ack) => {
                *ack = Ack::new(ack.packet_id, ack.reason);
            }
            Packet::Suback(ack) | Packet::Unsuback(ack) => {
                *ack = Suback::new(ack.packet_id, core::mem::take(&mut ack.reasons));
            }
            Packet::Connect(_)
            | Packet::Connack(_)
            | Packet::Publish(_)
            | Packet::Subscribe(_)
            | Packet::Unsubscribe(_)
            | Packet::Pingreq
            | Packet::Pingresp
            | Packet::Disconnect(_)
            | Packet::Auth(_) => {}
        }
        packet
    }

    fn write(&mut self, packet: &Packet) -> Result<(), SendError> {
        let before = self.out.len();
        let limit = self.peer.maximum_packet_size;
        if let Packet::Publish(publish) = packet
            && let Some(alias) = self.aliases.choose(&publish.topic)
            && wire::encode::aliased(packet, alias, limit as usize, &mut self.out)
        {
            self.aliases.set(alias.number, &publish.topic);
        } else {
            encode(self.peer.version, packet, &mut self.out)?;
        }
        let bytes = self.out.len() - before;
        if bytes > limit as usize {
            self.out.truncate(before);
            return Err(SendError::TooLarge { bytes, limit });
        }
        if self.out.len() > self.config.max_out_bytes {
            self.close(CloseCause::SlowReader);
            return Err(SendError::SlowReader);
        }
        Ok(())
    }

    fn acknowledged(&mut self, now: Instant, packet_id: PacketId) {
        let was_full = self.is_window_full();
        self.unacknowledged.remove(&packet_id);
        if was_full && !self.is_window_full() {
            // The server could not see the client's packets while reading was paused, so restart
            // the keep-alive timer now.
            self.received_at = now;
            self.read(now);
        }
    }

    /// Whether a 3.1.1 client has too many unacknowledged messages. An MQTT 5.0 client is
    /// disconnected if it exceeds the server's Receive Maximum. MQTT 3.1.1 has no way to announce a
    /// Receive Maximum, so the server pauses reading from a 3.1.1 client instead of disconnecting
    /// it.
    fn is_window_full(&self) -> bool {
        self.peer.version < Version::V5
            && self.unacknowledged.len() >= usize::from(self.config.receive_maximum)
    }

    /// Returns the deadline for the client's next packet. If the server has paused reading from the
    /// client, the function returns the deadline for resuming instead. While reading is paused, the
    /// server answers no pings and cannot tell whether the client is still connected.
    fn silence_deadline(&self) -> Option<(Instant, &'static str)> {
        let secs = u64::from(self.keep_alive_secs());
        let patience = Duration::from_millis(secs * 1_500);
        if self.is_window_full() {
            return Some((self.received_at + patience.max(self.config.packet_timeout), "held_up"));
        }
        (secs > 0).then(|| (self.received_at + patience, "keep_alive"))
    }

    /// Decodes buffered packets until no complete packet is left or reading must pause.
    fn read(&mut self, now: Instant) {
        while matches!(self.state, State::AwaitConnect | State::Open) && !self.is_window_full() {
            match self.decoder.next_packet() {
                Ok(Some(packet)) => {
                    self.received_at = now;
                    self.packet_deadline = None;
                    self.take(packet);
                }
                Ok(None) => break,
                Err(error) => return self.broken(error),
            }
        }
        let limit = match self.state {
            State::AwaitAccept => MAX_CONTROL_BYTES as usize * 2,
            State::Open => self.config.max_packet_bytes.max(MAX_CONTROL_BYTES) as usize * 2,
            State::AwaitConnect | State::Closed => usize::MAX,
        };
        if self.decoder.buffered() > limit {
            return self.close(CloseCause::Overflow);
        }
        if self.stream_ended {
            self.handle_end();
        }
        let begun = self.state == State::Open && self.decoder.buffered() > 0;
        if !begun || self.is_window_full() {
            self.packet_deadline = None;
        } else if self.packet_deadline.is_none() {
            self.packet_deadline = Some(now + self.config.packet_timeout);
        }
    }

    fn broken(&mut self, error: PacketError) {
        if let PacketError::ProtocolLevel { level } = error {
            // With an unknown protocol level, the server has to guess which CONNACK format the
            // client understands (§3.1.2.2). The highest bit marks a bridge of an older version.
            let is_newer = (6..0x80).contains(&level);
            self.peer.version = if is_newer { Version::V5 } else { Version::V311 };
            return self.give_up(CloseCause::Packet(error));
        }
        if self.state == State::AwaitConnect && self.decoder.version() == Some(Version::V5) {
            // The CONNACK tells a 5.0 client what is wrong with its CONNECT (§4.13.1).
            self.peer.version = Version::V5;
            return self.give_up(CloseCause::Packet(error));
        }
        self.close(CloseCause::Packet(error));
    }

    fn take(&mut self, packet: Packet) {
        if self.state == State::AwaitConnect {
            // Until the CONNECT has arrived, the decoder rejects every other packet type.
            if let Packet::Connect(connect) = packet {
                self.take_connect(connect);
            }
            return;
        }
        match packet {
            Packet::Connect(_) => self.close(CloseCause::SecondConnect),
            Packet::Publish(publish) => self.take_publish(publish),
            Packet::Puback(ack) => self.events.push_back(Event::Puback(ack)),
            Packet::Pubrec(ack) => self.events.push_back(Event::Pubrec(ack)),
            Packet::Pubrel(ack) => self.events.push_back(Event::Pubrel(ack)),
            Packet::Pubcomp(ack) => self.events.push_back(Event::Pubcomp(ack)),
            Packet::Subscribe(subscribe) => self.take_subscribe(subscribe),
            Packet::Unsubscribe(Unsubscribe { packet_id, filters, .. }) => {
                let parse = |filter: &String| filters::parse(self.peer.version, filter);
                match filters.iter().map(parse).collect() {
                    Ok(filters) => self.events.push_back(Event::Unsubscribe { packet_id, filters }),
                    Err(cause) => self.close(cause),
                }
            }
            Packet::Pingreq => {
                // Ignore an error, because `write` has already closed the connection.
                let _ = self.write(&Packet::Pingresp);
            }
            Packet::Disconnect(disconnect) => self.take_disconnect(&disconnect),
            Packet::Connack(_)
            | Packet::Suback(_)
            | Packet::Unsuback(_)
            | Packet::Pingresp
            | Packet::Auth(_) => self.close(CloseCause::Unexpected { kind: packet.kind() }),
        }
    }

    fn take_connect(&mut self, connect: Box<Connect>) {
        let properties = &connect.properties;
        self.peer = Peer {
            version: connect.version,
            bridge: connect.bridge,
            receive_maximum: properties.receive_maximum.unwrap_or(u16::MAX),
            maximum_packet_size: properties.maximum_packet_size.unwrap_or(u32::MAX),
            keep_alive_secs: connect.keep_alive_secs,
            session_expiry_secs: properties.session_expiry_secs.unwrap_or(0),
            problem_information: properties.request_problem_information.unwrap_or(true),
        };
        let aliases = properties.topic_alias_maximum.unwrap_or(0);
        self.aliases.max = aliases.min(self.config.max_topic_aliases);
        let nameless = connect.client_id.is_empty()
            && match connect.version {
                Version::V31 => true,
                Version::V311 => !connect.clean_start,
                Version::V5 => false,
            };
        self.state = State::AwaitAccept;
        let will = connect.will.as_ref();
        if nameless || connect.client_id.len() > self.config.max_client_id_bytes {
            self.give_up(CloseCause::ClientId);
        } else if properties.authentication_method.is_some() {
            self.give_up(CloseCause::AuthenticationMethod);
        } else if will.is_some_and(|will| will.qos > self.config.maximum_qos) {
            self.give_up(CloseCause::Qos);
        } else if will.is_some_and(|will| will.retain && !self.config.retain_available) {
            self.give_up(CloseCause::Retain);
        } else {
            self.events.push_back(Event::Connect(connect));
        }
    }

    fn take_publish(&mut self, publish: Publish) {
        if !publish.subscription_ids.is_empty() {
            return self.close(CloseCause::SubscriptionId);
        }
        if publish.delivery.qos() > self.config.maximum_qos {
            return self.close(CloseCause::Qos);
        }
        if publish.retain && !self.config.retain_available {
            return self.close(CloseCause::Retain);
        }
        if let Some(packet_id) = publish.delivery.packet_id() {
            self.unacknowledged.insert(packet_id);
            let window = usize::from(self.config.receive_maximum);
            if self.peer.version == Version::V5 && self.unacknowledged.len() > window {
                return self.close(CloseCause::ReceiveMaximum);
            }
        }
        self.events.push_back(Event::Publish(publish));
    }

    fn take_subscribe(&mut self, subscribe: Subscribe) {
        let identified = subscribe.subscription_id.is_some();
        if identified && !self.config.subscription_identifier_available {
            return self.close(CloseCause::SubscriptionId);
        }
        match filters::subscribe(self.peer.version, self.peer.bridge, subscribe) {
            Ok(event) => self.events.push_back(Event::Subscribe(event)),
            Err(cause) => self.close(cause),
        }
    }

    fn take_disconnect(&mut self, disconnect: &Disconnect) {
        let raised = self.peer.session_expiry_secs == 0
            && disconnect.session_expiry_secs.is_some_and(|secs| secs > 0);
        if raised {
            return self.close(CloseCause::SessionExpiry);
        }
        self.state = State::Closed;
        self.events.push_back(Event::Closed(Closed {
            cause: CloseCause::ClientLeft { reason: disconnect.reason },
            publish_will: disconnect.reason != ReasonCode::Success,
            session_expiry_secs: disconnect.session_expiry_secs,
        }));
    }

    /// Closes a connection that was never accepted, after sending a CONNACK with the reason.
    fn give_up(&mut self, cause: CloseCause) {
        let reason = cause.reason();
        let properties = ConnackProperties::default();
        let connack = Connack { session_present: false, reason, properties };
        // If the reason cannot be encoded, the connection closes without sending a CONNACK.
        let _ = encode(self.peer.version, &Packet::Connack(Box::new(connack)), &mut self.out);
        self.state = State::Closed;
        let closed = Closed { cause, publish_will: false, session_expiry_secs: None };
        self.events.push_back(Event::Closed(closed));
    }

    fn close(&mut self, cause: CloseCause) {
        if self.state == State::Closed {
            return;
        }
        let open = self.state == State::Open;
        if cause == CloseCause::SlowReader {
            // A DISCONNECT would not reach a client that reads too slowly. Replacing the buffer
            // frees its memory.
            self.out = BytesMut::new();
        } else if open && cause != CloseCause::StreamEnded && self.peer.version == Version::V5 {
            let disconnect = Packet::Disconnect(Disconnect::new(cause.reason()));
            let _ = encode(Version::V5, &disconnect, &mut self.out);
        }
        self.state = State::Closed;
        let closed = Closed { cause, publish_will: open, session_expiry_secs: None };
        self.events.push_back(Event::Closed(closed));
    }
}
