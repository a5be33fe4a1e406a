//! Generates `docs/reference/configuration.md` from the settings, and checks the examples on that
//! page.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use self::template::{check_page, read};
use crate::{NAMES, RawSettings};

#[path = "../../../tests/manual/template.rs"]
mod template;

/// Returns the name of the environment variable for a setting.
fn variable(name: &str) -> String {
    format!("TERN_{}", name.to_uppercase().replace('.', "__"))
}

/// Each section of the settings file has its own table, so that the manual's search leads to it.
fn settings() -> String {
    let mut tables = BTreeMap::new();
    for &(name, default, meaning) in NAMES {
        let section = name.rsplit_once('.').map(|(section, _)| section);
        let table = tables.entry(section).or_insert_with(|| {
            let heading = section.map(|section| format!("\n### `{section}` settings\n\n"));
            heading.unwrap_or_default()
                + "| Name | Environment | Default | Meaning |\n|---|---|---|---|\n"
        });
        let default = if default.is_empty() { String::new() } else { format!("`{default}`") };
        let variable = variable(name);
        writeln!(table, "| `{name}` | `{variable}` | {default} | {meaning} |").unwrap();
    }
    tables.into_values().collect()
}

#[test]
fn the_page_of_the_configuration_is_what_the_program_takes() {
    check_page("configuration.md", "manual/configuration.md", |name| match name {
        "settings" => settings(),
        _ => panic!("no part is called {name}"),
    });
}

#[test]
fn the_examples_of_the_configuration_work() {
    let template = read("manual/configuration.md");
    let mut examples = 0;
    for block in ["```toml\n", "```ini\n"].iter().flat_map(|fence| template.split(fence).skip(1)) {
        let mut source = RawSettings::defaults();
        source.add_toml("example", block.split("```").next().unwrap()).unwrap();
        source.finish().unwrap();
        examples += 1;
    }
    assert!(examples > 0);
    // Every setting that the manual explains must exist.
    let explained = template.lines().filter_map(|line| line.strip_prefix("- `")?.split_once('`'));
    for (name, _) in explained {
        assert!(NAMES.iter().any(|(known, ..)| *known == name), "{name} is no setting");
        let pairs = [(variable(name), "x".to_owned())];
        RawSettings::defaults().add_environment(pairs.into_iter()).unwrap();
    }
}
