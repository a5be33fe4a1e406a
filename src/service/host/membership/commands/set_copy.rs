//! Changes where a member keeps a table. The log refuses what would leave a table without a holder.
//! This module refuses what only the members' reports show: a table that is too large for memory.

use backend::ApiError;
use backend::SetCopy;
use cluster::join::TWO_VOTERS;
use eventual_store::{CopyKind, Table, TableId};
use reports::{CopyChange, CopyType, DbCopy, DbInfo, DbTable};
use store::{Command, NodeId, Reply, RequestId};

use super::db::{SCHEMA, copy_type, history_tables};
use super::members::Named;
use super::{MembershipApi, starting};
use crate::membership::schema::set_schema_copy;
use crate::peer::rpc::MemberContext;

const KINDS: [CopyKind; 4] = [CopyKind::Ram, CopyKind::Disc, CopyKind::DiscOnly, CopyKind::None];

/// The tables that get another kind of copy, and the answer for the operator.
#[derive(Debug)]
struct Plan {
    changes: Vec<(TableId, CopyType)>,
    response: CopyChange,
}

impl MembershipApi {
    pub(crate) async fn set_copy(
        &self,
        context: &MemberContext,
        request: &SetCopy,
    ) -> Result<CopyChange, ApiError> {
        let member = self.member(context, &request.member).await?;
        if request.table.trim() == SCHEMA {
            return self.set_schema(context, member, request.kind).await;
        }
        let Plan { changes, response } = plan(&self.db_info(context).await?, &member, request)?;
        for kind in KINDS {
            let of_kind = changes.iter().filter(|(_, wanted)| *wanted == copy_type(kind));
            let tables: Vec<_> = of_kind.map(|(table, _)| *table).collect();
            if tables.is_empty() {
                continue;
            }
            let mut id = [0; 16];
            id.copy_from_slice(&self.world.seed()[..16]);
            let command = Command::SetCopy { node: NodeId(member.raft_id), tables, kind };
            let reply = context.commit(RequestId(id), command).await;
            if let Reply::Refused(refusal) = reply.ok_or(ApiError::UnknownOutcome)? {
                return Err(ApiError::Conflict(refusal.to_string()));
            }
        }
        Ok(response)
    }

    async fn set_schema(
        &self,
        context: &MemberContext,
        Named { raft_id, name, .. }: Named,
        kind: Option<CopyType>,
    ) -> Result<CopyChange, ApiError> {
        let kind = kind.unwrap_or(CopyType::Disc);
        if !matches!(kind, CopyType::Ram | CopyType::Disc) {
            let why = "every member has `schema` in memory, so it can only be ram or disc";
            return Err(ApiError::invalid("kind", why));
        }
        let node = NodeId(raft_id);
        let stored = context.with_state(move |state| Some(state.member(node)?.schema()));
        let before = stored.await.ok_or_else(starting)?;
        set_schema_copy(context, self.peers(), node, kind == CopyType::Disc).await?;
        let after = context.with_state(move |state| {
            let voters =
                state.live_members().filter(|(id, one)| *id == node || one.has_voter_place());
            (state.member(node).map(|one| one.schema()), voters.count())
        });
        let (after, voters) = after.await.unzip();
        let is_second = kind == CopyType::Disc && voters == Some(2);
        Ok(CopyChange {
            member: name,
            node_id: raft_id,
            tables: vec![SCHEMA.to_owned()],
            kind,
            changed: after != Some(before),
            warnings: Vec::from_iter(is_second.then(|| TWO_VOTERS.to_owned())),
        })
    }
}

/// Returns the tables of the history that an operator's text names.
fn named(info: &DbInfo, text: &str) -> Result<Vec<Table>, ApiError> {
    let (text, all) = (text.trim(), history_tables());
    let is_meant = |table: &&Table| {
        text.strip_suffix('*').map_or(table.name == text, |start| table.name.starts_with(start))
    };
    let found: Vec<_> = all.iter().filter(is_meant).copied().collect();
    if !found.is_empty() {
        return Ok(found);
    }
    if info.tables.iter().any(|table| table.name == text) {
        return Err(ApiError::Conflict(format!(
            "`{text}` passes the log, so each member has all of it, where it has `schema`"
        )));
    }
    let text: String = text.chars().take(64).collect();
    let names: Vec<_> = all.iter().map(|table| table.name).collect();
    Err(ApiError::NotFound(format!(
        "no table is called `{text}`: give schema, {}",
        names.join(", ")
    )))
}

fn plan(info: &DbInfo, member: &Named, request: &SetCopy) -> Result<Plan, ApiError> {
    let mut changes = Vec::new();
    let mut response = CopyChange {
        member: member.name.clone(),
        node_id: member.raft_id,
        ..CopyChange::default()
    };
    let (mut short, mut volatile) = (Vec::new(), Vec::new());
    for spec in named(info, &request.table)? {
        let table = info.tables.iter().find(|one| one.name == spec.name).ok_or_else(starting)?;
        let copy = table.copies.iter().find(|one| one.node_id == member.raft_id);
        let copy = copy.ok_or_else(starting)?;
        let usual = Some(copy_type(spec.default_copy)).filter(|one| copy.choices.contains(one));
        let kind = request.kind.or(usual).unwrap_or(CopyType::None);
        if response.tables.is_empty() {
            response.kind = kind;
        }
        response.tables.push(table.name.clone());
        if kind == copy.kind {
            continue;
        }
        check(info, table, copy, kind).map_err(ApiError::Conflict)?;
        changes.push((spec.id, kind));
        let count = |wanted: &[CopyType]| {
            let after = table.copies.iter().map(|one| if one == copy { kind } else { one.kind });
            after.filter(|one| wanted.contains(one)).count()
        };
        let holders = count(&[CopyType::Ram, CopyType::Disc, CopyType::DiscOnly]);
        let factor = info.replication_factor as usize;
        short.extend((kind == CopyType::None && holders < factor).then_some(spec.name));
        volatile.extend((count(&[CopyType::Ram]) >= factor.min(holders)).then_some(spec.name));
    }
    for (tables, risk) in [
        (short, "fewer members than the replication factor keep"),
        (volatile, "if their members stop together, rows that lie only in memory are lost from"),
    ] {
        let warning = format!("{risk} {}", tables.join(", "));
        response.warnings.extend((!tables.is_empty()).then_some(warning));
    }
    response.changed = !changes.is_empty();
    Ok(Plan { changes, response })
}

/// * Errors: why `copy` cannot become of this kind.
fn check(info: &DbInfo, table: &DbTable, copy: &DbCopy, kind: CopyType) -> Result<(), String> {
    let (name, member) = (&table.name, &copy.member);
    if copy.choices.is_empty() {
        return Err(format!(
            "{member} keeps no history: it is a witness, joins, leaves or is away"
        ));
    }
    if !copy.choices.contains(&kind) {
        return Err(format!(
            "{member} has `schema` in RAM and writes no file, so {name} can only be ram or none"
        ));
    }
    let is_in_memory = |kind| matches!(kind, CopyType::Ram | CopyType::Disc);
    if !is_in_memory(kind) || is_in_memory(copy.kind) {
        return Ok(());
    }
    let report = info.members.iter().find(|one| one.node_id == copy.node_id);
    let parts = report.and_then(|one| one.history.as_ref()).map(|one| &one.tables);
    let Some(part) = parts.into_iter().flatten().find(|one| one.name == *name) else {
        return Err(format!("{member} has not told whether {name} fits into its memory"));
    };
    // A new holder gets at most about as much as the others have.
    let most = || table.copies.iter().filter_map(|one| one.bytes).max().unwrap_or(0);
    let bytes = if copy.kind == CopyType::None { most() } else { part.bytes };
    if bytes > part.memory_bytes_max {
        return Err(format!(
            "{name} has {bytes} bytes, and {member} keeps at most {} of a table in memory: raise \
             its history.memory_bytes, or the oldest rows would be lost",
            part.memory_bytes_max
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use reports::{DbMember, HistoryReport, HistoryTable};

    use super::*;

    /// Plans a change of `frames` on the first of two members, each of which has 1,000 bytes.
    fn planned(second: CopyType, room: u64, kind: CopyType) -> Result<Plan, ApiError> {
        let copy = |(node_id, kind)| DbCopy {
            node_id,
            kind,
            choices: KINDS.map(copy_type).into(),
            bytes: Some(1_000),
            ..DbCopy::default()
        };
        let name = || "frames".to_owned();
        let part = HistoryTable {
            name: name(),
            bytes: 1_000,
            memory_bytes_max: room,
            ..Default::default()
        };
        let history = Some(HistoryReport { tables: vec![part], ..HistoryReport::default() });
        let copies = [(1, CopyType::DiscOnly), (2, second)].map(copy).into();
        let info = DbInfo {
            replication_factor: 2,
            members: vec![DbMember { node_id: 1, history, ..DbMember::default() }],
            tables: vec![DbTable { name: name(), replicated: false, copies }],
            ..DbInfo::default()
        };
        let member = Named { raft_id: 1, name: "n1@h".to_owned(), address: String::new() };
        plan(&info, &member, &SetCopy { table: name(), member: String::new(), kind: Some(kind) })
    }

    #[test]
    fn a_table_that_memory_would_cut_stays_on_disk() {
        for kind in [CopyType::Ram, CopyType::Disc] {
            assert!(planned(CopyType::DiscOnly, 1_000, kind).unwrap().response.changed);
            let refusal = planned(CopyType::DiscOnly, 999, kind).unwrap_err().to_string();
            assert!(refusal.contains("history.memory_bytes"), "{refusal}");
        }
    }

    #[test]
    fn a_change_warns_of_too_few_copies_and_of_rows_on_no_disk() {
        let warnings = |second, kind| planned(second, 1_000, kind).unwrap().response.warnings;
        assert_eq!(warnings(CopyType::DiscOnly, CopyType::Ram), [""; 0]);
        assert!(warnings(CopyType::Ram, CopyType::Ram)[0].contains("only in memory"));
        assert!(warnings(CopyType::None, CopyType::Ram)[0].contains("only in memory"));
        assert!(warnings(CopyType::DiscOnly, CopyType::None)[0].starts_with("fewer members"));
    }
}
