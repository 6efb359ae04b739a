//! Takes an incremental backup from a running node.
//!
//! The node streams its committed entries, starting with the last one that the backup already has. If it has purged
//! that entry, it first sends the checkpoint at which its log begins, which can leave a gap (see `gaps.rs`).

use crate::chunk::{ChunkBuilder, decode_checkpoint};
use crate::error::Error;
use crate::gaps::{GapTracker, unreported_gaps};
use crate::manifest::{FinishedBackup, LogPosition, Manifest};
use crate::offsets::PartitionRange;
use crate::target::Target;
use futures_util::StreamExt as _;
use futures_util::stream::BoxStream;
use seedlog_client::{ApiError, BackupResponse, Client};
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
    let stored_manifest = Manifest::read_checked(target).await?;
    let is_new_target = stored_manifest.is_none();
    let manifest = stored_manifest.unwrap_or_default();
    let previous_end = BackupEnd::read(target, &manifest).await?;

    let began_ms = clock::wall_ms();
    let (header, mut responses) = open_stream(client, manifest.end().index).await?;
    check_same_cluster(target, &manifest, &header.cluster_id)?;
    check_log_reaches_backup(&manifest, &header)?;
    let mut end_index = header.end_index;
    let mut is_confirmed = header.confirmed;

    let used_tls = manifest.used_tls || client.has_tls();
    let manifest = Manifest { cluster_id: header.cluster_id, raft_group: RAFT_GROUP, used_tls, ..manifest };
    if is_new_target {
        // Write the manifest before the first chunk, so that chunks without a manifest always mean that it was lost.
        manifest.write(target).await?;
    }

    let mut writer = BackupWriter::open(target, manifest, previous_end).await?;
    while let Some(response) = responses.next().await {
        let response = match response {
            Err(seedlog_client::Error::Server(ApiError::TokenExpired)) => {
                let (header, renewed) = open_stream(client, writer.next_index()).await?;
                check_same_cluster(writer.target, &writer.manifest, &header.cluster_id)?;
                writer.checkpoint_pieces = ReceivedPieces::default();
                responses = renewed;
                continue;
            }
            response => response?,
        };
        // A checkpoint can move the end, because the backup also needs the entries that relocate the older records.
        if !response.checkpoint.is_empty() {
            end_index = response.end_index;
            is_confirmed = is_confirmed && response.confirmed;
        }
        writer.add_response(response).await?;
        progress(writer.next_index(), end_index);
    }
    if writer.next_index() < end_index {
        return Err(Error::Call(seedlog_client::Error::StreamEnded));
    }
    writer.finish(is_confirmed.then_some(began_ms)).await
}

/// Returns the first response, and the others. They repeat the entry before `next_index`, by which the writer verifies
/// that the node's log continues the same history.
async fn open_stream(
    client: &Client,
    next_index: u64,
) -> Result<(BackupResponse, BoxStream<'static, Result<BackupResponse, seedlog_client::Error>>), Error> {
    let mut responses = client.backup(next_index.saturating_sub(1)).await?.boxed();
    let header = responses.next().await.ok_or(seedlog_client::Error::StreamEnded)??;
    Ok((header, responses))
}

fn check_same_cluster(target: &Target, manifest: &Manifest, node_cluster_id: &str) -> Result<(), Error> {
    // A node has the cluster id 0 until it joins a cluster, and a new manifest has none.
    if node_cluster_id.chars().all(|digit| digit == '0') {
        return Err(Error::NoCluster);
    }
    if manifest.cluster_id.is_empty() || manifest.cluster_id == node_cluster_id {
        return Ok(());
    }
    let found = manifest.cluster_id.clone();
    Err(Error::OtherCluster { target: target.to_string(), found, cluster: node_cluster_id.to_owned() })
}

/// If a leader has confirmed the end of a log that is shorter than the backup, the cluster has lost entries. Without a
/// confirmation, the node may merely lag.
fn check_log_reaches_backup(manifest: &Manifest, header: &BackupResponse) -> Result<(), Error> {
    let backup_end = manifest.end().index;
    if header.end_index >= backup_end {
        Ok(())
    } else if header.confirmed {
        Err(Error::Diverged { backup_end })
    } else {
        Err(Error::Behind { backup_end, end_index: header.end_index })
    }
}

/// The end of the chunks that a target already has.
#[derive(Default)]
struct BackupEnd {
    checkpoint: Checkpoint,
    /// `None` if there is no chunk, or the last one has only its checkpoint.
    last_entry: Option<Entry>,
}

impl BackupEnd {
    async fn read(target: &Target, manifest: &Manifest) -> Result<BackupEnd, Error> {
        let Some(last_chunk) = manifest.chunks.last() else { return Ok(BackupEnd::default()) };
        let mut chunk = last_chunk.read(target).await?;
        Ok(BackupEnd { last_entry: chunk.entries.pop(), checkpoint: chunk.after })
    }
}

/// Collects the node's responses into chunks, and writes them to the target.
struct BackupWriter<'a> {
    target: &'a mut Target,
    manifest: Manifest,
    /// The last entry of the previous backup, until the node has sent it again.
    previous_last_entry: Option<Entry>,
    /// The entries that are not written yet.
    chunk: ChunkBuilder,
    new_records: u64,
    new_bytes: u64,
    gaps: GapTracker,
    checkpoint_pieces: ReceivedPieces,
}

impl<'a> BackupWriter<'a> {
    async fn open(target: &'a mut Target, manifest: Manifest, end: BackupEnd) -> Result<BackupWriter<'a>, Error> {
        let gaps = unreported_gaps(target, &manifest).await?;
        Ok(BackupWriter {
            target,
            manifest,
            previous_last_entry: end.last_entry,
            chunk: ChunkBuilder::new(end.checkpoint),
            new_records: 0,
            new_bytes: 0,
            gaps,
            checkpoint_pieces: ReceivedPieces::default(),
        })
    }

    fn next_index(&self) -> u64 {
        self.chunk.after.next_index()
    }

    async fn add_response(&mut self, response: BackupResponse) -> Result<(), Error> {
        if !response.checkpoint.is_empty() {
            let Some(piece) = CheckedBytes::received(response.checkpoint, response.checkpoint_crc) else {
                return Err(bad_log("a checkpoint was damaged in transit"));
            };
            // Entries follow only the last piece.
            let Some(checkpoint) = self.checkpoint_pieces.add(&piece).map_err(bad_log)? else { return Ok(()) };
            let log_start = decode_checkpoint(&checkpoint).map_err(bad_log)?;
            self.continue_from(log_start).await?;
        }

        for entry in take_frames(response.frames).map_err(bad_log)? {
            self.add_entry(entry)?;
        }

        if self.chunk.is_full() {
            self.flush_chunk().await?;
            self.manifest.write(self.target).await?;
        }
        Ok(())
    }

    /// Continues where the node's log begins. If the backup ends earlier, records the gap and begins a new chunk.
    async fn continue_from(&mut self, log_start: Checkpoint) -> Result<(), Error> {
        self.previous_last_entry = None;
        if log_start == self.chunk.after {
            return Ok(());
        }
        self.flush_chunk().await?;

        // Within one history, the index, the number of appended records and the append time never decrease.
        let backup_end = self.manifest.end();
        let is_later = log_start.next_index() > backup_end.index
            && log_start.state.appended_records >= backup_end.records
            && log_start.state.time_ms >= backup_end.time_ms;
        if !is_later {
            return Err(Error::Diverged { backup_end: backup_end.index });
        }

        self.gaps.add(&self.chunk.after, &log_start);
        self.chunk = ChunkBuilder::new(log_start);
        Ok(())
    }

    fn add_entry(&mut self, entry: Entry) -> Result<(), Error> {
        if self.chunk.after.last.is_some_and(|last| last.index == entry.id.index) {
            return self.check_repeated_entry(&entry);
        }
        let outcome = self.chunk.add(entry).map_err(bad_log)?;
        self.gaps.fill(&outcome);
        Ok(())
    }

    /// Checks that the node has the same entry as the backup at its last index. Comparing only the id is not enough,
    /// because a node whose data directory was rolled back reuses terms and indexes.
    fn check_repeated_entry(&mut self, entry: &Entry) -> Result<(), Error> {
        let is_same = match self.previous_last_entry.take() {
            Some(last_entry) => last_entry == *entry,
            // The backup ends with a checkpoint, which has only the id and the time of the entry.
            None => self.chunk.after.last == Some(entry.id) && entry.time_ms == self.chunk.after.state.time_ms,
        };
        if is_same { Ok(()) } else { Err(Error::Diverged { backup_end: self.manifest.end().index }) }
    }

    /// Writes the chunk if it has anything new, and begins the next one. The caller writes the manifest afterwards, so
    /// that it never lists a missing file.
    async fn flush_chunk(&mut self) -> Result<(), Error> {
        if self.next_index() == self.manifest.end().index {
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

    /// Adds the unwritten entries to the last chunk, if it is small. That chunk may belong to a finished backup, so the
    /// next manifest must be that of a finished one, too.
    async fn extend_last_chunk(&mut self) -> Result<(), Error> {
        let Some(last) = self.manifest.chunks.last_mut().filter(|last| self.chunk.fits_into(last)) else {
            return Ok(());
        };
        let (addition, bytes) = self.chunk.to_addition();
        self.target.write(&addition.file, bytes).await?;

        let after = LogPosition::from(&self.chunk.after);
        self.new_records += after.records - last.after.records;
        self.new_bytes += addition.bytes;
        last.additions.push(addition);
        last.after = after;
        Ok(())
    }

    /// Writes the last chunk, and marks the backup as finished. It includes all records acknowledged before
    /// `confirmed_ms`. If that is `None`, the backup can be restored, but its recorded time does not advance.
    async fn finish(mut self, confirmed_ms: Option<u64>) -> Result<BackupSummary, Error> {
        self.extend_last_chunk().await?;
        self.flush_chunk().await?;
        let previous_backup = self.manifest.finished;
        let previous_ms = previous_backup.map_or(self.manifest.end().time_ms, |previous| previous.time_ms);
        let time_ms = confirmed_ms.unwrap_or(previous_ms);
        self.manifest.finished = Some(FinishedBackup { chunks: self.manifest.chunks.len(), time_ms });
        self.manifest.write(self.target).await?;

        let (missed_records, missed) = self.gaps.missed();
        Ok(BackupSummary {
            cluster_id: self.manifest.cluster_id,
            topics: self.chunk.after.state.topics.infos(),
            new_records: self.new_records + self.gaps.filled_records,
            new_bytes: self.new_bytes,
            missed_records,
            missed,
            is_confirmed: confirmed_ms.is_some(),
            is_first: previous_backup.is_none(),
        })
    }
}

fn bad_log(what: impl ToString) -> Error {
    Error::Log { what: what.to_string() }
}
