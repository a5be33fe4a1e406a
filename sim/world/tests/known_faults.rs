//! Faults of the server that wait. The swarms do not draw their causes.

use std::path::Path;
use std::process::Command;

use super::run_apart;

/// A seed takes another course when the server's timing changes, so one is not enough.
#[track_caller]
fn passes(file: &str) {
    for seed in 0..8 {
        passes_with(file, seed);
    }
}

/// For a fault that few seeds show. Without optimisation, a run would take minutes.
#[track_caller]
fn passes_with(file: &str, seed: u64) {
    let program = std::env::var_os("TERN_SIM").expect("`make known-faults` names the simulator");
    let scenario = Path::new(env!("CARGO_MANIFEST_DIR")).join("world/tests").join(file);
    let status = Command::new(program).arg(scenario).arg(format!("--seed={seed}")).status();
    assert!(status.unwrap().success(), "seed {seed}");
}

#[test]
#[ignore = "known fault: a snapshot over a narrow link costs the healthy nodes their leader"]
fn known_fault_a_snapshot_over_a_narrow_link_leaves_the_leader_alone() {
    passes("narrow_snapshot.toml");
}

#[test]
#[ignore = "known fault: a site behind a narrow link does not hand in its buffered uplinks"]
fn known_fault_a_backlog_gets_through_a_narrow_link() {
    passes("narrow_backlog.toml");
}

#[test]
#[ignore = "known fault: a single server whose disk is set back to a snapshot reuses a key stream"]
fn known_fault_no_key_stream_serves_twice_after_a_disk_is_set_back() {
    passes("disk_set_back.toml");
}

#[test]
#[ignore = "known fault: a class C command is lost while its device listens for a firmware update"]
fn known_fault_a_command_waits_for_the_end_of_a_multicast_session() {
    let counts = run_apart(include_str!("command_in_session.toml"), 0).counts;
    assert_eq!(counts.downlinks, counts.queued);
}

#[test]
#[ignore = "known fault: a voter whose disk is set back can make the cluster lose committed data"]
fn known_fault_no_committed_entry_is_lost_after_a_disk_is_set_back() {
    passes("voter_set_back.toml");
}

#[test]
#[ignore = "known fault: forged join-requests in its name keep the device of a join server out"]
fn known_fault_a_device_of_a_join_server_joins_during_a_flood() {
    passes("join_server_flood.toml");
}

#[test]
#[ignore = "known fault: a site's early copy has another time than an uplink that both sides hear"]
fn known_fault_a_reading_has_one_time_in_local_delivery() {
    passes("heard_on_both_sides.toml");
}

#[test]
#[ignore = "known fault: a single server with a wrong clock sends no class B downlinks"]
fn known_fault_class_b_follows_the_gps_time_of_its_gateway() {
    passes_with("class_b_wrong_clock.toml", 3252);
}

#[test]
#[ignore = "known fault: after a server was frozen, class B commands can wait for an uplink"]
fn known_fault_class_b_goes_on_after_a_pause() {
    passes_with("class_b_after_pause.toml", 3272);
}

#[test]
#[ignore = "known fault: during a stream of malformed datagrams, class C commands can get lost"]
fn known_fault_class_c_commands_arrive_beside_malformed_datagrams() {
    passes_with("class_c_malformed.toml", 3264);
}

#[test]
#[ignore = "known fault: a cleaned member that returns can stay unready while another is away"]
fn known_fault_a_cleaned_member_serves_soon_after_its_return() {
    passes_with("cleaned_member_returns.toml", 3220);
}

#[test]
#[ignore = "known fault: a node whose data folder is replaced counts the datagrams that waited \
            twice"]
fn known_fault_a_datagram_that_has_waited_is_counted_once() {
    passes_with("counted_twice.toml", 4479);
}

#[test]
#[ignore = "known fault: after power cuts and a restored folder, a local downlink never reaches \
            the log"]
fn known_fault_a_local_downlink_reaches_the_log_after_a_restored_folder() {
    passes_with("local_item_stays.toml", 4207);
}

#[test]
#[ignore = "known fault: after kills and a partition healed by reboot, a node can take over 10 \
            s to serve"]
fn known_fault_a_node_serves_soon_after_a_heal_by_reboot() {
    passes_with("slow_to_serve.toml", 4219);
}

#[test]
#[ignore = "known fault: after a kill, a shared subscription can miss a message or get it twice"]
fn known_fault_a_shared_subscription_gets_each_message_once_after_a_kill() {
    passes_with("shared_group_misses.toml", 27);
}

#[test]
#[ignore = "known fault: after a clock jump and a power cut, a class B device can get no commands"]
fn known_fault_a_device_gets_commands_after_a_clock_jump() {
    passes_with("no_command_after_jump.toml", 2);
}

#[test]
#[ignore = "known fault: a foreign gateway that polls another node can miss its join-accepts"]
fn known_fault_a_foreign_gateway_gets_downlinks_from_the_node_that_it_polls() {
    passes_with("foreign_gateway_moves.toml", 5242);
}

#[test]
#[ignore = "known fault: healing by reboot can restart a member in RAM that was not cut off"]
fn known_fault_only_a_member_that_was_cut_off_is_restarted() {
    passes_with("reboot_without_partition.toml", 5309);
}

#[test]
#[ignore = "known fault: during a stream of malformed datagrams, a device can go unanswered"]
fn known_fault_a_device_is_acknowledged_beside_malformed_datagrams() {
    passes_with("unacknowledged_beside_junk.toml", 2);
}

#[test]
#[ignore = "known fault: with skipFCntCheck, a repeat that has waited out a pause is a new event"]
fn known_fault_a_repeat_that_has_waited_for_a_frozen_server_is_no_new_reading() {
    passes_with("repeat_after_pause.toml", 5495);
}
