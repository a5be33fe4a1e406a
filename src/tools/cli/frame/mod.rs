//! Implements two commands. `tern frame decode` prints a frame's fields in human-readable form.
//! `tern frame check` compares Tern's frame codec with the results of other decoders, which it
//! reads from a file. Only `command` has side effects: it prints the results of the other modules.

mod check;
pub(crate) mod command;
mod decode;
mod explain;
mod keys;
mod mac_json;
mod vector_json;

#[cfg(test)]
mod decode_tests;

pub use check::{CheckError, Difference, Report, check_file, check_line};
pub use decode::{DecodeContext, decode};
pub use explain::{Row, render};
pub use keys::{FrameKeys, ParseKeysError};
