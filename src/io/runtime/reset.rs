//! Empties the data folder of a stopped node. The data moves to a subfolder, and the cookie stays.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

use host::env::world::StateFile;
use host::service::StoppedNode;
use host::storage::{Database, Folder, FolderLock, StorageError};

use crate::data_folder::{DataError, DataFolder, LAST_SEEN_FILE, file_of};

/// What a node keeps when it changes its cluster, and a new node must not find. The key is the
/// last, so that an interrupted reset can be repeated.
const OTHER_FILES: [&str; 5] = [
    crate::backup::history::WAITING_FILE,
    LAST_SEEN_FILE,
    file_of(StateFile::Frames),
    file_of(StateFile::Intent),
    file_of(StateFile::NodeKey),
];

/// A reset that has not moved anything yet. No node can start in the folder meanwhile.
pub struct Reset {
    folder: DataFolder,
    stored: Result<StoppedNode, StorageError>,
    _lock: FolderLock,
}

impl Reset {
    /// Locks the folder and reads its storage. Returns `None` if no node has data there.
    ///
    /// * Errors: a node runs in the folder, or the folder cannot be locked.
    pub fn prepare(folder: DataFolder) -> Result<Option<Self>, StorageError> {
        let has = |file| folder.path().join(file_of(file)).exists();
        if !folder.has_data() && !has(StateFile::NodeKey) && !has(StateFile::DataKey) {
            return Ok(None);
        }
        let opened = Folder::open(folder.path())?;
        let lock = opened.lock();
        let mut stored = if folder.has_data() { read(opened) } else { Ok(StoppedNode::default()) };
        if let Ok(stored) = &mut stored {
            stored.has_buffered_uplinks |= has(StateFile::Frames);
        }
        Ok(Some(Self { folder, stored, _lock: lock }))
    }

    /// Returns what the node would give up.
    ///
    /// * Errors: its storage cannot be read. It can still be reset.
    pub fn stored(&self) -> Result<&StoppedNode, &StorageError> {
        self.stored.as_ref()
    }

    /// Moves the data, and returns the folder in which it is now.
    ///
    /// * Errors: a file cannot be moved.
    pub fn finish(self) -> Result<PathBuf, DataError> {
        let (from, aside) = (self.folder.path(), self.folder.set_aside("reset")?);
        let error = |source| DataError::Folder { path: aside.clone(), source };
        for file in OTHER_FILES {
            match fs::rename(from.join(file), aside.join(file)) {
                Err(source) if source.kind() != io::ErrorKind::NotFound => {
                    return Err(error(source));
                }
                Ok(()) | Err(_) => {}
            }
        }
        File::open(from).and_then(|folder| folder.sync_all()).map_err(error)?;
        Ok(aside)
    }
}

fn read(folder: Folder) -> Result<StoppedNode, StorageError> {
    let database = Database::open(folder)?;
    let stored = StoppedNode::read(&database);
    database.close();
    stored
}
