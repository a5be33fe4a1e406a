//! Tests the commands of `tern` against real nodes.

mod cases;
mod confirmation;
mod demo;
mod doctor;
mod escaping;
mod fuota;
mod gateway_import;
mod import;
mod lorawan_server;
