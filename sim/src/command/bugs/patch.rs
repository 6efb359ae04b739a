//! The patches of `sim/bugs`, and the fields of their headers.

use super::tree;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

#[derive(Default)]
pub struct Bug {
    pub name: String,
    pub patch: PathBuf,
    pub breaks: String,
    /// The size of the clusters that show the bug soonest.
    pub nodes: Option<u32>,
    /// The bug shows only where the log is mirrored.
    pub mirror: bool,
    /// The bug shows only with this workload, so each seed gets it.
    pub workload: Option<String>,
    /// A sweep would need thousands of seeds, so a scenario catches the bug instead.
    pub is_rare: bool,
}

impl Bug {
    pub fn all(directory: &Path) -> Result<Vec<Bug>, String> {
        files_with_extension(directory, "patch")?.into_iter().map(Bug::read).collect()
    }

    pub fn find<'a>(bugs: &'a [Bug], name: &str) -> Result<&'a Bug, String> {
        let found = bugs.iter().find(|bug| bug.name == name.trim_end_matches(".patch"));
        found.ok_or_else(|| format!("there is no planted bug {name:?}: see sim/bugs"))
    }

    fn read(patch: PathBuf) -> Result<Bug, String> {
        let text = tree::read(&patch)?;
        let line = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        let nodes = line("Nodes").map(str::parse).transpose();
        let nodes = nodes.map_err(|error| format!("{}: its line \"Nodes\": {error}", patch.display()))?;
        let breaks = line("Breaks").ok_or_else(|| format!("{}: it does not say what it breaks", patch.display()))?;
        Ok(Bug {
            name: patch.file_stem().unwrap_or_default().to_string_lossy().into_owned(),
            breaks: breaks.to_owned(),
            nodes,
            mirror: line("Mirror") == Some("yes"),
            workload: line("Workload").map(str::to_owned),
            is_rare: line("Rare") == Some("yes"),
            patch,
        })
    }
}

pub fn files_with_extension(directory: &Path, extension: &str) -> Result<BTreeSet<PathBuf>, String> {
    let failed = |error: std::io::Error| format!("{}: {error}", directory.display());
    let files = std::fs::read_dir(directory).map_err(failed)?;
    let mut files = files.map(|file| Ok(file.map_err(failed)?.path())).collect::<Result<BTreeSet<_>, String>>()?;
    files.retain(|file| file.extension().is_some_and(|end| end == extension));
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_patch_has_its_header_and_is_found_by_its_name() {
        let bugs = Bug::all(&Path::new(env!("CARGO_MANIFEST_DIR")).join("bugs")).unwrap();
        let nodes = |name: &str| Bug::find(&bugs, name).map(|found| found.nodes);
        assert_eq!(nodes("sync_left_out"), Ok(Some(1)));
        assert_eq!(nodes("sync_left_out.patch"), Ok(Some(1)));
        assert!(nodes("sync_left_in").unwrap_err().contains("sync_left_in"));
    }
}
