//! All integration tests are compiled into this one binary. Each module of this binary tests one
//! subject.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::wildcard_enum_match_arm,
    reason = "a test fails loudly, and waits for one thing among others"
)]

mod access;
mod bridge;
mod busy;
mod cases;
mod clients;
mod cluster;
mod commands;
mod demo;
mod deploy;
mod doctor;
mod fuzz_replay;
mod gateway;
mod guides;
mod hostile;
mod import;
mod kill;
mod manual;
mod mqtt_limits;
mod operator;
mod page;
mod person;
mod receive_windows;
mod recovery;
mod released;
mod signals;
mod start;
mod stock;
mod story;
mod terminal;
mod tidy;
mod tls;
mod unit_file;
mod virtual_address;
