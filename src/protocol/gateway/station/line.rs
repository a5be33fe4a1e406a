//! How a station's connection looks to the node: one line for each WebSocket message.
//!
//! A message is a space and its text, a ping or pong an empty line, and a failure of the transport
//! `!` and its cause. The answer to CUPS is not a line, but the HTTP response.

use crate::Failure;

/// One line of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Line<'a> {
    /// A text message, or the [`super::Request`].
    Message(&'a [u8]),
    /// From the node a ping, to the node a pong.
    Pong,
    /// The transport has failed.
    Failed(Failure),
}

impl<'a> Line<'a> {
    /// What a node writes for a ping.
    pub const PING: &'static [u8] = b"\n";

    /// Reads a line, with or without its end.
    pub fn parse(line: &'a [u8]) -> Self {
        match line.strip_suffix(b"\n").unwrap_or(line) {
            [] => Self::Pong,
            b"!trust" => Self::Failed(Failure::Trust),
            b"!name" => Self::Failed(Failure::Name),
            b"!silent" => Self::Failed(Failure::Silent),
            [b'!', why @ ..] => {
                Self::Failed(Failure::Transport(String::from_utf8_lossy(why).into()))
            }
            [_, text @ ..] => Self::Message(text),
        }
    }

    /// Writes a message. In JSON, a line break is white space.
    pub fn encode(text: &str) -> Vec<u8> {
        format!(" {}\n", text.replace('\n', " ")).into()
    }

    /// Writes a failure.
    pub fn encode_failure(failure: &Failure) -> Vec<u8> {
        let words =
            [(Failure::Trust, "trust"), (Failure::Name, "name"), (Failure::Silent, "silent")];
        let word = words.iter().find(|(one, _)| one == failure).map(|(_, word)| (*word).to_owned());
        format!("!{}\n", word.unwrap_or_else(|| failure.to_string().replace('\n', " "))).into()
    }
}
