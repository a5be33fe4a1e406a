//! Builds the web page and the manual, and writes `page.rs`, which lists their files for the
//! binary. Only this package contains them, so a change to them compiles no other crate again.
//! Everything is written into cargo's output folder.
#![allow(clippy::print_stdout, reason = "cargo reads the output of a build script")]

mod files;
mod manual;
mod page;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::{env, fs};

use flate2::Compression;
use flate2::write::GzEncoder;

fn main() -> io::Result<()> {
    let folder = |name| env::var_os(name).map(PathBuf::from).expect("cargo sets this variable");
    let root = folder("CARGO_MANIFEST_DIR").join("../..");
    let out = folder("OUT_DIR");
    let site = out.join("site");
    files::remove(&site)?;
    page::build(&root.join("web"), &out, &site)?;
    manual::build(&root.join("docs"), &site.join("manual"))?;
    let mut list = String::new();
    for file in files::files(&site)? {
        list += &embed(&site, &file)?;
    }
    fs::write(out.join("page.rs"), format!("&[\n{list}]\n"))
}

/// Writes a compressed copy of a file. Returns an expression of the type `cli::PageFile`.
fn embed(site: &Path, plain: &Path) -> io::Result<String> {
    let gzip = plain.with_added_extension("gz");
    let mut encoder = GzEncoder::new(fs::File::create(&gzip)?, Compression::best());
    encoder.write_all(&fs::read(plain)?)?;
    encoder.finish()?;
    let path = format!("/{}", plain.strip_prefix(site).map_err(io::Error::other)?.display());
    Ok(format!("cli::PageFile {{ path: {path:?}, gzip: include_bytes!({gzip:?}) }},\n"))
}
