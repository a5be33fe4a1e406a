//! A [`Medium`] in memory, for a node whose schema is in RAM. It holds what the storage file would.

use std::io;
use std::sync::Arc;

use redb::backends::InMemoryBackend;
use redb::{BackendError, StorageBackend};

use super::Medium;

/// An empty storage that ends with the last clone of this value.
#[derive(Clone, Debug, Default)]
pub struct Memory(Arc<InMemoryBackend>);

impl Medium for Memory {
    fn exists(&self) -> io::Result<bool> {
        Ok(self.0.len()? > 0)
    }

    fn create_temporary(&self) -> io::Result<Box<dyn StorageBackend>> {
        self.open()
    }

    fn publish(&self) -> io::Result<()> {
        Ok(())
    }

    fn open(&self) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(self.clone()))
    }

    fn is_in_memory(&self) -> bool {
        true
    }
}

impl StorageBackend for Memory {
    fn len(&self) -> Result<u64, BackendError> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        StorageBackend::read(&*self.0, offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        StorageBackend::write(&*self.0, offset, data)
    }
}
