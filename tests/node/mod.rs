//! Tests the life cycle of a node: start, signals, crashes, recovery and released data folders.

mod alerts;
mod guides;
mod history_rows;
mod kill;
mod operations;
mod recovery;
pub(crate) mod released;
mod signals;
mod speed;
mod start;
