//! Measures one node next to the disk's own syncs and an empty gRPC server.
//!
//! All measurements alternate, round by round, on the same file system. Each server and each client is a process of its
//! own: `run` starts this program again as the echo server and its client, and `seedlog` for the nodes.

// The benchmark uses the real clock, files and threads. It never runs in the simulation.
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "measures the machine itself")]

mod acl;
mod aims;
mod args;
mod disk;
mod echo_client;
mod echo_server;
mod error;
mod figures;
mod files;
mod kcat;
mod large;
mod load;
mod machine;
mod points;
mod process;
mod quick;
mod rounds;
mod table;
mod topics;
mod topics_client;

use args::{Cli, Command};
use clap::Parser;
use error::BenchError;
use figures::Figures;
use std::process::ExitCode;

fn main() -> ExitCode {
    let done = match Cli::parse().command {
        Command::Run(args) => rounds::run(&args),
        Command::Topics(args) => topics::run(&args),
        Command::Quick(args) => quick::run(&args),
        Command::Acl => acl::run(),
        Command::EchoServer => echo_server::run().map(|()| ExitCode::SUCCESS),
        Command::EchoClient(args) => echo_client::run(&args).and_then(print),
        Command::Disk(args) => disk::run(&args).and_then(print),
    };
    done.unwrap_or_else(|error| {
        eprintln!("seedlog-bench: {error}");
        ExitCode::FAILURE
    })
}

/// Prints the figures for the process that started this one.
fn print(figures: Figures) -> Result<ExitCode, BenchError> {
    println!("{}", serde_json::to_string(&figures).expect("numbers always encode"));
    Ok(ExitCode::SUCCESS)
}
