//! A copy of the source tree with one patch applied, or with several behind a switch. Only files that differ are
//! written, so that the next build is short.

use super::switch::SwitchedSource;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

pub struct SourceTree {
    root: PathBuf,
    pub path: PathBuf,
}

/// A planted bug or a mutant: the files that it changes, with their new text.
pub struct SourceVariant {
    pub name: String,
    pub files: BTreeMap<PathBuf, String>,
}

/// The root of the current git work tree.
pub fn root() -> Result<PathBuf, String> {
    let root = git(Path::new("."), &["rev-parse", "--show-toplevel"])?;
    Ok(String::from_utf8_lossy(&root).trim_end().into())
}

impl SourceTree {
    /// Creates the copy under `directory`, next to its own target directory. With a shared target directory, cargo
    /// would confuse the crates of both trees and could leave a patched crate in the normal build.
    pub fn new(root: &Path, directory: &Path) -> Result<SourceTree, String> {
        let path = directory.join("tree");
        let target = directory.join("target");
        let is_new = !target.exists();
        for directory in [&path, &target] {
            std::fs::create_dir_all(directory).map_err(|error| format!("{}: {error}", directory.display()))?;
        }

        let built = root.join("target/sim");
        if is_new && built.exists() {
            // Reuses the built dependencies, which saves minutes.
            run("cp", &target, &["-a".as_ref(), built.as_os_str(), ".".as_ref()])?;
        }

        let link = path.join("target");
        if !link.is_symlink() {
            std::os::unix::fs::symlink("../target", &link).map_err(|error| format!("{}: {error}", link.display()))?;
        }
        // Makes the copy a git repository of its own; otherwise git would list the files of the surrounding one.
        git(&path, &["init", "--quiet"])?;
        Ok(SourceTree { root: root.to_owned(), path })
    }

    /// Copies the current tree and applies this patch.
    pub fn apply_patch(&self, patch: &Path) -> Result<(), String> {
        self.refresh(&self.variant_from_patch(patch)?.files)
    }

    /// Copies the current tree and puts the variants behind a switch. Returns the names of those that allow this.
    pub fn apply_switched(&self, variants: &[SourceVariant]) -> Result<BTreeSet<String>, String> {
        let mut files = BTreeMap::new();
        let mut switched = BTreeSet::new();
        for variant in variants {
            let mut changes = Vec::new();
            for (file, patched) in &variant.files {
                let original = SwitchedSource::new(&read(&self.root.join(file))?);
                changes.push(original.change(&variant.name, patched).map(|change| (file.clone(), original, change)));
            }
            if let Some(changes) = changes.into_iter().collect::<Option<Vec<_>>>() {
                for (file, original, change) in changes {
                    files.entry(file).or_insert(original).add(change);
                }
                switched.insert(variant.name.clone());
            }
        }
        self.refresh(&files.into_iter().map(|(file, switched)| (file, switched.source())).collect())?;
        Ok(switched)
    }

    /// Applies a patch to temporary copies of its files. The variant is named after the patch's file.
    pub fn variant_from_patch(&self, patch: &Path) -> Result<SourceVariant, String> {
        let scratch = tempfile::tempdir().map_err(|error| format!("a temporary directory: {error}"))?;
        let scratch = scratch.path();
        let text = read(patch)?;
        let files: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("+++ b/")).collect();
        for file in &files {
            copy(&self.root.join(file), &scratch.join(file))?;
        }

        // Without a repository of its own, git would apply the patch to a surrounding one.
        git(scratch, &["init", "--quiet"])?;
        run("git", scratch, &["apply".as_ref(), patch.as_os_str()])?;
        let files = files.into_iter().map(|file| Ok((file.into(), read(&scratch.join(file))?)));
        let name = patch.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        Ok(SourceVariant { name, files: files.collect::<Result<_, String>>()? })
    }

    /// Makes the copy equal to the current tree, except for the files in `changed`.
    fn refresh(&self, changed: &BTreeMap<PathBuf, String>) -> Result<(), String> {
        let listed = git(&self.root, &["ls-files", "-z", "--cached", "--others", "--exclude-standard"])?;
        let listed = String::from_utf8(listed).map_err(|error| format!("git ls-files: {error}"))?;
        // Cargo also reads the `.cargo` of the directories above, and would merge the two.
        let files = listed.split('\0').filter(|file| !file.is_empty() && !file.starts_with(".cargo/"));
        let files: BTreeSet<PathBuf> = files.map(PathBuf::from).filter(|file| self.root.join(file).is_file()).collect();
        for file in self.files()? {
            if !files.contains(&file) {
                remove(&self.path.join(file))?;
            }
        }
        files.iter().try_for_each(|file| match changed.get(file) {
            Some(text) => update(&self.path.join(file), text.as_bytes()),
            None => copy(&self.root.join(file), &self.path.join(file)),
        })
    }

    /// The files that the copy has now.
    fn files(&self) -> Result<Vec<PathBuf>, String> {
        let listed = git(&self.path, &["ls-files", "-z", "--others", "--exclude", "/target"])?;
        let listed = String::from_utf8(listed).map_err(|error| format!("git ls-files: {error}"))?;
        Ok(listed.split('\0').filter(|file| !file.is_empty()).map(PathBuf::from).collect())
    }
}

pub fn read(file: &Path) -> Result<String, String> {
    std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))
}

fn copy(from: &Path, to: &Path) -> Result<(), String> {
    update(to, &std::fs::read(from).map_err(|error| format!("{}: {error}", from.display()))?)
}

fn update(to: &Path, bytes: &[u8]) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("{}: {error}", to.display());
    if std::fs::read(to).is_ok_and(|there| there == bytes) {
        return Ok(());
    }
    std::fs::create_dir_all(to.parent().unwrap_or(to)).map_err(failed)?;
    std::fs::write(to, bytes).map_err(failed)
}

/// Also removes the directories that become empty, because cargo takes each one in `crates` for a package.
fn remove(file: &Path) -> Result<(), String> {
    std::fs::remove_file(file).map_err(|error| format!("{}: {error}", file.display()))?;
    _ = file.ancestors().skip(1).try_for_each(std::fs::remove_dir);
    Ok(())
}

fn git(directory: &Path, arguments: &[&str]) -> Result<Vec<u8>, String> {
    run("git", directory, arguments)
}

fn run(program: &str, directory: &Path, arguments: &[impl AsRef<OsStr>]) -> Result<Vec<u8>, String> {
    let output = Command::new(program).current_dir(directory).args(arguments).output();
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let arguments: Vec<_> = arguments.iter().map(|argument| argument.as_ref().to_string_lossy()).collect();
    Err(format!("{program} {}: {}", arguments.join(" "), String::from_utf8_lossy(&output.stderr).trim_end()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tree_has_one_patch_at_a_time_and_no_deleted_files() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().join("root");
        let write = |file: &str, text: &str| {
            let file = root.join(file);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, text).unwrap();
        };
        let patch = |old: &str, new: &str| {
            format!(
                "Planted bug\n\ndiff --git a/src/x b/src/x\n--- a/src/x\n+++ b/src/x\n@@ -1 +1 @@\n-{old}\n+{new}\n"
            )
        };
        write("src/x", "sound\n");
        write("old/y", "there\n");
        write(".cargo/config.toml", "[alias]\n");
        write("one.patch", &patch("sound", "broken"));
        write("other.patch", &patch("sound", "odd"));
        write("third.patch", &patch("unsound", "odd"));
        git(&root, &["init", "--quiet"]).unwrap();
        let tree = SourceTree::new(&root, &directory.path().join("bugs")).unwrap();
        let there = |file: &str| std::fs::read_to_string(tree.path.join(file)).ok();
        for (name, text) in [("one.patch", "broken\n"), ("other.patch", "odd\n")] {
            tree.apply_patch(&root.join(name)).unwrap();
            assert_eq!((there("src/x"), there("old/y")), (Some(text.to_owned()), Some("there\n".to_owned())));
        }
        assert!(there(".cargo/config.toml").is_none());
        std::fs::remove_file(root.join("old/y")).unwrap();
        assert!(tree.apply_patch(&root.join("third.patch")).is_err());
        tree.apply_patch(&root.join("one.patch")).unwrap();
        assert_eq!(there("src/x"), Some("broken\n".to_owned()));
        assert!(!tree.path.join("old").exists());
        assert_eq!(std::fs::read_to_string(root.join("src/x")).unwrap(), "sound\n");
    }
}
