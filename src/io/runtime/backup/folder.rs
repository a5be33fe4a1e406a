//! The folder of a node's scheduled backups: the names of its files, writing one, and rotation.
//!
//! A name has the cluster, the node and the time. So nodes can share a folder, and a node that has
//! changed its cluster never deletes the backups of the former one.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use clock::WallTime;
use reports::BackupStatus;
use store::Id;

use super::restore;
use super::take::Chunks;
use crate::machine_usage;

/// A backup leaves so much of its disk free, because the node's data may lie on the same one.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// Where a node writes its scheduled backups. Clones share the status.
#[derive(Clone, Debug)]
pub struct BackupFolder {
    path: PathBuf,
    status: Arc<Mutex<Option<BackupStatus>>>,
}

impl BackupFolder {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { path, status: Arc::default() }
    }

    pub(crate) fn status(&self) -> Option<BackupStatus> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn report(&self, status: BackupStatus) {
        let status = BackupStatus { folder: self.path.display().to_string(), ..status };
        *self.status.lock().unwrap_or_else(PoisonError::into_inner) = Some(status);
    }

    pub(super) fn series(&self, cluster: Id, node: &str) -> Series {
        let node = node.replace(|letter: char| !letter.is_alphanumeric() && letter != '.', "_");
        let prefix = format!("{}-{node}-", hex::encode(&cluster.0[..4]));
        Series { folder: self.path.clone(), prefix }
    }
}

/// One finished backup.
#[derive(Clone, Debug)]
pub(super) struct Stored {
    pub(super) name: String,
    pub(super) taken_at: WallTime,
    pub(super) bytes: u64,
}

/// The backups that one node has written of one cluster. All its methods block.
#[derive(Clone, Debug)]
pub(super) struct Series {
    folder: PathBuf,
    prefix: String,
}

impl Series {
    /// Returns the files, oldest first. A folder that cannot be read fails at the next backup.
    pub(super) fn files(&self) -> Vec<Stored> {
        let stored = |entry: fs::DirEntry| {
            let name = entry.file_name().into_string().ok()?;
            let (day, time) =
                name.strip_prefix(&self.prefix)?.strip_suffix(".bak")?.split_once('T')?;
            let taken_at = format!("{day}T{}", time.replace('-', ":")).parse().ok()?;
            let bytes = Some(entry.metadata().ok()?.len()).filter(|bytes| *bytes > 0)?;
            Some(Stored { taken_at, bytes, name })
        };
        let entries = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        let mut files: Vec<_> = entries.filter_map(stored).collect();
        files.sort_by_key(|file| file.taken_at);
        files
    }

    /// Writes and verifies a backup, and only then deletes the oldest ones beyond `keep`.
    pub(super) fn add(&self, at: WallTime, chunks: Chunks, keep: u32) -> Result<(), String> {
        // Some file systems take no colon.
        let name = format!("{}{}.bak", self.prefix, at.to_string().replace(':', "-"));
        let unfinished = self.folder.join(format!("{}unfinished", self.prefix));
        let written = self.write(&unfinished, chunks).and_then(|()| {
            let verified = restore::open(&unfinished).and_then(|it| restore::verify(it, |_| ()));
            verified.map_err(io::Error::other)?;
            fs::rename(&unfinished, self.folder.join(&name))?;
            File::open(&self.folder)?.sync_all()
        });
        let explain = |error: io::Error| format!("{}: {error}", self.folder.display());
        written.inspect_err(|_| drop(fs::remove_file(&unfinished))).map_err(explain)?;
        // A file with a later time is of a wrong clock, and must not displace the others.
        let others = self.files().into_iter().rev().filter(|file| file.taken_at < at);
        let mut oldest = others.skip((keep as usize).saturating_sub(1));
        oldest.try_for_each(|file| fs::remove_file(self.folder.join(file.name))).map_err(explain)
    }

    fn write(&self, path: &Path, mut chunks: Chunks) -> io::Result<()> {
        if self.folder.is_file() {
            return Err(io::Error::other("this is a file, and no folder"));
        }
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        let mut options = OpenOptions::new();
        let mut file = options.write(true).create(true).truncate(true).mode(0o600).open(path)?;
        while let Some(chunk) = chunks.blocking_recv() {
            let disk = machine_usage::disk(&self.folder);
            if disk.is_some_and(|disk| disk.available_bytes < FREE_BYTES_MIN) {
                let why = "less than 1 GiB would be left: free some space, or keep fewer backups";
                return Err(io::Error::other(why));
            }
            file.write_all(&chunk?)?;
        }
        file.sync_all()
    }
}
