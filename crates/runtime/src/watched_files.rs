//! [`WatchedFiles`]: small files that an operator changes while the node runs, such as keys, certificates and policies.

use crate::disk::{Disk, OpenMode};
use crate::{Mutex, clock, text};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How often the files are read. The contents are compared, so it does not matter how a file is replaced: Kubernetes
/// changes a symbolic link to the directory, other tools rename a file or write into it.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// A change counts when the files have had the same contents for this long. Otherwise a half-written file would count.
const SETTLE_TIME: Duration = Duration::from_millis(100);

static REJECTION_REASONS: Mutex<BTreeMap<Arc<[PathBuf]>, String>> = Mutex::new(BTreeMap::new());

/// Why this process does not use the current contents of some watched files. Each reason names its file.
pub fn rejection_reasons() -> Vec<String> {
    REJECTION_REASONS.lock().values().cloned().collect()
}

/// Files that are read together, and again after each change.
pub struct WatchedFiles {
    disk: Arc<dyn Disk>,
    paths: Arc<[PathBuf]>,
    last: Contents,
}

/// The text of each file, in the order of the paths.
type Contents = Result<Vec<String>, UnreadableFile>;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot read {}: {why}", path.display())]
pub struct UnreadableFile {
    pub path: PathBuf,
    pub why: String,
}

impl WatchedFiles {
    /// Reads the files, whose paths are absolute.
    ///
    /// # Errors
    /// If one of them cannot be read, or is larger than 1 MiB.
    pub async fn open(disk: Arc<dyn Disk>, paths: Vec<PathBuf>) -> Result<(WatchedFiles, Vec<String>), UnreadableFile> {
        let mut files = WatchedFiles { disk, paths: paths.into(), last: Ok(Vec::new()) };
        files.last = files.read().await;
        let contents = files.last.clone()?;
        Ok((files, contents))
    }

    /// Waits until the contents of a file change, and returns the new contents of all files. Can be cancelled and
    /// called again.
    ///
    /// # Errors
    /// When a file can no longer be read. The next call waits until this changes.
    pub async fn changed(&mut self) -> Result<Vec<String>, UnreadableFile> {
        loop {
            clock::sleep(POLL_EVERY).await;
            let mut read = self.read().await;
            while read != self.last {
                clock::sleep(SETTLE_TIME).await;
                let again = self.read().await;
                if read == again {
                    self.last = again;
                    return read;
                }
                read = again;
            }
        }
    }

    /// Notes for [`rejection_reasons`] why the newest contents are not used; `None` if they are.
    pub fn note_rejection(&self, why: Option<impl ToString>) {
        let mut rejection_reasons = REJECTION_REASONS.lock();
        match why {
            Some(why) => rejection_reasons.insert(self.paths.clone(), why.to_string()),
            None => rejection_reasons.remove(&self.paths),
        };
    }

    async fn read(&self) -> Contents {
        let disk = self.disk.clone();
        let paths = self.paths.clone();
        crate::blocking(move || paths.iter().map(|path| read(&*disk, path)).collect()).await
    }
}

fn read(disk: &dyn Disk, path: &Path) -> Result<String, UnreadableFile> {
    let unreadable = |why| UnreadableFile { path: path.to_owned(), why };
    let read = || {
        let file = disk.open(path, OpenMode::Read)?;
        let mut bytes = vec![0; file.len()?.min(text::FILE_BYTES_MAX + 1) as usize];
        file.read_exact_at(&mut bytes, 0)?;
        text::read(&bytes[..])
    };
    read().map_err(|error: io::Error| unreadable(cause(&error)))
}

/// The error without the path, which the disk adds.
fn cause(error: &io::Error) -> String {
    let disk_error = error.get_ref().and_then(|error| error.downcast_ref::<crate::disk::DiskError>());
    disk_error.map_or_else(|| error.to_string(), |disk_error| disk_error.cause.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    #[tokio::test]
    async fn each_change_is_reported_once_however_the_file_was_changed() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        for (version, text) in [("1", "old"), ("2", "new")] {
            std::fs::create_dir(at(version)).unwrap();
            std::fs::write(at(version).join("key"), text).unwrap();
        }
        std::os::unix::fs::symlink(at("1"), at("now")).unwrap();
        std::fs::write(at("policy"), "a").unwrap();
        let paths = vec![at("now").join("key"), at("policy")];
        let (mut files, read) = WatchedFiles::open(Arc::new(RealDisk::new()), paths).await.unwrap();
        assert_eq!(read, ["old", "a"]);
        // As Kubernetes does it.
        std::os::unix::fs::symlink(at("2"), at("next")).unwrap();
        std::fs::rename(at("next"), at("now")).unwrap();
        assert_eq!(files.changed().await.unwrap(), ["new", "a"]);
        std::fs::write(at("policy"), "b").unwrap();
        assert_eq!(files.changed().await.unwrap(), ["new", "b"]);
        std::fs::remove_file(at("policy")).unwrap();
        let error = files.changed().await.unwrap_err().to_string();
        assert!(error.starts_with(&format!("cannot read {}: No such file", at("policy").display())), "{error}");
        std::fs::write(at("policy"), "b").unwrap();
        assert_eq!(files.changed().await.unwrap(), ["new", "b"]);
    }

    #[tokio::test]
    async fn a_large_file_is_refused_with_the_limit() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("policy");
        std::fs::File::create(&path).unwrap().set_len(text::FILE_BYTES_MAX + 1).unwrap();
        let error = WatchedFiles::open(Arc::new(RealDisk::new()), vec![path]).await.map(drop).unwrap_err();
        assert_eq!(error.why, "it has more than 1048576 bytes, which is the limit");
    }
}
