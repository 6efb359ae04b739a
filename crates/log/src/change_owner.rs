//! Gives a log to another node. Each store names its owner, and recovery refuses the stores of another node.

use crate::error::OpenError;
use crate::identity::Identity;
use crate::segment::files::read_store_header;
use crate::segment::name::{parse_name, path};
use seedlog_runtime::disk::{Disk, OpenMode};
use std::path::Path;

/// Makes `owner` the owner of all stores in `dir`, durably. Their entries stay as they are. A crash can leave stores of
/// both owners, which no node accepts; a second call completes the change.
///
/// # Errors
/// [`OpenError::DamagedFile`] if a store has no sound header, and [`OpenError::Io`].
pub fn change_owner(disk: &dyn Disk, dir: &Path, owner: Identity) -> Result<(), OpenError> {
    let names = disk.list(dir).map_err(|error| OpenError::Io { what: "list", path: dir.to_owned(), error })?;
    for name in &names {
        let Some((first_index, "store")) = parse_name(name) else { continue };
        let store = path(dir, first_index, "store");
        let mut header = read_store_header(disk, &store, first_index)?;
        header.owner = owner;

        // The checksums in the store depend on the salt and the positions, which stay the same.
        let written = disk.open(&store, OpenMode::ReadWrite).and_then(|file| {
            file.write_all_at(&header.encode(), 0)?;
            file.sync_data()
        });
        written.map_err(|error| OpenError::Io { what: "write", path: store, error })?;
    }
    Ok(())
}
