//! Tries a mutant with the model test of the crate `log`, which is the tier below the simulation.

use crate::command::build::build_log_tests;
use std::path::{Path, PathBuf};
use std::process::Command;

const CASES: &str = "300";
/// A mutant that takes longer counts as hanging. The test itself needs about half a minute.
const TIMEOUT: &str = "5m";

/// Builds the test, and makes sure that it passes without a mutant.
pub fn build(tree: &Path) -> Result<PathBuf, String> {
    let program = build_log_tests(tree)?;
    if fails(&program)? {
        return Err("the model test also fails without a mutant".to_owned());
    }
    Ok(program)
}

/// The name of a mutant begins with its file.
pub fn covers(mutant: &str) -> bool {
    mutant.starts_with("crates/state/") || mutant.starts_with("crates/log/")
}

pub fn fails(program: &Path) -> Result<bool, String> {
    let output = Command::new("timeout")
        .arg(TIMEOUT)
        .arg(program)
        .arg("model::")
        .env("PROPTEST_CASES", CASES)
        .env("PROPTEST_RNG_SEED", "1")
        .env("PROPTEST_MAX_SHRINK_ITERS", "0")
        .env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1")
        .output()
        .map_err(|error| format!("timeout {}: {error}", program.display()))?;
    Ok(!output.status.success())
}
