//! Connects a node with the addresses that discovery finds.
//!
//! * `board`: the notes that the node and its source of addresses exchange.
//! * `calls`: links to the addresses.

mod board;
pub(crate) mod calls;

pub(crate) use board::Subject;
pub use board::{Board, Notice};
