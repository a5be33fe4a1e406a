//! Tests that the remaining nodes do not flood their log output while a cluster member is down.

use std::time::Duration;

use tests::{Tern, eventually};

use super::{SOON, members_are, name, prepared, reproduce};

/// A member that does not respond for this long is considered down.
const TICKTIME: &str = "2s";
/// How long the test waits after killing a member, so that the surviving nodes can finish printing
/// their messages about the failure.
const ALL_SAID: Duration = Duration::from_secs(6);
/// How long the test watches the surviving nodes to check that they log nothing more. A few seconds
/// are enough to catch a node that keeps repeating a log message.
const SILENCE: Duration = Duration::from_secs(5);
/// Maximum number of lines that each surviving node is allowed to log while a member goes down and
/// comes back. A node is expected to log five events: the member's failure, a leader election, its
/// own status change, a failed handshake, and the member's return.
const LINES_MAX: usize = 6;

fn lines(node: &Tern) -> Vec<String> {
    node.log().lines().map(str::to_owned).collect()
}

/// The test kills the leader, because losing the leader produces the most log lines. The surviving
/// nodes log everything about an outage in its first few seconds, so the test keeps the outage
/// short. The intervals between repeated log messages are tested in the crate `host`.
#[test]
fn a_member_that_is_away_is_a_handful_of_lines() {
    reproduce("quiet::a_member_that_is_away_is_a_handful_of_lines");
    let mut nodes = [prepared(1), prepared(2), prepared(3)];
    let first = nodes[0].peers().to_string();
    nodes.iter_mut().for_each(|node| node.set("cluster.ticktime", TICKTIME));
    nodes.iter_mut().skip(1).for_each(|node| node.set("cluster.join", &first));
    nodes.iter_mut().for_each(Tern::spawn);
    nodes.iter_mut().for_each(Tern::wait_ready);
    nodes.iter().for_each(|node| members_are(node, &[1, 2, 3]));
    let leads = |node: &Tern| {
        let (_, info) = node.call("GET", "/api/v1/cluster", "");
        info["nodeId"] == info["leader"]
    };
    let gone = eventually("a leader", SOON, || nodes.iter().position(leads));
    let begun: Vec<usize> = nodes.iter().map(|node| lines(node).len()).collect();
    nodes[gone].kill();
    std::thread::sleep(ALL_SAID);
    let said: Vec<usize> = nodes.iter().map(|node| lines(node).len()).collect();
    std::thread::sleep(SILENCE);
    let others: Vec<usize> = (0..nodes.len()).filter(|place| *place != gone).collect();
    for place in &others {
        let new = &lines(&nodes[*place])[said[*place]..];
        assert!(new.is_empty(), "the log goes on: {new:#?}");
    }
    nodes[gone].start_again();
    nodes.iter().for_each(|node| members_are(node, &[1, 2, 3]));
    let who = name(u8::try_from(gone + 1).unwrap());
    for place in others {
        let back = || lines(&nodes[place])[begun[place]..].iter().any(|line| is_back(line, &who));
        eventually("it is back", SOON, || back().then_some(()));
        let new = &lines(&nodes[place])[begun[place]..];
        let away = new.iter().filter(|line| line.contains("a member is away")).count();
        assert!(away == 1 && new.len() <= LINES_MAX, "{} lines: {new:#?}", new.len());
    }
}

fn is_back(line: &str, who: &str) -> bool {
    line.contains("a member is back") && line.contains(who) && line.contains("away_s=")
}
