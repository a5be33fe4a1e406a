//! Tests which members keep the history, and the commands that change it.

use clock::Duration;
use eventual_store::{CopyKind, Layout};
use history::tables::{self, FRAMES, NOTES};

use super::snapshots::restore;
use super::*;
use crate::{LayoutUpdate, MemberStatus, NodeIdentity, Renewal};

impl Log {
    fn layout(&self) -> Layout {
        self.state.history_layout()
    }

    fn admitted(&mut self, number: u8) -> NodeId {
        let identity =
            NodeIdentity { key: [number; 32], name: format!("n{number}"), address: "a:1".into() };
        let command =
            Command::AdmitMember { identity, feature_level: FEATURE_LEVEL, replaces: None };
        let Reply::Admitted(node) = self.propose(command).0 else { panic!("not admitted") };
        node
    }

    fn grown(&mut self, number: u8) -> NodeId {
        let node = self.admitted(number);
        self.becomes(node, MemberStatus::Up);
        node
    }

    fn becomes(&mut self, node: NodeId, status: MemberStatus) {
        self.done(Command::SetMemberStatus { node, status });
    }

    fn frames_copy(&self, node: NodeId) -> CopyKind {
        let all = tables::all(&tables::Settings::default());
        self.layout().copy(node.0, all.iter().find(|table| table.id == FRAMES).unwrap())
    }
}

fn set_copy(node: NodeId, tables: &[u8], kind: CopyKind) -> Command {
    Command::SetCopy { node, tables: tables.to_vec(), kind }
}

/// A cluster of Tern 0.2.0 whose only member runs this version.
pub(super) fn before_the_upgrade() -> Log {
    let mut log = Log::default();
    log.done(Command::Bootstrap {
        cluster_id: id(9),
        cluster_name: "test".into(),
        node: NODE,
        admin: user(ADMIN, "admin"),
        tenant: tenant(TENANT, "one"),
        initial_members: Vec::new(),
        feature_level: Some(OldRule::NoHistory.last_level()),
    });
    log.done(Command::Boot { node: NODE, boot: 1, feature_level: FEATURE_LEVEL, identity: None });
    log
}

#[test]
fn the_history_begins_when_the_upgrade_is_finished() {
    let mut log = before_the_upgrade();
    let second = log.grown(2);
    assert_eq!(log.layout(), Layout::default());
    log.done(Command::RaiseFeatureLevel(FEATURE_LEVEL));
    let members = [NODE, second].map(|node| (node.0, eventual_store::Member::default())).into();
    assert_eq!(log.layout(), Layout { epoch: 1, factor: 2, members });
}

#[test]
fn the_epoch_rises_with_each_change_of_the_layout_and_with_no_other() {
    use MemberStatus::{Cleaned, Down, Healing, Leaving, Revoked, Up};
    let mut log = Log::unused();
    let node = log.admitted(2);
    assert_eq!((log.layout().epoch, log.layout().members.len()), (1, 1), "it is still joining");
    for (status, epoch, is_drained) in [
        (Up, 2, Some(false)),
        (Down, 2, Some(false)),
        (Cleaned, 3, Some(true)),
        (Healing, 4, Some(false)),
        (Up, 4, Some(false)),
        (Leaving, 5, Some(true)),
        (Revoked, 6, None),
    ] {
        log.becomes(node, status);
        let layout = log.layout();
        let member = layout.members.get(&node.0).map(|one| (one.since, one.is_drained));
        assert_eq!((layout.epoch, member), (epoch, is_drained.map(|is| (2, is))), "{status:?}");
    }
    let cancelled = log.admitted(3);
    log.becomes(cancelled, Leaving);
    assert_eq!(log.layout().epoch, 6, "a member that never came has nothing to hand over");
}

#[test]
fn a_member_that_was_left_out_returns_as_a_new_one_with_its_copies() {
    let mut log = Log::unused();
    let node = log.grown(2);
    log.done(set_copy(node, &[FRAMES], CopyKind::Ram));
    let leave_out = |cleaned_at| Command::UpdateLayout(LayoutUpdate::LeaveOut { node, cleaned_at });
    log.becomes(node, MemberStatus::Cleaned);
    log.becomes(node, MemberStatus::Healing);
    log.refused(leave_out(0));
    log.pass(1);
    log.becomes(node, MemberStatus::Cleaned);
    log.refused(leave_out(0));
    let epoch = log.layout().epoch;
    log.done(leave_out(1_000_000));
    log.done(leave_out(1_000_000));
    log.becomes(NODE, MemberStatus::Up);
    assert_eq!((log.layout().epoch, log.layout().members.len()), (epoch + 1, 1));
    log.becomes(node, MemberStatus::Healing);
    assert_eq!((log.layout().epoch, log.layout().members[&node.0].since), (epoch + 2, epoch + 2));
    assert_eq!(log.frames_copy(node), CopyKind::Ram);
}

#[test]
fn each_site_gets_a_copy_before_any_gets_a_second() {
    let mut log = Log::unused();
    let nodes = [NODE, log.grown(2), log.grown(3), log.grown(4)];
    let all = tables::all(&tables::Settings::default());
    let mut holders = |sites: [&str; 4], factor: u8| -> Vec<Vec<u64>> {
        log.done(Command::SetReplicationFactor(factor));
        for (node, site) in nodes.into_iter().zip(sites) {
            log.done(Command::SetMemberSite(node, site.parse().ok()));
        }
        (0..64).map(|partition| log.layout().holders(&all[0], partition)).collect()
    };
    let (plain, last) = (holders([""; 4], 2), nodes[3].0);
    assert!(plain.iter().any(|one| !one.contains(&last)));
    for (site, factor) in [("b", 2), ("b", 3), ("", 2)] {
        for one in holders(["a", "a", "a", site], factor) {
            assert!(one.contains(&last) && one.len() == usize::from(factor), "{one:?}");
        }
    }
    for sites in [["a"; 4], ["a", "b", "c", "d"], [""; 4]] {
        assert_eq!(holders(sites, 2), plain, "{sites:?} moves no row");
    }
}

#[test]
fn a_factor_of_zero_or_above_the_members_is_refused() {
    let mut log = Log::unused();
    log.grown(2);
    let witness = log.grown(3);
    log.done(Command::SetReplicationFactor(3));
    log.done(Command::UpdateLayout(LayoutUpdate::Witness { node: witness, is_witness: true }));
    assert!(log.layout().members[&witness.0].is_drained);
    let mut text = |factor| log.refused(Command::SetReplicationFactor(factor)).to_string();
    assert_eq!(text(0), "Replication factor must be > 0");
    assert_eq!(text(3), "Not enough members (2) for given replication factor: 3");
    log.done(Command::SetReplicationFactor(1));
    let layout = log.layout();
    log.done(Command::SetReplicationFactor(1));
    assert_eq!((layout.factor, log.layout()), (1, layout));
    assert!(
        log.refused(set_copy(witness, &[NOTES], CopyKind::Disc)).to_string().contains("witness")
    );
}

#[test]
fn a_configured_factor_needs_no_members_and_replaces_no_choice() {
    let mut log = Log::unused();
    let initial = |factor| Command::UpdateLayout(LayoutUpdate::InitialFactor(factor));
    log.refused(initial(0));
    assert!(!log.state.has_chosen_factor());
    log.done(initial(3));
    log.done(initial(4));
    assert_eq!(log.layout().factor, 3);
    assert!(log.state.inventory().is_empty(), "the node can still join another cluster");
}

#[test]
fn no_table_is_left_without_a_holder() {
    let mut log = Log::unused();
    let second = log.grown(2);
    log.done(set_copy(NODE, &[FRAMES], CopyKind::None));
    let refusal = log.refused(set_copy(second, &[NOTES, FRAMES], CopyKind::None));
    assert_eq!(
        refusal.to_string(),
        "n2 has the only copy of frames: give another member one first"
    );
    log.refused(set_copy(second, &[NOTES, 200], CopyKind::Ram));
    log.refused(set_copy(NodeId(7), &[NOTES], CopyKind::Ram));
    log.becomes(second, MemberStatus::Cleaned);
    assert_eq!(log.frames_copy(NODE), CopyKind::DiscOnly, "it stands in");
    log.becomes(second, MemberStatus::Healing);
    assert_eq!(log.frames_copy(NODE), CopyKind::None);
}

#[test]
fn a_snapshot_keeps_the_layout_and_a_restore_passes_it() {
    let mut log = Log::unused();
    let second = log.grown(2);
    log.done(Command::SetReplicationFactor(1));
    log.done(set_copy(second, &[FRAMES], CopyKind::Ram));
    let backup = restore(&log.state);
    assert_eq!(backup.history_layout(), log.layout());
    log.grown(3);
    let renewed = |seconds| {
        let (mut state, elapsed) = (backup.clone(), Duration::from_secs(seconds));
        state.renew(&Renewal { cluster: id(77), elapsed, ..Renewal::default() }).unwrap();
        state.history_layout()
    };
    let first = renewed(0);
    assert!(log.layout().epoch < first.epoch && first.epoch + 1_000 < renewed(60).epoch);
    assert_eq!(first.factor, 1);
    assert!(first.members.values().eq([&eventual_store::Member::default()]), "it keeps its notes");
}

/// `apply` reads these, so a change needs a new feature.
#[test]
fn the_tables_and_their_default_copies_stay_as_they_are() {
    let all = tables::all(&tables::Settings::default());
    let expected = [0, 1].map(|id| (id, CopyKind::Disc)).into_iter();
    let expected = expected.chain((4..20).chain([2, 3]).map(|id| (id, CopyKind::DiscOnly)));
    assert!(all.iter().map(|table| (table.id, table.default_copy)).eq(expected));
}
