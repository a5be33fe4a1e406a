//! Receives frames: verifies and deduplicates them, and proposes them or forwards them to the
//! device's owner. `uplink.rs` is the entry.

mod decoding;
pub(super) mod dedup;
mod delayed;
pub(super) mod forward;
pub(super) mod mic_1_1;
pub(super) mod mic_budget;
pub(super) mod repeats;
mod uplink;
pub(super) mod verify;
