//! Reads and writes the files of `seedlog certs`. Each file is written under a temporary name, synced, and then
//! renamed. No file is overwritten without `--force`.

// Only the log's files must be accessed through the runtime's disk. Certificates are accessed directly.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use crate::args::local_path;
use crate::failure::Failure;
use std::fs::Permissions;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

/// A file to write.
pub struct NewFile {
    pub path: PathBuf,
    pub text: String,
    /// Only its owner may read a secret file.
    pub secret: bool,
}

impl NewFile {
    pub fn public(path: PathBuf, text: String) -> NewFile {
        NewFile { path, text, secret: false }
    }

    pub fn secret(path: PathBuf, text: String) -> NewFile {
        NewFile { path, text, secret: true }
    }
}

/// Writes all files or, if one of them exists and `force` is not set, none.
pub fn write(files: &[NewFile], force: bool) -> Result<(), Failure> {
    if let Some(file) = files.iter().find(|file| !force && path_exists(&file.path)) {
        return Err(already_exists_failure(&file.path));
    }

    // All files are complete before the first gets its name, so that a key and its certificate change almost at once.
    let written: Result<Vec<NamedTempFile>, Failure> = files
        .iter()
        .map(|file| write_temporary(file).map_err(|error| io_failure("write", &file.path, &error)))
        .collect();
    for (temporary, NewFile { path, .. }) in written?.into_iter().zip(files) {
        let named = if force { temporary.persist(path) } else { temporary.persist_noclobber(path) };
        named.map_err(|error| match error.error.kind() {
            io::ErrorKind::AlreadyExists => already_exists_failure(path),
            _ => io_failure("write", path, &error.error),
        })?;
    }

    for file in files {
        sync_parent_dir(&file.path).map_err(|error| io_failure("write", &file.path, &error))?;
    }
    Ok(())
}

fn dir_of(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Lets a new file or directory survive a power loss.
fn sync_parent_dir(path: &Path) -> io::Result<()> {
    std::fs::File::open(dir_of(path))?.sync_all()
}

fn write_temporary(file: &NewFile) -> io::Result<NamedTempFile> {
    let mode = if file.secret { 0o600 } else { 0o644 };
    let dir = dir_of(&file.path);
    let mut temporary =
        tempfile::Builder::new().prefix(".seedlog-").permissions(Permissions::from_mode(mode)).tempfile_in(dir)?;
    temporary.write_all(file.text.as_bytes())?;
    temporary.as_file().sync_all()?;
    Ok(temporary)
}

pub fn path_exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

pub fn create_dir(dir: &Path) -> Result<(), Failure> {
    local_path::absolute(dir, "a local directory")?;
    let missing: Vec<&Path> = dir.ancestors().take_while(|dir| !path_exists(dir)).collect();
    let created = std::fs::create_dir_all(dir).and_then(|()| missing.into_iter().try_for_each(sync_parent_dir));
    created.map_err(|error| io_failure("create the directory", dir, &error))
}

pub fn read(path: &Path) -> Result<String, Failure> {
    seedlog_runtime::tls::read_pem(path).map_err(Failure::new)
}

fn already_exists_failure(path: &Path) -> Failure {
    Failure::new(format!("{} already exists; nothing was written (--force replaces it)", path.display()))
}

fn io_failure(what: &str, path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("cannot {what} {}: {error}", path.display()))
}
