//! A hash table that cannot be iterated, so that its order decides nothing.
//!
//! A busy node remembers tens of thousands of frames under keys without locality. A tree misses the
//! cache at each level, and a table once. Strangers choose some keys, so the hash is salted.

use std::hash::{BuildHasher, DefaultHasher, Hash, Hasher as _};

use sha2::{Digest as _, Sha256};

/// The secret from which each hash begins.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Salt(u64);

impl Salt {
    pub(crate) fn of(seed: &[u8; 32]) -> Self {
        Self(u64::from_le_bytes(Sha256::digest(seed).as_chunks().0[0]))
    }
}

impl BuildHasher for Salt {
    type Hasher = DefaultHasher;

    fn build_hasher(&self) -> DefaultHasher {
        let mut hasher = DefaultHasher::new();
        hasher.write_u64(self.0);
        hasher
    }
}

#[expect(clippy::disallowed_types, reason = "no method shows the order")]
type Table<K, V> = std::collections::HashMap<K, V, Salt>;

#[derive(Debug)]
pub(crate) struct LookupTable<K, V>(Table<K, V>);

impl<K: Hash + Eq, V> LookupTable<K, V> {
    pub(crate) const fn new(salt: Salt) -> Self {
        Self(Table::with_hasher(salt))
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.0.get(key)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.0.get_mut(key)
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        self.0.insert(key, value);
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.0.remove(key)
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}
