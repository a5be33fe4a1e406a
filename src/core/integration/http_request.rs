//! The HTTP requests that an event or another message becomes.
//!
//! Sources: `chirpstack/src/integration/http.rs` of chirpstack/chirpstack for the query, and
//! standard-webhooks/standard-webhooks, `spec/standard-webhooks.md`, for the signature.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::WallTime;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::{Digest as _, Sha256};
use store::{EventRecord, Id, State};

use crate::target::Target;
use crate::url::{self, Url};
use crate::{event_json, thingsboard};

/// The device variable that has the device's access token at ThingsBoard.
pub const THINGSBOARD_TOKEN: &str = "ThingsBoardAccessToken";

/// One POST.
#[derive(Clone, PartialEq, Eq)]
pub struct Request {
    /// Path and query.
    pub path: String,
    /// The headers, by their name in lower case.
    pub headers: BTreeMap<String, String>,
    /// The body.
    pub body: Vec<u8>,
}

impl core::fmt::Debug for Request {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Request({} bytes)", self.body.len())
    }
}

/// One try to deliver one event.
#[derive(Debug)]
pub struct Attempt<'a> {
    /// The settings.
    pub target: &'a Target,
    /// Their URL.
    pub url: &'a Url,
    /// The event.
    pub record: &'a EventRecord,
    /// The time of the try.
    pub now: WallTime,
}

impl Attempt<'_> {
    /// Returns the request of a web hook, given the encoded event.
    pub fn web_hook(&self, content_type: &str, body: Vec<u8>) -> Request {
        self.request(with_event(self.url, event_json::kind(&self.record.event)), content_type, body)
    }

    /// Returns the request that gives InfluxDB these lines, which begin with those of the event.
    pub fn influxdb(&self, lines: String) -> Request {
        self.request(self.url.path_and_query.clone(), "text/plain; charset=utf-8", lines.into())
    }

    /// Returns the requests for ThingsBoard. Errors: the device has no token.
    pub fn thingsboard(&self, state: &State) -> Result<Vec<Request>, String> {
        let dev_eui = self.record.device.dev_eui;
        let device = state.device(dev_eui);
        let device = device.filter(|it| it.application_id == self.record.device.application_id);
        let token = device.and_then(|device| device.variables.get(THINGSBOARD_TOKEN));
        let token = token.map(|it| it.trim()).filter(|it| !it.trim_matches('.').is_empty());
        let token =
            token.ok_or_else(|| format!("device {dev_eui} has no variable {THINGSBOARD_TOKEN}"))?;
        let base = self.url.path_and_query.trim_end_matches(['/', '?']);
        let request = |(part, body): (&str, serde_json::Value)| {
            let path = format!("{base}/api/v1/{}/{part}", url::encode(token));
            self.request(path, "application/json", body.to_string().into())
        };
        Ok(thingsboard::bodies(self.record).into_iter().map(request).collect())
    }

    fn request(&self, path: String, content_type: &str, body: Vec<u8>) -> Request {
        Request::signed(self.target, (self.record.id, self.now), path, content_type, body)
    }
}

impl Request {
    /// Returns the request that gives a web hook some records of the audit log, as a JSON array.
    pub fn audit(target: &Target, url: &Url, id: Id, now: WallTime, body: Vec<u8>) -> Self {
        Self::signed(target, (id, now), with_event(url, "audit"), "application/json", body)
    }

    /// Returns the request that gives a web hook some events as a JSON array.
    ///
    /// A retry can group the events in another way, so its id follows from all of theirs.
    pub fn array(target: &Target, url: &Url, events: &[EventRecord], now: WallTime) -> Self {
        let (mut body, mut ids) = (b"[".to_vec(), Sha256::new());
        for (place, record) in events.iter().enumerate() {
            let (comma, kind) = (if place > 0 { "," } else { "" }, event_json::kind(&record.event));
            let head = format!(r#"{comma}{{"event":"{kind}","id":"{}","body":"#, record.id);
            body.extend(head.into_bytes());
            body.extend(event_json::topic_and_json(record).1);
            body.push(b'}');
            ids.update(record.id.0);
        }
        body.push(b']');
        let id = Id::from_random(ids.finalize().first_chunk().copied().unwrap_or_default());
        Self::signed(target, (id, now), with_event(url, "array"), "application/json", body)
    }

    /// Returns the request that carries a message of the Backend Interfaces.
    pub fn backend(target: &Target, url: &Url, body: Vec<u8>) -> Self {
        let mut headers = BTreeMap::from([("content-type".into(), "application/json".into())]);
        headers.extend(target.headers.iter().map(|(name, it)| (name.to_lowercase(), it.clone())));
        Self { path: url.path_and_query.clone(), headers, body }
    }

    fn signed(
        target: &Target,
        (id, now): (Id, WallTime),
        path: String,
        content_type: &str,
        body: Vec<u8>,
    ) -> Self {
        let (id, seconds) = (id.to_string(), (now.unix_micros() / 1_000_000).to_string());
        let signed = target.signing_key().map(|key| signature(&key, &id, &seconds, &body));
        let own = [("content-type", content_type.to_owned()), ("webhook-id", id)].into_iter();
        let own = own.chain([("webhook-timestamp", seconds)]);
        let own = own.chain(signed.map(|signed| ("webhook-signature", signed)));
        let mut headers: BTreeMap<_, _> = own.map(|(name, value)| (name.into(), value)).collect();
        headers.extend(target.headers.iter().map(|(name, it)| (name.to_lowercase(), it.clone())));
        Self { path, headers, body }
    }
}

fn with_event(url: &Url, kind: &str) -> String {
    let path = &url.path_and_query;
    let mark = if path.contains('?') { '&' } else { '?' };
    format!("{path}{mark}event={kind}")
}

fn signature(key: &[u8], id: &str, seconds: &str, body: &[u8]) -> String {
    let mut hmac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
    hmac.update(format!("{id}.{seconds}.").as_bytes());
    hmac.update(body);
    format!("v1,{}", STANDARD.encode(hmac.finalize().into_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_is_that_of_the_specification() {
        let key = user_text::base64("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let signed = signature(
            &key,
            "msg_p5jXN8AQM9LWM0D4loKWxJek",
            "1614265330",
            br#"{"test": 2432232314}"#,
        );
        assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }
}
