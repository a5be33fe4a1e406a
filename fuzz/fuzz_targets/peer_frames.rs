//! The libFuzzer entry point for the `peer_frames` fuzz target, which is implemented in
//! `fuzz/bodies/peer_frames.rs`.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| bodies::peer_frames::run(bytes));
