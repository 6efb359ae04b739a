//! Stores a backup in a directory, for example on a mounted disk. Files are replaced atomically, and a lock file keeps
//! out concurrent backups. The methods are documented on [`Target`](super::Target).

use crate::error::Error;
use bytes::Bytes;
use seedlog_log::atomic_file;
use seedlog_runtime::blocking;
use seedlog_runtime::disk::{Disk, Lock, OpenMode};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub struct Directory {
    disk: Arc<dyn Disk>,
    pub dir: PathBuf,
    lock: Option<Box<dyn Lock>>,
}

impl Directory {
    pub fn new(disk: Arc<dyn Disk>, dir: &Path) -> Directory {
        Directory { disk, dir: dir.to_owned(), lock: None }
    }

    /// Creates the directory if it is missing, and locks it.
    pub async fn lock(&mut self) -> Result<(), Error> {
        let disk = self.disk.clone();
        let dir = self.dir.clone();
        let locked = blocking(move || disk.create_dir_all(&dir).and_then(|()| disk.lock(&dir.join("lock")))).await;

        let lock = locked.map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => Error::Busy { target: self.dir.display().to_string() },
            _ => file_error("write to", &self.dir, error),
        })?;
        self.lock = Some(lock);
        Ok(())
    }

    pub async fn read(&self, file: &str) -> Result<Option<Bytes>, Error> {
        let disk = self.disk.clone();
        let path = self.dir.join(file);
        blocking(move || match read(&*disk, &path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            bytes => bytes.map(Some).map_err(|error| file_error("read", &path, error)),
        })
        .await
    }

    pub async fn sizes(&self, suffix: &'static str) -> Result<BTreeMap<String, u64>, Error> {
        let disk = self.disk.clone();
        let dir = self.dir.clone();
        blocking(move || {
            let files = disk.list(&dir).map_err(|error| file_error("list", &dir, error))?;
            let mut sizes = BTreeMap::new();
            for file in files.into_iter().filter(|file| file.ends_with(suffix)) {
                let path = dir.join(&file);
                let size = disk.open(&path, OpenMode::Read).and_then(|opened| opened.len());
                let size = size.map_err(|error| file_error("read", &path, error))?;
                sizes.insert(file, size);
            }
            Ok(sizes)
        })
        .await
    }

    pub async fn write(&self, file: &str, bytes: Bytes) -> Result<(), Error> {
        let disk = self.disk.clone();
        let path = self.dir.join(file);
        blocking(move || {
            atomic_file::replace_bytes(&*disk, &path, &bytes).map_err(|error| file_error("write", &path, error))
        })
        .await
    }
}

fn file_error(what: &'static str, path: &Path, error: io::Error) -> Error {
    Error::File { what, file: path.display().to_string(), error: error.into() }
}

fn read(disk: &dyn Disk, path: &Path) -> io::Result<Bytes> {
    // Evict the file from the page cache, so that verification sees what is really on the disk.
    disk.forget_cached(path);
    let file = disk.open(path, OpenMode::Read)?;
    let mut bytes = vec![0; file.len()? as usize];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes.into())
}
