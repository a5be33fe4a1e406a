//! Members whose schema is in RAM: their admission, their limits, and the change of the copy.

use super::*;
use crate::limits::{FEATURE_LEVEL, MEMBERS_MAX, REVOKED_MAX};
use crate::{MemberStatus, NodeIdentity, RAM_MEMBERS_MAX, SchemaCopy};

fn identity(number: usize) -> NodeIdentity {
    let key = [u8::try_from(number).unwrap(); 32];
    NodeIdentity { key, name: format!("n{number}@h"), address: format!("h:{number}") }
}

fn with_disk(number: usize, replaces: Option<NodeId>) -> Command {
    Command::AdmitMember { identity: identity(number), feature_level: FEATURE_LEVEL, replaces }
}

fn in_ram(number: usize, replaces: Option<NodeId>) -> Command {
    Command::AdmitRamMember { identity: identity(number), feature_level: FEATURE_LEVEL, replaces }
}

fn set(node: NodeId, on_disk: bool) -> Command {
    Command::SetSchemaCopy { node, on_disk }
}

fn up(log: &mut Log, admit: Command) -> NodeId {
    let (reply, _) = log.propose(admit);
    let Reply::Admitted(node) = reply else { panic!("{reply:?}") };
    log.done(Command::SetMemberStatus { node, status: MemberStatus::Up });
    node
}

fn assert_refused(log: &mut Log, command: Command, part: &str) {
    let text = log.refused(command).to_string();
    assert!(text.contains(part), "{text}");
}

fn member(log: &Log, node: NodeId) -> (MemberStatus, SchemaCopy) {
    let member = log.state.member(node).unwrap();
    (member.status, member.schema())
}

#[test]
fn members_in_ram_are_admitted_beyond_the_nine_voters_and_get_no_tenth_vote() {
    let mut log = Log::bootstrapped();
    let first = up(&mut log, in_ram(100, None));
    for number in 2..=MEMBERS_MAX {
        up(&mut log, with_disk(number, None));
    }
    for number in 1..RAM_MEMBERS_MAX {
        up(&mut log, in_ram(100 + number, None));
    }
    assert_refused(&mut log, with_disk(50, None), "9 members at most");
    assert_refused(&mut log, with_disk(100, Some(first)), "9 members at most");
    assert_refused(&mut log, set(first, true), "9 members at most");
    assert_refused(&mut log, in_ram(50, None), "16 members with their schema in RAM");
    assert_refused(&mut log, set(NODE, false), "16 members with their schema in RAM");
    up(&mut log, in_ram(100, Some(first)));
}

#[test]
fn a_restart_replaces_the_member_and_a_request_of_an_ended_process_does_not() {
    let mut log = Log::bootstrapped();
    let first = up(&mut log, in_ram(2, None));
    let second = up(&mut log, in_ram(2, Some(first)));
    assert_eq!(member(&log, first), (MemberStatus::Leaving, SchemaCopy::Ram));
    for stale in [None, Some(first)] {
        assert_refused(&mut log, in_ram(2, stale), "admitted meanwhile");
    }
    assert_eq!(member(&log, second), (MemberStatus::Up, SchemaCopy::Ram));
}

#[test]
fn a_change_to_disc_outlives_a_restart_and_ends_with_a_new_member() {
    let mut log = Log::bootstrapped();
    let first = up(&mut log, in_ram(2, None));
    log.done(set(first, true));
    log.done(set(first, true));
    assert_refused(&mut log, set(first, false), "still changing");
    let second = up(&mut log, in_ram(2, Some(first)));
    assert_eq!(member(&log, second), (MemberStatus::Up, SchemaCopy::ToDisc));
    let third = up(&mut log, with_disk(2, Some(second)));
    assert_eq!(member(&log, second).0, MemberStatus::Leaving);
    assert_eq!(log.state.member(third).unwrap().schema, None, "as older versions write it");
}

#[test]
fn the_cluster_keeps_a_voter() {
    let mut log = Log::bootstrapped();
    let in_memory = up(&mut log, in_ram(2, None));
    assert_refused(&mut log, set(NODE, false), "last voter");
    let leave = Command::SetMemberStatus { node: NODE, status: MemberStatus::Leaving };
    assert_refused(&mut log, leave.clone(), "last voter");
    let voter = up(&mut log, with_disk(3, None));
    assert_refused(&mut log, in_ram(3, Some(voter)), "cannot take its vote");
    log.done(set(voter, false));
    assert_refused(&mut log, set(voter, true), "still changing");
    assert_refused(&mut log, set(NODE, false), "still changing");
    assert_refused(&mut log, leave, "last voter");
    let again = up(&mut log, in_ram(3, Some(voter)));
    assert_eq!(member(&log, again), (MemberStatus::Up, SchemaCopy::Ram));
    log.done(Command::SetMemberStatus { node: in_memory, status: MemberStatus::Leaving });
}

#[test]
fn of_two_members_that_leave_at_the_same_moment_one_stays() {
    let mut log = Log::bootstrapped();
    let other = up(&mut log, with_disk(2, None));
    let leave = |node| Command::SetMemberStatus { node, status: MemberStatus::Leaving };
    log.done(leave(other));
    assert_refused(&mut log, leave(NODE), "the last node cannot leave");
}

#[test]
fn restarts_without_end_push_out_no_tombstone_of_a_voter() {
    let mut log = Log::bootstrapped();
    let revoke = |node| Command::SetMemberStatus { node, status: MemberStatus::Revoked };
    let voter = up(&mut log, with_disk(2, None));
    log.done(revoke(voter));
    for _ in 0..=REVOKED_MAX {
        let (Reply::Admitted(node), _) = log.propose(in_ram(3, None)) else { panic!("refused") };
        log.done(revoke(node));
    }
    assert_eq!(log.state.members().count(), 1 + REVOKED_MAX);
    assert_eq!(member(&log, voter).0, MemberStatus::Revoked);
}
