//! Runs the function `bodies::beacon::run` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| bodies::beacon::run(bytes));
