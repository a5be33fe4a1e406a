//! The loop that owns [`node::Node`], and the tasks that feed it.
//!
//! * `driver`: passes inputs to the node and executes its effects.
//! * `scheduler`: chooses the input that the loop handles next.
//! * `message`: the messages between the loop and the node's other tasks.
//! * `handle`: a node's settings, and the handle through which a program calls it.
//! * `api_queue`: the queue of API calls.
//! * `sockets`: binds the node's sockets, and receives the datagrams of gateways.
//! * `datagram_queue`: the datagrams that wait for the loop, and their order under overload.
//! * `deferred`: the datagrams that wait for the end of an overload.
//! * `gateway_streams`: the bytes of Basics Stations and MQTT forwarders that wait for the loop.
//! * `pacer`: limits the share of the loop's time that new frames get.
//! * `mqtt_streams`: the reader and writer tasks of MQTT connections.
//! * `mqtt_inputs`: the bytes of MQTT clients that wait for the loop.
//! * `load`: measures how busy the loop is.
//! * [`metrics`]: metrics for the Raft log, the disk and the loop.

pub(crate) mod api_queue;
pub(crate) mod datagram_queue;
pub(crate) mod driver;
pub(crate) mod gateway_streams;
pub(crate) mod handle;
pub(crate) mod load;
pub(crate) mod message;
pub mod metrics;
pub(crate) mod mqtt_inputs;
pub(crate) mod mqtt_streams;
pub(crate) mod pacer;
pub(crate) mod scheduler;
pub(crate) mod sockets;
