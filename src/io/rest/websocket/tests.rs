//! Tests event streaming over a WebSocket. The tests connect over loopback, using a third-party
//! WebSocket client.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use api::wire::{EventItem, EventPage};
use futures_util::{SinkExt as _, StreamExt as _};
use tokio::io::AsyncReadExt as _;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::{Error, Message as Said};

use super::*;
use crate::node_handle::NodeHandle;
use crate::{HttpServer, HttpSettings};

/// The event log of a mock node. The events are numbered from 1 to `last`, and `bytes` is the size
/// of each event's body.
#[derive(Default)]
struct Log {
    last: AtomicU64,
    bytes: AtomicU64,
    catching_up: AtomicBool,
    stopping: AtomicBool,
}

fn node(log: &Arc<Log>) -> NodeHandle {
    let log = Arc::clone(log);
    NodeHandle::new(move |credentials, operation| {
        let log = Arc::clone(&log);
        async move {
            let Operation::ReadEvents(ops::ReadEvents(filter)) = operation else {
                return Ok(Outcome::Events(EventPage::default()));
            };
            let Credentials::Via(_, _, inner) = credentials else { panic!("no channel") };
            if !matches!(&*inner, Credentials::Bearer(token) if token.expose() == "good") {
                return Err(ApiError::Unauthenticated("log in first".into()));
            }
            let wait = filter.wait;
            loop {
                if log.stopping.load(Ordering::Relaxed) {
                    return Err(ApiError::Unavailable(Unavailable::Stopping));
                }
                if log.catching_up.load(Ordering::Relaxed) {
                    return Err(ApiError::Unavailable(Unavailable::CatchingUp));
                }
                let last = log.last.load(Ordering::Relaxed);
                let from = filter.after.unwrap_or(last) + 1;
                let to = last.min(from + 99);
                let body = "x".repeat(usize::try_from(log.bytes.load(Ordering::Relaxed)).unwrap());
                let item = |sequence| EventItem {
                    sequence,
                    event: "up".into(),
                    body: body.clone().into(),
                    ..EventItem::default()
                };
                let events: Vec<_> = (from..=to).map(item).collect();
                if !events.is_empty() || !wait {
                    return Ok(Outcome::Events(EventPage { events, next: to.max(from - 1) }));
                }
                sleep(Duration::from_millis(10)).await;
            }
        }
    })
}

async fn server(log: &Arc<Log>) -> HttpServer {
    pinging_server(log, HttpSettings::default().ping_every).await
}

async fn pinging_server(log: &Arc<Log>, ping_every: Duration) -> HttpServer {
    let settings = HttpSettings {
        https: None,
        listen: vec!["127.0.0.1:0".parse().unwrap()],
        socket: None,
        connections_max: 4,
        head_bytes_max: 16 * 1024,
        head_time_max: Duration::from_secs(2),
        body_time_max: Duration::from_secs(1),
        ping_every,
        ..HttpSettings::default()
    };
    HttpServer::start(node(log), settings).await.unwrap()
}

type Client =
    tokio_tungstenite::WebSocketStream<tokio_tungstenite::MaybeTlsStream<tokio::net::TcpStream>>;

async fn connect(http: &HttpServer, query: &str, token: &str) -> Result<Client, Error> {
    let url = format!("ws://{}/api/v1/events{query}", http.addresses()[0]);
    let mut request = url.into_client_request().unwrap();
    let bearer = format!("Bearer {token}").parse().unwrap();
    request.headers_mut().insert("authorization", bearer);
    tokio_tungstenite::connect_async(request).await.map(|(client, _)| client)
}

async fn sequence(client: &mut Client) -> u64 {
    loop {
        let said = timeout(Duration::from_secs(20), client.next()).await.expect("in time");
        match said.unwrap().unwrap() {
            Said::Text(text) => {
                let value: serde_json::Value = serde_json::from_str(text.as_str()).unwrap();
                assert_eq!(value["event"], "up");
                return value["sequence"].as_u64().unwrap();
            }
            Said::Ping(_) | Said::Pong(_) => {}
            other @ (Said::Binary(_) | Said::Close(_) | Said::Frame(_)) => {
                panic!("{other:?}")
            }
        }
    }
}

#[tokio::test]
async fn events_come_one_by_one_from_where_the_client_was() {
    let log = Arc::new(Log::default());
    log.last.store(250, Ordering::Relaxed);
    let http = server(&log).await;
    let mut client = connect(&http, "?after=3", "good").await.unwrap();
    for wanted in 4..=250 {
        assert_eq!(sequence(&mut client).await, wanted);
    }
    log.last.store(252, Ordering::Relaxed);
    assert_eq!([sequence(&mut client).await, sequence(&mut client).await], [251, 252]);
    // The server answers a ping from the client, and ignores other messages.
    client.send(Said::Text("hello".into())).await.unwrap();
    client.send(Said::Ping(vec![1, 2].into())).await.unwrap();
    let pong = timeout(Duration::from_secs(5), client.next()).await.unwrap().unwrap().unwrap();
    assert_eq!(pong, Said::Pong(vec![1, 2].into()));
    // The node lags behind for a while and then catches up, but the client stays connected. The
    // client gets every event exactly once.
    log.catching_up.store(true, Ordering::Relaxed);
    sleep(Duration::from_millis(100)).await;
    log.last.store(255, Ordering::Relaxed);
    sleep(Duration::from_millis(700)).await;
    log.catching_up.store(false, Ordering::Relaxed);
    for wanted in 253..=255 {
        assert_eq!(sequence(&mut client).await, wanted);
    }
    log.stopping.store(true, Ordering::Relaxed);
    let end = timeout(Duration::from_secs(5), client.next()).await.unwrap().unwrap().unwrap();
    let Said::Close(Some(close)) = end else { panic!("{end:?}") };
    assert_eq!((close.code, close.reason.as_str()), (CloseCode::Restart, "the node is stopping"));
}

#[tokio::test]
async fn whoever_may_not_read_gets_an_ordinary_refusal() {
    let log = Arc::new(Log::default());
    let http = server(&log).await;
    match connect(&http, "", "bad").await {
        Err(Error::Http(response)) => assert_eq!(response.status(), 401),
        other => panic!("{other:?}"),
    }
    // A node accepts the client even while the node is catching up. Only the events are delayed.
    log.catching_up.store(true, Ordering::Relaxed);
    assert!(connect(&http, "?after=0", "good").await.is_ok());
}

#[tokio::test]
async fn a_client_that_does_not_read_is_closed_with_a_reason() {
    let log = Arc::new(Log::default());
    log.last.store(100_000, Ordering::Relaxed);
    log.bytes.store(20_000, Ordering::Relaxed);
    let http = server(&log).await;
    let mut client = connect(&http, "?after=0", "good").await.unwrap();
    sleep(SEND_MAX + Duration::from_secs(2)).await;
    let mut got = 0;
    let close = loop {
        match timeout(Duration::from_secs(10), client.next()).await.unwrap().unwrap().unwrap() {
            Said::Text(_) => got += 1,
            Said::Close(close) => break close.unwrap(),
            Said::Ping(_) | Said::Pong(_) => {}
            other @ (Said::Binary(_) | Said::Frame(_)) => panic!("{other:?}"),
        }
    };
    assert_eq!(close.code, CloseCode::Again);
    assert!(close.reason.as_str().contains("after="), "{close:?}");
    assert!(got < 5_000, "{got} messages of 20 kB waited for one client");
}

/// Returns the next message, or `None` if the server has dropped the connection.
async fn next(client: &mut Client) -> Option<Said> {
    timeout(Duration::from_secs(20), client.next()).await.expect("in time")?.ok()
}

#[tokio::test]
async fn a_client_stays_connected_when_a_long_flow_of_events_pauses() {
    let (log, ping_every) = (Arc::new(Log::default()), Duration::from_millis(500));
    let http = pinging_server(&log, ping_every).await;
    let mut client = connect(&http, "?after=0", "good").await.unwrap();
    // The client sends nothing but replies to pings. During this loop, events keep flowing, so the
    // client has no pings to answer and stays silent.
    let since = Instant::now();
    while since.elapsed() < ping_every * (PINGS_UNANSWERED_MAX + 1) {
        let wanted = log.last.fetch_add(1, Ordering::Relaxed) + 1;
        assert_eq!(sequence(&mut client).await, wanted);
    }
    for _ in 0..=PINGS_UNANSWERED_MAX {
        assert_eq!(next(&mut client).await, Some(Said::Ping(Bytes::new())));
    }
}

#[tokio::test]
async fn a_client_that_answers_no_ping_is_dropped() {
    let log = Arc::new(Log::default());
    let http = pinging_server(&log, Duration::from_millis(100)).await;
    let mut client = connect(&http, "?after=0", "good").await.unwrap();
    // The test reads the TCP stream directly, because the client library would answer the pings.
    let mut bytes = Vec::new();
    let closed = timeout(Duration::from_secs(20), client.get_mut().read_to_end(&mut bytes)).await;
    closed.expect("the server closes the connection").unwrap();
    assert_eq!(bytes, [0x89, 0, 0x89, 0], "two empty pings");
}
