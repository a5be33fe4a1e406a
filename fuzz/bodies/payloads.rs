//! Checks the parsers around payloads: Cayenne LPP, the numbers of an object, the URL of an
//! integration, a Basic login, and the framing of gRPC.

use codec::{Output, Task, cayenne_lpp};
use integration::target::{Kind, Target};
use proto::framing::{frame, take_message};

/// Takes the input as a payload, as JSON, as a URL, as a login and as the body of a call.
pub fn run(bytes: &[u8]) {
    let decode = |bytes| cayenne_lpp::run(&Task::Decode { bytes, f_port: 1 }).result;
    let payload = bytes.iter().copied().take(codec::PAYLOAD_BYTES_MAX).collect();
    if let Ok(Output::Object(object)) = decode(payload) {
        let encoded = cayenne_lpp::run(&Task::Encode { object: object.clone(), f_port: Some(1) });
        let Ok(Output::Payload { bytes, .. }) = encoded.result else { panic!("{encoded:?}") };
        assert_eq!(decode(bytes), Ok(Output::Object(object)));
    }
    let url = String::from_utf8_lossy(bytes).into_owned();
    assert!(codec::numbers(&url, &[]).iter().all(|(_, number)| number.is_finite()));
    assert!(secrets::basic_login(&url).is_none_or(|(name, _)| !name.contains(':')));
    for kind in [Kind::InfluxDb, Kind::PostgreSql, Kind::Mqtt, Kind::Kafka] {
        let target = Target { kind, url: url.clone(), ..Target::default() };
        if let (Ok(()), Ok(parts)) = (target.check(), target.url()) {
            assert!(parts.servers()[0].contains(&parts.host) && !parts.origin().contains('@'));
        }
    }
    if let Ok(Some(message)) = take_message(&mut bytes.to_vec(), 1_024) {
        assert!(message.len() <= 1_024 && (bytes[0] != 0 || bytes.starts_with(&frame(&message))));
        proto::reflection::answer(&message).ok();
    }
}
