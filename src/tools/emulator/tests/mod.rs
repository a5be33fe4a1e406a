//! Tests the simulated device and the simulated forwarder, alone and together.

mod app_layer;
mod class_b;
mod device;
mod end_to_end;
mod forwarder;
mod lorawan_1_1;
mod mock_server;
mod multicast;
mod script;
