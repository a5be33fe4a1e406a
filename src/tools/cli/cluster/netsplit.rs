//! The commands `tern cluster netsplit` and `tern cluster set`.

use api::ops;
use api::wire::{Autoheal, ClusterSettings, PartitionInfo};
use client::{CliError, Client};
use serde_json::json;

use crate::mqtt::limits;
use crate::print::{Printer, cells, clean, table_lines};

/// Shows which nodes can talk with each other.
pub(crate) fn show(client: &Client, out: &Printer) -> Result<(), CliError> {
    let info = client.call(ops::GetPartitions)?;
    out.done(&lines(&info).join("\n"), &info.json)
}

pub(crate) fn names(list: &[String]) -> String {
    clean(&list.join(", "))
}

fn lines(info: &PartitionInfo) -> Vec<String> {
    let reporter = clean(&info.reporter);
    if !info.partitioned {
        let all = info.cliques.first().map(|clique| names(clique)).unwrap_or_default();
        return vec![format!("{reporter} sees no partition: {all}")];
    }
    let since = info.since.map(|time| time.to_string()).unwrap_or_default();
    let mut lines = vec![format!("{reporter} sees a partition since {since}")];
    for clique in &info.cliques {
        let decides = if *clique == info.majority { "; this side has the quorum" } else { "" };
        lines.push(format!("  hear each other: {}{decides}", names(clique)));
    }
    if !info.unheard.is_empty() {
        lines.push(format!("  not heard here: {} (stopped, or cut off)", names(&info.unheard)));
    }
    let coordinator = clean(info.coordinator.as_deref().unwrap_or("none heard"));
    let autoheal = match info.autoheal {
        Autoheal::Merge => "merge",
        Autoheal::Reboot => "reboot",
        Autoheal::Off => "off",
    };
    lines.push(format!("  coordinator: {coordinator}; autoheal: {autoheal}"));
    lines.extend(table_lines(&info.views, ["NODE", "HEARS"], |view| {
        cells![view.name, names(&view.hears)]
    }));
    lines
}

/// Applies any new values in `change` to the cluster-wide settings, and then prints the current
/// settings.
pub(crate) fn set(change: ClusterSettings, client: &Client, out: &Printer) -> Result<(), CliError> {
    if change != ClusterSettings::default() {
        client.call(ops::SetClusterSettings(Box::new(change)))?;
    }
    let now = client.call(ops::GetClusterSettings)?;
    let text = |setting: &Option<String>| clean(setting.as_deref().unwrap_or_default());
    let mut lines = vec![
        format!("autoclean: {}", text(&now.autoclean)),
        format!("min_members: {}", json!(now.min_members)),
        format!("shared_strategy: {}", text(&now.shared_strategy)),
        format!("late_max: {}", text(&now.late_max)),
    ];
    let event_log = event_log_lines(&now);
    let region = now.region.clone().filter(|region| !region.is_empty());
    let list = |name: &str, entries: &Option<Vec<String>>| {
        let entries = entries.as_ref().filter(|entries| !entries.is_empty())?;
        Some(format!("{name}: {}", clean(&entries.join(","))))
    };
    let prefixes = list("dev_addr_prefixes", &now.dev_addr_prefixes);
    let sources = list("foreign_gateways", &now.foreign_gateways);
    lines.extend(limits::lines(now.body));
    lines.extend(region.map(|region| format!("region: {}", clean(&region))));
    lines.extend(event_log.into_iter().flatten().chain(prefixes).chain(sources));
    out.done(&lines.join("\n"), &now.json)
}

fn event_log_lines(settings: &ClusterSettings) -> Option<[String; 3]> {
    let usage = settings.event_log?;
    let covers = match usage.covers_seconds {
        seconds @ ..7_200 => format!("{} minutes", seconds / 60),
        seconds @ 7_200..172_800 => format!("{} hours", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    };
    Some([
        format!("max_event_bytes: {}", limits::size_text(settings.max_event_bytes?)),
        format!("max_event_age: {}", clean(settings.max_event_age.as_deref()?)),
        format!("event_log: {} MiB, covers an outage of {covers}", usage.bytes >> 20),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_is_shown_by_its_sides() {
        let shown = |info| lines(&serde_json::from_value(info).unwrap());
        let whole =
            json!({"reporter": "n1@h", "partitioned": false, "cliques": [["n1@h", "n2@h"]]});
        assert_eq!(shown(whole), ["n1@h sees no partition: n1@h, n2@h"]);
        let split = json!({
            "reporter": "n1@h", "partitioned": true, "since": "2026-01-02T03:04:05Z",
            "cliques": [["n1@h", "n2@h"]], "majority": ["n1@h", "n2@h"], "unheard": ["n3@h"],
            "coordinator": "n2@h", "autoheal": "merge",
            "views": [{"name": "n1@h", "hears": ["n1@h", "n2@h"]}],
        });
        let lines = shown(split);
        assert_eq!(lines[0], "n1@h sees a partition since 2026-01-02T03:04:05Z");
        assert_eq!(lines[1], "  hear each other: n1@h, n2@h; this side has the quorum");
        assert_eq!(lines[2], "  not heard here: n3@h (stopped, or cut off)");
        assert_eq!(lines[3], "  coordinator: n2@h; autoheal: merge");
        assert!(lines[5].starts_with("n1@h"), "{lines:?}");
    }
}
