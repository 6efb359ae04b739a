//! The APIs that read records and find offsets.

use super::by_topic::ByTopic;
use crate::batches::Batches;
use crate::error_code::ErrorCode;
use crate::wire::{Uuid, messages};

messages! {
    FetchRequest {
        replica_id: i32 [..=14] = -1,
        max_wait_ms: i32,
        min_bytes: i32,
        max_bytes: i32 = i32::MAX,
        isolation_level: i8,
        /// 0 means no session.
        session_id: i32 [7..],
        session_epoch: i32 [7..] = -1,
        topics: Vec<FetchTopic<FetchPartition>>,
        forgotten_topics: Vec<FetchTopic<i32>> [7..],
        rack_id: String [11..],
    }

    /// A fetch whose response keeps the records as bytes, because Apache Kafka has batches that [`Batches`] rejects.
    RawFetchRequest {
        request: FetchRequest,
    }

    FetchTopic<P> {
        name: String [..FETCH_BY_ID_FROM_VERSION],
        id: Uuid [FETCH_BY_ID_FROM_VERSION..],
        partitions: Vec<P>,
    }

    FetchPartition {
        partition: i32,
        current_leader_epoch: i32 [9..] = -1,
        offset: i64,
        last_fetched_epoch: i32 [12..] = -1,
        log_start_offset: i64 [5..] = -1,
        max_bytes: i32 = 1 << 20,
    }

    /// `B` is the type of a partition's records: see [`FetchResponse`] and [`RawFetchRequest`].
    FetchResponseOf<B> {
        throttle_time_ms: i32,
        error: ErrorCode [7..],
        session_id: i32 [7..],
        topics: Vec<FetchTopic<FetchedPartitionOf<B>>>,
    }

    FetchedPartitionOf<B> {
        partition: i32,
        error: ErrorCode,
        /// The offset after the last record.
        high_watermark: i64 = -1,
        last_stable_offset: i64 = -1,
        log_start_offset: i64 [5..] = -1,
        aborted_transactions: Option<Vec<AbortedTransaction>> = Some(Vec::new()),
        preferred_read_replica: i32 [11..] = -1,
        /// The first batch may begin before the offset of the request.
        batches: B,
    }

    AbortedTransaction {
        producer_id: i64,
        first_offset: i64,
    }

    ListOffsetsRequest {
        replica_id: i32 = -1,
        isolation_level: i8 [2..],
        topics: Vec<ByTopic<OffsetQuery>>,
    }

    OffsetQuery {
        partition: i32,
        current_leader_epoch: i32 [4..] = -1,
        /// The timestamp to search for, or one of [`LATEST`], [`EARLIEST`] and [`MAX_TIMESTAMP`].
        timestamp: i64,
        max_offsets: i32 [..=0] = 1,
    }

    ListOffsetsResponse {
        throttle_time_ms: i32 [2..],
        topics: Vec<ByTopic<ListedOffset>>,
    }

    ListedOffset {
        partition: i32,
        error: ErrorCode,
        offsets: Vec<i64> [..=0],
        timestamp: i64 [1..] = -1,
        offset: i64 [1..] = -1,
        leader_epoch: i32 [4..] = -1,
    }
}

pub type FetchResponse = FetchResponseOf<Batches>;
pub type FetchedPartition = FetchedPartitionOf<Batches>;

/// Stands for the offset after the last record.
pub const LATEST: i64 = -1;
/// Stands for the offset of the first record.
pub const EARLIEST: i64 = -2;
/// Stands for the first record with the largest timestamp, from version 7 on.
pub const MAX_TIMESTAMP: i64 = -3;
/// Stands for the first record that is not in tiered storage, from version 8 on.
pub const EARLIEST_LOCAL: i64 = -4;

/// The isolation level that hides open and aborted transactions.
pub const READ_COMMITTED: i8 = 1;

/// From this version on, a fetch has the ids of its topics in place of their names.
pub const FETCH_BY_ID_FROM_VERSION: i16 = 13;
