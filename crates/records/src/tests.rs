use crate::batch::{self, finalize, set_field};
use crate::fuzzing::{self, recode};
use crate::{Batch, Builder, Compression};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use proptest::prelude::*;

/// Batches from two Kafka clients, each with all codecs in their order. `samples/make.py` recorded them.
fn samples() -> Vec<Vec<u8>> {
    let lines = include_str!("../samples/batches.txt").lines();
    lines.map(|line| BASE64_STANDARD.decode(line.rsplit(' ').next().unwrap()).unwrap()).collect()
}

/// The records of each sample.
fn ours(codec: Compression) -> Batch {
    const TIME: i64 = 1_700_000_000_000;
    let mut builder = Builder::with_capacity(0);
    let headers = [("a", Some(&b"1"[..])), ("a", Some(b"")), ("é", None)];
    builder.push(TIME, Some(b"key"), Some(&b"value ".repeat(50)), headers.into_iter());
    builder.push(TIME + 900, None, Some(b""), [].into_iter());
    builder.push(TIME - 5, Some(b""), None, [].into_iter());
    builder.finish(codec)
}

#[test]
fn the_samples_hold_the_same_records_and_without_a_codec_the_same_bytes_as_ours() {
    assert_eq!(samples().len(), 10);
    for (sample, codec) in samples().into_iter().zip(Compression::ALL.repeat(2)) {
        // ci/fuzz starts from these lines.
        println!("sample records {}", BASE64_STANDARD.encode(&sample));
        let (stored, plain) = recode(Batch::parse(sample.into()).unwrap(), Compression::None).unwrap();
        assert_eq!((stored.compression(), &plain), (Ok(codec), &ours(Compression::None)));
        assert!(codec != Compression::None || stored == plain);
    }
}

#[test]
fn the_samples_hold_with_gaps() {
    for codec in Compression::ALL {
        let mut sample = ours(codec).filter(1 << 20, |record| record.offset_delta != 1).unwrap().bytes().to_vec();
        // The target then removes the last record.
        sample[0] = 0b100;
        println!("sample records {}", BASE64_STANDARD.encode(&sample));
        fuzzing::records(&sample);
    }
}

#[test]
fn a_filtered_batch_keeps_offsets_and_timestamps_and_ends_with_its_last_record() {
    let checked = |batch: &Batch| {
        let mut records = Vec::new();
        let visit = |record: &crate::Record<'_>| {
            records.push((record.offset_delta, record.timestamp_ms, record.value.map(<[u8]>::to_vec)));
            Ok::<_, crate::BadBatch>(())
        };
        assert_eq!(batch.clone().check_with_gaps(1 << 20, visit).as_ref(), Ok(batch));
        records
    };

    for codec in Compression::ALL {
        let whole = ours(codec);
        assert_eq!(whole.filter(1 << 20, |_| false), Ok(Batch::empty()));
        for kept in [&[0][..], &[1], &[2], &[0, 2], &[0, 1, 2]] {
            let filtered = whole.filter(1 << 20, |record| kept.contains(&record.offset_delta)).unwrap();
            let mut expected = checked(&whole);
            expected.retain(|(delta, ..)| kept.contains(delta));
            assert_eq!(checked(&filtered), expected);
            // Only the first record is worth compressing.
            assert_eq!(filtered.compression(), Ok(if kept[0] == 0 { codec } else { Compression::None }));
        }
    }
}

#[test]
fn the_kept_inputs_still_pass() {
    let corpus = include_str!("../../fuzz/corpus/records.base64");
    for line in corpus.lines() {
        fuzzing::records(&BASE64_STANDARD.decode(line).unwrap());
    }
}

/// Our batch with other bytes at these positions, and the right checksum.
fn changed(edits: &[(usize, u8)]) -> Vec<u8> {
    let mut bytes = ours(Compression::None).bytes().to_vec();
    for (at, byte) in edits {
        set_field(&mut bytes, *at, &[*byte]);
    }
    finalize(bytes).to_vec()
}

#[test]
fn each_error_names_the_value_and_what_was_expected() {
    let count = |count: u8| changed(&[(batch::COUNT + 3, count), (batch::LAST_OFFSET_DELTA + 3, count - 1)]);
    let mut crowded = Builder::with_capacity(0);
    crowded.push(0, None, None, std::iter::repeat_n(("", None), 5000));
    let mut flipped = changed(&[]);
    flipped[100] ^= 1;
    let mut cases = vec![
        (vec![0; 60], "60 bytes, but its header alone needs 61"),
        (flipped, "the checksum of the batch is 0x"),
        (changed(&[]).repeat(2), "the length of the batch is"),
        (changed(&[(batch::MAGIC, 1)]), "magic byte of the batch is 1, expected 2"),
        (count(2), "record count of the batch is 2, expected 3"),
        (count(4), "record count of the batch is 4, expected 3"),
        (Batch::from_iter([""; 0]).bytes().to_vec(), "is 0, expected at least 1"),
        (changed(&[(batch::ATTRIBUTES + 1, 0x30)]), "0x0030"),
        (changed(&[(batch::ATTRIBUTES + 1, 0x20)]), "0x0020"),
        (changed(&[(batch::ATTRIBUTES + 1, 5)]), "0x0005"),
        (changed(&[(63, 0x80)]), "invalid attribute byte"),
        (crowded.finish(Compression::Zstd).bytes().to_vec(), "5000 headers"),
        (changed(&[(65, 2)]), "record 1 of the batch has an invalid offset delta"),
        (changed(&[(batch::LAST_OFFSET_DELTA + 3, 9)]), "last offset delta of the batch is 9, expected 2"),
    ];
    let with =
        |codec, records: &[u8]| finalize([&ours(codec).bytes()[..crate::HEADER_BYTES], records].concat()).to_vec();
    cases.push((with(Compression::Snappy, b"\x82SNAPPY\0\0\0\0\x02\0\0\0\x02"), "unsupported header versions"));
    cases.push((with(Compression::Lz4, &[0x04, 0x22, 0x4d, 0x18, 0x40]), "linked blocks"));
    for codec in &Compression::ALL[1..] {
        let whole = ours(*codec).bytes().clone();
        cases.push((finalize(whole[..whole.len() - 4].to_vec()).to_vec(), "cannot decompress"));
        let bomb = recode(Batch::from_iter([vec![0; 1 << 20]]), *codec).unwrap().1;
        cases.push((bomb.bytes().to_vec(), "decompress to more than the limit of 1048576 bytes"));
        cases.push((finalize([ours(*codec).bytes(), &b"more"[..]].concat()).to_vec(), "cannot decompress"));
    }
    for (bytes, said) in cases {
        let error = Batch::parse(bytes.into()).and_then(|batch| recode(batch, Compression::None)).unwrap_err();
        assert!(error.to_string().contains(said), "{error}, not: {said}");
    }
}

#[test]
fn the_check_corrects_base_offset_leader_epoch_and_maximum_timestamp() {
    for at in [0, batch::LEADER_EPOCH, batch::MAX_TIMESTAMP] {
        let sent = Batch::parse(changed(&[(at, 0xff)]).into()).unwrap();
        assert_eq!(recode(sent, Compression::None).unwrap().0, ours(Compression::None));
    }
}

proptest! {
    #[test]
    fn a_sample_with_mistakes_is_refused_or_survives_each_codec(
        mut bytes in prop::sample::select(samples()),
        edits in prop::collection::vec(any::<(prop::sample::Index, u8)>(), 0..4),
    ) {
        for (at, byte) in edits {
            *at.get_mut(&mut bytes) = byte;
        }
        fuzzing::records(&bytes);
    }

    #[test]
    fn any_timestamps_come_back(times in prop::collection::vec(any::<i64>(), 3..9), first in 0..3_usize) {
        let mut builder = Builder::with_capacity(0);
        for time in &times {
            builder.push(*time, None, None, [].into_iter());
        }
        let records = builder.finish(Compression::None).records(0).unwrap();
        let read: Vec<i64> = records.iter_from(first as u32).map(|record| record.unwrap().timestamp_ms).collect();
        prop_assert_eq!(read, &times[first..]);
    }
}
