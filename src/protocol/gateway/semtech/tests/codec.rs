//! Tests the Semtech UDP decoder and encoder, using datagrams from real packet forwarders as well
//! as malformed datagrams.

mod tx_ack;

use bytes::Bytes;
use clock::{GpsTime, WallTime};
use lorawan::{CodeRate, CrcStatus, GatewayEui, LrFhssCodeRate, Modulation};
use proptest::prelude::*;

use crate::semtech::{
    AckKind, DATAGRAM_LEN_MAX, DatagramError, Downstream, Header, PushData, RXPK_MAX, Rxpk,
    RxpkError, Stat, TxTiming, Txpk, TxpkError, Upstream, Version, encode_ack, encode_pull_data,
    parse_downstream, parse_upstream,
};

const EUI: [u8; 8] = [0xAA, 0x55, 0x5A, 0, 0, 0, 1, 1];
/// An `rxpk` object as lora_pkt_fwd 4.0.1 writes it.
const RXPK: &str = concat!(
    r#"{"tmst":3512348611,"chan":2,"rfch":1,"freq":866.349812,"stat":1,"modu":"LORA","#,
    r#""datr":"SF7BW125","codr":"4/6","lsnr":5.1,"rssi":-35,"size":4,"data":"AQIDBA=="}"#
);

fn header() -> Header {
    Header { version: Version::V2, token: 0x1234, gateway: GatewayEui::from_be_bytes(EUI) }
}

fn datagram(kind: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![2, 0x12, 0x34, kind];
    bytes.extend_from_slice(&EUI);
    bytes.extend_from_slice(body);
    bytes
}

fn push(json: &str) -> Result<PushData, DatagramError> {
    match parse_upstream(&datagram(0x00, json.as_bytes()))? {
        Upstream::PushData(seen, push) => {
            assert_eq!(seen, header());
            Ok(push)
        }
        other @ (Upstream::PullData(_) | Upstream::TxAck(..)) => panic!("{other:?}"),
    }
}

/// Decodes the sample `rxpk` after a text substitution: `from` is the text to replace, and `to` is
/// the replacement.
fn rxpk_with(from: &str, to: &str) -> Result<Rxpk, RxpkError> {
    assert!(RXPK.contains(from), "{from} is in the sample");
    one(&RXPK.replace(from, to))
}

fn one(rxpk: &str) -> Result<Rxpk, RxpkError> {
    // The datagram contains the frame under test followed by a valid frame. An error in the first
    // frame must never prevent the second frame from being decoded.
    let mut push = push(&format!(r#"{{"rxpk":[{rxpk},{RXPK}]}}"#)).unwrap();
    let last = push.rxpks.pop().unwrap();
    assert_eq!(last.tmst, Some(3_512_348_611));
    match push.refused.pop() {
        Some(error) => Err(error),
        None => Ok(push.rxpks.pop().unwrap()),
    }
}

#[test]
fn a_frame_as_the_reference_forwarder_writes_it() {
    let rxpk = one(RXPK).unwrap();
    let expected = Rxpk {
        phy_payload: Bytes::from_static(&[1, 2, 3, 4]),
        gateway_time: None,
        gps_time: None,
        is_stored: false,
        frequency_hz: 866_349_812,
        modulation: Modulation::Lora {
            spreading_factor: 7,
            bandwidth_hz: 125_000,
            code_rate: CodeRate::Cr46,
        },
        rssi_dbm: Some(-35),
        snr_ddb: Some(51),
        channel: 2,
        rf_chain: 1,
        antenna: 0,
        board: None,
        tmst: Some(3_512_348_611),
        crc: CrcStatus::Ok,
        extras: None,
    };
    assert_eq!(rxpk, expected);
    // Encoding the decoded `rxpk` must reproduce the original JSON.
    let written = PushData { rxpks: vec![expected], ..PushData::default() }.encode(header());
    assert_eq!(written, datagram(0x00, format!(r#"{{"rxpk":[{RXPK}]}}"#).as_bytes()));
}

#[test]
fn only_a_frame_that_is_marked_as_delayed_is_stored() {
    for (value, is_stored) in [("true", true), ("false", false), ("null", false)] {
        let rxpk = one(&RXPK.replacen('{', &format!(r#"{{"delayed":{value},"#), 1)).unwrap();
        assert_eq!(rxpk.is_stored, is_stored, "{value}");
        let push = PushData { rxpks: vec![rxpk], ..PushData::default() };
        assert_eq!(parse_upstream(&push.encode(header())), Ok(Upstream::PushData(header(), push)));
    }
}

#[test]
fn what_forwarders_leave_out_or_add_does_not_matter() {
    let bare = r#"{"tmst":7,"freq":868.1,"datr":"SF12BW125","rssi":-120.4,"lsnr":-20.25,
        "data":"AQIDBA"}"#;
    let rxpk = one(bare).unwrap();
    assert_eq!((rxpk.tmst, rxpk.rssi_dbm, rxpk.snr_ddb), (Some(7), Some(-120), Some(-203)));
    assert_eq!((rxpk.crc, rxpk.channel, rxpk.rf_chain), (CrcStatus::None, 0, 0));
    assert_eq!(rxpk.phy_payload.as_ref(), [1, 2, 3, 4]);

    let more = RXPK.replace(
        r#""chan""#,
        r#""jver":1,"rssis":-36,"foff":-1200,"mid":8,"brd":[{"x":{}}],"codr2":null,"chan""#,
    );
    assert_eq!(one(&more), one(RXPK));
    assert_eq!(rxpk_with("AQIDBA==", "AQIDBA"), one(RXPK));
    assert_eq!(rxpk_with("AQIDBA==", "AQIDBA="), one(RXPK));
    assert_eq!(rxpk_with(r#","chan":2"#, r#","chan":null"#).unwrap().channel, 0);

    let timed = rxpk_with(
        r#""chan""#,
        r#""time":"2013-03-31T16:21:17.528002Z","tmms":1048771293528,"chan""#,
    )
    .unwrap();
    let time: WallTime = "2013-03-31T16:21:17.528002Z".parse().unwrap();
    assert_eq!(timed.gateway_time, Some(time));
    assert_eq!(timed.gps_time, Some(GpsTime::from_micros(1_048_771_293_528_000)));
    assert_eq!(rxpk_with(r#""chan""#, r#""time":"soon","chan""#), one(RXPK));
}

#[test]
fn fsk_has_a_number_for_a_data_rate_and_neither_code_rate_nor_snr() {
    let fsk = r#"{"tmst":1,"chan":8,"rfch":0,"freq":868.8,"stat":1,"modu":"FSK","datr":50000,
        "rssi":-75,"size":4,"data":"AQIDBA=="}"#;
    let rxpk = one(fsk).unwrap();
    assert_eq!(rxpk.modulation, Modulation::Fsk { bitrate_bps: 50_000, deviation_hz: 25_000 });
    assert_eq!((rxpk.snr_ddb, rxpk.rssi_dbm), (Some(0), Some(-75)));
}

#[test]
fn lr_fhss_names_its_channel_width() {
    let fhss = r#"{"tmst":1,"freq":867.5,"stat":1,"modu":"LR-FHSS","datr":"M0CW336","codr":"4/6",
        "hpw":8,"rssi":-75,"size":4,"data":"AQIDBA=="}"#;
    let modulation =
        Modulation::LrFhss { channel_width_hz: 336_000, code_rate: LrFhssCodeRate::TwoThirds };
    assert_eq!(one(fhss).unwrap().modulation, modulation);
    let written = PushData { rxpks: vec![one(fhss).unwrap()], ..PushData::default() };
    let read = parse_upstream(&written.encode(header()));
    assert_eq!(read, Ok(Upstream::PushData(header(), written)));
}

#[test]
fn of_several_antennas_the_best_signal_counts() {
    let rsig = RXPK.replace(
        r#""lsnr":5.1,"rssi":-35"#,
        r#""rsig":[{"ant":0,"chan":7,"lsnr":-3,"rssic":-80},
            {"ant":1,"chan":23,"lsnr":9.5,"rssic":-70,"etime":"x"},
            {"ant":2,"chan":9,"lsnr":9.5,"rssic":-71},{"ant":3}]"#,
    );
    let rxpk = one(&rsig).unwrap();
    assert_eq!(
        (rxpk.antenna, rxpk.channel, rxpk.snr_ddb, rxpk.rssi_dbm),
        (1, 23, Some(95), Some(-70))
    );
}

#[test]
fn a_figure_that_is_missing_costs_the_figure_alone() {
    type Metadata = (Option<u32>, Option<i16>, Option<i16>);
    let table: &[(&str, &str, Metadata)] = &[
        (r#""tmst":3512348611,"#, "", (None, Some(-35), Some(51))),
        (r#""lsnr":5.1,"#, "", (Some(3_512_348_611), Some(-35), None)),
        (r#","rssi":-35"#, "", (Some(3_512_348_611), None, Some(51))),
        (r#""lsnr":5.1,"rssi":-35"#, r#""rsig":[{"ant":3}]"#, (Some(3_512_348_611), None, None)),
        ("-35", "-3500", (Some(3_512_348_611), None, Some(51))),
        ("5.1", "1e300", (Some(3_512_348_611), Some(-35), None)),
    ];
    for (from, to, metadata) in table {
        let rxpk = rxpk_with(from, to).expect(from);
        assert_eq!((rxpk.tmst, rxpk.rssi_dbm, rxpk.snr_ddb), *metadata, "{from} -> {to}");
        let push = PushData { rxpks: vec![rxpk], ..PushData::default() };
        assert_eq!(parse_upstream(&push.encode(header())), Ok(Upstream::PushData(header(), push)));
    }
}

/// Each table row lists a substring of the sample `rxpk`, the text to substitute for that
/// substring, and the expected decoded frame. The unusual field values in the table are values that
/// real packet forwarders have sent.
#[test]
fn an_odd_side_field_costs_itself_alone() {
    let same = one(RXPK).unwrap();
    let wide = Rxpk { tmst: Some(1), ..same.clone() };
    let cr45 =
        Modulation::Lora { spreading_factor: 7, bandwidth_hz: 125_000, code_rate: CodeRate::Cr45 };
    let plain = Rxpk { modulation: cr45, ..same.clone() };
    let unchecked = Rxpk { crc: CrcStatus::None, ..same.clone() };
    let table: &[(&str, &str, &Rxpk)] = &[
        ("3512348611", r#""3512348611""#, &same),
        ("3512348611", "3512348611.0", &same),
        ("3512348611", "3.512348611E9", &same),
        ("3512348611", "-782618685", &same),
        ("3512348611", "4294967297", &wide),
        ("3512348611", "18446744069414584321", &wide),
        ("866.349812", r#""866.349812""#, &same),
        ("866.349812", "866349.812", &same),
        ("866.349812", "866349812", &same),
        (r#""stat":1"#, r#""stat":"1""#, &same),
        (r#""stat":1"#, r#""stat":1,"stat":1"#, &same),
        (r#""stat":1"#, r#""stat":2"#, &unchecked),
        (r#""stat":1"#, r#""stat":"ok""#, &unchecked),
        (r#""modu":"LORA","#, "", &same),
        (r#""modu":"LORA""#, r#""modu":"lora""#, &same),
        ("SF7BW125", "SF7 BW125", &same),
        ("SF7BW125", "sf7bw125", &same),
        (r#""4/6""#, r#""OFF""#, &plain),
        (r#","codr":"4/6""#, "", &plain),
        ("5.1", r#""5.1""#, &same),
        ("-35", "-3.5e1", &same),
        (r#""chan":2"#, r#""chan":"2""#, &same),
        (r#""rfch":1"#, r#""rfch":1.0"#, &same),
        (r#""size":4"#, r#""size":8"#, &same),
        (r#""size":4"#, r#""size":null"#, &same),
        (r#""chan""#, r#""tmms":18446744073709551615,"time":"now","chan""#, &same),
        ("AQIDBA==", "AQIDBA", &same),
        ("AQIDBA==", r"AQID\nBA==\n", &same),
    ];
    for (from, to, expected) in table {
        assert_eq!(rxpk_with(from, to).as_ref(), Ok(*expected), "{from} -> {to}");
    }
    let url_safe = rxpk_with("AQIDBA==", "-_-_").unwrap();
    assert_eq!(Ok(url_safe), rxpk_with("AQIDBA==", "+/+/"));
}

#[test]
fn what_is_no_json_costs_no_frame_where_its_meaning_is_plain() {
    let frames = |body: &[u8]| match parse_upstream(&datagram(0x00, body)) {
        Ok(Upstream::PushData(_, push)) => {
            (push.rxpks.len(), push.refused.len(), push.stat.is_some())
        }
        other => panic!("{other:?}"),
    };
    let with = |from: &str, to: &str| format!(r#"{{"rxpk":[{}]}}"#, RXPK.replace(from, to));
    assert_eq!(frames(with("5.1", "nan").as_bytes()), (1, 0, false));
    assert_eq!(frames(with("-35", "-inf").as_bytes()), (1, 0, false));
    assert_eq!(frames(format!(r#"{{"rxpk":{RXPK}}}"#).as_bytes()), (1, 0, false), "no array");
    assert_eq!(frames(format!("\u{FEFF}{{\"rxpk\":[{RXPK}]}}\0\x07").as_bytes()), (1, 0, false));
    let mut latin = format!(r#"{{"rxpk":[{RXPK}],"stat":{{"ackr":nan,"desc":"Z"#).into_bytes();
    latin.extend_from_slice(b"\xFCrich\"}}");
    assert_eq!(frames(&latin), (1, 0, true));
}

#[test]
fn a_frame_outlasts_its_neighbours_and_a_field_that_comes_twice() {
    let table = [
        (format!(r#"{{"rxpk":[{RXPK}],"rxpk":[{RXPK}]}}"#), 2, 0),
        (format!(r#"{{"stat":{{}},"rxpk":[{RXPK}],"stat":{{"rxnb":1}}}}"#), 1, 0),
        (format!(r#"{{"rxpk":[1e999,{RXPK}]}}"#), 1, 1),
        (format!(r#"{{"rxpk":["\ud800",{{"\ud800":1}},{RXPK}]}}"#), 1, 2),
    ];
    for (json, frames, refused) in table {
        let push = push(&json).unwrap();
        assert_eq!((push.rxpks.len(), push.refused.len()), (frames, refused), "{json}");
    }
}

#[test]
fn a_bad_frame_is_refused_alone_and_for_a_reason() {
    let long = "A".repeat(348);
    let table: &[(&str, &str, &str)] = &[
        (r#""stat":1"#, r#""stat":-1"#, "crc_bad"),
        ("866.349812", "1e999", "frequency"),
        ("866.349812", "99", "frequency"),
        (r#""freq":866.349812,"#, "", "fields"),
        (r#""datr":"SF7BW125","#, "", "fields"),
        (r#","data":"AQIDBA==""#, "", "fields"),
        (r#""data":"AQIDBA==""#, r#""data":"AQIDBA==","data":"AQIDBQ==""#, "fields"),
        ("866.349812", "-866.3", "frequency"),
        ("866.349812", "0", "frequency"),
        (r#""SF7BW125""#, r#""SF13BW125""#, "modulation"),
        (r#""SF7BW125""#, r#""SF7BW126""#, "modulation"),
        (r#""SF7BW125""#, r#""SF+7BW125""#, "modulation"),
        (r#""SF7BW125""#, r#""SFBW""#, "modulation"),
        (r#""SF7BW125""#, "{}", "fields"),
        (r#""SF7BW125""#, "499", "modulation"),
        (r#""LORA","datr":"SF7BW125""#, r#""LR-FHSS","datr":"M0CW138""#, "modulation"),
        (r#""LORA","datr":"SF7BW125""#, r#""LR-FHSS","datr":"M1CW137""#, "modulation"),
        (r#""SF7BW125","codr":"4/6""#, r#""M0CW137","codr":"OFF""#, "modulation"),
        ("AQIDBA==", "AQID*A==", "base64"),
        ("AQIDBA==", "A", "base64"),
        ("AQIDBA==", "", "payload_length"),
        ("AQIDBA==", &long, "payload_length"),
        (r#""AQIDBA==""#, "[1,2,3,4]", "fields"),
    ];
    for (from, to, reason) in table {
        let error = rxpk_with(from, to).expect_err(to);
        assert_eq!(error.reason(), *reason, "{from} -> {to}: {error}");
    }
    assert_eq!(one("[]").unwrap_err().reason(), "fields");
    assert_eq!(one("null").unwrap_err().reason(), "fields");
}

#[test]
fn size_and_payload_limits_are_exact() {
    let text = |len: usize| {
        let payload = Bytes::from(vec![0xA5; len]);
        let rxpk = Rxpk { phy_payload: payload, ..one(RXPK).unwrap() };
        let bytes = PushData { rxpks: vec![rxpk], ..PushData::default() }.encode(header());
        let Ok(Upstream::PushData(_, push)) = parse_upstream(&bytes) else { panic!("{bytes:?}") };
        push
    };
    assert_eq!(text(255).rxpks[0].phy_payload.len(), 255);
    assert_eq!(text(256).refused, [RxpkError::PayloadLength(256)]);
}

#[test]
fn hostile_bodies_are_refused_whole() {
    let nested =
        |name, depth| format!(r#"{{"{name}":{}1{}}}"#, "[".repeat(depth), "]".repeat(depth));
    let table: Vec<(Vec<u8>, &str)> = vec![
        (vec![], "json"),
        (b"{".to_vec(), "json"),
        (b"{}".to_vec(), "empty"),
        (b"[]".to_vec(), "shape"),
        (b"null".to_vec(), "shape"),
        (br#"[[],{}]"#.to_vec(), "shape"),
        (br#"{"rxpk":null}"#.to_vec(), "empty"),
        (br#"{"rxpk":"x"}"#.to_vec(), "shape"),
        (br#"{"rxpk":[]} x"#.to_vec(), "json"),
        (b"{\"rxpk\":[\xFF]}".to_vec(), "json"),
        (nested("x", 30_000).into_bytes(), "empty"),
        (nested("rxpk", 30_000).into_bytes(), "json"),
        (vec![b'['; DATAGRAM_LEN_MAX - 12], "shape"),
        (vec![b'"'; DATAGRAM_LEN_MAX - 12], "shape"),
        (vec![b' '; DATAGRAM_LEN_MAX - 11], "too_long"),
    ];
    for (body, reason) in table {
        let shown = String::from_utf8_lossy(&body[..body.len().min(40)]).into_owned();
        let error = parse_upstream(&datagram(0x00, &body)).expect_err(&shown);
        assert_eq!(error.reason(), reason, "{shown}: {error}");
        assert!(error.to_string().len() < 300, "{shown}");
    }
    assert_eq!(push("{\"rxpk\":[]}\0").unwrap(), PushData::default());
}

#[test]
fn hostile_heads_are_refused() {
    let with = |position: usize, byte: u8| {
        let mut bytes = datagram(0x02, b"");
        bytes[position] = byte;
        bytes
    };
    for len in 0..12 {
        let error = parse_upstream(&datagram(0x02, b"")[..len]).unwrap_err();
        assert_eq!(error, DatagramError::TooShort { len });
    }
    assert_eq!(parse_upstream(&with(0, 0)).unwrap_err(), DatagramError::Version(0));
    assert_eq!(parse_upstream(&with(0, 3)).unwrap_err(), DatagramError::Version(3));
    for kind in [0x01, 0x03, 0x04, 0x06, 0xFF] {
        assert_eq!(parse_upstream(&with(3, kind)).unwrap_err(), DatagramError::Kind(kind));
    }
    for fill in [0x00, 0xFF] {
        let mut bytes = datagram(0x02, b"");
        bytes[4..].fill(fill);
        assert_eq!(parse_upstream(&bytes).unwrap_err().reason(), "gateway_eui");
    }
    assert_eq!(parse_upstream(&datagram(0x02, b"\0")), Ok(Upstream::PullData(header())));
    let Ok(Upstream::PullData(seen)) = parse_upstream(&with(0, 1)) else {
        panic!("version 1 is read")
    };
    assert_eq!(seen, Header { version: Version::V1, ..header() });
}

#[test]
fn no_more_frames_are_looked_at_than_a_forwarder_sends() {
    let frames = |count: usize| format!(r#"{{"rxpk":[{}]}}"#, vec![RXPK; count].join(","));
    let push_of = |count: usize| push(&frames(count)).unwrap();
    assert_eq!(push_of(RXPK_MAX).rxpks.len(), RXPK_MAX);
    assert!(push_of(RXPK_MAX).refused.is_empty());
    let over = push_of(RXPK_MAX + 20);
    assert_eq!((over.rxpks.len(), over.refused), (RXPK_MAX, vec![RxpkError::TooMany]));
    let tiny = format!(r#"{{"rxpk":[{}]}}"#, vec!["0"; 30_000].join(","));
    assert_eq!(push(&tiny).unwrap().refused.len(), RXPK_MAX + 1);
}

#[test]
fn statistics_stand_alone_or_beside_frames() {
    let json = concat!(
        r#"{"time":"2014-01-12 08:59:28 GMT","lati":46.24000,"long":3.25230,"alti":145,"#,
        r#""rxnb":2,"rxok":2,"rxfw":1,"ackr":99.5,"dwnb":3,"txnb":1}"#
    );
    let stat = push(&format!(r#"{{"stat":{json}}}"#)).unwrap().stat.unwrap();
    assert_eq!(stat.time, Some("2014-01-12T08:59:28Z".parse().unwrap()));
    assert_eq!((stat.latitude_deg, stat.longitude_deg), (Some(46.24), Some(3.2523)));
    assert_eq!((stat.altitude_m, stat.acknowledged_permille), (Some(145), Some(995)));
    assert_eq!((stat.rx_forwarded, stat.downlinks_received), (Some(1), Some(3)));
    let written = PushData { stat: Some(stat.clone()), ..PushData::default() }.encode(header());
    assert_eq!(written, datagram(0x00, format!(r#"{{"stat":{json}}}"#).as_bytes()));

    let both = push(&format!(r#"{{"rxpk":[{RXPK}],"stat":{json}}}"#)).unwrap();
    assert_eq!((both.rxpks.len(), both.stat), (1, Some(stat)));
    let odd = push(r#"{"stat":{"lati":91,"ackr":120.0,"time":"never","temp":21.5}}"#).unwrap();
    assert_eq!(odd.stat, Some(Stat::default()));
    let text = push(r#"{"stat":{"rxnb":"7","ackr":"99.5","lati":"46.24","rxok":-1,"txnb":2.0}}"#);
    let text = text.unwrap().stat.unwrap();
    assert_eq!((text.rx_received, text.rx_ok, text.tx_sent), (Some(7), None, Some(2)));
    assert_eq!((text.latitude_deg, text.acknowledged_permille), (Some(46.24), Some(995)));
    let bad = push(&format!(r#"{{"rxpk":[{RXPK}],"stat":[1]}}"#)).unwrap();
    assert_eq!(bad.rxpks.len(), 1);
    assert_eq!(bad.stat_refused.unwrap().reason(), "shape");
}

fn txpk() -> Txpk {
    Txpk {
        timing: TxTiming::Counter(5_000_000),
        frequency_hz: 869_525_000,
        rf_chain: 0,
        antenna: 0,
        board: None,
        power_dbm: 27,
        modulation: Modulation::Lora {
            spreading_factor: 12,
            bandwidth_hz: 125_000,
            code_rate: CodeRate::Cr45,
        },
        inverted_polarity: true,
        no_crc: true,
        phy_payload: Bytes::from_static(&[0x60, 1, 2, 3]),
    }
}

#[test]
fn a_downlink_is_written_as_forwarders_read_it() {
    let expected = concat!(
        r#"{"txpk":{"imme":false,"tmst":5000000,"freq":869.525000,"rfch":0,"powe":27,"#,
        r#""modu":"LORA","datr":"SF12BW125","codr":"4/5","ipol":true,"ncrc":true,"size":4,"#,
        r#""data":"YAECAw=="}}"#
    );
    let bytes = txpk().encode(Version::V2, 0xBEEF);
    assert_eq!(bytes[..4], [2, 0xBE, 0xEF, 0x03]);
    assert_eq!(core::str::from_utf8(&bytes[4..]), Ok(expected));

    let fsk = Txpk {
        timing: TxTiming::Immediately,
        antenna: 1,
        modulation: Modulation::Fsk { bitrate_bps: 50_000, deviation_hz: 25_000 },
        ..txpk()
    };
    let expected = concat!(
        r#"{"txpk":{"imme":true,"freq":869.525000,"rfch":0,"ant":1,"powe":27,"modu":"FSK","#,
        r#""datr":50000,"fdev":25000,"ipol":true,"ncrc":true,"size":4,"data":"YAECAw=="}}"#
    );
    assert_eq!(core::str::from_utf8(&fsk.encode(Version::V1, 1)[4..]), Ok(expected));
}

#[test]
fn a_downlink_that_cannot_be_sent_says_why() {
    let sample = String::from_utf8(txpk().encode(Version::V2, 1)[4..].to_vec()).unwrap();
    let read = |from: &str, to: &str| {
        assert!(sample.contains(from), "{from}");
        let mut bytes = vec![2, 0, 1, 3];
        bytes.extend_from_slice(sample.replace(from, to).as_bytes());
        parse_downstream(&bytes)
    };
    let fault = |from, to| match read(from, to) {
        Err(DatagramError::Txpk(error)) => error,
        other => panic!("{from} -> {to}: {other:?}"),
    };
    assert_eq!(fault(r#","tmst":5000000"#, ""), TxpkError::Timing);
    assert_eq!(fault(r#","codr":"4/5""#, ""), TxpkError::Modulation);
    assert_eq!(fault(r#""size":4"#, r#""size":3"#), TxpkError::Size { declared: 3, seen: 4 });
    assert_eq!(fault("27", "1000"), TxpkError::Power);
    assert_eq!(fault("869.525000", "8"), TxpkError::Frequency("8e0".into()));
    assert_eq!(read(r#""rfch":0,"#, "").unwrap_err().reason(), "shape");
    assert_eq!(read(r#""data":"YAECAw==""#, r#""x":1"#).unwrap_err().reason(), "shape");
    let Ok(Downstream::PullResp { txpk: bare, .. }) = read(r#","ncrc":true"#, "") else { panic!() };
    assert!(!bare.no_crc, "a forwarder adds a checksum unless told");
    let Ok(Downstream::PullResp { txpk: first, .. }) = read(r#""imme":false"#, r#""imme":true"#)
    else {
        panic!()
    };
    assert_eq!(first.timing, TxTiming::Immediately, "imme comes before tmst");
}

#[test]
fn acknowledgements_echo_version_and_token() {
    assert_eq!(encode_ack(AckKind::Push, Version::V2, 0x1234), [2, 0x12, 0x34, 1]);
    assert_eq!(encode_ack(AckKind::Pull, Version::V1, 0x1234), [1, 0x12, 0x34, 4]);
    assert_eq!(parse_downstream(&[2, 0x12, 0x34, 1]), Ok(Downstream::PushAck { token: 0x1234 }));
    assert_eq!(parse_downstream(&[2, 0x12, 0x34, 4]), Ok(Downstream::PullAck { token: 0x1234 }));
    assert_eq!(parse_downstream(&[2, 0, 0, 1, 0]), Err(DatagramError::TooLong { len: 5 }));
    assert_eq!(parse_downstream(&[2, 0, 0]), Err(DatagramError::TooShort { len: 3 }));
    assert_eq!(parse_downstream(&[2, 0, 0, 0]), Err(DatagramError::Kind(0)));
    assert_eq!(encode_pull_data(header()), datagram(0x02, b""));
}

fn modulations() -> impl Strategy<Value = Modulation> {
    let rates = [CodeRate::Cr45, CodeRate::Cr46, CodeRate::Cr47, CodeRate::Cr48];
    let widths = [125_000, 250_000, 500_000, 203_125, 406_250, 812_500, 1_625_000];
    let lora = (
        5_u8..=12,
        proptest::sample::select(widths.to_vec()),
        proptest::sample::select(rates.to_vec()),
    )
        .prop_map(|(spreading_factor, bandwidth_hz, code_rate)| Modulation::Lora {
            spreading_factor,
            bandwidth_hz,
            code_rate,
        });
    let fsk = (500_u32..=300_000)
        .prop_map(|bitrate_bps| Modulation::Fsk { bitrate_bps, deviation_hz: bitrate_bps / 2 });
    prop_oneof![lora, fsk]
}

fn payloads() -> impl Strategy<Value = Bytes> {
    proptest::collection::vec(any::<u8>(), 1..=255).prop_map(Bytes::from)
}

proptest! {
    #[test]
    fn every_frame_round_trips(
        phy_payload in payloads(),
        modulation in modulations(),
        frequency_hz in 100_000_000_u32..=2_600_000_000,
        tmst: u32,
        (rssi_dbm, snr) in (-300_i16..=100, -1_000_i16..=1_000),
        (channel, rf_chain, antenna) in any::<(u8, u8, u8)>(),
        gps_millis in proptest::option::of(0_u64..=4_000_000_000_000),
        unix_micros in proptest::option::of(0_i64..=4_000_000_000_000_000),
    ) {
        let is_lora = matches!(modulation, Modulation::Lora { .. });
        let rxpk = Rxpk {
            phy_payload,
            gateway_time: unix_micros.map(WallTime::from_unix_micros),
            gps_time: gps_millis.map(|millis| GpsTime::from_micros(millis * 1_000)),
            is_stored: false,
            frequency_hz,
            modulation,
            rssi_dbm: Some(rssi_dbm),
            snr_ddb: Some(if is_lora { snr } else { 0 }),
            channel,
            rf_chain,
            antenna,
            board: None,
            tmst: Some(tmst),
            crc: CrcStatus::Ok, extras: None,};
        let push = PushData { rxpks: vec![rxpk], ..PushData::default() };
        let parsed = parse_upstream(&push.encode(header()));
        prop_assert_eq!(parsed, Ok(Upstream::PushData(header(), push)));
    }

    #[test]
    fn every_downlink_round_trips(
        phy_payload in payloads(),
        modulation in modulations(),
        frequency_hz in 100_000_000_u32..=2_600_000_000,
        power_dbm in -100_i8..=100,
        (rf_chain, antenna, token) in any::<(u8, u8, u16)>(),
        timing in prop_oneof![
            Just(TxTiming::Immediately),
            any::<u32>().prop_map(TxTiming::Counter),
            (0_u64..=4_000_000_000_000)
                .prop_map(|millis| TxTiming::Gps(GpsTime::from_micros(millis * 1_000))),
        ],
        (inverted_polarity, no_crc) in any::<(bool, bool)>(),
    ) {
        let txpk = Txpk {
            timing, frequency_hz, rf_chain, antenna, power_dbm, modulation,
            inverted_polarity, no_crc, phy_payload, board: None,
        };
        let bytes = txpk.encode(Version::V2, token);
        prop_assert_eq!(parse_downstream(&bytes), Ok(Downstream::PullResp { token, txpk }));
    }

    #[test]
    fn no_bytes_bring_the_parsers_down(bytes in proptest::collection::vec(any::<u8>(), 0..600)) {
        let _ = parse_upstream(&bytes);
        let _ = parse_downstream(&bytes);
    }

    /// Mutating a few bytes of a valid datagram exercises deeper parser code than purely random
    /// input does.
    #[test]
    fn a_damaged_datagram_does_not_bring_the_parsers_down(
        changes in proptest::collection::vec((12_usize..200, any::<u8>()), 1..6),
    ) {
        let mut bytes = datagram(0x00, format!(r#"{{"rxpk":[{RXPK}]}}"#).as_bytes());
        for (position, byte) in changes {
            let position = position.min(bytes.len() - 1);
            bytes[position] = byte;
        }
        if let Ok(Upstream::PushData(_, push)) = parse_upstream(&bytes) {
            for rxpk in push.rxpks {
                prop_assert!((1..=255).contains(&rxpk.phy_payload.len()));
            }
        }
    }
}
