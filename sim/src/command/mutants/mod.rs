//! `cargo sim mutants`: sweeps a random sample of mutants, which are bugs that a tool has chosen. `ci/mutants` calls
//! it.

mod listed;
mod model_test;
mod sample;

use super::bugs::switch;
use super::bugs::tree::{self, SourceTree, SourceVariant};
use super::{build, jobs, say};
use crate::each::{failed_check, run_each};
use clap::Args;
use listed::{ListedMutant, read_list};
use rand::seq::SliceRandom as _;
use sample::{Mutant, Sample};
use seedlog_runtime::rng::keyed;
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};

#[derive(Args)]
pub struct MutantsArgs {
    /// The number of the sample. A new number draws a sample; an existing one continues its sweep
    sample: u64,
    /// The output of `cargo mutants --list --json`
    #[arg(long, value_name = "FILE")]
    list: PathBuf,
    /// Mutants in a new sample
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u16).range(1..=1000))]
    size: u16,
    /// Seeds to try for each mutant
    #[arg(long, default_value_t = 200)]
    seeds: u64,
    /// Sweep the surviving holes again, after a change of the simulation
    #[arg(long)]
    holes: bool,
    /// Number of parallel processes [default: one per core]
    #[arg(long)]
    jobs: Option<usize>,
}

/// Returns whether each survivor has a verdict.
pub fn mutants(args: &MutantsArgs) -> Result<bool, String> {
    let root = tree::root()?;
    let tree = SourceTree::new(&root, &root.join("target/bugs"))?;
    let list = read_list(&args.list)?;
    let file = sample_file(&root, args.sample);
    let mut sample = if file.exists() { Sample::read(&file)? } else { draw(args, &list, &root, &tree)? };
    sample.save(&file)?;

    let is_open = |mutant: &Mutant| {
        if args.holes {
            mutant.hole.is_some() && mutant.closed_by.is_none()
        } else {
            mutant.caught_by.is_none() && mutant.harmless.is_none() && mutant.seeds < args.seeds
        }
    };
    if sample.mutants.iter().any(is_open) {
        // The build has all mutants of the sample, so that a resumed sweep needs no other.
        let mut variants = Vec::new();
        for (nth, mutant) in sample.mutants.iter().enumerate() {
            match list.iter().find(|listed| listed.name == mutant.name) {
                Some(listed) => variants.push(listed.variant(&root, program_name(nth))?),
                None if is_open(mutant) => return Err(format!("the source no longer has the mutant {}", mutant.name)),
                None => {}
            }
        }

        let switched = tree.apply_switched(&variants)?;
        let program = build::build(&tree.path, build::BuildProfile::Usual, build::CompilerOutput::IfItFails)?;
        let model_test = model_test::build(&tree.path)?;
        for nth in 0..sample.mutants.len() {
            if !is_open(&sample.mutants[nth]) {
                continue;
            }
            if !switched.contains(&program_name(nth)) {
                return Err(format!("the mutant {} can no longer share a build", sample.mutants[nth].name));
            }
            let mutant = &mut sample.mutants[nth];
            if (args.holes || mutant.seeds == 0)
                && model_test::covers(&mutant.name)
                && model_test::fails(&switch::link_with_bug(&model_test, &program_name(nth))?)?
            {
                say!("caught by the model test: {}", mutant.name);
                let result = if args.holes { &mut mutant.closed_by } else { &mut mutant.caught_by };
                *result = Some("the model test".to_owned());
            } else {
                sweep(mutant, &switch::link_with_bug(&program, &program_name(nth))?, &program, args)?;
            }
            sample.save(&file)?;
        }
    }

    say!("sample {}: {}", args.sample, sample.score());
    if let open @ 1.. = sample.unjudged_count() {
        say!("{open} survivors need a verdict: add `harmless` or `hole` with a reason in {}", file.display());
    }
    Ok(sample.unjudged_count() == 0)
}

fn sample_file(root: &Path, sample: u64) -> PathBuf {
    root.join(format!("sim/bugs/mutants/sample-{sample}.toml"))
}

fn program_name(nth: usize) -> String {
    format!("mutant-{}", nth + 1)
}

/// Takes the first mutants of a random order that compile, can share a build, and are in no other sample.
fn draw(args: &MutantsArgs, list: &[ListedMutant], root: &Path, tree: &SourceTree) -> Result<Sample, String> {
    let mut used = BTreeSet::new();
    for file in std::fs::read_dir(root.join("sim/bugs/mutants")).into_iter().flatten().flatten() {
        if file.path().extension().is_some_and(|extension| extension == "toml") {
            used.extend(Sample::read(&file.path())?.mutants.into_iter().map(|mutant| mutant.name));
        }
    }
    let mut candidates: Vec<&ListedMutant> = list.iter().filter(|listed| !used.contains(&listed.name)).collect();
    candidates.shuffle(&mut keyed(args.sample, &["mutants".into()]));

    let size = usize::from(args.size);
    let mut sample = Sample::default();
    for candidates in candidates.chunks(2 * size + 10) {
        let variants = candidates.iter().enumerate().map(|(nth, listed)| listed.variant(root, program_name(nth)));
        let viable = compilable_variants(tree, variants.collect::<Result<_, _>>()?)?;
        let chosen = candidates.iter().enumerate().filter(|(nth, _)| viable.contains(&program_name(*nth)));
        sample.mutants.extend(chosen.map(|(_, listed)| Mutant { name: listed.name.clone(), ..Mutant::default() }));
        if sample.mutants.len() >= size {
            sample.mutants.truncate(size);
            return Ok(sample);
        }
    }
    Err(format!("the list has {} usable mutants, and the sample needs {size}", sample.mutants.len()))
}

/// Removes the variants with compiler errors until the others compile together. Returns their names.
fn compilable_variants(tree: &SourceTree, mut variants: Vec<SourceVariant>) -> Result<BTreeSet<String>, String> {
    loop {
        let switched = tree.apply_switched(&variants)?;
        say!("checking which of {} candidates compile", switched.len());
        let errors = build::errors(&tree.path)?;
        let Some(first) = errors.first() else { return Ok(switched) };

        let before = variants.len();
        for error in &errors {
            let source = tree::read(&tree.path.join(&error.file))?;
            let culprit = switch::name_before(&source, error.line);
            variants.retain(|variant| Some(&*variant.name) != culprit);
        }
        if variants.len() == before {
            return Err(format!("a compiler error belongs to no mutant: {}", first.text));
        }
    }
}

fn sweep(mutant: &mut Mutant, mutated: &Path, original: &Path, args: &MutantsArgs) -> Result<(), String> {
    let first_seed = if args.holes { 0 } else { mutant.seeds };
    let failure = first_failure(mutated, first_seed..args.seeds, jobs(args.jobs))?;
    if let Some(SeedFailure { seed, check }) = &failure {
        if first_failure(original, *seed..seed + 1, 1)?.is_some() {
            return Err(format!("seed {seed} also fails without a mutant"));
        }
        // Another program may have killed the run.
        if check.contains("signal") && first_failure(mutated, *seed..seed + 1, 1)?.is_none() {
            return Err(format!("seed {seed} failed only once: {check}"));
        }
        say!("caught at seed {seed} by {check}: {}", mutant.name);
    } else {
        say!("SURVIVED {} seeds: {}", args.seeds, mutant.name);
    }

    if args.holes {
        mutant.closed_by = failure.map(|SeedFailure { seed, check }| format!("{check}, at seed {seed}"));
    } else {
        mutant.seeds = failure.as_ref().map_or(args.seeds, |failure| failure.seed + 1);
        mutant.caught_by = failure.map(|failure| failure.check);
    }
    Ok(())
}

struct SeedFailure {
    seed: u64,
    check: String,
}

fn first_failure(program: &Path, seeds: Range<u64>, jobs: usize) -> Result<Option<SeedFailure>, String> {
    let mut failure = None;
    let mut seed = seeds.start;
    run_each(program, &[], seeds, jobs, |result| {
        failure = failed_check(&result).map(|check| SeedFailure { seed, check });
        seed += 1;
        failure.is_none()
    })
    .map_err(|error| error.to_string())?;
    Ok(failure)
}
