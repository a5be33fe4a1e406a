//! Turns what a node's history does, and the mail that the node sends, into facts for the checkers.

use std::sync::{Arc, Mutex};

use api::wire::AlertKind;
use eventual_store::{EventualStore, MemberId, Row, TableId};
use history::{Note, Owner, Resolution, tables};
use host::alerts::Notification;
use host::env::world::HistoryStep;

use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::node_world::Onlooker;
use crate::oracle::{Fact, HistoryFact, Look, NoteWrite};
use crate::runtime::locked;
use crate::sometimes;
use crate::world::machine::settings::history_tables;
use crate::world::record::Record;

#[derive(Debug, Default)]
struct Seen {
    member: MemberId,
    look: Option<Arc<Look>>,
    /// Whether the running process has opened its history.
    is_open: bool,
    /// Whether a fault has given the node a reason to make its file anew.
    is_harmed: bool,
}

/// Watches one node, across its restarts.
#[derive(Debug)]
pub(crate) struct NodeOnlooker {
    node: String,
    record: Record,
    seen: Mutex<Seen>,
}

impl NodeOnlooker {
    pub(crate) fn new(node: &str, record: &Record) -> Self {
        Self { node: node.to_owned(), record: record.clone(), seen: Mutex::default() }
    }

    /// Returns the latest look at the history of the running process.
    pub(crate) fn look(&self) -> Option<Arc<Look>> {
        locked(&self.seen).look.clone()
    }

    /// Notes that the node's process has ended.
    pub(crate) fn end_process(&self) {
        let mut seen = locked(&self.seen);
        (seen.look, seen.is_open) = (None, false);
    }

    /// Notes that a fault may cost the node its file.
    pub(crate) fn harm(&self) {
        locked(&self.seen).is_harmed = true;
    }

    /// Notes that the node's file is lost.
    pub(crate) fn lose_file(&self) {
        self.harm();
        self.report(HistoryFact::FileLost(self.node.clone()));
    }

    fn report(&self, fact: HistoryFact) {
        self.record.observe(Fact::History(fact));
    }

    fn opened(&self, member: MemberId, is_on_disk: bool) {
        let was_open = {
            let mut seen = locked(&self.seen);
            (seen.member, seen.look) = (member, None);
            std::mem::replace(&mut seen.is_open, true)
        };
        let place = if is_on_disk { "on disk" } else { "in memory" };
        self.record.note(&self.node, &format!("opens the history {place}, as member {member}"));
        sometimes!(self.record, Mark::HistoryFileReplaced, was_open && is_on_disk);
        if !is_on_disk {
            self.lose_file();
        }
        self.report(HistoryFact::Opened(self.node.clone(), member));
    }

    fn wrote(&self, table: TableId, row: &Row) {
        let object = match Owner::of(table, row.key.subject).filter(|_| table == tables::NOTES) {
            Some(Owner::Device(eui, _)) => eui.to_string(),
            Some(Owner::Gateway(eui, _)) => eui.to_string(),
            Some(_) | None => return,
        };
        let partition = tables::all(&history_tables())[0].partition(row.key.subject);
        let text = Note::from_row(row).map(|note| note.text);
        let note = NoteWrite { object, partition, stamp: row.stamp, text };
        self.record.fact(&self.node, &format!("{note:?}"), Fact::History(HistoryFact::Wrote(note)));
    }

    fn look_at(&self, store: &EventualStore) {
        let (status, layout) = (store.status(), store.layout().clone());
        let tables = status.tables.iter().map(|one| one.table);
        let all = tables.flat_map(|table| (0..table.partitions).map(move |one| (table.id, one)));
        let roots = all.map(|(table, one)| ((table, one), store.root(table, one, 0))).collect();
        let (node, member) = (self.node.clone(), locked(&self.seen).member);
        let look = Arc::new(Look { at: virtual_now(), node, member, layout, status, roots });
        let before = locked(&self.seen).look.replace(Arc::clone(&look));
        if before.as_ref().is_none_or(|before| before.layout != look.layout) {
            self.record.note(&self.node, &format!("{:?}", look.layout));
        }
        if let Some(before) = before {
            let (old, new) = (&before.status, &look.status);
            let record = &self.record;
            sometimes!(record, Mark::RowsMoved, new.stats.rows_released > old.stats.rows_released);
            let is_forgotten = new.stats.tombstones_forgotten > old.stats.tombstones_forgotten;
            sometimes!(record, Mark::TombstoneForgotten, is_forgotten);
            sometimes!(record, Mark::HistoryMemberFailed, !new.failed.is_subset(&old.failed));
            sometimes!(record, Mark::HistoryDiskFull, new.is_disk_full && !old.is_disk_full);
        }
        self.report(HistoryFact::Looked(look));
    }
}

impl Onlooker for NodeOnlooker {
    fn history_stepped(&self, step: HistoryStep<'_>) {
        match step {
            HistoryStep::Opened { member, is_on_disk } => self.opened(member, is_on_disk),
            HistoryStep::Wrote(table, row) => self.wrote(table, row),
            HistoryStep::Confirmed(receipt) => {
                sometimes!(self.record, Mark::NoteWrittenApart, !receipt.missing.is_empty());
                let fact = Fact::History(HistoryFact::Confirmed(receipt.clone()));
                self.record.fact(&self.node, &format!("{receipt:?}"), fact);
            }
            HistoryStep::Counted(owner, time, amounts) => {
                let secs = u32::try_from(time.unix_micros() / 1_000_000).unwrap_or(0);
                let cell =
                    (owner.family().table(Resolution::Minute), secs / 60 * 60, owner.subject());
                let member = locked(&self.seen).member;
                self.report(HistoryFact::Counted(member, cell, amounts.clone()));
            }
            HistoryStep::Status(store) => self.look_at(store),
        }
    }

    fn history_deleted(&self) {
        self.record.note(&self.node, "deletes the history's file");
        if !locked(&self.seen).is_harmed {
            self.record
                .violate("S22", format!("{} deletes its history without a reason", self.node));
        }
        self.lose_file();
    }

    fn notified(&self, notification: &Notification) {
        if !notification.to.is_empty() {
            self.record.hit(Mark::TenantMailed);
            let fact = Fact::TenantNotified(notification.alerts.clone());
            let text = format!("mails the tenant: {}", notification.subject);
            return self.record.fact(&self.node, &text, fact);
        }
        if notification.alerts.iter().any(|one| one.kind == AlertKind::ValueOutOfRange) {
            self.record.hit(Mark::ValueAlert);
        }
        for alert in notification.alerts.iter().filter(|one| one.kind == AlertKind::GatewaySilent) {
            self.record.hit(alert.ended_at.map_or(Mark::AlertRaised, |_| Mark::AlertCleared));
        }
        let fact = Fact::Notified(notification.alerts.clone());
        self.record.fact(&self.node, &format!("mails: {}", notification.subject), fact);
    }
}
