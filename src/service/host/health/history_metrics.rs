//! The metrics of this node's part of the history. They have no samples while it keeps none.

use std::collections::BTreeMap;

use eventual_store::{Shortage, Stats, Status, TableStatus};
use reports::Metric;
use reports::metrics::{Gauge, catalog, number};

use crate::history::Health;

/// Returns whether this is a single server with the default replication factor. That factor is
/// meant for members that join later, so the server lacks nothing.
pub(crate) fn needs_no_copies(state: &store::State) -> bool {
    state.live_members().count() == 1 && !state.has_chosen_factor()
}

/// * `health`: `None` while the history is switched off.
pub(crate) fn of(status: Option<&Status>, health: Option<&Health>) -> Vec<Metric> {
    let gauge = |gauge: Gauge<0>, value: Option<f64>| gauge.export(value.map(|value| ([], value)));
    let tables = || status.into_iter().flat_map(|status| &status.tables);
    let by_table = |value: fn(&TableStatus) -> u64| {
        tables().map(move |one| ([one.table.name.to_owned()], number(value(one))))
    };
    let unfilled = status.map(|_| number(tables().map(|one| one.unfilled).sum::<usize>()));
    let rows = status.into_iter().flat_map(|status| rows(&status.stats));
    let dropped = status.into_iter().flat_map(|status| dropped(&status.stats));
    let dropped = dropped.chain(health.into_iter().flat_map(dropped_by_task));
    let labelled = |(reason, count): (&str, u64)| ([reason.to_owned()], count);
    vec![
        catalog::HISTORY_ROWS.export(by_table(|one| one.rows)),
        catalog::HISTORY_BYTES.export(by_table(|one| one.bytes)),
        gauge(catalog::HISTORY_FILE_BYTES, health.and_then(|one| one.file_bytes).map(number)),
        gauge(catalog::HISTORY_REPLICATION_FACTOR, status.map(|one| one.factor.into())),
        gauge(catalog::HISTORY_LEVEL, status.map(|one| one.is_level.into())),
        gauge(catalog::HISTORY_DISK_FULL, status.map(|one| one.is_disk_full.into())),
        gauge(catalog::HISTORY_UNFILLED_PARTITIONS, unfilled),
        gauge(catalog::HISTORY_EVENTS_BEHIND, health.map(|one| number(one.events_behind))),
        catalog::HISTORY_TRANSFERS.export(status.into_iter().flat_map(transfers)),
        catalog::HISTORY_SHORTAGE.export(status.into_iter().flat_map(shortages)),
        catalog::HISTORY_ROW_CHANGES.export(rows.map(labelled)),
        catalog::HISTORY_DROPPED.export(dropped.map(labelled)),
    ]
}

fn transfers(status: &Status) -> impl Iterator<Item = ([String; 1], f64)> {
    let mut by_holder = BTreeMap::<_, usize>::new();
    for transfer in &status.transfers {
        *by_holder.entry(transfer.to).or_default() += transfer.unconfirmed;
    }
    by_holder.into_iter().map(|(holder, count)| ([holder.to_string()], number(count)))
}

fn shortages(status: &Status) -> [([String; 1], f64); 2] {
    let (mut few, mut failed) = (false, false);
    for shortage in status.tables.iter().filter_map(|table| table.shortage) {
        match shortage {
            Shortage::NotEnoughMembers { .. } => few = true,
            Shortage::TooManyFailed { .. } => failed = true,
        }
    }
    [("not_enough_members", few), ("too_many_failed", failed)]
        .map(|(reason, is_so)| ([reason.to_owned()], is_so.into()))
}

const fn rows(stats: &Stats) -> [(&'static str, u64); 8] {
    [
        ("from_hints", stats.rows_from_hints),
        ("from_trees", stats.rows_from_trees),
        ("repaired", stats.rows_repaired),
        ("released", stats.rows_released),
        ("expired", stats.rows_expired),
        ("erased", stats.rows_erased),
        ("discarded", stats.rows_discarded),
        ("obsolete", stats.rows_obsolete),
    ]
}

const fn dropped(stats: &Stats) -> [(&'static str, u64); 4] {
    [
        ("rows_refused", stats.rows_refused),
        ("hints_dropped", stats.hints_dropped),
        ("commits_refused", stats.commits_refused),
        ("messages_refused", stats.messages_refused),
    ]
}

const fn dropped_by_task(health: &Health) -> [(&'static str, u64); 5] {
    [
        ("inputs_dropped", health.inputs_dropped),
        ("messages_dropped", health.messages_dropped),
        ("calls_refused", health.calls_refused),
        ("events_skipped", health.events_skipped),
        ("files_replaced", health.files_replaced),
    ]
}
