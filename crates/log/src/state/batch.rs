//! The payload of a records entry: the records of one produce call, and the conditions under which the fold appends
//! them.

use crate::state::entry::BadPayload;
use crate::state::level::FeatureLevel;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use seedlog_records::Batch;

/// Maximum length of a producer id, in bytes.
pub const PRODUCER_ID_BYTES_MAX: usize = 128;

/// The records of one produce call. The fold appends all of them or none.
///
/// ```text
/// | options length u32 | options | record batch |   the length is little endian
/// ```
/// This crate reads only the header of the batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Append {
    pub conditions: Conditions,
    pub batch: Batch,
}

/// The fold appends a batch only if all its conditions hold.
///
/// ```text
/// | flags u8 | flag 1: id length u8, id, sequence u64 | flag 16: known end u64 | flag 4: expected offset u64 |
/// | flag 8: fencing token u64 |
/// ```
/// A field exists only if its flag is set. Flag 2 allows a gap in the sequence. Flag 32 says that a client generated
/// the id. The options are empty if there are no conditions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Conditions {
    pub producer: Option<ProducerSequence>,
    /// The offset that the first record must get.
    pub expected_offset: Option<u64>,
    /// The fold refuses the batch if the log's fencing token is newer.
    pub fencing_token: Option<u64>,
}

/// Identifies a batch of a producer, so that the fold appends it only once.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ProducerSequence {
    /// 1 to [`PRODUCER_ID_BYTES_MAX`] bytes.
    pub id: Bytes,
    /// Sequence number of the first record. Each record has its own number.
    pub sequence: u64,
    /// The producer may skip sequence numbers.
    pub gap_allowed: bool,
    /// If the log has this batch already, then at this offset or later. The fold needs it when it does not remember the
    /// producer. Entries of earlier versions lack it.
    pub known_end: Option<u64>,
    /// A client generated the id, for one run.
    pub generated: bool,
}

const PRODUCER: u8 = 1;
const GAP_ALLOWED: u8 = 2;
const EXPECTED_OFFSET: u8 = 4;
const FENCING_TOKEN: u8 = 8;
const KNOWN_END: u8 = 16;
const GENERATED: u8 = 32;
/// All flags that this version knows.
const KNOWN: u8 = 63;

impl Append {
    /// # Panics
    /// If the producer id is empty or too long. The server checks this before.
    pub fn encode(&self) -> Bytes {
        let options = self.conditions.encoded_len();
        let mut out = BytesMut::with_capacity(4 + options + self.batch.bytes().len());
        out.put_u32_le(options as u32);
        self.conditions.encode(&mut out);
        out.put_slice(self.batch.bytes());
        out.freeze()
    }

    /// # Errors
    /// If the bytes are not a valid batch. Unknown conditions are an error, because the meaning of the entry depends on
    /// them.
    pub fn decode(payload: &Bytes) -> Result<Append, BadPayload> {
        split(payload, |conditions, batch| {
            Some(Append { conditions, batch: Batch::parse(payload.slice_ref(batch)).ok()? })
        })
    }

    /// The conditions and the number of records.
    ///
    /// # Errors
    /// As [`Append::decode`].
    pub fn inspect(payload: &[u8]) -> Result<(Conditions, u32), BadPayload> {
        split(payload, |conditions, batch| Some((conditions, Batch::count_of(batch).ok()?)))
    }
}

/// The flags in the options of a batch that this version does not know.
pub(crate) fn unknown_flags(payload: &[u8]) -> Option<u8> {
    let (options, rest) = payload.split_first_chunk()?;
    let flags = rest.first().filter(|_| u32::from_le_bytes(*options) > 0)?;
    Some(flags & !KNOWN).filter(|unknown| *unknown != 0)
}

/// Passes the conditions and the bytes of the batch to `read`.
fn split<T>(payload: &[u8], read: impl FnOnce(Conditions, &[u8]) -> Option<T>) -> Result<T, BadPayload> {
    let parts = payload
        .split_first_chunk()
        .and_then(|(length, rest)| rest.split_at_checked(u32::from_le_bytes(*length) as usize));
    parts
        .and_then(|(options, batch)| read(Conditions::decode(options)?, batch))
        .ok_or(BadPayload { what: "record batch", length: payload.len() })
}

impl Conditions {
    /// The level to which the newest of these conditions belongs.
    pub fn level(&self) -> FeatureLevel {
        FeatureLevel::FIRST
    }

    /// Length of the options, in bytes.
    pub fn encoded_len(&self) -> usize {
        if *self == Conditions::default() {
            return 0;
        }
        let number = |set: bool| if set { 8 } else { 0 };
        let known_end = |producer: &ProducerSequence| number(producer.known_end.is_some());
        let producer = self.producer.as_ref().map_or(0, |producer| 1 + producer.id.len() + 8 + known_end(producer));
        1 + producer + number(self.expected_offset.is_some()) + number(self.fencing_token.is_some())
    }

    fn encode(&self, out: &mut BytesMut) {
        if *self == Conditions::default() {
            return;
        }
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        let of_producer = |is: fn(&ProducerSequence) -> bool| self.producer.as_ref().is_some_and(is);
        out.put_u8(
            flag(self.producer.is_some(), PRODUCER)
                | flag(of_producer(|producer| producer.gap_allowed), GAP_ALLOWED)
                | flag(of_producer(|producer| producer.known_end.is_some()), KNOWN_END)
                | flag(of_producer(|producer| producer.generated), GENERATED)
                | flag(self.expected_offset.is_some(), EXPECTED_OFFSET)
                | flag(self.fencing_token.is_some(), FENCING_TOKEN),
        );
        if let Some(producer) = &self.producer {
            let length = producer.id.len();
            assert!((1..=PRODUCER_ID_BYTES_MAX).contains(&length), "a producer id of {length} bytes");
            out.put_u8(length as u8);
            out.put_slice(&producer.id);
            out.put_u64_le(producer.sequence);
        }
        let known_end = self.producer.as_ref().and_then(|producer| producer.known_end);
        for number in [known_end, self.expected_offset, self.fencing_token].into_iter().flatten() {
            out.put_u64_le(number);
        }
    }

    fn decode(mut options: &[u8]) -> Option<Conditions> {
        if options.is_empty() {
            return Some(Conditions::default());
        }
        let flags = options.try_get_u8().ok()?;
        let has = |flag: u8| flags & flag != 0;
        if flags == 0 || flags & !KNOWN != 0 || has(GAP_ALLOWED | KNOWN_END | GENERATED) && !has(PRODUCER) {
            return None;
        }
        let mut conditions = Conditions::default();
        if has(PRODUCER) {
            let length = options.try_get_u8().ok()? as usize;
            let (id, rest) = options.split_at_checked(length)?;
            if !(1..=PRODUCER_ID_BYTES_MAX).contains(&length) {
                return None;
            }
            options = rest;
            let sequence = options.try_get_u64_le().ok()?;
            conditions.producer = Some(ProducerSequence {
                id: Bytes::copy_from_slice(id),
                sequence,
                gap_allowed: has(GAP_ALLOWED),
                known_end: if has(KNOWN_END) { Some(options.try_get_u64_le().ok()?) } else { None },
                generated: has(GENERATED),
            });
        }
        if has(EXPECTED_OFFSET) {
            conditions.expected_offset = Some(options.try_get_u64_le().ok()?);
        }
        if has(FENCING_TOKEN) {
            conditions.fencing_token = Some(options.try_get_u64_le().ok()?);
        }
        options.is_empty().then_some(conditions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batches() -> Vec<Append> {
        let producer = |gap_allowed| ProducerSequence {
            id: "p".into(),
            sequence: u64::MAX,
            gap_allowed,
            ..ProducerSequence::default()
        };
        let with_end = ProducerSequence { known_end: Some(0), generated: true, ..producer(false) };
        let conditions = [
            Conditions::default(),
            Conditions { producer: Some(producer(false)), ..Conditions::default() },
            Conditions { producer: Some(producer(true)), expected_offset: Some(0), fencing_token: Some(7) },
            Conditions { expected_offset: Some(3), ..Conditions::default() },
            Conditions { producer: Some(with_end), expected_offset: Some(1), fencing_token: None },
        ];
        let records = [vec![], vec![Bytes::new()], vec![Bytes::from("a"), Bytes::from("bc")]];
        let both = |conditions: &Conditions| {
            records.clone().map(|records| Append { conditions: conditions.clone(), ..records.into() })
        };
        conditions.iter().flat_map(both).collect()
    }

    #[test]
    fn a_batch_round_trips_and_no_prefix_of_it_does() {
        for batch in batches() {
            let bytes = batch.encode();
            assert_eq!(Append::decode(&bytes), Ok(batch.clone()));
            let inspected = (batch.conditions.clone(), batch.batch.count());
            assert_eq!(Append::inspect(&bytes), Ok(inspected));
            for end in 0..bytes.len() {
                assert!(Append::decode(&bytes.slice(..end)).is_err());
            }
        }
    }

    #[test]
    fn conditions_of_a_later_version_are_refused_not_skipped() {
        let later = 64;
        let without_producer = [GAP_ALLOWED, KNOWN_END, GENERATED];
        for flags in [&[later][..], &without_producer].concat() {
            let bytes = [&[1, 0, 0, 0, flags][..], Batch::from_iter(["a"]).bytes()].concat();
            assert!(Append::inspect(&bytes).is_err(), "{flags}");
        }
    }
}
