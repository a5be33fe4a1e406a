//! Runs the connections of MQTT clients and Basics Stations. Each has a reader and a writer task.
//! The reader task passes incoming bytes to the node's event loop, and the event loop passes
//! outgoing bytes to the writer task. A reader passes on its next read only when the event loop has
//! handled the last one, so a fast client cannot fill the queue that gateways use, too.
//!
//! [`node::Node`] limits the number of outgoing bytes that can be queued for each client. To track
//! a client's backlog, [`node::Node`] counts the bytes that it queues, and the writer task reports
//! the bytes that the socket has accepted. The writer task sends all queued bytes in a single call.
//! When the connection limit is reached, new MQTT connections are closed immediately.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::task::Poll;

use broker::{Origin, StreamId};
use bytes::BytesMut;
use clock::Duration;
use node::Input;
use planted_bugs::Bug;

use crate::env::mailbox::{Inbox, mailbox};
use crate::env::net::{Listener, Reader, Stream, Writer};
use crate::env::runtime::{
    AsyncRuntime as _, MpscSender, Runtime, Select2, Tx, WatchReceiver, WatchRx, WatchSender,
    WatchTx, detach, once, watched,
};
use crate::env::world::World;
use crate::event_loop::message::{Event, Outgoing, StreamControl};

/// Maximum number of bytes to read from a connection at a time.
const READ_MAX: usize = 16 * 1024;
/// The same for a gateway. A busy loop takes ten reads a second, and a crash loses what is in TCP.
const GATEWAY_READ_MAX: usize = 256 * 1024;
/// A read that has waited so long for the loop takes along what has come in the meantime. That
/// would otherwise wait for one more of the loop's long turns.
const READ_ON_AFTER: Duration = Duration::from_millis(10);
/// Timeout for flushing the remaining bytes to a client when the node closes the connection.
const CLOSE_GRACE: Duration = Duration::from_secs(1);
/// Delay after a failed `accept` call. The most likely cause of the failure is too many open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The state that is shared by all of a node's MQTT connections.
pub(crate) struct Connections {
    world: Arc<dyn World>,
    events: Tx<Event>,
    next: AtomicU64,
    open: AtomicUsize,
    limit: usize,
}

impl Connections {
    /// * `first`: the id of the first connection.
    pub(crate) fn new(
        world: Arc<dyn World>,
        events: Tx<Event>,
        first: StreamId,
        limit: usize,
    ) -> Arc<Self> {
        let (next, open) = (AtomicU64::new(first.0), AtomicUsize::new(0));
        Arc::new(Self { world, events, next, open, limit })
    }

    /// Accepts MQTT connections until the node stops.
    ///
    /// * `listener`: index of the listening socket.
    pub(crate) async fn serve(self: Arc<Self>, listener: u8, mut socket: Box<dyn Listener>) {
        loop {
            let Ok((stream, peer)) = socket.accept().await else {
                Runtime::sleep(ACCEPT_PAUSE).await;
                continue;
            };
            if self.open.load(Ordering::Relaxed) >= self.limit {
                if self.events.send(Event::ConnectionRefused { peer }).await.is_err() {
                    return;
                }
                continue;
            }
            if self.open_stream(listener, stream, peer).await.is_err() {
                return;
            }
        }
    }

    async fn open_stream(
        self: &Arc<Self>,
        listener: u8,
        stream: Box<dyn Stream>,
        peer: SocketAddr,
    ) -> Result<(), ()> {
        let id = StreamId(self.next.fetch_add(1, Ordering::Relaxed));
        self.open.fetch_add(1, Ordering::Relaxed);
        let origin = Origin { listener, peer, certified: stream.certified_name() };
        let (reader, writer) = stream.split();
        let (outbox, inbox) = mailbox();
        let (pause, paused) = watched::<bool>(false);
        let is_gateway = Arc::default();
        let control = StreamControl { outbox, pause, is_gateway: Arc::clone(&is_gateway) };
        let event = Event::StreamOpened { stream: id, origin, control };
        self.events.send(event).await.map_err(|_| ())?;
        let (finished, ended) = watched::<bool>(false);
        detach(Arc::clone(self).read(id, reader, ended, paused, is_gateway));
        detach(Arc::clone(self).write(id, writer, inbox, finished));
        Ok(())
    }

    async fn read(
        self: Arc<Self>,
        stream: StreamId,
        mut reader: Box<dyn Reader>,
        mut ended: WatchRx<bool>,
        mut paused: WatchRx<bool>,
        is_gateway: Arc<AtomicBool>,
    ) {
        let mut buffer = BytesMut::new();
        let mut handled = None;
        let mut since = self.world.now().instant;
        let mut has_ended = false;
        while !has_ended {
            while *paused.borrow_and_update() {
                let changed = Runtime::select2(ended.changed(), paused.changed()).await;
                let Select2::Second(Ok(())) = changed else { break };
            }
            let limit =
                if is_gateway.load(Ordering::Relaxed) { GATEWAY_READ_MAX } else { READ_MAX };
            let mut was_awaited = false;
            let read = poll_fn(|context| {
                let polled = reader.poll_read(context, &mut buffer, limit);
                was_awaited |= polled.is_pending();
                polled
            });
            let Select2::Second(Ok(1..)) = Runtime::select2(ended.changed(), read).await else {
                break;
            };
            let read_at = self.world.now().instant;
            if was_awaited {
                since = read_at;
            }
            let (guard, next) = once::<()>();
            if let Some(last) = handled.replace(next) {
                let _ = last.await;
            }
            let room = limit - buffer.len();
            if room > 0 && self.world.now().instant.since(read_at) >= READ_ON_AFTER {
                let more =
                    poll_fn(|context| Poll::Ready(reader.poll_read(context, &mut buffer, room)));
                has_ended = matches!(more.await, Poll::Ready(Ok(0) | Err(_)));
            }
            let bytes = core::mem::take(&mut buffer).freeze();
            if self.events.send(Event::StreamRead { stream, bytes, since, guard }).await.is_err() {
                break;
            }
        }
        if let Some(last) = handled {
            let _ = last.await;
        }
        self.open.fetch_sub(1, Ordering::Relaxed);
        // When the event loop receives `StreamClosed`, it drops its channel to the writer task. The
        // writer task then exits.
        let _ = self.events.send(Event::Stream(Input::StreamClosed { stream })).await;
    }

    async fn write(
        self: Arc<Self>,
        stream: StreamId,
        mut writer: Box<dyn Writer>,
        mut inbox: Inbox<Outgoing>,
        finished: WatchTx<bool>,
    ) {
        let mut waiting = Waiting::default();
        while !waiting.closing && !waiting.shuts_down {
            let Some(items) = inbox.take().await else { break };
            waiting.extend(items);
            // After a failed write, the reader still takes what has arrived before.
            if !self.send_waiting(stream, &mut *writer, &mut inbox, &mut waiting).await {
                waiting.shuts_down = true;
            }
        }
        let _ = Runtime::timeout(CLOSE_GRACE, writer.shutdown()).await;
        while waiting.shuts_down && !waiting.closing {
            let Some(items) = inbox.take().await else { break };
            waiting.closing = items.iter().any(|item| matches!(item, Outgoing::Close));
        }
        let _ = finished.send(true);
        if planted_bugs::planted(Bug::ConnectionLeak) {
            std::future::pending::<()>().await;
        }
    }

    /// Sends all queued bytes, no matter how slowly the client reads them. When the node wants to
    /// close the connection, the client has at most [`CLOSE_GRACE`] to receive the remaining bytes.
    /// Returns false if the connection has failed.
    async fn send_waiting(
        &self,
        stream: StreamId,
        writer: &mut dyn Writer,
        inbox: &mut Inbox<Outgoing>,
        waiting: &mut Waiting,
    ) -> bool {
        while !waiting.bytes.is_empty() {
            let together = core::mem::take(&mut waiting.bytes);
            let mut writing = pin!(writer.write_all(&together));
            let written = loop {
                if waiting.closing {
                    break Runtime::timeout(CLOSE_GRACE, writing.as_mut()).await.is_ok_and(ok);
                }
                match Runtime::select2(writing.as_mut(), inbox.take()).await {
                    Select2::First(result) => break ok(result),
                    Select2::Second(Some(items)) => waiting.extend(items),
                    Select2::Second(None) => waiting.closing = true,
                }
            };
            let bytes = together.len();
            let drained = Event::Stream(Input::StreamDrained { stream, bytes });
            if !written || self.events.send(drained).await.is_err() {
                return false;
            }
        }
        true
    }
}

fn ok(result: std::io::Result<()>) -> bool {
    result.is_ok()
}

/// The pending work of a connection's writer task: bytes to send, and possibly a request to close
/// the connection afterwards.
#[derive(Default)]
struct Waiting {
    bytes: BytesMut,
    closing: bool,
    shuts_down: bool,
}

impl Waiting {
    fn extend(&mut self, items: Vec<Outgoing>) {
        for item in items {
            match item {
                Outgoing::Bytes(bytes) if self.bytes.is_empty() => self.bytes = bytes.into(),
                Outgoing::Bytes(bytes) => self.bytes.extend_from_slice(&bytes),
                Outgoing::Close => self.closing = true,
                Outgoing::Shutdown => self.shuts_down = true,
            }
        }
    }
}
