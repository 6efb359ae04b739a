//! The errors of opening, writing and reading a log. The messages are meant for operators.

use crate::identity::Identity;
use seedlog_state::FeatureLevel;
use seedlog_state::entry::{BadPayload, EntryId};
use std::path::{Path, PathBuf};
use std::{fmt, io};

/// Damage in a store: synced bytes have changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    pub file: PathBuf,
    /// Position of the damage in the file, in bytes.
    pub position: u64,
    pub what: &'static str,
    /// Index of the first damaged entry.
    pub first_index: u64,
    /// Index of the next sound entry, if there is one.
    pub next_index: Option<u64>,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at byte {} of {}: ", self.what, self.position, self.file.display())?;
        match self.next_index {
            Some(next) => write!(f, "entries {}..{next}", self.first_index),
            None => write!(f, "entries {} and after", self.first_index),
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("cannot {what} {}: {error}{}", path.display(), hint(error))]
    Io { what: &'static str, path: PathBuf, error: io::Error },
    /// Nothing on the disk was changed.
    #[error(
        "damaged log: {0}; nothing was changed; restore the file from a copy (`seedlog node verify DIR` lists all \
         damage)"
    )]
    Damaged(Damage),
    #[error(
        "{} contained a log, but its files are missing; nothing was changed; restore the files from a copy",
        path.display()
    )]
    Lost { path: PathBuf },
    #[error("{} is in use by another process: stop that process, or use another directory", path.display())]
    Locked { path: PathBuf },
    #[error(
        "{} has data format {found}, but this version of seedlog reads only format {supported}; \
         run the version that wrote the directory",
        path.display()
    )]
    UnsupportedFormat { path: PathBuf, found: u32, supported: u32 },
    #[error(
        "{} has entries of feature level {level}, but this version of seedlog supports only level {supported}; nothing \
         was changed; start a newer version",
        path.display()
    )]
    TooNew { path: PathBuf, level: FeatureLevel, supported: FeatureLevel },
    #[error(
        "{} belongs to {found}, but this directory belongs to {owner}; nothing was changed; \
         restore the file of this node",
        path.display()
    )]
    Foreign { path: PathBuf, found: Identity, owner: Identity },
    /// The store was written with more memory and larger segments.
    #[error(
        "{} has {bytes} bytes, and the limit is two fifths of the node's memory ({max} bytes); nothing was changed; \
         give the node more memory until trims or retention have removed its large segments",
        path.display()
    )]
    TooLarge { path: PathBuf, bytes: u64, max: u64 },
    #[error("file {} is damaged: {what}; {}", path.display(), remedy(path))]
    DamagedFile { path: PathBuf, what: &'static str },
    /// Copies for a repair differ from the entries that the store contained. The store was not changed.
    #[error("copies of entries {from}..{to} cannot repair {}: {what}", path.display())]
    BadCopy { path: PathBuf, from: u64, to: u64, what: &'static str },
    #[error("{} already contains a node's data; nothing was changed; use another directory", path.display())]
    Taken { path: PathBuf },
    /// See [`DataDir::create_unfinished`](crate::DataDir::create_unfinished).
    #[error(
        "{} is incomplete, because the command that created it was interrupted: delete the directory, and run the \
         command again",
        path.display()
    )]
    Unfinished { path: PathBuf },
    #[error("{} contains log files but no file `identity`; nothing was changed; {REJOIN}", path.display())]
    NoIdentity { path: PathBuf },
}

impl OpenError {
    /// # Errors
    /// [`OpenError::TooNew`] if this version does not support the level, and so could mistake new entries for damage.
    pub(crate) fn check_level(path: &Path, level: FeatureLevel) -> Result<(), OpenError> {
        let supported = FeatureLevel::SUPPORTED;
        if level <= supported { Ok(()) } else { Err(OpenError::TooNew { path: path.to_owned(), level, supported }) }
    }
}

/// The advice for a lost `vote` or `identity` file. With an older copy, the node could contradict its own votes and
/// acknowledgements.
const REJOIN: &str = "an older copy of this file could lose records: if the node belongs to a cluster, delete its data \
                      directory and start it again with the same name; if it is a single node, restore the whole \
                      directory from a backup";

/// What to do about a damaged file.
fn remedy(path: &Path) -> &'static str {
    match path.file_name().and_then(|name| name.to_str()) {
        Some("vote" | "identity") => REJOIN,
        _ => "restore it from a copy",
    }
}

/// Says what to do, for errors whose text does not say it.
fn hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem => "; nothing was changed; mount it read-write, or use another directory",
        io::ErrorKind::PermissionDenied => "; the user of this process needs permission to read and write there",
        _ => "",
    }
}

/// An error of the writer. The writer accepts no more writes after it, and returns the same error again.
#[derive(Debug, Clone, thiserror::Error)]
pub enum WriteError {
    #[error("cannot {what} {}: {error}", path.display())]
    Io { what: &'static str, path: PathBuf, error: std::sync::Arc<io::Error> },
    #[error("entry {found} does not follow entry {}", last.map_or("(none)".into(), |last| last.to_string()))]
    Gap { last: Option<EntryId>, found: EntryId },
    #[error("entry {id}: {error}")]
    Payload { id: EntryId, error: BadPayload },
    #[error("the payload of entry {id} has {bytes} bytes, and the limit is {max}")]
    TooLarge { id: EntryId, bytes: usize, max: usize },
    #[error("cannot truncate the log before entry {index}: it starts at entry {first_index}")]
    Purged { index: u64, first_index: u64 },
    #[error("cannot read the log for a write: {0}")]
    Read(#[from] ReadError),
}

impl ReadError {
    /// Index of an entry in the segment that could not be read, if a damaged or unreadable segment caused the error.
    pub fn damaged_index(&self) -> Option<u64> {
        match self {
            ReadError::Damaged(damage) => Some(damage.first_index),
            ReadError::Io { path, .. } => {
                crate::segment::name::parse_name(path.file_name()?.to_str()?).map(|(first_index, _)| first_index)
            }
            ReadError::Purged { .. } | ReadError::Trimmed { .. } => None,
        }
    }
}

#[derive(Debug, Clone, thiserror::Error)]
pub enum ReadError {
    #[error("damaged log: {0}")]
    Damaged(Damage),
    #[error("cannot read {} at byte {position}: {error}", path.display())]
    Io { path: PathBuf, position: u64, error: std::sync::Arc<io::Error> },
    #[error("entry {index} is purged: the log starts at entry {first_index}")]
    Purged { index: u64, first_index: u64 },
    #[error("record {offset} is trimmed: the partition starts at offset {first_offset}")]
    Trimmed { offset: u64, first_offset: u64 },
}
