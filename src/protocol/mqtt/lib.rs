//! A sans-I/O implementation of MQTT 3.1, 3.1.1 and 5.0, with no sockets, clock or broker. This
//! crate contains the parts of the protocol that concern one connection and one client's session.
//!
//! | question | answered by |
//! |---|---|
//! | what do these bytes say, and how are packets written? | [`Decoder`], [`encode`], [`Packet`] |
//! | is this a topic, and which filters match? | [`TopicName`], [`TopicFilter`], [`TopicIndex`] |
//! | may this account see it? | [`covers`], [`coverage`] |
//! | what may this connection do, and for how long? | [`Connection`] |
//! | what does the client still have to get? | [`Session`] |
//! | how does a client behave? | [`Client`] |
//!
//! A codec library parses and writes the packets. Only the module `wire` uses the codec library.
//! That module adds its own checks, because the codec library accepts some invalid packets. The
//! broker, which uses this crate, is responsible for accounts, routes, retained messages, wills and
//! the storage of sessions.
//!
//! # A connection and its session
//!
//! A [`Connection`] converts received bytes into events, and packets into bytes to send. Whenever
//! you pass input to a connection, call `poll_event` and `poll_transmit` until both return `None`.
//! Then set a timer for the deadline that `poll_timeout` returns. The broker responds to a CONNECT
//! by calling `accept` or `refuse`. The connection reads no further packets until the broker has
//! responded to the CONNECT.
//!
//! A [`Session`] decides which message to send next, and assigns its packet id. A session holds
//! only handles to messages, not their contents. A session's [`SessionState`] can be persisted, or
//! moved to another node.
//!
//! ```
//! use bytes::BytesMut;
//! use clock::{Duration, Instant};
//! use mqtt::*;
//!
//! let now = Instant::from_secs(1);
//! let mut connection = Connection::new(now, ConnectionConfig::default());
//! let mut session: Session<u64> = Session::new(SessionLimits::default());
//!
//! // A client of this crate is the other end.
//! let mut client = Client::new(now, ClientConfig::new(Version::V5, "c1").account("app-7", "pw"));
//! connection.handle_bytes(now, &client.poll_transmit().unwrap());
//!
//! let Some(Event::Connect(connect)) = connection.poll_event() else { panic!() };
//! assert_eq!(connect.username.as_deref(), Some("app-7"));
//! connection.accept(now, Accept::default()).unwrap();
//! session.connected(connection.receive_maximum());
//!
//! // Event 42 was committed, and the client has subscribed to it with QoS 1.
//! assert_eq!(session.enqueue(42, Qos::AtLeastOnce), None);
//! while connection.is_writable()
//!     && let Some(outgoing) = session.poll_outgoing()
//! {
//!     let packet = match outgoing {
//!         Outgoing::Publish { message, delivery } => {
//!             let topic = "application/7/device/1/event/up".parse().unwrap();
//!             Packet::Publish(Publish { delivery, ..Publish::new(topic, message.to_string()) })
//!         }
//!         Outgoing::Pubrel(ack) => Packet::Pubrel(ack),
//!     };
//!     connection.send(now, packet).unwrap();
//! }
//! client.handle_bytes(now, &connection.poll_transmit().unwrap());
//! connection.handle_bytes(now, &client.poll_transmit().unwrap());
//!
//! let Some(Event::Puback(ack)) = connection.poll_event() else { panic!() };
//! assert_eq!(session.handle_puback(ack.packet_id), Ok(42));
//! let silent = now + Duration::from_secs(90);
//! assert_eq!(connection.poll_timeout(), Some((silent, "keep_alive")));
//! ```
//!
//! # What a session promises
//!
//! As long as the caller persists the session state, a session never loses a QoS 1 message and
//! never delivers a QoS 2 message twice. The caller must persist a client's message before sending
//! the PUBACK or PUBREC. For a QoS 2 message, the caller must persist the packet id together with
//! the message.
//!
//! A session never sends a message twice on the same connection. A session has no retry timer,
//! because MQTT 5.0 §4.4 allows resending only after a reconnect. After a reconnect, the session
//! sends the unacknowledged messages again, in order and with the DUP flag.
//!
//! # Limits
//!
//! The fixed limits are [`MAX_CONNECT_BYTES`], [`MAX_CONTROL_BYTES`], [`MAX_PROPERTY_BYTES`],
//! [`MAX_TOPIC_BYTES`], [`MAX_NAME_LEVELS`], [`MAX_FILTER_LEVELS`], [`MAX_WILDCARDS`] and
//! [`LOOKUP_BUDGET`]. The configurable limits are fields of [`ConnectionConfig`] and
//! [`SessionLimits`]. When input exceeds a limit, the violation is counted in the metrics. The
//! metric label comes from [`CloseCause::name`], [`PacketError::name`] or [`TopicError::name`].
//!
//! This crate rejects enhanced authentication with reason code 0x8C. The codec library rejects a
//! password without a user name. What the comments say about MQTT 3.1.1 also holds for 3.1.

mod acl;
mod alias;
mod arena;
mod client;
mod connection;
mod connection_event;
mod decoder;
mod error;
mod filters;
mod index;
mod packet;
mod reason;
mod routes;
mod session;
mod topic;
mod wire;

pub use acl::{Coverage, coverage, covers};
pub use client::{Client, ClientClosed, ClientConfig, ClientError, ClientEvent};
pub use connection::Connection;
pub use connection_event::*;
pub use decoder::{Decoder, MAX_CONNECT_BYTES, MAX_CONTROL_BYTES, MAX_PROPERTY_BYTES};
pub use error::{EncodeError, PacketError, SessionError};
pub use index::{LOOKUP_BUDGET, Lookup, TopicIndex};
pub use packet::*;
pub use reason::ReasonCode;
pub use routes::{NodeSet, NodeSlot, RouteTable};
pub use session::*;
pub use topic::*;
pub use wire::encode::encode;

#[cfg(test)]
mod tests;
