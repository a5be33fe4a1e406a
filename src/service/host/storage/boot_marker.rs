//! Notes the last boot of a storage file in the name of an empty file beside it.
//!
//! A copy that is written over the folder, as by `cp -a old/. data/`, keeps the [`FileStamp`] and
//! replaces the content of every file. It does not remove the marker of a later boot.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::FileStamp;

const PREFIX: &str = "boot.";

/// The folder may have held other storage files, whose boots say nothing about this one.
fn prefix_of(stamp: FileStamp) -> String {
    format!("{PREFIX}{}.", stamp.born_us.map_or(stamp.inode, i64::unsigned_abs))
}

fn names(folder: &Path) -> io::Result<Vec<String>> {
    let entries = fs::read_dir(folder)?.collect::<io::Result<Vec<_>>>()?;
    Ok(entries.into_iter().filter_map(|one| one.file_name().into_string().ok()).collect())
}

fn is_marker(name: &str) -> bool {
    let numbers = name.strip_prefix(PREFIX).and_then(|rest| rest.split_once('.'));
    numbers.is_some_and(|(file, boot)| [file, boot].iter().all(|one| one.parse::<u64>().is_ok()))
}

/// Returns the highest boot that is noted for the file, or 0.
pub(super) fn read(folder: &Path, stamp: FileStamp) -> io::Result<u64> {
    let prefix = prefix_of(stamp);
    let boot = |name: String| name.strip_prefix(&prefix)?.parse().ok();
    Ok(names(folder)?.into_iter().filter_map(boot).max().unwrap_or(0))
}

/// Replaces all markers with that of `boot`.
pub(super) fn write(folder: &Path, stamp: FileStamp, boot: u64) -> io::Result<()> {
    let new = format!("{}{boot}", prefix_of(stamp));
    File::create(folder.join(&new))?;
    for old in names(folder)?.into_iter().filter(|name| is_marker(name) && *name != new) {
        fs::remove_file(folder.join(old))?;
    }
    File::open(folder)?.sync_all()
}
