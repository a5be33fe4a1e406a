//! Generates this package's part of the user manual. Each test renders a page and compares it with
//! the file in `docs/`. The explanatory text is in templates. Each `{{name}}` line in a template is
//! a placeholder for text that is generated from the code.

use std::fmt::Write as _;
use std::path::Path;

use crate::config::{NAMES, Source};

#[path = "../../tests/page.rs"]
mod page;

const COMMAND: &str = "cargo test -p tern --lib manual";

/// Renders a manual page from a template, and checks that the result matches the file `name` in
/// `docs/`.
///
/// * `template`: the path of the template, relative to `src/server`.
/// * `part`: a callback that receives the name of a `{{placeholder}}` and returns the replacement
///   text.
pub(crate) fn hold(name: &str, template: &str, mut part: impl FnMut(&str) -> String) {
    let mut made = String::new();
    for line in read(template).lines() {
        let named = line.strip_prefix("{{").and_then(|line| line.strip_suffix("}}"));
        made.push_str(named.map_or_else(|| line.to_owned(), &mut part).trim_end());
        made.push('\n');
    }
    let from = format!("src/server/{template}");
    writeln!(made, "\n<!-- Made from {from} and the code by `TERN_BLESS=1 {COMMAND}`. -->")
        .unwrap();
    page::hold(name, &made, COMMAND);
}

/// Reads a file in this package. The file is read when the test runs, so editing a template does
/// not require a rebuild.
pub(crate) fn read(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the name of the environment variable for a setting.
fn variable(name: &str) -> String {
    format!("TERN_{}", name.to_uppercase().replace('.', "__"))
}

fn settings() -> String {
    let mut table = "| Name | Environment | Default | Meaning |\n|---|---|---|---|\n".to_owned();
    for (name, default, meaning) in NAMES {
        let default = if default.is_empty() { String::new() } else { format!("`{default}`") };
        let variable = variable(name);
        writeln!(table, "| `{name}` | `{variable}` | {default} | {meaning} |").unwrap();
    }
    table
}

#[test]
fn the_page_of_the_configuration_is_what_the_program_takes() {
    hold("configuration.md", "manual/configuration.md", |name| match name {
        "settings" => settings(),
        _ => panic!("no part is called {name}"),
    });
}

#[test]
fn the_examples_of_the_configuration_work() {
    let template = read("manual/configuration.md");
    let mut examples = 0;
    for block in ["```toml\n", "```ini\n"].iter().flat_map(|fence| template.split(fence).skip(1)) {
        let mut source = Source::defaults();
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
        Source::defaults().add_environment(pairs.into_iter()).unwrap();
    }
}
