//! Reads the file of an import, and writes that of an export.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use client::CliError;
use device_file::{FILE_BYTES_MAX, FileError};

use crate::print::Printer;

/// Reads a file or standard input. The length of a pipe is known only by reading it.
pub(crate) fn bytes_of(path: &Path) -> Result<Vec<u8>, String> {
    let limit = u64::try_from(FILE_BYTES_MAX).unwrap_or(u64::MAX) + 1;
    let file = if path == Path::new("-") {
        io::stdin().as_fd().try_clone_to_owned().map(File::from)
    } else {
        File::open(path)
    };
    let file = file.map_err(|error| error.to_string())?;
    let length = file.metadata().map_or(0, |about| about.len());
    if length >= limit {
        let bytes = usize::try_from(length).unwrap_or(usize::MAX);
        return Err(FileError::TooLong { bytes, bytes_max: FILE_BYTES_MAX }.to_string());
    }
    let mut bytes = Vec::new();
    file.take(limit).read_to_end(&mut bytes).map_err(|error| error.to_string())?;
    if bytes.len() > FILE_BYTES_MAX { Err(FileError::LongInput.to_string()) } else { Ok(bytes) }
}

/// Where an export goes, and in which format.
pub(crate) struct Destination<'a> {
    /// `None` for standard output.
    pub(crate) file: Option<&'a Path>,
    pub(crate) is_json: bool,
}

impl<'a> Destination<'a> {
    pub(crate) fn of(file: Option<&'a Path>, out: &Printer) -> Result<Self, CliError> {
        let file = file.filter(|path| *path != Path::new("-"));
        let ending = file.and_then(Path::extension).map(|ending| ending.to_ascii_lowercase());
        let is_json = match ending.as_ref().and_then(|ending| ending.to_str()) {
            Some("json" | "jsonl") => true,
            Some("xlsx" | "xls" | "ods") => {
                let why = "an export is CSV or JSON: name the file .csv, which spreadsheets open";
                return Err(CliError::Usage(why.to_owned()));
            }
            _ => file.is_none() && out.json,
        };
        Ok(Self { file, is_json })
    }
}

/// Saves an export. A file that exists is an error, unless `replace` is set.
pub(crate) fn save(path: &Path, content: &str, replace: bool) -> Result<(), CliError> {
    write(path, content, replace).map_err(|error| {
        let exists = error.kind() == io::ErrorKind::AlreadyExists;
        let why =
            if exists { "it exists; --replace overwrites it".into() } else { error.to_string() };
        CliError::File { path: path.to_owned(), why }
    })
}

/// Writes a file that only its owner can read. A file that it replaces stays until it is complete.
fn write(path: &Path, content: &str, replace: bool) -> io::Result<()> {
    let partial = path.with_added_extension(format!("{}.part", std::process::id()));
    let target = if replace { partial.as_path() } else { path };
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(target)?;
    let written = file.write_all(content.as_bytes()).and_then(|()| file.sync_all());
    written.and_then(|()| fs::rename(target, path)).inspect_err(|_| {
        // A list that is cut off would pass for a whole one. The first error is the one to report.
        let _ = fs::remove_file(target);
    })
}
