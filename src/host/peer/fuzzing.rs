//! Exposes the decoders that a node applies to peer traffic, so that tests can feed them hostile
//! input. Only tests use this module.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt as _;
use openraft_rt::AsyncRuntime;
use zeroize::Zeroizing;

use super::noise::{self, Credentials, KeyPair};
use crate::env::net::{Reader, Writer};
use crate::peer::cookie_key::CookieKey;
use crate::peer::message::{
    Frame, Hello, HelloResponse, Notification, Request, Response, decode, encode,
};

/// Selects the message type that [`read`] decodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// A complete message, including its kind and request number.
    Frame,
    /// The `Hello` message in which a connecting node introduces itself.
    Hello,
    /// The response to a connecting node's `Hello` message.
    Greeting,
    /// A request. If the request is a Raft RPC, it is also converted into openraft's types after
    /// decoding.
    Request,
    /// A response to a request.
    Response,
    /// A one-way message.
    Notification,
}

/// Decodes the bytes exactly as a node would, and then re-encodes the result.
///
/// * Returns `None` if a node would reject the bytes.
pub fn read<R: AsyncRuntime>(part: Part, bytes: &[u8]) -> Option<Bytes> {
    match part {
        Part::Frame => Frame::decode(&Bytes::copy_from_slice(bytes)).map(|frame| frame.encode()),
        Part::Hello => {
            let hello = decode::<Hello>(bytes).filter(Hello::is_valid)?;
            let _ = hello.version_mismatch(&hello);
            Some(encode(&hello))
        }
        Part::Greeting => decode::<HelloResponse>(bytes).map(|greeting| encode(&greeting)),
        Part::Request => {
            let request = decode::<Request>(bytes)?;
            let written = encode(&request);
            build::<R>(request);
            Some(written)
        }
        Part::Response => decode::<Response>(bytes).map(|response| encode(&response)),
        Part::Notification => decode::<Notification>(bytes).map(|message| encode(&message)),
    }
}

/// Converts a request into openraft's types, as a node does before it passes the request to Raft.
fn build<R: AsyncRuntime>(request: Request) {
    match request {
        Request::Append(form) => drop(form.build::<R>()),
        Request::Vote(form) | Request::PreVote(form) => drop(form.build::<R>()),
        Request::Transfer(form) => drop(form.build::<R>()),
        Request::SnapshotBegin(opening) => drop(opening.meta()),
        Request::Ping
        | Request::SnapshotChunk { .. }
        | Request::SnapshotEnd { .. }
        | Request::Forward(_)
        | Request::ReadIndex
        | Request::Admit { .. }
        | Request::Events { .. }
        | Request::Invite { .. }
        | Request::MayJoin
        | Request::Merge { .. }
        | Request::Lags
        | Request::Member(_)
        | Request::Cookie(_)
        | Request::LogSummary => {}
    }
}

/// Feeds bytes in chunks to the responder's side of a handshake, and then closes the connection.
///
/// * Returns the bytes that the responder sent back, and whether the handshake succeeded.
pub fn feed_handshake(said: &[u8], chunk: usize) -> (Vec<u8>, bool) {
    let chunks = said.chunks(chunk.max(1)).map(<[u8]>::to_vec).collect();
    let written = Arc::new(Mutex::new(Vec::new()));
    let identity = KeyPair::new(Zeroizing::new([5; 32]));
    let cookie = CookieKey::new([6; 32]);
    let credentials = Credentials { identity: &identity, cookie, other: None, seed: [7; 32] };
    let mut writer = RecordingWriter(Arc::clone(&written));
    let channel = noise::respond(ScriptedReader(chunks), &mut writer, &credentials).now_or_never();
    let let_in = channel.expect("nothing here waits").is_ok();
    let response = core::mem::take(&mut *written.lock().unwrap_or_else(PoisonError::into_inner));
    (response, let_in)
}

struct ScriptedReader(VecDeque<Vec<u8>>);

impl Reader for ScriptedReader {
    async fn read(&mut self, buffer: &mut BytesMut, limit: usize) -> io::Result<usize> {
        let Some(mut chunk) = self.0.pop_front() else { return Ok(0) };
        if chunk.len() > limit {
            self.0.push_front(chunk.split_off(limit));
        }
        buffer.extend_from_slice(&chunk);
        Ok(chunk.len())
    }
}

struct RecordingWriter(Arc<Mutex<Vec<u8>>>);

impl Writer for RecordingWriter {
    async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend_from_slice(bytes);
        Ok(())
    }

    async fn shutdown(&mut self) -> io::Result<()> {
        Ok(())
    }
}
