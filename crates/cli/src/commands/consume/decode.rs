//! `seedlog consume --decode`: replaces keys and values in Confluent's wire format with their JSON.
//!
//! Only the nodes know the schema registry, and they decode only records that the caller may read. So the command reads
//! as usual, and then asks for the same offsets again in a search without conditions.

use super::args::ConsumeArgs;
use crate::connect::DEFAULT_TIMEOUT;
use crate::failure::Failure;
use bytes::Bytes;
use seedlog_client::{DecodedData, DecodedRecord, Record, SearchRange, SearchRequest, TopicClient};
use seedlog_runtime::clock;
use seedlog_schemas::schema_id;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Later failures with other reasons get no warning.
const WARNINGS_MAX: usize = 10;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The records that are not decoded yet, by partition and offset.
type PendingRecords<'a> = BTreeMap<(u32, u64), &'a mut Record>;

pub struct RecordDecoder {
    topic: TopicClient,
    /// Names the cluster in error messages.
    addr: String,
    timeout: Duration,
    /// The reasons that have been reported.
    warned: BTreeSet<String>,
}

/// Whether the key or the value looks like Confluent's wire format.
pub fn names_schema(record: &Record) -> bool {
    record.key.iter().chain([&record.value]).any(|bytes| schema_id(bytes).is_some())
}

impl RecordDecoder {
    pub fn new(topic: TopicClient, args: &ConsumeArgs) -> RecordDecoder {
        let timeout = args.cluster.timeout.map_or(DEFAULT_TIMEOUT, |age| Duration::from_millis(age.0));
        RecordDecoder { topic, addr: args.cluster.servers.format_addrs(), timeout, warned: BTreeSet::new() }
    }

    /// Decodes records that were just read from the topic. A record that can never be decoded stays as it is, with a
    /// warning. After a transient error, the method tries again.
    ///
    /// # Errors
    /// If no node responds to the search, or if transient errors prevent all progress until the timeout.
    pub async fn decode(&mut self, records: &mut [Record]) -> Result<(), Failure> {
        let encoded = records.iter_mut().filter(|record| names_schema(record));
        let mut pending: PendingRecords = encoded.map(|record| ((record.partition, record.offset), record)).collect();
        let mut progress_at = clock::now();
        loop {
            let pending_count = pending.len();
            let Some(reason) = self.decode_once(&mut pending).await? else { return Ok(()) };
            if pending.len() < pending_count {
                progress_at = clock::now();
                continue;
            }
            if progress_at.elapsed() >= self.timeout {
                return Err(Failure::new(format!("stopped before records that cannot be decoded now: {reason}")));
            }
            if self.is_new_warning(&reason) {
                tracing::warn!("trying again for up to {:?}: {reason}", self.timeout);
            }
            clock::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Leaves in `pending` only the records with a transient error, and returns the first such error.
    async fn decode_once(&mut self, pending: &mut PendingRecords<'_>) -> Result<Option<String>, Failure> {
        let mut ranges = ranges_of(pending);
        let mut unanswered = std::mem::take(pending);
        let mut first_error = None;
        while !ranges.is_empty() {
            let request = SearchRequest { ranges, decode: true, max_records: u32::MAX, ..SearchRequest::default() };
            let step = self.topic.search(request).await.map_err(|error| Failure::call(&self.addr, error))?;
            for (found, decoded) in step.records.into_iter().zip(step.decoded) {
                let position = (found.partition, found.offset);
                // The topic may have been created again since the first read.
                let is_same = |record: &&mut Record| record.key == found.key && record.value == found.value;
                let Some(record) = unanswered.remove(&position).filter(is_same) else { continue };
                if let Some(error) = transient_error(&decoded) {
                    first_error.get_or_insert_with(|| error.to_owned());
                    pending.insert(position, record);
                } else {
                    self.apply(record, decoded);
                }
            }
            ranges = step.remaining;
        }
        for record in unanswered.into_values() {
            self.warn(record, "it was deleted meanwhile");
        }
        Ok(first_error)
    }

    /// Replaces the keys and values of `records` with what a search has returned for them.
    ///
    /// # Errors
    /// As [`RecordDecoder::decode`], which it calls after a transient error.
    pub async fn apply_all(&mut self, records: &mut [Record], decoded: Vec<DecodedRecord>) -> Result<(), Failure> {
        if decoded.iter().any(|it| transient_error(it).is_some()) {
            return self.decode(records).await;
        }
        records.iter_mut().zip(decoded).for_each(|(record, decoded)| self.apply(record, decoded));
        Ok(())
    }

    fn apply(&mut self, record: &mut Record, decoded: DecodedRecord) {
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
            self.warn(record, &error);
            return None;
        }
        // With JSON Schema, the text is the producer's. JSON has line breaks only as white space.
        Some(json.replace(['\n', '\r'], " ").into())
    }

    fn warn(&mut self, Record { partition, offset, .. }: &Record, reason: &str) {
        if self.is_new_warning(reason) {
            tracing::warn!("cannot decode offset {offset} of partition {partition}, and maybe later ones: {reason}");
        }
    }

    fn is_new_warning(&mut self, reason: &str) -> bool {
        self.warned.len() < WARNINGS_MAX && self.warned.insert(reason.to_owned())
    }
}

fn transient_error(decoded: &DecodedRecord) -> Option<&str> {
    decoded.key.iter().chain(&decoded.value).find(|data| data.is_transient).map(|data| &*data.error)
}

/// One range for each partition, from its first pending record to its last.
fn ranges_of(pending: &PendingRecords<'_>) -> Vec<SearchRange> {
    let mut ranges: Vec<SearchRange> = Vec::new();
    for &(partition, offset) in pending.keys() {
        let end_offset = Some(offset + 1);
        match ranges.last_mut().filter(|range| range.partition == partition) {
            Some(range) => range.end_offset = end_offset,
            None => ranges.push(SearchRange { partition, first_offset: offset, end_offset, ..Default::default() }),
        }
    }
    ranges
}
