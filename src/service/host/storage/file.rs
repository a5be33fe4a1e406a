//! The storage file and the history's file, each a [`Medium`] in a folder of the real file system.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use redb::StorageBackend;
use redb::backends::FileBackend;

use super::{FileStamp, HistoryMedium, Medium, StorageError, boot_marker};

/// Name of the storage file.
const FILE: &str = "tern.redb";
/// Name of the storage file while it is being created.
const TEMPORARY: &str = "tern.redb.new";
/// Name of a marker file, which exists if an fsync of the storage file has failed.
const SUSPECT: &str = "tern.redb.suspect";
/// Name of the write-ahead log.
pub const WAL_FILE: &str = "tern.wal";
/// Name of the file that notes the last commit in the write-ahead log.
const SERIAL_FILE: &str = "tern.serial";
/// Name of the file with which an operator lets a folder start that lacks its last commits.
pub const CONSENT_FILE: &str = "accept-lost-commits";
/// Name of the history's file.
pub const HISTORY_FILE: &str = "history.redb";
/// Name of the history's file while it is being created.
const HISTORY_TEMPORARY: &str = "history.redb.new";
/// Name of the file whose lock protects the data folder.
const LOCK: &str = "lock";

/// The storage file in a data folder. No other process can open the folder while this value exists.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    // Keep the lock file open, because closing the file would release the lock. The operating
    // system releases the lock when the process ends, even after a crash.
    lock: FolderLock,
    /// `None` within if it cannot be opened.
    serial_file: OnceLock<Option<File>>,
}

/// The lock of a data folder. The lock is released when the last clone of this value is dropped,
/// unless it was released explicitly before.
#[derive(Clone, Debug)]
pub struct FolderLock(Arc<File>);

impl FolderLock {
    /// Releases the lock, so that other processes can open the folder. This process might still be
    /// reading the storage file.
    ///
    /// * Errors: any file system error.
    pub fn release(&self) -> io::Result<()> {
        self.0.unlock()
    }
}

impl Folder {
    /// Opens and locks a data folder. If the folder does not exist, it is created (with mode 0700
    /// on Unix).
    ///
    /// Errors: [`StorageError::Locked`], which names the other process if it is known, or
    /// [`StorageError::Io`] for errors of the file system.
    pub fn open(path: &Path) -> Result<Self, StorageError> {
        let failed = |error: io::Error| StorageError::io("opening the data folder", error);
        create_private(path).map_err(failed)?;
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let mut lock = options.open(path.join(LOCK)).map_err(failed)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let holder = holder(&mut lock);
                return Err(StorageError::Locked { path: path.to_path_buf(), holder });
            }
            Err(TryLockError::Error(error)) => return Err(failed(error)),
        }
        // Write the process id into the lock file, so that another process can report who holds the
        // lock. The id is only informational, so ignore a failed write, for example on a full disk.
        let named = lock
            .set_len(0)
            .and_then(|()| lock.rewind())
            .and_then(|()| writeln!(lock, "{}", std::process::id()));
        if let Err(error) = named {
            tracing::debug!(%error, "lock file not written");
        }
        // Only a node that knows itself for a copy guards the counters and votes that it has lost.
        if path.join(CONSENT_FILE).exists() && path.join(FILE).exists() {
            fs::copy(path.join(FILE), path.join(TEMPORARY)).map_err(failed)?;
            rename_durably(path, TEMPORARY, FILE).map_err(failed)?;
        }
        let lock = FolderLock(Arc::new(lock));
        Ok(Self { path: path.to_path_buf(), lock, serial_file: OnceLock::new() })
    }

    /// Returns a handle to the lock that this process already holds on the data folder.
    pub fn lock(&self) -> FolderLock {
        self.lock.clone()
    }

    /// Returns the path of the data folder.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

fn create_private(path: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    builder.recursive(true);
    #[cfg(unix)]
    {
        use std::os::unix::fs::DirBuilderExt;
        builder.mode(0o700);
    }
    builder.create(path)
}

fn holder(lock: &mut File) -> String {
    let mut text = String::new();
    let read = lock.take(32).read_to_string(&mut text);
    match (read, text.trim().parse::<u32>()) {
        (Ok(_), Ok(pid)) => format!("process {pid}"),
        _ => "another process".to_string(),
    }
}

impl Medium for Folder {
    fn exists(&self) -> io::Result<bool> {
        self.path.join(FILE).try_exists()
    }

    fn create_temporary(&self) -> io::Result<Box<dyn StorageBackend>> {
        create_file(&self.path.join(TEMPORARY))
    }

    fn publish(&self) -> io::Result<()> {
        rename_durably(&self.path, TEMPORARY, FILE)
    }

    fn open(&self) -> io::Result<Box<dyn StorageBackend>> {
        Ok(backend(OpenOptions::new().read(true).write(true).open(self.path.join(FILE))?))
    }

    fn wal_bytes(&self) -> usize {
        super::wal::WAL_BYTES
    }

    fn create_wal(&self) -> io::Result<Box<dyn StorageBackend>> {
        let file = create_file(&self.path.join(WAL_FILE))?;
        File::open(&self.path)?.sync_all()?;
        Ok(file)
    }

    fn open_wal(&self) -> io::Result<Option<Box<dyn StorageBackend>>> {
        match OpenOptions::new().read(true).write(true).open(self.path.join(WAL_FILE)) {
            Err(missing) if missing.kind() == io::ErrorKind::NotFound => Ok(None),
            opened => Ok(Some(backend(opened?))),
        }
    }

    fn remove_wal(&self) -> io::Result<()> {
        remove_file(&self.path.join(SERIAL_FILE))?;
        remove_file(&self.path.join(WAL_FILE))
    }

    fn set_wal_aside(&self) -> io::Result<()> {
        if self.path.join(WAL_FILE).try_exists()? {
            let name = set_aside(&self.path, WAL_FILE)?;
            tracing::warn!("this tern.redb cannot use tern.wal: that is kept as {name}");
        }
        Ok(())
    }

    fn note_last_commit(&self, note: &[u8]) {
        let create = || File::create(self.path.join(SERIAL_FILE)).ok();
        if let Some(file) = self.serial_file.get_or_init(create) {
            // A note that is missing or old costs only this check.
            std::os::unix::fs::FileExt::write_all_at(file, note, 0).ok();
        }
    }

    fn last_commit(&self) -> Option<Vec<u8>> {
        let mut note = Vec::new();
        File::open(self.path.join(SERIAL_FILE)).ok()?.take(512).read_to_end(&mut note).ok()?;
        Some(note)
    }

    fn take_consent_to_loss(&self) -> bool {
        fs::remove_file(self.path.join(CONSENT_FILE)).is_ok()
    }

    fn stamp(&self) -> io::Result<Option<FileStamp>> {
        let file = fs::metadata(self.path.join(FILE))?;
        let born = file.created().ok();
        let since = born.and_then(|born| born.duration_since(std::time::UNIX_EPOCH).ok());
        let born_us = since.and_then(|since| i64::try_from(since.as_micros()).ok());
        #[cfg(unix)]
        let inode = std::os::unix::fs::MetadataExt::ino(&file);
        #[cfg(not(unix))]
        let inode = 0;
        Ok(Some(FileStamp { inode, born_us }))
    }

    fn noted_boot(&self) -> io::Result<u64> {
        self.stamp()?.map_or(Ok(0), |stamp| boot_marker::read(&self.path, stamp))
    }

    fn note_boot(&self, boot: u64) -> io::Result<()> {
        self.stamp()?.map_or(Ok(()), |stamp| boot_marker::write(&self.path, stamp, boot))
    }

    fn is_suspect(&self) -> io::Result<bool> {
        self.path.join(SUSPECT).try_exists()
    }

    fn set_suspect(&self, suspect: bool) -> io::Result<()> {
        let path = self.path.join(SUSPECT);
        if suspect { File::create(path).map(drop) } else { fs::remove_file(path) }
    }
}

/// The history's file in a data folder. The folder's lock, which [`Folder`] holds, covers it.
#[derive(Debug)]
pub struct HistoryFolder(pub PathBuf);

impl Medium for HistoryFolder {
    fn exists(&self) -> io::Result<bool> {
        self.0.join(HISTORY_FILE).try_exists()
    }

    fn create_temporary(&self) -> io::Result<Box<dyn StorageBackend>> {
        create_file(&self.0.join(HISTORY_TEMPORARY))
    }

    fn publish(&self) -> io::Result<()> {
        rename_durably(&self.0, HISTORY_TEMPORARY, HISTORY_FILE)
    }

    fn open(&self) -> io::Result<Box<dyn StorageBackend>> {
        Ok(backend(OpenOptions::new().read(true).write(true).open(self.0.join(HISTORY_FILE))?))
    }
}

impl HistoryMedium for HistoryFolder {
    fn replace(&self) -> io::Result<()> {
        let name = free_name(&self.0, HISTORY_FILE, "damaged");
        fs::hard_link(self.0.join(HISTORY_FILE), self.0.join(&name))?;
        tracing::warn!("the damaged file of the history is kept as {name}");
        self.publish()
    }

    fn set_aside(&self) -> io::Result<()> {
        set_aside(&self.0, HISTORY_FILE).map(drop)
    }

    fn disk_bytes(&self) -> Option<u64> {
        let file = fs::metadata(self.0.join(HISTORY_FILE)).ok()?;
        // redb lengthens its file long before it writes there.
        #[cfg(unix)]
        let bytes = std::os::unix::fs::MetadataExt::blocks(&file).saturating_mul(512);
        #[cfg(not(unix))]
        let bytes = file.len();
        Some(bytes)
    }
}

/// Creates an empty file that only its owner can read.
fn create_file(path: &Path) -> io::Result<Box<dyn StorageBackend>> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(true);
    #[cfg(unix)]
    {
        use std::os::unix::fs::OpenOptionsExt;
        options.mode(0o600);
    }
    Ok(backend(options.open(path)?))
}

fn remove_file(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(missing) if missing.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Returns the file's new name.
fn set_aside(folder: &Path, file: &str) -> io::Result<String> {
    let free = free_name(folder, file, "other");
    rename_durably(folder, file, &free).map(|()| free)
}

fn free_name(folder: &Path, file: &str, kind: &str) -> String {
    let mut names = (1..).map(|number: u32| format!("{file}.{kind}-{number}"));
    names.find(|name| !folder.join(name).exists()).unwrap_or_default()
}

fn rename_durably(folder: &Path, from: &str, to: &str) -> io::Result<()> {
    File::open(folder.join(from))?.sync_all()?;
    fs::rename(folder.join(from), folder.join(to))?;
    File::open(folder)?.sync_all()
}

fn backend(file: File) -> Box<dyn StorageBackend> {
    Box::new(FileBackend::new(file))
}
