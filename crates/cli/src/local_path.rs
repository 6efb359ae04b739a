//! Refuses a path that a command would create on this machine, although the user means another place.

use crate::failure::Failure;
use std::path::{Path, PathBuf};

/// The absolute form of `given`. `expected` tells the user what the argument may be.
pub fn absolute(given: &Path, expected: &str) -> Result<PathBuf, Failure> {
    let text = given.to_string_lossy();
    // As scp and rsync do, the command takes a colon before the first slash for the end of a host or a scheme.
    // Only a shell expands `~`, and a service or a quoted argument has none.
    if text == "-" || text.split('/').next().is_some_and(|first| first.contains(':') || first == "~") {
        return Err(Failure::usage(format!(
            "{text:?} is not {expected}; for a local path of this name, write ./{text}"
        )));
    }
    std::path::absolute(given).map_err(|error| Failure::usage(format!("{text:?}: {error}")))
}
