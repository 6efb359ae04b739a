//! Kafka refuses a topic, a partition or a setting that a request names more than once.

use super::error::KafkaError;
use seedlog_kafka::ErrorCode;
use std::collections::BTreeSet;

pub struct Duplicates<K>(BTreeSet<K>);

impl<K: Ord + Copy> Duplicates<K> {
    pub fn among(keys: impl Iterator<Item = K>) -> Duplicates<K> {
        let mut seen = BTreeSet::new();
        Duplicates(keys.filter(|key| !seen.insert(*key)).collect())
    }

    /// `noun` says what the key names.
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

/// The first item with each key.
pub fn distinct<'a, T, K: Ord>(items: &'a [T], key: impl Fn(&'a T) -> K) -> Vec<&'a T> {
    let mut seen = BTreeSet::new();
    items.iter().filter(|item| seen.insert(key(item))).collect()
}
