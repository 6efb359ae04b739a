//! Fuzz target: decodes the files of tiered storage.

use super::Input;
use crate::segment::format::{FRAME_HEADER_BYTES, FrameHeader, crc32c, padded};
use crate::{ObjectRecords, ReadRequest};
use bytes::Bytes;
use seedlog_state::entry::{EntryId, EntryKind};
use seedlog_state::tier::{Link, ObjectHead, ObjectInfo, TrimPoints};
use seedlog_state::topics::Placement;

const VERSION: u8 = 1;
const MARK_ID: u8 = 0;

/// The object whose head is expected.
pub(super) const OBJECT: ObjectInfo = ObjectInfo {
    first_offset: 10,
    end_offset: 20,
    random: [0; 8],
    frame_bytes: 0,
    uploaded_bytes: 0,
    last_index: 0,
    last_time_ms: 0,
};

/// Decodes the bytes as a head, a mark and frames: as they are, and with correct checksums. A read of the frames must
/// advance, and return only batches of the object, in order.
///
/// ```text
/// | length u8 | links or trim points | per frame: offsets u8, length u8, payload |
/// ```
pub fn object(bytes: &[u8]) {
    check_head(bytes);
    check_mark(bytes);
    check_frames(bytes.to_vec(), OBJECT.end_offset);

    let mut input = Input::new(bytes);
    let length = input.u8().into();
    let content = input.take(length);
    let with_crc = |covered: Vec<u8>| [&covered[..], &crc32c(&covered).to_le_bytes()].concat();
    check_head(&with_crc([&[VERSION][..], &(content.len() as u32).to_le_bytes(), content].concat()));
    check_mark(&with_crc([&[VERSION, MARK_ID][..], content].concat()));

    let mut frames = Vec::new();
    let mut offset = OBJECT.first_offset;
    while !input.is_empty() {
        let placement = Placement { partition: 0, first_offset: offset, count: input.u8().into() };
        let length = input.u8().into();
        let payload = input.take(length);
        let header = FrameHeader {
            kind: EntryKind::Records,
            payload_length: payload.len() as u32,
            id: EntryId { term: 1, index: offset },
            placement,
            time_ms: offset,
            batch: 0,
            payload_crc: crc32c(payload),
        };
        let end = frames.len() + FRAME_HEADER_BYTES + padded(payload.len());
        frames.extend([&header.encode(0, 0)[..], payload].concat());
        frames.resize(end, 0);
        offset = placement.next_offset();
    }
    check_frames(frames, offset);
}

fn check_head(bytes: &[u8]) {
    let Some((head, length)) = ObjectHead::decode(bytes, &OBJECT) else { return };
    assert_eq!(ObjectHead::decode(&bytes[..length - 1], &OBJECT), None);

    let next = ObjectInfo { first_offset: OBJECT.end_offset, end_offset: OBJECT.end_offset + 1, ..OBJECT };
    let successor = ObjectHead::following(&head.links, Link { last: next, level: 0, timestamp_ms_max: 0 }, 1, 2);
    let encoded = successor.encode();
    assert_eq!(ObjectHead::decode(&encoded, &next), Some((successor, encoded.len())));
}

fn check_mark(bytes: &[u8]) {
    if let Some(points) = TrimPoints::decode(bytes, MARK_ID.into()) {
        assert_eq!(TrimPoints::decode(&points.encode(1), 1), Some(points));
    }
}

fn check_frames(bytes: Vec<u8>, end_offset: u64) {
    let Some(records) = ObjectRecords::decode(Bytes::from(bytes), 0, &ObjectInfo { end_offset, ..OBJECT }) else {
        return;
    };
    let mut offset = OBJECT.first_offset;
    while offset < end_offset {
        let page = records.read(&ReadRequest {
            location: 0.into(),
            offsets: offset..end_offset,
            records_max: 2,
            bytes_max: 99,
        });
        assert!((offset + 1..=end_offset).contains(&page.next_offset));
        assert!(page.list.is_sorted_by(|one, next| one.first_offset < next.first_offset));
        assert!(page.list.iter().all(|stored| (offset..page.next_offset).contains(&stored.first_offset)));
        offset = page.next_offset;
    }
}
