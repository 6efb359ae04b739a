//! Validates a path at which a command will create files. It rejects a path that looks remote, such as `host:dir`, but
//! would be created on this machine, and a path inside a node's log directory.

use crate::failure::Failure;
use std::path::{Component, Path, PathBuf};

/// The absolute form of `given`. `expected` tells the user what the argument may be.
pub fn absolute(given: &Path, expected: &str) -> Result<PathBuf, Failure> {
    let text = given.to_string_lossy();
    // As in scp and rsync, a colon before the first slash marks a host or a scheme. Only a shell expands `~`, so it
    // stays literal in a service definition or a quoted argument.
    if text == "-" || text.split('/').next().is_some_and(|first| first.contains(':') || first.starts_with('~')) {
        return Err(Failure::usage(format!(
            "{text:?} is not {expected}; for a local path of this name, write ./{text}"
        )));
    }

    let path = std::path::absolute(given).map_err(|error| Failure::usage(format!("{text:?}: {error}")))?;
    // Other files in a node's log would be lost with the node's data directory.
    let real = resolved(&path);
    match real.ancestors().find(|dir| dir.ends_with("raft") && dir.with_file_name("identity").exists()) {
        Some(log) => Err(Failure::usage(format!("{text:?} is in {}, which holds the log of a node", log.display()))),
        None => Ok(path),
    }
}

/// A path from a setting, in which no shell has expanded anything. `None` if it is empty, or has a variable, another
/// user's home, or a line of TOML that a YAML file has joined to it. A path that exists as it is written stays so, because a node may have its data there.
pub fn expand(text: &str) -> Option<PathBuf> {
    let path = Path::new(text);
    match path.strip_prefix("~") {
        _ if path.exists() => Some(path.to_owned()),
        _ if text.contains(" = ") => None,
        Ok(in_home) => Some(std::env::home_dir()?.join(in_home)),
        Err(_) if text.is_empty() || text.starts_with(['~', '$']) || text.contains("${") => None,
        Err(_) => Some(path.to_owned()),
    }
}

/// The path without symbolic links and `..`, as it will be when its missing directories are created.
fn resolved(path: &Path) -> PathBuf {
    path.components().fold(PathBuf::new(), |real, part| match part {
        Component::ParentDir => real.parent().unwrap_or(&real).to_owned(),
        part => real.join(part).canonicalize().unwrap_or_else(|_| real.join(part)),
    })
}
