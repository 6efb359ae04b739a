//! The APIs that write records.

use super::by_topic::ByTopic;
use crate::error_code::ErrorCode;
use crate::wire::messages;
use bytes::Bytes;

messages! {
    InitProducerIdRequest {
        transactional_id: Option<String>,
        transaction_timeout_ms: i32,
        /// The identity that the producer has had so far, if any.
        producer_id: i64 [3..] = -1,
        producer_epoch: i16 [3..] = -1,
    }

    InitProducerIdResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        producer_id: i64 = -1,
        producer_epoch: i16 = -1,
    }

    ProduceRequest {
        options: ProduceOptions,
        topics: Vec<ByTopic<ProducePartition>>,
    }

    /// The fields before the records. A node decodes the request in parts, because it can be very large.
    ProduceOptions {
        transactional_id: Option<String> [3..],
        /// -1, 0 or 1. With 0, the request gets no response.
        acks: i16 = -1,
        timeout_ms: i32,
    }

    ProducePartition {
        partition: i32,
        /// Exactly one record batch.
        batch: Bytes,
    }

    ProduceResponse {
        topics: Vec<ByTopic<ProducedPartition>>,
        throttle_time_ms: i32 [1..],
    }

    ProducedPartition {
        partition: i32,
        error: ErrorCode,
        base_offset: i64 = -1,
        log_append_time_ms: i64 [2..] = -1,
        log_start_offset: i64 [5..] = -1,
        record_errors: Vec<RecordError> [8..],
        error_message: Option<String> [8..],
    }

    RecordError {
        index: i32,
        message: Option<String>,
    }
}
