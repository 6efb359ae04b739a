//! Flags, checks and messages for the new data directory that `seedlog backup restore` and `seedlog cluster recover`
//! create.

use crate::failure::Failure;
use clap::Args;
use seedlog_agent::FoundedCluster;
use seedlog_log::{DataDir, OpenError};
use seedlog_runtime::disk::Disk;
use std::fmt::Display;
use std::io;
use std::path::Path;

#[derive(Debug, Args)]
pub struct VotersFlag {
    /// Accept writes once a majority of this many nodes has joined [default: as many as the old cluster had voters]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=7))]
    pub voters: Option<u32>,
}

/// Says when the new cluster accepts writes.
pub fn first_write_text(founded: &FoundedCluster) -> String {
    match founded.voters / 2 + 1 {
        1 => "It accepts writes at once, or with --bootstrap-expect once a majority of those nodes has joined.".into(),
        voters => format!("It accepts writes once {voters} nodes vote, and at least a majority of --bootstrap-expect."),
    }
}

/// Checks that `dir` is missing or empty, so that [`incomplete`] never tells the operator to delete other files.
///
/// # Errors
/// Why the directory cannot be used.
pub fn check(disk: &dyn Disk, dir: &Path) -> Result<(), String> {
    let files = match disk.list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        files => files.map_err(|error| error.to_string())?,
    };

    // A new ext4 volume has this directory.
    if files.iter().all(|name| name == "lost+found") {
        return Ok(());
    }

    Err(match DataDir::read_identity(disk, dir) {
        Err(unfinished @ OpenError::Unfinished { .. }) => unfinished.to_string(),
        _ => format!("{} is not empty: choose another directory", dir.display()),
    })
}

/// The failure of a command that has begun to fill `dir`.
pub fn incomplete(dir: &Path, why: impl Display) -> Failure {
    Failure::new(format!("{why}; {} is incomplete: delete it before you try again", dir.display()))
}
