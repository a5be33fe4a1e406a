//! Messages as other servers write them.

use serde_json::{Value, json};

use super::*;
use crate::{AnswerError, HttpAnswer};

fn pr_start_req() -> Value {
    json!({
        "ProtocolVersion": "1.1", "SenderID": "0xC00053", "ReceiverID": "0x000013",
        "SenderNSID": "0x6081f9413229ad32", "TransactionID": 7, "MessageType": "PRStartReq",
        "DedupWindowSize": 400, "PHYPayload": "0x400403022600010001AABBCCDDEE",
        "ULMetaData": {
            "DataRate": 5, "ULFreq": 867.3, "RecvTime": "2027-01-04T10:00:00.123456789+00:00",
            "RFRegion": "as923-1", "FNSULToken": "0x01", "Margin": null,
            "GWInfo": [
                {"ID": "0x0102030405060708", "RSSI": -101.5, "SNR": 7.25, "DLAllowed": true},
                {"ID": "0a0b0c0d", "ULToken": "02", "DLAllowed": false, "Lat": 52.5, "Lon": 13.4},
            ],
        },
    })
}

fn uplink_of(message: &Value) -> Result<UplinkData, Malformed> {
    match Message::read(message)?.body {
        Body::Request(Request::Uplink(uplink)) => Ok(uplink),
        Body::Malformed(why) => Err(why),
        other @ (Body::Request(_) | Body::Answer(_) | Body::Notification(_)) => panic!("{other:?}"),
    }
}

#[test]
fn an_uplink_is_read_in_other_spellings_and_comes_back_the_same() {
    let uplink = uplink_of(&pr_start_req()).unwrap();
    assert_eq!((uplink.region.name, uplink.frequency_hz), ("AS923", 867_300_000));
    assert_eq!(uplink.received_at.unwrap().unix_micros() % 1_000_000, 123_456);
    let [one, two] = &uplink.gateways[..] else { panic!("two gateways") };
    assert_eq!((one.rssi_dbm, one.snr_ddb, &one.token), (Some(-102), Some(73), &Some(vec![])));
    assert_eq!((&two.token, two.location.map(|it| it.latitude)), (&None, Some(52.5)));

    let message = Message::read(&pr_start_req()).unwrap();
    assert_eq!(Message::read(&message.to_json()).unwrap(), message);
    assert!(!message.to_json().to_string().contains("null"));
    let back = message.header.reversed("ec656e0000000001".parse().ok());
    assert_eq!(back.ns_ids.map(|id| id.is_some()), [true; 2]);
    assert_eq!(back.receiver, [0xC0, 0, 0x53]);
}

/// Source: helium/helium-packet-router, src/protocols/http/hpr_http_roaming.erl.
#[test]
fn heliums_regions_gateways_and_notifications_are_read() {
    let mut message = pr_start_req();
    message["ULMetaData"]["GWInfo"] = json!([{"GWID": "0x0102"}]);
    message["ULMetaData"]["ULFreq"] = json!(868.099_975_585_937_5);
    for (name, region) in [("AS923_1B", "AS923"), ("AU915_SB2", "AU915"), ("EU868_A", "EU868")] {
        message["ULMetaData"]["RFRegion"] = json!(name);
        let uplink = uplink_of(&message).unwrap();
        assert_eq!((uplink.region.name, uplink.frequency_hz), (region, 868_100_000));
        assert_eq!(uplink.gateways[0].id, [1, 2]);
    }
    message["MessageType"] = json!("PRStartNotif");
    message["Result"] = json!({"ResultCode": "XmitFailed"});
    assert!(matches!(Message::read(&message).unwrap().body, Body::Notification(_)));
}

#[test]
fn a_join_accept_needs_no_delay_and_one_without_a_window_is_named() {
    let mut message = json!({"Result": {"ResultCode": "Success"}, "PHYPayload": "20".repeat(17),
        "DLMetaData": {"DLFreq1": 868.1, "DataRate1": 5}});
    assert_eq!(Answer::read(&message).unwrap().downlink.unwrap().rx1_delay_s, 5);
    message["DLMetaData"] = json!({});
    let why = Answer::read(&message).unwrap().bad_downlink.unwrap();
    assert_eq!(why, "DLFreq1 or DataRate1 is missing or not valid");
}

#[test]
fn a_frequency_survives_a_reader_that_truncates() {
    for hz in (863_000_000..928_000_000).step_by(12_500) {
        assert_eq!((fields::megahertz(hz) * 1e6).floor(), f64::from(hz));
    }
}

#[test]
fn a_token_of_a_megabyte_costs_the_answer_and_not_the_frame() {
    let mut message = pr_start_req();
    message["ULMetaData"]["FNSULToken"] = json!("ab".repeat(1 << 20));
    let uplink = uplink_of(&message).unwrap();
    assert!(uplink.has_bad_token && uplink.token.is_empty());
    assert!(uplink.gateways.iter().all(|one| one.token.is_none()));
}

#[test]
fn a_refusal_names_the_field() {
    for (field, value) in [("DataRate", json!(15)), ("ULFreq", json!(-1)), ("RFRegion", json!(""))]
    {
        let mut message = pr_start_req();
        message["ULMetaData"][field] = value;
        assert_eq!(uplink_of(&message), Err(Malformed(field)));
    }
    assert_eq!(uplink_of(&json!({"MessageType": "JoinReq"})), Err(Malformed("MessageType")));
}

#[test]
fn a_response_is_an_answer_a_promise_of_one_or_an_error() {
    let header = Header { transaction_id: 7, ..Header::default() };
    let read = |status, body: &str| {
        let answer = header.read_response(&HttpAnswer { status, body: body.into() });
        answer.map(|answer| answer.map(|it| it.code))
    };
    let answer =
        |id, code| json!({"TransactionID": id, "Result": {"ResultCode": code}}).to_string();
    assert_eq!(read(200, &answer(7, "Success")), Ok(Some("Success".into())));
    assert_eq!(read(400, &answer(7, "Deferred")), Ok(Some("Deferred".into())));
    assert_eq!(read(200, ""), Ok(None));
    assert_eq!(read(502, "<html>"), Err(AnswerError::Status(502)));
    assert_eq!(read(200, &answer(8, "Success")), Err(AnswerError::OtherRequest("TransactionID")));
}
