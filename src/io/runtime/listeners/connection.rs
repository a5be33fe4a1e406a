//! Presents a TCP connection as a byte stream, whether the connection is plain or uses TLS or
//! WebSocket.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt as _, StreamExt as _};
use gateway::Failure;
use gateway::station::Line;
use host::env::net::{Reader, Stream, Writer};
use tls::PeerTls;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadHalf, WriteHalf};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio_rustls::TlsStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::{Error, Message};

use crate::partition::Link;

/// A TCP or TLS stream.
pub(super) trait Io: AsyncRead + AsyncWrite + Send + Unpin + core::fmt::Debug {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + core::fmt::Debug> Io for T {}

type Socket = WebSocketStream<Box<dyn Io>>;

/// A connection, or its read or write half, tagged with the topmost protocol in use: plain TCP, TLS
/// or WebSocket.
#[derive(Debug)]
pub(super) enum Layers<P, T, W> {
    Plain(P),
    Tls(T),
    WebSocket(W),
}

/// An open TCP connection.
#[derive(Debug)]
pub struct TcpConnection {
    pub(super) layers: Layers<TcpStream, Box<dyn Io>, Box<Socket>>,
    pub(super) certified: Option<String>,
    /// Only in a connection with a peer that uses TLS.
    pub(super) peer_certificate: Option<Vec<u8>>,
    /// Only in a connection to a peer, and only if a partition can be simulated.
    pub(super) link: Option<Box<Link>>,
    /// The first line, if it is the connection of a station. Its messages are lines, too.
    pub(super) first_line: Option<Bytes>,
}

impl TcpConnection {
    pub(crate) const fn plain(stream: TcpStream) -> Self {
        Self {
            layers: Layers::Plain(stream),
            certified: None,
            peer_certificate: None,
            link: None,
            first_line: None,
        }
    }

    pub(super) const fn of_station(
        layers: Layers<TcpStream, Box<dyn Io>, Box<Socket>>,
        first_line: Bytes,
    ) -> Self {
        Self {
            layers,
            certified: None,
            peer_certificate: None,
            link: None,
            first_line: Some(first_line),
        }
    }

    fn of_peer(stream: TlsStream<TcpStream>) -> Self {
        let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let peer_certificate = shown.map(|certificate| certificate.to_vec());
        let stream: Box<dyn Io> = Box::new(stream);
        Self {
            layers: Layers::Tls(stream),
            certified: None,
            peer_certificate,
            link: None,
            first_line: None,
        }
    }

    /// Adds TLS to a connection from a peer, if the peer begins with it.
    pub(crate) async fn accept_tls(self, certificates: &PeerTls) -> io::Result<Self> {
        let Layers::Plain(stream) = self.layers else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        if !tls::begins_with_tls(&stream).await? {
            return Ok(Self::plain(stream));
        }
        Box::pin(certificates.accept(stream)).await.map(Self::of_peer)
    }

    /// Adds TLS to a connection to a peer. Returns `None` if the peer hangs up.
    pub(crate) async fn connect_tls(self, certificates: &PeerTls) -> io::Result<Option<Self>> {
        let Self { layers: Layers::Plain(stream), link, .. } = self else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        let stream = Box::pin(certificates.connect(stream)).await?;
        Ok(stream.map(|stream| Self::of_peer(stream).over(link)))
    }

    pub(crate) fn over(self, link: Option<Box<Link>>) -> Self {
        Self { link, ..self }
    }
}

impl Stream for TcpConnection {
    fn split(self: Box<Self>) -> (Box<dyn Reader>, Box<dyn Writer>) {
        let has_lines = self.first_line.is_some();
        let (reader, writer) = match self.layers {
            Layers::Plain(stream) => {
                let (reader, writer) = stream.into_split();
                (Layers::Plain(reader), Layers::Plain(writer))
            }
            Layers::Tls(stream) => {
                let (reader, writer) = tokio::io::split(stream);
                (Layers::Tls(reader), Layers::Tls(writer))
            }
            Layers::WebSocket(socket) => {
                let (writer, messages) = (*socket).split();
                let reader = Box::new(Messages { messages, rest: Bytes::new(), has_lines });
                (Layers::WebSocket(reader), Layers::WebSocket(Box::new(writer)))
            }
        };
        let first_line = self.first_line.unwrap_or_default();
        let reader = TcpReader {
            half: reader,
            first_line,
            link: self.link.clone(),
            link_up: None,
            end: None,
        };
        (Box::new(reader), Box::new(TcpWriter { half: writer, link: self.link, has_lines }))
    }

    fn certified_name(&self) -> Option<String> {
        self.certified.clone()
    }

    fn peer_certificate(&self) -> Option<Vec<u8>> {
        self.peer_certificate.clone()
    }
}

/// Reads the incoming messages of a WebSocket connection as a byte stream. One MQTT packet can span
/// several WebSocket messages.
#[derive(Debug)]
struct Messages {
    messages: SplitStream<Socket>,
    /// The unread bytes of the most recent WebSocket message.
    rest: Bytes,
    has_lines: bool,
}

impl Messages {
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut BytesMut,
        limit: usize,
    ) -> Poll<io::Result<usize>> {
        while self.rest.is_empty() && self.has_lines {
            self.rest = match ready!(self.messages.poll_next_unpin(context)) {
                Some(Ok(Message::Text(text))) => Line::encode(&text).into(),
                Some(Ok(Message::Pong(_))) => Bytes::from_static(b"\n"),
                Some(Ok(Message::Binary(_) | Message::Ping(_) | Message::Frame(_))) => continue,
                Some(Err(error @ (Error::Capacity(_) | Error::Utf8(_)))) => {
                    Line::encode_failure(&Failure::Transport(error.to_string())).into()
                }
                Some(Ok(Message::Close(_)) | Err(_)) | None => return Poll::Ready(Ok(0)),
            };
        }
        while self.rest.is_empty() {
            match ready!(self.messages.poll_next_unpin(context))
                .transpose()
                .map_err(io::Error::other)?
            {
                Some(Message::Binary(bytes)) => self.rest = bytes,
                Some(Message::Ping(_) | Message::Pong(_) | Message::Frame(_)) => {}
                // A WebSocket text message also ends the connection, because MQTT 5.0 §6 allows
                // only binary data frames.
                Some(Message::Text(_) | Message::Close(_)) | None => return Poll::Ready(Ok(0)),
            }
        }
        let part = self.rest.split_to(limit.min(self.rest.len()));
        buffer.extend_from_slice(&part);
        Poll::Ready(Ok(part.len()))
    }
}

type Source = Layers<OwnedReadHalf, ReadHalf<Box<dyn Io>>, Box<Messages>>;

impl Source {
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut BytesMut,
        limit: usize,
    ) -> Poll<io::Result<usize>> {
        match self {
            Self::Plain(reader) => read_now(reader, context, buffer, limit),
            Self::Tls(reader) => read_now(reader, context, buffer, limit),
            Self::WebSocket(messages) => messages.poll_read(context, buffer, limit),
        }
    }
}

/// The read half of a TCP connection.
struct TcpReader {
    half: Source,
    first_line: Bytes,
    link: Option<Box<Link>>,
    /// Resolves when a link that is down is up again.
    link_up: Option<BoxFuture<'static, ()>>,
    /// The end of the connection, until the bytes before it are read.
    end: Option<io::Result<usize>>,
}

impl Reader for TcpReader {
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut BytesMut,
        limit: usize,
    ) -> Poll<io::Result<usize>> {
        if !self.first_line.is_empty() {
            let part = self.first_line.split_to(limit.min(self.first_line.len()));
            buffer.extend_from_slice(&part);
            return Poll::Ready(Ok(part.len()));
        }
        if let Some(link) = self.link.as_ref().filter(|link| link.is_down()) {
            let link_up = self.link_up.get_or_insert_with(|| {
                let mut link = link.clone();
                Box::pin(async move { link.up().await })
            });
            ready!(link_up.as_mut().poll(context));
        }
        self.link_up = None;
        // With one message or TLS record for each turn of its loop, a busy node would leave the
        // frames of a gateway in TCP.
        let mut total = 0;
        while self.end.is_none() && total < limit {
            match self.half.poll_read(context, buffer, limit - total) {
                Poll::Ready(Ok(bytes @ 1..)) => total += bytes,
                Poll::Ready(end) => self.end = Some(end),
                Poll::Pending if total == 0 => return Poll::Pending,
                Poll::Pending => break,
            }
        }
        Poll::Ready(self.end.take_if(|_| total == 0).unwrap_or(Ok(total)))
    }
}

/// Reads through a buffer on the stack, so that an idle connection does not keep a read buffer
/// allocated.
fn read_now(
    reader: &mut (impl AsyncRead + Unpin),
    context: &mut Context<'_>,
    buffer: &mut BytesMut,
    limit: usize,
) -> Poll<io::Result<usize>> {
    let mut space = [core::mem::MaybeUninit::uninit(); 32 << 10];
    let length = limit.min(space.len());
    let mut space = tokio::io::ReadBuf::uninit(&mut space[..length]);
    Pin::new(reader).poll_read(context, &mut space).map_ok(|()| {
        buffer.extend_from_slice(space.filled());
        space.filled().len()
    })
}

type Sink = Box<SplitSink<Socket, Message>>;

/// The write half of a TCP connection.
#[derive(Debug)]
struct TcpWriter {
    half: Layers<OwnedWriteHalf, WriteHalf<Box<dyn Io>>, Sink>,
    link: Option<Box<Link>>,
    has_lines: bool,
}

impl Writer for TcpWriter {
    fn write_all<'a>(&'a mut self, bytes: &'a [u8]) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move {
            if let Some(link) = &mut self.link {
                link.up().await;
            }
            match &mut self.half {
                Layers::Plain(writer) => writer.write_all(bytes).await,
                Layers::Tls(writer) => {
                    writer.write_all(bytes).await?;
                    writer.flush().await
                }
                Layers::WebSocket(sink) if self.has_lines => {
                    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
                        let message = match Line::parse(line) {
                            Line::Message(text) => {
                                Message::text(String::from_utf8_lossy(text).into_owned())
                            }
                            Line::Pong | Line::Failed(_) => Message::Ping(Bytes::new()),
                        };
                        sink.feed(message).await.map_err(io::Error::other)?;
                    }
                    sink.flush().await.map_err(io::Error::other)
                }
                Layers::WebSocket(sink) => {
                    sink.send(Message::binary(bytes.to_vec())).await.map_err(io::Error::other)
                }
            }
        })
    }

    fn shutdown(&mut self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            match &mut self.half {
                Layers::Plain(writer) => writer.shutdown().await,
                Layers::Tls(writer) => writer.shutdown().await,
                Layers::WebSocket(sink) => sink.close().await.map_err(io::Error::other),
            }
        })
    }
}
