//! Streams the event log, the node's activity feed (the live view), or the records of frames, until
//! the client disconnects. The web layer requests the next page of items from the node only after
//! the previous page has been written to the client. This backpressure keeps the server from
//! buffering many events for a slow client.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use api::{ApiError, Credentials, Operation, Outcome, ops};
use axum::body::{Body, Bytes};
use axum::http::Response;
use futures_util::stream;
use serde::Serialize;
use tokio::time::Instant;

use super::handler::{ApiRequest, App};
use super::response::{error_response, unbuffered};

/// If the stream has been idle for this long, the server sends an empty line so that proxies keep
/// the connection open.
const QUIET_MAX: Duration = Duration::from_secs(15);
/// How long to pause after the node returns an empty page of results. The pause prevents a busy
/// loop while the next event is still being written to disk.
const EMPTY_PAUSE: Duration = Duration::from_millis(100);
/// Time between two requests for frames. Each brings up to [`reports::question::ITEMS_MAX`] from
/// each node, which bounds the work that one stream causes.
const FRAMES_EVERY: Duration = Duration::from_millis(200);

struct Pages {
    app: Arc<App>,
    credentials: Credentials,
    operation: Operation,
    is_sse: bool,
    ready: VecDeque<Bytes>,
    /// Whether the stream ends after it has sent the items in `ready`.
    ended: bool,
    /// The earliest time for the next request to the node.
    next_fetch: Instant,
    /// The nodes that the last page of frames named as unreachable.
    unreachable: Option<Vec<String>>,
}

/// Starts a streaming response. A client without read permission receives an ordinary HTTP error
/// response.
pub(super) async fn respond(app: &Arc<App>, request: ApiRequest) -> Response<Body> {
    let mut pages = Pages {
        app: Arc::clone(app),
        credentials: request.credentials,
        operation: request.operation,
        is_sse: request.is_sse,
        ready: VecDeque::new(),
        ended: false,
        next_fetch: Instant::now(),
        unreachable: None,
    };
    // Fetch the first page of results before sending the response headers, so that an unauthorized
    // client gets an HTTP error status. This first fetch also determines where the stream begins.
    if let Err(error) = pages.first_page().await {
        app.refuse(error.reason());
        return error_response(&error);
    }
    let content_type = if pages.is_sse { "text/event-stream" } else { "application/x-ndjson" };
    let body = stream::unfold(pages, |mut pages| async move {
        let bytes = pages.next().await?;
        Some((Ok::<_, Infallible>(bytes), pages))
    });
    unbuffered(content_type, Body::from_stream(body))
}

impl Pages {
    /// Fetches the items that the node has already stored, without waiting for new ones.
    async fn first_page(&mut self) -> Result<(), ApiError> {
        self.set_wait(false);
        self.fetch().await?;
        self.set_wait(true);
        Ok(())
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "no other operation is streamed")]
    fn set_wait(&mut self, wait: bool) {
        match &mut self.operation {
            Operation::ReadEvents(ops::ReadEvents(filter)) => filter.wait = wait,
            Operation::Watch(ops::Watch(filter)) => filter.wait = wait,
            _ => {}
        }
    }

    async fn next(&mut self) -> Option<Bytes> {
        let quiet_until = Instant::now() + QUIET_MAX;
        loop {
            if let Some(bytes) = self.ready.pop_front() {
                return Some(bytes);
            }
            if self.ended {
                return None;
            }
            match tokio::time::timeout_at(quiet_until, self.fetch()).await {
                Ok(Ok(())) if self.ready.is_empty() => {
                    self.next_fetch = self.next_fetch.max(Instant::now() + EMPTY_PAUSE);
                }
                Ok(Ok(())) => {}
                Ok(Err(error)) => {
                    self.ended = true;
                    let text = serde_json::json!({"error": error.to_string()}).to_string();
                    let event = if self.is_sse { "event: error\ndata: " } else { "" };
                    let end = if self.is_sse { "\n\n" } else { "\n" };
                    return Some(Bytes::from(format!("{event}{text}{end}")));
                }
                Err(_) => {
                    return Some(Bytes::from_static(if self.is_sse { b":\n\n" } else { b"\n" }));
                }
            }
        }
    }

    async fn fetch(&mut self) -> Result<(), ApiError> {
        if self.next_fetch > Instant::now() {
            tokio::time::sleep_until(self.next_fetch).await;
        }
        let begun = Instant::now();
        let outcome = self.app.node.call(self.credentials.clone(), self.operation.clone()).await?;
        match (outcome, &mut self.operation) {
            (Outcome::Events(page), Operation::ReadEvents(ops::ReadEvents(filter))) => {
                filter.after = Some(page.next);
                for event in page.events {
                    self.ready.push_back(framed(self.is_sse, event.sequence, &event.event, &event));
                }
            }
            (Outcome::Watch(page), Operation::Watch(ops::Watch(filter))) => {
                filter.after = Some(page.next);
                for item in page.lines {
                    self.ready.push_back(framed(self.is_sse, item.sequence, "line", &item));
                }
            }
            (Outcome::Frames(page), Operation::ListFrames(ops::ListFrames(filter))) => {
                filter.cursor.clone_from(&page.cursor);
                self.next_fetch = begun + FRAMES_EVERY;
                let has_changed = self.unreachable.as_ref() != Some(&page.unreachable);
                if has_changed || page.missed > 0 || !page.frames.is_empty() {
                    self.ready.push_back(framed(self.is_sse, &page.cursor, "frames", &page));
                }
                self.unreachable = Some(page.unreachable);
            }
            _ => self.ended = true,
        }
        Ok(())
    }
}

fn framed<T: Serialize>(is_sse: bool, id: impl Display, event: &str, value: &T) -> Bytes {
    let json = serde_json::to_string(value).unwrap_or_default();
    if is_sse {
        Bytes::from(format!("id: {id}\nevent: {event}\ndata: {json}\n\n"))
    } else {
        Bytes::from(format!("{json}\n"))
    }
}
