//! Encodes, decodes and checks chunks, the files that hold the entries of a backup.
//!
//! A chunk starts with the checkpoint before its first entry, so it can be replayed without the earlier chunks.
//!
//! ```text
//! | magic 8 bytes | length of the checkpoint u32 | checkpoint | frame | frame | .. |
//! ```
//! The file name consists of the index of the first entry and the CRC-32C of the whole file. An *addition* to a chunk is
//! named in the same way, and has only frames. It saves a small backup from storing the whole state again.

use crate::error::Error;
use crate::manifest::{CHUNK_SUFFIX, ChunkFile, ChunkInfo, LogPosition};
use crate::target::Target;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::future::join_all;
use seedlog_log::format::crc32c;
use seedlog_log::{CHECKPOINTS_PER_SEGMENT, put_frame, take_frames};
use seedlog_runtime::buggify::Threshold;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Entry, EntryId};
use seedlog_state::{FeatureLevel, Outcome};

const MAGIC: [u8; 8] = *b"SLCHUNK2";
/// The usual size of a chunk. The next backup reads the last chunk again, to continue from its state.
const CHUNK_BYTES: Threshold = Threshold::new(32 << 20, "small_writes", 4 << 10);
/// A chunk takes additions up to this many times the size of a checkpoint, because each backup reads all of them.
const CHECKPOINTS_PER_EXTENDED_CHUNK: Threshold<u64> = Threshold::new(2, "small_writes", 64);
const ADDITIONS_MAX: usize = 64;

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
    fn decode(mut bytes: Bytes) -> Result<Chunk, BadChunk> {
        let body = bytes.strip_prefix(&MAGIC).ok_or(BadChunk::Header)?;
        bytes.advance(bytes.len() - body.len());
        let length = bytes.try_get_u32_le().map_err(|_| BadChunk::Header)? as usize;
        let before = decode_checkpoint(bytes.get(..length).ok_or(BadChunk::Header)?)?;
        let mut chunk = Chunk { after: before.clone(), before, entries: Vec::new() };
        chunk.add_frames(bytes.slice(length..))?;
        Ok(chunk)
    }

    fn add_frames(&mut self, frames: Bytes) -> Result<(), BadChunk> {
        for entry in take_frames(frames).map_err(|error| BadChunk::Undecodable(error.to_string()))? {
            apply_next(&mut self.after, &entry)?;
            self.entries.push(entry);
        }
        Ok(())
    }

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
    level_before: FeatureLevel,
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
        ChunkBuilder {
            before: LogPosition::from(&before),
            level_before: before.state.level,
            after: before,
            bytes,
            checkpoint_bytes: checkpoint.len(),
        }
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
        (ChunkInfo { file, bytes: bytes.len() as u64, additions: Vec::new(), before: self.before, after }, bytes)
    }

    fn frames(&self) -> &[u8] {
        &self.bytes[MAGIC.len() + 4 + self.checkpoint_bytes..]
    }

    /// Whether the entries should become an addition to `last`, instead of a chunk of their own.
    pub fn fits_into(&self, last: &ChunkInfo) -> bool {
        let bytes_max = CHECKPOINTS_PER_EXTENDED_CHUNK.get() * self.checkpoint_bytes as u64;
        self.level_before >= FeatureLevel::V0_3
            && self.before == last.after
            && !self.frames().is_empty()
            && last.additions.len() < ADDITIONS_MAX
            && last.total_bytes() + self.frames().len() as u64 <= bytes_max
    }

    /// Returns the entries as an addition, and the content of its file.
    pub fn to_addition(&self) -> (ChunkFile, Bytes) {
        let frames = Bytes::copy_from_slice(self.frames());
        (ChunkFile { file: file_name(self.before.index, &frames), bytes: frames.len() as u64 }, frames)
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
        self.read_until(target, |_| false).await
    }

    /// Leaves out the additions after the first file at whose end the chunk `is_enough`, so they may be damaged.
    pub(crate) async fn read_until(&self, target: &Target, is_enough: impl Fn(&Chunk) -> bool) -> Result<Chunk, Error> {
        let contents = join_all(self.files().map(|(file, _)| target.read(file))).await;
        let mut chunk: Option<Chunk> = None;
        for ((file, size), bytes) in self.files().zip(contents) {
            if let Some(chunk) = chunk.take_if(|chunk| is_enough(chunk)) {
                return Ok(chunk);
            }
            let damaged = |damage: BadChunk| Error::Damaged { file: target.full_name(file), what: damage.to_string() };
            let bytes = bytes?.ok_or_else(|| Error::Missing { file: target.full_name(file) })?;
            let first_index = chunk.as_ref().map_or(self.before.index, |chunk| chunk.after.next_index());
            check_file(file, size, first_index, &bytes).map_err(damaged)?;
            match &mut chunk {
                Some(chunk) => chunk.add_frames(bytes).map_err(damaged)?,
                None => chunk = Some(Chunk::decode(bytes).map_err(damaged)?),
            }
        }

        let chunk = chunk.expect("a chunk has a first file");
        if LogPosition::from(&chunk.before) != self.before || LogPosition::from(&chunk.after) != self.after {
            return Err(Error::Damaged {
                file: target.full_name(&self.file),
                what: BadChunk::OtherEntries.to_string(),
            });
        }
        Ok(chunk)
    }
}

fn check_file(name: &str, expected: u64, first_index: u64, bytes: &[u8]) -> Result<(), BadChunk> {
    if bytes.len() as u64 != expected {
        return Err(BadChunk::Size { bytes: bytes.len() as u64, expected });
    }
    if file_name(first_index, bytes) == name { Ok(()) } else { Err(BadChunk::Checksum) }
}
