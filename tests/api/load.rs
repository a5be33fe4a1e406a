//! Tests that gateways get their answers at once, even while many API clients request long lists.

use std::net::UdpSocket;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use tests::Tern;
use tests::traffic::{GATEWAY, TrafficConfig, provision};

/// Number of clients that send requests at the same time. Each request searches all devices.
const CLIENTS: usize = 8;
/// Longest time that a packet forwarder waits for a PUSH_ACK before it counts the datagram as lost.
const PUSH_TIMEOUT: Duration = Duration::from_millis(500);
/// The number of late acknowledgements that the test tolerates. Other tests run in parallel and can
/// briefly slow the machine down.
const LATE_MAX: usize = 2;

#[test]
fn people_who_search_do_not_delay_a_gateway() {
    let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    let config = TrafficConfig {
        devices: 1_000,
        joiners: 0,
        every: Duration::from_millis(50),
        confirmed_each: 7,
        join_each: 0,
        rx2_dr: 0,
    };
    provision(&tern, &[GATEWAY.to_owned()], config);
    let (over, answers) = (AtomicBool::new(false), AtomicU32::new(0));
    let times = std::thread::scope(|scope| {
        for _ in 0..CLIENTS {
            scope.spawn(|| {
                while !over.load(Ordering::Relaxed) {
                    let path = "/api/devices?limit=100&search=zzz&orderBy=LAST_SEEN_AT";
                    assert_eq!(tern.call("GET", path, "").0, 200);
                    answers.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        let times = answer_times(&tern, Duration::from_secs(3));
        over.store(true, Ordering::Relaxed);
        times
    });
    assert!(answers.into_inner() > 0, "people are answered as well");
    let late: Vec<_> = times.iter().filter(|time| **time >= PUSH_TIMEOUT).collect();
    assert!(late.len() <= LATE_MAX, "of {} PUSH_ACKs these were late: {late:?}", times.len());
}

/// Sends datagrams for the duration `time`, and measures how long the gateway waits for each
/// answer.
fn answer_times(tern: &Tern, time: Duration) -> Vec<Duration> {
    let socket = UdpSocket::bind(("127.0.0.1", 0)).expect("a socket");
    socket.connect(tern.udp()).expect("loopback");
    socket.set_read_timeout(Some(10 * PUSH_TIMEOUT)).expect("a timeout");
    let mut datagram = vec![2, 0, 0, 0];
    datagram.extend(u64::from_str_radix(GATEWAY, 16).expect("an EUI").to_be_bytes());
    datagram.extend(br#"{"stat":{"rxnb":0}}"#);
    let (begun, mut times, mut answer) = (Instant::now(), Vec::new(), [0; 64]);
    while begun.elapsed() < time {
        let sent = Instant::now();
        socket.send(&datagram).expect("loopback");
        let length = socket.recv(&mut answer).expect("a PUSH_ACK");
        assert_eq!(answer[..length], [2, 0, 0, 1]);
        times.push(sent.elapsed());
        // This pause limits the rate to 100 datagrams per second.
        std::thread::sleep(Duration::from_millis(10));
    }
    times
}
