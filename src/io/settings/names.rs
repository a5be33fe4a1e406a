//! Maps the names of one user's nodes on this machine to their addresses, as epmd does for Erlang.
//!
//! Each node writes a file below the home folder, and keeps it locked. The lock ends with the
//! process, so no node serves the list and no port is needed. An address is only a hint: the
//! handshake checks the cookie.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use cluster::identity::PeerAddress;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::peers::host_name;

/// The extension of a node's file.
const ENTRY: &str = "node";
/// Room for a name, an address and the longest path.
const FILE_BYTES_MAX: u64 = 8 * 1024;

/// A running node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NameEntry {
    /// Name of the node, like `node2@127.0.0.1`.
    pub name: String,
    /// The `host:port` at which other nodes reach it.
    pub address: String,
    /// Absolute path of its data folder.
    pub data: String,
}

/// The list of running nodes. The entry of this process lasts until the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Names {
    folder: PathBuf,
    own: Arc<Mutex<Option<(NameEntry, File)>>>,
}

impl Names {
    /// Returns the list below a home folder, or `None` if the folder is not this user's.
    pub fn in_home(home: &Path) -> Option<Self> {
        let is_own = fs::metadata(home).ok()?.uid() == rustix::process::geteuid().as_raw();
        // Several machines can share a home folder.
        let folder = home.join(".local/state/tern").join(host_name());
        is_own.then(|| Self { folder, own: Arc::default() })
    }

    /// Returns the running nodes, ordered by name.
    ///
    /// * Errors: the folder cannot be read.
    pub fn list(&self) -> io::Result<Vec<NameEntry>> {
        let running = self.files()?.into_iter().filter(|path| is_locked(path));
        let mut entries: Vec<NameEntry> =
            running.filter_map(|path| read_json(&path).ok()).collect();
        entries.sort();
        Ok(entries)
    }

    /// Returns the address of a node, if exactly one running node has this name.
    pub fn find(&self, name: &str) -> Option<PeerAddress> {
        let mut entries = self.list().ok()?;
        entries.retain(|entry| entry.name == name);
        let [only] = entries.as_slice() else { return None };
        only.address.parse().ok()
    }

    /// Adds or replaces the entry of this process, and deletes those of ended processes.
    pub fn register(&self, entry: NameEntry) -> io::Result<()> {
        let mut own = self.own.lock().unwrap_or_else(PoisonError::into_inner);
        if own.as_ref().is_some_and(|(known, _)| *known == entry) {
            return Ok(());
        }
        *own = None;
        for ended in self.files()?.iter().filter(|path| !is_locked(path)) {
            // Another node may delete it first. No file name is used twice.
            let _ = fs::remove_file(ended);
        }
        // The extension comes last, so others never see the file unlocked or incomplete.
        let number = getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?;
        let path = self.create_folder()?.join(format!("{number:016x}"));
        let mut file = File::create_new(&path)?;
        file.lock()?;
        file.write_all(&serde_json::to_vec(&entry)?)?;
        fs::rename(&path, path.with_extension(ENTRY))?;
        *own = Some((entry, file));
        Ok(())
    }

    /// Creates the folder of the list, which only this user can read, and returns it.
    pub fn create_folder(&self) -> io::Result<&Path> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.folder)?;
        Ok(&self.folder)
    }

    fn files(&self) -> io::Result<Vec<PathBuf>> {
        let all = match fs::read_dir(&self.folder) {
            Err(missing) if missing.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            other => other?,
        };
        let paths = all.flatten().map(|file| file.path());
        Ok(paths.filter(|path| path.extension().is_some_and(|it| it == ENTRY)).collect())
    }
}

fn is_locked(path: &Path) -> bool {
    File::open(path)
        .is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Reads a small file that a node has written.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(serde_json::from_slice(&bytes)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_found_while_exactly_one_node_has_it() {
        let home = tempfile::tempdir().unwrap();
        let [reader, one, two] = [(); 3].map(|()| Names::in_home(home.path()).unwrap());
        let at = |address: &str| NameEntry {
            name: "n@h".into(),
            address: address.into(),
            data: String::new(),
        };
        let port = || reader.find("n@h").map(|address| address.port());
        assert_eq!(port(), None);
        one.register(at("h:1")).unwrap();
        assert_eq!((port(), reader.find("n@other")), (Some(1), None));
        two.register(at("h:2")).unwrap();
        assert_eq!((port(), reader.list().unwrap().len()), (None, 2));
        drop(one);
        two.register(at("h:3")).unwrap();
        assert_eq!((port(), reader.files().unwrap().len()), (Some(3), 1));
    }
}
