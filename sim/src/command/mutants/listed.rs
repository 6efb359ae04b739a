//! The mutants as `cargo mutants --list --json` prints them (<https://mutants.rs>).

use crate::command::bugs::tree::{SourceVariant, read};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

#[derive(Deserialize)]
pub struct ListedMutant {
    /// As printed, it has a line and a column. [`read_list`] replaces them, so that the name survives other edits.
    pub name: String,
    file: PathBuf,
    span: Span,
    replacement: String,
}

#[derive(Deserialize)]
struct Span {
    start: Position,
    /// Not included.
    end: Position,
}

/// Both count from 1.
#[derive(Deserialize)]
struct Position {
    line: usize,
    column: usize,
}

pub fn read_list(file: &Path) -> Result<Vec<ListedMutant>, String> {
    let mut list: Vec<ListedMutant> =
        serde_json::from_str(&read(file)?).map_err(|error| format!("{}: {error}", file.display()))?;
    let mut counts = BTreeMap::new();
    for mutant in &mut list {
        let change = mutant.name.split_once(": ").map_or(&*mutant.name, |(_, change)| change);
        let name = format!("{}: {change}", mutant.file.display());
        let count = counts.entry(name.clone()).or_insert(0);
        *count += 1;
        mutant.name = if *count == 1 { name } else { format!("{name} ({count})") };
    }
    Ok(list)
}

impl ListedMutant {
    /// The source with this mutant, for a program of this `name`.
    pub fn variant(&self, root: &Path, name: String) -> Result<SourceVariant, String> {
        let mut source = read(&root.join(&self.file))?;
        let range = self.span.start.byte_in(&source)..self.span.end.byte_in(&source);
        source.replace_range(range, &format!(" {} ", self.replacement));
        Ok(SourceVariant { name, files: [(self.file.clone(), source)].into() })
    }
}

impl Position {
    fn byte_in(&self, source: &str) -> usize {
        let line: usize = source.split_inclusive('\n').take(self.line - 1).map(str::len).sum();
        line + source[line..].chars().take(self.column - 1).map(char::len_utf8).sum::<usize>()
    }
}
