//! Tests the codec, the connection, the session and the client through the public API.

mod client;
mod codec;
mod connection;
mod hostile;
mod session;
mod strategies;
mod versions;
