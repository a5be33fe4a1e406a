//! Opens three times as many MQTT connections as the server allows. No connection sends a CONNECT.
//!
//! The server starts with the usual limit of 1,024 open files, and must raise this limit
//! automatically.

use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::time::Instant;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use socket2::{Domain, Socket, Type};
use tests::{Tern, eventually};

use super::mqtt::Tenant;
use super::wire::{Peer, connect};
use super::{Counters, SOON, StateSnapshot, counted, local, open_files, seen, server_as};

const HALF_OPEN: usize = 15_000;
/// The default of the setting `mqtt.connections_max`.
const LIMIT: usize = 5_000;
/// Number of file descriptors to set aside for uses other than the test's connections, both in this
/// process and in the server.
const SPARE: usize = 1_000;
/// Number of threads that open connections.
const THREADS: u8 = 4;

/// Returns the number of connections that the test opens. The operating system's limit on open
/// files determines how many connections are possible.
fn affordable() -> usize {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("up to the maximum");
    let most = maximum.map_or(usize::MAX, |most| usize::try_from(most).unwrap_or(usize::MAX));
    let many = HALF_OPEN.min(most.saturating_sub(SPARE));
    assert!(many > LIMIT + SPARE, "{most} open files are too few for this test (ulimit -Hn)");
    if many < HALF_OPEN {
        println!("only {many} connections instead of {HALF_OPEN}: ulimit -Hn is {most}");
    }
    many
}

/// Opens connections from source addresses other than 127.0.0.1. Thousands of connections would
/// otherwise use up the ports on 127.0.0.1, which other tests need for their servers.
fn open(to: SocketAddr, count: usize) -> Vec<TcpStream> {
    let opens = move |hand: u8| {
        let source = SocketAddr::from(([127, 0, 0, 2 + hand], 0));
        let connect = |_| {
            let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a file is free");
            socket.bind(&source.into()).expect("a port is free");
            socket.connect_timeout(&to.into(), SOON).expect("the kernel takes it");
            TcpStream::from(socket)
        };
        (0..count / usize::from(THREADS)).map(connect).collect::<Vec<_>>()
    };
    let hands: Vec<_> = (0..THREADS).map(|hand| std::thread::spawn(move || opens(hand))).collect();
    hands.into_iter().flat_map(|hand| hand.join().expect("it opened its share")).collect()
}

#[test]
fn fifteen_thousand_half_open_connections_against_five_thousand() {
    let many = affordable() / usize::from(THREADS) * usize::from(THREADS);
    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("tern-in-a-shell");
    let binary = env!("CARGO_BIN_EXE_tern");
    std::fs::write(&script, format!("#!/bin/sh\nulimit -Sn 1024\nexec '{binary}' \"$@\"\n"))
        .unwrap();
    std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).unwrap();
    let tern = server_as(&script);
    let red = Tenant::add(&tern, "red");
    let before = StateSnapshot::of(&tern);
    let files = open_files(&tern);
    let mut friend = Peer::accepted(tern.mqtt(), 4, "friend", red.account());

    let began = Instant::now();
    let mut flood = open(tern.mqtt(), many);
    println!("{many} connections opened in {:?}", began.elapsed());
    friend.is_served();
    let refused = |counters: &Counters| counters.get("tern_network_total", "connection_over_limit");
    let mut opened = many;
    eventually("a new client is refused while all places are taken", SOON, || {
        opened += 1;
        let at = refused(&Counters::read(&tern));
        let mut stranger = Peer::open(tern.mqtt());
        stranger.send(&connect(4, "stranger", Some(red.account()), &[]));
        let closed = stranger.read().is_none();
        if closed && refused(&Counters::read(&tern)) > at {
            return Some(());
        }
        // The server closes connections after ten seconds without CONNECT. On a slow machine, some
        // connections might already have timed out, leaving the server below its connection limit.
        // Replace the oldest connections with fresh ones, so that the server reaches its connection
        // limit again.
        flood.drain(..LIMIT);
        flood.extend(open(tern.mqtt(), LIMIT));
        opened += LIMIT;
        None
    });
    let held = open_files(&tern) - files;
    assert!(held <= LIMIT + 100, "{held} files for at most {LIMIT} connections");
    friend.is_served();
    assert!(local(&tern, "/health/ready").contains("ready"), "the local socket is served");
    assert_eq!(tern.get("/health/ready").map(|(status, _)| status), Some(200), "HTTP is served");
    seen(&tern, "mqtt", "too many connections are open");
    let counters = Counters::read(&tern);
    assert!(refused(&counters) > LIMIT as u64, "more are refused than were taken");

    drop(flood);
    all_is_well_again(&tern, &red, opened, files);
    friend.is_served();
    friend.leave();
    before.compare(&tern, 96 * 1_024);
}

/// Checks that the server accepts new clients after the flood, and that its metrics record why each
/// connection was closed.
fn all_is_well_again(tern: &Tern, red: &Tenant, opened: usize, files: usize) {
    eventually("the flood's files are closed", SOON, || {
        (open_files(tern) <= files + 20).then_some(())
    });
    let mut ended = 0;
    eventually("each connection was refused, given up or left", SOON, || {
        let counters = Counters::read(tern);
        let closed = |reason| counters.get("tern_mqtt_closed_total", reason);
        let refused = counters.get("tern_network_total", "connection_over_limit");
        ended = refused + closed("stream_ended") + closed("connect_timeout");
        (ended >= opened as u64).then_some(())
    });
    assert_eq!(ended, opened as u64, "each connection is counted once");
    for number in 0..20 {
        Peer::accepted(tern.mqtt(), 4, &format!("after-{number}"), red.account()).leave();
    }
    counted(tern, "tern_mqtt_closed_total", "client_left", 20, "new clients");
}
