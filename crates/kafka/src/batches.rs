//! [`Batches`]: the records of one partition in the response to a fetch.

use crate::output::Output;
use crate::wire::{BadMessage, Decoder, Length, Version, Wire};
use bytes::Bytes;
use seedlog_records::Batch;

/// The size of a batch's first two fields, base offset and length, which the length does not include.
const PREFIX_BYTES: usize = 12;
/// The leader epoch of every batch. It keeps clients from sending OffsetForLeaderEpoch, where a stale response would
/// make them skip records.
const NO_LEADER_EPOCH: i32 = -1;

/// Whole batches, each with the offset of its first record. The encoding writes this offset into the batch's header.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Batches(pub Vec<(i64, Batch)>);

impl Wire for Batches {
    fn encode(&self, version: Version, out: &mut impl Output) {
        let length: usize = self.0.iter().map(|(_, batch)| batch.bytes().len()).sum();
        Length(Some(length)).encode(version, out);
        for (first_offset, batch) in &self.0 {
            let counted = &batch.bytes()[PREFIX_BYTES..];
            first_offset.encode(version, out);
            (counted.len() as i32).encode(version, out);
            NO_LEADER_EPOCH.encode(version, out);
            out.append_shared(batch.bytes(), PREFIX_BYTES + size_of_val(&NO_LEADER_EPOCH));
        }
    }

    /// Leaves out an incomplete last batch, which the protocol allows.
    fn decode(from: &mut Decoder<'_>) -> Result<Self, BadMessage> {
        let mut rest = Bytes::decode(from)?;
        let mut batches = Vec::new();
        while rest.len() >= PREFIX_BYTES {
            let mut prefix = Decoder::of_response(&rest, from.version);
            let first_offset = i64::decode(&mut prefix)?;
            let counted = i32::decode(&mut prefix)?;
            let length = PREFIX_BYTES + usize::try_from(counted).map_err(|_| BadMessage::Batch)?;
            if length > rest.len() {
                break;
            }

            let batch = Batch::parse(rest.split_to(length)).map_err(|_| BadMessage::Batch)?;
            batches.push((first_offset, batch));
        }
        Ok(Batches(batches))
    }
}
