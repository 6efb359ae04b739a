//! Checks the entries that relocation and compaction build. The model predicts their records, and leaves it to the
//! product where an entry ends and how well a batch compresses.

use crate::model::reference::compaction::{ExpectedPass, PassKind};
use crate::model::reference::partition::{Frame, Partition, covered_offsets, total_bytes};
use bytes::{Buf, Bytes};
use seedlog_log::{CompactionEntry, CompactionPass, StoredBatch, format};
use seedlog_records::Compression;
use seedlog_state::cleaner::Relocation;
use seedlog_state::entry::Append;

fn decode_frames(mut body: Bytes) -> Vec<Frame> {
    let mut frames = Vec::new();
    while !body.is_empty() {
        let format::Frame { header, payload } = format::Frame::decode(&body, 0, 0).unwrap();
        let batch = Append::decode(&payload).unwrap().batch;
        let start = header.placement.first_offset;
        let first_offset = start + u64::from(header.placement.count - batch.span());
        let id = header.id;
        let stored =
            StoredBatch { first_offset, term: id.term, index: id.index, append_time_ms: header.time_ms, batch };
        frames.push(Frame::new(start, header.frame_length() as u64, stored));
        body.advance(header.frame_length());
    }
    frames
}

/// Checks that the command describes its frames.
pub fn check_relocation(relocation: &Relocation, frames: &[Frame], partition: &Partition) {
    assert_eq!(relocation.from..relocation.to, covered_offsets(frames), "relocated offsets");
    assert_eq!(relocation.bytes, total_bytes(frames), "relocated bytes");
    assert_eq!(relocation.bytes_before, partition.byte_position(relocation.from), "byte position");
    assert_eq!(relocation.revision, partition.state.compaction.revision, "revision");
    assert_eq!(Some(relocation.timestamp_ms_max), frames.iter().map(Frame::timestamp_ms_max).max(), "timestamp");

    let mut rows = Vec::new();
    let mut position = 0;
    let mut next_row_position = 0;
    for frame in frames {
        if position >= next_row_position {
            rows.push((frame.offsets.start, position));
            next_row_position = position + (32 << 10);
        }
        position += frame.bytes;
    }
    assert_eq!(relocation.rows, rows, "index of a relocation");
}

fn check_headers_are_preserved(frame: &Frame, before: &Partition) {
    let new = &frame.stored;
    let old = &before.frames_in(frame.offsets.clone()).last().unwrap().stored;
    assert_eq!([new.term, new.index, new.append_time_ms], [old.term, old.index, old.append_time_ms], "origin");
    if new.batch.count() == old.batch.count() {
        assert_eq!(new, old);
    } else if new.batch.count() > 0 {
        assert_eq!(new.first_offset, old.first_offset, "base offset");
        assert_eq!(new.batch.producer(), old.batch.producer());
        assert!([old.batch.compression().unwrap(), Compression::None].contains(&new.batch.compression().unwrap()));
    }
}

/// Returns the frames of the entry that `pass` has just built from the partition `before`.
pub fn checked_compacted_frames(
    entry: &CompactionEntry,
    pass: &CompactionPass,
    expected: &ExpectedPass,
    before: &Partition,
) -> Vec<Frame> {
    let Relocation { from, to, .. } = entry.relocation;
    let frames = decode_frames(entry.body.clone());
    check_relocation(&entry.relocation, &frames, before);
    assert!(frames.is_sorted_by(|a, b| a.offsets.end == b.offsets.start), "frames leave a gap");
    for frame in &frames {
        check_headers_are_preserved(frame, before);
    }
    let batches = frames.iter().filter(|it| !it.records.is_empty()).count();
    assert!(batches <= 1 || entry.body.len() <= expected.plan.entry_bytes_max, "the entry is too large");

    // Records that a trim has deleted since the start of the pass may or may not have counted.
    let first_offset = before.state.first_offset;
    let is_untrimmed = first_offset == expected.partition_at_start.state.first_offset;
    let is_whole = expected.kind == PassKind::Whole;
    if is_whole && is_untrimmed {
        assert_eq!(pass.end(), expected.map_end(), "end of the pass");
    }
    let rules = expected.rules(if is_whole { pass.end() } else { expected.map_end() });

    // This includes the parts that the pass has skipped as unchanged.
    let passed = expected.start.max(first_offset)..to;
    let mut after = before.clone();
    after.replace_frames(&frames, 0);
    let records = after.frames_in(passed.clone()).iter().flat_map(|it| it.records.iter());
    let found: Vec<_> = records.filter(|it| it.offset >= passed.start).collect();
    let kept: Vec<_> = before.unaborted_records(passed).filter(|it| rules.keeps(it)).collect();
    assert_eq!(found, kept, "records after the compaction");
    assert_eq!(after.table(), before.table(), "values of the keys");

    let summary = entry.relocation.compacted.unwrap();
    let replaced_bytes = total_bytes(before.frames_in(from..to));
    assert_eq!(summary.removed_bytes, replaced_bytes.cast_signed() - entry.body.len() as i64, "removed bytes");
    let is_last = to >= pass.end();
    assert_eq!(pass.is_complete(), is_last, "completion of the pass");
    let drops_ranges = is_last && expected.kind != PassKind::Partial;
    assert_eq!(summary.aborted_end, if drops_ranges { pass.end() } else { 0 }, "end of the removed transactions");
    assert_eq!(summary.pass_end.map(|it| it.clean_end), (is_last && is_whole).then(|| pass.end()), "clean end");

    let last_expired = before.unaborted_records(from.max(first_offset)..to).filter(|it| rules.is_expired(it)).last();
    if is_untrimmed || last_expired.is_some() {
        assert_eq!(summary.tombstones_end, last_expired.map_or(0, |it| it.offset + 1), "end of expired tombstones");
    }
    if let Some(pass_end) = summary.pass_end {
        assert_eq!(pass_end.has_expired_tombstones, expected.plan.expired_end > 0, "expired tombstones");
        let has_kept_tombstones = kept.iter().any(|it| rules.can_expire(it));
        if is_untrimmed || has_kept_tombstones {
            assert_eq!(pass_end.has_kept_tombstones, has_kept_tombstones, "kept tombstones");
        }
    }
    frames
}
