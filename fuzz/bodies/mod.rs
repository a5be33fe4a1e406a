//! Contains one function for each fuzz target, which checks one input. The functions work without a
//! fuzzer, so the tests can replay the committed corpus with stable Rust. The functions panic if
//! the tested code behaves wrongly.
//!
//! A new target needs a file in this folder, a line in [`TARGETS`], a file under `fuzz_targets/`
//! with its `[[bin]]` in Cargo.toml, a folder under `corpus/`, and its name in the Makefile's
//! `FUZZ_TARGETS`.

pub mod beacon;
pub mod commands;
pub mod device_file;
pub mod mac_commands;
pub mod mqtt_packet;
pub mod peer_frames;
pub mod peer_messages;
pub mod phy_payload;
pub mod scenario;
pub mod semtech_udp;

/// The name of a fuzz target and its function. The folder with the target's corpus has the same
/// name as the target.
pub type Target = (&'static str, fn(&[u8]));

/// All fuzz targets.
pub const TARGETS: [Target; 10] = [
    ("beacon", beacon::run),
    ("commands", commands::run),
    ("device_file", device_file::run),
    ("mac_commands", mac_commands::run),
    ("mqtt_packet", mqtt_packet::run),
    ("peer_frames", peer_frames::run),
    ("peer_messages", peer_messages::run),
    ("phy_payload", phy_payload::run),
    ("scenario", scenario::run),
    ("semtech_udp", semtech_udp::run),
];

/// Returns the corpus files whose content is defined in `fuzz/bodies`. Each item consists of the
/// fuzz target, the file name and the content.
pub fn told_files() -> impl Iterator<Item = (&'static str, String, Vec<u8>)> {
    let stories = commands::stories::files().map(|(name, bytes)| ("commands", name, bytes));
    let devices = device_file::files().map(|(name, bytes)| ("device_file", name, bytes));
    let frames = peer_frames::files().map(|(name, bytes)| ("peer_frames", name, bytes));
    let messages = peer_messages::files().map(|(name, bytes)| ("peer_messages", name, bytes));
    let scenarios = scenario::files().map(|(name, bytes)| ("scenario", name, bytes));
    stories.chain(devices).chain(frames).chain(messages).chain(scenarios)
}
