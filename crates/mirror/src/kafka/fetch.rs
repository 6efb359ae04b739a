//! Reads the committed records of one Kafka partition.

use crate::kafka::brokers::{Brokers, check_code, unavailable};
use crate::kafka::metadata::ClusterMetadata;
use crate::source::{ReadRequest, SourceBatches, SourceTopic};
use crate::{BATCH_BYTES_MAX, MirrorError};
use seedlog_api::v1::StoredBatch;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{FetchPartition, FetchRequest, FetchTopic, READ_COMMITTED, RawFetchRequest};
use seedlog_records::{AbortedTransaction, CommittedRead, PlacedBatch, read_committed};
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use std::time::Duration;

/// A broker waits only if it has no batch at hand, for example while it reads from tiered storage.
const WAIT_MS: i32 = 500;
const EMPTY_RESPONSES_MAX: u32 = 4;
/// Kafka averages over eleven seconds by default. It never sends a batch that exceeds the quota of the whole window.
const QUOTA_WINDOW_MAX: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(crate) struct Fetcher {
    /// When any read last got records. Until then, it may have used up the quota.
    received_at: Mutex<Option<Instant>>,
}

impl Fetcher {
    /// Reads from the leader at `address`. A response without a complete batch says nothing about the offsets, so it
    /// never counts as a gap.
    pub async fn read(
        &self,
        brokers: &Brokers,
        address: &str,
        wanted: ReadRequest<'_>,
        waits_for_quota: bool,
    ) -> Result<SourceBatches, MirrorError> {
        let ReadRequest { topic, partition, offset, .. } = wanted;
        let action = || format!("read offset {offset} of {:?}, partition {partition}", topic.name);
        let request = fetch_request(wanted);

        let began_at = clock::now();
        let mut empty_responses = 0;
        while empty_responses < EMPTY_RESPONSES_MAX {
            let response = brokers.call(address, &request).await?;
            check_code(response.error, action)?;
            let throttle_time = Duration::from_millis(response.throttle_time_ms.max(0) as u64);

            if let Some(fetched) = response.topics.into_iter().flat_map(|topic| topic.partitions).next() {
                check_code(fetched.error, action)?;
                if fetched.last_stable_offset <= offset as i64 {
                    return Err(unavailable(format!("cannot {}: its leader has fallen behind", action())));
                }

                let listed = fetched.aborted_transactions.unwrap_or_default().into_iter();
                let aborted: Vec<_> = listed
                    .map(|it| AbortedTransaction { producer_id: it.producer_id, first_offset: it.first_offset })
                    .collect();
                let read = read_committed(fetched.batches, offset, &aborted, BATCH_BYTES_MAX);
                let read = read.map_err(|error| MirrorError::unreadable(&topic.name, partition, offset, error.why))?;
                if read.next_offset > offset {
                    *self.received_at.lock() = Some(clock::now());
                    return Ok(source_batches(read, offset, fetched.high_watermark as u64));
                }
            }

            if throttle_time.is_zero() {
                empty_responses += 1;
                continue;
            }

            let idle_time = self.received_at.lock().map_or(began_at, |at| at.max(began_at)).elapsed();
            let wait_max = if waits_for_quota { QUOTA_WINDOW_MAX.saturating_sub(idle_time) } else { Duration::ZERO };
            if throttle_time > wait_max {
                brokers.close_idle(address);
            }
            if wait_max.is_zero() {
                let why = "Kafka's quota consumer_byte_rate does not let its batch through; raise it to at least a \
                       tenth of the batch's size, plus the rate of the other topics";
                return Err(MirrorError::unreadable(&topic.name, partition, offset, why));
            }
            clock::sleep(throttle_time.min(wait_max)).await;
        }

        // Before KAFKA-17076, compaction could remove the last batch of a partition.
        let why = "Kafka returns no batch although the partition ends later; this ends when it gets another record";
        Err(MirrorError::unreadable(&topic.name, partition, offset, why))
    }
}

/// Whether Kafka denies this client the records of the topic. The request is for the end of a partition, so it reads
/// none.
pub(crate) async fn is_denied(
    brokers: &Brokers,
    metadata: &ClusterMetadata,
    topic: &SourceTopic,
) -> Result<bool, MirrorError> {
    let address = metadata.leader(&topic.name, 0)?;
    let offset = topic.partitions[0].next_offset;
    let mut probe =
        fetch_request(ReadRequest { topic, partition: 0, offset, records_max: 1, bytes_max: 1, clean_end_min: 0 });
    probe.request.max_wait_ms = 0;

    let topics = brokers.call(address, &probe).await?.topics;
    Ok(topics.iter().flat_map(|topic| &topic.partitions).any(|it| it.error == ErrorCode::TOPIC_AUTHORIZATION_FAILED))
}

/// Names the leader epoch of the listing, so that the records cannot come from a log that was truncated since.
fn fetch_request(ReadRequest { topic, partition, offset, bytes_max, .. }: ReadRequest<'_>) -> RawFetchRequest {
    let max_bytes = bytes_max.cast_signed();
    let partitions = vec![FetchPartition {
        partition: partition as i32,
        current_leader_epoch: topic.leader_epoch(partition).unwrap_or(-1),
        offset: offset as i64,
        max_bytes,
        ..FetchPartition::default()
    }];
    let request = FetchRequest {
        max_wait_ms: WAIT_MS,
        min_bytes: 1,
        max_bytes,
        isolation_level: READ_COMMITTED,
        topics: vec![FetchTopic { name: topic.name.clone(), id: topic.id, partitions }],
        ..FetchRequest::default()
    };
    RawFetchRequest { request }
}

fn source_batches(read: CommittedRead, offset: u64, end_offset: u64) -> SourceBatches {
    let stored = |PlacedBatch { first_offset, batch }| StoredBatch {
        batch: batch.bytes().clone(),
        first_offset,
        skip: offset.saturating_sub(first_offset) as u32,
        ..StoredBatch::default()
    };
    let batches = read.batches.into_iter().map(stored).collect();
    SourceBatches { batches, next_offset: read.next_offset, end_offset, ..SourceBatches::default() }
}
