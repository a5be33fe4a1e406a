//! Tests of TX_ACK datagrams, as different packet forwarders write them.

use lorawan::TxStatus;

use super::{datagram, header};
use crate::semtech::{TxReply, Upstream, parse_upstream};

#[test]
fn every_form_of_tx_ack_reads() {
    let reply = |body: &[u8]| match parse_upstream(&datagram(0x05, body)) {
        Ok(Upstream::TxAck(seen, reply)) => {
            assert_eq!(seen.token, 0x1234);
            Ok(reply)
        }
        Ok(other) => panic!("{other:?}"),
        Err(error) => Err(error.reason()),
    };
    let failed = |status| Ok(TxReply { status, power_used_dbm: None });
    assert_eq!(reply(b""), Ok(TxReply::OK));
    assert_eq!(reply(b"\0"), Ok(TxReply::OK));
    assert_eq!(reply(br#"{"txpk_ack":{}}"#), Ok(TxReply::OK));
    assert_eq!(reply(br#"{"txpk_ack":{"error":"NONE"}}"#), Ok(TxReply::OK));
    let names = [
        ("TOO_LATE", TxStatus::TooLate),
        ("TOO_EARLY", TxStatus::TooEarly),
        ("COLLISION_PACKET", TxStatus::CollisionPacket),
        ("COLLISION_BEACON", TxStatus::CollisionBeacon),
        ("TX_FREQ", TxStatus::TxFreq),
        ("TX_POWER", TxStatus::TxPower),
        ("GPS_UNLOCKED", TxStatus::GpsUnlocked),
        ("QUEUE_FULL", TxStatus::QueueFull),
        ("UNKNOWN", TxStatus::InternalError),
        ("WHATEVER", TxStatus::InternalError),
    ];
    for (name, status) in names {
        let body = format!(r#"{{"txpk_ack":{{"error":"{name}"}}}}"#);
        assert_eq!(reply(body.as_bytes()), failed(status), "{name}");
        if name != "WHATEVER" {
            let encoded = TxReply { status, power_used_dbm: None }.encode(header());
            assert_eq!(encoded, datagram(0x05, body.as_bytes()));
        }
    }
    // The parser also handles TX_ACK bodies that deviate from Semtech's format.
    for (body, status) in [
        ("{}", TxStatus::Ok),
        (r#"{"txpk_ack":null}"#, TxStatus::Ok),
        (r#"{"txpk_ack":{"error":NONE}}"#, TxStatus::Ok),
        (r#"{"txpk_ack":{"error":TOO_LATE}}"#, TxStatus::TooLate),
        (r#"{"error":"TX_FREQ"}"#, TxStatus::TxFreq),
        (r#"{"txpk_ack":{"error":1}}"#, TxStatus::InternalError),
        (r#"{"txpk_ack":{"error":"NONE","error":"TOO_LATE"}}"#, TxStatus::InternalError),
    ] {
        assert_eq!(reply(body.as_bytes()), failed(status), "{body}");
    }
    let warned = TxReply { status: TxStatus::Ok, power_used_dbm: Some(20) };
    assert_eq!(reply(br#"{"txpk_ack":{"warn":"TX_POWER","value":"20"}}"#), Ok(warned));
    assert_eq!(reply(br#"{"txpk_ack":{"warn":"TX_POWER","value":20}}"#), Ok(warned));
    assert_eq!(reply(br#"{"txpk_ack":{"error":"NONE","warn":"TX_POWER","value":20}}"#), Ok(warned));
    assert_eq!(parse_upstream(&warned.encode(header())), Ok(Upstream::TxAck(header(), warned)));
    assert_eq!(TxReply::OK.encode(header()), datagram(0x05, b""));
    for (body, reason) in [(&b"{"[..], "json"), (b"[]", "shape"), (br#"{"txpk_ack":[]}"#, "shape")]
    {
        assert_eq!(reply(body), Err(reason), "{}", String::from_utf8_lossy(body));
    }
}
