//! The file of a sample: its mutants, what the simulation did with each, and the verdicts on the survivors.

use crate::command::bugs::tree::read;
use crate::command::write;
use serde::{Deserialize, Serialize};
use std::path::Path;

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sample {
    #[serde(rename = "mutant")]
    pub mutants: Vec<Mutant>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mutant {
    pub name: String,
    /// The seeds from 0 up to this one have run.
    pub seeds: u64,
    /// The check that failed at the last of them.
    pub caught_by: Option<String>,
    /// Why no user could be harmed by this survivor.
    pub harmless: Option<String>,
    /// The harm that the simulation missed.
    pub hole: Option<String>,
    /// The check that catches the hole now. It does not change the score.
    pub closed_by: Option<String>,
}

impl Sample {
    pub fn read(file: &Path) -> Result<Sample, String> {
        toml::from_str(&read(file)?).map_err(|error| format!("{}: {error}", file.display()))
    }

    /// Replaces the file atomically, so that an interrupted sweep can be resumed.
    pub fn save(&self, file: &Path) -> Result<(), String> {
        let temporary = file.with_extension("tmp");
        write(&temporary, &toml::to_string(self).expect("a sample is plain data"))?;
        std::fs::rename(&temporary, file).map_err(|error| format!("{}: {error}", file.display()))
    }

    fn survivors(&self) -> impl Iterator<Item = &Mutant> {
        self.mutants.iter().filter(|mutant| mutant.caught_by.is_none())
    }

    pub fn unjudged_count(&self) -> usize {
        self.survivors().filter(|mutant| mutant.harmless.is_none() && mutant.hole.is_none()).count()
    }

    /// A survivor without a verdict counts as harmful.
    pub fn score(&self) -> String {
        let all = self.mutants.len();
        let caught = all - self.survivors().count();
        let harmless = self.survivors().filter(|mutant| mutant.harmless.is_some()).count();
        format!("caught {caught} of {} harmful mutants; {harmless} of all {all} are harmless", all - harmless)
    }
}
