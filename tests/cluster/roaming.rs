//! Tests two networks that roam with each other, and a partner that misbehaves.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tests::webhook::Webhook;
use tests::{Tern, eventually, traffic};

use super::backlogs::wall_time;
use super::hotspot::{Hotspot, uplinks};
use super::relay_device::Session;
use super::{SOON, cluster_with, refused};

const HOME: &str = "000013";
const VISITED: &str = "00003c";
const TOKEN: &str = "the-token-of-both-sides";
const DEVICE: u32 = 1;
const PARTNERS: &str = "/api/v1/roaming-partners";

fn url_of(node: &Tern) -> String {
    format!("http://{}/api/v1/roaming", node.http())
}

fn add_partner(node: &Tern, net_id: &str, mut partner: Value) {
    partner["netId"] = json!(net_id);
    partner["headers"] = json!({"Authorization": format!("Bearer {TOKEN}")});
    partner["token"] = partner.get("token").cloned().unwrap_or(json!(TOKEN));
    let (status, made) =
        node.call("POST", PARTNERS, &json!({"roamingPartner": partner}).to_string());
    assert_eq!(status, 200, "{made}");
}

/// An RX1 delay of 5 s leaves a busy machine time to answer.
fn home_network() -> Tern {
    let [home] = cluster_with(|node| node.set("net_id", HOME));
    home.ok(&["application", "add", "load"]);
    home.ok(&["profile", "add", "travellers", "--rx1-delay", "5", "--roaming", "true"]);
    let (eui, key) = (traffic::dev_eui(DEVICE).to_string(), traffic::key(DEVICE));
    home.ok(&["device", "add", &eui, "--name", "truck", "--app-key", &hex::encode(key.expose())]);
    home
}

/// Waits until a partner's usage has these frames: served up and down, forwarded up and down.
fn assert_usage(node: &Tern, partner: &str, expected: [u64; 4]) {
    let ways = ["servedUplinks", "servedDownlinks", "forwardedUplinks", "forwardedDownlinks"];
    let counted = eventually("the usage", SOON, || {
        let months = node.json(&["roaming", "usage", partner]);
        let sum =
            |way| months.as_array().unwrap().iter().flat_map(|it| it[way]["frames"].as_u64()).sum();
        let counted: [u64; 4] = ways.map(sum);
        counted.iter().zip(expected).all(|(one, least)| *one >= least).then_some(counted)
    });
    assert_eq!(counted, expected);
}

/// All three nodes of the visited network hear each frame, and the home network calls only one.
fn roam(settings: Value) {
    let home = home_network();
    let visited: [Tern; 3] = cluster_with(|node| node.set("net_id", VISITED));
    let with = |node: &Tern| {
        let mut partner = settings.clone();
        (partner["url"], partner["joinEuiPrefixes"]) =
            (json!(url_of(node)), json!(["0000000000000000"]));
        partner
    };
    add_partner(&home, VISITED, with(&visited[2]));
    add_partner(&visited[0], HOME, with(&home));
    let gateways = [0, 1, 2].map(|at| Hotspot::new(at, "127.0.0.1", visited[at as usize].udp()));
    gateways.iter().for_each(|one| _ = visited[0].ok(&["gateway", "add", &one.eui()]));
    // A read waits until its node has applied all that is committed.
    visited.iter().for_each(|node| _ = node.ok(&["roaming", "list"]));
    // The other two do not poll, so the answer comes through the first.
    let exchange = |tmst, frame: &[u8]| {
        gateways[0].push(tmst, frame);
        gateways[1..].iter().for_each(|one| one.push_only(tmst, frame));
        gateways[0].downlink()
    };

    let accept = exchange(1_000_000, &traffic::join_request(DEVICE, 1));
    let mut device = Session::of_join_accept(DEVICE, 1, &accept);
    let mut send = |tmst, reading: &[u8]| {
        let answer = exchange(tmst, &device.uplink(true, &[], (10, reading)));
        device.receive(&answer)
    };
    assert!(send(20_000_000, b"20.5").ack);
    home.ok(&["queue", "push", "truck", "--fport", "7", "--hex", "c0ffee"]);
    let answer = send(40_000_000, b"21.5");
    assert_eq!((answer.ack, answer.payload), (true, vec![0xC0, 0xFF, 0xEE]));

    assert_usage(&home, VISITED, [3, 3, 0, 0]);
    assert_usage(&visited[1], HOME, [0, 0, 3, 3]);
    let events = uplinks(&home);
    let data: Vec<_> = events.iter().map(|one| one["data"].clone()).collect();
    assert_eq!(data, [b"20.5", b"21.5"].map(|text| json!(STANDARD.encode(text))));
    let heard = &events[0]["rxInfo"][0];
    assert!(heard["gatewayId"].as_str().unwrap().starts_with("0300003c0000000"), "{heard}");
    assert_eq!(heard["metadata"]["roaming_net_id"], VISITED);
    assert!(uplinks(&visited[0]).is_empty());
}

#[test]
fn a_device_joins_and_is_answered_abroad() {
    roam(json!({}));
}

#[test]
fn so_it_is_with_sessions_and_asynchronous_answers() {
    let ns_id = "ec656e0000000001";
    roam(json!({"isAsynchronous": true, "lifetime": 600, "hasRoleSuffix": true, "nsId": ns_id}));
}

/// A visited network with one gateway, whose partner has all JoinEUIs.
fn visited_network(url: &str) -> (Tern, Hotspot) {
    let [visited] = cluster_with(|node| node.set("net_id", VISITED));
    add_partner(&visited, HOME, json!({"url": url, "joinEuiPrefixes": ["0000000000000000"]}));
    let gateway = Hotspot::new(0, "127.0.0.1", visited.udp());
    visited.ok(&["gateway", "add", &gateway.eui()]);
    (visited, gateway)
}

#[test]
fn a_partner_that_refuses_every_frame_is_failing_until_it_accepts_one() {
    let home = home_network();
    let (visited, gateway) = visited_network(&url_of(&home));
    add_partner(&home, VISITED, json!({"url": url_of(&visited)}));
    let error = || visited.json(&["roaming", "get", HOME])["error"].as_str().unwrap().to_owned();
    (100..120).for_each(|unknown| gateway.push(unknown, &traffic::join_request(unknown, 1)));
    let told = eventually("the failure", SOON, || Some(error()).filter(|it| !it.is_empty()));
    assert!(told.starts_with("the partner refuses every frame: UnknownDevEUI"), "{told}");
    gateway.push(1_000_000, &traffic::join_request(DEVICE, 1));
    eventually("its end", SOON, || error().is_empty().then_some(()));
}

#[test]
fn a_node_that_stops_first_tries_the_frame_of_a_visitor_again() {
    let partner = Webhook::start(|_| 500);
    let (mut visited, gateway) = visited_network(&partner.url());
    let addresses = format!("{}/32", traffic::dev_addr(DEVICE));
    visited.ok(&["roaming", "update", HOME, "--dev-addrs", &addresses]);
    gateway.push(1_000_000, &traffic::data(DEVICE, 1, false));
    eventually("the first try", SOON, || (partner.endpoint().requests > 0).then_some(()));
    visited.stop();
    assert_eq!(partner.endpoint().requests, 3);
}

#[test]
fn the_frame_of_a_visitor_outlasts_a_crash_and_keeps_its_time() {
    let partner = Webhook::start(|_| 500);
    let (mut visited, gateway) = visited_network(&partner.url());
    let addresses = format!("{}/32", traffic::dev_addr(DEVICE));
    visited.ok(&["roaming", "update", HOME, "--dev-addrs", &addresses]);
    gateway.push(1_000_000, &traffic::data(DEVICE, 1, false));
    eventually("the second try", SOON, || (partner.endpoint().requests > 1).then_some(()));
    visited.kill();
    let killed_at = wall_time();
    partner.endpoint().rule = |_| 200;
    visited.start_again();
    let told: clock::WallTime = eventually("the frame", SOON, || {
        partner.endpoint().taken.first()?.body["ULMetaData"]["RecvTime"].as_str()?.parse().ok()
    });
    assert!(killed_at > told);
}

#[test]
#[ignore = "known fault: a crash loses the last five seconds of a roaming partner's usage"]
fn known_fault_usage_outlasts_a_crash() {
    let mut home = home_network();
    add_partner(&home, VISITED, json!({"url": url_of(&home)}));
    let join = request("PRStartReq", &traffic::join_request(DEVICE, 1), "01");
    assert_eq!(post(&home, &format!("Bearer {TOKEN}"), &join).0, 200);
    home.kill();
    home.start_again();
    assert_usage(&home, VISITED, [1, 1, 0, 0]);
}

fn post(node: &Tern, authorization: &str, message: &Value) -> (u16, Value) {
    node.call_as(authorization, "POST", "/api/v1/roaming", &message.to_string())
}

fn request(kind: &str, frame: &[u8], token: &str) -> Value {
    json!({"ProtocolVersion": "1.0", "SenderID": VISITED, "ReceiverID": HOME, "TransactionID": 7,
        "MessageType": kind, "PHYPayload": hex::encode(frame),
        "ULMetaData": {"DataRate": 5, "ULFreq": 868.1, "RFRegion": "eu868", "FNSULToken": token,
            "GWInfo": [{"ID": "01020304", "RSSI": -90, "SNR": 5.5, "DLAllowed": true}]}})
}

#[test]
fn a_reading_that_was_answered_with_success_survives_a_crash() {
    let mut home = home_network();
    add_partner(&home, VISITED, json!({"url": url_of(&home)}));
    let bearer = format!("Bearer {TOKEN}");
    let join = request("PRStartReq", &traffic::join_request(DEVICE, 1), "01");
    let accept = post(&home, &bearer, &join).1["PHYPayload"].clone();
    let accept = hex::decode(accept.as_str().unwrap()).unwrap();
    let frame = Session::of_join_accept(DEVICE, 1, &accept).uplink(false, &[], (10, b"1"));
    let (_, answer) = post(&home, &bearer, &request("PRStartReq", &frame, "02"));
    home.kill();
    assert_eq!(answer["Result"]["ResultCode"], "Success");
    home.start_again();
    eventually("its reading", SOON, || uplinks(&home).pop());
}

/// Helium dates an uplink in whole seconds.
#[test]
fn uplinks_of_the_same_second_do_not_take_each_others_windows() {
    let home = home_network();
    add_partner(&home, VISITED, json!({"url": url_of(&home)}));
    let (eui, key) = (traffic::dev_eui(2).to_string(), traffic::key(2));
    home.ok(&["device", "add", &eui, "--app-key", &hex::encode(key.expose())]);
    for device in [DEVICE, 2] {
        let mut join = request("PRStartReq", &traffic::join_request(device, 1), "01");
        join["ULMetaData"]["RecvTime"] = json!("2027-01-04T10:00:00Z");
        let (_, answer) = post(&home, &format!("Bearer {TOKEN}"), &join);
        assert_eq!(answer["DLMetaData"]["DLFreq1"], 868.1, "{answer}");
    }
}

#[test]
fn a_partner_is_held_to_its_name_its_role_and_its_tokens() {
    let home = home_network();
    let url = url_of(&home) + "/nobody/answers";
    add_partner(&home, VISITED, json!({"url": url}));
    add_partner(&home, "00003d", json!({"url": url, "token": "the-token-of-another"}));
    assert!(refused(&home, &["roaming", "add", HOME, &url]).contains("this network itself"));
    let bearer = format!("Bearer {TOKEN}");
    let code = |message: &Value| post(&home, &bearer, message).1["Result"]["ResultCode"].clone();

    let join = request("PRStartReq", &traffic::join_request(DEVICE, 1), "c0de");
    for wrong in ["", "Bearer the-token-of-another"] {
        assert_eq!(post(&home, wrong, &join).0, 401);
    }
    let (_, answer) =
        post(&home, &format!("Basic {}", STANDARD.encode(format!("x:{TOKEN}"))), &join);
    assert_eq!([&answer["DLMetaData"]["FNSULToken"], &answer["ReceiverID"]], ["c0de", VISITED]);
    let accept = hex::decode(answer["PHYPayload"].as_str().unwrap()).unwrap();
    let mut device = Session::of_join_accept(DEVICE, 1, &accept);
    let mut uplink =
        |token: &str| request("XmitDataReq", &device.uplink(true, &[], (10, b"1")), token);

    assert_eq!(post(&home, &bearer, &uplink(&"ab".repeat(1 << 20))).0, 413);
    assert_eq!(code(&uplink(&"ab".repeat(4_000))), "Success", "it only gets no downlink");
    eventually("its reading", SOON, || uplinks(&home).pop());
    let mut elsewhere = uplink("01");
    elsewhere["ReceiverID"] = json!("000014");
    assert_eq!(code(&elsewhere), "UnknownReceiver");
    let downlink = json!({"SenderID": VISITED, "ReceiverID": HOME, "TransactionID": 8,
        "MessageType": "XmitDataReq", "PHYPayload": "60", "DLMetaData": answer["DLMetaData"]});
    assert_eq!(code(&downlink), "XmitFailed", "no gateway has heard an uplink with this token");

    assert_eq!(code(&uplink("01")), "Success");
    let error = eventually("the failure of the downlink", SOON, || {
        Some(home.json(&["roaming", "get", VISITED])["error"].clone()).filter(|it| it != "")
    });
    assert_eq!(error, "the partner answers with HTTP status 404");
    home.ok(&["profile", "update", "travellers", "--roaming", "false"]);
    assert_eq!(code(&uplink("01")), "DevRoamingDisallowed");
    home.ok(&["roaming", "update", VISITED, "--role", "forwarding"]);
    assert_eq!(code(&uplink("01")), "NoRoamingAgreement");
}
