//! Runs the function `bodies::log_entries::run` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| bodies::log_entries::run(bytes));
