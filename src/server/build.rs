//! Bundles the web page in `web/`, and writes `page.rs`, which lists its files for `main.rs`. Only
//! this package contains the page, so a change to it compiles no other crate again.
//!
//! Everything is written into cargo's output folder. If the page cannot be built, the binary is
//! built without it and with a warning. With `REQUIRE_WEB_PAGE` in the environment, that is an
//! error.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

const REQUIRE: &str = "REQUIRE_WEB_PAGE";
/// Entries of `web/` that the bundle does not depend on.
const NOT_SOURCES: [&str; 3] = ["node_modules", "test", "README.md"];
/// Number of lines of a failed tool's output that are shown.
const LINES_MAX: usize = 30;

fn main() -> io::Result<()> {
    let folder = |name| env::var_os(name).map(PathBuf::from).expect("cargo sets this variable");
    let (web, out) = (folder("CARGO_MANIFEST_DIR").join("../../web"), folder("OUT_DIR"));
    let list = bundle(&web, &out).unwrap_or_else(|error| {
        // The remedy may be a file that does not exist yet.
        println!("cargo::rerun-if-changed={}", web.join("src").display());
        println!("cargo::rerun-if-env-changed={REQUIRE}");
        let is_required = env::var_os(REQUIRE).is_some_and(|value| !value.is_empty());
        let level = if is_required { "error" } else { "warning" };
        for line in error.to_string().lines().take(LINES_MAX) {
            println!("cargo::{level}={line}");
        }
        println!("cargo::{level}=the web page is not built; it needs Node.js 18 or newer, and npm");
        String::new()
    });
    fs::write(out.join("page.rs"), format!("&[\n{list}]\n"))
}

/// Builds the page. Returns one expression of the type `cli::PageFile` for each of its files.
fn bundle(web: &Path, out: &Path) -> io::Result<String> {
    let (work, page) = (out.join("web"), out.join("page"));
    copy_sources(web, &work)?;
    let (lock, installed) = (fs::read(work.join("package-lock.json"))?, out.join("installed"));
    if fs::read(&installed).ok().as_ref() != Some(&lock) {
        remove(&installed)?;
        let mut npm = Command::new("npm");
        npm.args(["ci", "--omit=dev", "--ignore-scripts", "--prefer-offline", "--no-audit"]);
        run(npm.args(["--no-fund", "--no-update-notifier"]).current_dir(&work))?;
        fs::write(&installed, lock)?;
    }
    remove(&page)?;
    run(Command::new("node").arg("build.mjs").arg(&page).current_dir(&work))?;
    let mut list = String::new();
    for plain in files(&page)? {
        let gzip = plain.with_added_extension("gz");
        if gzip.exists() {
            let path = format!("/{}", plain.strip_prefix(&page).unwrap_or(&plain).display());
            list += &format!(
                "cli::PageFile {{ path: {path:?}, plain: include_bytes!({plain:?}), \
                 gzip: include_bytes!({gzip:?}) }},\n"
            );
        } else if plain.extension().is_none_or(|extension| extension != "gz") {
            return Err(io::Error::other(format!("{} is missing", gzip.display())));
        }
    }
    Ok(list)
}

/// Replaces the sources in `work`, and keeps the packages that are installed there.
fn copy_sources(web: &Path, work: &Path) -> io::Result<()> {
    fs::create_dir_all(work)?;
    for old in entries(work)?.iter().filter(|path| !path.ends_with("node_modules")) {
        remove(old)?;
    }
    let is_source = |path: &&PathBuf| !NOT_SOURCES.iter().any(|name| path.ends_with(name));
    for entry in entries(web)?.iter().filter(is_source) {
        // Type declarations are generated, and the bundle does not depend on them.
        let is_bundled = |file: &&PathBuf| !file.to_string_lossy().ends_with(".d.ts");
        for file in files(entry)?.iter().filter(is_bundled) {
            println!("cargo::rerun-if-changed={}", file.display());
            let copy = work.join(file.strip_prefix(web).map_err(io::Error::other)?);
            fs::create_dir_all(copy.parent().unwrap_or(work))?;
            fs::copy(file, copy)?;
        }
    }
    Ok(())
}

/// Lists a folder in a fixed order, so that the same sources give the same binary.
fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let named = |error| io::Error::other(format!("{}: {error}", folder.display()));
    let entries = fs::read_dir(folder).map_err(named)?;
    let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

/// Returns all files below `path`, or `path` itself if it is a file.
fn files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(Vec::from_iter(path.is_file().then(|| path.to_owned())));
    }
    let inner = entries(path)?.iter().map(|entry| files(entry)).collect::<io::Result<Vec<_>>>()?;
    Ok(inner.concat())
}

fn remove(path: &Path) -> io::Result<()> {
    match path.is_dir() {
        true => fs::remove_dir_all(path),
        false if path.exists() => fs::remove_file(path),
        false => Ok(()),
    }
}

fn run(command: &mut Command) -> io::Result<()> {
    let name = command.get_program().display().to_string();
    let output = command.output().map_err(|error| io::Error::other(format!("{name}: {error}")))?;
    if output.status.success() {
        return Ok(());
    }
    let text = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("{name} failed ({}):\n{text}", output.status)))
}
