//! `seedlog consume --decode`: replaces keys and values in Confluent's wire format with their JSON.
//!
//! Only the nodes know the schema registry, and they decode only records that the caller may read. So the command reads
//! as usual, and then asks for the same offsets again in a search without conditions.

use crate::failure::Failure;
use bytes::Bytes;
use seedlog_client::{Cluster, DecodedData, DecodedRecord, Record, SearchRange, SearchRequest};
use seedlog_schemas::schema_id;
use std::collections::{BTreeMap, BTreeSet};

/// Later failures with other reasons get no warning.
const WARNINGS_MAX: usize = 10;

pub struct RecordDecoder {
    topic: Cluster,
    addr: String,
    /// The reasons that have been reported.
    warned: BTreeSet<String>,
}

/// Whether the key or the value looks like Confluent's wire format.
pub fn names_schema(record: &Record) -> bool {
    record.key.iter().chain([&record.value]).any(|bytes| schema_id(bytes).is_some())
}

impl RecordDecoder {
    /// `addr` names the cluster in error messages.
    pub fn new(topic: Cluster, addr: String) -> RecordDecoder {
        RecordDecoder { topic, addr, warned: BTreeSet::new() }
    }

    /// Decodes records that were just read from the topic.
    ///
    /// # Errors
    /// If no node responds to the search.
    pub async fn decode(&mut self, records: &mut [Record]) -> Result<(), Failure> {
        let encoded = records.iter_mut().filter(|record| names_schema(record));
        let mut pending: BTreeMap<_, _> = encoded.map(|record| ((record.partition, record.offset), record)).collect();

        let mut ranges: Vec<SearchRange> = Vec::new();
        for &(partition, offset) in pending.keys() {
            let end_offset = Some(offset + 1);
            match ranges.last_mut().filter(|range| range.partition == partition) {
                Some(range) => range.end_offset = end_offset,
                None => ranges.push(SearchRange { partition, first_offset: offset, end_offset, ..Default::default() }),
            }
        }

        while !ranges.is_empty() {
            let request = SearchRequest { ranges, decode: true, max_records: u32::MAX, ..SearchRequest::default() };
            let step = self.topic.search(request).await.map_err(|error| Failure::call(&self.addr, error))?;
            for (found, decoded) in step.records.into_iter().zip(step.decoded) {
                // The topic may have been created again since the first read.
                let is_same = |record: &&mut Record| record.key == found.key && record.value == found.value;
                if let Some(record) = pending.remove(&(found.partition, found.offset)).filter(is_same) {
                    self.apply(record, decoded);
                }
            }
            ranges = step.remaining;
        }
        for record in pending.into_values() {
            self.warn(record, "it was deleted meanwhile".to_owned());
        }
        Ok(())
    }

    /// Replaces the key and the value of `record` with what a search has returned for it.
    pub fn apply(&mut self, record: &mut Record, decoded: DecodedRecord) {
        if let Some(json) = self.json_of(record, decoded.key) {
            record.key = Some(json);
        }
        if let Some(json) = self.json_of(record, decoded.value) {
            record.value = json;
        }
    }

    fn json_of(&mut self, record: &Record, decoded: Option<DecodedData>) -> Option<Bytes> {
        let DecodedData { json, error, .. } = decoded?;
        if !error.is_empty() {
            self.warn(record, error);
            return None;
        }
        // With JSON Schema, the text is the producer's. JSON has line breaks only as white space.
        Some(json.replace(['\n', '\r'], " ").into())
    }

    fn warn(&mut self, record: &Record, reason: String) {
        if self.warned.len() < WARNINGS_MAX && !self.warned.contains(&reason) {
            let Record { partition, offset, .. } = record;
            tracing::warn!("cannot decode offset {offset} of partition {partition}, and maybe later ones: {reason}");
            self.warned.insert(reason);
        }
    }
}
