//! Runs the function `bodies::payloads::run` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| bodies::payloads::run(bytes));
