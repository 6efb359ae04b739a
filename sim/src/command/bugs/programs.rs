//! Builds the simulation with planted bugs. Most bugs share one build, in which a switch selects one of them.

use super::patch::Bug;
use super::switch::link_with_bug;
use super::tree::SourceTree;
use crate::command::build::{BuildProfile, CompilerOutput, build};
use crate::each::this_program;
use clap::Args;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

#[derive(Args)]
pub struct BuildArgs {
    /// Build without optimisation: the build is faster, the runs are slower
    #[arg(long)]
    unoptimised: bool,
    /// Build as for `cargo sim-fast`, which pays off for dozens of bugs
    #[arg(long, conflicts_with = "unoptimised")]
    fast: bool,
}

pub struct BugPrograms {
    tree: SourceTree,
    profile: BuildProfile,
    /// By bug: the name under which the shared build has it.
    switched: BTreeMap<String, PathBuf>,
    /// The simulation without any bug.
    pub control: PathBuf,
}

impl BugPrograms {
    /// Makes the shared build if more than one bug is wanted. It has all bugs, and so serves later selections.
    pub fn prepare(root: &Path, bugs: &[Bug], wanted_count: usize, args: &BuildArgs) -> Result<BugPrograms, String> {
        let mut programs = BugPrograms {
            tree: SourceTree::new(root, &root.join("target/bugs"))?,
            profile: match args {
                BuildArgs { unoptimised: true, .. } => BuildProfile::Unoptimised,
                BuildArgs { fast: true, .. } => BuildProfile::Fast,
                _ => BuildProfile::Usual,
            },
            switched: BTreeMap::new(),
            control: this_program().map_err(|error| error.to_string())?,
        };
        if wanted_count > 1 {
            let variants = bugs.iter().map(|bug| programs.tree.variant_from_patch(&bug.patch));
            let names = programs.tree.apply_switched(&variants.collect::<Result<Vec<_>, _>>()?)?;
            let shared = programs.build()?;
            // The links keep this build when the next one replaces its file.
            programs.control = link_with_bug(&shared, "without-bugs")?;
            for name in names {
                let program = link_with_bug(&shared, &name)?;
                programs.switched.insert(name, program);
            }
        }
        Ok(programs)
    }

    /// The program with this bug. If the bug needs its own build, the path is valid until the next call.
    pub fn with_bug(&self, bug: &Bug) -> Result<PathBuf, String> {
        match self.switched.get(&bug.name) {
            Some(program) => Ok(program.clone()),
            None => self.tree.apply_patch(&bug.patch).and_then(|()| self.build()),
        }
    }

    fn build(&self) -> Result<PathBuf, String> {
        build(&self.tree.path, self.profile, CompilerOutput::IfItFails)
    }
}
