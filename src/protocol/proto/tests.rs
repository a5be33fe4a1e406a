//! Compares our files with their compiled form, and with those of the crate `chirpstack_api`.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use prost_reflect::{FieldDescriptor, Kind};
use serde_json::json;

use super::*;

#[test]
fn the_descriptors_are_those_of_the_files() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let entries = folder.join("tern").read_dir().unwrap();
    let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    let mut compiler = protox::Compiler::new([folder]).unwrap();
    let made =
        compiler.include_imports(true).open_files(files).unwrap().encode_file_descriptor_set();
    let path = folder.join("descriptors.bin");
    let is_current = || std::fs::read(&path).unwrap() == made;
    // Cargo would rebuild most crates after any write.
    if std::env::var_os("TERN_BLESS").is_some() && !is_current() {
        std::fs::write(&path, &made).unwrap();
    }
    assert!(is_current(), "descriptors.bin is old: `make bless` writes it anew");
}

fn theirs() -> DescriptorPool {
    let metadata = Command::new(env!("CARGO"))
        .args(["metadata", "--locked", "--offline", "--format-version=1"])
        .output();
    let metadata: Value =
        serde_json::from_slice(&metadata.unwrap().stdout).expect("`cargo fetch` has run");
    let packages = metadata["packages"].as_array().unwrap();
    let package = packages.iter().find(|one| one["name"] == "chirpstack_api").unwrap();
    let folder = Path::new(package["manifest_path"].as_str().unwrap()).with_file_name("proto");
    let mut compiler =
        protox::Compiler::new([folder.join("chirpstack"), folder.join("google")]).unwrap();
    let files = folder.join("chirpstack/api").read_dir().unwrap().map(|it| it.unwrap().path());
    compiler.open_files(files).unwrap().open_file("integration/integration.proto").unwrap();
    compiler.descriptor_pool()
}

fn fields(message: &MessageDescriptor) -> BTreeMap<u32, String> {
    let line = |field: FieldDescriptor| {
        let kind = if let Kind::Enum(of) = field.kind() {
            format!(
                "{:?}",
                of.values()
                    .map(|it| (it.number(), it.name().to_owned()))
                    .collect::<BTreeMap<_, _>>()
            )
        } else {
            format!("{:?}", field.kind())
        };
        (
            field.number(),
            format!("{} {kind} {} {}", field.name(), field.is_list(), field.supports_presence()),
        )
    };
    message.fields().map(line).collect()
}

#[test]
fn names_numbers_and_routes_are_those_of_chirpstack_and_the_manual_counts_them() {
    let theirs = theirs();
    for ours in POOL.all_messages().filter(|one| !one.package_name().contains('.')) {
        let other = theirs.get_message_by_name(ours.full_name()).unwrap();
        assert_eq!(fields(&ours), fields(&other), "{}", ours.full_name());
    }
    let http = theirs.get_extension_by_name("google.api.http").unwrap();
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/guides/grpc.md");
    let manual = std::fs::read_to_string(path).unwrap();
    let mut total = (0, 0);
    for service in theirs.services() {
        let mut served = 0;
        for other in service.methods() {
            let name = format!("{}/{}", service.name(), other.name());
            let binding = methods::bindings().find(|one| one.name == name);
            if binding.is_none() && !methods::STREAMS.contains(&name.as_str()) {
                assert!(methods::reason(&name).is_some(), "{name} needs a reason");
                continue;
            }
            served += 1;
            let types = |it: &MethodDescriptor| {
                format!(
                    "{} {} {}",
                    it.input().full_name(),
                    it.output().full_name(),
                    it.is_server_streaming()
                )
            };
            assert_eq!(types(&method(&format!("/api.{name}")).unwrap()), types(&other));
            if let (Some(binding), true) = (binding, other.options().has_extension(&http)) {
                let rule = other.options().get_extension(&http).as_message().cloned().unwrap();
                assert_eq!(json!(rule)[binding.verb.to_lowercase()], binding.template);
            }
        }
        let row = format!("| `{}` | {served} of {} |", service.name(), service.methods().len());
        assert!(manual.contains(&row), "docs/guides/grpc.md needs {row}");
        total = (total.0 + served, total.1 + service.methods().len());
    }
    assert!(manual.contains(&format!("{} of the {} methods", total.0, total.1)), "{total:?}");
}

#[test]
fn a_message_is_taken_only_when_it_is_whole_and_small_enough() {
    let mut buffer = [framing::frame(b"abc"), framing::frame(b"defg")].concat();
    buffer.pop();
    assert_eq!(framing::take_message(&mut buffer, 3), Ok(Some(b"abc".to_vec())));
    assert_eq!(framing::take_message(&mut buffer, 4), Ok(None));
    assert_eq!(framing::take_message(&mut buffer, 3), Err(framing::FrameError::TooLarge(3)));
}

#[test]
fn a_message_in_gzip_is_unpacked_up_to_the_limit() {
    let mut zipped = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut zipped, &[7; 1_000]).unwrap();
    let mut buffer = framing::frame(&zipped.finish().unwrap());
    buffer[0] = 1;
    assert_eq!(framing::take_message(&mut buffer, 999), Err(framing::FrameError::TooLarge(999)));
    assert_eq!(framing::take_message(&mut buffer, 1_000), Ok(Some(vec![7; 1_000])));
}
