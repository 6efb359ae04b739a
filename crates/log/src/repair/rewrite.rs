//! Writes a new store beside a damaged one, from the sound frames of the damaged store and from copies.

use crate::atomic_file;
use crate::error::OpenError;
use crate::repair::salvage::SalvagedFrames;
use crate::segment::encode::{self, BatchContext, EncodedBatch};
use crate::segment::format::{STORE_HEADER_BYTES, StoreHeader, crc32c};
use crate::segment::index::IndexRow;
use crate::segment::name::path;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::disk::{Disk, File, OpenMode};
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::Entry;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Approximate payload of one batch in the new store.
const BATCH_BYTES: Threshold = Threshold::new(1 << 20, "small_writes", 2 << 10);

/// The input for the new store.
pub(crate) struct StoreRewrite<'a> {
    pub header: StoreHeader,
    /// The checkpoint before the first entry.
    pub before: &'a Checkpoint,
    pub salvage: &'a SalvagedFrames,
    pub copies: &'a BTreeMap<u64, Entry>,
    pub indexes: Range<u64>,
    /// The checkpoint after the last entry, if the next segment's state contains it.
    pub after: Option<&'a Checkpoint>,
}

/// A complete, durable store beside the one that it will replace.
pub(crate) struct NewStore {
    temporary: PathBuf,
    store: PathBuf,
    /// The checkpoint after the last entry.
    pub after: Checkpoint,
    /// The index rows of the new store.
    pub rows: Vec<IndexRow>,
    pub salt: u64,
    /// Length of the new store.
    pub bytes: u64,
}

impl StoreRewrite<'_> {
    /// Writes and syncs the new store. Compares each entry with the sound frame headers of the old store, and the final
    /// state with `after`. So the new store contains the same entries as the old one did.
    ///
    /// # Errors
    /// [`OpenError::BadCopy`] if a copy is missing or differs from the original entry. After an error, only a temporary
    /// file remains.
    pub fn write(&self, disk: &dyn Disk, dir: &Path) -> Result<NewStore, OpenError> {
        let store = path(dir, self.header.first_index, "store");
        let temporary = atomic_file::temporary_path(&store);
        let io = |what, error| OpenError::Io { what, path: temporary.clone(), error };
        let file = create(disk, &temporary).map_err(|error| io("create", error))?;
        let (after, rows) = self.write_to(&*file, &store)?;
        file.sync_data().map_err(|error| io("sync", error))?;

        if self.after.is_some_and(|wanted| *wanted != after) {
            return Err(bad_copy(&store, self.indexes.clone(), "they do not match the state of the next segment"));
        }
        let bytes = file.len().map_err(|error| io("read the length of", error))?;
        Ok(NewStore { temporary, store, after, rows, salt: self.header.salt, bytes })
    }

    fn write_to(&self, file: &dyn File, store: &Path) -> Result<(Checkpoint, Vec<IndexRow>), OpenError> {
        let io = |error| OpenError::Io { what: "write", path: store.to_owned(), error };
        file.write_all_at(&self.header.encode(), 0).map_err(io)?;

        let mut checkpoint = self.before.clone();
        let mut all_rows = Vec::new();
        let mut context = BatchContext {
            salt: self.header.salt,
            position: STORE_HEADER_BYTES,
            // Higher than all batch numbers of the old store. If the store is the newest one, the writer continues with
            // these numbers.
            number: self.salvage.batch_number_max + 1,
            committed: self.salvage.committed,
        };

        let mut index = self.indexes.start;
        while index < self.indexes.end {
            let mut entries = Vec::new();
            let mut bytes = 0;
            while index < self.indexes.end && bytes < BATCH_BYTES.get() {
                let entry =
                    self.entry(index).ok_or_else(|| bad_copy(store, index..index + 1, "the copy is missing"))?;
                bytes += entry.payload.len();
                entries.push(entry);
                index += 1;
            }

            let first = entries.first().map_or(index, |entry| entry.id.index);
            let mut before_batch = checkpoint.clone();
            let bad = |_| bad_copy(store, first..index, "they do not follow the entries before them");
            let EncodedBatch { parts, length, rows } =
                encode::batch(&context, &mut checkpoint, &entries).map_err(bad)?;
            all_rows.extend(rows);
            self.check(&mut before_batch, &entries, store)?;

            file.write_all_parts_at(&parts, context.position).map_err(io)?;
            context.position += length as u64;
            context.number += 1;
        }

        // This seal makes damage in the last batch detectable.
        let seal = encode::batch(&context, &mut checkpoint, &[]).expect("an empty batch always fits");
        file.write_all_parts_at(&seal.parts, context.position).map_err(io)?;
        Ok((checkpoint, all_rows))
    }

    fn entry(&self, index: u64) -> Option<Entry> {
        let salvaged = self.salvage.frames.get(&index).map(|frame| frame.clone().into_entry());
        salvaged.or_else(|| self.copies.get(&index).cloned())
    }

    /// Compares the entries with the sound frame headers of the old store.
    fn check(&self, checkpoint: &mut Checkpoint, entries: &[Entry], store: &Path) -> Result<(), OpenError> {
        for entry in entries {
            let index = entry.id.index;
            let step = checkpoint
                .state
                .decide(entry)
                .map_err(|_| bad_copy(store, index..index + 1, "the copy does not decode"))?;
            let same = self.salvage.header(index).is_none_or(|header| {
                header.id == entry.id
                    && header.kind == entry.kind
                    && header.payload_crc == crc32c(&entry.payload)
                    && header.placement == step.placement
                    && header.time_ms == step.time_ms
            });
            checkpoint.apply_decision(entry, step);
            if !same {
                return Err(bad_copy(store, index..index + 1, "the copy differs from the header of the lost entry"));
            }
        }
        Ok(())
    }
}

impl NewStore {
    /// Renames the new store to the name of the old one, durably, and removes the old index.
    ///
    /// # Errors
    /// If a file operation fails.
    pub fn replace(&self, disk: &dyn Disk) -> io::Result<()> {
        disk.remove_if_exists(&self.store.with_extension("index"))?;
        disk.rename(&self.temporary, &self.store)?;
        disk.sync_dir(self.store.parent().unwrap_or(Path::new("/")))
    }
}

fn create(disk: &dyn Disk, temporary: &Path) -> io::Result<Arc<dyn File>> {
    if disk.exists(temporary)? {
        disk.remove(temporary)?;
    }
    disk.open(temporary, OpenMode::CreateNew)
}

fn bad_copy(store: &Path, indexes: Range<u64>, what: &'static str) -> OpenError {
    OpenError::BadCopy { path: store.to_owned(), from: indexes.start, to: indexes.end, what }
}
