//! Tests how a single node handles typical problems: a full disk, password-guessing attacks on the
//! admin account, idle connections, and a restart.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use socket2::{Domain, Socket, Type};
use tests::{Tern, eventually};

const SOON: Duration = Duration::from_secs(20);
const GATEWAY: &str = "0016c001ff10a235";

fn prepared() -> Tern {
    Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[])
}

fn started() -> Tern {
    let mut tern = prepared();
    tern.start_again();
    tern
}

#[test]
fn a_first_start_without_room_says_what_is_free_what_is_needed_and_which_setting() {
    let mut tern = prepared();
    tern.set("storage.reserve", "1000000GiB");
    tern.spawn();
    assert!(!tern.ended(SOON).success());
    let log = tern.log();
    for part in ["are free", "needs 1000000 GiB", "--set storage.reserve=", "MiB"] {
        assert!(log.contains(part), "{part}: {log}");
    }
    assert!(!tern.data().join("tern.redb").exists(), "nothing was begun");
    tern.set("storage.reserve", "1MiB");
    tern.start_again();
}

#[test]
fn when_a_gateway_was_last_heard_outlives_a_restart() {
    let mut tern = started();
    tern.ok(&["gateway", "add", GATEWAY]);
    let path = format!("/api/gateways/{GATEWAY}");
    assert_eq!(tern.call("GET", &path, "").1["state"], json!("NEVER_SEEN"));
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let pull = [&[2, 0, 7, 2][..], &0x0016_c001_ff10_a235_u64.to_be_bytes()].concat();
    eventually("it is heard", SOON, || {
        socket.send_to(&pull, tern.udp()).unwrap();
        let (_, answer) = tern.call("GET", &path, "");
        (answer["state"] == json!("ONLINE")).then_some(())
    });
    tern.stop();
    tern.start_again();
    let (_, answer) = tern.call("GET", &path, "");
    assert!(answer["lastSeenAt"].is_string(), "{answer}");
    assert_eq!(answer["state"], json!("OFFLINE"));
    assert!(!tern.ok(&["gateway", "list"]).contains("never"));
}

/// Logs in from one of this host's addresses, and returns the HTTP status.
fn login(tern: &Tern, from: [u8; 4], password: &str) -> u16 {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::from((Ipv4Addr::from(from), 0)).into()).unwrap();
    socket.connect(&tern.http().into()).unwrap();
    let mut stream: TcpStream = socket.into();
    stream.set_read_timeout(Some(SOON)).unwrap();
    let body = json!({"email": "admin", "password": password}).to_string();
    let length = body.len();
    // The server rate-limits login attempts per IP address. Send a bogus bearer token, to check
    // that a token does not let a client evade the rate limit.
    let request = format!(
        "POST /api/internal/login HTTP/1.1\r\nHost: tern\r\nConnection: close\r\n\
         Authorization: Bearer x\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer.get(9..12).and_then(|status| status.parse().ok()).expect("a status")
}

#[test]
fn guesses_at_the_admins_password_slow_down_the_guesser_alone() {
    let tern = started();
    let password = std::fs::read_to_string(tern.data().join("admin.password")).unwrap();
    let password = password.trim();
    let guesser = [127, 0, 0, 66];
    let guesses: Vec<u16> = (0..7).map(|_| login(&tern, guesser, "123456789")).collect();
    assert_eq!(guesses, [401, 401, 401, 401, 401, 429, 429]);
    assert_eq!(login(&tern, guesser, password), 429, "the guesser must wait");
    assert_eq!(login(&tern, [127, 0, 0, 1], password), 200, "others need not");
    let body = json!({"email": "admin", "password": password}).to_string();
    assert_eq!(tern.call("POST", "/api/internal/login", &body).0, 200, "over the local socket");
    // Password guesses from many addresses must not lock out the admin.
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for number in 100..124 {
            let (tern, is_over) = (&tern, &is_over);
            scope.spawn(move || {
                while !is_over.load(Ordering::Relaxed) {
                    login(tern, [127, 0, 1, number], "123456789");
                }
            });
        }
        for _ in 0..5 {
            let since = Instant::now();
            assert_eq!(login(&tern, [127, 0, 0, 1], password), 200);
            assert!(since.elapsed() < Duration::from_secs(10), "{:?}", since.elapsed());
        }
        is_over.store(true, Ordering::Relaxed);
    });
}

#[test]
fn idle_connections_do_not_shut_out_a_health_check() {
    let mut tern = prepared();
    tern.set("http.connections_max", "20");
    tern.start_again();
    // The first 30 connections send nothing. Each of the remaining 10 connections sends one request
    // and then stays open.
    let connect = || TcpStream::connect(tern.http()).unwrap();
    let mut idle: Vec<TcpStream> = (0..40).map(|_| connect()).collect();
    for stream in idle.iter_mut().skip(30) {
        stream.write_all(b"GET /health/live HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
        assert!(stream.read(&mut [0; 2_000]).unwrap() > 0);
    }
    for _ in 0..50 {
        let (status, body) = tern.get("/health/ready").expect("an answer");
        let health: Value = serde_json::from_str(&body).unwrap();
        assert_eq!((status, &health["ready"]), (200, &json!(true)));
    }
}
