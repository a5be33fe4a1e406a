//! Tests the broker of a real node, mostly with third-party clients.

mod access;
mod bridge;
mod clients;
mod limits;
