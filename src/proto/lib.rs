//! ChirpStack's interface in Protocol Buffers: its messages to and from JSON, the REST route of
//! each gRPC method, and the framing of gRPC. The files in `tern/` are compiled at the first use.

pub mod framing;
pub mod methods;
pub mod reflection;

use std::sync::LazyLock;

use prost_reflect::prost::Message as _;
use prost_reflect::{DescriptorPool, DeserializeOptions, DynamicMessage, SerializeOptions};
pub use prost_reflect::{MessageDescriptor, MethodDescriptor};
use protox::file::{ChainFileResolver, File, FileResolver, GoogleFileResolver};
use serde_json::Value;

macro_rules! files {
    ($($name:literal),+) => {
        [$((concat!("tern/", $name, ".proto"), include_str!(concat!("tern/", $name, ".proto")))),+]
    };
}

const FILES: [(&str, &str); 13] = files!(
    "applications",
    "common",
    "devices",
    "events",
    "fuota",
    "gateways",
    "internal",
    "multicast",
    "profiles",
    "radio",
    "reflection",
    "tenants",
    "users"
);

struct Embedded;

impl FileResolver for Embedded {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        let found = FILES.iter().find(|(own, _)| *own == name);
        File::from_source(name, found.ok_or_else(|| protox::Error::file_not_found(name))?.1)
    }
}

static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let mut files = ChainFileResolver::new();
    files.add(Embedded);
    files.add(GoogleFileResolver::new());
    let mut compiler = protox::Compiler::with_file_resolver(files);
    compiler
        .include_imports(true)
        .open_files(FILES.map(|(name, _)| name))
        .expect("a test compiles them");
    compiler.descriptor_pool()
});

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
