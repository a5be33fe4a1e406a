//! Receives frames: verifies and deduplicates them, and proposes them or forwards them to the
//! device's owner. `entrance.rs` is the entry.

mod commit;
mod decoding;
pub(super) mod dedup;
pub(super) mod entrance;
pub(super) mod forward;
pub(super) mod mic_1_1;
pub(super) mod mic_budget;
mod proposal;
pub(super) mod repeats;
mod verdict;
pub(super) mod verify;
