//! Compares the codec with the crate `kafka-protocol`, which is generated from Kafka's own descriptions of the messages.

use crate::api::with_apis;
use crate::error_code::CODES;
use crate::{BadMessage, Batches, Decoder, ELEMENTS_MAX, Wire, fuzzing, messages};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages as reference;
use kafka_protocol::protocol::{Decodable, Encodable, Message, Request};
use proptest::collection::vec;
use proptest::prelude::*;
use seedlog_records::Batch;
use std::fmt::Debug;
use std::ops::RangeInclusive;

fn encoded(message: &impl Wire, version: i16) -> Vec<u8> {
    let mut out = Vec::new();
    message.encode(version, &mut out);
    out
}

/// A message whose numbers and lengths are `numbers`, and then 0. The decoder tells the size of each field.
fn sample<M: Wire>(version: i16, numbers: &[u8]) -> M {
    let (mut bytes, mut numbers) = (Vec::new(), numbers.iter());
    loop {
        match M::decode(&mut Decoder::of_request(&bytes, version)) {
            Ok(message) => return message,
            Err(BadMessage::Short { missing }) => {
                bytes.resize(bytes.len() + missing - 1, 0);
                bytes.push(*numbers.next().unwrap_or(&0));
            }
            Err(error) => panic!("{error}"),
        }
    }
}

fn compare<Ours, Theirs>(versions: RangeInclusive<i16>, numbers: &[u8])
where
    Ours: Wire + Debug + PartialEq,
    Theirs: Decodable + Encodable + Message,
{
    // Kafka 4 has dropped some old versions.
    for version in versions.filter(|version| *version >= Theirs::VERSIONS.min) {
        let ours: Ours = sample(version, numbers);
        let (mut bytes, mut back) = (Bytes::from(encoded(&ours, version)), Vec::new());
        let theirs = Theirs::decode(&mut bytes, version).unwrap_or_else(|error| panic!("{error}: {version} {ours:?}"));
        theirs.encode(&mut back, version).unwrap();
        assert_eq!(back, encoded(&ours, version), "version {version} of {ours:?}");
        assert_eq!(Ours::decode(&mut Decoder::of_request(&back, version)), Ok(ours));
    }
}

proptest! {
    #[test]
    fn each_version_of_each_message_has_the_layout_of_the_reference(numbers in vec(0..3_u8, 60)) {
        macro_rules! check {
            ($($name:ident = $key:literal, $versions:expr, $request:ident, $response:ident;)*) => {$(
                assert_eq!(reference::$request::KEY, $key);
                compare::<messages::$request, reference::$request>($versions, &numbers);
                compare::<messages::$response, reference::$response>($versions, &numbers);
            )*};
        }
        with_apis!(check);
    }

    #[test]
    fn subscriptions_and_assignments_have_the_layout_of_the_reference(numbers in vec(0..3_u8, 60)) {
        compare::<crate::consumer::Subscription, reference::ConsumerProtocolSubscription>(0..=2, &numbers);
        compare::<crate::consumer::Assignment, reference::ConsumerProtocolAssignment>(0..=2, &numbers);
    }

    #[test]
    fn hostile_bytes_cause_no_panic(head: [u8; 2], rest in vec(prop_oneof![6 => 0..1_u8, 2 => 1..3_u8, 1 => 0_u8..], 0..99)) {
        fuzzing::message(&[&head[..], &rest].concat());
    }
}

#[test]
fn the_kept_inputs_still_pass() {
    let corpus = include_str!("../../fuzz/corpus/kafka.base64");
    corpus.lines().for_each(|line| fuzzing::message(&BASE64_STANDARD.decode(line).unwrap()));
}

#[test]
fn error_codes_have_the_names_and_meanings_of_the_reference() {
    for (code, name, _) in &CODES[1..] {
        let theirs = ResponseError::try_from_code(code.0).unwrap();
        assert_eq!(format!("{theirs:?}").to_uppercase(), name.replace('_', ""));
        assert_eq!(theirs.is_retriable(), code.is_retriable(), "{name}");
    }
}

#[test]
fn a_count_is_checked_before_it_takes_memory() {
    let decode = |bytes: &[u8]| Vec::<Vec<i8>>::decode(&mut Decoder::of_request(bytes, 0));
    let too_many = |found| Err(BadMessage::Elements { found, max: ELEMENTS_MAX });
    assert_eq!(decode(&i32::MAX.to_be_bytes()), too_many(i32::MAX as usize));
    assert_eq!(decode(&encoded(&vec![vec![0_i8; ELEMENTS_MAX / 2]; 2], 0)), too_many(ELEMENTS_MAX + 2));
    assert_eq!(decode(&(-2_i32).to_be_bytes()), Err(BadMessage::Length { found: -2 }));
}

#[test]
fn fetched_batches_carry_their_offsets_and_no_leader_epoch() {
    let bytes = encoded(&Batches(vec![(7, Batch::from_iter(["a", "b"])), (9, Batch::from_iter(["c"]))]), 4);
    let sets = kafka_protocol::records::RecordBatchDecoder::decode_all(&mut Bytes::from(bytes[4..].to_vec())).unwrap();
    let places = sets.iter().flat_map(|set| &set.records).map(|it| (it.offset, it.partition_leader_epoch));
    assert_eq!(places.collect::<Vec<_>>(), [(7, -1), (8, -1), (9, -1)]);

    let cut = encoded(&Bytes::from(bytes[4..bytes.len() - 1].to_vec()), 4);
    let Batches(whole) = Batches::decode(&mut Decoder::of_response(&cut, 4)).unwrap();
    assert!(matches!(&whole[..], [(7, batch)] if batch.count() == 2));
}
