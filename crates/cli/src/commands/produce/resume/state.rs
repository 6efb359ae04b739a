//! The state file `FILE.seedlog`, in which `produce --resume` records its progress for the next run. It holds JSON, is
//! locked while in use, and is replaced atomically by a rename. All I/O here is blocking.

use crate::failure::Failure;
use serde::{Deserialize, Serialize};
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, BufReader, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ResumeState {
    /// The flags that decide which record a line becomes, and to which topic and partition it goes.
    pub flags: Vec<String>,
    /// The cluster that has acknowledged `acked_lines`.
    pub cluster_id: String,
    pub topic_id: u32,
    pub producer_id: u64,
    /// How many lines version 0.2 has sent, which made a record of each line without the key delimiter. They must stay
    /// records, or all later lines would get other sequences. Absent in a state of that version.
    pub lenient_lines: Option<u64>,
    /// The lines before this producer's first one. Earlier producers have appended all of them.
    pub earlier_lines: u64,
    /// At least this many lines are in the log.
    pub acked_lines: u64,
    /// At most this many lines were sent. No count here includes skipped blank lines. The next two fields are the size
    /// and the CRC-64/NVME of the file up to the end of the last sent line.
    pub sent_lines: u64,
    pub sent_bytes: u64,
    pub sent_checksum: u64,
    /// How many of these lines belong to this producer, in each partition that the topic had at the first run.
    pub sent_records: Vec<u32>,
    /// The cluster's bookmark, as text, after a run that ended with all sent lines in the log. If the cluster has this
    /// bookmark and does not know the producer, it has forgotten the producer. Otherwise it was rolled back.
    pub bookmark: Option<String>,
    /// Identifies the file into which the state was saved. Two copies of a state could give the same sequences to
    /// different lines, and the log would take the later line for a repeat.
    pub saved_in: String,
}

/// The file that stores a [`ResumeState`], locked against other processes.
#[derive(Debug)]
pub struct StateFile {
    path: PathBuf,
    /// The open, locked file at `path`, or `None` if no state has been saved yet.
    locked: Option<File>,
}

/// The name of the state of the file `input`.
pub fn path_of(input: &Path) -> PathBuf {
    input.with_added_extension("seedlog")
}

/// The file that `input` names, so that a file and each symbolic link to it have one state.
pub fn resolve_link(input: PathBuf) -> PathBuf {
    // Opening a broken link reports the error.
    if input.is_symlink() { input.canonicalize().unwrap_or(input) } else { input }
}

impl StateFile {
    /// Locks and reads the state of the file `input`, if there is one.
    ///
    /// # Errors
    /// If another process has the state, if it cannot be read or is damaged, or if it is a copy that is not accepted.
    pub fn open(input: &Path, accepts_copy: bool) -> Result<(StateFile, Option<ResumeState>), Failure> {
        let path = path_of(input);
        let file = match lock(&path, &mut File::options()) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok((StateFile { path, locked: None }, None));
            }
            Err(error) => return Err(Failure::new(format!("cannot open {}: {error}", path.display()))),
        };

        let damaged = |why: String| {
            Failure::new(format!("{} is damaged, so it is unknown which lines the log has: {why}", path.display()))
        };
        let state: ResumeState =
            serde_json::from_reader(BufReader::new(&file)).map_err(|error| damaged(error.to_string()))?;
        let records: u64 = state.sent_records.iter().copied().map(u64::from).sum();
        if state.sent_records.is_empty() || state.earlier_lines.checked_add(records) != Some(state.sent_lines) {
            return Err(damaged("its counts do not agree".to_owned()));
        }

        let found =
            identity(&file).map_err(|error| Failure::new(format!("cannot read {}: {error}", path.display())))?;
        if found != state.saved_in && !accepts_copy {
            return Err(Failure::new(format!(
                "{} is a copy or a hard link, and two copies in use can lose lines. If no other copy will be used \
                 again, run the command once with --accept-copy",
                path.display()
            )));
        }

        // The last run may have been killed between its rename and its sync.
        sync_parent_dir(&path).map_err(|error| Failure::new(format!("cannot sync {}: {error}", path.display())))?;
        Ok((StateFile { path, locked: Some(file) }, Some(state)))
    }

    /// Replaces the state durably. After a crash in between, the file has the old state or the new one.
    ///
    /// # Errors
    /// If the directory cannot be written, or another process has saved a first state meanwhile.
    pub fn save(&mut self, state: ResumeState) -> Result<(), Failure> {
        self.replace(state).map_err(|error| Failure::new(format!("cannot write {}: {error}", self.path.display())))
    }

    fn replace(&mut self, mut state: ResumeState) -> io::Result<()> {
        // Lock the new file before renaming it, so that the file at `path` is locked at all times.
        let temporary = self.path.with_added_extension("new");
        let mut new = lock(&temporary, File::options().create(true))?;
        if self.path.try_exists()? && !self.locked.as_ref().is_some_and(|file| has_name(file, &self.path)) {
            std::fs::remove_file(&temporary)?;
            return Err(in_use());
        }

        new.set_len(0)?;
        state.saved_in = identity(&new)?;
        new.write_all((serde_json::to_string(&state)? + "\n").as_bytes())?;
        new.sync_all()?;
        std::fs::rename(&temporary, &self.path)?;
        self.locked = Some(new);
        sync_parent_dir(&self.path)
    }
}

fn lock(path: &Path, options: &mut OpenOptions) -> io::Result<File> {
    // In a shared directory, another user could have made the name a link to any file.
    let file = options.read(true).write(true).custom_flags(libc::O_NOFOLLOW).open(path)?;
    match file.try_lock() {
        // Another process may have replaced and unlocked the file since it was opened.
        Ok(()) if has_name(&file, path) => Ok(file),
        Ok(()) | Err(TryLockError::WouldBlock) => Err(in_use()),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Identifies a file by its inode, link count and creation time (if available). A copy or a hard link changes the
/// result, but a rename does not.
fn identity(file: &File) -> io::Result<String> {
    let file = file.metadata()?;
    let created = file.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok()).unwrap_or_default();
    Ok(format!("{}/{}/{}", file.ino(), file.nlink(), created.as_nanos()))
}

fn has_name(file: &File, path: &Path) -> bool {
    matches!((file.metadata(), path.metadata()), (Ok(open), Ok(named)) if open.ino() == named.ino())
}

fn sync_parent_dir(path: &Path) -> io::Result<()> {
    File::open(path.with_file_name("."))?.sync_all()
}

fn in_use() -> io::Error {
    io::Error::other("another `seedlog produce --resume` uses it")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_first_runs_only_one_saves_and_it_keeps_the_lock_over_its_saves() {
        let dir = tempfile::tempdir().unwrap();
        let input = dir.path().join("a.log");
        let state = |producer_id| ResumeState { producer_id, sent_records: vec![0], ..ResumeState::default() };
        let is_in_use = |failure: Failure| failure.to_string().ends_with("uses it");
        // A killed run has left this file.
        std::fs::write(dir.path().join("a.log.seedlog.new"), [b'x'; 5000]).unwrap();
        let [mut first, mut second] = [(); 2].map(|()| StateFile::open(&input, false).unwrap().0);
        for producer_id in [1, 2] {
            first.save(state(producer_id)).unwrap();
            assert!(
                is_in_use(second.save(state(9)).unwrap_err()) && is_in_use(StateFile::open(&input, false).unwrap_err())
            );
            let saved: ResumeState = serde_json::from_slice(&std::fs::read(path_of(&input)).unwrap()).unwrap();
            assert_eq!(saved.producer_id, producer_id);
        }
        drop(first);
        assert!(is_in_use(second.save(state(9)).unwrap_err()));
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
