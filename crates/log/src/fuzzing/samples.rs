//! Valid seed inputs for the fuzzer. The documentation of each target describes the layout of its input.

use super::history::{History, HistoryStep};
use super::object::OBJECT;
use super::reopen::{OWNER, SALT};
use crate::segment::format::{BatchHeader, FrameHeader, StoreHeader, crc32c};
use seedlog_records::Batch;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Append, EntryId, EntryKind};
use seedlog_state::tier::{Link, ObjectHead, ObjectInfo, TrimPoints};
use seedlog_state::topics::Placement;

/// Pairs of fuzz target and input.
pub fn samples() -> Vec<(&'static str, Vec<u8>)> {
    let history = History::of_all_commands();
    let mut samples = Vec::new();
    samples.extend(history.steps.iter().map(|step| ("payloads", step.entry.payload.to_vec())));
    samples.extend(history.steps.iter().map(|step| ("checkpoint", checkpoint_and_entry(step))));
    samples.extend(headers().into_iter().map(|header| ("format", header)));
    samples.extend(scripts(&history.end).into_iter().map(|script| ("store", script)));
    samples.extend(changes().into_iter().map(|changes| ("damage", changes)));
    samples.extend(objects(&history.end).into_iter().map(|object| ("object", object)));
    samples
}

/// Inputs for [`super::object`].
fn objects(checkpoint: &Checkpoint) -> Vec<Vec<u8>> {
    let link = |last| Link { last, level: 0, timestamp_ms_max: 5 };
    let earlier = [3, 6, 10].map(|end_offset| link(ObjectInfo { end_offset, ..OBJECT }));
    let head = ObjectHead::following(&earlier, link(OBJECT), 0, 2).encode();
    let mark = TrimPoints::of(&checkpoint.state.topics).encode(0);
    let append = Append { partition: 0, conditions: Default::default(), gap: 1, batch: Batch::from_iter(["a", "b"]) };
    let payload = append.encode();
    let frames = [&[3, payload.len() as u8][..], &payload].concat().repeat(2);
    let input = |content: &[u8]| [&[content.len() as u8][..], content, &frames].concat();
    vec![input(&head[5..head.len() - 4]), input(&mark[2..mark.len() - 4])]
}

/// An input for [`super::checkpoint`].
fn checkpoint_and_entry(HistoryStep { before, entry }: &HistoryStep) -> Vec<u8> {
    let mut input = with_length_prefix(&[], &before.encode());
    input.extend([0, 0, entry.kind as u8 - 1]);
    input.extend(entry.time_ms.to_le_bytes());
    input.push(entry.payload.len().try_into().expect("the payloads are short"));
    input.extend_from_slice(&entry.payload);
    input
}

fn headers() -> Vec<Vec<u8>> {
    let position: u64 = 104;
    let payload = b"payload";
    let batch = BatchHeader { length: 72, number: 3, committed: Some(4), first_index: 5, count: 1 };
    let frame = FrameHeader {
        kind: EntryKind::Membership,
        payload_length: payload.len() as u32,
        id: EntryId { term: 2, index: 5 },
        placement: Placement::NONE,
        time_ms: 77,
        batch: 3,
        payload_crc: crc32c(payload),
    };
    let whole_frame = [&frame.encode(SALT, position)[..], payload, &[0]].concat();
    let store = StoreHeader { first_index: 5, salt: SALT, owner: OWNER }.encode();
    let of = |bytes: &[u8]| [&SALT.to_le_bytes()[..], &position.to_le_bytes(), &[9, 0, 70, 1], bytes].concat();
    vec![of(&store), of(&batch.encode(SALT, position)), of(&whole_frame)]
}

/// Inputs for [`super::store`].
fn scripts(checkpoint: &Checkpoint) -> Vec<Vec<u8>> {
    const BATCH: [u8; 7] = [3, 0, 200, 0, 0, 0, 2];
    let frame = |kind: u8, payload: &[u8]| [&[9, kind, 0, 0, 0], payload, &[0; 4]].concat();
    let records = frame(0, &[0, 2, 3, b'a', b'b', b'c', 1, b'd']);
    let produced = frame(0, &[1, 0, 1, 1, b'e']);
    let blank = frame(1, &[0]);
    let trim = frame(3, &[0, 1]);
    let fence = frame(3, &[1, 3]);
    let next_segment = [2, 0, 0];
    let one = [&BATCH[..], &blank, &records, &BATCH, &produced, &trim, &[1, 9]].concat();
    let two = [&one[..], &next_segment, &BATCH, &records, &fence, &next_segment, &BATCH, &records].concat();
    vec![
        [&[0][..], &one].concat(),
        [&[2][..], &two].concat(),
        [&[8][..], &two, &[0, 4, 0], b"torn"].concat(),
        [&with_length_prefix(&[1], &checkpoint.encode())[..], &two].concat(),
    ]
}

/// Inputs for [`super::damage`].
fn changes() -> Vec<Vec<u8>> {
    let change = |file: u8, what: u8, position: u8| [file, 0, what, position, 1];
    vec![
        vec![0],
        [&[2][..], &change(1, 3, 9)].concat(),
        [&[1][..], &change(0, 15, 9), &[9; 15]].concat(),
        [&[11][..], &change(5, 12, 0), &[0, 2]].concat(),
        [&[8][..], &change(3, 13, 0), &change(2, 11, 0)].concat(),
    ]
}

fn with_length_prefix(before: &[u8], bytes: &[u8]) -> Vec<u8> {
    [before, &(bytes.len() as u16).to_le_bytes(), bytes].concat()
}
