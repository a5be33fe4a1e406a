//! Tests shutting down nodes while gateways and clients are using them.

use std::time::{Duration, Instant};

use demo::gateway_socket::GatewaySocket;
use gateway::semtech::Downstream;
use mqtt::{ClientConfig, Version as Mqtt};
use tests::subscriber::Subscriber;
use tests::traffic::{self, GATEWAY, TrafficConfig};
use tests::{Tern, eventually};

use super::{SOON, cluster_of, prepared, reproduce};

const DEVICES: TrafficConfig = TrafficConfig {
    devices: 3,
    joiners: 0,
    every: Duration::from_secs(1),
    confirmed_each: 1,
    join_each: 1,
    rx2_dr: 5,
};

/// A gateway that sends only the datagrams that the test requests.
struct Gateway {
    socket: GatewaySocket,
}

impl Gateway {
    fn new() -> Self {
        let socket = GatewaySocket::unconnected(GATEWAY.parse().unwrap()).unwrap();
        socket.udp.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
        Self { socket }
    }

    /// Sends the first uplink of a device, and waits for the node's PUSH_ACK.
    fn push(&self, node: &Tern, device: u32) {
        let frame = traffic::data(device, 0, false);
        self.socket.to(node.udp()).push(7, traffic::rxpk(1_000_000 * device, frame)).unwrap();
        let answer = self.socket.receive().unwrap().datagram.unwrap();
        assert!(matches!(answer, Downstream::PushAck { token: 7 }), "{answer:?}");
    }

    /// Sends a PULL_DATA. Returns whether the node has acknowledged it.
    fn pull(&self, node: &Tern) -> bool {
        self.socket.to(node.udp()).pull(9).unwrap();
        self.socket.receive().is_ok_and(|received| received.from == node.udp())
    }
}

/// The test shuts a node down after the node has sent the PUSH_ACK for an uplink, but before the
/// deduplication window has closed. The uplink must be committed despite the shutdown.
#[test]
fn a_stop_loses_no_acknowledged_frame() {
    reproduce("stop::a_stop_loses_no_acknowledged_frame");
    let mut tern = prepared(1);
    tern.start_again();
    traffic::provision(&tern, &[GATEWAY.to_owned()], DEVICES);
    let gateway = Gateway::new();
    for device in 0..DEVICES.devices {
        gateway.push(&tern, device);
        let since = Instant::now();
        tern.stop();
        assert!(since.elapsed() < SOON / 10, "it waits for the log only");
        tern.start_again();
    }
    let events = tern.ok(&["events", "--after", "0", "--json"]);
    assert_eq!(events.lines().filter(|line| line.contains("/event/up")).count(), 3, "{events}");
}

/// A node that is shutting down keeps serving its gateway until the gateway has switched to another
/// node. The MQTT clients switch to another node immediately.
#[test]
fn gateways_and_clients_turn_to_another_node_before_a_stop() {
    reproduce("stop::gateways_and_clients_turn_to_another_node_before_a_stop");
    let [mut n1, n2, _n3] = cluster_of();
    let account = traffic::provision(&n1, &[GATEWAY.to_owned()], DEVICES);
    let client = ClientConfig::new(Mqtt::V5, "auditor").account("auditor", &account.password);
    let brokers = vec![n1.mqtt(), n2.mqtt()];
    let subscriber = Subscriber::roaming(brokers, client.persistent(60), &account.topic, drop);
    // The gateway sends a PULL_DATA to the second node and then to the first. The first node now
    // knows that the gateway can also reach the second node. When node `n1` shuts down, it
    // therefore waits for the gateway to fail over to `n2`.
    let gateway = Gateway::new();
    assert!(gateway.pull(&n2));
    eventually("the first node knows of the gateway", SOON, || {
        let (_, one) = n1.call("GET", &format!("/api/gateways/{GATEWAY}"), "");
        one["lastSeenAt"].is_string().then_some(())
    });
    assert!(gateway.pull(&n1));
    n1.signal("TERM");
    eventually("a load balancer learns of it", SOON, || {
        let (status, body) = n1.get("/health/ready")?;
        (status == 503 && body.contains("\"draining\"")).then_some(())
    });
    eventually("the client is at the other node", SOON, || {
        let last = subscriber.visits().last().map(|(_, broker, _)| *broker);
        (last == Some(n2.mqtt())).then_some(())
    });
    assert!(n1.get("/health/live").is_some(), "it waits for its gateway");
    gateway.pull(&n2);
    let ended = n1.ended(Duration::from_secs(10));
    assert_eq!(ended.code(), Some(0), "{}", n1.log());
}

/// An operator can cancel the draining of a node.
#[test]
fn a_drained_node_serves_again_when_its_operator_says_so() {
    reproduce("stop::a_drained_node_serves_again_when_its_operator_says_so");
    let mut tern = prepared(1);
    tern.start_again();
    tern.ok(&["drain"]);
    assert_eq!(tern.get("/health/ready").unwrap().0, 503);
    tern.ok(&["drain", "--undo"]);
    assert_eq!(tern.get("/health/ready").unwrap().0, 200);
    tern.stop();
}
