//! Keeps the recently used parts of offset tables in memory.

use std::collections::BTreeMap;

/// The estimated memory overhead of one cached value.
const SLOT_BYTES: usize = 160;

/// A cache with two generations. When the young one is full, it replaces the old one. A hit makes a value young again.
pub(crate) struct Cache<K, V> {
    young: BTreeMap<K, Slot<V>>,
    old: BTreeMap<K, Slot<V>>,
    young_bytes: usize,
    bytes_max: usize,
}

struct Slot<V> {
    value: V,
    bytes: usize,
}

impl<K: Ord, V: Clone> Cache<K, V> {
    pub fn new(bytes_max: usize) -> Cache<K, V> {
        Cache { young: BTreeMap::new(), old: BTreeMap::new(), young_bytes: 0, bytes_max }
    }

    pub fn get(&mut self, key: K) -> Option<V> {
        if let Some(slot) = self.young.get(&key) {
            return Some(slot.value.clone());
        }
        let Slot { value, bytes } = self.old.remove(&key)?;
        Some(self.insert(key, value, bytes))
    }

    /// Caches `value`, which takes `bytes` bytes of memory, and returns it.
    pub fn insert(&mut self, key: K, value: V, bytes: usize) -> V {
        if self.young_bytes >= self.bytes_max / 2 {
            self.old = std::mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        self.young_bytes += SLOT_BYTES + bytes;
        self.young.insert(key, Slot { value: value.clone(), bytes });
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_in_use_stays_and_the_others_keep_to_the_limit() {
        let mut cache = Cache::new(10 * SLOT_BYTES);
        for key in 0..100 {
            cache.insert(key, key, 0);
            assert_eq!(cache.get(0), Some(0));
            assert!(cache.young.len() + cache.old.len() <= 10);
        }
    }
}
