//! Checks that the Grafana board and the Prometheus rules name only metrics and labels that exist.

use std::collections::BTreeMap;

use serde_json::Value;
use yaml_rust2::YamlLoader;

use super::root;

fn text_of(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
}

/// Returns the series of the catalog, each with the text that lists its labels.
fn series() -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    for line in text_of("src/core/reports/metrics/catalog.rs").lines() {
        let Some((kind, rest)) = line.split_once(" = \"tern_") else { continue };
        let (name, labels) = rest.split_once('"').unwrap();
        let ends: &[&str] = if kind.contains("Durations") { &["_bucket", "_count"] } else { &[""] };
        all.extend(ends.iter().map(|end| (format!("tern_{name}{end}"), labels.to_owned())));
    }
    all
}

/// Returns the metrics and the labels of a query that the catalog lacks.
fn unknown(query: &str, series: &BTreeMap<String, String>) -> Vec<String> {
    let mut unknown = Vec::new();
    for (at, _) in query.match_indices("tern_") {
        let rest = &query[at..];
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(rest.len());
        let (name, rest) = rest.split_at(end);
        let Some(labels) = series.get(name) else {
            unknown.push(name.to_owned());
            continue;
        };
        let selector = rest.strip_prefix('{').and_then(|rest| rest.split('}').next());
        let used = selector.into_iter().flat_map(|all| all.split(','));
        let used = used.filter_map(|one| one.trim().split(['=', '!']).next());
        // Prometheus adds `job`.
        let lacking = used.filter(|one| *one != "job" && !labels.contains(&format!("\"{one}\"")));
        unknown.extend(lacking.map(|label| format!("{name}{{{label}}}")));
    }
    unknown
}

#[test]
fn board_and_rules_name_only_metrics_of_the_catalog() {
    let series = series();
    let wrong = unknown(r#"tern_nothing + tern_alerts{kind="a", size!="b"}"#, &series);
    assert_eq!(wrong, ["tern_nothing", "tern_alerts{size}"]);

    let board: Value = serde_json::from_str(&text_of("deploy/grafana/tern.json")).unwrap();
    let panels = board["panels"].as_array().unwrap();
    let targets = panels.iter().flat_map(|panel| panel["targets"].as_array().unwrap());
    let mut queries: Vec<_> = targets.map(|one| one["expr"].as_str().unwrap()).collect();
    queries.push(board["templating"]["list"][1]["query"].as_str().unwrap());
    let rules = YamlLoader::load_from_str(&text_of("deploy/prometheus/rules.yml")).unwrap();
    let rules = rules[0]["groups"][0]["rules"].as_vec().unwrap();
    queries.extend(rules.iter().map(|rule| rule["expr"].as_str().unwrap()));
    assert!(!panels.is_empty() && !rules.is_empty());
    for query in queries {
        assert_eq!(unknown(query, &series), [""; 0], "{query}");
    }
}
