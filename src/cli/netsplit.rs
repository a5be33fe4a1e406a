//! The commands `tern cluster netsplit` and `tern cluster set`.

use client::{CliError, Client};
use serde_json::{Value, json};

use super::print::{Printer, clean, table};

/// Shows which nodes can talk with each other.
pub(super) fn show(client: &Client, out: &Printer) -> Result<(), CliError> {
    let info = client.get("/api/v1/cluster/partitions")?;
    if out.json {
        return out.line(&info.to_string());
    }
    lines(&info).iter().try_for_each(|line| out.line(line))
}

pub(super) fn names(list: &Value) -> String {
    let names = list.as_array().into_iter().flatten().filter_map(Value::as_str);
    names.map(clean).collect::<Vec<_>>().join(", ")
}

fn lines(info: &Value) -> Vec<String> {
    let reporter = clean(info["reporter"].as_str().unwrap_or_default());
    if info["partitioned"] != json!(true) {
        return vec![format!("{reporter} sees no partition: {}", names(&info["cliques"][0]))];
    }
    let since = clean(info["since"].as_str().unwrap_or_default());
    let mut lines = vec![format!("{reporter} sees a partition since {since}")];
    for clique in info["cliques"].as_array().into_iter().flatten() {
        let decides = if *clique == info["majority"] { "; this side has the quorum" } else { "" };
        lines.push(format!("  hear each other: {}{decides}", names(clique)));
    }
    if info["unheard"].as_array().is_some_and(|unheard| !unheard.is_empty()) {
        lines.push(format!("  not heard here: {} (stopped, or cut off)", names(&info["unheard"])));
    }
    let coordinator = info["coordinator"].as_str().map_or_else(|| "none heard".to_owned(), clean);
    let autoheal = clean(info["autoheal"].as_str().unwrap_or_default());
    lines.push(format!("  coordinator: {coordinator}; autoheal: {autoheal}"));
    let mut views = info["views"].as_array().cloned().unwrap_or_default();
    views.iter_mut().for_each(|view| view["hears"] = json!(names(&view["hears"])));
    lines.extend(table(&[("NODE", "/name"), ("HEARS", "/hears")], &views));
    lines
}

/// Applies any new values in `change` to the cluster-wide settings, and then prints the current
/// settings.
pub(super) fn set(change: &Value, client: &Client, out: &Printer) -> Result<(), CliError> {
    if change.as_object().is_some_and(|change| change.values().any(|value| !value.is_null())) {
        client.put("/api/v1/cluster/settings", change)?;
    }
    let now = client.get("/api/v1/cluster/settings")?;
    if out.json {
        return out.line(&now.to_string());
    }
    out.line(&format!("autoclean: {}", clean(now["autoclean"].as_str().unwrap_or_default())))?;
    out.line(&format!("min_members: {}", now["minMembers"]))?;
    let strategy = clean(now["sharedStrategy"].as_str().unwrap_or_default());
    out.line(&format!("shared_strategy: {strategy}"))?;
    out.line(&format!("late_max: {}", clean(now["lateMax"].as_str().unwrap_or_default())))?;
    super::mqtt_limits::lines(&now).iter().try_for_each(|line| out.line(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_is_shown_by_its_sides() {
        let whole =
            json!({"reporter": "n1@h", "partitioned": false, "cliques": [["n1@h", "n2@h"]]});
        assert_eq!(lines(&whole), ["n1@h sees no partition: n1@h, n2@h"]);
        let split = json!({
            "reporter": "n1@h", "partitioned": true, "since": "2026-01-02T03:04:05Z",
            "cliques": [["n1@h", "n2@h"]], "majority": ["n1@h", "n2@h"], "unheard": ["n3@h"],
            "coordinator": "n2@h", "autoheal": "merge",
            "views": [{"name": "n1@h", "hears": ["n1@h", "n2@h"]}],
        });
        let lines = lines(&split);
        assert_eq!(lines[0], "n1@h sees a partition since 2026-01-02T03:04:05Z");
        assert_eq!(lines[1], "  hear each other: n1@h, n2@h; this side has the quorum");
        assert_eq!(lines[2], "  not heard here: n3@h (stopped, or cut off)");
        assert_eq!(lines[3], "  coordinator: n2@h; autoheal: merge");
        assert!(lines[5].starts_with("n1@h"), "{lines:?}");
    }
}
