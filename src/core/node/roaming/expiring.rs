//! A map whose entries have a deadline, and whose memory is bounded.

use std::collections::{BTreeMap, BTreeSet};

use clock::Instant;

/// Size limit of one map, in bytes.
const BYTES_MAX: usize = 16 << 20;
/// What an entry costs beside the bytes that its caller names.
const ENTRY_BYTES: usize = 256;

struct Entry<V> {
    value: V,
    until: Instant,
    bytes: usize,
}

pub(super) struct Expiring<K, V> {
    entries: BTreeMap<K, Entry<V>>,
    deadlines: BTreeSet<(Instant, K)>,
    bytes: usize,
}

impl<K, V> Default for Expiring<K, V> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), deadlines: BTreeSet::new(), bytes: 0 }
    }
}

impl<K: Clone + Ord, V> Expiring<K, V> {
    /// Returns whether [`Self::insert`] must not be called for a further key.
    pub(super) const fn is_full(&self) -> bool {
        self.bytes >= BYTES_MAX
    }

    /// * `bytes`: about how much memory the value holds.
    pub(super) fn insert(&mut self, key: K, value: V, until: Instant, bytes: usize) {
        self.remove(&key);
        self.bytes += ENTRY_BYTES + bytes;
        self.deadlines.insert((until, key.clone()));
        self.entries.insert(key, Entry { value, until, bytes });
    }

    pub(super) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.entries.get_mut(key).map(|entry| &mut entry.value)
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        let Entry { value, until, bytes } = self.entries.remove(key)?;
        self.deadlines.remove(&(until, key.clone()));
        self.bytes -= ENTRY_BYTES + bytes;
        Some(value)
    }

    /// Removes and returns the values that `is_meant` selects.
    pub(super) fn remove_all(&mut self, is_meant: impl Fn(&K, &V) -> bool) -> Vec<V> {
        let meant = self.entries.iter().filter(|(key, entry)| is_meant(key, &entry.value));
        let keys: Vec<K> = meant.map(|(key, _)| key.clone()).collect();
        keys.iter().filter_map(|key| self.remove(key)).collect()
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(until, _)| *until)
    }

    /// Removes and returns an entry whose deadline has come.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<(K, V)> {
        let (_, key) = self.deadlines.first().filter(|(until, _)| *until <= now)?.clone();
        self.remove(&key).map(|value| (key, value))
    }

    /// Returns the map without what has expired. This is for a map that needs no timer.
    pub(super) fn at(&mut self, now: Instant) -> &mut Self {
        while self.pop_due(now).is_some() {}
        self
    }
}
