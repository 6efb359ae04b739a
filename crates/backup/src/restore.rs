//! Restores a backup as the log of a new node.
//!
//! [`plan`] first selects the chunks without writing anything, so that the caller can see which records would be
//! missing. It ends the log with entries that abort open transactions and trim the missing records.
//! [`RestorePlan::write`] then writes the log.

use crate::chunk::Chunk;
use crate::error::{Error, WhyNotCovered};
use crate::manifest::{ChunkInfo, Manifest};
use crate::offsets::PartitionRange;
use crate::revocations::Revocations;
use crate::target::Target;
use crate::until::{LastChunk, RestorePoint};
use rand::Rng as _;
use seedlog_log::{Config, WriteError, Writer};
use seedlog_runtime::blocking;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::disk::Disk;
use seedlog_runtime::memory::Budget;
use seedlog_state::access::{Access, AccessUpdate};
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Entry, EntryId, EntryKind};
use seedlog_state::settings::{ConfigKey, TopicChange};
use seedlog_state::topics::{PartitionId, TopicInfo};
use seedlog_state::{Command, FeatureLevel, State};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// How far append times may be ahead of the backup's clock before a restore to a time is refused. Append times never
/// decrease, so after a clock was ahead they stand still and no longer tell when a record arrived.
const CLOCK_SKEW_MS_MAX: u64 = 60_000;

/// The writer syncs after this many entries, or about this many bytes.
const BATCH_ENTRIES_MAX: usize = 16 << 10;
const BATCH_BYTES: Threshold = Threshold::new(8 << 20, "small_writes", 4 << 10);

/// Keeps an entry that changes users and ACLs small.
const ACCESS_CHANGES_MAX: usize = 100;

/// Describes a restored log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestoreSummary {
    /// The cluster from which the backup was taken.
    pub cluster_id: String,
    /// The log has all records from the first to the next offset of each partition.
    pub topics: Vec<TopicInfo>,
    /// The records that existed at the restore point but cannot be restored, because the cluster purged their segment
    /// before a backup copied it.
    pub lacking: Vec<PartitionRange>,
    /// Whether the log ends earlier than [`RestorePoint::Deletion`] requested, before a gap in the backup. The deleted
    /// topic still has all of its records.
    pub ends_early: bool,
    /// The transactional ids that had an open transaction at the restore point. The restore aborts these transactions.
    pub aborted: Vec<String>,
    /// The numbers of users and ACLs in the restored log.
    pub users: usize,
    pub acls: usize,
    /// What the restored log has taken over from after the restore point.
    pub revocations: Revocations,
    /// Whether the cluster has run with TLS, as far as the backup shows.
    pub used_tls: bool,
    /// The payload of the last membership entry in the backup. The cluster may have grown after the restore point.
    pub latest_membership: bytes::Bytes,
    /// The append time of the last entry, in milliseconds since 1970.
    pub time_ms: u64,
}

/// The part of a backup that a restore will write.
pub struct RestorePlan<'a> {
    target: &'a Target,
    /// The chunks before `last`.
    chunks: Vec<ChunkInfo>,
    last: Chunk,
    summary: RestoreSummary,
}

/// Which users and ACLs a restore to an earlier point has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoredAccess {
    /// Those of that point, without what the backup shows to be revoked later.
    WithRevocations,
    AsItWas,
}

/// Chooses the part of the last finished backup until `until`, or all of it.
///
/// # Errors
/// If there is no finished backup, if it lacks records just before `until` or has none before it, or if `until` is an
/// offset inside a batch or names no partition of the backup.
pub async fn plan(target: &mut Target, until: Option<RestorePoint>) -> Result<RestorePlan<'_>, Error> {
    plan_with(target, until, RestoredAccess::WithRevocations).await
}

/// As [`plan`], with a choice of the users and ACLs.
pub async fn plan_with(
    target: &mut Target,
    until: Option<RestorePoint>,
    access: RestoredAccess,
) -> Result<RestorePlan<'_>, Error> {
    let (Manifest { cluster_id, chunks, used_tls, .. }, finished) = Manifest::read_finished(target).await?;
    if let Some(until @ RestorePoint::Time(time_ms)) = &until {
        check_time(*time_ms, &chunks, finished.time_ms).map_err(|why| until.not_covered(why))?;
    }

    let Some(newest) = chunks.last() else { return Err(Error::NoBackup { target: target.to_string() }) };
    let requested = match &until {
        Some(until) => until.find(target, &chunks).await?,
        None => LastChunk { position: chunks.len() - 1, chunk: newest.read(target).await? },
    };
    let requested_position = requested.position;
    let ChunkSelection { first_position, start, last, lacking } =
        select_chunks(target, &chunks, requested, until.as_ref()).await?;
    let LastChunk { position: last_position, chunk: mut last } = last;

    let aborted = last.after.state.transactions.open().map(|(name, ..)| name.to_owned()).collect();
    if let Some(reset) = last.after.reset_transactions_entry() {
        last.push(reset);
    }
    if let Some(trim) = last.after.trim_missing_records_entry(&start) {
        last.push(trim);
    }
    if let Some(erase) = last.after.erase_again_entry(&start) {
        last.push(erase);
    }

    let end = &last.after.state;
    if let Some(until) = &until
        && end.topics.kept_records() == 0
    {
        return Err(until.not_covered(WhyNotCovered::EmptyLog));
    }

    let latest = match until {
        None => last.after.clone(),
        Some(_) => match newest.read(target).await {
            Ok(chunk) => chunk.after,
            Err(_) if access == RestoredAccess::AsItWas => last.after.clone(),
            Err(error) => return Err(Error::UnknownRevocations(error.into())),
        },
    };
    let summary = RestoreSummary {
        cluster_id,
        topics: end.topics.infos(),
        lacking,
        ends_early: last_position < requested_position,
        aborted,
        users: end.access.users().len(),
        acls: end.access.binding_count(),
        revocations: Revocations::default(),
        // Only a cluster with TLS stores users or ACLs. This covers the backups of version 0.3.
        used_tls: used_tls || latest.state.access.revision() > 0,
        latest_membership: latest.membership,
        time_ms: end.time_ms,
    };
    let mut plan = RestorePlan { target, chunks: chunks[first_position..last_position].to_vec(), last, summary };
    if access == RestoredAccess::WithRevocations {
        plan.apply_revocations(&latest.state.access)?;
    }
    Ok(plan)
}

/// The chunks of which a restored log consists.
struct ChunkSelection {
    first_position: usize,
    /// The checkpoint before the first chunk.
    start: Checkpoint,
    last: LastChunk,
    lacking: Vec<PartitionRange>,
}

/// Selects the chunks for a log that ends with `last`, or earlier: see [`RestoreSummary::ends_early`].
async fn select_chunks(
    target: &Target,
    chunks: &[ChunkInfo],
    mut last: LastChunk,
    until: Option<&RestorePoint>,
) -> Result<ChunkSelection, Error> {
    loop {
        let chunks = &chunks[..=last.position];
        let first_position = first_needed_chunk(target, chunks, &last.chunk.after).await?;
        let start = if first_position == last.position {
            last.chunk.before.clone()
        } else {
            chunks[first_position].read(target).await?.before
        };
        let lacking = lacking_records(&start, &last.chunk.after);

        // Deleting a topic lets the cluster purge old segments at once, so the backup often has a gap just before the
        // deletion. If the topic received no records since the gap began, end the log before the gap instead.
        if let Some(RestorePoint::Deletion(name)) = until
            && let Some(position) = position_before_last_gap(chunks)
            && lacking.iter().any(|it| it.topic == *name)
        {
            let chunk = chunks[position].read(target).await?;
            if partition_ends(&chunk.after, name) == partition_ends(&last.chunk.after, name) {
                last = LastChunk { position, chunk };
                continue;
            }
        }
        return Ok(ChunkSelection { first_position, start, last, lacking });
    }
}

/// Checks that a backup taken at `taken_ms` reaches `time_ms`, and that its append times can be trusted.
fn check_time(time_ms: u64, chunks: &[ChunkInfo], taken_ms: u64) -> Result<(), WhyNotCovered> {
    // The clocks of the cluster and of the backup's machine may differ, so the later one counts.
    let last_append_ms = chunks.last().map_or(0, |last| last.after.time_ms);
    let end_ms = last_append_ms.max(taken_ms);
    if time_ms > end_ms + 1 {
        return Err(WhyNotCovered::EndsAtTime { time_ms: end_ms });
    }

    let ahead_ms = end_ms - taken_ms;
    if ahead_ms > CLOCK_SKEW_MS_MAX {
        return Err(WhyNotCovered::WrongClock { ahead_ms });
    }
    Ok(())
}

impl RestorePlan<'_> {
    /// See [`RestoreSummary::lacking`].
    pub fn lacking(&self) -> &[PartitionRange] {
        &self.summary.lacking
    }

    /// The state at the end of the restored log.
    pub fn state(&self) -> &State {
        &self.last.after.state
    }

    /// Ends the log with commands that remove the limits of size and age, also the local ones, from the cluster's
    /// defaults and all topics.
    pub fn remove_retention(&mut self) {
        use ConfigKey::{LocalRetentionBytes, LocalRetentionMs, RetentionBytes, RetentionMs};
        let keys = [RetentionBytes, RetentionMs, LocalRetentionBytes, LocalRetentionMs];
        let defaults = self.state().topics.new_topic_settings().cluster_defaults;
        let removed: BTreeMap<_, _> =
            keys.into_iter().filter(|key| defaults.contains_key(key)).map(|key| (key, None)).collect();
        if !removed.is_empty() {
            self.append_command(&Command::SetTopicDefaults(removed));
        }
        for topic in self.state().topics.infos() {
            let mut change = TopicChange::default();
            if !topic.settings.retention().keeps_all() {
                change = change.with(RetentionBytes, -1).with(RetentionMs, -1);
            }
            if !topic.settings.local_retention().keeps_all() {
                change = change.with(LocalRetentionBytes, -1).with(LocalRetentionMs, -1);
            }
            if !change.configs.is_empty() {
                self.append_command(&Command::SetTopic { topic: topic.id, change });
            }
        }
        self.summary.topics = self.state().topics.infos();
    }

    /// Ends the log with commands that take away what `latest` no longer allows.
    fn apply_revocations(&mut self, latest: &Access) -> Result<(), Error> {
        let revocations = Revocations::between(&self.state().access, latest);
        if !revocations.added_denials.is_empty() && self.state().level < FeatureLevel::V0_4 {
            let term = self.last.after.last.map_or(0, |last| last.term);
            self.append_command(&Command::RaiseLevel { term, level: FeatureLevel::V0_4 });
        }
        for changes in revocations.changes().chunks(ACCESS_CHANGES_MAX) {
            let (revision, random) = (self.state().access.revision(), latest.decoy_key().clone());
            let update = AccessUpdate { revision, random, changes: changes.to_vec() };
            self.state().access.updated(update.clone()).map_err(Error::Revocations)?;
            self.append_command(&Command::Access(update));
        }

        self.summary.users = self.last.after.state.access.users().len();
        self.summary.acls = self.state().access.binding_count();
        self.summary.revocations = revocations;
        Ok(())
    }

    fn append_command(&mut self, command: &Command) {
        let end = &self.last.after;
        let id = EntryId { index: end.next_index(), term: end.last.map_or(0, |last| last.term) };
        let entry =
            Entry { id, kind: EntryKind::Command, time_ms: end.state.time_ms, payload: command.encode().into() };
        self.last.push(entry);
    }

    /// Writes the log to `dir`, an empty directory. Records keep their offsets, times and producers. No node can use
    /// the log before it belongs to a cluster.
    ///
    /// # Errors
    /// If a file is damaged, or cannot be read or written. `dir` then has a part of the log.
    pub async fn write(self, disk: &Arc<dyn Disk>, dir: &Path) -> Result<RestoreSummary, Error> {
        // The first chunk creates the log.
        let write_chunk = |writer: Option<Writer>, chunk: Chunk| {
            let disk = disk.clone();
            let dir = dir.to_owned();
            blocking(move || {
                let mut writer = match writer {
                    Some(writer) => writer,
                    None => create_log(disk, &dir, &chunk.before)?,
                };
                append(&mut writer, &chunk.entries)?;
                Ok::<_, Error>(writer)
            })
        };

        let mut writer = None;
        for info in &self.chunks {
            let chunk = info.read(self.target).await?;
            writer = Some(write_chunk(writer, chunk).await?);
        }
        write_chunk(writer, self.last).await?;
        Ok(self.summary)
    }
}

/// The records that the cluster had at `end`, and that neither the bucket nor a log from `start` to `end` has.
fn lacking_records(start: &Checkpoint, end: &Checkpoint) -> Vec<PartitionRange> {
    let whole_from: BTreeMap<_, _> = end.missing_records(start).into_iter().collect();
    let topics = &end.state.topics;
    let lacking = PartitionRange::per_partition(&end.state, |it| {
        topics.tiered_end(it)..whole_from.get(&it.id).copied().unwrap_or(0)
    });
    lacking.into_iter().map(|(_, offsets)| offsets).collect()
}

/// The id and the next offset of each partition of the topic `name`.
fn partition_ends(at: &Checkpoint, name: &str) -> Vec<(PartitionId, u64)> {
    let topic = at.state.topics.find(name).and_then(|id| at.state.topics.info(id));
    topic.iter().flat_map(|topic| &topic.partitions).map(|it| (it.id, it.next_offset)).collect()
}

fn position_before_last_gap(chunks: &[ChunkInfo]) -> Option<usize> {
    chunks.windows(2).rposition(|pair| pair[0].has_gap_until(&pair[1]))
}

/// The position of the first chunk to restore. Earlier chunks have only records that are deleted or relocated at `end`,
/// or a gap follows them. Reads a few chunks in a binary search.
async fn first_needed_chunk(target: &Target, chunks: &[ChunkInfo], end: &Checkpoint) -> Result<usize, Error> {
    let mut low = position_before_last_gap(chunks).map_or(0, |before| before + 1);
    let mut high = chunks.len();
    while high - low > 1 {
        let middle = low.midpoint(high);
        match chunks[middle].read(target).await {
            Ok(chunk) if !end.missing_records(&chunk.before).is_empty() => high = middle,
            // Skip damaged chunks, which may not be needed. If one is needed, the search ends at a damaged chunk, and
            // the caller's next read reports the error.
            Ok(_) | Err(Error::Damaged { .. } | Error::Missing { .. }) => low = middle,
            Err(error) => return Err(error),
        }
    }
    Ok(low)
}

/// Creates a log that begins after `before`.
fn create_log(disk: Arc<dyn Disk>, dir: &Path, before: &Checkpoint) -> Result<Writer, Error> {
    let salt = seedlog_runtime::rng("log salt").next_u64();
    // A node of any size must be able to repair these segments. A large checkpoint needs a large node anyway.
    let segment_bytes_max = Budget::MIN.segment_bytes();
    let config = Config { salt, segment_bytes_max, grown_segment_bytes_max: 1 << 30, ..Config::default() };
    let mut writer = seedlog_log::open(disk, dir, config)?.writer;
    if before.last.is_some() {
        writer.install(before)?.remove()?;
    }
    Ok(writer)
}

fn append(writer: &mut Writer, entries: &[Entry]) -> Result<(), WriteError> {
    let mut rest = entries;
    while !rest.is_empty() {
        let mut count = 0;
        let mut bytes = 0;
        while count < rest.len().min(BATCH_ENTRIES_MAX) && bytes < BATCH_BYTES.get() {
            // Only the first entry of a batch can begin a segment, and an erasure cannot end without that.
            if count > 0 && rest[count].begins_segment() {
                break;
            }
            bytes += rest[count].payload.len();
            count += 1;
        }

        let (batch, later) = rest.split_at(count);
        writer.write(batch)?;
        writer.sync()?;
        rest = later;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::{FinishedBackup, LogPosition};
    use seedlog_runtime::disk::SimDisk;

    #[tokio::test]
    async fn a_restore_until_a_time_is_refused_if_the_append_times_are_ahead() {
        for (ahead_ms, wanted) in [(60_001, "a clock was wrong"), (60_000, "missing")] {
            let mut target = Target::directory(Arc::new(SimDisk::new(1)), "/backup".as_ref());
            target.lock().await.unwrap();
            let after = LogPosition { index: 1, records: 1, time_ms: 1_000 + ahead_ms };
            let chunks = vec![ChunkInfo {
                file: "0.chunk".into(),
                bytes: 1,
                additions: Vec::new(),
                before: LogPosition::default(),
                after,
            }];
            let finished = Some(FinishedBackup { chunks: 1, time_ms: 1_000 });
            Manifest { chunks, finished, ..Manifest::default() }.write(&mut target).await.unwrap();
            let error = plan(&mut target, Some(RestorePoint::Time(500))).await.err().unwrap().to_string();
            assert!(error.contains(wanted), "{error}");
        }
    }
}
