//! Writes results to stdout. A closed pipe is not a failure: `seedlog consume | head -1` exits quietly.

// The lint keeps the log's files behind `runtime`, and does not concern stdout.
#![allow(clippy::disallowed_types)]

pub mod original_bytes;
pub mod progress;
pub mod question;
pub mod table;

use crate::failure::{Exit, Failure};
use crate::printable;
use clap::ValueEnum;
use serde::Serialize;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd as _;
use std::process::ExitCode;

/// The format of results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum Output {
    #[default]
    Text,
    Json,
}

/// Whether the other end of stdout is still open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StdoutState {
    Open,
    Closed,
}

/// Interprets the result of a write to stdout.
///
/// # Errors
/// Any error except a closed pipe, such as a full disk behind a redirection.
pub fn check_write(result: io::Result<()>) -> Result<StdoutState, Failure> {
    match result {
        Ok(()) => Ok(StdoutState::Open),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(StdoutState::Closed),
        Err(error) => Err(Failure::new(format!("cannot write to stdout: {error}"))),
    }
}

/// A number of things in words: `1 record`, `2 records`.
pub fn counted(number: u64, thing: &str) -> String {
    format!("{number} {thing}{}", if number == 1 { "" } else { "s" })
}

/// Prints one JSON value and a newline.
pub fn json(value: &impl Serialize) -> Result<StdoutState, Failure> {
    let mut line = serde_json::to_vec(value).expect("strings, numbers and lists always encode");
    line.push(b'\n');
    bytes(&line)
}

/// Returns stdout as a file. Unlike [`io::stdout`], it reports an error if stdout is not open for writing.
pub fn stdout() -> Result<File, Failure> {
    let file = io::stdout().as_fd().try_clone_to_owned().map(File::from);
    file.map_err(|error| Failure::new(format!("cannot write to stdout: {error}")))
}

pub fn bytes(bytes: &[u8]) -> Result<StdoutState, Failure> {
    check_write(stdout()?.write_all(bytes))
}

pub fn in_format(format: Output, as_json: &impl Serialize, as_text: &str) -> Result<StdoutState, Failure> {
    match format {
        Output::Json => json(as_json),
        Output::Text => bytes(printable::lines(as_text).as_bytes()),
    }
}

/// Prints the result of a command that has succeeded.
pub fn result(format: Output, as_json: &impl Serialize, as_text: &str) -> Exit {
    in_format(format, as_json, as_text)?;
    Ok(ExitCode::SUCCESS)
}

/// Prints the result of a command that has changed something. If stdout fails, the result goes to stderr and the
/// command still succeeds: after a failure, a script would make the change a second time.
pub fn change(format: Output, as_json: &impl Serialize, as_text: &str) -> Exit {
    if let Err(failure) = result(format, as_json, as_text) {
        // stderr may fail for the same reason.
        let _ = write!(io::stderr(), "seedlog: {failure}; the result: {}", printable::lines(as_text));
    }
    Ok(ExitCode::SUCCESS)
}
