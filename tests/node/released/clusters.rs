//! Tests the folders of clusters that were killed.
//!
//! The folders record the members' addresses. Each cluster has loopback addresses of its own, at
//! which its members start again, so that they call no node of another test.

use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use super::*;

const PEER_PORT: u16 = 30_369;
/// What a node without a majority tells its operator.
const ADVICE: &str = "tern cluster recover";
/// The third byte of the addresses of each cluster.
const KILLED: u8 = 87;
const CUT_OFF: u8 = 88;
const OF_LEVEL_2: u8 = 89;

/// The addresses `127.0.SUBNET.*`, which no other test uses while this value lives.
struct Subnet {
    number: u8,
    _lock: UnixDatagram,
}

impl Subnet {
    fn reserve(number: u8) -> Self {
        let name = SocketAddr::from_abstract_name(format!("tern-test-released-{number}")).unwrap();
        let bind = || UnixDatagram::bind_addr(&name).ok();
        Self { number, _lock: eventually("the addresses are free", 12 * SOON, bind) }
    }

    /// Gives a node the name and the address that the member with this number had.
    fn place(&self, released: &mut Released, member: u8) {
        let (host, cookie) = (format!("127.0.{}.{member}", self.number), released.text("/cookie"));
        let (cookie, tern) = (cookie.to_owned(), &mut released.tern);
        tern.set("node.name", &format!("n{member}@127.0.0.1"));
        tern.set("listen.peers", &format!("{host}:{}", PEER_PORT - tern.port_offset()));
        tern.set("cluster.address", &format!("{host}:0"));
        tern.set("cluster.cookie", &cookie);
    }

    fn member_of_level_2(&self, member: u8) -> Released {
        let mut released = Released::prepare("cluster");
        released.unpack(&format!("cluster-{member}"));
        self.place(&mut released, member);
        released
    }
}

fn start_all(members: &mut [Released]) {
    members.iter_mut().for_each(|member| member.tern.spawn());
    members.iter_mut().for_each(|member| member.tern.wait_ready());
}

/// Waits until the cluster has so many members, which all run and vote.
fn has_members(released: &Released, count: usize) {
    eventually("all members run", 2 * SOON, || {
        let (_, cluster) = released.tern.call("GET", "/api/v1/cluster", "");
        let is_up = |member: &Value| {
            member["status"] == "up" && member["running"] == true && member["votes"] == true
        };
        let members = cluster["members"].as_array()?;
        (members.len() == count && members.iter().all(is_up)).then_some(())
    });
}

/// Finishes the upgrade at the first member, and waits until all are at the new level.
fn finish_the_upgrade(members: &[Released]) {
    has_members(&members[0], members.len());
    members[0].finish_the_upgrade();
    for member in members {
        eventually("the level rises", SOON, || (member.level() == FEATURE_LEVEL).then_some(()));
    }
}

#[test]
fn a_killed_cluster_of_level_11_is_whole() {
    let subnet = Subnet::reserve(KILLED);
    let mut members = [1, 2, 3].map(|member| {
        let mut released = Released::prepare_with_history("level-11/cluster");
        released.unpack_in_place(&format!("level-11/cluster-{member}"));
        subnet.place(&mut released, member);
        released
    });
    start_all(&mut members);
    has_members(&members[0], 3);
    for member in &members {
        member.answers_the_same();
        member.keeps_the_login();
    }
    members[1].check_level_11(&["gone"], 0);
    finish_the_upgrade(&members);
}

/// Returns the events since the cut, each as its kind, its device's name and its payload.
fn events_since_the_cut(released: &Released) -> Vec<String> {
    let (_, page) = released.tern.call("GET", "/api/v1/events?after=0&limit=1000", "");
    holds(&released.then["events"], &page["events"], "events").unwrap();
    let before = released.then["events"].as_array().unwrap().len();
    let describe = |event: &Value| {
        let body = &event["body"];
        let words = [&event["event"], &body["deviceInfo"]["deviceName"], &body["data"]];
        words.into_iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
    };
    let mut events: Vec<_> =
        page["events"].as_array().unwrap()[before..].iter().map(describe).collect();
    events.sort();
    events
}

#[test]
fn a_node_that_was_cut_off_hands_in_its_uplinks_joins_and_downlinks_once() {
    const HANDED_IN: [&str; 8] = [
        "ack valve",
        "join newcomer",
        "txack valve",
        "up newcomer BA==",
        "up newcomer BQ==",
        "up valve AQ==",
        "up valve Ag==",
        "up valve Aw==",
    ];
    let subnet = Subnet::reserve(CUT_OFF);
    let mut members = [1, 2, 3].map(|member| {
        let mut released = Released::prepare("level-11/cut-off");
        released.set_clock_after("endedAt");
        released.unpack_in_place(&format!("level-11/cut-off-{member}"));
        subnet.place(&mut released, member);
        released
    });
    let queue = |member: &Released| member.tern.call("GET", "/api/devices/valve/queue", "").1;
    for _ in 0..2 {
        members.iter_mut().for_each(|member| member.tern.kill());
        start_all(&mut members);
        for member in &members {
            eventually("all is handed in", SOON, || {
                let has_events = events_since_the_cut(member).len() >= HANDED_IN.len();
                (has_events && queue(member)["totalCount"] == 1).then_some(())
            });
            assert_eq!(events_since_the_cut(member), HANDED_IN);
            assert_eq!(queue(member)["result"][0]["id"], member.then["waitingItem"]);
        }
    }
    let Released { then, .. } = &members[0];
    let readings = [("1234/event/up", "\"Aw==\""), ("1235/event/up", "\"BQ==\"")];
    let reader = ClientConfig::new(Version::V311, "reader").persistent(0);
    members[0].client_gets(reader, None, &readings);
    for (member, device, f_port) in [(0, "joined", Some(10)), (1, "joinedAlone", None)] {
        assert_eq!(members[member].goes_on_with(&then[device], &then[device]["fCntDown"]), f_port);
    }
    finish_the_upgrade(&members);
}

#[test]
fn two_members_of_level_2_rise_without_the_third_and_can_remove_it() {
    let subnet = Subnet::reserve(OF_LEVEL_2);
    let mut members = [1, 2].map(|member| subnet.member_of_level_2(member));
    start_all(&mut members);
    for member in &members {
        assert_eq!(member.level(), PREVIOUS_LEVEL);
        member.answers_the_same();
    }
    members[1].goes_on_with_a_device();
    members[0].tern.ok(&["cluster", "remove", "n3"]);
    finish_the_upgrade(&members);
}

#[test]
fn one_member_of_level_2_does_not_serve_alone_and_says_what_to_do() {
    let subnet = Subnet::reserve(OF_LEVEL_2);
    let mut members = [1, 2].map(|member| subnet.member_of_level_2(member));
    let alone = &mut members[0].tern;
    alone.spawn();
    eventually("the log says what to do", SOON, || alone.log().contains(ADVICE).then_some(()));
    assert_eq!(alone.get("/health/ready").unwrap().0, 503);

    members[1].tern.spawn();
    members.iter_mut().for_each(|member| member.tern.wait_ready());
    assert_eq!(members[0].level(), PREVIOUS_LEVEL);
    members[0].answers_the_same();
}
