//! Tests requests and answers. The wrapped keys are those of RFC 3394 §4.1 to §4.3.

use lorawan::Key;
use serde_json::{Value, json};

use super::*;

const KEK: &str = "000102030405060708090A0B0C0D0E0F101112131415161718191A1B1C1D1E1F";
const KEY: &str = "00112233445566778899AABBCCDDEEFF";
const WRAPPED: [&str; 3] = [
    "1FA68B0A8112B447AEF34BD8FB5A7B829D3E862371D2CFE5",
    "96778B25AE6CA435F92B5B97C050AED2468AB8A17AD84E5D",
    "64E8C3F9CE0F5BA263E9777905818A2A93C8191E7D6E8AE7",
];

fn request() -> JoinReq {
    JoinReq {
        net_id: "000013".parse().unwrap(),
        join_eui: "70b3d57ed0000001".parse().unwrap(),
        transaction_id: 4_000_000_000,
        mac_version: "1.0.0",
        phy_payload: vec![0; 23],
        dev_eui: "0102030405060708".parse().unwrap(),
        dev_addr: "26000001".parse().unwrap(),
        dl_settings: 0x03,
        rx_delay: 1,
        cf_list: None,
    }
}

fn key() -> Key {
    KEY.parse().unwrap()
}

fn respond(status: u16, body: &str) -> Result<JoinAns, AnswerError> {
    let keks = [32, 48, 64].map(|digits| (format!("ns{digits}"), KEK[..digits].parse().unwrap()));
    request().read_answer(&HttpAnswer { status, body: body.into() }, &keks.into())
}

/// Reads a good answer with these fields replaced.
fn read(changes: Value) -> Result<JoinAns, AnswerError> {
    let mut answer = json!({
        "ProtocolVersion": "1.0", "MessageType": "JoinAns", "TransactionID": 4_000_000_000_u32,
        "SenderID": "70B3D57ED0000001", "ReceiverID": "0x000013", "Lifetime": 0,
        "Result": {"ResultCode": "Success"}, "PHYPayload": format!("20{}", "ab".repeat(16)),
        "NwkSKey": {"KEKLabel": "", "AESKey": KEY}, "AppSKey": {"AESKey": KEY}, "Vendor": [1],
    });
    answer.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    respond(200, &answer.to_string())
}

#[test]
fn an_ns_id_makes_a_request_of_version_1_1() {
    let json = |ns_id| serde_json::from_slice::<Value>(&request().to_json(ns_id)).unwrap();
    let mut expected = json!({
        "ProtocolVersion": "1.0", "SenderID": "000013", "ReceiverID": "70b3d57ed0000001",
        "TransactionID": 4_000_000_000_u32, "MessageType": "JoinReq", "MACVersion": "1.0",
        "PHYPayload": "00".repeat(23), "DevEUI": "0102030405060708", "DevAddr": "26000001",
        "DLSettings": "03", "RxDelay": 1,
    });
    assert_eq!(json(None), expected);
    expected["ProtocolVersion"] = json!("1.1");
    expected["SenderNSID"] = json!("ec656e0000000001");
    assert_eq!(json("EC656E0000000001".parse().ok()), expected);
}

#[test]
fn keys_are_opened_with_a_kek_of_any_size() {
    for (digits, wrapped) in [32, 48, 64].into_iter().zip(WRAPPED) {
        let envelope = json!({"KEKLabel": format!("ns{digits}"), "AESKey": wrapped});
        let answer = read(json!({"NwkSKey": envelope, "AppSKey": envelope})).unwrap();
        assert_eq!((answer.network_keys, answer.app_s_key), ([key(), key(), key()], Ok(key())));
    }
}

#[test]
fn an_app_s_key_that_is_not_for_the_network_is_passed_on() {
    let envelope = json!({"KEKLabel": "app", "AESKey": WRAPPED[0]});
    let answer = read(json!({"AppSKey": envelope, "SessionKeyID": "0A0b"})).unwrap();
    let wrapped =
        KeyEnvelope { kek_label: "app".into(), aes_key: hex::decode(WRAPPED[0]).unwrap() };
    let context = JoinServerContext { session_key_id: vec![10, 11], app_s_key: Some(wrapped) };
    assert_eq!(answer.app_s_key, Err(context));
    assert_eq!(read(json!({"AppSKey": null})).unwrap().app_s_key, Err(Default::default()));
}

#[test]
fn a_session_of_1_1_needs_three_network_keys() {
    let answer = |keys: &[&str]| {
        let mut body = json!({"MessageType": "JoinAns", "TransactionID": 4_000_000_000_u32,
            "Result": {"ResultCode": "Success"}, "PHYPayload": format!("20{}", "ab".repeat(32))});
        keys.iter().for_each(|name| body[*name] = json!({"AESKey": KEY}));
        let answer = HttpAnswer { status: 200, body: body.to_string().into() };
        JoinReq { dl_settings: 0x80, ..request() }.read_answer(&answer, &Keks::new()).err()
    };
    assert_eq!(answer(&["FNwkSIntKey", "SNwkSIntKey", "NwkSEncKey"]), None);
    assert_eq!(answer(&["NwkSKey"]), Some(AnswerError::Field("FNwkSIntKey")));
}

#[test]
fn each_flaw_of_an_answer_is_named() {
    let wrapped = |label| json!({"KEKLabel": label, "AESKey": WRAPPED[0]});
    for (changes, text) in [
        (json!({"TransactionID": 7}), "its TransactionID differs"),
        (json!({"MessageType": "HomeNSAns"}), "its MessageType differs"),
        (json!({"SenderID": "70b3d57ed0000002"}), "its SenderID differs"),
        (json!({"DevEUI": "0102030405060709"}), "its DevEUI differs"),
        (json!({"PHYPayload": "20ab"}), "no valid PHYPayload"),
        (json!({"NwkSKey": null}), "no valid NwkSKey"),
        (json!({"AppSKey": KEY}), "no valid AppSKey"),
        (json!({"NwkSKey": wrapped("other")}), "NwkSKey is wrapped with the KEK `other`"),
        (json!({"AppSKey": wrapped("ns64")}), "AppSKey is wrapped with another key"),
        (json!({"AppSKey": wrapped("")}), "AppSKey has 24 bytes"),
        (json!({"AppSKey": null, "SessionKeyID": "00".repeat(257)}), "no valid SessionKeyID"),
        (json!({"Vendor": "x".repeat(ANSWER_BYTES_MAX)}), "no message"),
        (json!({"Result": {"ResultCode": "Odd", "Description": "a\nb"}}), "with Odd: a b"),
    ] {
        let error = read(changes).unwrap_err().to_string();
        assert!(error.contains(text), "{error}");
    }
}

#[test]
fn a_response_without_a_join_ans_is_explained() {
    let bare = respond(400, r#"{"ResultCode": "UnkownReceiver"}"#).unwrap_err();
    assert_eq!(bare.to_string(), "refuses it with UnkownReceiver");
    assert_eq!(respond(401, "<html>"), Err(AnswerError::Status(401)));
    assert_eq!(respond(200, "<html>"), Err(AnswerError::NoMessage));
    assert_eq!(respond(200, ""), Err(AnswerError::Empty));
}
