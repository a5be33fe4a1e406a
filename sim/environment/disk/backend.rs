//! Implements redb's `StorageBackend` for a file on the simulated disk.

use std::io;

use redb::{BackendError, StorageBackend};

use super::Disk;
use super::files::Inode;
use crate::runtime::locked;

/// An open file on the simulated disk. Every access fails after the machine has crashed or the
/// process that opened the file has died.
#[derive(Clone, Debug)]
pub struct DiskFile {
    pub(super) disk: Disk,
    pub(super) boot: u64,
    pub(super) file: Inode,
}

impl DiskFile {
    fn with<T>(&self, f: impl FnOnce(&mut super::State) -> io::Result<T>) -> io::Result<T> {
        let mut state = locked(&self.disk.state);
        if state.boot != self.boot {
            return Err(io::Error::other("simulated disk: the machine has died"));
        }
        f(&mut state)
    }

    /// Writes `bytes` at `offset`. Errors: `StorageFull` if the disk has no space.
    pub(super) fn put(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.with(|state| {
            state.check_space((self.disk.volume, self.file), offset + bytes.len() as u64)?;
            if let Some(tap) = &mut state.tap.0 {
                tap(bytes);
            }
            state.volumes[self.disk.volume].storage.write(self.file, offset, bytes);
            state.written();
            Ok(())
        })
    }

    /// Returns the file's inode number. A copy of the file has a different inode number.
    pub fn inode(&self) -> u64 {
        self.file
    }

    /// Requests an fsync of the file. Errors: an input/output error if a simulated fault makes the
    /// fsync fail.
    pub(super) fn sync(&self) -> io::Result<()> {
        self.with(|state| state.volumes[self.disk.volume].sync(self.file))
    }
}

impl StorageBackend for DiskFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.with(|state| Ok(state.volumes[self.disk.volume].storage.len(self.file)))?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.with(|state| {
            let bytes =
                state.volumes[self.disk.volume].storage.read(self.file, offset, Some(out.len()));
            out.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
            Ok(())
        })?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.with(|state| {
            if len > state.volumes[self.disk.volume].storage.len(self.file) {
                state.check_space((self.disk.volume, self.file), len)?;
            }
            state.volumes[self.disk.volume].storage.set_len(self.file, len);
            state.written();
            Ok(())
        })?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.sync()?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.put(offset, data)?)
    }
}
