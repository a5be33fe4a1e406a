//! Tests the first node of a cluster, which has no `cluster.join`, after it has lost its data
//! folder.

use std::net::UdpSocket;

use tests::eventually;

use super::{SOON, add_device, cluster_of, devices_are, members_are, reproduce};

const DEVICE: &str = "70b3d57ed0001234";
const RXPK: &str = r#"{"rxpk":[{"tmst":1,"freq":868.1,"stat":1,"modu":"LORA","datr":"SF7BW125",
    "codr":"4/5","rssi":-70,"lsnr":9,"size":12,"data":"QAQDAgEAAQAAAAAA"}]}"#;

#[test]
fn the_first_node_returns_empty_and_takes_its_old_place() {
    reproduce("vacancy::the_first_node_returns_empty_and_takes_its_old_place");
    let [mut n1, n2, n3] = cluster_of();
    add_device(&n1, DEVICE);
    n1.kill();
    std::fs::remove_dir_all(n1.data()).unwrap();
    // While the others stand still, the node cannot know that it has been a member.
    [&n2, &n3].iter().for_each(|node| node.signal("STOP"));
    n1.start_again();
    let gateway = UdpSocket::bind("127.0.0.1:0").unwrap();
    gateway.set_read_timeout(Some(SOON)).unwrap();
    let push = [&[2, 0, 1, 0][..], &[7; 8], RXPK.as_bytes()].concat();
    gateway.send_to(&push, n1.udp()).unwrap();
    gateway.recv(&mut [0; 16]).unwrap();

    // One of three is no majority, so the node cannot be admitted, but it knows that it is missed.
    n2.signal("CONT");
    eventually("it is not ready", SOON, || {
        let (status, health) = n1.get("/health/ready")?;
        (status == 503 && health.contains("lost its data folder")).then_some(())
    });
    n3.signal("CONT");
    members_are(&n1, &[1, 2, 3]);
    devices_are(&n1, &[DEVICE]);
    let notes = n1.json(&["cluster", "status"])["advice"].to_string();
    assert!(notes.contains("are lost, unless another node got them, too: 1"), "{notes}");
}
