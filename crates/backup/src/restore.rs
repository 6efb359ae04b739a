//! Writes the log of a new node from a backup.

use crate::chunk::Chunk;
use crate::error::Error;
use crate::manifest::{ChunkInfo, Manifest, Position};
use crate::target::Target;
use rand::Rng as _;
use seedlog_log::{Checkpoint, Config, Entry, WriteError, Writer};
use seedlog_runtime::blocking;
use seedlog_runtime::disk::Disk;
use std::fmt;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

/// The writer syncs after so many entries, or about so many bytes.
const BATCH_ENTRIES_MAX: usize = 16 << 10;
const BATCH_BYTES: usize = 8 << 20;

/// Where the restored log ends. A batch is restored completely or not at all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// It ends with the record before this offset. Later commands, such as a trim, are left out.
    Offset(u64),
    /// It has only records that were appended before this time, in milliseconds since 1970.
    Time(u64),
}

impl Until {
    /// Whether the restored log may go on after `position`.
    fn is_after(self, position: Position) -> bool {
        match self {
            Until::Offset(offset) => position.offset < offset,
            Until::Time(_) => self.allows(position),
        }
    }

    /// Removes the entries after this end from the chunk. Returns the position after the first removed entry.
    fn cut(self, chunk: &mut Chunk) -> Position {
        let mut position = Position::from(&chunk.before);
        chunk.end_before(|fold| {
            let before = std::mem::replace(&mut position, fold.into());
            !self.is_after(before) || !self.allows(position)
        });
        position
    }

    fn allows(self, end: Position) -> bool {
        match self {
            Until::Offset(offset) => end.offset <= offset,
            Until::Time(time_ms) => end.time_ms < time_ms,
        }
    }
}

impl fmt::Display for Until {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Until::Offset(offset) => write!(f, "before offset {offset}"),
            Until::Time(time_ms) => write!(f, "before the time {time_ms} ms"),
        }
    }
}

/// A log that was written from a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restored {
    /// The cluster from which the backup was taken.
    pub cluster_id: String,
    /// The offsets of the records.
    pub records: Range<u64>,
    /// The append time of the last entry, in milliseconds since 1970.
    pub time_ms: u64,
}

/// The part of a backup that a restore will write.
pub struct Plan<'a> {
    target: &'a Target,
    /// The cluster from which the backup was taken.
    cluster_id: String,
    chunks: Vec<ChunkInfo>,
    until: Option<Until>,
}

/// Chooses the part of the last finished backup until `until`, or all of it.
///
/// # Errors
/// If there is no finished backup, if it lacks records just before `until` or has none before it, or if `until` is an
/// offset inside a batch.
pub async fn plan(target: &mut Target, until: Option<Until>) -> Result<Plan<'_>, Error> {
    let (Manifest { cluster_id, chunks, .. }, _) = Manifest::read_finished(target).await?;
    let chosen = choose(&chunks, until)?.to_vec();
    if let (Some(until), [first, ..], [.., last]) = (until, &chosen[..], &chosen[..]) {
        let mut chunk = last.read(target).await?;
        let (next, end) = (until.cut(&mut chunk), Position::from(&chunk.after));
        let later = chunks.iter().find(|later| later.before.index > last.before.index).filter(|_| end == last.after);
        let why = match (until, later) {
            (_, Some(later)) if until.is_after(end) && later.before.offset > end.offset => {
                Some(format!("it lacks the records {}..{}", end.offset, later.before.offset))
            }
            (Until::Offset(offset), _) if end.offset < offset => Some(format!(
                "the records {}..{} are one batch, which is restored whole or not at all",
                end.offset, next.offset
            )),
            _ => (end.trimmed.max(first.before.offset) == end.offset)
                .then(|| "that log would have no records".to_owned()),
        };
        if let Some(why) = why {
            return Err(Error::NotCovered { until: until.to_string(), why });
        }
    }
    Ok(Plan { target, cluster_id, chunks: chosen, until })
}

impl Plan<'_> {
    /// Writes the log to `dir`, an empty directory. Records keep their offsets, times and producers. No node can use the
    /// log before it belongs to a cluster.
    ///
    /// # Errors
    /// If a file is damaged, or cannot be read or written. `dir` then has a part of the log.
    pub async fn write(self, disk: &Arc<dyn Disk>, dir: &Path) -> Result<Restored, Error> {
        let (mut writer, mut end) = (None, Position::default());
        for info in &self.chunks {
            let mut chunk = info.read(self.target).await?;
            if let Some(until) = self.until.filter(|until| !until.is_after(info.after)) {
                until.cut(&mut chunk);
            }
            end = Position::from(&chunk.after);
            let (disk, dir) = (disk.clone(), dir.to_owned());
            let write = move || {
                let mut writer = writer.map_or_else(|| begin(disk, &dir, &chunk.before), Ok)?;
                append(&mut writer, &chunk.entries)?;
                Ok::<_, Error>(writer)
            };
            writer = Some(blocking(write).await?);
        }
        let start = self.chunks.first().map_or(0, |first| first.before.offset);
        let records = end.trimmed.max(start)..end.offset;
        Ok(Restored { cluster_id: self.cluster_id, records, time_ms: end.time_ms })
    }
}

/// The chunks with all records that the log has at `until`. Earlier chunks have only records that it had given up.
fn choose(chunks: &[ChunkInfo], until: Option<Until>) -> Result<&[ChunkInfo], Error> {
    let not_covered = |until: Until, why| Error::NotCovered { until: until.to_string(), why };
    let end = chunks.last().map_or(Position::default(), |last| last.after);
    if let Some(until @ Until::Offset(offset)) = until
        && offset > end.offset
    {
        return Err(not_covered(until, format!("it ends at offset {}", end.offset)));
    }
    let begins_in_time = |chunk: &ChunkInfo| until.is_none_or(|until| until.is_after(chunk.before));
    let Some(last) = chunks.iter().rposition(begins_in_time) else {
        let start = chunks.first().map_or(0, |first| first.before.offset);
        return until.map_or(Ok(&[]), |until| Err(not_covered(until, format!("it begins at offset {start}"))));
    };
    let mut first = last;
    while first > 0
        && chunks[first].before.offset > chunks[last].before.trimmed
        && chunks[first].before.index == chunks[first - 1].after.index
    {
        first -= 1;
    }
    Ok(&chunks[first..=last])
}

/// Creates a log that begins after `before`.
fn begin(disk: Arc<dyn Disk>, dir: &Path, before: &Checkpoint) -> Result<Writer, Error> {
    let salt = seedlog_runtime::rng("log salt").next_u64();
    let mut writer = seedlog_log::open(disk, dir, Config { salt, ..Config::default() })?.writer;
    if before.last.is_some() {
        writer.install(before)?.remove()?;
    }
    Ok(writer)
}

fn append(writer: &mut Writer, entries: &[Entry]) -> Result<(), WriteError> {
    let mut rest = entries;
    while !rest.is_empty() {
        let mut bytes = 0;
        let fitting = rest.iter().take(BATCH_ENTRIES_MAX).take_while(|entry| {
            let fits = bytes < BATCH_BYTES;
            bytes += entry.payload.len();
            fits
        });
        let (batch, later) = rest.split_at(fitting.count());
        writer.write(batch)?;
        writer.sync()?;
        rest = later;
    }
    Ok(())
}
