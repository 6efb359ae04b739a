//! Opens the data directory for a start, or checks whether a start could open it.

use crate::config::Config;
use crate::error::StartError;
use crate::ids::new_node_id;
use seedlog_log::{DataDir, Identity, OpenError};
use seedlog_raft::check_small_files;
use seedlog_runtime::disk::{Disk, OpenMode};
use std::path::Path;
use std::sync::Arc;

/// Makes the checks of a start on the data directory, but reads no segment and changes no file.
///
/// # Errors
/// The error that a start would have. [`OpenError::Locked`] if a node uses the directory.
pub async fn check_data_dir(config: &Config, disk: Arc<dyn Disk>) -> Result<(), StartError> {
    let Some(data_dir) = open_if_known(config, disk.clone()).await?.filter(DataDir::has_log) else { return Ok(()) };
    let root = config.data_dir.clone();
    let checked = seedlog_runtime::blocking(move || {
        check_small_files(disk.clone(), &root)?;
        check_newest_segment_is_writable(&*disk, &data_dir.group_dir())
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
pub async fn open_if_known(config: &Config, disk: Arc<dyn Disk>) -> Result<Option<DataDir>, StartError> {
    let (looking, root) = (disk.clone(), config.data_dir.clone());
    let is_known = seedlog_runtime::blocking(move || match DataDir::is_one(&*looking, &root)? {
        // Each backup has this file.
        false if looking.exists(&root.join("manifest")).unwrap_or_default() => Err(StartError::Backup { dir: root }),
        is_known => Ok(is_known),
    });
    if is_known.await? {
        return open_data_dir(config, disk).await.map(Some);
    }
    let told_what_to_do = config.bootstrap || !config.join.is_empty() || !config.bootstrap_expect.is_empty();
    if told_what_to_do { Ok(None) } else { Err(StartError::nothing_to_join(config)) }
}

pub async fn open_data_dir(config: &Config, disk: Arc<dyn Disk>) -> Result<DataDir, StartError> {
    let root = config.data_dir.clone();
    // The node has no cluster yet.
    let fresh = Identity { cluster_id: 0, node_id: new_node_id() };
    Ok(seedlog_runtime::blocking(move || DataDir::open(&disk, &root, || fresh)).await?)
}
