//! Answers server reflection, with which programs like grpcurl learn the interface. Versions `v1`
//! and `v1alpha` have the same bytes.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::FileDescriptor;
use serde_json::{Value, json};

use crate::POOL;

/// The paths of the method.
pub const PATHS: [&str; 2] = [
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
];

/// Returns the response to one request.
pub fn answer(request: &[u8]) -> Result<Vec<u8>, String> {
    let method = crate::method(PATHS[0]).ok_or("reflection is not described")?;
    let request = crate::decode(&method.input(), request)?;
    let by_name = request["fileByFilename"].as_str().and_then(|name| POOL.get_file_by_name(name));
    let file = by_name.or_else(|| file_of(request["fileContainingSymbol"].as_str()?));
    let mut response = if request["listServices"].is_string() {
        let all: Value = POOL.services().map(|one| json!({"name": one.full_name()})).collect();
        json!({"listServicesResponse": {"service": all}})
    } else if let Some(file) = file {
        let all: Value =
            with_imports(file).iter().map(|it| STANDARD.encode(it.encode_to_vec())).collect();
        json!({"fileDescriptorResponse": {"fileDescriptorProto": all}})
    } else {
        json!({"errorResponse": {"errorCode": 5, "errorMessage": "this server does not have it"}})
    };
    response["originalRequest"] = request;
    crate::encode(&method.output(), &response)
}

fn file_of(symbol: &str) -> Option<FileDescriptor> {
    let of_type = |name: &str| {
        let service = POOL.get_service_by_name(name).map(|it| it.parent_file());
        let message = || POOL.get_message_by_name(name).map(|it| it.parent_file());
        service.or_else(message).or_else(|| POOL.get_enum_by_name(name).map(|it| it.parent_file()))
    };
    of_type(symbol).or_else(|| of_type(symbol.rsplit_once('.')?.0))
}

fn with_imports(file: FileDescriptor) -> Vec<FileDescriptor> {
    let (mut all, mut done) = (vec![file], 0);
    while let Some(next) = all.get(done).cloned() {
        let new: Vec<_> = next.dependencies().filter(|one| !all.contains(one)).collect();
        all.extend(new);
        done += 1;
    }
    all
}
