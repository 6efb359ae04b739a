//! Fuzz target: decodes headers and frames.

use super::Input;
use crate::segment::format::{
    BATCH_HEADER_BYTES, BatchHeader, FRAME_HEADER_BYTES, Frame, FrameFault, FrameHeader, STORE_HEADER_BYTES,
    StoreHeader, crc32c, header_crc, padded,
};
use crate::{Identity, put_frame, take_frames};
use bytes::{Bytes, BytesMut};
use seedlog_state::entry::{Entry, EntryId, EntryKind};

/// Decodes the bytes as headers and frames: as they are, with corrected magics and checksums, and as the payload of a
/// frame. Whatever decodes must encode to the same bytes, and a truncation or a flipped bit must be noticed.
///
/// ```text
/// | salt u64 | position u64 | cut u16 | bit u16 | the bytes |
/// ```
pub fn format(input: &[u8]) {
    let mut input = Input::new(input);
    let salt = input.u64();
    let position = input.u64();
    let cut = input.u16().into();
    let bit = input.u16().into();
    let bytes = input.rest();
    check_decoders(bytes, salt, position);

    let (store, batch, frame) = with_valid_checksums(bytes, salt, position);
    check_decoders(&store, salt, position);
    check_decoders(&batch, salt, position);
    check_decoders(&frame, salt, position);
    assert!(StoreHeader::decode(&store).is_some());
    if let Some(header) = BatchHeader::decode(&batch, salt, position) {
        // Each byte of the header has a meaning.
        assert_eq!(header.encode(salt, position), batch[..]);
    }
    if let Some(header) = FrameHeader::decode(&frame, salt, position) {
        let again = header.encode(salt, position);
        assert_eq!((again[..2].to_vec(), &again[4..60]), (frame[..2].to_vec(), &frame[4..60]));
        check_whole_frame(header, bytes.get(FRAME_HEADER_BYTES..).unwrap_or_default(), salt, position, cut, bit);
    }
}

fn check_decoders(bytes: &[u8], salt: u64, position: u64) {
    if let Some(header) = StoreHeader::decode(bytes) {
        assert_eq!(StoreHeader::decode(&header.encode()), Some(header));
        // The bytes after the owner have no meaning yet.
        assert_eq!(header.encode()[..48], bytes[..48]);
    }
    if let Some(header) = BatchHeader::decode(bytes, salt, position) {
        assert_eq!(header.encode(salt, position), bytes[..BATCH_HEADER_BYTES]);
    }
    if let Some(header) = FrameHeader::decode(bytes, salt, position) {
        assert_eq!(FrameHeader::decode(&header.encode(salt, position), salt, position), Some(header));
    }
    match Frame::decode(&Bytes::copy_from_slice(bytes), salt, position) {
        Ok(frame) => {
            assert_eq!(FrameHeader::decode(bytes, salt, position), Some(frame.header));
            assert_eq!(frame.payload.len(), frame.header.payload_length as usize);
            assert!(frame.header.frame_length() <= bytes.len());
        }
        Err(FrameFault::Short(needed)) => assert!(needed > bytes.len()),
        Err(FrameFault::Header) => assert_eq!(FrameHeader::decode(bytes, salt, position), None),
        Err(FrameFault::Payload) => assert!(FrameHeader::decode(bytes, salt, position).is_some()),
    }
}

fn check_whole_frame(header: FrameHeader, payload: &[u8], salt: u64, position: u64, cut: usize, bit: usize) {
    let header = FrameHeader { payload_length: payload.len() as u32, payload_crc: crc32c(payload), ..header };
    let mut bytes = header.encode(salt, position).to_vec();
    bytes.extend_from_slice(payload);
    bytes.resize(padded(bytes.len()), 0);
    let read = |bytes: &[u8], position| Frame::decode(&Bytes::copy_from_slice(bytes), salt, position);
    let frame = read(&bytes, position).expect("it was written just now");
    assert_eq!((frame.header, &frame.payload[..]), (header, payload));
    assert_eq!(frame.clone().into_entry().payload.into_bytes(), frame.payload);
    check_backup_frames(frame.into_entry(), cut);

    let cut = cut % bytes.len();
    assert!(matches!(read(&bytes[..cut], position), Err(FrameFault::Short(needed)) if needed > cut));
    assert_eq!(read(&bytes, position ^ 8), Err(FrameFault::Header));
    let bit = bit % (bytes.len() * 8);
    bytes[bit / 8] ^= 1 << (bit % 8);
    // No checksum covers the padding. It is not used.
    let unused = bit / 8 >= FRAME_HEADER_BYTES + payload.len();
    assert_eq!(read(&bytes, position).is_ok(), unused, "bit {bit}");
}

/// The frames of a backup chunk decode only if the last one is complete.
fn check_backup_frames(entry: Entry, cut: usize) {
    let mut frames = BytesMut::new();
    put_frame(&mut frames, &entry);
    let frame_bytes = frames.len();
    put_frame(&mut frames, &entry);
    let frames = frames.freeze();

    let cut = cut % frames.len();
    assert_eq!(take_frames(frames.slice(..cut)).is_ok(), cut.is_multiple_of(frame_bytes));
    assert_eq!(take_frames(frames), Ok(vec![entry; 2]));
}

/// The bytes as each of the three headers, with correct magic and checksum.
fn with_valid_checksums(bytes: &[u8], salt: u64, position: u64) -> (Vec<u8>, Vec<u8>, Vec<u8>) {
    let padded_to = |length: usize| {
        let mut header = bytes[..length.min(bytes.len())].to_vec();
        header.resize(length, 0);
        header
    };
    let mut store = padded_to(STORE_HEADER_BYTES as usize);
    store[..8].copy_from_slice(&StoreHeader { first_index: 0, salt, owner: Identity::default() }.encode()[..8]);
    store[48..52].copy_from_slice(&crate::identity::RAFT_GROUP.to_le_bytes());
    let crc = crc32c(&store[..60]);
    store[60..].copy_from_slice(&crc.to_le_bytes());

    let mut batch = padded_to(BATCH_HEADER_BYTES);
    let any = BatchHeader { length: 0, number: 0, committed: None, first_index: 0, count: 0 };
    batch[..4].copy_from_slice(&any.encode(salt, position)[..4]);
    let crc = header_crc(&batch[..36], salt, position);
    batch[36..].copy_from_slice(&crc.to_le_bytes());

    let mut frame = padded_to(FRAME_HEADER_BYTES);
    frame[0] = BLANK.encode(salt, position)[0];
    let crc = header_crc(&frame[..60], salt, position);
    frame[60..].copy_from_slice(&crc.to_le_bytes());
    (store, batch, frame)
}

const BLANK: FrameHeader = FrameHeader {
    kind: EntryKind::Blank,
    payload_length: 0,
    id: EntryId { term: 0, index: 0 },
    placement: seedlog_state::topics::Placement::NONE,
    time_ms: 0,
    batch: 0,
    payload_crc: 0,
};
