//! Renders a page of the manual from a template, and compares it with the file in `docs/`. Each
//! `{{name}}` line in a template is a placeholder for text that is generated from the code. The
//! crates `cli`, `rest` and `settings` include this file.

use std::fmt::Write as _;
use std::path::Path;

#[path = "page.rs"]
pub(crate) mod page;

/// Renders a manual page from a template, and checks that the result matches the file `name` in
/// `docs/reference`.
///
/// * `template`: the path of the template, relative to the crate's folder.
/// * `part`: a callback that receives the name of a `{{placeholder}}` and returns the replacement
///   text.
pub(crate) fn check_page(name: &str, template: &str, mut part: impl FnMut(&str) -> String) {
    let mut made = String::new();
    for line in read(template).lines() {
        let named = line.strip_prefix("{{").and_then(|line| line.strip_suffix("}}"));
        made.push_str(named.map_or_else(|| line.to_owned(), &mut part).trim_end());
        made.push('\n');
    }
    let (_, folder) = env!("CARGO_MANIFEST_DIR").rsplit_once("/src/").expect("a crate in src/");
    let from = format!("src/{folder}/{template}");
    writeln!(made, "\n<!-- Made from {from} and the code by `make bless`. -->").unwrap();
    page::assert_current(&format!("reference/{name}"), &made);
}

/// Reads a file in this package. The file is read when the test runs, so editing a template does
/// not require a rebuild.
pub(crate) fn read(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}
