//! Runs the function `bodies::app_layer::run` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| bodies::app_layer::run(bytes));
