//! Formats the answer of `GET /api/v1/tables` in the lines of `mnesia:info()`. Mnesia's lines about
//! locks and transactions are left out, and those about the log and the history are added.
//!
//! Source: `info/0` in `lib/mnesia/src/mnesia.erl` of the erlang/otp repository.

use std::collections::BTreeMap;

use api::wire::{CopyType, DbCopy, DbInfo, DbMember, DbTable, HistoryReport};

use crate::print::clean;

const SCHEMA: &str = "schema";

/// Returns the lines as `member` would print them.
pub(crate) fn lines(info: &DbInfo, member: &DbMember) -> Vec<String> {
    let copies: Vec<(&DbTable, &DbCopy)> = (info.tables.iter())
        .filter_map(|table| {
            Some((table, table.copies.iter().find(|copy| copy.node_id == member.node_id)?))
        })
        .collect();
    let mut lines = vec!["---> Active tables <---".to_owned()];
    lines.extend(copies.iter().filter_map(|(table, copy)| active_table(table, copy)));
    lines.push(format!("===> System info in version \"{}\" <===", member.version));
    let is_on_disk =
        |(table, copy): &(&DbTable, &DbCopy)| table.name == SCHEMA && copy.kind == CopyType::Disc;
    let not = if copies.iter().any(is_on_disk) { "" } else { "NOT " };
    lines.push(format!("opt_disc. Directory \"{}\" is {not}used.", member.directory));
    for (label, running) in [("running db nodes", true), ("stopped db nodes", false)] {
        let members = info.members.iter().filter(|member| member.running == running);
        lines.push(field(label, &list(members.map(|member| atom(&member.name)))));
    }
    for kind in [CopyType::None, CopyType::Ram, CopyType::Disc, CopyType::DiscOnly] {
        let tables = copies.iter().filter(|(table, copy)| has_own_copy(table) && copy.kind == kind);
        lines.push(field(word(kind), &list(tables.map(|(table, _)| table.name.clone()))));
    }
    let replicated = info.tables.iter().filter(|table| !has_own_copy(table));
    lines.push(field("where schema is", &list(replicated.map(|table| table.name.clone()))));
    lines.extend(replica_sets(info));
    let quorum = if info.quorum { "with" } else { "WITHOUT" };
    let DbInfo { term, applied_index: applied, .. } = info;
    lines.push(field("log", &format!("term {term}, {applied} entries applied, {quorum} a quorum")));
    lines.extend(member.history.iter().flat_map(history));
    lines.iter().map(|line| clean(line)).collect()
}

fn has_own_copy(table: &DbTable) -> bool {
    !table.replicated || table.name == SCHEMA
}

const fn word(kind: CopyType) -> &'static str {
    match kind {
        CopyType::Ram => "ram_copies",
        CopyType::Disc => "disc_copies",
        CopyType::DiscOnly => "disc_only_copies",
        CopyType::None => "remote",
    }
}

fn field(label: &str, value: &str) -> String {
    format!("{label:<18} = {value}")
}

fn list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(","))
}

/// Writes a name as Erlang writes an atom: in quotes, unless it is one plain word.
fn atom(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '@');
    if is_plain { name.to_owned() } else { format!("'{name}'") }
}

/// A table of which the member has no copy is listed only while it still has rows.
fn active_table(table: &DbTable, copy: &DbCopy) -> Option<String> {
    let rows = copy.rows.filter(|rows| *rows > 0 || copy.kind != CopyType::None)?;
    let place = match copy.kind {
        CopyType::Ram => "of mem",
        CopyType::Disc => "of mem and disc",
        CopyType::DiscOnly => "on disc",
        CopyType::None => "until their holders have them",
    };
    let size = copy.bytes.map(|bytes| format!(" occupying {bytes:<10} bytes {place}"));
    let line = format!("{:<16}: with {rows:<8} records{}", table.name, size.unwrap_or_default());
    Some(if copy.progress.is_empty() { line } else { format!("{line} ({})", copy.progress) })
}

/// Returns one line for all tables that have the same copies on the same members.
fn replica_sets(info: &DbInfo) -> Vec<String> {
    let mut sets = BTreeMap::<String, Vec<String>>::new();
    for table in info.tables.iter().filter(|table| has_own_copy(table)) {
        let held = table.copies.iter().filter(|copy| copy.kind != CopyType::None);
        let set = list(held.map(|copy| format!("{{{},{}}}", atom(&copy.member), word(copy.kind))));
        sets.entry(set).or_default().push(table.name.clone());
    }
    sets.into_iter().map(|(set, tables)| format!("{set} = {}", list(tables.into_iter()))).collect()
}

fn history(report: &HistoryReport) -> [String; 5] {
    let work = &report.housekeeping;
    let last = work.last_round_age_ms.map(|age| format!(", the last {} s ago", age / 1_000));
    let housekeeping = format!(
        "{} rounds{}; rows fetched {}, handed over {}, expired {}",
        work.rounds,
        last.unwrap_or_default(),
        work.rows_fetched,
        work.rows_released,
        work.rows_expired
    );
    let waiting = report.transfers.iter().filter(|transfer| transfer.partitions > 0);
    let waiting =
        waiting.map(|transfer| format!("{{{},{}}}", atom(&transfer.to), transfer.partitions));
    [
        field("replication factor", &report.replication_factor.to_string()),
        field("lamport clock", &report.clock.to_string()),
        field("housekeeping", &housekeeping),
        field("waiting transfers", &list(waiting)),
        field("level with others", &report.level.to_string()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_node_of_the_guide_prints_the_lines_that_the_guide_reads() {
        let names = ["ejabberd@first", "ejabberd@second", "n3@10.0.0.3"];
        let member = |(node_id, name): (u64, &str)| DbMember {
            name: name.to_owned(),
            node_id,
            running: node_id < 3,
            directory: "/var/db".to_owned(),
            ..DbMember::default()
        };
        let members: Vec<_> = (1..).zip(names).map(member).collect();
        let table = |name: &str, replicated, kinds: [CopyType; 2]| {
            let copy = |(member, kind): (&DbMember, CopyType)| DbCopy {
                member: member.name.clone(),
                node_id: member.node_id,
                kind,
                rows: Some(0),
                ..DbCopy::default()
            };
            let copies = members.iter().zip(kinds).map(copy).collect();
            DbTable { name: name.to_owned(), replicated, copies }
        };
        let tables = vec![
            table("schema", true, [CopyType::Disc, CopyType::Ram]),
            table("devices", true, [CopyType::Disc, CopyType::Ram]),
            table("frames", false, [CopyType::DiscOnly, CopyType::None]),
        ];
        let info = DbInfo { members, tables, ..DbInfo::default() };
        let lines = lines(&info, &info.members[1]);
        for line in [
            "devices         : with 0        records",
            "opt_disc. Directory \"/var/db\" is NOT used.",
            "running db nodes   = [ejabberd@first,ejabberd@second]",
            "stopped db nodes   = ['n3@10.0.0.3']",
            "remote             = [frames]",
            "ram_copies         = [schema]",
            "disc_copies        = []",
            "where schema is    = [devices]",
            "[{ejabberd@first,disc_copies},{ejabberd@second,ram_copies}] = [schema]",
            "[{ejabberd@first,disc_only_copies}] = [frames]",
        ] {
            assert!(lines.iter().any(|printed| printed == line), "{line}: {lines:#?}");
        }
    }
}
