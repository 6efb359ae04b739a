//! [`SchemaCache`]: the results of recent lookups, in bounded memory.

use crate::schema::{Schema, SchemaLookup};
use seedlog_runtime::clock::Instant;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A schema never changes, but a registry for development may be reset, and then assigns its ids again.
const SCHEMA_LIFETIME: Duration = Duration::from_secs(300);
const FAILURE_LIFETIME: Duration = Duration::from_secs(5);
const FAILURES_MAX: usize = 1000;
const CACHE_BYTES_MAX: usize = 16 << 20;

#[derive(Default)]
pub struct SchemaCache {
    entries: BTreeMap<u32, CacheEntry>,
}

struct CacheEntry {
    lookup: SchemaLookup,
    /// The estimated memory of the schema. 0 for a failure.
    bytes: usize,
    expires_at: Instant,
}

impl SchemaCache {
    pub fn current(&self, id: u32, now: Instant) -> Option<SchemaLookup> {
        self.entries.get(&id).filter(|entry| now < entry.expires_at).map(|entry| entry.lookup.clone())
    }

    /// Returns a schema even if it has expired.
    pub fn expired(&self, id: u32) -> Option<Arc<dyn Schema>> {
        self.entries.get(&id)?.lookup.clone().ok()
    }

    /// Adds a result, and removes the oldest ones if necessary. A failure never displaces another id's schema.
    pub fn insert(&mut self, id: u32, lookup: SchemaLookup, now: Instant) {
        let entry = match &lookup {
            Ok(schema) => CacheEntry { bytes: schema.memory(), expires_at: now + SCHEMA_LIFETIME, lookup },
            Err(_) => CacheEntry { bytes: 0, expires_at: now + FAILURE_LIFETIME, lookup },
        };
        self.entries.insert(id, entry);

        if self.entries.values().filter(|entry| entry.lookup.is_err()).count() > FAILURES_MAX {
            self.remove_oldest(|entry| entry.lookup.is_err());
        }
        while self.entries.values().map(|entry| entry.bytes).sum::<usize>() > CACHE_BYTES_MAX {
            self.remove_oldest(|entry| entry.lookup.is_ok());
        }
    }

    fn remove_oldest(&mut self, is_candidate: impl Fn(&CacheEntry) -> bool) {
        let candidates = self.entries.iter().filter(|(_, entry)| is_candidate(entry));
        if let Some((&id, _)) = candidates.min_by_key(|(_, entry)| entry.expires_at) {
            self.entries.remove(&id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::parse;
    use crate::schema::{DecodeError, SchemaFormat, SchemaSource};

    fn schema_of(bytes: usize) -> SchemaLookup {
        parse(SchemaSource { format: SchemaFormat::Json, text: " ".repeat(bytes), references: Vec::new() })
    }

    #[test]
    fn the_oldest_schemas_make_room_for_schemas_but_not_for_failures() {
        let mut cache = SchemaCache::default();
        let start = seedlog_runtime::clock::now();
        for id in 1..=100 {
            cache.insert(id, schema_of(100_000), start + Duration::from_millis(id.into()));
        }
        for id in 1000..2500 {
            cache.insert(id, Err(DecodeError::new("unknown")), start);
        }
        let schemas: Vec<_> = (1..=100).filter(|id| cache.current(*id, start).is_some()).collect();
        assert_eq!(schemas, Vec::from_iter(81..=100));
        assert_eq!(cache.entries.len(), 20 + FAILURES_MAX);

        let later = start + 2 * SCHEMA_LIFETIME;
        assert!(cache.current(100, later).is_none() && cache.expired(100).is_some());
    }
}
