//! Exposes the decoders that a node applies to peer traffic, so that tests can feed them hostile
//! input. Only tests use this module.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use clock::{Instant, Now, WallTime};
use eventual_store::{
    Effect, EventualStore, KeepAll, Key, Layout, MemoryStorage, Query, Span, Subject,
};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use history::tables;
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
pub fn read(part: Part, bytes: &[u8]) -> Option<Bytes> {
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
            build(request);
            Some(written)
        }
        Part::Response => decode::<Response>(bytes).map(|response| encode(&response)),
        Part::Notification => {
            let message = decode::<Notification>(bytes)?;
            if let Notification::History(bytes) = &message {
                let mut store = history_member(1);
                store.handle_message(HISTORY_NOW, 2, bytes).ok();
                sent_by(&mut store);
            }
            Some(encode(&message))
        }
    }
}

const HISTORY_NOW: Now = Now { instant: Instant::ZERO, wall: WallTime::UNIX_EPOCH };

/// Returns one of two members of a history. Each has a note of its own.
fn history_member(member: u64) -> EventualStore {
    let members = [1, 2].map(|id| (id, eventual_store::Member::default())).into();
    let layout = Layout { epoch: 1, factor: 2, members };
    let tables = tables::all(&tables::Settings { partitions: 1, ..tables::Settings::default() });
    let config = eventual_store::Config { member, incarnation: member << 8, tables, layout };
    let file = Box::new(MemoryStorage::default());
    let mut store = EventualStore::open(HISTORY_NOW, config, file, Box::new(KeepAll))
        .expect("an empty storage in memory opens");
    let key = Key { time: 0, subject: Subject(member, 0), detail: 0 };
    store.write(HISTORY_NOW, 0, (tables::NOTES, key), Some("note".into())).expect("it has room");
    sent_by(&mut store);
    store.handle_link(HISTORY_NOW, 3 - member, true);
    store
}

/// Lets a store do what is due, and returns its messages.
fn sent_by(store: &mut EventualStore) -> Vec<Bytes> {
    let mut sent = Vec::new();
    store.handle_timeout(HISTORY_NOW);
    while let Some(effect) = store.poll_effect() {
        match effect {
            Effect::Send { bytes, .. } => sent.push(bytes),
            Effect::Sync => store.handle_synced(HISTORY_NOW),
            Effect::Damaged(error) => panic!("a message has stopped the store: {error}"),
            Effect::Written(..) | Effect::Read(..) => {}
        }
    }
    sent
}

/// Returns the one-way messages that a member of a history gets while two members compare their
/// rows, and each reads and writes.
pub fn history_messages() -> Vec<Bytes> {
    let (mut members, mut all) = ([history_member(1), history_member(2)], Vec::new());
    for store in &mut members {
        let (table, span) = (tables::NOTES, Span::ALL);
        let query =
            Query { table, subject: None, span, newest_first: true, limit: 9, filter: vec![] };
        store.read(HISTORY_NOW, 1, query).expect("the query is valid");
        store.write(HISTORY_NOW, 2, (table, span.from), None).expect("it has room");
    }
    let [one, two] = &mut members;
    loop {
        let (to_two, to_one) = (sent_by(one), sent_by(two));
        if to_one.is_empty() && to_two.is_empty() {
            return all;
        }
        for bytes in to_two {
            two.handle_message(HISTORY_NOW, 1, &bytes).expect("its own kind of message");
        }
        for bytes in to_one {
            one.handle_message(HISTORY_NOW, 2, &bytes).expect("its own kind of message");
            all.push(encode(&Notification::History(bytes.into())));
        }
    }
}

/// Converts a request into openraft's types, as a node does before it passes the request to Raft.
fn build(request: Request) {
    match request {
        Request::Append(form) => drop(form.build()),
        Request::Vote(form) | Request::PreVote(form) => drop(form.build()),
        Request::Transfer(form) => drop(form.build()),
        Request::SnapshotBegin(opening) => drop(opening.meta()),
        Request::Ping
        | Request::SnapshotChunk { .. }
        | Request::SnapshotEnd { .. }
        | Request::Forward(_)
        | Request::ReadIndex
        | Request::Admit { .. }
        | Request::AdmitInMemory { .. }
        | Request::Events { .. }
        | Request::SparedEvents { .. }
        | Request::Invite { .. }
        | Request::MayJoin
        | Request::Merge { .. }
        | Request::Lags
        | Request::HistoryLeft { .. }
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
    let channel =
        noise::respond(Box::new(ScriptedReader(chunks)), &mut writer, &credentials).now_or_never();
    let let_in = channel.expect("nothing here waits").is_ok();
    let response = core::mem::take(&mut *written.lock().unwrap_or_else(PoisonError::into_inner));
    (response, let_in)
}

struct ScriptedReader(VecDeque<Vec<u8>>);

impl Reader for ScriptedReader {
    fn poll_read(
        &mut self,
        _: &mut Context<'_>,
        buffer: &mut BytesMut,
        limit: usize,
    ) -> Poll<io::Result<usize>> {
        let Some(mut chunk) = self.0.pop_front() else { return Poll::Ready(Ok(0)) };
        if chunk.len() > limit {
            self.0.push_front(chunk.split_off(limit));
        }
        buffer.extend_from_slice(&chunk);
        Poll::Ready(Ok(chunk.len()))
    }
}

struct RecordingWriter(Arc<Mutex<Vec<u8>>>);

impl Writer for RecordingWriter {
    fn write_all<'a>(&'a mut self, bytes: &'a [u8]) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).extend_from_slice(bytes);
            Ok(())
        })
    }

    fn shutdown(&mut self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move { Ok(()) })
    }
}
