//! Keeps the layout of the history in step with the members, and gives out serial numbers.
//!
//! The epoch rises when the layout changes, and only then: a member that is merely down keeps its
//! partitions. The ids and default copies of `history::tables` are part of these rules.

use std::collections::BTreeMap;

use clock::Duration;
use eventual_store::{CopyKind, FactorError, Layout, Table, TableId};
use history::{Owner, tables};
use lorawan::DevEui;

use super::renew::SAVED_AGE_MAX;
use crate::apply::{Applied, ApplyResult, Change};
use crate::cluster::history_layout::HistoryLayout;
use crate::events::history_registry::Registered;
use crate::legacy::OldRule;
use crate::{
    Event, EventHistory, LayoutUpdate, Member, MemberStatus, NodeId, Refusal, Reply, State,
};

/// The replication factor until somebody chooses one.
const FACTOR_DEFAULT: u8 = 2;
/// Least number of serials, and of epochs, that a restore skips.
const RESTORE_SKIPS: u32 = 1 << 20;

fn has_disk(member: &Member) -> bool {
    !member.is_in_memory()
}

impl State {
    /// Returns the tables of the history.
    pub fn history_tables(&self) -> Vec<Table> {
        let mut all = tables::all(&tables::Settings::default());
        all.retain(|one| !self.is_under(OldRule::NoAuditLog) || !tables::AUDITS.contains(&one.id));
        all
    }

    /// Brings the layout up to date at the end of a log entry. A new level brings tables, which a
    /// member without a disk must not hold.
    pub(crate) fn follow_members_in_history(&mut self, applied: &Applied, has_new_level: bool) {
        let is_due = self.core.history.is_none()
            || has_new_level && !self.is_under(OldRule::NoAuditLog)
            || applied.changes.iter().any(|change| matches!(change, Change::Member(_)));
        if is_due && !self.is_under(OldRule::NoHistory) {
            self.put_history(self.history_choices());
        }
    }

    pub(crate) fn set_replication_factor(&mut self, factor: u8) -> ApplyResult {
        let history = HistoryLayout { factor: Some(factor), ..self.history_choices() };
        let checked = self.layout_of(&history).check_factor(factor);
        checked.map_err(|error| Refusal::Invalid(error.to_string()))?;
        self.put_history(history);
        Ok(Reply::Done)
    }

    pub(crate) fn set_copy(
        &mut self,
        node: NodeId,
        ids: &[TableId],
        kind: CopyKind,
    ) -> ApplyResult {
        let member = self.need_live_member(node)?;
        let (mut history, name) = (self.history_choices(), &member.identity.name);
        if kind != CopyKind::None && history.witnesses.contains(&node) {
            return Err(Refusal::Invalid(format!("{name} is a witness, which keeps no history")));
        }
        if matches!(kind, CopyKind::Disc | CopyKind::DiscOnly) && !has_disk(member) {
            let text = format!("{name} has its schema in RAM, so it can only have RAM copies");
            return Err(Refusal::Invalid(text));
        }
        let (all, before) = (self.history_tables(), self.layout_of(&history));
        for id in ids {
            let Some(table) = all.iter().find(|table| table.id == *id) else {
                return Err(Refusal::NotFound(format!("table {id}")));
            };
            if kind == CopyKind::None && holders(&before, table).eq([node.0]) {
                return Err(Refusal::InUse(format!(
                    "{name} has the only copy of {}: give another member one first",
                    table.name
                )));
            }
            history.copies.entry(node).or_default().insert(*id, kind);
        }
        self.put_history(history);
        Ok(Reply::Done)
    }

    pub(crate) fn update_layout(&mut self, update: LayoutUpdate) -> ApplyResult {
        let mut history = self.history_choices();
        match update {
            LayoutUpdate::Witness { node, is_witness } => {
                self.need_live_member(node)?;
                if is_witness {
                    history.witnesses.insert(node);
                } else {
                    history.witnesses.remove(&node);
                }
            }
            LayoutUpdate::LeaveOut { node, cleaned_at } => {
                if self.need_live_member(node)?.cleaned_at != Some(cleaned_at) {
                    return Err(Refusal::InUse(format!("member {} has returned", node.0)));
                }
                if history.layout.members.remove(&node.0).is_some() {
                    history.layout.epoch += 1;
                }
            }
            LayoutUpdate::InitialFactor(0) => {
                return Err(Refusal::Invalid(FactorError::Zero.to_string()));
            }
            LayoutUpdate::InitialFactor(factor) => history.factor = history.factor.or(Some(factor)),
        }
        self.put_history(history);
        Ok(Reply::Done)
    }

    /// Begins the history of a restored or recovered cluster, whose only member is new.
    ///
    /// That member may keep a file which the old cluster has written after the state was saved. So
    /// the layout must be later than the file's, and no registration may get a serial number that
    /// the file knows. Both grow with `elapsed`, to pass an earlier restore of the same backup.
    pub(super) fn renew_history(&mut self, elapsed: Duration) {
        let Some(last) = self.last_serial() else { return };
        let seconds = u32::try_from(elapsed.min(SAVED_AGE_MAX).as_secs()).unwrap_or(0);
        self.core.last_serial = Some(last.saturating_add(RESTORE_SKIPS + seconds));
        let old = self.history_choices();
        // As in a first layout, the member's `since` is 0, so it keeps the notes in its file.
        let mut history = HistoryLayout { factor: old.factor, ..HistoryLayout::default() };
        history.layout = self.layout_of(&history);
        let millis = u64::try_from(elapsed.as_millis()).unwrap_or(0);
        history.layout.epoch = old.layout.epoch + u64::from(RESTORE_SKIPS) + millis;
        self.core.history = Some(history);
    }

    /// Gives a new registration its serial number.
    pub(crate) fn draw_serial(&mut self, registered: Registered) {
        if let Some(serial) = self.last_serial().map(|last| last.saturating_add(1)) {
            self.core.last_serial = Some(serial);
            self.serials.insert(registered, serial);
        }
    }

    /// Ends the history of a registration that is deleted.
    pub(crate) fn retire_serial(&mut self, registered: Registered, applied: &mut Applied) {
        let serial = self.serials.remove(&registered).unwrap_or(0);
        applied.deleted.push(match registered {
            Registered::Device(eui) => Owner::Device(eui, serial),
            Registered::Gateway(eui) => Owner::Gateway(eui, serial),
        });
    }

    /// Returns what an event that is written now must carry for the history.
    pub(crate) fn event_history(
        &self,
        dev_eui: DevEui,
        event: &Event,
        lost: i32,
    ) -> Option<EventHistory> {
        let receptions = match event {
            _ if self.is_under(OldRule::NoHistory) => return None,
            Event::Up(up) => up.receptions.as_slice(),
            Event::Join { .. } | Event::Status { .. } | Event::Log { .. } => &[],
            Event::Ack { .. } | Event::TxAck(_) => return None,
        };
        let gateways = receptions.iter().map(|one| self.gateway_serial(one.gateway)).collect();
        let is_late =
            matches!(event, Event::Up(up) if up.late) && self.supports(crate::Feature::Sums);
        // No registration gets the number 0 any more, so the rows of an unknown device are erased.
        Some(EventHistory {
            serial: self.device_serial(dev_eui).unwrap_or(0),
            lost,
            gateways,
            graphed: None,
            logged_at: is_late.then(|| self.time()),
            gap: None,
        })
    }

    pub(super) fn need_live_member(&self, node: NodeId) -> Result<&Member, Refusal> {
        let member = self.member(node).filter(|member| member.is_live());
        member.ok_or_else(|| Refusal::NotFound(format!("member {}", node.0)))
    }

    fn history_choices(&self) -> HistoryLayout {
        self.core.history.clone().unwrap_or_default()
    }

    fn put_history(&mut self, mut history: HistoryLayout) {
        let is_live = |node: &NodeId| self.member(*node).is_some_and(Member::is_live);
        history.copies.retain(|node, _| is_live(node));
        history.witnesses.retain(is_live);
        history.layout = self.layout_of(&history);
        self.core.history = Some(history);
    }

    /// Returns the layout that follows the one in `history`.
    fn layout_of(&self, history: &HistoryLayout) -> Layout {
        let (before, all) = (&history.layout, self.history_tables());
        let factor = history.factor.unwrap_or(FACTOR_DEFAULT);
        let mut layout = Layout { epoch: before.epoch, factor, members: BTreeMap::new() };
        for (id, member) in self.live_members() {
            // The members of the first layout have missed no tombstone.
            let known = before.members.get(&id.0).map(|one| one.since);
            let known = known.or((before.epoch == 0).then_some(0));
            let is_going = matches!(member.status, MemberStatus::Leaving | MemberStatus::Cleaned)
                || member.schema() == crate::SchemaCopy::ToRam;
            if member.status == MemberStatus::Joining || is_going && known.is_none() {
                continue;
            }
            let chosen = history.copies.get(&id);
            let copies = all.iter().filter_map(|table| {
                let kind = match chosen.and_then(|chosen| chosen.get(&table.id)).copied() {
                    chosen if has_disk(member) => chosen?,
                    Some(CopyKind::Ram) => CopyKind::Ram,
                    Some(_) | None => CopyKind::None,
                };
                (kind != table.default_copy).then_some((table.id, kind))
            });
            let since = known.unwrap_or(before.epoch + 1);
            let is_drained = is_going || history.witnesses.contains(&id);
            let copies = copies.collect();
            let site = member.site.map(|site| site.to_string());
            layout.members.insert(id.0, eventual_store::Member { since, is_drained, copies, site });
        }
        // If the last holder of a table goes, the others take it, although they were told not to.
        for table in &all {
            if holders(&layout, table).next().is_none() {
                for (id, one) in &mut layout.members {
                    if !one.is_drained && self.member(NodeId(*id)).is_some_and(has_disk) {
                        one.copies.remove(&table.id);
                    }
                }
            }
        }
        layout.epoch += u64::from(layout != *before);
        layout
    }
}

/// Returns the members that can hold partitions of a table.
fn holders(layout: &Layout, table: &Table) -> impl Iterator<Item = u64> {
    let staying = layout.members.iter().filter(|(_, member)| !member.is_drained);
    staying.map(|(id, _)| *id).filter(move |id| layout.copy(*id, table) != CopyKind::None)
}
