//! Opens the data directory at startup, or checks whether a node could open it.

use crate::config::Config;
use crate::error::StartError;
use crate::ids::new_node_id;
use seedlog_log::{DataDir, Identity, OpenError};
use seedlog_raft::check_small_files;
use seedlog_runtime::disk::{Disk, OpenMode};
use seedlog_runtime::ids::ClusterId;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Runs the startup checks on the data directory, but reads no segment and changes no file.
///
/// # Errors
/// The error with which startup would fail. [`OpenError::Locked`] if a node is using the directory.
pub async fn check_data_dir(config: &Config, disk: Arc<dyn Disk>) -> Result<(), StartError> {
    let existing = open_if_exists(config, disk.clone()).await?;
    let Some(data_dir) = existing.filter(DataDir::has_log) else { return Ok(()) };

    let root = config.data_dir.clone();
    let checked = seedlog_runtime::blocking(move || {
        check_small_files(disk.clone(), &root)?;
        check_newest_segment_is_writable(&*disk, &data_dir.raft_dir())
    });
    Ok(checked.await?)
}

/// A node that once ran as another user leaves files that its usual user cannot write.
fn check_newest_segment_is_writable(disk: &dyn Disk, dir: &Path) -> Result<(), OpenError> {
    let names = disk.list(dir).map_err(|error| OpenError::Io { what: "list", path: dir.to_owned(), error })?;
    let Some(newest) = names.iter().filter(|name| name.ends_with(".store")).max() else { return Ok(()) };
    let path = dir.join(newest);
    disk.open(&path, OpenMode::ReadWrite).map(drop).map_err(|error| OpenError::Io { what: "open", path, error })
}

/// Opens the data directory. `None` if there is none yet, and the node may create it.
pub async fn open_if_exists(config: &Config, disk: Arc<dyn Disk>) -> Result<Option<DataDir>, StartError> {
    if is_data_dir(disk.clone(), config.data_dir.clone()).await? {
        let data_dir = open_data_dir(config, disk).await?;
        return Ok(Some(data_dir));
    }

    let can_find_cluster = config.bootstrap || !config.join.is_empty() || !config.bootstrap_expect.is_empty();
    if !can_find_cluster {
        return Err(StartError::nothing_to_join(config));
    }
    Ok(None)
}

async fn is_data_dir(disk: Arc<dyn Disk>, root: PathBuf) -> Result<bool, StartError> {
    seedlog_runtime::blocking(move || {
        if DataDir::exists(&*disk, &root)? {
            return Ok(true);
        }
        let is_backup = disk.exists(&root.join("manifest")).unwrap_or_default();
        if is_backup { Err(StartError::Backup { dir: root }) } else { Ok(false) }
    })
    .await
}

/// Opens the data directory, and creates it with a new node id if it does not exist.
pub async fn open_data_dir(config: &Config, disk: Arc<dyn Disk>) -> Result<DataDir, StartError> {
    let root = config.data_dir.clone();
    // The node has no cluster yet.
    let fresh = Identity { cluster_id: ClusterId::NONE, node_id: new_node_id() };
    Ok(seedlog_runtime::blocking(move || DataDir::open(&disk, &root, || fresh)).await?)
}
