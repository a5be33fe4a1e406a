//! The JSON that applications exchange with the server: events out, downlink commands in. The forms
//! are those of ChirpStack's `integration.proto`, whether MQTT or the API carries them.

pub mod backend_post;
pub mod command_down;
pub mod delivery;
pub mod event_json;
pub mod home_assistant;
pub mod http_request;
pub mod influxdb;
pub mod join_server;
mod line_protocol;
pub mod payload_codec;
pub mod redirect;
pub mod roaming;
pub mod target;
pub mod test_event;
mod thingsboard;
pub mod topic;
pub mod url;
