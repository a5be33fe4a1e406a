//! Tests the first node of a cluster, which has no `cluster.join`, after it has lost its data
//! folder.

use tests::{eventually, traffic};

use super::hotspot::uplinks;
use super::integrations::{GATEWAY, provision};
use super::readings::push;
use super::{SOON, cluster_of, members_are, reproduce};

#[test]
fn the_first_node_returns_empty_and_takes_its_old_place() {
    reproduce("vacancy::the_first_node_returns_empty_and_takes_its_old_place");
    let [mut n1, n2, n3] = cluster_of();
    provision(&n1, 1);
    n1.kill();
    std::fs::remove_dir_all(n1.data()).unwrap();
    // While the others stand still, the node cannot know that it has been a member.
    [&n2, &n3].iter().for_each(|node| node.signal("STOP"));
    n1.start_again();
    push(&n1, &traffic::push(GATEWAY.parse().unwrap(), 1, 1, traffic::data(0, 1, false)));

    // One of three is no majority, so the node cannot be admitted, but it knows that it is missed.
    n2.signal("CONT");
    eventually("it is not ready", SOON, || {
        let (status, health) = n1.get("/health/ready")?;
        (status == 503 && health.contains("lost its data folder")).then_some(())
    });
    n3.signal("CONT");
    members_are(&n1, &[1, 2, 3]);
    let reading = eventually("the frame that it has got meanwhile", SOON, || uplinks(&n1).pop());
    assert_eq!(reading["fCnt"], 1);
}

#[test]
fn the_frames_of_an_empty_node_outlast_its_restarts() {
    let [mut n1, n2, n3] = cluster_of();
    provision(&n1, 1);
    n1.kill();
    std::fs::remove_dir_all(n1.data()).unwrap();
    [&n2, &n3].iter().for_each(|node| node.signal("STOP"));
    n1.start_again();
    push(&n1, &traffic::push(GATEWAY.parse().unwrap(), 1, 1, traffic::data(0, 1, false)));
    n1.stop();
    n1.start_again();
    push(&n1, &traffic::push(GATEWAY.parse().unwrap(), 1, 2, traffic::data(0, 2, false)));
    // A frame is on the disk after half a second.
    std::thread::sleep(std::time::Duration::from_secs(2));
    n1.kill();
    n1.start_again();
    [&n2, &n3].iter().for_each(|node| node.signal("CONT"));
    members_are(&n1, &[1, 2, 3]);
    eventually("both frames", SOON, || (uplinks(&n1).len() == 2).then_some(()));
}
