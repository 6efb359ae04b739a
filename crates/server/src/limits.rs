//! Limits for the size of a request and its response.

use seedlog_records::HEADER_BYTES;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::memory::Budget;
pub use seedlog_runtime::rpc::MESSAGE_BYTES_MAX;
use seedlog_state::settings::WriteLimits;

/// The maximum number of records in a response. Each needs at most 64 bytes of framing, so a response with
/// [`READ_BYTES_MAX`] and one more record stays below [`MESSAGE_BYTES_MAX`].
pub(crate) const READ_RECORDS_MAX: usize = 32 << 10;
pub(crate) const READ_BYTES_MAX: usize = 1 << 20;

/// The maximum number of search requests that a node runs concurrently.
pub(crate) const SEARCHES_MAX: usize = 2;

/// The maximum total size of a record's header names. JSON escaping can make them six times as long.
pub(crate) const HEADER_NAMES_BYTES_MAX: usize = 1 << 20;

/// The maximum size of a request without records. Error messages quote parts of a request, and escaping can make those
/// six times as long.
pub(crate) const SMALL_REQUEST_BYTES_MAX: usize = 64 << 10;

const IN_FLIGHT_MAX_DEFAULT: Threshold = Threshold::new(256, "small_windows", 4);

/// The configurable limits. They are stricter than those of the transport.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// The bytes of one record: value, key and headers. A larger record is accepted if its whole batch compresses to
    /// this size. A topic's `max.message.bytes` replaces this limit.
    pub record_bytes_max: usize,
    /// The bytes of one atomic batch without its header, after compression.
    pub batch_bytes_max: usize,
    /// How many requests of one produce stream may be outstanding.
    pub in_flight_max: usize,
    /// The longest time that a `Consume` waits. A larger `wait_ms` is reduced to it.
    pub wait_ms_max: u32,
    /// The longest `transaction.timeout.ms` that a Kafka producer may ask for.
    pub transaction_timeout_ms_max: u32,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            record_bytes_max: 1 << 20,
            batch_bytes_max: 4 << 20,
            in_flight_max: IN_FLIGHT_MAX_DEFAULT.get(),
            wait_ms_max: 60_000,
            // Flink asks for an hour by default.
            transaction_timeout_ms_max: 3_600_000,
        }
    }
}

/// A limit that is out of its range.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{name} is {value}, it must be from {min} to {max}")]
pub struct BadLimit {
    pub name: &'static str,
    pub value: usize,
    pub min: usize,
    pub max: usize,
}

/// The largest `batch_bytes_max`. A larger batch could not be read back in one response.
const BATCH_BYTES_CEILING: usize = seedlog_api::DECOMPRESSED_BYTES_MAX;

/// In a batch, a record needs up to this many bytes more than its key, value and headers.
const RECORD_FRAMING_BYTES: usize = 64;

impl Limits {
    /// The largest record that a topic accepts, unless its whole batch compresses to this size.
    pub(crate) fn record_bytes_ceiling(&self, topic: WriteLimits) -> usize {
        match topic.message_bytes_max {
            Some(_) => self.batch_bytes_max - RECORD_FRAMING_BYTES,
            None => self.record_bytes_max,
        }
    }

    /// The limits within which a topic accepts uncompressed records.
    pub(crate) fn of_topic(&self, topic: WriteLimits) -> Limits {
        let Some(message_bytes_max) = topic.message_bytes_max else { return self.clone() };
        let batch_bytes_max = message_bytes_max.saturating_sub(HEADER_BYTES).min(self.batch_bytes_max);
        let record_bytes_max = batch_bytes_max.saturating_sub(RECORD_FRAMING_BYTES);
        Limits { record_bytes_max, batch_bytes_max, ..self.clone() }
    }

    /// Validates the configured values.
    ///
    /// # Errors
    /// The first limit that is out of its range.
    pub fn check(&self) -> Result<(), BadLimit> {
        let check_range = |name, value: usize, min, max| {
            if (min..=max).contains(&value) { Ok(()) } else { Err(BadLimit { name, value, min, max }) }
        };
        check_range("batch_bytes_max", self.batch_bytes_max, 1 << 10, BATCH_BYTES_CEILING)?;
        check_range("record_bytes_max", self.record_bytes_max, 1, self.batch_bytes_max - RECORD_FRAMING_BYTES)?;
        check_range("in_flight_max", self.in_flight_max, 1, 1 << 16)?;
        check_range("wait_ms_max", self.wait_ms_max as usize, 1, 3_600_000)?;
        check_range("transaction_timeout_max", self.transaction_timeout_ms_max as usize, 1, i32::MAX as usize)
    }
}

/// A page of topics, groups or transactions ends with the item that takes it past this size.
pub const LIST_PAGE_BYTES: Threshold = Threshold::new(1 << 20, "short_list_pages", 128);

/// The maximum size of a request to join a group, or to commit offsets over gRPC. It equals the limit on the state of
/// one group, which depends on the node's memory.
pub fn group_request_bytes_max() -> usize {
    seedlog_raft::state_limits(Budget::current()).one_group_bytes_max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_within_their_own_bounds() {
        assert_eq!(Limits::default().check(), Ok(()));
    }

    #[test]
    fn a_record_that_no_batch_could_hold_is_refused_and_both_numbers_are_named() {
        let limits = Limits { record_bytes_max: 5 << 20, ..Limits::default() };
        let error = limits.check().unwrap_err().to_string();
        assert_eq!(error, "record_bytes_max is 5242880, it must be from 1 to 4194240");
    }

    #[test]
    fn the_largest_response_fits_into_a_message() {
        let record_bytes_max = BATCH_BYTES_CEILING - 64;
        assert!(READ_RECORDS_MAX * 64 + READ_BYTES_MAX.max(record_bytes_max) <= MESSAGE_BYTES_MAX);
    }
}
