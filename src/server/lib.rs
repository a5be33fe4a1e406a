//! Runs Tern on a real machine. This crate contains the HTTP server, the configuration and the
//! command line. The crate uses real sockets, files and clocks through tokio.

// First, because its macros hold only for the modules below it.
#[macro_use]
mod terminal;

pub mod backup;
mod cli;
pub mod config;
pub mod cookies;
pub mod data;
pub mod demo;
pub mod discovery;
pub mod disk;
mod doctor;
pub mod doors;
pub mod field;
pub mod frame;
pub mod handle;
pub mod http;
pub mod life;
#[cfg(test)]
mod manual;
mod ports;
pub mod run;
mod seen;
mod settings;
mod trust;
pub mod udp;
mod waiting;
pub mod world;

pub use cli::import::file as device_file;
pub use cli::main;
