//! Reads and writes `sim/bugs/MATRIX.md`, which has one row for each planted bug. A row stays until the bug is measured
//! again.

use super::patch::Bug;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The measurement of one bug.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BugMeasurement {
    pub name: String,
    /// For each range of seeds: the number of seeds until one failed, or `None`.
    pub counts: Vec<Option<u64>>,
    /// The number of seeds in each range.
    pub seeds: u64,
    /// The checks that failed first.
    pub checks: BTreeSet<String>,
    /// The number of faults in the shrunk plan of the first failing seed.
    pub faults_left: Option<usize>,
    pub commit: String,
}

impl BugMeasurement {
    /// The median of all ranges; `None` if most ranges did not catch the bug.
    fn median(&self) -> Option<u64> {
        let mut counts: Vec<u64> = self.counts.iter().map(|count| count.unwrap_or(u64::MAX)).collect();
        counts.sort_unstable();
        counts.get(counts.len().saturating_sub(1) / 2).copied().filter(|count| *count != u64::MAX)
    }

    pub fn is_caught(&self) -> bool {
        self.median().is_some()
    }

    pub fn summary(&self) -> String {
        let checks = self.checks.iter().cloned().collect::<Vec<_>>().join(", ");
        let left = self.faults_left.map(|left| format!("; its shrunk plan has {left} faults")).unwrap_or_default();
        match self.median() {
            Some(median) => {
                format!("caught {}: after {median} seeds ({}), by {checks}{left}", self.name, self.format_counts())
            }
            None => format!("NOT CAUGHT within {} seeds ({}): {}", self.seeds, self.format_counts(), self.name),
        }
    }

    fn format_counts(&self) -> String {
        let count = |count: &Option<u64>| count.map_or("-".to_owned(), |count| count.to_string());
        self.counts.iter().map(count).collect::<Vec<_>>().join(", ")
    }

    /// The cells after the name and the description.
    fn cells(&self) -> String {
        let median = self.median().map_or("not caught".to_owned(), |median| median.to_string());
        let checks: Vec<&str> = self.checks.iter().map(String::as_str).collect();
        let left = self.faults_left.map_or(String::new(), |left| left.to_string());
        let BugMeasurement { seeds, commit, .. } = self;
        format!("{median} | {} of {seeds} | {} | {left} | {commit}", self.format_counts(), checks.join(", "))
    }
}

const NOT_MEASURED: &str = "not measured | | | | ";
const RARE: &str = "not measured: rare | | | | ";

/// By the name of the bug: the cells after the first two.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct BugMatrix(BTreeMap<String, String>);

impl BugMatrix {
    /// A missing file is an empty matrix.
    ///
    /// # Errors
    /// If the file exists and cannot be read.
    pub fn read(file: &Path) -> Result<BugMatrix, String> {
        match std::fs::read_to_string(file) {
            Ok(text) => Ok(BugMatrix::parse(&text)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(BugMatrix::default()),
            Err(error) => Err(format!("{}: {error}", file.display())),
        }
    }

    fn parse(text: &str) -> BugMatrix {
        let row = |line: &str| {
            let line = line.strip_prefix("| `")?.strip_suffix(" |")?;
            let (name, rest) = line.split_once("` | ")?;
            let (_, cells) = rest.split_once(" | ")?;
            (!cells.starts_with("not measured")).then(|| (name.to_owned(), cells.to_owned()))
        };
        BugMatrix(text.lines().filter_map(row).collect())
    }

    pub fn put(&mut self, row: BugMeasurement) {
        self.0.insert(row.name.clone(), row.cells());
    }

    /// The file's text, with a row for each of `bugs` and no others.
    pub fn to_markdown(&self, bugs: &[Bug]) -> String {
        let measured = bugs.iter().filter(|bug| self.0.contains_key(&bug.name)).count();
        let rows = bugs.iter().map(|bug| {
            let cells = self.0.get(&bug.name).map_or(if bug.is_rare { RARE } else { NOT_MEASURED }, String::as_str);
            format!("| `{}` | {} | {cells} |\n", bug.name, bug.breaks.replace('|', "/"))
        });
        format!("{HEAD}\n{measured} of {} are measured.\n\n{TABLE}{}", bugs.len(), rows.collect::<String>())
    }
}

const HEAD: &str = "\
# How soon a planted bug is caught

`cargo sim bugs` writes this file. It builds a copy of the source tree with the patches, and runs ranges of seeds for
each bug until one fails. That seed counts only if it passes without the bug.

A *rare* bug is the reverted fix of a real one, for which a sweep may need thousands of seeds. `cargo sim scenarios`
shows that a scenario catches it.

- *seeds to catch*: the median over the ranges.
- *in each range*: the number of seeds until one failed; `-` if none did.
- *check*: the checks that failed first.
- *faults left*: the faults in the shrunk plan of the first failing seed, if the bug was measured with `--shrink`.
";

const TABLE: &str = "\
| bug | breaks | seeds to catch | in each range | check | faults left | at commit |
|---|---|---|---|---|---|---|
";

#[cfg(test)]
mod tests {
    use super::*;

    fn row(name: &str, counts: &[Option<u64>]) -> BugMeasurement {
        let checks = ["raft".to_owned(), "liveness".to_owned()].into();
        let counts = counts.to_vec();
        let commit = "abc".to_owned();
        BugMeasurement { name: name.to_owned(), counts, seeds: 100, checks, faults_left: Some(2), commit }
    }

    #[test]
    fn the_median_counts_and_a_bug_that_mostly_hides_is_not_caught() {
        assert_eq!(row("a", &[Some(9), Some(1), Some(3)]).median(), Some(3));
        assert_eq!(row("a", &[None, Some(1), Some(3)]).median(), Some(3));
        assert_eq!(row("a", &[None, Some(1), None]).median(), None);
        assert_eq!(row("a", &[Some(7)]).median(), Some(7));
        assert_eq!(row("a", &[None]).median(), None);
        assert!(row("a", &[None]).summary().starts_with("NOT CAUGHT"));
    }

    #[test]
    fn measured_rows_stay_rows_without_a_patch_go_and_new_bugs_are_not_measured() {
        let bug = |name: &str| Bug { name: name.to_owned(), breaks: "a | b".to_owned(), ..Bug::default() };
        let mut matrix = BugMatrix::default();
        matrix.put(row("one", &[Some(3), None, Some(1)]));
        matrix.put(row("gone", &[Some(3)]));
        let text = matrix.to_markdown(&[bug("new"), bug("one")]);
        assert!(text.contains("1 of 2 are measured."));
        assert!(text.contains("| `one` | a / b | 3 | 3, -, 1 of 100 | liveness, raft | 2 | abc |\n"), "{text}");
        assert!(text.contains("| `new` | a / b | not measured |") && !text.contains("gone"), "{text}");
        let read = BugMatrix::parse(&text);
        assert_eq!(read.to_markdown(&[bug("new"), bug("one")]), text);
    }
}
