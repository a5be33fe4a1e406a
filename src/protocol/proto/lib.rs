//! ChirpStack's interface in Protocol Buffers: its messages to and from JSON, the REST route of
//! each gRPC method, and the framing of gRPC. `descriptors.bin` is the compiled form of the files
//! in `tern/`, and a test keeps it so.

pub mod framing;
pub mod methods;
pub mod reflection;

use std::sync::LazyLock;

use prost_reflect::prost::Message as _;
use prost_reflect::{DescriptorPool, DeserializeOptions, DynamicMessage, SerializeOptions};
pub use prost_reflect::{MessageDescriptor, MethodDescriptor};
use serde_json::Value;

const DESCRIPTORS: &[u8] = include_bytes!("descriptors.bin");

static POOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(DESCRIPTORS).expect("a test has written them"));

/// Finds a method by its path, like `/api.DeviceService/Get`.
pub fn method(path: &str) -> Option<MethodDescriptor> {
    let (service, name) = path.strip_prefix('/')?.split_once('/')?;
    POOL.get_service_by_name(service)?.methods().find(|one| one.name() == name)
}

/// Reads a message. The JSON has the default values too, because `LORAWAN_1_0_0` is one.
pub fn decode(message: &MessageDescriptor, bytes: &[u8]) -> Result<Value, String> {
    let read = DynamicMessage::decode(message.clone(), bytes).map_err(|it| it.to_string())?;
    let options = SerializeOptions::new().skip_default_fields(false);
    read.serialize_with_options(serde_json::value::Serializer, &options)
        .map_err(|it| it.to_string())
}

/// Writes a message. Fields that it does not have are left out.
pub fn encode(message: &MessageDescriptor, json: &Value) -> Result<Vec<u8>, String> {
    let options = DeserializeOptions::new().deny_unknown_fields(false);
    let read = DynamicMessage::deserialize_with_options(message.clone(), json, &options);
    read.map(|it| it.encode_to_vec()).map_err(|it| it.to_string())
}

/// Returns the message of a kind of event, like `up`.
pub fn event(kind: &str) -> Option<MessageDescriptor> {
    let names = [
        ("up", "Uplink"),
        ("join", "Join"),
        ("ack", "Ack"),
        ("txack", "TxAck"),
        ("log", "Log"),
        ("status", "Status"),
    ];
    let (_, name) = names.into_iter().find(|(own, _)| *own == kind)?;
    POOL.get_message_by_name(&format!("integration.{name}Event"))
}

/// Returns the number of an enum's value, like that of `ERROR` in `integration.LogLevel`.
pub fn enum_number(of: &str, name: &str) -> Option<i32> {
    Some(POOL.get_enum_by_name(of)?.get_value_by_name(name)?.number())
}

#[cfg(test)]
mod tests;
