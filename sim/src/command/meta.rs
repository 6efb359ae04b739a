//! `cargo sim meta`: checks that a seed gives the same run in another process and in another build.

use super::{PlanOptions, build, say, seeds};
use crate::each::{run_each, this_program};
use clap::Args;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

#[derive(Args)]
pub struct MetaArgs {
    /// First seed and end of the range; the end is not included
    #[arg(long, value_parser = seeds, default_value = "0..10")]
    seeds: Range<u64>,
    /// Add the process id to each trace; the check must then fail
    #[arg(long)]
    canary: bool,
    /// Skip the run in an unoptimised build, which takes minutes to compile
    #[arg(long)]
    one_build: bool,
    #[command(flatten)]
    options: PlanOptions,
}

pub fn meta(MetaArgs { seeds, canary, one_build, options }: &MetaArgs) -> Result<bool, String> {
    // Copies this program, because the other build replaces it.
    let kept = tempfile::tempdir().map_err(|error| error.to_string())?;
    let here = kept.path().join("seedlog-sim");
    this_program().and_then(|this| std::fs::copy(this, &here)).map_err(|error| error.to_string())?;
    let mut programs = vec![here.clone(), here.clone()];
    let mut runs = "twice in this build";
    // Only the build command of seedlog's own program is known.
    if !one_build && crate::workload::custom().is_empty() {
        let other = build::build(Path::new("."), build::BuildProfile::Unoptimised, build::CompilerOutput::AsItComes)?;
        if std::fs::read(&here).ok() == std::fs::read(&other).ok() {
            return Err("this build is not optimised, so there is no second build to compare with".to_owned());
        }
        programs.push(other);
        runs = "twice in this build and once in an unoptimised build";
    }

    let mut hashes: BTreeMap<u64, Vec<String>> = BTreeMap::new();
    let canary = canary.then(|| "--canary".to_owned());
    let extra: Vec<String> = options.arguments().into_iter().chain(canary).collect();
    for program in &programs {
        run_each(program, &extra, seeds.clone(), 2, |result| {
            let (seed, hash) = match result {
                Ok(done) => (done.seed, format!("{} over {} events", done.trace_hash, done.events)),
                Err(broken) => (broken.seed, format!("no report: {}", broken.status)),
            };
            hashes.entry(seed).or_default().push(hash);
            true
        })
        .map_err(|error| error.to_string())?;
    }

    let mut same = true;
    for (seed, hashes) in &hashes {
        if hashes.iter().all(|hash| *hash == hashes[0] && !hash.starts_with("no report")) {
            say!("seed {seed}: {}", hashes[0]);
        } else {
            same = false;
            say!("seed {seed} failed: determinism: it ran {runs}, and gave {hashes:#?}");
        }
    }
    say!("{} seeds, each run {runs}", hashes.len());
    Ok(same)
}
