//! Tests the simulated device and the simulated forwarder, alone and together.

mod device;
mod end_to_end;
mod forwarder;
mod mock_server;
