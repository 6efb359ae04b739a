//! Encodes and decodes entries for backups. They use the frame format of a `.store` file, with salt and position fixed
//! at 0, so that a frame is valid wherever it is stored.

use crate::segment::format::{Frame, FrameFault, FrameHeader, padded};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use seedlog_state::entry::Entry;
use seedlog_state::topics::Placement;

/// Adds the frame of `entry` to `out`.
pub fn put_frame(out: &mut BytesMut, entry: &Entry) {
    let header = FrameHeader {
        kind: entry.kind,
        payload_length: entry.payload.len() as u32,
        id: entry.id,
        time_ms: entry.time_ms,
        payload_crc: entry.payload.crc(),
        // The reader computes these from the entries before this one.
        placement: Placement::NONE,
        batch: 0,
    };
    out.put_slice(&header.encode(0, 0));
    out.put_slice(&entry.payload);
    out.put_bytes(0, padded(entry.payload.len()) - entry.payload.len());
}

/// The entries of `frames`. They share its memory.
///
/// # Errors
/// If a frame is not complete, or does not match its checksums.
pub fn take_frames(mut frames: Bytes) -> Result<Vec<Entry>, &'static str> {
    let mut entries = Vec::new();
    while !frames.is_empty() {
        let frame = Frame::decode(&frames, 0, 0).map_err(|fault| match fault {
            FrameFault::Short(_) => "it ends inside an entry",
            FrameFault::Header | FrameFault::Payload => "an entry does not match its checksum",
        })?;
        frames.advance(frame.header.frame_length());
        entries.push(frame.into_entry());
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_state::entry::{EntryId, EntryKind};

    #[test]
    fn entries_come_back_as_they_were_and_a_cut_or_changed_frame_is_refused() {
        let entry = |index, payload: &'static [u8]| Entry {
            id: EntryId { term: 2, index },
            kind: EntryKind::Records,
            time_ms: 9,
            payload: Bytes::from_static(payload).into(),
        };
        let entries = vec![entry(5, b""), entry(6, b"payload"), entry(7, b"12345678")];
        let mut frames = BytesMut::new();
        for entry in &entries {
            put_frame(&mut frames, entry);
        }
        let frames = frames.freeze();
        assert_eq!(take_frames(frames.clone()), Ok(entries));
        assert_eq!(take_frames(frames.slice(..frames.len() - 1)), Err("it ends inside an entry"));
        let mut changed = frames.to_vec();
        changed[64 + 64 + 2] ^= 1;
        assert_eq!(take_frames(changed.into()), Err("an entry does not match its checksum"));
    }
}
