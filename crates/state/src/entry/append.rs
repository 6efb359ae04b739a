//! The payload of a records entry: the records of one produce call, and the conditions under which the state machine
//! appends them.

use crate::FeatureLevel;
use crate::entry::BadPayload;
use crate::owners::PrincipalId;
use crate::topics::{DEFAULT_PARTITION, PartitionId};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use seedlog_records::{Batch, ProducerSequence};

/// The records of one produce call. The state machine appends all of them or none.
///
/// ```text
/// | flags u8 | partition id u32 | flag 1: expected offset u64 | flag 2: fencing token u64 |
/// | flag 4: mirror claim u32 | flag 16: gap u32 | flag 32: principal id, 8 bytes | record batch |
/// ```
/// The numbers are little endian. Flag 8 is [`Conditions::any_start`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Append {
    pub partition: PartitionId,
    pub conditions: Conditions,
    /// The number of offsets that the partition skips before the batch. Only a mirror leaves a gap.
    pub gap: u32,
    pub batch: Batch,
}

/// The state machine appends a batch only if all its conditions hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Conditions {
    /// The offset at which the partition must end before the append.
    pub expected_offset: Option<u64>,
    /// The state machine refuses the batch if the topic's fencing token is newer.
    pub fencing_token: Option<u64>,
    /// If set, the topic must be mirrored and have this [claim number](crate::settings::Settings::mirror_claim).
    /// Otherwise it must not be mirrored.
    pub mirror_claim: Option<u32>,
    /// If the state machine has lost track of the producer in this partition, the batch may have any sequence. Kafka
    /// clients expect this.
    pub any_start: bool,
    /// The authenticated client that owns the producer, if `any_start` lets the batch create it. Needs level 6.
    pub principal: Option<PrincipalId>,
}

/// The fields of an [`Append`] that the state machine needs. It never looks at the records themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendHeader {
    pub partition: PartitionId,
    pub conditions: Conditions,
    pub producer: Option<ProducerSequence>,
    pub is_transactional: bool,
    /// The number of offsets: the gap and the span of the batch.
    pub count: u32,
    pub has_gap: bool,
    /// The length of the batch with its header.
    pub batch_bytes: usize,
    /// The largest timestamp of the records, in milliseconds since 1970. 0 if it is negative.
    pub timestamp_ms_max: u64,
}

const EXPECTED_OFFSET: u8 = 1;
const FENCING_TOKEN: u8 = 2;
const MIRROR_CLAIM: u8 = 4;
const ANY_START: u8 = 8;
const GAP: u8 = 16;
const PRINCIPAL: u8 = 32;
/// All flags that this version knows.
const KNOWN_FLAGS: u8 = 63;

impl Append {
    /// The maximum size of the fields that precede the batch.
    pub const PREFIX_BYTES_MAX: usize = 37;

    pub fn encode(&self) -> Bytes {
        let Conditions { expected_offset, fencing_token, mirror_claim, any_start, principal } = self.conditions;
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        let flags = flag(expected_offset.is_some(), EXPECTED_OFFSET)
            | flag(fencing_token.is_some(), FENCING_TOKEN)
            | flag(mirror_claim.is_some(), MIRROR_CLAIM)
            | flag(any_start, ANY_START)
            | flag(self.gap > 0, GAP)
            | flag(principal.is_some(), PRINCIPAL);

        let mut out = BytesMut::with_capacity(Append::PREFIX_BYTES_MAX + self.batch.bytes().len());
        out.put_u8(flags);
        out.put_u32_le(self.partition);
        for number in [expected_offset, fencing_token].into_iter().flatten() {
            out.put_u64_le(number);
        }
        if let Some(claim) = mirror_claim {
            out.put_u32_le(claim);
        }
        if self.gap > 0 {
            out.put_u32_le(self.gap);
        }
        if let Some(PrincipalId(bytes)) = principal {
            out.put_slice(&bytes);
        }
        out.put_slice(self.batch.bytes());
        out.freeze()
    }

    /// # Errors
    /// If the bytes are not a valid batch. Unknown flags are an error, because the meaning of the entry depends on
    /// them.
    pub fn decode(payload: &Bytes) -> Result<Append, BadPayload> {
        let RawAppend { partition, conditions, gap, batch } = split_payload(payload).ok_or(bad_payload(payload))?;
        let batch = Batch::parse(payload.slice_ref(batch)).map_err(|_| bad_payload(payload))?;
        gap.checked_add(batch.span()).ok_or(bad_payload(payload))?;
        Ok(Append { partition, conditions, gap, batch })
    }

    /// Decodes only the header fields of a payload.
    ///
    /// # Errors
    /// As [`Append::decode`].
    pub fn inspect(payload: &[u8]) -> Result<AppendHeader, BadPayload> {
        let RawAppend { partition, conditions, gap, batch } = split_payload(payload).ok_or(bad_payload(payload))?;
        let span = Batch::span_of(batch).map_err(|_| bad_payload(payload))?;
        let count = gap.checked_add(span).ok_or(bad_payload(payload))?;
        let timestamp_ms_max = Batch::timestamp_ms_max_of(batch).try_into().unwrap_or(0);
        Ok(AppendHeader {
            partition,
            conditions,
            producer: Batch::producer_of(batch),
            is_transactional: Batch::has_transactional_flag(batch),
            count,
            has_gap: gap > 0,
            batch_bytes: batch.len(),
            timestamp_ms_max,
        })
    }
}

impl Conditions {
    /// The feature level that is required to write these conditions.
    pub fn level(&self) -> FeatureLevel {
        if self.principal.is_some() { FeatureLevel::V0_2 } else { FeatureLevel::FIRST }
    }
}

/// The flags of a payload that this version does not know.
pub(crate) fn unknown_flags(payload: &[u8]) -> Option<u8> {
    let unknown = payload.first()? & !KNOWN_FLAGS;
    (unknown != 0).then_some(unknown)
}

fn bad_payload(payload: &[u8]) -> BadPayload {
    BadPayload { what: "record batch", length: payload.len() }
}

/// A payload whose batch is not parsed yet.
struct RawAppend<'a> {
    partition: PartitionId,
    conditions: Conditions,
    gap: u32,
    batch: &'a [u8],
}

fn split_payload(mut payload: &[u8]) -> Option<RawAppend<'_>> {
    let flags = payload.try_get_u8().ok()?;
    if flags & !KNOWN_FLAGS != 0 {
        return None;
    }
    let has = |flag: u8| flags & flag != 0;

    let partition = payload.try_get_u32_le().ok()?;
    let expected_offset = if has(EXPECTED_OFFSET) { Some(payload.try_get_u64_le().ok()?) } else { None };
    let fencing_token = if has(FENCING_TOKEN) { Some(payload.try_get_u64_le().ok()?) } else { None };
    let mirror_claim = if has(MIRROR_CLAIM) { Some(payload.try_get_u32_le().ok()?) } else { None };
    let gap = if has(GAP) { payload.try_get_u32_le().ok().filter(|gap| *gap > 0)? } else { 0 };
    let principal = if has(PRINCIPAL) { Some(PrincipalId(payload.try_get_u64_le().ok()?.to_le_bytes())) } else { None };
    let conditions = Conditions { expected_offset, fencing_token, mirror_claim, any_start: has(ANY_START), principal };
    Some(RawAppend { partition, conditions, gap, batch: payload })
}

/// Records with these values for the topic `default`, without conditions.
impl From<Vec<Bytes>> for Append {
    fn from(values: Vec<Bytes>) -> Append {
        Append {
            partition: DEFAULT_PARTITION,
            conditions: Conditions::default(),
            gap: 0,
            batch: values.iter().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_round_trips_and_no_prefix_of_it_does() {
        for (expected_offset, fencing_token, mirror_claim) in
            [(None, None, None), (Some(0), Some(7), None), (None, Some(1), Some(5))]
        {
            let any_start = mirror_claim.is_none();
            let principal = expected_offset.map(|_| PrincipalId::of("user:ann"));
            let conditions = Conditions { expected_offset, fencing_token, mirror_claim, any_start, principal };
            let producer = fencing_token.map(|id| ProducerSequence { id, epoch: 2, sequence: 3 });
            let gap = mirror_claim.unwrap_or(0);
            let append =
                Append { partition: 9, conditions, gap, batch: Batch::from_iter(["a", ""]).with_producer(producer) };
            let batch_bytes = append.batch.bytes().len();
            let bytes = append.encode();
            assert_eq!(Append::decode(&bytes), Ok(append));
            let header = AppendHeader {
                partition: 9,
                conditions,
                producer,
                is_transactional: false,
                count: gap + 2,
                has_gap: gap > 0,
                batch_bytes,
                timestamp_ms_max: 0,
            };
            assert_eq!(Append::inspect(&bytes), Ok(header));
            assert!((0..bytes.len()).all(|end| Append::decode(&bytes.slice(..end)).is_err()));
        }
    }

    #[test]
    fn conditions_of_a_later_version_are_refused_not_skipped() {
        let with = |flags| Append::inspect(&[&[flags, 0, 0, 0, 0][..], Batch::from_iter(["a"]).bytes()].concat());
        assert!(with(0).is_ok() && with(64).is_err());
    }
}
