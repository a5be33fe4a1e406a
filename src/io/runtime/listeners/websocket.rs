//! The WebSocket handshake of an MQTT client: its subprotocol, and which web pages can use a
//! browser's client certificate.
//!
//! A browser presents its certificate on behalf of any page that it shows, and no same-origin rule
//! applies to WebSocket. Sources: MQTT 5.0 §6; RFC 6455 §4.2.2, §10.2; repository
//! eclipse-mosquitto/mosquitto, `src/websockets.c`.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use settings::Origins;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::server::{Request, Response};
use tokio_tungstenite::tungstenite::http::{HeaderMap, HeaderValue, header};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;

use super::connection::Io;

/// Maximum size of a WebSocket message in bytes: twice the largest MQTT packet.
const MESSAGE_BYTES_MAX: usize = 2 << 20;

/// Number of certificates that were ignored.
static IGNORED: AtomicU64 = AtomicU64::new(0);

/// Returns whether a client certificate counts in a request with these headers. Clients other
/// than browsers send no `Origin`, or the address of the listener as Paho does.
fn certificate_counts(origins: &Origins, headers: &HeaderMap) -> bool {
    let Some(origin) = headers.get(header::ORIGIN) else { return true };
    let text = origin.to_str().unwrap_or_default();
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let authority = text.split_once("://").map(|(_, authority)| authority);
    let is_own = authority.zip(host).is_some_and(|(one, host)| one.eq_ignore_ascii_case(host));
    if is_own || origins.contains(text) {
        return true;
    }
    let count = IGNORED.fetch_add(1, Ordering::Relaxed) + 1;
    if count <= 16 || count.is_power_of_two() {
        tracing::warn!(
            ?origin,
            count,
            "a client certificate is ignored, because mqtt.origins does not name this web page"
        );
    }
    false
}

/// Answers the upgrade request of a client, at any path.
///
/// * `certified`: the name in the client's certificate. It is removed if the request comes from a
///   web page that `origins` does not allow. Such a page can still log in with a password.
pub(super) async fn accept(
    stream: Box<dyn Io>,
    origins: &Origins,
    certified: &mut Option<String>,
) -> io::Result<WebSocketStream<Box<dyn Io>>> {
    let config = WebSocketConfig::default()
        .read_buffer_size(4 << 10)
        .max_frame_size(Some(MESSAGE_BYTES_MAX))
        .max_message_size(Some(MESSAGE_BYTES_MAX));
    let upgrade = |request: &Request, mut response: Response| {
        certified.take_if(|_| !certificate_counts(origins, request.headers()));
        if let Some(chosen) = subprotocol(request.headers()) {
            response.headers_mut().insert(header::SEC_WEBSOCKET_PROTOCOL, chosen);
        }
        Ok(response)
    };
    let socket = tokio_tungstenite::accept_hdr_async_with_config(stream, upgrade, Some(config));
    socket.await.map_err(io::Error::other)
}

/// Chooses `mqtt` if the client offers it, and otherwise its first name with a version, such as
/// `mqttv3.1` or `mqtt-v5`. A browser gives up unless the answer is one of the names it offered.
fn subprotocol(headers: &HeaderMap) -> Option<HeaderValue> {
    let lists = headers.get_all(header::SEC_WEBSOCKET_PROTOCOL).into_iter();
    let offered = lists.filter_map(|list| list.to_str().ok()).flat_map(|list| list.split(','));
    let is_mqtt = |name: &&str| name.get(..4).is_some_and(|it| it.eq_ignore_ascii_case("mqtt"));
    let chosen = offered.map(str::trim).filter(is_mqtt).min_by_key(|name| *name != "mqtt")?;
    HeaderValue::from_str(chosen).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_counts_without_a_page_and_for_the_pages_that_are_named() {
        let origins =
            Origins::parse(["https://Panel.example.org:443/", "http://hmi:3000"]).unwrap();
        for (origin, counts) in [
            (None, true),
            (Some("https://tern.example.org:8084"), true),
            (Some("https://panel.example.org"), true),
            (Some("http://hmi:3000"), true),
            (Some("http://panel.example.org"), false),
            (Some("https://panel.example.org.example.net"), false),
            (Some("https://tern.example.org"), false),
            (Some("null"), false),
            (Some(""), false),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::HOST, HeaderValue::from_static("tern.example.org:8084"));
            headers.extend(origin.map(|text| (header::ORIGIN, HeaderValue::from_static(text))));
            assert_eq!(certificate_counts(&origins, &headers), counts, "{origin:?}");
        }
    }
}
