//! Turns the status of this node's history into what it reports to operators.

use std::collections::BTreeMap;

use clock::Instant;
use eventual_store::{Shortage, Status, TableStatus};
use reports::{HistoryReport, HistoryTable, HistoryTransfer, Housekeeping};

/// * `names`: the names of the members, by raft id.
pub(crate) fn of(status: &Status, now: Instant, names: &BTreeMap<u64, String>) -> HistoryReport {
    let stats = &status.stats;
    let age_ms = |at| u64::try_from(now.since(at).as_millis()).unwrap_or(u64::MAX);
    HistoryReport {
        replication_factor: status.factor.into(),
        epoch: status.epoch,
        clock: status.clock,
        level: status.is_level,
        disk_full: status.is_disk_full,
        file_error: String::new(),
        shortage: shortage(status),
        rows: status.tables.iter().map(|table| table.rows).sum(),
        bytes: status.tables.iter().map(|table| table.bytes).sum(),
        housekeeping: Housekeeping {
            rounds: stats.rounds,
            last_round_age_ms: status.last_round.map(age_ms),
            rows_fetched: stats.rows_from_hints + stats.rows_from_trees,
            rows_repaired: stats.rows_repaired,
            rows_released: stats.rows_released,
            rows_expired: stats.rows_expired,
            rows_erased: stats.rows_erased,
        },
        transfers: transfers(status, names),
        tables: status.tables.iter().map(|one| table(status, one)).collect(),
    }
}

/// Returns the text of the worst shortage, with its tables unless it concerns all of them.
fn shortage(status: &Status) -> String {
    let all = status.tables.iter().filter_map(|table| table.shortage);
    let Some(worst) = all.min_by_key(|one| matches!(one, Shortage::NotEnoughMembers { .. })) else {
        return String::new();
    };
    let tables = status.tables.iter().filter(|table| table.shortage == Some(worst));
    let names: Vec<_> = tables.map(|table| table.table.name).collect();
    if names.len() == status.tables.len() {
        return worst.to_string();
    }
    format!("{worst} for {}", names.join(", "))
}

fn transfers(status: &Status, names: &BTreeMap<u64, String>) -> Vec<HistoryTransfer> {
    let mut by_holder = BTreeMap::new();
    for transfer in &status.transfers {
        let sum = by_holder.entry(transfer.to).or_insert_with(|| HistoryTransfer {
            to: names.get(&transfer.to).cloned().unwrap_or_else(|| transfer.to.to_string()),
            node_id: transfer.to,
            ..HistoryTransfer::default()
        });
        let table = status.tables.iter().find(|one| one.table.id == transfer.table);
        sum.tables.extend(table.map(|one| one.table.name.to_owned()));
        sum.partitions += transfer.partitions as u64;
        sum.unconfirmed += transfer.unconfirmed as u64;
    }
    by_holder.into_values().collect()
}

fn table(status: &Status, one: &TableStatus) -> HistoryTable {
    let transfers = status.transfers.iter().filter(|transfer| transfer.table == one.table.id);
    HistoryTable {
        name: one.table.name.to_owned(),
        rows: one.rows,
        bytes: one.bytes,
        memory_bytes_max: one.table.memory_bytes_max,
        moved_bytes: one.moved_bytes,
        held: one.held as u64,
        unfilled: one.unfilled as u64,
        unconfirmed: transfers.map(|transfer| transfer.unconfirmed as u64).max().unwrap_or(0),
    }
}
