//! `cargo sim bugs`: measures how many seeds it takes to catch each planted bug, and which check catches it.

mod matrix;
pub mod switch;
pub mod tree;

use super::shrink::shrink_with;
use super::{PlanOptions, build, commit, jobs, say, write};
use crate::each::{failed_check, run_each};
use clap::Args;
use matrix::{BugMatrix, BugMeasurement};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use tree::SourceTree;

#[derive(Args)]
pub struct BugsArgs {
    /// Measure only this bug (the name of its patch); can be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Seeds to try in each range
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(1..=RANGE_STRIDE))]
    seeds: u64,
    /// Ranges of seeds to sweep; the median counts
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=99))]
    ranges: u64,
    /// Number of parallel processes [default: one per core]
    #[arg(long)]
    jobs: Option<usize>,
    /// Also shrink the first failing seed; more than five remaining faults count as a failure
    #[arg(long)]
    shrink: bool,
    /// Build without optimisation: the build is faster, the runs are slower
    #[arg(long)]
    unoptimised: bool,
    /// Build as for `cargo sim-fast`, which pays off for dozens of bugs
    #[arg(long, conflicts_with = "unoptimised")]
    fast: bool,
    /// Do not write sim/bugs/MATRIX.md
    #[arg(long)]
    no_matrix: bool,
}

/// The distance between the first seeds of two ranges.
const RANGE_STRIDE: u64 = 10_000;
/// The most faults that a shrunk plan may have.
const FAULTS_MAX: usize = 5;
const SHRINK_BUDGET: u64 = 1_000;

pub fn bugs(args: &BugsArgs) -> Result<bool, String> {
    let root = tree::root()?;
    let bugs = Bug::all(&root.join("sim/bugs"))?;
    let mut wanted = select_bugs(&bugs, &args.only)?;
    let file = root.join("sim/bugs/MATRIX.md");
    let tree = SourceTree::new(&root, &root.join("target/bugs"))?;
    let profile = match args {
        BugsArgs { unoptimised: true, .. } => build::BuildProfile::Unoptimised,
        BugsArgs { fast: true, .. } => build::BuildProfile::Fast,
        _ => build::BuildProfile::Usual,
    };
    let build = || build::build(&tree.path, profile, build::CompilerOutput::IfItFails);
    // The shared build has all bugs, so that it serves the next selection, too.
    let switched = if wanted.len() > 1 {
        let variants = bugs.iter().map(|bug| tree.variant_from_patch(&bug.patch));
        tree.apply_switched(&variants.collect::<Result<Vec<_>, _>>()?)?
    } else {
        BTreeSet::new()
    };
    let shared = if switched.is_empty() { None } else { Some(build()?) };
    // The builds of the other bugs replace the shared one.
    wanted.sort_by_key(|bug| !switched.contains(&bug.name));
    // Writing the matrix makes the work tree dirty.
    let commit = commit();
    let mut all_caught = true;
    for bug in wanted {
        let program = match &shared {
            Some(shared) if switched.contains(&bug.name) => switch::link_with_bug(shared, &bug.name)?,
            _ => tree.apply_patch(&bug.patch).and_then(|()| build())?,
        };
        let measured = measure(bug, &program, &commit, args)?;
        say!("{}", measured.summary());
        all_caught &= measured.is_caught() && measured.faults_left.is_none_or(|left| left <= FAULTS_MAX);
        if !args.no_matrix {
            // After each bug: an interrupted run keeps its results.
            let mut matrix = BugMatrix::read(&file)?;
            matrix.put(measured);
            write(&file, &matrix.to_markdown(&bugs))?;
        }
    }
    Ok(all_caught)
}

fn select_bugs<'a>(bugs: &'a [Bug], only: &[String]) -> Result<Vec<&'a Bug>, String> {
    let find = |name: &String| {
        let found = bugs.iter().find(|bug| bug.name == name.trim_end_matches(".patch"));
        found.ok_or_else(|| format!("there is no planted bug {name:?}: see sim/bugs"))
    };
    if only.is_empty() { Ok(bugs.iter().collect()) } else { only.iter().map(find).collect() }
}

fn measure(bug: &Bug, program: &Path, commit: &str, args: &BugsArgs) -> Result<BugMeasurement, String> {
    let options = PlanOptions { nodes: bug.nodes, mirror: bug.mirror, workload: None };
    let mut counts = Vec::new();
    let mut checks = BTreeSet::new();
    let mut first = None;
    for range in 0..args.ranges {
        let seeds = range * RANGE_STRIDE..range * RANGE_STRIDE + args.seeds;
        let mut tried = 0;
        let mut caught = None;
        run_each(program, &options.arguments(), seeds, jobs(args.jobs), |result| {
            tried += 1;
            caught = failed_check(&result);
            if caught.is_some() {
                first.get_or_insert(range * RANGE_STRIDE + tried - 1);
            }
            caught.is_none()
        })
        .map_err(|error| error.to_string())?;
        counts.push(caught.as_ref().map(|_| tried));
        checks.extend(caught);
    }

    let faults_left = match first.filter(|_| args.shrink) {
        None => None,
        Some(seed) => {
            let shrunk = shrink_with(program, &options.plan(seed), jobs(args.jobs), SHRINK_BUDGET, false)?;
            shrunk.map(|shrunk| shrunk.plan.faults.len())
        }
    };
    Ok(BugMeasurement {
        name: bug.name.clone(),
        counts,
        seeds: args.seeds,
        checks,
        faults_left,
        commit: commit.to_owned(),
    })
}

/// A patch, and the fields of its header.
pub struct Bug {
    name: String,
    patch: PathBuf,
    breaks: String,
    /// The size of the clusters that show the bug soonest.
    nodes: Option<u32>,
    /// The bug shows only where the log is mirrored.
    mirror: bool,
}

impl Bug {
    fn all(directory: &Path) -> Result<Vec<Bug>, String> {
        let failed = |error: std::io::Error| format!("{}: {error}", directory.display());
        let files = std::fs::read_dir(directory).map_err(failed)?;
        let files = files.map(|file| Ok(file.map_err(failed)?.path())).collect::<Result<BTreeSet<_>, String>>()?;
        files.into_iter().filter(|file| file.extension().is_some_and(|end| end == "patch")).map(Bug::read).collect()
    }

    fn read(patch: PathBuf) -> Result<Bug, String> {
        let text = std::fs::read_to_string(&patch).map_err(|error| format!("{}: {error}", patch.display()))?;
        let line = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        let nodes = line("Nodes").map(str::parse).transpose();
        let nodes = nodes.map_err(|error| format!("{}: its line \"Nodes\": {error}", patch.display()))?;
        let breaks = line("Breaks").ok_or_else(|| format!("{}: it does not say what it breaks", patch.display()))?;
        let name = patch.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let mirror = line("Mirror") == Some("yes");
        Ok(Bug { name, breaks: breaks.to_owned(), nodes, mirror, patch })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_patch_has_its_header_and_is_found_by_its_name() {
        let bugs = Bug::all(&Path::new(env!("CARGO_MANIFEST_DIR")).join("bugs")).unwrap();
        assert!(bugs.len() >= 30, "{}", bugs.len());
        let only = |name: &str| select_bugs(&bugs, &[name.to_owned()]).map(|found| found[0].nodes);
        assert_eq!(only("sync_left_out"), Ok(Some(1)));
        assert_eq!(only("sync_left_out.patch"), Ok(Some(1)));
        assert!(only("sync_left_in").unwrap_err().contains("sync_left_in"));
        assert_eq!(select_bugs(&bugs, &[]).unwrap().len(), bugs.len());
    }
}
