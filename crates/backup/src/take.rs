//! Takes a backup from a node that serves.

use crate::chunk::{NewChunk, decode_checkpoint};
use crate::error::Error;
use crate::manifest::{Finished, Manifest, Position};
use crate::target::Target;
use futures_util::StreamExt as _;
use seedlog_client::{BackupResponse, Client};
use seedlog_log::{CheckedBytes, Entry, take_frames};
use seedlog_runtime::clock;
use std::ops::Range;

/// The size at which a chunk is complete. The next backup reads the last chunk again, to go on from its state.
const CHUNK_BYTES: usize = 32 << 20;

/// A finished backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Taken {
    pub cluster_id: String,
    /// The backup has the records up to this offset.
    pub next_offset: u64,
    /// What this backup added.
    pub new_records: u64,
    pub new_bytes: u64,
    /// The records that the log gave up before any backup had them.
    pub missed: Option<Range<u64>>,
    /// Whether the backup has all records that were acknowledged before it began. Otherwise the server found no leader.
    pub is_confirmed: bool,
}

/// Copies to `target` what it does not have yet of the server's log. Calls `progress` with the number of entries that the
/// backup has, and will have.
///
/// # Errors
/// The target then has the last finished backup, and the next call goes on where this one stopped.
pub async fn take(target: &mut Target, client: &Client, progress: impl Fn(u64, u64)) -> Result<Taken, Error> {
    target.lock().await?;
    let manifest = Manifest::read(target).await?.unwrap_or_default();
    let after = match manifest.chunks.last() {
        Some(last) => last.read(target).await?.after,
        None => Default::default(),
    };
    let backup = manifest.end();
    // The first entry is the last one that the backup has. It shows that both belong to the same log.
    let mut answers = Box::pin(client.backup(backup.index.saturating_sub(1)).await?);
    let ended = || Error::Call(seedlog_client::Error::StreamEnded);
    let BackupResponse { cluster_id, end_index, confirmed, .. } = answers.next().await.ok_or_else(ended)??;
    check_cluster(&manifest, target, &cluster_id)?;
    if end_index < backup.index {
        return Err(if confirmed { Error::Diverged { backup } } else { Error::Behind { backup, end_index } });
    }

    let manifest = Manifest { cluster_id, ..manifest };
    let mut copy = Copy { target, manifest, chunk: NewChunk::new(after), new_records: 0, new_bytes: 0, missed: None };
    while let Some(answer) = answers.next().await {
        copy.add(answer?).await?;
        progress(copy.chunk.after.next_index(), end_index);
    }
    if copy.chunk.after.next_index() < end_index {
        return Err(ended());
    }
    copy.finish(confirmed).await?;
    let Copy { manifest, new_records, new_bytes, missed, .. } = copy;
    let next_offset = manifest.end().offset;
    Ok(Taken { cluster_id: manifest.cluster_id, next_offset, new_records, new_bytes, missed, is_confirmed: confirmed })
}

fn check_cluster(manifest: &Manifest, target: &Target, cluster_id: &str) -> Result<(), Error> {
    if cluster_id.chars().all(|digit| digit == '0') {
        return Err(Error::NoCluster);
    }
    if manifest.cluster_id.is_empty() || manifest.cluster_id == cluster_id {
        return Ok(());
    }
    let (found, cluster) = (manifest.cluster_id.clone(), cluster_id.to_owned());
    Err(Error::OtherCluster { target: target.to_string(), found, cluster })
}

/// A backup that is under way.
struct Copy<'a> {
    target: &'a mut Target,
    manifest: Manifest,
    chunk: NewChunk,
    new_records: u64,
    new_bytes: u64,
    missed: Option<Range<u64>>,
}

impl Copy<'_> {
    async fn add(&mut self, answer: BackupResponse) -> Result<(), Error> {
        let damaged = |what: &str| Error::Log { what: what.to_owned() };
        if !answer.checkpoint.is_empty() {
            let checkpoint = CheckedBytes::received(answer.checkpoint, Some(answer.checkpoint_crc));
            let checkpoint = checkpoint.ok_or_else(|| damaged("a checkpoint was damaged on the way"))?;
            let start = decode_checkpoint(&checkpoint).map_err(|what| Error::Log { what })?;
            if start.last != self.chunk.after.last {
                self.save().await?;
                let (end, start_offset) = (self.manifest.end(), start.state.next_offset);
                if start.next_index() <= end.index || start_offset < end.offset {
                    return Err(Error::Diverged { backup: end });
                }
                // What the log gave up before the first backup is not missed.
                if end != Position::default() && start_offset > end.offset {
                    self.missed = Some(self.missed.take().map_or(end.offset, |missed| missed.start)..start_offset);
                }
                self.chunk = NewChunk::new(start);
            }
        }
        for entry in take_frames(answer.frames).map_err(damaged)? {
            self.add_entry(entry)?;
        }
        if self.chunk.len() >= CHUNK_BYTES {
            self.save().await?;
            self.manifest.write(self.target).await?;
        }
        Ok(())
    }

    fn add_entry(&mut self, entry: Entry) -> Result<(), Error> {
        if self.chunk.after.last.is_some_and(|last| last.index == entry.id.index) {
            let is_same = self.chunk.after.last == Some(entry.id);
            return if is_same { Ok(()) } else { Err(Error::Diverged { backup: self.manifest.end() }) };
        }
        self.chunk.add(entry).map_err(|what| Error::Log { what })
    }

    /// Writes the chunk if it has anything new, and begins the next one.
    async fn save(&mut self) -> Result<(), Error> {
        if self.chunk.after.next_index() == self.manifest.end().index {
            return Ok(());
        }
        let next = NewChunk::new(self.chunk.after.clone());
        let (info, bytes) = std::mem::replace(&mut self.chunk, next).finish();
        self.target.write(&info.file, bytes).await?;
        self.new_records += info.after.offset - info.before.offset;
        self.new_bytes += info.bytes;
        self.manifest.chunks.push(info);
        Ok(())
    }

    /// A backup that may lack acknowledged records can be restored, but does not count as fresh.
    async fn finish(&mut self, is_confirmed: bool) -> Result<(), Error> {
        self.save().await?;
        let before_ms = self.manifest.finished.map_or(self.manifest.end().time_ms, |before| before.time_ms);
        let time_ms = if is_confirmed { clock::wall_ms() } else { before_ms };
        self.manifest.finished = Some(Finished { chunks: self.manifest.chunks.len(), time_ms });
        self.manifest.write(self.target).await
    }
}
