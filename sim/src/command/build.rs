//! Builds this program from a source tree.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum BuildProfile {
    Usual,
    /// As `cargo sim-fast`: for a thousand seeds or more.
    Fast,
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
pub fn build(tree: &Path, profile: BuildProfile, compiler_output: CompilerOutput) -> Result<PathBuf, String> {
    let output = cargo("build", tree)
        .args(["--message-format", "json-render-diagnostics"])
        .args(match profile {
            BuildProfile::Usual => &["--profile", "simdev"][..],
            BuildProfile::Fast => &["--profile", "simfast"],
            BuildProfile::Unoptimised => &["--profile", "simdev", "--config", "sim/unoptimised.toml"],
        })
        .stderr(match compiler_output {
            CompilerOutput::AsItComes => Stdio::inherit(),
            CompilerOutput::IfItFails => Stdio::piped(),
        })
        .output()
        .map_err(|error| format!("cargo build: {error}"))?;
    executable(tree, &output)
}

/// Builds the test program of the crate `log`, and returns its path.
///
/// # Errors
/// As [`build`].
pub fn build_log_tests(tree: &Path) -> Result<PathBuf, String> {
    let output = plain_cargo(tree)
        .args(["test", "--no-run", "--quiet", "--package", "seedlog-log", "--test", "log"])
        .args(["--message-format", "json-render-diagnostics"])
        .output()
        .map_err(|error| format!("cargo test: {error}"))?;
    executable(tree, &output)
}

fn executable(tree: &Path, output: &Output) -> Result<PathBuf, String> {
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

pub struct CompilerError {
    /// Relative to the tree.
    pub file: PathBuf,
    pub line: usize,
    pub text: String,
}

/// The errors of the first crates that do not compile.
///
/// # Errors
/// If cargo fails for another reason.
pub fn errors(tree: &Path) -> Result<Vec<CompilerError>, String> {
    let output = cargo("check", tree).args(["--profile", "simdev", "--message-format", "short"]).output();
    let output = output.map_err(|error| format!("cargo check: {error}"))?;
    let messages = String::from_utf8_lossy(&output.stderr);
    let parse = |text: &str| {
        let mut position = text.split_once(": error")?.0.split(':');
        Some(CompilerError {
            file: position.next()?.into(),
            line: position.next()?.parse().ok()?,
            text: text.to_owned(),
        })
    };
    let errors: Vec<_> = messages.lines().filter_map(parse).collect();
    if errors.is_empty() && !output.status.success() {
        return Err(format!("the check of {} failed\n{messages}", tree.display()));
    }
    Ok(errors)
}

fn plain_cargo(tree: &Path) -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(tree).env_remove("RUSTFLAGS");
    cargo
}

fn cargo(subcommand: &str, tree: &Path) -> Command {
    let mut cargo = plain_cargo(tree);
    cargo
        .args([subcommand, "--quiet", "--config", "build.rustflags=['--cfg','madsim']", "--target-dir", "target/sim"])
        .args(["--package", "seedlog-sim"]);
    cargo
}
