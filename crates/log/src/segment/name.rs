//! The names of a segment's files: `<index of the first entry, 20 digits>.<store, index, state or closed>`.

use std::path::{Path, PathBuf};

pub(crate) fn path(dir: &Path, first_index: u64, extension: &str) -> PathBuf {
    dir.join(format!("{first_index:020}.{extension}"))
}

/// The first index and the extension. `None` if this is not the name of a segment's file.
pub(crate) fn parse_name(name: &str) -> Option<(u64, &str)> {
    let (stem, extension) = name.split_once('.')?;
    let digits = stem.len() == 20 && stem.bytes().all(|b| b.is_ascii_digit());
    let is_known = matches!(extension, "store" | "index" | "state" | "closed");
    (digits && is_known).then(|| Some((stem.parse().ok()?, extension)))?
}
