//! Finds the commit that `seedlog --version` shows, and lets the unoptimised program start faster.

use std::process::Command;

// A build script runs on the build machine, so it may use `std` directly.
#[allow(clippy::disallowed_methods)]
fn main() {
    println!("cargo::rerun-if-changed=commit.txt");
    // `git archive` writes the commit into this file. In a checkout, the file holds a placeholder.
    let archived = std::fs::read_to_string("commit.txt").unwrap_or_default();
    let is_commit = archived.trim().len() >= 12 && archived.trim().bytes().all(|byte| byte.is_ascii_hexdigit());
    // Unoptimised builds leave the commit out: cargo would compile this crate again after each commit.
    let is_optimised = std::env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let commit = match is_commit {
        true => Some(archived.trim().to_owned()),
        false if is_optimised => of_checkout(),
        false => None,
    };
    // The tests start this program thousands of times, and a position-independent one has 300,000 relocations.
    let is_linux = std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|os| os == "linux");
    let is_static = std::env::var("CARGO_CFG_TARGET_FEATURE").is_ok_and(|features| features.contains("crt-static"));
    if !is_optimised && is_linux && !is_static {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
    let version = std::env::var("CARGO_PKG_VERSION").expect("cargo sets it");
    match commit {
        Some(commit) => println!("cargo::rustc-env=SEEDLOG_VERSION={version} ({})", &commit[..12]),
        None => println!("cargo::rustc-env=SEEDLOG_VERSION={version}"),
    }
}

/// `None` without git, and if this file does not belong to the repository around it.
fn of_checkout() -> Option<String> {
    git(&["ls-files", "--error-unmatch", "build.rs"])?;
    // Each commit and each checkout adds a line to this file. Cargo would always build again if the file did not exist.
    let changes = git(&["rev-parse", "--git-path", "logs/HEAD"])?;
    if std::path::Path::new(&changes).exists() {
        println!("cargo::rerun-if-changed={changes}");
    }
    git(&["rev-parse", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
