//! The file `manifest`, which lists the chunks of a backup and says how many of them can be restored. Its body is JSON,
//! protected by the checksummed header of [`atomic_file`].

use crate::error::Error;
use crate::target::{MANIFEST, Target};
use bytes::Bytes;
use seedlog_log::atomic_file;
use seedlog_state::checkpoint::Checkpoint;
use serde::{Deserialize, Serialize};

pub const MAGIC: [u8; 8] = *b"SLBACKU8";
pub const CHUNK_SUFFIX: &str = ".chunk";

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Manifest {
    /// 32 hex digits.
    pub cluster_id: String,
    /// See [`seedlog_log::RAFT_GROUP`].
    pub raft_group: u32,
    /// In the order of the log. If the log was trimmed between two backups, the entries between two chunks are missing.
    pub chunks: Vec<ChunkInfo>,
    /// `None` until the first backup is finished.
    pub finished: Option<FinishedBackup>,
    /// A backup was taken over TLS. Version 0.3 ignores this field, and does not write it.
    #[serde(default)]
    pub used_tls: bool,
}

/// The last finished backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishedBackup {
    /// The number of its chunks. Later ones belong to a backup that is in progress or was interrupted.
    pub chunks: usize,
    /// The backup includes everything that was acknowledged before this time, in milliseconds since 1970.
    pub time_ms: u64,
}

/// The name and size of a chunk's file, and the part of the log that it covers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkInfo {
    pub file: String,
    pub bytes: u64,
    /// From level 7 on: further files of the chunk, which later backups have added.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub additions: Vec<ChunkFile>,
    pub before: LogPosition,
    pub after: LogPosition,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkFile {
    pub file: String,
    pub bytes: u64,
}

impl ChunkInfo {
    /// The name and the size of each file, in order.
    pub fn files(&self) -> impl Iterator<Item = (&str, u64)> {
        let additions = self.additions.iter().map(|it| (it.file.as_str(), it.bytes));
        std::iter::once((self.file.as_str(), self.bytes)).chain(additions)
    }

    pub fn total_bytes(&self) -> u64 {
        self.files().map(|(_, bytes)| bytes).fold(0, u64::saturating_add)
    }

    /// Whether the backup lacks entries between this chunk and the `next` one.
    pub fn has_gap_until(&self, next: &ChunkInfo) -> bool {
        self.after.index != next.before.index
    }
}

/// A position between two entries. The partition offsets are in the chunks, so that the manifest stays small.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LogPosition {
    /// The index of the next entry.
    pub index: u64,
    /// The number of records that were appended to all topics before this position.
    pub records: u64,
    /// The append time of the entry before, in milliseconds since 1970.
    pub time_ms: u64,
}

impl From<&Checkpoint> for LogPosition {
    fn from(checkpoint: &Checkpoint) -> LogPosition {
        let state = &checkpoint.state;
        LogPosition { index: checkpoint.next_index(), records: state.appended_records, time_ms: state.time_ms }
    }
}

impl Manifest {
    pub async fn read(target: &mut Target) -> Result<Option<Manifest>, Error> {
        let Some(bytes) = target.read_manifest().await? else { return Ok(None) };
        let damaged = |what: String| Error::Damaged { file: target.full_name(MANIFEST), what };
        if bytes.starts_with(b"SLBACKU") && !bytes.starts_with(&MAGIC) {
            return Err(damaged("it has the format of another version of seedlog; use that version".to_owned()));
        }
        let body = atomic_file::decode(Some(MAGIC), &bytes).map_err(|what| damaged(what.to_owned()))?;
        let manifest: Manifest = serde_json::from_slice(body).map_err(|error| damaged(error.to_string()))?;
        manifest.check().map_err(damaged)?;
        Ok(Some(manifest))
    }

    /// Checks what readers rely on before they have read the chunks.
    fn check(&self) -> Result<(), String> {
        if let Some(finished) = self.finished.filter(|finished| finished.chunks > self.chunks.len()) {
            return Err(format!("it has {} chunks, but says that {} are finished", self.chunks.len(), finished.chunks));
        }
        let mut previous = LogPosition::default();
        for chunk @ ChunkInfo { file, before, after, .. } in &self.chunks {
            if let Some((file, _)) = chunk.files().find(|(file, _)| file.contains('/')) {
                return Err(format!("the chunk {file:?} is in another directory"));
            }
            for position in [*before, *after] {
                if position.index < previous.index || position.records < previous.records {
                    return Err(format!("the chunk {file:?} is out of order"));
                }
                previous = position;
            }
        }
        Ok(())
    }

    /// The chunks of the last finished backup, and when it was taken.
    ///
    /// # Errors
    /// If there is none.
    pub async fn read_finished(target: &mut Target) -> Result<(Manifest, FinishedBackup), Error> {
        let mut manifest =
            Manifest::read(target).await?.ok_or_else(|| Error::NoBackup { target: target.to_string() })?;
        let finished = manifest.finished.ok_or_else(|| Error::Unfinished { target: target.to_string() })?;
        manifest.chunks.truncate(finished.chunks);
        Ok((manifest, finished))
    }

    pub async fn write(&self, target: &mut Target) -> Result<(), Error> {
        let body = serde_json::to_vec(self).expect("strings, numbers and lists always encode");
        target.replace_manifest(Bytes::from(atomic_file::encode(MAGIC, &body))).await
    }

    /// Reads the manifest that the next backup continues, and checks that each chunk exists and has its size. Reads no
    /// chunk. Returns `None` if the target has no backup.
    ///
    /// # Errors
    /// The error names the first file that fails the check.
    pub async fn read_checked(target: &mut Target) -> Result<Option<Manifest>, Error> {
        let manifest = Manifest::read(target).await?;
        let sizes = target.sizes(CHUNK_SUFFIX).await?;
        let Some(manifest) = manifest else {
            return if sizes.is_empty() { Ok(None) } else { Err(Error::NoManifest { target: target.to_string() }) };
        };

        for (file, bytes) in manifest.chunks.iter().flat_map(ChunkInfo::files) {
            let Some(&size) = sizes.get(file) else {
                return Err(Error::Missing { file: target.full_name(file) });
            };
            if size != bytes {
                let what = format!("it has {size} bytes instead of {bytes}");
                return Err(Error::Damaged { file: target.full_name(file), what });
            }
        }
        Ok(Some(manifest))
    }

    /// The end of the last chunk.
    pub fn end(&self) -> LogPosition {
        self.chunks.last().map_or(LogPosition::default(), |last| last.after)
    }
}
