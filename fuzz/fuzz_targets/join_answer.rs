//! Runs the function `bodies::join_answer::run` under libFuzzer.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| bodies::join_answer::run(bytes));
