//! Bundles the web page in `web/` with Node.js.
//!
//! If the page cannot be built, the binary is built without it and with a warning. With
//! `REQUIRE_WEB_PAGE` in the environment, that is an error.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use crate::files::{entries, files, remove};

const REQUIRE: &str = "REQUIRE_WEB_PAGE";
/// Entries of `web/` that the bundle does not depend on.
const NOT_SOURCES: [&str; 3] = ["node_modules", "test", "README.md"];
/// Number of lines of a failed tool's output that are shown.
const LINES_MAX: usize = 30;

/// Writes the page into `site`. The packages of npm are kept in `out` for the next build.
pub(crate) fn build(web: &Path, out: &Path, site: &Path) -> io::Result<()> {
    let Err(error) = bundle(web, out, site) else { return Ok(()) };
    // The remedy may be a file that does not exist yet.
    println!("cargo::rerun-if-changed={}", web.join("src").display());
    println!("cargo::rerun-if-env-changed={REQUIRE}");
    let is_required = env::var_os(REQUIRE).is_some_and(|value| !value.is_empty());
    let level = if is_required { "error" } else { "warning" };
    for line in error.to_string().lines().take(LINES_MAX) {
        println!("cargo::{level}={line}");
    }
    println!("cargo::{level}=the web page is not built; it needs Node.js 26 or newer, and npm");
    remove(site)
}

fn bundle(web: &Path, out: &Path, site: &Path) -> io::Result<()> {
    let work = out.join("web");
    copy_sources(web, &work)?;
    let (lock, installed) = (fs::read(work.join("package-lock.json"))?, out.join("installed"));
    if fs::read(&installed).ok().as_ref() != Some(&lock) {
        remove(&installed)?;
        let mut npm = Command::new("npm");
        npm.args(["ci", "--omit=dev", "--ignore-scripts", "--prefer-offline", "--no-audit"]);
        run(npm.args(["--no-fund", "--no-update-notifier"]).current_dir(&work))?;
        fs::write(&installed, lock)?;
    }
    run(Command::new("node").arg("build.mjs").arg(site).current_dir(&work))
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

fn run(command: &mut Command) -> io::Result<()> {
    let name = command.get_program().display().to_string();
    let output = command.output().map_err(|error| io::Error::other(format!("{name}: {error}")))?;
    if output.status.success() {
        return Ok(());
    }
    let text = String::from_utf8_lossy(&output.stderr);
    Err(io::Error::other(format!("{name} failed ({}):\n{text}", output.status)))
}
