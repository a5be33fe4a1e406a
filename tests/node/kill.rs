//! Kills a real server process with `kill -9` under load. The test kills the process at random
//! times, and restarts it with the same data folder.
//!
//! A restart must not lose anything that the server has confirmed. The test checks delivered
//! events, acknowledged uplinks, downlink frame counters, and nonces.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use lorawan::Frame;
use mqtt::{ClientConfig, Version};
use serde_json::Value;
use tests::audit::{Contents, DownlinkFCnts};
use tests::subscriber::{Delivery, Subscriber};
use tests::traffic::{self, Down, Sent, Traffic, TrafficConfig, TrafficLog};
use tests::{Tern, eventually};

const TRAFFIC: TrafficConfig = TrafficConfig {
    devices: 20,
    joiners: 4,
    every: Duration::from_millis(4),
    confirmed_each: 3,
    join_each: 100,
    rx2_dr: 0,
};
/// The interval between uplinks after the last restart. An overloaded node misses RX1, and RX2
/// carries less than one ACK a second.
const EVERY_AT_THE_END: Duration = Duration::from_millis(50);
/// How long a process runs before the test kills it, in milliseconds.
const LIVES_MS: std::ops::Range<u64> = 300..2_200;
/// The ACKs that the test demands grow with the kills up to this number of them. The one gateway
/// has air time for few more.
const KILLS_WITH_ACKS_MAX: usize = 40;
/// Number of join-requests that the test replays after each restart.
const REPLAYS: usize = 3;
/// The seed for the times of the kills, unless `TERN_SEED` names another. It must not be 0.
const SEED: u64 = 0x9E37_79B9_7F4A_7C15;

/// The topic of an event, and the event as JSON text with sorted keys.
type TopicEvent = (String, String);

fn topic_event(topic: &str, body: &Value) -> TopicEvent {
    (topic.to_owned(), body.to_string())
}

fn topic_event_of(delivery: &Delivery) -> (TopicEvent, Value) {
    let body: Value = serde_json::from_slice(&delivery.payload).expect("JSON");
    (topic_event(&delivery.topic, &body), body)
}

/// Returns whether the event might be an error notice. Nodes send error notices straight to MQTT
/// subscribers, bypassing the Raft log. A node sends such a notice when it rejects a frame, or when
/// no gateway could send a downlink. Such a notice is not stored in the event log.
fn is_notice(body: &Value) -> bool {
    let codes = ["UPLINK_MIC", "UPLINK_F_CNT_RETRANSMISSION", "OTAA", "DOWNLINK_GATEWAY"];
    // In a backlog, the confirmed frames of these fast devices overtake their others too far.
    let is_overtaken = body["description"].as_str().is_some_and(|text| text.contains(" is below "));
    is_overtaken || body["code"].as_str().is_some_and(|code| codes.contains(&code))
}

/// Returns all events in the event log of the server.
fn event_log(tern: &Tern) -> Vec<Value> {
    let mut events: Vec<Value> = Vec::new();
    loop {
        let after = events.last().map_or(0, |event| event["sequence"].as_u64().unwrap());
        let after = after.to_string();
        let page = tern.ok(&["events", "--after", &after, "--limit", "1000", "--json"]);
        let before = events.len();
        events.extend(page.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()));
        if events.len() == before {
            return events;
        }
    }
}

fn check_events(log: &[Value], delivered: &[Delivery]) {
    let logged: BTreeSet<TopicEvent> = log
        .iter()
        .map(|event| topic_event(event["topic"].as_str().unwrap(), &event["body"]))
        .collect();
    let mut contents = Contents::default();
    let mut ids = BTreeSet::new();
    for event in log {
        let (topic, body) = (event["topic"].as_str().unwrap(), &event["body"]);
        contents.note(topic, body);
        if let Some(id) = body["deduplicationId"].as_str() {
            assert!(ids.insert((topic, id)), "the log holds one event twice: {event}");
        }
    }
    for delivery in delivered {
        let (event, body) = topic_event_of(delivery);
        contents.note(&delivery.topic, &body);
        assert!(is_notice(&body) || logged.contains(&event), "delivered, not logged: {event:?}");
    }
}

/// Checks that the event log contains every acknowledged uplink. Returns the number of acknowledged
/// uplinks.
fn check_acknowledgements(ledger: &TrafficLog, log: &[Value]) -> usize {
    let accepted: BTreeSet<(String, u64)> = log
        .iter()
        .filter(|event| event["event"] == "up")
        .map(|event| {
            let body = &event["body"];
            let dev_eui = body["deviceInfo"]["devEui"].as_str().unwrap().to_owned();
            (dev_eui, body["fCnt"].as_u64().unwrap_or(0))
        })
        .collect();
    let mut acknowledged = BTreeSet::new();
    for down in &ledger.downs {
        let Ok(Frame::Data(frame)) = Frame::parse(&down.bytes) else { continue };
        if !frame.fctrl.ack {
            continue;
        }
        // A downlink's `tmst` can be both the RX1 time of one uplink and the RX2 time of an earlier
        // uplink. The two candidate uplinks come from different devices, so the downlink's DevAddr
        // identifies the right one.
        let sent = ledger.answered(down, |sent| {
            matches!(sent, Sent::Data { device, confirmed: true, .. }
                if traffic::dev_addr(*device) == frame.dev_addr)
        });
        let Some(Sent::Data { device, fcnt, .. }) = sent else {
            panic!("an acknowledgement of nothing: {down:?}");
        };
        let dev_eui = traffic::dev_eui(device).to_string();
        let uplink = (dev_eui, u64::from(fcnt));
        assert!(accepted.contains(&uplink), "acknowledged, not logged: {uplink:?}");
        acknowledged.insert(uplink);
    }
    acknowledged.len()
}

/// Checks that no two different downlink frames use the same frame counter.
fn check_f_cnts(ledger: &TrafficLog) {
    let mut numbers = DownlinkFCnts::default();
    ledger.downs.iter().for_each(|down| numbers.note(&down.bytes));
}

fn join_nonce(sent: &Sent, down: &Down) -> Option<u32> {
    let Sent::Join { device, .. } = sent else { return None };
    traffic::join_nonce(*device, &down.bytes)
}

/// Checks that no DevNonce is accepted twice, and that no JoinNonce is used twice. Returns the
/// number of joins.
fn check_nonces(ledger: &TrafficLog) -> usize {
    let mut by_dev_nonce: BTreeMap<(u32, u16), u32> = BTreeMap::new();
    let mut by_join_nonce: BTreeMap<(u32, u32), u16> = BTreeMap::new();
    for down in &ledger.downs {
        if !matches!(Frame::parse(&down.bytes), Ok(Frame::JoinAccept(_))) {
            continue;
        }
        let sent = ledger.answered(down, |sent| join_nonce(sent, down).is_some());
        let Some(sent @ Sent::Join { device, dev_nonce }) = sent else {
            panic!("a join-accept for nothing: {down:?}");
        };
        let join_nonce = join_nonce(&sent, down).expect("it fits");
        let first = by_dev_nonce.entry((device, dev_nonce)).or_insert(join_nonce);
        assert_eq!(*first, join_nonce, "DevNonce {dev_nonce} of {device} is accepted twice");
        let first = by_join_nonce.entry((device, join_nonce)).or_insert(dev_nonce);
        assert_eq!(*first, dev_nonce, "JoinNonce {join_nonce} of {device} is used twice");
    }
    by_dev_nonce.len()
}

/// Replays join-requests that the server had already answered before it was killed.
fn replay(tern: &Tern, traffic: &Traffic, next_tmst: &mut u32) {
    let answered: Vec<Sent> = {
        let ledger = traffic.ledger();
        let joins = ledger
            .downs
            .iter()
            .rev()
            .filter_map(|down| ledger.answered(down, |sent| join_nonce(sent, down).is_some()));
        joins.take(REPLAYS).collect()
    };
    for sent in answered {
        let Sent::Join { device, dev_nonce } = sent else { continue };
        // Give replayed join-requests `tmst` values above 2^31, so that they cannot be confused
        // with the test's regular uplinks, which use lower values.
        traffic.replay(tern.udp(), device, dev_nonce, *next_tmst);
        *next_tmst += 1_000_003;
    }
}

/// Returns the next random number. The test prints the initial seed, so that a run can be
/// reproduced.
fn draw(seed: &mut u64) -> u64 {
    *seed ^= *seed << 13;
    *seed ^= *seed >> 7;
    *seed ^= *seed << 17;
    *seed
}

#[test]
fn kill_nine_under_load_takes_nothing_back() {
    let kills: usize =
        std::env::var("TERN_KILLS").map_or(5, |text| text.parse().expect("a number"));
    let seed = std::env::var("TERN_SEED").map_or(SEED, |text| text.parse().expect("a number"));
    println!("TERN_SEED={seed} TERN_KILLS={kills}");
    let mut rng = seed;
    // A debug build needs longer for each start, and soon has no time left for answers.
    let release = std::env::var("TERN_RELEASE");
    let binary = release.as_deref().unwrap_or(env!("CARGO_BIN_EXE_tern")).as_ref();
    let mut tern = Tern::start(binary, "EU868", &[]);
    let account = traffic::provision(&tern, &[traffic::GATEWAY.to_owned()], TRAFFIC);
    let config = ClientConfig::new(Version::V5, "auditor").account("auditor", &account.password);
    let subscriber = Subscriber::start(tern.mqtt(), config.persistent(3_600), &account.topic);
    let traffic = Traffic::start(tern.udp(), TRAFFIC);
    let mut next_tmst = 3_000_000_001;
    for kill in 1..=kills {
        let life = LIVES_MS.start + draw(&mut rng) % (LIVES_MS.end - LIVES_MS.start);
        std::thread::sleep(Duration::from_millis(life));
        tern.kill();
        let dead = Instant::now();
        tern.start_again();
        println!("kill {kill}: lived {life} ms, ready after {:?}", dead.elapsed());
        replay(&tern, &traffic, &mut next_tmst);
    }
    // The load goes on after the last restart, until the checks below have enough to judge.
    traffic.slow_down(EVERY_AT_THE_END);
    let logged = || {
        let (_, page) = tern.call("GET", "/api/v1/events?newestFirst=true&limit=1", "");
        usize::try_from(page["events"][0]["sequence"].as_u64().unwrap_or(0)).unwrap()
    };
    let wanted = (logged() + 100).max(100 * kills);
    let acks_min = 5 * kills.min(KILLS_WITH_ACKS_MAX);
    eventually("enough events, ACKs and joins", Duration::from_secs(90), || {
        let logged = logged();
        let ledger = traffic.ledger();
        let frames = ledger.downs.iter().filter_map(|down| Frame::parse(&down.bytes).ok());
        let acks = frames.filter(|one| matches!(one, Frame::Data(data) if data.fctrl.ack)).count();
        (logged > wanted && acks > 2 * acks_min + 10 && check_nonces(&ledger) >= kills)
            .then_some(())
    });
    let sent = traffic.ledger().sent.len();
    let ledger = traffic.finish();

    let log = eventually("a log that has come to rest", Duration::from_secs(20), || {
        let log = event_log(&tern);
        std::thread::sleep(Duration::from_secs(1));
        (event_log(&tern).len() == log.len()).then_some(log)
    });
    let wanted: BTreeSet<TopicEvent> = log
        .iter()
        .map(|event| topic_event(event["topic"].as_str().unwrap(), &event["body"]))
        .collect();
    eventually("every event at the persistent subscriber", Duration::from_secs(30), || {
        let got: BTreeSet<TopicEvent> =
            subscriber.deliveries().iter().map(|delivery| topic_event_of(delivery).0).collect();
        wanted.is_subset(&got).then_some(())
    });
    check_events(&log, &subscriber.deliveries());
    let acknowledged = check_acknowledgements(&ledger, &log);
    check_f_cnts(&ledger);
    let joined = check_nonces(&ledger);
    println!("{sent} sent, {} logged, {acknowledged} acknowledged, {joined} joins", log.len());
    assert!(log.len() > 100 * kills, "hardly any load: {} events", log.len());
    assert!(acknowledged > acks_min + 10, "hardly any acknowledgements: {acknowledged}");
    assert!(joined >= kills, "hardly any joins: {joined}");
}

/// Tests that the checks in this file detect errors.
mod checks {
    use serde_json::json;

    use super::*;

    fn up(content: &str) -> Value {
        json!({"deduplicationId": "a", "deviceInfo": {"devEui": "01"}, "data": content})
    }

    fn logged(body: &Value) -> Value {
        json!({"sequence": 1, "event": "up", "topic": "t", "body": body})
    }

    fn delivered(body: &Value) -> Delivery {
        Delivery { topic: "t".into(), payload: body.to_string().into_bytes() }
    }

    fn data_down(payload: &[u8], ack: bool) -> Down {
        let message = lorawan::DataMessage {
            direction: lorawan::Direction::Down,
            confirmed: false,
            dev_addr: traffic::dev_addr(0),
            fctrl: lorawan::FCtrl { ack, ..lorawan::FCtrl::default() },
            fcnt: 7,
            f_opts: &[],
            f_port: Some(1),
            payload,
        };
        let key = lorawan::Aes::new(&traffic::key(0));
        Down { tmst: 1_000_004, bytes: message.encode_1_0(&key, &key).unwrap() }
    }

    #[test]
    fn what_is_as_it_should_be_passes() {
        check_events(&[logged(&up("x"))], &[delivered(&up("x")), delivered(&up("x"))]);
        let downs = vec![data_down(b"x", false), data_down(b"x", false)];
        check_f_cnts(&TrafficLog { downs, ..TrafficLog::default() });
    }

    #[test]
    #[should_panic(expected = "delivered, not logged")]
    fn a_delivered_event_that_is_missing_is_found() {
        check_events(&[], &[delivered(&up("x"))]);
    }

    #[test]
    #[should_panic(expected = "one id, two contents")]
    fn an_id_with_two_contents_is_found() {
        check_events(&[logged(&up("x"))], &[delivered(&up("y"))]);
    }

    #[test]
    #[should_panic(expected = "the log holds one event twice")]
    fn an_event_that_is_there_twice_is_found() {
        check_events(&[logged(&up("x")), logged(&up("x"))], &[]);
    }

    #[test]
    #[should_panic(expected = "is used twice")]
    fn an_f_cnt_with_two_byte_strings_is_found() {
        let downs = vec![data_down(b"x", false), data_down(b"y", false)];
        check_f_cnts(&TrafficLog { downs, ..TrafficLog::default() });
    }

    #[test]
    #[should_panic(expected = "acknowledged, not logged")]
    fn an_acknowledged_uplink_that_is_missing_is_found() {
        let sent = [(4, Sent::Data { device: 0, fcnt: 1, confirmed: true })].into();
        check_acknowledgements(&TrafficLog { sent, downs: vec![data_down(b"", true)] }, &[]);
    }

    #[test]
    #[should_panic(expected = "is accepted twice")]
    fn a_nonce_that_is_accepted_twice_is_found() {
        let accept = |join_nonce| {
            let accept = lorawan::JoinAccept {
                join_nonce: lorawan::JoinNonce(join_nonce),
                net_id: lorawan::NetId::default(),
                dev_addr: traffic::dev_addr(0),
                opt_neg: false,
                rx1_dr_offset: 0,
                rx2_dr: 0,
                rx_delay: 1,
                cf_list: None,
            };
            Down { tmst: 5_000_004, bytes: accept.encode_1_0(&traffic::key(0)) }
        };
        let sent = [(4, Sent::Join { device: 0, dev_nonce: 9 })].into();
        check_nonces(&TrafficLog { sent, downs: vec![accept(1), accept(2)] });
    }
}
