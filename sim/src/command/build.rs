//! Builds this program from a source tree.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum How {
    Usual,
    /// Does not optimise our crates; the dependencies are the same.
    Unoptimised,
}

/// When to show the compiler's output.
pub enum CompilerOutput {
    AsItComes,
    IfItFails,
}

/// Returns the path of the program.
///
/// # Errors
/// If cargo cannot be started or the build fails; the error has cargo's output.
pub fn build(tree: &Path, how: How, said: CompilerOutput) -> Result<PathBuf, String> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .current_dir(tree)
        .env_remove("RUSTFLAGS")
        .args(["build", "--quiet", "--config", "build.rustflags=['--cfg','madsim']", "--target-dir", "target/sim"])
        .args(["--profile", "simdev", "--package", "seedlog-sim", "--message-format", "json-render-diagnostics"])
        .args(match how {
            How::Usual => &[][..],
            How::Unoptimised => &["--config", "sim/unoptimised.toml"],
        })
        .stderr(match said {
            CompilerOutput::AsItComes => Stdio::inherit(),
            CompilerOutput::IfItFails => Stdio::piped(),
        })
        .output()
        .map_err(|error| format!("cargo build: {error}"))?;
    let messages = String::from_utf8_lossy(&output.stdout);
    let built = messages
        .lines()
        .filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok())
        .filter_map(|message| message["executable"].as_str().map(PathBuf::from))
        .next_back();
    built.filter(|_| output.status.success()).ok_or_else(|| {
        let errors = String::from_utf8_lossy(&output.stderr);
        format!("the build of {} failed\n{errors}", tree.display())
    })
}
