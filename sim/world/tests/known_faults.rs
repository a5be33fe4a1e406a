//! Faults of the server that wait. The swarms do not draw their causes.

use super::run_apart;

#[track_caller]
fn passes(scenario: &str) {
    assert_eq!(run_apart(scenario, 0).failures(), [""; 0]);
}

#[test]
#[ignore = "known fault: a follower whose disk hangs keeps its devices, and they get no commands"]
fn known_fault_devices_are_served_beside_a_hung_disk() {
    passes(include_str!("hung_disk.toml"));
}

#[test]
#[ignore = "known fault: a snapshot over a narrow link costs the healthy nodes their leader"]
fn known_fault_a_snapshot_over_a_narrow_link_leaves_the_leader_alone() {
    passes(include_str!("narrow_snapshot.toml"));
}

#[test]
#[ignore = "known fault: a site behind a narrow link does not hand in its buffered uplinks"]
fn known_fault_a_backlog_gets_through_a_narrow_link() {
    passes(include_str!("narrow_backlog.toml"));
}

#[test]
#[ignore = "known fault: a single server whose disk is set back to a snapshot reuses a key stream"]
fn known_fault_no_key_stream_serves_twice_after_a_disk_is_set_back() {
    passes(include_str!("disk_set_back.toml"));
}

#[test]
#[ignore = "known fault: a class C command is lost while its device listens for a firmware update"]
fn known_fault_a_command_waits_for_the_end_of_a_multicast_session() {
    let counts = run_apart(include_str!("command_in_session.toml"), 0).counts;
    assert_eq!(counts.downlinks, counts.queued);
}
