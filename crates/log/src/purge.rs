//! Removes segments from the beginning of the log, or replaces the whole log by a snapshot.
//!
//! Both operations first record the new beginning in the file `start`, and remove files only once that is durable.
//! Recovery can therefore complete an operation that a crash interrupted.

use crate::atomic_file;
use crate::config::Config;
use crate::deferred::DeferredWrite;
use crate::error::{OpenError, WriteError};
use crate::reader::Reader;
use crate::segment::files::Segment;
use crate::segment::name::{parse_name, path};
use crate::segment_table::SegmentInfo;
use crate::writer::{Writer, io_error_at};
use seedlog_runtime::disk::{Disk, File};
use seedlog_state::checkpoint::{Checkpoint, LazyCheckpoint};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) const START_MAGIC: [u8; 8] = *b"SLSTART2";

/// The content of the file `start`, which says where the log begins. Recovery needs it to tell a purged segment from a
/// lost one.
///
/// ```text
/// | installing u8: 0 or 1 | checkpoint before the log's first entry |
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StartFile {
    /// The checkpoint before the first entry. Files of earlier segments are left over from an interrupted purge.
    pub before: Checkpoint,
    /// A snapshot is replacing the log: all segments are to be removed, and a new one begins after `before`.
    pub installing: bool,
}

pub(crate) fn start_path(dir: &Path) -> PathBuf {
    dir.join("start")
}

impl StartFile {
    pub fn first_index(&self) -> u64 {
        self.before.next_index()
    }

    pub fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<StartFile>, OpenError> {
        let path = start_path(dir);
        let Some(body) = atomic_file::read(disk, &path, START_MAGIC)? else { return Ok(None) };
        let level = body.get(1..).and_then(Checkpoint::level).unwrap_or_default();
        OpenError::check_level(&path, level)?;
        StartFile::decode(&body).map(Some).ok_or(OpenError::DamagedFile { path, what: "it does not decode" })
    }

    fn decode(body: &[u8]) -> Option<StartFile> {
        let (installing, checkpoint) = body.split_first()?;
        let before = Checkpoint::decode(checkpoint).ok()?;
        (*installing <= 1).then(|| StartFile { before, installing: *installing == 1 })
    }

    pub fn write(&self, disk: &dyn Disk, dir: &Path) -> io::Result<()> {
        StartFile::write_encoded(disk, dir, self.installing, &self.before.encode())
    }

    fn write_encoded(disk: &dyn Disk, dir: &Path, installing: bool, before: &[u8]) -> io::Result<()> {
        let body = [&[u8::from(installing)], before].concat();
        atomic_file::replace(disk, &start_path(dir), START_MAGIC, &body)
    }
}

/// Files of segments that the log no longer contains. The log can be used before they are removed. After a crash, the
/// next start removes them, or keeps all of them if `start` was not written yet.
#[must_use = "the files take up space until they are removed"]
pub struct PurgedFiles {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    files: Vec<PathBuf>,
    /// The files may be removed only when the file `start` is durable.
    start_write: DeferredWrite,
}

impl PurgedFiles {
    /// Removes the files. This can take seconds if there are many.
    ///
    /// # Errors
    /// [`WriteError::Io`].
    pub fn remove(self) -> Result<(), WriteError> {
        self.remove_watched(|| (), drop)
    }

    /// Like [`PurgedFiles::remove`], but calls `watch` before each disk operation and drops the returned guard
    /// afterwards, so that the caller can detect an operation that hangs. `free` gets the removed files that still hold
    /// their space: see [`Disk::remove_keeping_space`].
    ///
    /// # Errors
    /// [`WriteError::Io`].
    pub fn remove_watched<Guard>(
        self,
        watch: impl Fn() -> Guard,
        mut free: impl FnMut(Arc<dyn File>),
    ) -> Result<(), WriteError> {
        if self.files.is_empty() {
            return Ok(());
        }

        let call = watch();
        self.start_write.finish()?;
        drop(call);

        for file in &self.files {
            let _call = watch();
            if let Some(removed) = self.disk.remove_keeping_space(file).map_err(io_error_at("remove", file))? {
                free(removed);
            }
        }

        let _call = watch();
        self.disk.sync_dir(&self.dir).map_err(io_error_at("sync", &self.dir))
    }
}

/// Creates a segment after `checkpoint`, with which the log begins from now on. Returns the files of all earlier
/// segments. If a crash interrupts this, the next start runs it again.
pub(crate) fn start_after(
    disk: &Arc<dyn Disk>,
    dir: &Path,
    checkpoint: &Checkpoint,
    config: &Config,
) -> io::Result<(Segment, PurgedFiles)> {
    crate::repair::synced_to::clear(&**disk, dir)?;

    let mut files = Vec::new();
    for name in disk.list(dir)? {
        let Some((first_index, _)) = parse_name(&name) else { continue };
        let file = dir.join(name);
        if first_index < checkpoint.next_index() {
            files.push(file);
        } else {
            disk.remove_if_exists(&file)?;
        }
    }
    disk.sync_dir(dir)?;

    let segment = Segment::create(&**disk, dir, checkpoint, config, config.index_rows_max)?;
    StartFile { before: checkpoint.clone(), installing: false }.write(&**disk, dir)?;

    Ok((segment, PurgedFiles { disk: disk.clone(), dir: dir.to_owned(), files, start_write: DeferredWrite::default() }))
}

impl Writer {
    /// Takes the segments that contain only entries up to `upto_index` out of the log, but never the active one.
    /// Returns their files. Seals the last batch first.
    ///
    /// # Errors
    /// See [`Writer`].
    ///
    /// # Panics
    /// If the last batch is not synced.
    pub fn purge(&mut self, upto_index: u64) -> Result<PurgedFiles, WriteError> {
        self.run_guarded(|writer| {
            let table = writer.segments.table();
            let freed = table.segments[1..].iter().take_while(|next| next.first_index <= upto_index + 1).count();
            if freed == 0 {
                return Ok(writer.purged_files(Vec::new()));
            }

            // The last batch may have the only other copy of these records, or the trim that deletes them. Without its
            // seal, recovery would take damage in it for a torn tail, and continue without the records.
            if writer.needs_seal {
                writer.seal()?;
            }

            let files_of = |segment: &SegmentInfo| {
                ["closed", "state", "index", "store"].map(|of| path(&writer.dir, segment.first_index, of))
            };
            let files: Vec<_> = table.segments[..freed].iter().flat_map(files_of).collect();

            let start = writer.segments.checkpoint_for_purge(&table, freed)?;
            let first_kept = table.segments[freed].first_index;
            assert_eq!(start.next_index(), first_kept, "the checkpoint is not that of the first remaining segment");
            let synced = writer.synced;
            assert!(first_kept.checked_sub(1) <= synced, "purge before index {first_kept}, but synced to {synced:?}");

            writer.write_start(start.clone())?;
            writer.segments.change(|table| {
                drop(table.segments.drain(..freed));
                table.first = start;
            });
            Ok(writer.purged_files(files))
        })
    }

    /// Writes the file `start`. If the checkpoint is large, the write is deferred to [`PurgedFiles::remove`].
    fn write_start(&mut self, start: LazyCheckpoint) -> Result<(), WriteError> {
        self.start_write.finish()?;
        let disk = self.disk.clone();
        let dir = self.dir.clone();
        self.start_write = DeferredWrite::new(move || {
            let written = StartFile::write_encoded(&*disk, &dir, false, &start.encode());
            written.map_err(io_error_at("write", &start_path(&dir)))
        });
        if self.defers_checkpoints() { Ok(()) } else { self.start_write.finish() }
    }

    fn purged_files(&self, files: Vec<PathBuf>) -> PurgedFiles {
        PurgedFiles { disk: self.disk.clone(), dir: self.dir.clone(), files, start_write: self.start_write.clone() }
    }

    /// Replaces the log by a snapshot from the leader: the log then begins after `checkpoint`. Does nothing if the log
    /// already contains the last entry of the checkpoint, or begins after it. Returns the files of the old log.
    ///
    /// # Errors
    /// See [`Writer`].
    ///
    /// # Panics
    /// If the last batch is not synced.
    pub fn install(&mut self, checkpoint: &Checkpoint) -> Result<PurgedFiles, WriteError> {
        self.check_not_failed()?;
        assert!(!self.needs_sync, "installed before the batch was synced");

        self.run_guarded(|writer| {
            let first_index = checkpoint.next_index();
            if first_index <= writer.segments.table().first_index() || writer.contains_last_entry_of(checkpoint)? {
                return Ok(writer.purged_files(Vec::new()));
            }

            writer.finish_deferred()?;
            let start = StartFile { before: checkpoint.clone(), installing: true };
            start.write(&*writer.disk, &writer.dir).map_err(io_error_at("write", &start_path(&writer.dir)))?;

            let segments = writer.segments.clone();
            let _files = segments.lock_files();
            writer.synced_to_file = None;
            let (segment, purged) = start_after(&writer.disk, &writer.dir, checkpoint, &writer.config)
                .map_err(io_error_at("install the snapshot in", &writer.dir))?;

            let active = Arc::new(segment);
            let info = SegmentInfo::after(checkpoint, active.salt);
            segments.change(|table| {
                table.replace_from(0, info, &active);
                table.first = checkpoint.clone().into();
            });

            writer.activate_empty(active);
            writer.checkpoint = checkpoint.clone();
            writer.synced = checkpoint.last.map(|last| last.index);
            writer.committed = writer.committed.max(writer.synced);
            writer.estimate_checkpoint();
            Ok(purged)
        })
    }

    /// Whether the log contains the last entry of the checkpoint, with the same term.
    fn contains_last_entry_of(&self, checkpoint: &Checkpoint) -> Result<bool, WriteError> {
        let Some(last) = checkpoint.last else { return Ok(true) };
        let reader = Reader { segments: self.segments.clone() };
        let entries = reader.entries(last.index, last.index + 1, 1)?;
        Ok(entries.first().is_some_and(|entry| entry.id == last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::disk::SimDisk;
    use seedlog_state::entry::EntryId;

    #[test]
    fn a_start_file_reads_back_as_written_and_anything_else_is_refused() {
        let disk = SimDisk::new(0);
        let dir = Path::new("/");
        let checkpoint = Checkpoint { last: Some(EntryId { term: 3, index: 6 }), ..Checkpoint::default() };
        assert_eq!(StartFile::read(&disk, dir).unwrap(), None);
        for installing in [false, true] {
            let start = StartFile { before: checkpoint.clone(), installing };
            start.write(&disk, dir).unwrap();
            assert_eq!(StartFile::read(&disk, dir).unwrap(), Some(start));
        }
        for body in [&b""[..], b"\x02", b"\x01123"] {
            atomic_file::replace(&disk, &start_path(dir), START_MAGIC, body).unwrap();
            let refused = StartFile::read(&disk, dir).unwrap_err().to_string();
            assert!(refused.contains("/start is damaged: it does not decode"), "{refused}");
        }
        disk.corrupt(&start_path(dir), 15, 1);
        let refused = StartFile::read(&disk, dir).unwrap_err().to_string();
        assert!(refused.contains("checksum"), "{refused}");
    }
}
