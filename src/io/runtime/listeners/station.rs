//! The listeners for Basics Stations. They do TLS, HTTP and WebSocket, and give the node the lines
//! of [`gateway::station::Line`]. A handshake that fails is such a line, too.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gateway::Failure;
use gateway::station::{Line, MESSAGE_BYTES_MAX, Request};
use tls::{StationTls, StationTlsError};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use super::connection::{Io, Layers, TcpConnection};

/// The Things Indoor Gateway needs more than ten seconds for its handshake.
const HANDSHAKE_MAX: Duration = Duration::from_secs(30);
/// Longest request with its body, in bytes.
const REQUEST_BYTES_MAX: usize = 8 << 10;
const NOT_A_STATION: &[u8] =
    b"HTTP/1.1 404 Not Found\r\nContent-Length: 34\r\nConnection: close\r\n\r\n\
    This port is for Basics Stations.\n";

/// Runs the handshakes. Returns `None` for a client that has said nothing or is no station.
pub(super) async fn open(stream: TcpStream, tls: Option<Arc<StationTls>>) -> Option<TcpConnection> {
    let failure = match tokio::time::timeout(HANDSHAKE_MAX, handshake(stream, tls)).await {
        Ok(Ok(connection)) => return connection,
        Ok(Err(StationTlsError::Trust)) => Failure::Trust,
        Ok(Err(StationTlsError::Name)) => Failure::Name,
        // The health check of a balancer ends so.
        Ok(Err(StationTlsError::Other(error)))
            if matches!(
                error.kind(),
                io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset
            ) =>
        {
            return None;
        }
        Ok(Err(StationTlsError::Other(error))) => Failure::Transport(error.to_string()),
        Err(_) => Failure::Silent,
    };
    let ended = Layers::Tls(Box::new(tokio::io::empty()) as Box<dyn Io>);
    Some(TcpConnection::of_station(ended, Line::encode_failure(&failure).into()))
}

async fn handshake(
    stream: TcpStream,
    tls: Option<Arc<StationTls>>,
) -> Result<Option<TcpConnection>, StationTlsError> {
    let mut request = Request { has_tls: tls.is_some(), ..Request::default() };
    let mut stream: Box<dyn Io> = match tls {
        Some(tls) => {
            let (stream, certificate) = tls.accept(stream).await?;
            request.certificate = certificate;
            Box::new(stream)
        }
        None if tls::begins_with_tls(&stream).await? => {
            return Err(io::Error::other("it speaks TLS to listen.station, which has none").into());
        }
        None => Box::new(stream),
    };
    let mut bytes = Vec::new();
    let (head_len, key) = loop {
        if bytes.len() > REQUEST_BYTES_MAX {
            return Err(io::Error::other("its request has more than 8 KiB").into());
        }
        bytes.reserve(1 << 10);
        if stream.read_buf(&mut bytes).await? == 0 {
            return Ok(None);
        }
        if let Some(read) = read_request(&bytes, &mut request)? {
            break read;
        }
    };
    let layers = if let Some(key) = key {
        let accept = derive_accept_key(key.as_bytes());
        let response = format!(
            "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
             Sec-WebSocket-Accept: {accept}\r\n\r\n"
        );
        stream.write_all(response.as_bytes()).await?;
        stream.flush().await?;
        let config = WebSocketConfig::default()
            .read_buffer_size(1 << 10)
            .max_frame_size(Some(MESSAGE_BYTES_MAX))
            .max_message_size(Some(MESSAGE_BYTES_MAX));
        let socket = WebSocketStream::from_partially_read(
            stream,
            bytes[head_len..].to_vec(),
            Role::Server,
            Some(config),
        );
        Layers::WebSocket(Box::new(socket.await))
    } else if request.body.is_some() {
        Layers::Tls(stream)
    } else {
        stream.write_all(NOT_A_STATION).await?;
        stream.shutdown().await?;
        return Ok(None);
    };
    Ok(Some(TcpConnection::of_station(layers, Bytes::from(request.encode()))))
}

/// Returns the length of the head and the key of a WebSocket, once the request is complete.
fn read_request(
    bytes: &[u8],
    request: &mut Request,
) -> io::Result<Option<(usize, Option<String>)>> {
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut head = httparse::Request::new(&mut headers);
    let unreadable = |error| io::Error::other(format!("its request is not HTTP: {error}"));
    let httparse::Status::Complete(len) = head.parse(bytes).map_err(unreadable)? else {
        return Ok(None);
    };
    let header = |name: &str| {
        let found = head.headers.iter().find(|one| one.name.eq_ignore_ascii_case(name));
        found.map(|one| String::from_utf8_lossy(one.value).trim().to_owned())
    };
    head.path
        .unwrap_or_default()
        .split('?')
        .next()
        .unwrap_or_default()
        .clone_into(&mut request.path);
    request.host = header("host").unwrap_or_default();
    request.authorization = header("authorization");
    request.has_tls |=
        header("x-forwarded-proto").is_some_and(|it| ["https", "wss"].contains(&&*it));
    if head.method == Some("POST") && request.path == "/update-info" {
        let body_len = header("content-length").and_then(|it| it.parse().ok()).unwrap_or(0);
        let Some(body) = bytes[len..].get(..body_len) else { return Ok(None) };
        request.body = Some(String::from_utf8_lossy(body).into());
        return Ok(Some((len, None)));
    }
    Ok(Some((len, header("sec-websocket-key"))))
}
