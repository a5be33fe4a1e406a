//! Writes the audit log as CSV that is safe to open in a spreadsheet. The last column, `warning`,
//! says in each line if records may be missing.

use api::wire::{AuditPage, AuditRecord};

use super::export::{digits, line};

/// The name of a column, and the function that gives its cell.
type Column = (&'static str, fn(&AuditRecord) -> String);

const COLUMNS: [Column; 17] = [
    ("time", |one| one.time.to_string()),
    ("actor_kind", |one| one.actor_kind.clone()),
    ("actor_name", |one| one.actor_name.clone()),
    ("action", |one| one.action.clone()),
    ("outcome", |one| one.outcome.clone()),
    ("object_kind", |one| one.object_kind.clone()),
    ("object_id", object_id),
    ("object_name", |one| one.object_name.clone()),
    ("fields", |one| one.fields.join(" ")),
    ("detail", |one| one.detail.clone()),
    ("dev_euis", |one| digits(&one.dev_euis.join(" "))),
    ("channel", |one| one.channel.clone()),
    ("address", |one| one.address.clone()),
    ("node", |one| one.node.clone()),
    ("tenant_id", |one| one.tenant_id.clone()),
    ("actor_id", |one| one.actor_id.clone()),
    ("id", |one| one.id.clone()),
];

/// A spreadsheet would take some EUIs for numbers.
fn object_id(record: &AuditRecord) -> String {
    let is_eui = ["device", "gateway"].contains(&record.object_kind.as_str());
    if is_eui { digits(&record.object_id) } else { record.object_id.clone() }
}

/// Returns the first line.
pub fn header() -> String {
    let names = COLUMNS.iter().map(|(name, _)| *name).chain(["warning"]);
    line(&names.map(str::to_owned).collect::<Vec<_>>())
}

/// Returns one line for each record of a page. A warning without a record has a line of its own.
pub fn rows(page: &AuditPage) -> String {
    if page.records.is_empty() && !page.warning.is_empty() {
        let cells = COLUMNS.iter().map(|_| String::new()).chain([page.warning.clone()]);
        return line(&cells.collect::<Vec<_>>());
    }
    let row = |record| {
        let cells = COLUMNS.iter().map(|(_, cell)| cell(record)).chain([page.warning.clone()]);
        line(&cells.collect::<Vec<_>>())
    };
    page.records.iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_formula_and_a_line_break_are_escaped_once() {
        let (object_name, detail) = ("=2+2".to_owned(), "a,\nb".to_owned());
        let records = vec![AuditRecord { object_name, detail, ..AuditRecord::default() }];
        let text = rows(&AuditPage { records, ..AuditPage::default() });
        assert!(text.contains(",'=2+2,,\"a,\nb\","), "{text}");
    }

    #[test]
    fn a_file_without_records_still_says_that_some_may_be_missing() {
        assert_eq!(rows(&AuditPage::default()), "");
        let page = AuditPage { warning: "may be outdated".to_owned(), ..AuditPage::default() };
        assert_eq!(rows(&page).trim_end(), ",".repeat(COLUMNS.len()) + "may be outdated");
    }
}
