//! The APIs of transactional producers, and those that show their transactions.

use super::{ByTopic, CommitResult};
use crate::error_code::ErrorCode;
use crate::wire::messages;

messages! {
    AddPartitionsToTxnRequest {
        transactional_id: String,
        producer_id: i64,
        producer_epoch: i16,
        topics: Vec<ByTopic<i32>>,
    }

    AddPartitionsToTxnResponse {
        throttle_time_ms: i32,
        topics: Vec<ByTopic<CommitResult>>,
    }

    AddOffsetsToTxnRequest {
        transactional_id: String,
        producer_id: i64,
        producer_epoch: i16,
        group: String,
    }

    AddOffsetsToTxnResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
    }

    EndTxnRequest {
        transactional_id: String,
        producer_id: i64,
        producer_epoch: i16,
        /// False aborts the transaction.
        committed: bool,
    }

    EndTxnResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
    }

    TxnOffsetCommitRequest {
        transactional_id: String,
        group: String,
        producer_id: i64,
        producer_epoch: i16,
        generation: i32 [3..] = -1,
        member_id: String [3..],
        instance_id: Option<String> [3..],
        topics: Vec<ByTopic<TxnOffset>>,
    }

    TxnOffset {
        partition: i32,
        offset: i64,
        leader_epoch: i32 [2..] = -1,
        metadata: Option<String>,
    }

    TxnOffsetCommitResponse {
        throttle_time_ms: i32,
        topics: Vec<ByTopic<CommitResult>>,
    }

    DescribeProducersRequest {
        topics: Vec<ByTopic<i32>>,
    }

    DescribeProducersResponse {
        throttle_time_ms: i32,
        topics: Vec<ByTopic<PartitionProducers>>,
    }

    PartitionProducers {
        partition: i32,
        error: ErrorCode,
        error_message: Option<String>,
        producers: Vec<ActiveProducer>,
    }

    ActiveProducer {
        producer_id: i64,
        producer_epoch: i32,
        last_sequence: i32 = -1,
        last_timestamp: i64 = -1,
        coordinator_epoch: i32,
        /// The first offset of the open transaction.
        transaction_start_offset: i64 = -1,
    }

    DescribeTransactionsRequest {
        transactional_ids: Vec<String>,
    }

    DescribeTransactionsResponse {
        throttle_time_ms: i32,
        transactions: Vec<DescribedTransaction>,
    }

    DescribedTransaction {
        error: ErrorCode,
        transactional_id: String,
        state: String,
        timeout_ms: i32,
        start_time_ms: i64,
        producer_id: i64,
        producer_epoch: i16,
        topics: Vec<ByTopic<i32>>,
    }

    /// An empty filter matches all transactions.
    ListTransactionsRequest {
        states: Vec<String>,
        producer_ids: Vec<i64>,
        /// Only the transactions that have run for longer, unless this is negative.
        duration_ms: i64 [1..] = -1,
    }

    ListTransactionsResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        unknown_states: Vec<String>,
        transactions: Vec<ListedTransaction>,
    }

    ListedTransaction {
        transactional_id: String,
        producer_id: i64,
        state: String,
    }
}
