//! Gives a simulated Basics Station or MQTT Forwarder its TCP connection.

use std::net::SocketAddr;

use futures_util::{SinkExt as _, StreamExt as _};
use gateway::station::{Line, Request};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;

/// What happens on the connection of the gateway with this index.
pub(crate) type Report = mpsc::Sender<(usize, News)>;

pub(crate) enum News {
    Connected,
    Bytes(Vec<u8>),
    Closed,
}

/// Connects, and returns where to put what is to be written. Dropping that closes the connection.
pub(crate) fn open(
    gateway: usize,
    server: SocketAddr,
    is_station: bool,
    report: Report,
) -> mpsc::UnboundedSender<Vec<u8>> {
    let (writes, to_write) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let tell = async |news| report.send((gateway, news)).await.ok();
        if let Ok(stream) = TcpStream::connect(server).await
            && stream.set_nodelay(true).is_ok()
        {
            tell(News::Connected).await;
            if is_station {
                carry_lines(stream, to_write, (gateway, &report)).await;
            } else {
                carry_bytes(stream, to_write, (gateway, &report)).await;
            }
        }
        tell(News::Closed).await;
    });
    writes
}

async fn carry_bytes(
    mut stream: TcpStream,
    mut to_write: mpsc::UnboundedReceiver<Vec<u8>>,
    (gateway, report): (usize, &Report),
) -> Option<()> {
    let mut buffer = vec![0; 4 << 10];
    loop {
        tokio::select! {
            bytes = to_write.recv() => stream.write_all(&bytes?).await.ok()?,
            read = stream.read(&mut buffer) => {
                let bytes = buffer[..read.ok().filter(|len| *len > 0)?].to_vec();
                report.send((gateway, News::Bytes(bytes))).await.ok()?;
            }
        }
    }
}

/// Each write is one line, and the first becomes the request of the WebSocket.
async fn carry_lines(
    stream: TcpStream,
    mut to_write: mpsc::UnboundedReceiver<Vec<u8>>,
    (gateway, report): (usize, &Report),
) -> Option<()> {
    let first: Request = serde_json::from_slice(&to_write.recv().await?).ok()?;
    let mut request =
        format!("ws://{}{}", stream.peer_addr().ok()?, first.path).into_client_request().ok()?;
    if let Some(token) = first.authorization {
        request.headers_mut().insert("authorization", token.parse().ok()?);
    }
    let (mut socket, _) = tokio_tungstenite::client_async(request, stream).await.ok()?;
    loop {
        tokio::select! {
            line = to_write.recv() => {
                if let Line::Message(text) = Line::parse(&line?) {
                    socket.send(Message::text(str::from_utf8(text).ok()?)).await.ok()?;
                }
            }
            // The library answers pings.
            message = socket.next() => {
                if let Message::Text(text) = message?.ok()? {
                    report.send((gateway, News::Bytes(Line::encode(&text)))).await.ok()?;
                }
            }
        }
    }
}
