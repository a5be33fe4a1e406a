//! The integration tests of the package `tern`, in one binary. Each module tests one subject.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    reason = "a test fails loudly, and waits for one thing among others"
)]

mod api;
mod cli;
mod cluster;
mod command_line;
mod deploy;
mod fuzz_replay;
mod gateway;
mod hostile;
mod manual;
mod mqtt;
mod node;
mod web;
