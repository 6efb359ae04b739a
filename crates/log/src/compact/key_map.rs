//! Maps each key in the dirty records to its newest offset, so that a compaction pass can recognize overwritten
//! records.

use siphasher::sip128::SipHasher13;
use std::collections::HashMap;
use std::hash::{BuildHasherDefault, DefaultHasher};

/// The size of one slot of the `HashMap`: a 16-byte hash, an 8-byte offset and a control byte.
const SLOT_BYTES: usize = 25;

/// How many keys fit into `bytes`. The table has a power of two of slots, and fills seven eighths of them.
pub fn capacity(bytes: usize) -> usize {
    let slots: usize = 1 << (bytes / SLOT_BYTES).max(8).ilog2();
    slots / 8 * 7
}

/// Stores a 128-bit SipHash in place of each key. A collision would delete a record, so each pass hashes with its own
/// secret, and no producer can craft one.
pub(super) struct KeyMap {
    hasher: SipHasher13,
    offsets: HashMap<(u64, u64), u64, BuildHasherDefault<DefaultHasher>>,
}

impl KeyMap {
    pub fn new(secret: [u8; 16], capacity: usize) -> KeyMap {
        let offsets = HashMap::with_capacity_and_hasher(capacity, BuildHasherDefault::default());
        KeyMap { hasher: SipHasher13::new_with_key(&secret), offsets }
    }

    pub fn len(&self) -> usize {
        self.offsets.len()
    }

    /// Offsets must arrive in order.
    pub fn insert(&mut self, key: &[u8], offset: u64) {
        self.offsets.insert(self.hasher.hash(key).as_u64(), offset);
    }

    pub fn has_newer(&self, key: &[u8], offset: u64) -> bool {
        self.offsets.get(&self.hasher.hash(key).as_u64()).is_some_and(|newest| *newest > offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_no_larger_than_its_capacity_needs() {
        let keys = capacity(16 << 20);
        assert_eq!((keys, KeyMap::new([0; 16], keys).offsets.capacity()), (458_752, 458_752));
    }
}
