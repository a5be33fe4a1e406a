//! Runs the function `bodies::roaming_message::run` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| bodies::roaming_message::run(bytes));
