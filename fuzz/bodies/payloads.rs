//! Checks the parsers around payloads: Cayenne LPP, the numbers of an object, and the URL of an
//! integration.

use codec::{Output, Task, cayenne_lpp};
use integration::target::{Kind, Target};

/// Takes the input as a payload, as JSON and as a URL.
pub fn run(bytes: &[u8]) {
    let decode = |bytes| cayenne_lpp::run(&Task::Decode { bytes, f_port: 1 }).result;
    let payload = bytes.iter().copied().take(codec::PAYLOAD_BYTES_MAX).collect();
    if let Ok(Output::Object(object)) = decode(payload) {
        let encoded = cayenne_lpp::run(&Task::Encode { object: object.clone(), f_port: Some(1) });
        let Ok(Output::Payload { bytes, .. }) = encoded.result else { panic!("{encoded:?}") };
        assert_eq!(decode(bytes), Ok(Output::Object(object)));
    }
    let url = String::from_utf8_lossy(bytes).into_owned();
    assert!(codec::numbers(&url).iter().all(|(_, number)| number.is_finite()));
    let (headers, signing_secret, events) = Default::default();
    let target = Target { kind: Kind::InfluxDb, url, headers, signing_secret, events };
    if target.check().is_ok() {
        assert!(target.origin().is_some_and(|origin| origin.authority.contains(&origin.host)));
    }
}
