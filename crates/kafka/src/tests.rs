//! Compares the codec with the crate `kafka-protocol`, which is generated from Kafka's own descriptions of the
//! messages.

use crate::api::with_apis;
use crate::error_code::CODES;
use crate::{Api, BadMessage, Batches, Decoder, ELEMENTS_MAX, Varint, Version, Wire, fuzzing, messages};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages as reference;
use kafka_protocol::protocol::{Decodable, Encodable, Message, Request};
use proptest::collection::vec;
use proptest::prelude::*;
use seedlog_records::Batch;
use std::fmt::Debug;

const CLASSIC: Version = Version::classic(4);
const FLEXIBLE: Version = Version { number: 12, is_flexible: true };

fn encoded(message: &impl Wire, version: Version) -> Vec<u8> {
    let mut out = Vec::new();
    message.encode_tagged(version, &mut out);
    out
}

/// A message whose numbers and lengths are `numbers`, and then 0. The decoder tells the size of each field.
fn sample<M: Wire>(version: Version, numbers: &[u8]) -> M {
    let mut bytes = Vec::new();
    let mut numbers = numbers.iter();
    loop {
        match M::decode_tagged(&mut Decoder::of_request(&bytes, version)) {
            Ok(message) => return message,
            Err(BadMessage::Short { missing }) => {
                bytes.resize(bytes.len() + missing - 1, 0);
                bytes.push(*numbers.next().unwrap_or(&0));
            }
            // In the flexible encoding 0 means null, and 1 means empty.
            Err(BadMessage::Length { .. }) => *bytes.last_mut().unwrap() = 1,
            Err(error) => panic!("{error}"),
        }
    }
}

fn compare<Ours, Theirs>(versions: impl Iterator<Item = Version>, numbers: &[u8])
where
    Ours: Wire + Debug + PartialEq,
    Theirs: Decodable + Encodable + Message,
{
    // Kafka 4 has dropped some old versions.
    for version in versions.filter(|version| version.number >= Theirs::VERSIONS.min) {
        let ours: Ours = sample(version, numbers);
        let mut bytes = Bytes::from(encoded(&ours, version));
        let mut back = Vec::new();
        let theirs =
            Theirs::decode(&mut bytes, version.number).unwrap_or_else(|error| panic!("{error}: {version:?} {ours:?}"));
        theirs.encode(&mut back, version.number).unwrap();
        assert_eq!(back, encoded(&ours, version), "{version:?} of {ours:?}");
        assert_eq!(Ours::decode_tagged(&mut Decoder::of_request(&back, version)), Ok(ours));
    }
}

proptest! {
    #[test]
    fn each_version_of_each_message_has_the_layout_of_the_reference(numbers in vec(0..4_u8, 90)) {
        macro_rules! check {
            ($($name:ident = $key:literal, $versions:expr, $flexible:expr, $request:ident, $response:ident;)*) => {$(
                assert_eq!(reference::$request::KEY, $key);
                let versions = ($versions).map(|number| Api::$name.version(number));
                compare::<messages::$request, reference::$request>(versions.clone(), &numbers);
                compare::<messages::$response, reference::$response>(versions, &numbers);
            )*};
        }
        with_apis!(check);
    }

    #[test]
    fn subscriptions_and_assignments_have_the_layout_of_the_reference(numbers in vec(0..3_u8, 60)) {
        let versions = || (0..=2).map(Version::classic);
        compare::<crate::consumer::Subscription, reference::ConsumerProtocolSubscription>(versions(), &numbers);
        compare::<crate::consumer::Assignment, reference::ConsumerProtocolAssignment>(versions(), &numbers);
    }

    #[test]
    fn hostile_bytes_cause_no_panic(head: [u8; 2], rest in vec(prop_oneof![6 => 0..1_u8, 2 => 1..3_u8, 1 => 0_u8..], 0..99)) {
        fuzzing::message(&[&head[..], &rest].concat());
    }
}

/// Prints an input for ci/fuzz to start from: `head`, and a message with one element in each list.
fn print_sample<M: Wire>(head: [u8; 2], version: Version) {
    let one = if version.is_flexible { 2 } else { 1 };
    let input = [&head[..], &encoded(&sample::<M>(version, &[one; 200]), version)].concat();
    println!("sample kafka {}", BASE64_STANDARD.encode(&input));
    fuzzing::message(&input);
}

#[test]
fn the_samples_hold() {
    macro_rules! print_all {
        ($($name:ident = $key:literal, $versions:expr, $flexible:expr, $request:ident, $response:ident;)*) => {$(
            let api_index = Api::ALL.iter().position(|api| *api == Api::$name).unwrap();
            for (version_index, number) in Api::$name.versions().enumerate() {
                let head = [api_index as u8, version_index as u8];
                print_sample::<messages::$request>(head, Api::$name.version(number));
                print_sample::<messages::$response>(head, Api::$name.version(number));
            }
        )*};
    }
    with_apis!(print_all);
    print_sample::<crate::consumer::Subscription>([0, 2], Version::classic(2));
    print_sample::<crate::consumer::Assignment>([0, 0], Version::classic(0));
}

#[test]
fn the_kept_inputs_still_pass() {
    let corpus = include_str!("../../fuzz/corpus/kafka.base64");
    for line in corpus.lines() {
        fuzzing::message(&BASE64_STANDARD.decode(line).unwrap());
    }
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
    let decode = |bytes: &[u8]| Vec::<Vec<i8>>::decode(&mut Decoder::of_request(bytes, CLASSIC));
    let too_many = |found| Err(BadMessage::Elements { found, max: ELEMENTS_MAX });
    assert_eq!(decode(&i32::MAX.to_be_bytes()), too_many(i32::MAX as usize));
    assert_eq!(decode(&encoded(&vec![vec![0_i8; ELEMENTS_MAX / 2]; 2], CLASSIC)), too_many(ELEMENTS_MAX + 2));
    assert_eq!(decode(&(-2_i32).to_be_bytes()), Err(BadMessage::Length { found: -2 }));
}

#[test]
fn a_varint_has_at_most_five_bytes_and_31_bits() {
    let decode = |bytes: &[u8]| Varint::decode(&mut Decoder::of_request(bytes, FLEXIBLE));
    assert_eq!(encoded(&Varint(300), FLEXIBLE), [0xac, 0x02]);
    for number in [0, 127, 128, 16_383, 16_384, i32::MAX as usize] {
        assert_eq!(decode(&encoded(&Varint(number), FLEXIBLE)), Ok(Varint(number)));
    }
    assert_eq!(decode(&[0x80, 0x80, 0x80, 0x80, 0x08]), Err(BadMessage::Varint));
    assert_eq!(decode(&[0x80, 0x80, 0x80, 0x80, 0x80, 0]), Err(BadMessage::Varint));
}

#[test]
fn tagged_fields_are_skipped_and_count_as_elements() {
    let decode = |bytes: &[u8]| Vec::<messages::Replicas>::decode(&mut Decoder::of_request(bytes, FLEXIBLE));
    let with_a_tag = [1, 1, 9, 2, b'a', b'b'];
    let with_a_broker = [2, 0, 0, 0, 7, 0];
    let decoded = decode(&[&[3][..], &with_a_tag, &with_a_broker].concat()).unwrap();
    assert_eq!(decoded[1].broker_ids, [7]);

    let many_tags = [vec![2, 1], encoded(&Varint(ELEMENTS_MAX), FLEXIBLE)].concat();
    assert_eq!(decode(&many_tags), Err(BadMessage::Elements { found: ELEMENTS_MAX + 1, max: ELEMENTS_MAX }));
}

#[test]
fn a_flexible_string_is_no_longer_than_a_classic_one() {
    let length = encoded(&Varint(32_769), FLEXIBLE);
    let decoded = String::decode(&mut Decoder::of_request(&length, FLEXIBLE));
    assert_eq!(decoded, Err(BadMessage::LongText { found: 32_768 }));
}

#[test]
fn fetched_batches_carry_their_offsets_and_no_leader_epoch() {
    let bytes = encoded(&Batches(vec![(7, Batch::from_iter(["a", "b"])), (9, Batch::from_iter(["c"]))]), CLASSIC);
    let sets = kafka_protocol::records::RecordBatchDecoder::decode_all(&mut Bytes::from(bytes[4..].to_vec())).unwrap();
    let places = sets.iter().flat_map(|set| &set.records).map(|it| (it.offset, it.partition_leader_epoch));
    assert_eq!(places.collect::<Vec<_>>(), [(7, -1), (8, -1), (9, -1)]);

    let cut = encoded(&Bytes::from(bytes[4..bytes.len() - 1].to_vec()), CLASSIC);
    let Batches(whole) = Batches::decode(&mut Decoder::of_response(&cut, CLASSIC)).unwrap();
    assert!(matches!(&whole[..], [(7, batch)] if batch.count() == 2));
}
