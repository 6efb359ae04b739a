//! A protobuf codec for gRPC that refuses messages whose decoded form would take too much memory.
//!
//! An empty record takes two bytes on the wire but hundreds in memory, so an 8 MiB message could decode to a gigabyte.

use crate::ELEMENTS_MAX;
use prost::Message;
use std::marker::PhantomData;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder};
use tonic_prost::{ProstCodec, ProstDecoder, ProstEncoder};

/// Messages below this size are not checked, because they cannot take much memory.
const CHECKED_FROM_BYTES: usize = 64 << 10;
/// How much memory the fields of a message may take, besides their bytes.
const FIELDS_BYTES_MAX: usize = ELEMENTS_MAX * NESTED_BYTES[0];
/// The estimated memory of a nested message by depth: first that of a record, then that of a header within it.
const NESTED_BYTES: [usize; 2] = [256, 64];

/// The codec that `build.rs` substitutes for the default one in the generated clients and servers.
pub struct CheckingCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for CheckingCodec<T, U> {
    fn default() -> Self {
        CheckingCodec(PhantomData)
    }
}

impl<T: Message + Send + 'static, U: Message + Default + Send + 'static> Codec for CheckingCodec<T, U> {
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = CheckingDecoder<U>;

    fn encoder(&mut self) -> ProstEncoder<T> {
        ProstCodec::<T, U>::default().encoder()
    }

    fn decoder(&mut self) -> CheckingDecoder<U> {
        CheckingDecoder(ProstCodec::<T, U>::default().decoder())
    }
}

pub struct CheckingDecoder<U>(ProstDecoder<U>);

impl<U: Message + Default> Decoder for CheckingDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, source: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        use bytes::Buf as _;
        if source.remaining() >= CHECKED_FROM_BYTES {
            let bytes = estimate_fields_bytes(source.chunk(), &NESTED_BYTES);
            if bytes > FIELDS_BYTES_MAX {
                return Err(Status::invalid_argument(format!(
                    "the message has too many records or headers: they would take {bytes} bytes of memory, and the limit \
                     is {FIELDS_BYTES_MAX}"
                )));
            }
        }
        self.0.decode(source)
    }
}

/// Estimates the memory of a message's fields without decoding it. The schema is not known here, so every
/// length-delimited field counts as a nested message. Stops at the first invalid byte.
fn estimate_fields_bytes(mut message: &[u8], nested_bytes: &[usize]) -> usize {
    const VARINT: u64 = 0;
    const FIXED_64: u64 = 1;
    const LENGTH_DELIMITED: u64 = 2;
    const GROUP_START: u64 = 3;
    const GROUP_END: u64 = 4;
    const FIXED_32: u64 = 5;
    let Some((bytes_per_field, deeper)) = nested_bytes.split_first() else { return 0 };
    let mut bytes: usize = 0;
    while let Ok(key) = prost::encoding::decode_varint(&mut message) {
        let length = match key & 7 {
            VARINT => match prost::encoding::decode_varint(&mut message) {
                Ok(_) => 0,
                Err(_) => break,
            },
            // The decoder skips an unknown group, and continues behind it.
            GROUP_START | GROUP_END => 0,
            FIXED_64 => 8,
            FIXED_32 => 4,
            LENGTH_DELIMITED => match prost::encoding::decode_varint(&mut message) {
                Ok(length) => usize::try_from(length).unwrap_or(usize::MAX),
                Err(_) => break,
            },
            _ => break,
        };
        let Some((field, rest)) = message.split_at_checked(length) else { break };
        message = rest;
        if key & 7 == LENGTH_DELIMITED {
            bytes = bytes.saturating_add(bytes_per_field + estimate_fields_bytes(field, deeper));
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::{Header, ProduceRequest, Record};

    fn counted(records: Vec<Record>) -> usize {
        estimate_fields_bytes(&ProduceRequest { records, ..ProduceRequest::default() }.encode_to_vec(), &NESTED_BYTES)
    }

    #[test]
    fn records_and_their_headers_count_with_the_memory_that_they_take() {
        assert!(size_of::<Record>() <= NESTED_BYTES[0] && size_of::<Header>() <= NESTED_BYTES[1]);
        assert_eq!(counted(vec![Record::default(); 1000]), 256_000);
        let headers = vec![Header::default(); 10];
        assert_eq!(counted(vec![Record { headers, ..Record::default() }; 1000]), 1000 * (256 + 640));
    }

    #[test]
    fn the_largest_usual_batches_are_far_from_the_limit() {
        let record = Record { value: vec![7; 60].into(), key: Some("key".into()), ..Record::default() };
        assert!(counted(vec![record; 4_096]) < FIELDS_BYTES_MAX / 2);
        assert!(counted(vec![Record::default(); ELEMENTS_MAX + 1]) > FIELDS_BYTES_MAX);
    }

    #[test]
    fn records_behind_an_unknown_group_count() {
        assert_eq!(estimate_fields_bytes(&[0x7b, 0x7c, 0x1a, 0, 0x1a, 0], &NESTED_BYTES), 512);
    }
}
