//! Tests the codec and the listener of Semtech's UDP protocol.

mod codec;
mod downlink;
mod server;
