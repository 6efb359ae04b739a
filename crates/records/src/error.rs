//! Why bytes are not a valid batch.

use crate::Compression;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadBatch {
    #[error("the batch has {bytes} bytes, but its header alone needs {}", crate::HEADER_BYTES)]
    Short { bytes: usize },
    #[error("the {field} of the batch is {found}, expected {expected}")]
    Field { field: &'static str, found: i64, expected: i64 },
    #[error("the records have message format {version}, and only format 2 (Kafka 0.11 and later) is supported")]
    OldFormat { version: u8 },
    #[error("the batch has the invalid offsets {first}..={last}")]
    Offsets { first: i64, last: i64 },
    #[error("the {field} is {found}, the limit is {max}")]
    Producer { field: &'static str, found: u64, max: u64 },
    #[error("the record count of the batch is {found}, expected at least 1")]
    Count { found: i32 },
    #[error("the checksum of the batch is {found:#010x}, but the computed checksum is {computed:#010x}")]
    Checksum { found: u32, computed: u32 },
    #[error(
        "the attributes of the batch are {found:#06x}, expected only a codec from 0 to 4 and the transactional \
         bit: clients cannot write control batches or append times"
    )]
    Attributes { found: u16 },
    #[error("cannot decompress the records with {codec}: {what}")]
    Compressed { codec: Compression, what: String },
    #[error("{bytes} bytes of {codec} decompress to more than the limit of {max} bytes")]
    TooLarge { codec: Compression, bytes: usize, max: usize },
    #[error("record {index} of the batch has an invalid {field}")]
    Record { index: u32, field: &'static str },
    #[error("record {index} has {count} headers, the limit for any batch is {max} per record")]
    Headers { index: u32, count: i64, max: i64 },
}
