//! The files of a node that has been idle for a while: `node verify` finds them sound and complete, and no other node
//! can take them for its own.

use crate::model::RecordCounts;
use seedlog_log::{Config, DataDir, Identity};
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::ids::NodeId;
use std::error::Error;
use std::path::Path;
use std::sync::Arc;

/// Checks the data directory `root`. The check works on a copy, so the node's disk is not changed.
///
/// # Errors
/// A description of what is wrong.
pub fn check(disk: &SimDisk, root: &Path, owner: Identity, expected: RecordCounts) -> Result<(), Box<dyn Error>> {
    let copy = SimDisk::new(0);
    disk.copy_to(&copy, Path::new("/"))?;

    let report = seedlog_log::verify_data_dir(&copy, root)?;
    if !report.is_sound() {
        return Err(format!("they have the damage {:?} {:?}", report.damage, report.damaged_files).into());
    }
    let found = report.end.map(|end| RecordCounts { kept: end.kept_records, appended: end.appended_records });
    if found != Some(expected) {
        return Err(format!("they have {found:?}, expected {expected:?}").into());
    }

    let stranger = Config { owner: Identity { node_id: NodeId(!owner.node_id.0), ..owner }, ..Config::default() };
    if seedlog_log::open(Arc::new(copy), &DataDir::raft_dir_of(root), stranger).is_ok() {
        return Err("another node can open them".into());
    }
    Ok(())
}
