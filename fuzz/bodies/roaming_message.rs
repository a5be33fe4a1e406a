//! Fuzzes the reader of roaming messages. What it passes on must be bounded and printable, and must
//! read the same after it has been written.

use backend_interfaces::HttpAnswer;
use backend_interfaces::roaming::{Body, GATEWAYS_MAX, Header, Message, Request, TOKEN_BYTES_MAX};

/// Runs the fuzz target on one input.
pub fn run(data: &[u8]) {
    let response = HttpAnswer { status: 200, body: data.to_vec() };
    if let Ok(Some(answer)) = Header::default().read_response(&response) {
        let text = answer.code + &answer.description;
        assert!(text.len() < 2_000 && !text.contains(char::is_control), "{text:?}");
    }
    let Ok(json) = serde_json::from_slice(data) else { return };
    let Ok(message) = Message::read(&json) else { return };
    let again = Message::read(&message.to_json()).expect("a header");
    assert_eq!((&again.header, again.kind), (&message.header, message.kind));
    match &message.body {
        Body::Request(Request::Uplink(uplink)) => {
            assert!((1..=GATEWAYS_MAX).contains(&uplink.gateways.len()));
            let mut tokens =
                uplink.gateways.iter().flat_map(|one| &one.token).chain([&uplink.token]);
            assert!(tokens.all(|token| token.len() <= TOKEN_BYTES_MAX));
            assert!(!uplink.airtime().is_zero());
        }
        Body::Answer(answer) | Body::Notification(answer) if answer.bad_downlink.is_some() => {}
        Body::Request(_) | Body::Answer(_) | Body::Notification(_) => {
            assert_eq!(again.body, message.body);
        }
        Body::Malformed(_) => {}
    }
}
