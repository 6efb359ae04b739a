//! Takes an incremental backup from a running node.
//!
//! The node streams its committed entries, starting with the last one that the backup already has. If it has purged
//! that entry, it first sends the checkpoint at which its log begins, which can leave a gap (see `gaps.rs`).

use crate::chunk::{ChunkBuilder, decode_checkpoint};
use crate::error::Error;
use crate::gaps::GapTracker;
use crate::manifest::{FinishedBackup, Manifest};
use crate::offsets::PartitionRange;
use crate::target::Target;
use futures_util::StreamExt as _;
use seedlog_client::{BackupResponse, Client};
use seedlog_log::{RAFT_GROUP, take_frames};
use seedlog_runtime::clock;
use seedlog_state::checkpoint::{Checkpoint, ReceivedPieces};
use seedlog_state::entry::{CheckedBytes, Entry};
use seedlog_state::topics::TopicInfo;

/// The result of a successful call of [`take`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupSummary {
    pub cluster_id: String,
    /// The topics as they are at the end of the backup.
    pub topics: Vec<TopicInfo>,
    /// What this backup added.
    pub new_records: u64,
    pub new_bytes: u64,
    /// The number of records that were deleted before any backup had them.
    pub missed_records: u64,
    /// The offsets of these records. Topics that were deleted meanwhile can be absent here.
    pub missed: Vec<PartitionRange>,
    /// Whether the backup has all records that were acknowledged before it began. Otherwise the node found no leader.
    pub is_confirmed: bool,
    /// Whether the target had no finished backup before.
    pub is_first: bool,
}

/// Copies the node's new entries to `target`. Calls `progress` with the index that the backup has reached and the index
/// at which it will end.
///
/// # Errors
/// The target then has the last finished backup, and the next call continues where this one stopped.
pub async fn take(target: &mut Target, client: &Client, progress: impl Fn(u64, u64)) -> Result<BackupSummary, Error> {
    target.lock().await?;
    let found = Manifest::read_checked(target).await?;
    let is_new_target = found.is_none();
    let manifest = found.unwrap_or_default();
    let is_first = manifest.finished.is_none();

    let mut last_entry = None;
    let mut after = Checkpoint::default();
    if let Some(last) = manifest.chunks.last() {
        let mut chunk = last.read(target).await?;
        last_entry = chunk.entries.pop();
        after = chunk.after;
    }

    let previous_end = manifest.end();
    let began_ms = clock::wall_ms();
    // Request the backup's last entry again, to verify that the node's log continues the same history.
    let mut responses = Box::pin(client.backup(previous_end.index.saturating_sub(1)).await?);
    let ended = || Error::Call(seedlog_client::Error::StreamEnded);
    let Some(header) = responses.next().await else { return Err(ended()) };
    let BackupResponse { cluster_id, mut end_index, mut confirmed, .. } = header?;
    check_cluster(&manifest, target, &cluster_id)?;
    if end_index < previous_end.index {
        let backup_end = previous_end.index;
        return Err(if confirmed { Error::Diverged { backup_end } } else { Error::Behind { backup_end, end_index } });
    }

    let manifest = Manifest { cluster_id, raft_group: RAFT_GROUP, ..manifest };
    if is_new_target {
        // Write the manifest before the first chunk, so that chunks without a manifest always mean that it was lost.
        manifest.write(target).await?;
    }
    let gaps = unreported_gaps(target, &manifest).await?;
    let mut writer = BackupWriter {
        target,
        manifest,
        last_entry,
        chunk: ChunkBuilder::new(after),
        new_records: 0,
        new_bytes: 0,
        gaps,
        pieces: ReceivedPieces::default(),
    };

    while let Some(response) = responses.next().await {
        let response = response?;
        if !response.checkpoint.is_empty() {
            end_index = response.end_index;
            confirmed = confirmed && response.confirmed;
        }
        writer.add(response).await?;
        progress(writer.chunk.after.next_index(), end_index);
    }
    if writer.chunk.after.next_index() < end_index {
        return Err(ended());
    }

    writer.finish(confirmed.then_some(began_ms)).await?;
    let BackupWriter { manifest, chunk, new_records, new_bytes, gaps, .. } = writer;
    let (missed_records, missed) = gaps.missed();
    let topics = chunk.after.state.topics.infos();
    Ok(BackupSummary {
        cluster_id: manifest.cluster_id,
        topics,
        new_records: new_records + gaps.filled_records,
        new_bytes,
        missed_records,
        missed,
        is_confirmed: confirmed,
        is_first,
    })
}

/// Finds the gaps that an interrupted backup left, so that this run can report them.
pub(crate) async fn unreported_gaps(target: &Target, manifest: &Manifest) -> Result<GapTracker, Error> {
    let last_finished = manifest.finished.map_or(0, |finished| finished.chunks.saturating_sub(1));
    let chunks = &manifest.chunks[last_finished..];
    let before_first_gap = chunks.windows(2).position(|pair| pair[0].after.index != pair[1].before.index);
    let Some(before_first_gap) = before_first_gap else { return Ok(GapTracker::default()) };

    let mut gaps = GapTracker::default();
    let mut gap_start = None;
    for info in &chunks[before_first_gap..] {
        let chunk = info.read(target).await?;
        if let Some(gap_start) = gap_start.filter(|gap_start| *gap_start != chunk.before) {
            gaps.add(&gap_start, &chunk.before);
        }
        for (_, outcome) in chunk.outcomes() {
            gaps.fill(&outcome);
        }
        gap_start = Some(chunk.after);
    }

    // These records are not new in this run.
    gaps.filled_records = 0;
    Ok(gaps)
}

fn check_cluster(manifest: &Manifest, target: &Target, cluster_id: &str) -> Result<(), Error> {
    if cluster_id.chars().all(|digit| digit == '0') {
        return Err(Error::NoCluster);
    }
    if manifest.cluster_id.is_empty() || manifest.cluster_id == cluster_id {
        return Ok(());
    }
    let found = manifest.cluster_id.clone();
    let cluster = cluster_id.to_owned();
    Err(Error::OtherCluster { target: target.to_string(), found, cluster })
}

/// Collects the node's responses into chunks, and writes them to the target.
struct BackupWriter<'a> {
    target: &'a mut Target,
    manifest: Manifest,
    /// The last entry of the previous backup, unless that backup ends with a checkpoint. Comparing only its id is not
    /// enough, because a node whose data directory was rolled back reuses terms and indexes.
    last_entry: Option<Entry>,
    chunk: ChunkBuilder,
    new_records: u64,
    new_bytes: u64,
    gaps: GapTracker,
    pieces: ReceivedPieces,
}

impl BackupWriter<'_> {
    async fn add(&mut self, response: BackupResponse) -> Result<(), Error> {
        let damaged = |what: &str| Error::Log { what: what.to_owned() };
        if !response.checkpoint.is_empty() {
            let piece = CheckedBytes::received(response.checkpoint, response.checkpoint_crc);
            let piece = piece.ok_or_else(|| damaged("a checkpoint was damaged in transit"))?;
            let Some(checkpoint) = self.pieces.add(&piece).map_err(|bad| damaged(&bad.to_string()))? else {
                return Ok(());
            };
            let start = decode_checkpoint(&checkpoint).map_err(|what| Error::Log { what })?;
            self.continue_from(start).await?;
        }

        for entry in take_frames(response.frames).map_err(damaged)? {
            self.add_entry(entry)?;
        }

        if self.chunk.is_full() {
            self.flush_chunk().await?;
            self.manifest.write(self.target).await?;
        }
        Ok(())
    }

    /// The node's log begins at `start`. If the backup ends earlier, records the gap and begins a new chunk.
    async fn continue_from(&mut self, start: Checkpoint) -> Result<(), Error> {
        self.last_entry = None;
        if start == self.chunk.after {
            return Ok(());
        }
        self.flush_chunk().await?;

        let end = self.manifest.end();
        let is_later = start.next_index() > end.index
            && start.state.appended_records >= end.records
            && start.state.time_ms >= end.time_ms;
        if !is_later {
            return Err(Error::Diverged { backup_end: end.index });
        }

        self.gaps.add(&self.chunk.after, &start);
        self.chunk = ChunkBuilder::new(start);
        Ok(())
    }

    fn add_entry(&mut self, entry: Entry) -> Result<(), Error> {
        if self.chunk.after.last.is_some_and(|last| last.index == entry.id.index) {
            let is_same = match self.last_entry.take() {
                Some(last) => last == entry,
                None => self.chunk.after.last == Some(entry.id) && entry.time_ms == self.chunk.after.state.time_ms,
            };
            return if is_same { Ok(()) } else { Err(Error::Diverged { backup_end: self.manifest.end().index }) };
        }

        let outcome = self.chunk.add(entry).map_err(|what| Error::Log { what })?;
        self.gaps.fill(&outcome);
        Ok(())
    }

    /// Writes the chunk if it has anything new, and begins the next one.
    async fn flush_chunk(&mut self) -> Result<(), Error> {
        if self.chunk.after.next_index() == self.manifest.end().index {
            return Ok(());
        }

        let next = ChunkBuilder::new(self.chunk.after.clone());
        let (info, bytes) = std::mem::replace(&mut self.chunk, next).finish();
        self.target.write(&info.file, bytes).await?;

        self.new_records += info.after.records - info.before.records;
        self.new_bytes += info.bytes;
        self.manifest.chunks.push(info);
        Ok(())
    }

    /// Writes the last chunk, and marks the backup as finished. It includes all records acknowledged before
    /// `confirmed_ms`. If that is `None`, the backup can be restored, but its recorded time does not advance.
    async fn finish(&mut self, confirmed_ms: Option<u64>) -> Result<(), Error> {
        self.flush_chunk().await?;
        let before_ms = self.manifest.finished.map_or(self.manifest.end().time_ms, |before| before.time_ms);
        let time_ms = confirmed_ms.unwrap_or(before_ms);
        self.manifest.finished = Some(FinishedBackup { chunks: self.manifest.chunks.len(), time_ms });
        self.manifest.write(self.target).await
    }
}
