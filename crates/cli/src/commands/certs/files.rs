//! Writes and reads the files. No file is overwritten without `--force`.

// These lints are for the log's files. Certificates are the user's.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use crate::failure::Failure;
use seedlog_runtime::text::without_bom;
use std::fs::Permissions;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

/// A file to write.
pub struct New {
    pub path: PathBuf,
    pub text: String,
    /// Only its owner may read a secret file.
    pub secret: bool,
}

impl New {
    pub fn open(path: PathBuf, text: String) -> New {
        New { path, text, secret: false }
    }

    pub fn secret(path: PathBuf, text: String) -> New {
        New { path, text, secret: true }
    }
}

/// Writes all files or, if one of them exists and `force` is not set, none.
pub fn write(files: &[New], force: bool) -> Result<(), Failure> {
    if let Some(file) = files.iter().find(|file| !force && is_there(&file.path)) {
        return Err(exists(&file.path));
    }

    // All files are complete before the first gets its name, so that a key and its certificate change almost at once.
    let written: Result<Vec<NamedTempFile>, Failure> =
        files.iter().map(|file| temporary(file).map_err(|error| cannot("write", &file.path, &error))).collect();
    for (temporary, New { path, .. }) in written?.into_iter().zip(files) {
        let named = if force { temporary.persist(path) } else { temporary.persist_noclobber(path) };
        named.map_err(|error| match error.error.kind() {
            io::ErrorKind::AlreadyExists => exists(path),
            _ => cannot("write", path, &error.error),
        })?;
    }

    for file in files {
        sync_name(&file.path).map_err(|error| cannot("write", &file.path, &error))?;
    }
    Ok(())
}

fn dir_of(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Lets a new file or directory survive a power loss.
fn sync_name(path: &Path) -> io::Result<()> {
    std::fs::File::open(dir_of(path))?.sync_all()
}

fn temporary(file: &New) -> io::Result<NamedTempFile> {
    let mode = if file.secret { 0o600 } else { 0o644 };
    let dir = dir_of(&file.path);
    let mut temporary =
        tempfile::Builder::new().prefix(".seedlog-").permissions(Permissions::from_mode(mode)).tempfile_in(dir)?;
    temporary.write_all(file.text.as_bytes())?;
    temporary.as_file().sync_all()?;
    Ok(temporary)
}

pub fn is_there(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

pub fn create_dir(dir: &Path) -> Result<(), Failure> {
    crate::local_path::absolute(dir, "a local directory")?;
    let missing: Vec<&Path> = dir.ancestors().take_while(|dir| !is_there(dir)).collect();
    let created = std::fs::create_dir_all(dir).and_then(|()| missing.into_iter().try_for_each(sync_name));
    created.map_err(|error| cannot("create the directory", dir, &error))
}

pub fn read(path: &Path) -> Result<String, Failure> {
    let bytes = std::fs::read(path).map_err(|error| cannot("read", path, &error))?;
    Ok(String::from_utf8_lossy(without_bom(&bytes)).into_owned())
}

fn exists(path: &Path) -> Failure {
    Failure::new(format!("{} already exists; nothing was written (--force replaces it)", path.display()))
}

fn cannot(what: &str, path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("cannot {what} {}: {error}", path.display()))
}
