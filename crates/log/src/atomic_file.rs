//! Checksummed files that are replaced atomically, by writing a temporary file and renaming it. Examples are `vote`,
//! `start`, `identity`, and the `.state` file of a segment.
//!
//! ```text
//! | magic 8 bytes | length of the body u32 | CRC-32C of magic, length and body u32 | body |
//! ```

use crate::error::OpenError;
use seedlog_runtime::disk::{Disk, OpenMode};
use std::io;
use std::path::{Path, PathBuf};

pub(crate) const HEADER_BYTES: usize = 16;
/// A larger file is read only if its header confirms the length, so that damage cannot exhaust the memory.
const SMALL_BYTES_MAX: u64 = 1 << 20;
const WRONG_LENGTH: &str = "its length does not match its header";

/// Creates or replaces the file at `path`, durably. After a crash, the file contains either the old body or the new
/// one.
pub fn replace(disk: &dyn Disk, path: &Path, magic: [u8; 8], body: &[u8]) -> io::Result<()> {
    replace_bytes(disk, path, &encode(magic, body))
}

/// As [`replace`], for a file with exactly these bytes.
pub fn replace_bytes(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = temporary_path(path);
    if disk.exists(&temporary)? {
        disk.remove(&temporary)?;
    }

    let file = disk.open(&temporary, OpenMode::CreateNew)?;
    let written = file.write_all_at(bytes, 0).and_then(|()| file.sync_data());
    if let Err(error) = written {
        // A partial file would only take space on a disk that may be full.
        let _ = disk.remove(&temporary);
        return Err(error);
    }

    disk.rename(&temporary, path)?;
    disk.sync_dir(path.parent().unwrap_or(Path::new("/")))
}

/// The body of the file at `path`; `None` if the file does not exist.
///
/// # Errors
/// [`OpenError::DamagedFile`] if the content has changed since it was written, [`OpenError::Io`] if it cannot be read.
pub fn read(disk: &dyn Disk, path: &Path, magic: [u8; 8]) -> Result<Option<Vec<u8>>, OpenError> {
    read_any(disk, path, Some(magic))
}

/// Checks a file whatever its magic is.
///
/// # Errors
/// The same as for [`read`].
pub fn check(disk: &dyn Disk, path: &Path) -> Result<(), OpenError> {
    read_any(disk, path, None).map(drop)
}

fn read_any(disk: &dyn Disk, path: &Path, magic: Option<[u8; 8]>) -> Result<Option<Vec<u8>>, OpenError> {
    let io = |error| OpenError::Io { what: "read", path: path.to_owned(), error };
    let file = match disk.open(path, OpenMode::Read) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file.map_err(io)?,
    };

    let length = file.len().map_err(io)?;
    if length > SMALL_BYTES_MAX {
        let mut body_bytes = [0; 4];
        file.read_exact_at(&mut body_bytes, 8).map_err(io)?;
        if length != HEADER_BYTES as u64 + u64::from(u32::from_le_bytes(body_bytes)) {
            return Err(OpenError::DamagedFile { path: path.to_owned(), what: WRONG_LENGTH });
        }
    }

    let mut bytes = vec![0; length as usize];
    file.read_exact_at(&mut bytes, 0).map_err(io)?;
    decode(magic, &bytes).map_err(|what| OpenError::DamagedFile { path: path.to_owned(), what })?;
    bytes.drain(..HEADER_BYTES);
    Ok(Some(bytes))
}

/// The file that [`replace`] writes before it renames it. No code reads such a file, and it can be removed at any time.
pub(crate) fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".tmp");
    PathBuf::from(name)
}

/// Returns the content of a file: the header, followed by `body`.
pub fn encode(magic: [u8; 8], body: &[u8]) -> Vec<u8> {
    let mut out = magic.to_vec();
    out.extend_from_slice(&(body.len() as u32).to_le_bytes());
    out.extend_from_slice(&crc(&out, body).to_le_bytes());
    out.extend_from_slice(body);
    out
}

fn crc(head: &[u8], body: &[u8]) -> u32 {
    let mut digest = crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc32Iscsi);
    digest.update(head);
    digest.update(body);
    digest.finalize() as u32
}

/// Checks the content of a file, and returns its body. Accepts any magic if `magic` is `None`.
///
/// # Errors
/// The reason, if the bytes are damaged or belong to another kind of file.
pub fn decode(magic: Option<[u8; 8]>, bytes: &[u8]) -> Result<&[u8], &'static str> {
    let (head, rest) = bytes.split_at_checked(12).ok_or("it is too short")?;
    let (stored, body) = rest.split_at_checked(4).ok_or("it is too short")?;
    if magic.is_some_and(|magic| head[..8] != magic) {
        return Err("it is another kind of file");
    }
    if head[8..] != (body.len() as u32).to_le_bytes() {
        return Err(WRONG_LENGTH);
    }
    if stored != crc(head, body).to_le_bytes() {
        return Err("its checksum does not match");
    }
    Ok(body)
}
