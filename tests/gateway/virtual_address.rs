//! Checks that a gateway gets its replies from the address that it has sent to, if the machine has
//! several. Like a packet forwarder, the test connects its sockets, and so sees no other replies.

use std::net::{SocketAddr, UdpSocket};
use std::process::Command;
use std::time::Duration;

use gateway::semtech::{Downstream, Header, Version, encode_pull_data, parse_downstream};
use tests::namespaces::Network;
use tests::traffic::{self, GATEWAY, TrafficConfig};
use tests::{Tern, eventually};

const DEVICES: TrafficConfig = TrafficConfig {
    devices: 1,
    joiners: 4,
    every: Duration::from_secs(1),
    confirmed_each: 1,
    join_each: 1,
    rx2_dr: 0,
};
const SOON: Duration = Duration::from_secs(30);

/// Runs a test in a network of its own, whose machine has a second IPv4 and a second IPv6 address.
fn with_second_addresses(test: impl FnOnce() + Send) {
    let network = Network::build(0);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            network.enter();
            let add = ["address", "add", "2001:db8::2/128", "dev", "lo", "nodad"];
            assert!(Command::new("ip").args(add).status().unwrap().success());
            test();
        });
    });
}

fn node(name: &str, gateways: &str) -> Tern {
    let mut node = Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    node.set("listen.gateways", gateways);
    node.set("node.name", &format!("{name}@127.0.0.1"));
    node.set("cluster.cookie", "aWm4Qz81LpYx7Kc2vTn0Rj5sEd9Hb3Gf6UoX1ZqMtW0");
    node
}

/// Connects a socket from the machine's first address to its second one.
fn connected(node: &Tern, is_ipv6: bool) -> UdpSocket {
    let (own, second) = if is_ipv6 { ("::1", "2001:db8::2") } else { ("127.0.0.1", "127.0.0.2") };
    let socket = UdpSocket::bind((own, 0)).unwrap();
    socket.connect(SocketAddr::new(second.parse().unwrap(), node.udp().port())).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    socket
}

fn receive(socket: &UdpSocket) -> Option<Downstream> {
    let mut buffer = [0; 2_048];
    let length = socket.recv(&mut buffer).ok()?;
    Some(parse_downstream(&buffer[..length]).unwrap())
}

/// Lets a device join through a gateway that sends frames to one node and PULL_DATA to another.
fn join(device: u32, (up, down): (&Tern, &Tern), is_ipv6: bool) {
    let (up, down) = (connected(up, is_ipv6), connected(down, is_ipv6));
    let (gateway, mut nonce) = (GATEWAY.parse().unwrap(), 0);
    down.send(&encode_pull_data(Header { version: Version::V2, token: 1, gateway })).unwrap();
    assert!(matches!(receive(&down), Some(Downstream::PullAck { token: 1 })));
    eventually("a join-accept", SOON, || {
        nonce += 1;
        let tmst = device * 100_000_000 + u32::from(nonce) * 5_000_000;
        up.send(&traffic::push(gateway, 2, tmst, traffic::join_request(device, nonce))).unwrap();
        assert!(matches!(receive(&up), Some(Downstream::PushAck { token: 2 })));
        let Downstream::PullResp { txpk, .. } = receive(&down)? else { return None };
        traffic::join_nonce(device, &txpk.phy_payload)
    });
}

#[test]
#[ignore = "second tier: needs root"]
fn replies_leave_from_the_address_that_the_gateway_has_sent_to() {
    with_second_addresses(|| {
        let mut both = node("n1", "[::]:1700, 0.0.0.0:1700");
        both.start_again();
        traffic::provision(&both, &[GATEWAY.to_owned()], DEVICES);
        let mut dual_stack = node("n2", "[::]:1700");
        dual_stack.set("cluster.join", &both.peers().to_string());
        dual_stack.start_again();
        join(1, (&both, &dual_stack), false);
        join(2, (&both, &dual_stack), true);
        join(3, (&dual_stack, &both), false);
        join(4, (&dual_stack, &both), true);
    });
}
