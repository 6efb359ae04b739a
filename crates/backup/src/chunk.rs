//! Encodes, decodes and checks chunks, the files that hold the entries of a backup.
//!
//! A chunk starts with the checkpoint before its first entry, so it can be replayed without the earlier chunks.
//!
//! ```text
//! | magic 8 bytes | length of the checkpoint u32 | checkpoint | frame | frame | .. |
//! ```
//! The file name consists of the index of the first entry and the CRC-32C of the whole file.

use crate::error::Error;
use crate::manifest::{CHUNK_SUFFIX, ChunkInfo, LogPosition};
use crate::target::Target;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use seedlog_log::format::crc32c;
use seedlog_log::{CHECKPOINTS_PER_SEGMENT, put_frame, take_frames};
use seedlog_runtime::buggify::Threshold;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Entry, EntryId};
use seedlog_state::{FeatureLevel, Outcome};

const MAGIC: [u8; 8] = *b"SLCHUNK2";
/// The usual size of a chunk. The next backup reads the last chunk again, to continue from its state.
const CHUNK_BYTES: Threshold = Threshold::new(32 << 20, "small_writes", 4 << 10);

/// Why a file, or the entries and the checkpoint from a node, do not form a chunk.
#[derive(Debug, thiserror::Error)]
pub enum BadChunk {
    #[error("it has {bytes} bytes instead of {expected}")]
    Size { bytes: u64, expected: u64 },
    #[error("it does not match the checksum in its name")]
    Checksum,
    #[error("it is not a backup chunk")]
    Header,
    /// The checkpoint or a frame does not decode.
    #[error("{0}")]
    Undecodable(String),
    #[error("entry {id} does not follow {previous}")]
    OutOfOrder { id: EntryId, previous: String },
    #[error("entry {id}: {why}")]
    Payload { id: EntryId, why: String },
    /// Later entries may be unreadable for this version.
    #[error(
        "the log has feature level {level}, and this version of seedlog supports only level {}",
        FeatureLevel::SUPPORTED
    )]
    TooNew { level: FeatureLevel },
    #[error("the manifest describes other entries")]
    OtherEntries,
}

/// Log entries, and the state before and after them.
pub struct Chunk {
    pub before: Checkpoint,
    pub entries: Vec<Entry>,
    pub after: Checkpoint,
}

impl Chunk {
    /// The entries, each with the outcome of applying it.
    pub fn outcomes(&self) -> impl Iterator<Item = (&Entry, Outcome)> {
        let mut checkpoint = self.before.clone();
        self.entries.iter().map(move |entry| (entry, checkpoint.apply(entry).expect("it was applied before")))
    }

    /// Appends an entry that the restore has created.
    pub fn push(&mut self, entry: Entry) {
        self.after.apply(&entry).expect("an encoded command decodes");
        self.entries.push(entry);
    }

    /// Removes the first entry after which `is_past` is true, and all later ones.
    pub fn end_before(&mut self, mut is_past: impl FnMut(&Checkpoint) -> bool) {
        let mut checkpoint = self.before.clone();
        let mut kept = 0;
        for entry in &self.entries {
            if checkpoint.apply(entry).is_err() || is_past(&checkpoint) {
                break;
            }
            kept += 1;
        }
        self.entries.truncate(kept);

        self.after = self.before.clone();
        for entry in &self.entries {
            self.after.apply(entry).expect("it was applied before");
        }
    }
}

/// Builds a chunk entry by entry, and tracks the state after the last one.
pub struct ChunkBuilder {
    before: LogPosition,
    pub after: Checkpoint,
    bytes: BytesMut,
    checkpoint_bytes: usize,
}

impl ChunkBuilder {
    pub fn new(before: Checkpoint) -> ChunkBuilder {
        let checkpoint = before.encode();
        let mut bytes = BytesMut::with_capacity(MAGIC.len() + 4 + checkpoint.len());
        bytes.put_slice(&MAGIC);
        bytes.put_u32_le(checkpoint.len() as u32);
        bytes.put_slice(&checkpoint);
        ChunkBuilder { before: LogPosition::from(&before), after: before, bytes, checkpoint_bytes: checkpoint.len() }
    }

    /// Whether the chunk should be written now. As with segments, a large checkpoint raises the size limit, so that
    /// checkpoints remain a small part of the backup.
    pub fn is_full(&self) -> bool {
        self.bytes.len() >= CHUNK_BYTES.get().max(CHECKPOINTS_PER_SEGMENT as usize * self.checkpoint_bytes)
    }

    /// # Errors
    /// The same as for [`apply_next`].
    pub fn add(&mut self, mut entry: Entry) -> Result<Outcome, BadChunk> {
        let outcome = apply_next(&mut self.after, &entry)?;
        // Store the append time that the state machine assigned. An entry that the node sent from memory still carries
        // the time that its leader proposed, which can be earlier.
        entry.time_ms = self.after.state.time_ms;
        put_frame(&mut self.bytes, &entry);
        Ok(outcome)
    }

    /// Returns the chunk's description for the manifest, and the content of its file.
    pub fn finish(self) -> (ChunkInfo, Bytes) {
        let bytes = self.bytes.freeze();
        let file = file_name(self.before.index, &bytes);
        let after = LogPosition::from(&self.after);
        (ChunkInfo { file, bytes: bytes.len() as u64, before: self.before, after }, bytes)
    }
}

fn file_name(first_index: u64, bytes: &[u8]) -> String {
    format!("{first_index:020}-{:08x}{CHUNK_SUFFIX}", crc32c(bytes))
}

/// Applies the next entry.
///
/// # Errors
/// If the entry does not follow the last one, does not decode, or belongs to a later version.
fn apply_next(checkpoint: &mut Checkpoint, entry: &Entry) -> Result<Outcome, BadChunk> {
    let id = entry.id;
    if id.index != checkpoint.next_index() || checkpoint.last.is_some_and(|last| last.term > id.term) {
        let previous =
            checkpoint.last.map_or_else(|| "the start of the log".to_owned(), |last| format!("entry {last}"));
        return Err(BadChunk::OutOfOrder { id, previous });
    }

    let outcome = checkpoint.apply(entry).map_err(|error| BadChunk::Payload { id, why: error.to_string() })?;
    check_level(checkpoint.state.level)?;
    Ok(outcome)
}

fn check_level(level: FeatureLevel) -> Result<(), BadChunk> {
    if level <= FeatureLevel::SUPPORTED { Ok(()) } else { Err(BadChunk::TooNew { level }) }
}

/// Decodes a checkpoint of any version.
///
/// # Errors
/// If it is not valid, or belongs to a later version.
pub fn decode_checkpoint(bytes: &[u8]) -> Result<Checkpoint, BadChunk> {
    check_level(Checkpoint::level(bytes).unwrap_or_default())?;
    Checkpoint::decode(bytes).map_err(|error| BadChunk::Undecodable(error.to_string()))
}

impl ChunkInfo {
    /// Reads the chunk and checks everything.
    ///
    /// # Errors
    /// If the file is missing, is damaged, or cannot be read. The error names the file.
    pub async fn read(&self, target: &Target) -> Result<Chunk, Error> {
        let file = target.full_name(&self.file);
        let bytes = target.read(&self.file).await?;
        let bytes = bytes.ok_or_else(|| Error::Missing { file: file.clone() })?;
        self.decode(bytes).map_err(|damage| Error::Damaged { file, what: damage.to_string() })
    }

    fn decode(&self, mut bytes: Bytes) -> Result<Chunk, BadChunk> {
        if bytes.len() as u64 != self.bytes {
            return Err(BadChunk::Size { bytes: bytes.len() as u64, expected: self.bytes });
        }
        if file_name(self.before.index, &bytes) != self.file {
            return Err(BadChunk::Checksum);
        }

        let body = bytes.strip_prefix(&MAGIC).ok_or(BadChunk::Header)?;
        bytes.advance(bytes.len() - body.len());
        let length = bytes.try_get_u32_le().map_err(|_| BadChunk::Header)? as usize;
        let before = decode_checkpoint(bytes.get(..length).ok_or(BadChunk::Header)?)?;
        let entries = take_frames(bytes.slice(length..)).map_err(|error| BadChunk::Undecodable(error.to_string()))?;

        let mut after = before.clone();
        for entry in &entries {
            apply_next(&mut after, entry)?;
        }
        if LogPosition::from(&before) != self.before || LogPosition::from(&after) != self.after {
            return Err(BadChunk::OtherEntries);
        }
        Ok(Chunk { before, entries, after })
    }
}
