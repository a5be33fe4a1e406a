//! Compares a page of the manual with the text that a test generates from the code.
//! `template.rs` and the simulator include this file.

use std::fs;
use std::path::Path;

/// Compares the manual page `docs/NAME` with the generated text, line by line. With `TERN_BLESS`,
/// which `make bless` sets, a page that differs is written anew.
pub(crate) fn assert_current(name: &str, made: &str) {
    let folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let root = folders.into_iter().find(|folder| folder.join("Cargo.lock").exists());
    let path = root.expect("a workspace has a lock file").join("docs").join(name);
    let page = fs::read_to_string(&path).unwrap_or_default();
    if page != made && std::env::var_os("TERN_BLESS").is_some() {
        return fs::write(&path, made).expect("docs/ can be written");
    }
    let differs = || page.lines().zip(made.lines()).position(|(page, made)| page != made);
    if page != made {
        let line = differs().unwrap_or_else(|| page.lines().count().min(made.lines().count()));
        let [page, made] = [&page, made].map(|text| text.lines().nth(line).unwrap_or("(the end)"));
        let line = line + 1;
        panic!(
            "docs/{name}, line {line}, is not what the code says\n  page: {page}\n  code: {made}\n\
             `make bless` writes the page anew"
        );
    }
}
