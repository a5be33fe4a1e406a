//! Streams events to a client over a WebSocket as they occur. Each WebSocket message is one JSON
//! document. The stream continues until the client disconnects.
//!
//! The WebSocket uses the same filter parameters and credentials as `GET /api/v1/events`. A client
//! receives each event exactly once if, on reconnecting, it passes the last `sequence` it received
//! as the `after` parameter. The web layer requests the next page of events from the node only
//! after the previous page has been written to the client. If a client stops reading, the web layer
//! closes the connection with code 1013. If the node can no longer serve events, for example during
//! shutdown, the web layer closes all WebSockets with code 1012.

use std::sync::Arc;
use std::time::Duration;

use api::{ApiError, Credentials, Operation, Outcome, Unavailable, ops};
use axum::body::{Body, Bytes};
use axum::extract::ws::{CloseFrame, Message, WebSocket, close_code};
use axum::http::Response;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::handler::{ApiRequest, App};
use super::response::{error_response, plain_error};

/// The server drops a client that has left this many consecutive pings unanswered. The client only
/// sends pongs, and the server does not ping the client while events are flowing. A plain idle
/// timeout would therefore drop a healthy client that is busy receiving events.
const PINGS_UNANSWERED_MAX: u32 = 2;
/// Timeout for sending one message to a client.
const SEND_MAX: Duration = Duration::from_secs(10);
/// Timeout for sending the remaining messages and the close frame to a client.
const CLOSE_GRACE: Duration = Duration::from_secs(10);
/// How long to pause after the node returns a page with no events. The pause prevents a busy loop
/// while the next event is still being written to disk.
const EMPTY_PAUSE: Duration = Duration::from_millis(100);
/// Delay before the server retries a request to the node after a temporary error.
const AGAIN_AFTER: Duration = Duration::from_millis(500);
/// Maximum size of a message from a client, in bytes. The event stream is one-way, so a client
/// never has to send data messages.
const INCOMING_BYTES_MAX: usize = 4_096;
/// Maximum size of the write buffer for one client, in bytes.
const WAITING_BYTES_MAX: usize = 1 << 20;

struct Feed {
    app: Arc<App>,
    credentials: Credentials,
    operation: Operation,
}

/// The reason why a WebSocket connection ended.
enum End {
    /// The client has disconnected or cannot be reached.
    Gone,
    /// The server closes the connection, and sends the given close code and reason to the client.
    Close(u16, String),
}

/// Upgrades the connection to a WebSocket and starts streaming events. A client without permission
/// to read events receives an ordinary HTTP error response.
pub(super) async fn respond(app: &Arc<App>, request: ApiRequest) -> Response<Body> {
    let ApiRequest { credentials, operation, upgrade, .. } = request;
    let Some(upgrade) = upgrade else {
        return plain_error(axum::http::StatusCode::BAD_REQUEST, 3, "this is no WebSocket");
    };
    let mut feed = Feed { app: Arc::clone(app), credentials, operation };
    // Fetch the first page of events before switching to the WebSocket protocol, so that an
    // unauthorized client gets an HTTP error. This first fetch also determines where in the event
    // log the stream begins.
    let first = match feed.first_page().await {
        Ok(first) => first,
        Err(error) => {
            app.refuse(error.reason());
            return error_response(&error);
        }
    };
    upgrade
        .max_message_size(INCOMING_BYTES_MAX)
        .max_write_buffer_size(WAITING_BYTES_MAX)
        .on_upgrade(move |mut socket| async move {
            if let End::Close(code, reason) = feed.run(&mut socket, first).await {
                let reason = reason.chars().take(100).collect::<String>().into();
                let close = Message::Close(Some(CloseFrame { code, reason }));
                let _ = timeout(CLOSE_GRACE, socket.send(close)).await;
            }
        })
}

impl Feed {
    fn wait(&mut self, wait: bool) {
        if let Operation::ReadEvents(ops::ReadEvents(filter)) = &mut self.operation {
            filter.wait = wait;
        }
    }

    /// Fetches the events that are already stored, without waiting for new events. If the node is
    /// still catching up with the Raft log, this method returns no events instead of failing. The
    /// stored events are then sent later.
    async fn first_page(&mut self) -> Result<Vec<String>, ApiError> {
        self.wait(false);
        let first = match self.page().await {
            Err(ApiError::Unavailable(Unavailable::CatchingUp)) => Ok(Vec::new()),
            other => other,
        };
        self.wait(true);
        first
    }

    async fn page(&mut self) -> Result<Vec<String>, ApiError> {
        let outcome = self.app.node.call(self.credentials.clone(), self.operation.clone()).await?;
        let mut messages = Vec::new();
        if let (Outcome::Events(page), Operation::ReadEvents(ops::ReadEvents(filter))) =
            (outcome, &mut self.operation)
        {
            filter.after = Some(page.next);
            for event in &page.events {
                messages.push(serde_json::to_string(event).unwrap_or_default());
            }
        }
        Ok(messages)
    }

    async fn run(&mut self, socket: &mut WebSocket, first: Vec<String>) -> End {
        let mut unanswered = 0;
        let mut ready = first;
        loop {
            for text in ready.drain(..) {
                match timeout(SEND_MAX, socket.send(Message::Text(text.into()))).await {
                    Ok(Ok(())) => {}
                    Ok(Err(_)) => return End::Gone,
                    Err(_) => {
                        let reason = "events are not read fast enough: connect again with after=";
                        self.app.refuse("websocket_slow_reader");
                        return End::Close(close_code::AGAIN, reason.to_owned());
                    }
                }
            }
            ready = match self.next_page(socket, &mut unanswered).await {
                Ok(ready) => ready,
                Err(end) => return end,
            };
        }
    }

    /// Waits for the next page of events. While waiting, this method also handles messages from the
    /// client.
    async fn next_page(
        &mut self,
        socket: &mut WebSocket,
        unanswered: &mut u32,
    ) -> Result<Vec<String>, End> {
        let ping_every = self.app.ping_every;
        let mut fetching = Box::pin(self.fetch());
        let mut ping_at = Instant::now() + ping_every;
        loop {
            let word = tokio::select! {
                biased;
                page = fetching.as_mut() => return page,
                word = timeout_at(ping_at, socket.recv()) => word,
            };
            match word {
                Ok(Some(Ok(Message::Close(_)) | Err(_)) | None) => return Err(End::Gone),
                // Axum replies to pings automatically. Any message on this WebSocket proves that
                // the client is alive; its content is ignored.
                Ok(Some(Ok(
                    Message::Text(_) | Message::Binary(_) | Message::Ping(_) | Message::Pong(_),
                ))) => *unanswered = 0,
                Err(_) if *unanswered >= PINGS_UNANSWERED_MAX => return Err(End::Gone),
                Err(_) => {
                    let ping = socket.send(Message::Ping(Bytes::new()));
                    if !matches!(timeout(SEND_MAX, ping).await, Ok(Ok(()))) {
                        return Err(End::Gone);
                    }
                    *unanswered += 1;
                    ping_at = Instant::now() + ping_every;
                }
            }
        }
    }

    async fn fetch(&mut self) -> Result<Vec<String>, End> {
        loop {
            match self.page().await {
                Ok(page) if page.is_empty() => sleep(EMPTY_PAUSE).await,
                Ok(page) => return Ok(page),
                // These errors are temporary, so the client stays connected.
                Err(ApiError::Unavailable(
                    Unavailable::NoQuorum
                    | Unavailable::CatchingUp
                    | Unavailable::DiskFull
                    | Unavailable::Bootstrapping
                    | Unavailable::Copied
                    | Unavailable::Starting,
                )) => sleep(AGAIN_AFTER).await,
                Err(
                    error @ (ApiError::Unavailable(Unavailable::Stopping)
                    | ApiError::UnknownOutcome),
                ) => {
                    return Err(End::Close(close_code::RESTART, error.to_string()));
                }
                Err(error) => {
                    return Err(End::Close(close_code::POLICY, error.to_string()));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
