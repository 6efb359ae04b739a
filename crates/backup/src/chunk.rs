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
use seedlog_state::entry::Entry;
use seedlog_state::{FeatureLevel, Outcome};

const MAGIC: [u8; 8] = *b"SLCHUNK2";
/// The usual size of a chunk. The next backup reads the last chunk again, to continue from its state.
const CHUNK_BYTES: Threshold = Threshold::new(32 << 20, "small_writes", 4 << 10);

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
    pub fn add(&mut self, mut entry: Entry) -> Result<Outcome, String> {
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
fn apply_next(checkpoint: &mut Checkpoint, entry: &Entry) -> Result<Outcome, String> {
    let id = entry.id;
    if id.index != checkpoint.next_index() || checkpoint.last.is_some_and(|last| last.term > id.term) {
        let last = checkpoint.last.map_or_else(|| "the start of the log".to_owned(), |last| format!("entry {last}"));
        return Err(format!("entry {id} does not follow {last}"));
    }

    let outcome = checkpoint.apply(entry).map_err(|error| format!("entry {id}: {error}"))?;
    check_level(checkpoint.state.level)?;
    Ok(outcome)
}

/// # Errors
/// If `level` is newer than this version supports, so that later entries may be unreadable.
fn check_level(level: FeatureLevel) -> Result<(), String> {
    let supported = FeatureLevel::SUPPORTED;
    if level <= supported {
        return Ok(());
    }
    Err(format!("the log has feature level {level}, and this version of seedlog supports only level {supported}"))
}

/// Decodes a checkpoint of any version.
///
/// # Errors
/// If it is not valid, or belongs to a later version.
pub fn decode_checkpoint(bytes: &[u8]) -> Result<Checkpoint, String> {
    check_level(Checkpoint::level(bytes).unwrap_or_default())?;
    Checkpoint::decode(bytes).map_err(|error| error.to_string())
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
        self.decode(bytes).map_err(|what| Error::Damaged { file, what })
    }

    fn decode(&self, mut bytes: Bytes) -> Result<Chunk, String> {
        if bytes.len() as u64 != self.bytes {
            return Err(format!("it has {} bytes instead of {}", bytes.len(), self.bytes));
        }
        if file_name(self.before.index, &bytes) != self.file {
            return Err("it does not match the checksum in its name".to_owned());
        }

        let not_a_chunk = || "it is not a backup chunk".to_owned();
        let body = bytes.strip_prefix(&MAGIC).ok_or_else(not_a_chunk)?;
        bytes.advance(bytes.len() - body.len());
        let length = bytes.try_get_u32_le().map_err(|_| not_a_chunk())? as usize;
        let before = decode_checkpoint(bytes.get(..length).ok_or_else(not_a_chunk)?)?;
        let entries = take_frames(bytes.slice(length..))?;

        let mut after = before.clone();
        for entry in &entries {
            apply_next(&mut after, entry)?;
        }
        if LogPosition::from(&before) != self.before || LogPosition::from(&after) != self.after {
            return Err("the manifest describes other entries".to_owned());
        }
        Ok(Chunk { before, entries, after })
    }
}
