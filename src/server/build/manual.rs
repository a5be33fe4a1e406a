//! Renders the manual in `docs/` with mdBook.

use std::hash::{DefaultHasher, Hasher};
use std::path::Path;
use std::{fs, io};

use mdbook_driver::MDBook;

use crate::files::{files, remove};

/// mdBook copies every file beside the pages, also an editor's backups. Only these are served.
/// `openapi.json` is left out, because the API serves it.
const EXTENSIONS: [&str; 6] = ["css", "html", "js", "png", "svg", "txt"];

/// Writes the manual into `folder`.
pub(crate) fn build(docs: &Path, folder: &Path) -> io::Result<()> {
    println!("cargo::rerun-if-changed={}", docs.display());
    let rendered = MDBook::load(docs).and_then(|mut book| {
        book.config.build.build_dir = folder.to_owned();
        book.build()
    });
    rendered.map_err(|error| io::Error::other(format!("the manual: {error:#}")))?;
    for file in files(folder)? {
        match file.extension().and_then(|extension| extension.to_str()) {
            Some("html") => extract_scripts(folder, &file)?,
            Some(extension) if EXTENSIONS.contains(&extension) => {}
            Some(_) | None => remove(&file)?,
        }
    }
    Ok(())
}

/// Moves the inline scripts of a page into files. The manual has the origin of the web page, so it
/// is served under the same content security policy, which forbids inline scripts.
fn extract_scripts(folder: &Path, page: &Path) -> io::Result<()> {
    let to_folder = "../".repeat(page.components().count() - folder.components().count() - 1);
    let original = fs::read_to_string(page)?;
    let mut rest = original.as_str();
    let mut html = String::new();
    while let Some((before, opened)) = rest.split_once("<script>")
        && let Some((script, after)) = opened.split_once("</script>")
    {
        let mut hasher = DefaultHasher::new();
        hasher.write(script.as_bytes());
        let name = format!("inline-{:016x}.js", hasher.finish());
        fs::write(folder.join(&name), script)?;
        html += &format!("{before}<script src=\"{to_folder}{name}\"></script>");
        rest = after;
    }
    // The policy forbids inline styles too. docs/theme/tern.css has this class.
    fs::write(page, (html + rest).replace("<div style=\"clear: both\">", "<div class=\"clear\">"))
}
