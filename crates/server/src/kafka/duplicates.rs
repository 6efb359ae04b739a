//! Detects topics, partitions and settings that a request names more than once, which Kafka refuses.

use super::error::KafkaError;
use seedlog_kafka::ErrorCode;
use std::collections::BTreeSet;

/// The keys that occur more than once in a request.
pub struct DuplicateKeys<K>(BTreeSet<K>);

impl<K: Ord + Copy> DuplicateKeys<K> {
    pub fn among(keys: impl Iterator<Item = K>) -> DuplicateKeys<K> {
        let mut seen = BTreeSet::new();
        DuplicateKeys(keys.filter(|key| !seen.insert(*key)).collect())
    }

    /// Fails if `key` is a duplicate. `noun`, such as "topic", is used in the error message.
    pub fn check(&self, key: K, noun: &str) -> Result<(), KafkaError> {
        if self.0.contains(&key) {
            return Err(KafkaError::new(
                ErrorCode::INVALID_REQUEST,
                format!("the request names this {noun} more than once"),
            ));
        }
        Ok(())
    }
}

/// Returns the items in their order, keeping only the first one with each key.
pub fn distinct<'a, T, K: Ord>(items: &'a [T], key: impl Fn(&'a T) -> K) -> Vec<&'a T> {
    let mut seen = BTreeSet::new();
    items.iter().filter(|item| seen.insert(key(item))).collect()
}
