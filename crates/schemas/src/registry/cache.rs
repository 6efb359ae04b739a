//! [`SchemaCache`]: the results of recent lookups, in bounded memory.

use super::subjects::{RegisteredSchema, SchemaRequest};
use seedlog_runtime::clock::Instant;
use std::collections::BTreeMap;
use std::time::Duration;

/// A schema never changes, but a registry for development may be reset, and then assigns its ids again.
const SCHEMA_LIFETIME: Duration = Duration::from_secs(300);
/// Also limits how long a caller is denied a schema after it was registered for one of the caller's topics.
pub const FAILURE_LIFETIME: Duration = Duration::from_secs(5);
const FAILURES_MAX: usize = 1000;
const CACHE_BYTES_MAX: usize = 16 << 20;

#[derive(Default)]
pub struct SchemaCache {
    entries: BTreeMap<SchemaRequest, CacheEntry>,
}

#[derive(Clone)]
pub struct CacheEntry {
    pub schema: RegisteredSchema,
    pub inserted_at: Instant,
    bytes: usize,
}

impl CacheEntry {
    fn is_failure(&self) -> bool {
        self.schema.lookup.is_err()
    }
}

impl SchemaCache {
    pub fn current(&self, request: &SchemaRequest, now: Instant) -> Option<CacheEntry> {
        let entry = self.entries.get(request)?;
        let lifetime = if entry.is_failure() { FAILURE_LIFETIME } else { SCHEMA_LIFETIME };
        (now < entry.inserted_at + lifetime).then(|| entry.clone())
    }

    /// Returns a schema even if it has expired.
    pub fn expired(&self, request: &SchemaRequest) -> Option<RegisteredSchema> {
        self.entries.get(request).filter(|entry| !entry.is_failure()).map(|entry| entry.schema.clone())
    }

    /// Adds a result, and removes the oldest ones if necessary. A failure never displaces another id's schema.
    pub fn insert(&mut self, request: SchemaRequest, schema: RegisteredSchema, now: Instant) {
        self.entries.insert(request, CacheEntry { bytes: schema.memory(), schema, inserted_at: now });

        if self.entries.values().filter(|entry| entry.is_failure()).count() > FAILURES_MAX {
            self.remove_oldest(CacheEntry::is_failure);
        }
        while self.entries.values().map(|entry| entry.bytes).sum::<usize>() > CACHE_BYTES_MAX {
            let has_large_failure = self.entries.values().any(|entry| entry.is_failure() && entry.bytes > 0);
            self.remove_oldest(|entry| entry.bytes > 0 && entry.is_failure() == has_large_failure);
        }
    }

    fn remove_oldest(&mut self, is_candidate: impl Fn(&CacheEntry) -> bool) {
        let candidates = self.entries.iter().filter(|(_, entry)| is_candidate(entry));
        if let Some(request) = candidates.min_by_key(|(_, entry)| entry.inserted_at).map(|(key, _)| key.clone()) {
            self.entries.remove(&request);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::parse;
    use crate::schema::{DecodeError, SchemaFormat, SchemaLookup, SchemaName, SchemaSource};

    fn request(id: u32) -> SchemaRequest {
        SchemaRequest { name: SchemaName { id, subject: String::new() }, with_subjects: false }
    }

    fn without_subjects(lookup: SchemaLookup) -> RegisteredSchema {
        RegisteredSchema { lookup, subjects: Default::default() }
    }

    fn schema_of(bytes: usize) -> SchemaLookup {
        parse(SchemaSource { format: SchemaFormat::Json, text: " ".repeat(bytes), references: Vec::new() })
    }

    #[test]
    fn the_oldest_schemas_make_room_for_schemas_but_not_for_failures() {
        let mut cache = SchemaCache::default();
        let start = seedlog_runtime::clock::now();
        for id in 1..=100 {
            cache.insert(request(id), without_subjects(schema_of(100_000)), start + Duration::from_millis(id.into()));
        }
        for id in 1000..2500 {
            cache.insert(request(id), without_subjects(Err(DecodeError::new("unknown"))), start);
        }
        let schemas: Vec<_> = (1..=100).filter(|id| cache.current(&request(*id), start).is_some()).collect();
        assert_eq!(schemas, Vec::from_iter(81..=100));
        assert_eq!(cache.entries.len(), 20 + FAILURES_MAX);

        let later = start + 2 * SCHEMA_LIFETIME;
        assert!(cache.current(&request(100), later).is_none() && cache.expired(&request(100)).is_some());
    }
}
