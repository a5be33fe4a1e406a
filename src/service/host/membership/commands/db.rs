//! Describes all tables and their copies, from this node's state and the members' reports. This
//! needs no quorum.

use backend::ApiError;
use eventual_store::{CopyKind, Layout, Table};
use history::tables;
use reports::{CopyType, DbCopy, DbInfo, DbMember, DbTable, HistoryTable, MemberDetails};
use store::{MemberStatus, NodeId, SchemaCopy, State};

use super::{MembershipApi, starting};
use crate::peer::rpc::MemberContext;

/// Mnesia's name for the table of members and tables. Here it stands for the log.
pub(super) const SCHEMA: &str = "schema";

pub(super) fn history_tables() -> Vec<Table> {
    tables::all(&tables::Settings::default())
}

pub(super) const fn copy_type(kind: CopyKind) -> CopyType {
    match kind {
        CopyKind::Ram => CopyType::Ram,
        CopyKind::Disc => CopyType::Disc,
        CopyKind::DiscOnly => CopyType::DiscOnly,
        CopyKind::None => CopyType::None,
    }
}

impl MembershipApi {
    pub(crate) async fn db_info(&self, context: &MemberContext) -> Result<DbInfo, ApiError> {
        let cluster = self.members(context).await?;
        let members = cluster.members;
        let info = context.with_state(move |state| describe(state, members));
        let mut info = DbInfo {
            name: cluster.name,
            node_id: cluster.node_id,
            quorum: cluster.quorum,
            term: context.consensus.status().term,
            ..info.await.ok_or_else(starting)?
        };
        info.warnings = warnings(&info);
        Ok(info)
    }
}

fn describe(state: &State, members: Vec<MemberDetails>) -> DbInfo {
    let members: Vec<_> = members.into_iter().map(member).collect();
    let layout = state.history_layout();
    let table = |name: &str, replicated, copy: &dyn Fn(&DbMember) -> DbCopy| {
        let named =
            |one: &DbMember| DbCopy { member: one.name.clone(), node_id: one.node_id, ..copy(one) };
        DbTable { name: name.to_owned(), replicated, copies: members.iter().map(named).collect() }
    };
    let history = if layout.epoch == 0 { Vec::new() } else { state.history_tables() };
    // Like Mnesia's, the schema has one record for each table.
    let count = 1 + state.table_sizes().count() + history.len();
    let schema = |one: &DbMember| DbCopy { rows: Some(count as u64), ..schema_copy(state, one) };
    let mut tables = vec![table(SCHEMA, true, &schema)];
    tables.extend(state.table_sizes().map(|(name, rows)| {
        let rows = Some(rows as u64);
        let copy = |one: &DbMember| schema_copy(state, one).kind;
        table(name, true, &|one| DbCopy { kind: copy(one), rows, ..DbCopy::default() })
    }));
    tables.extend(
        (history.iter())
            .map(|spec| table(spec.name, false, &|one| history_copy(state, &layout, spec, one))),
    );
    DbInfo {
        applied_index: state.applied_index(),
        replication_factor: layout.factor.into(),
        epoch: layout.epoch,
        members,
        tables,
        ..DbInfo::default()
    }
}

fn member(MemberDetails { info, error, report, .. }: MemberDetails) -> DbMember {
    let report = report.unwrap_or_default();
    DbMember {
        name: info.name,
        node_id: info.node_id,
        running: info.running,
        votes: info.votes,
        error,
        version: report.version,
        directory: report.disk.map(|disk| disk.path).unwrap_or_default(),
        history: report.history,
    }
}

fn schema_copy(state: &State, member: &DbMember) -> DbCopy {
    let Some(stored) = state.member(NodeId(member.node_id)) else { return DbCopy::default() };
    let (kind, progress) = match stored.schema() {
        SchemaCopy::ToDisc => (CopyType::Disc, "the member restarts with its disk"),
        SchemaCopy::ToRam => (CopyType::Ram, "the member restarts without its disk"),
        SchemaCopy::Disc if stored.status == MemberStatus::Joining => {
            (CopyType::Disc, "the member copies the log")
        }
        SchemaCopy::Ram if stored.status == MemberStatus::Joining => {
            (CopyType::Ram, "the member copies the log")
        }
        SchemaCopy::Disc if stored.status == MemberStatus::Up && !member.votes => {
            (CopyType::Disc, "the member waits for its vote")
        }
        SchemaCopy::Disc => (CopyType::Disc, ""),
        SchemaCopy::Ram => (CopyType::Ram, ""),
    };
    let choices = vec![CopyType::Ram, CopyType::Disc];
    DbCopy { kind, choices, progress: progress.to_owned(), ..DbCopy::default() }
}

/// Whether a member can have copies. A witness cannot, nor one that joins, leaves or is cleaned.
pub(super) fn can_hold(layout: &Layout, member: u64) -> bool {
    layout.members.get(&member).is_some_and(|one| !one.is_drained)
}

fn history_copy(state: &State, layout: &Layout, table: &Table, member: &DbMember) -> DbCopy {
    let id = member.node_id;
    let (kind, choices) = if !can_hold(layout, id) {
        (CopyType::None, Vec::new())
    } else if state.is_in_memory(NodeId(id)) {
        (copy_type(layout.copy(id, table)), vec![CopyType::Ram, CopyType::None])
    } else {
        let all = vec![CopyType::Ram, CopyType::Disc, CopyType::DiscOnly, CopyType::None];
        (copy_type(layout.copy(id, table)), all)
    };
    let report = member.history.as_ref();
    let part = report.and_then(|one| one.tables.iter().find(|one| one.name == table.name));
    let progress = match part {
        None if choices.is_empty() => String::new(),
        None if member.error.is_empty() => "the member opens its history".to_owned(),
        None => "the member does not answer".to_owned(),
        Some(_) if report.is_some_and(|one| one.epoch < layout.epoch) => {
            "the member has not seen the last change yet".to_owned()
        }
        Some(part) => progress(kind, part),
    };
    let (rows, bytes) = part.map(|part| (part.rows, part.bytes)).unzip();
    DbCopy { kind, choices, rows, bytes, progress, ..DbCopy::default() }
}

fn progress(kind: CopyType, part: &HistoryTable) -> String {
    if let Some(moved) = part.moved_bytes {
        match part.bytes {
            0 => "the table is being set up".to_owned(),
            bytes => format!("{moved} of {bytes} bytes are moved"),
        }
    } else if part.unfilled > 0 {
        format!("partitions to fetch: {} of {}", part.unfilled, part.held)
    } else if kind == CopyType::None && part.unconfirmed > 0 {
        format!("partitions to hand over: {}", part.unconfirmed)
    } else {
        String::new()
    }
}

fn warnings(info: &DbInfo) -> Vec<String> {
    if info.epoch == 0 {
        return vec!["the cluster keeps no history yet".to_owned()];
    }
    let mut warnings = Vec::new();
    for member in &info.members {
        let Some(history) = &member.history else { continue };
        // A report can be a second old, and a change may have ended the shortage.
        let is_current = member.node_id == info.node_id && history.epoch >= info.epoch;
        if is_current && !history.shortage.is_empty() {
            warnings.insert(0, history.shortage.clone());
        }
        if !history.file_error.is_empty() {
            let (name, why) = (&member.name, &history.file_error);
            warnings.push(format!("{name} has no file for its history: {why}"));
        }
        if history.disk_full {
            warnings.push(format!("the disk of {} has no room for more history", member.name));
        }
    }
    warnings
}
