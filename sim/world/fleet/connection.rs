//! Gives a simulated Basics Station or MQTT Forwarder its TCP connection.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use host::env::runtime::Select2;
use openraft_rt::AsyncRuntime as _;

use crate::net::TcpStream;
use crate::runtime::Runtime;

const CONNECT_WITHIN: Duration = Duration::from_secs(5);

/// What a gateway's connection is to do. An order for a connection that has ended means nothing.
pub(crate) enum Order {
    Connect(SocketAddr),
    Write(Vec<u8>),
    Close,
}

/// What has happened on a gateway's connection.
pub(crate) enum News {
    Connected,
    /// With the time at which the node has written them.
    Bytes(Bytes, Duration),
    Closed,
}

pub(crate) type Orders = futures_channel::mpsc::UnboundedReceiver<Order>;

/// Runs on the gateway's host. Each [`Order::Connect`] ends in one [`News::Closed`].
pub(super) async fn run(mut orders: Orders, tell: impl Fn(News)) {
    while let Some(order) = orders.next().await {
        let Order::Connect(server) = order else { continue };
        if let Ok(Ok(stream)) = Runtime::timeout(CONNECT_WITHIN, TcpStream::connect(server)).await {
            let (mut reader, mut writer) = stream.split();
            tell(News::Connected);
            loop {
                match Runtime::select2(orders.next(), reader.read_with_time(16 << 10)).await {
                    Select2::First(Some(Order::Write(bytes)))
                        if writer.write_all(&bytes).await.is_ok() => {}
                    Select2::Second(Ok((bytes, at))) if !bytes.is_empty() => {
                        tell(News::Bytes(bytes, at));
                    }
                    Select2::First(_) | Select2::Second(_) => break,
                }
            }
        }
        tell(News::Closed);
    }
}
