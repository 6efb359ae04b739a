//! The arguments of the command line, with their defaults and help texts.

use clap::{Args, Parser, Subcommand, ValueEnum};
use std::path::PathBuf;
use std::time::Duration;

/// Measures one node next to the disk and a gRPC echo server.
#[derive(Debug, Parser)]
#[command(name = "seedlog-bench", version, max_term_width = 100)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Measures one node and prints the tables
    Run(Run),
    /// Measures what many partitions, idle topics and waiting tails cost one node
    Topics(Topics),
    /// Counts the instructions that a node executes per record, with callgrind, and compares them with the stored
    /// counts
    Quick(Quick),
    /// Measures the access control list; fails if a check takes more than a microsecond
    Acl,
    /// A gRPC server with the log's messages that stores nothing; ends when its stdin closes
    #[command(hide = true)]
    EchoServer,
    #[command(hide = true)]
    EchoClient(Calls),
    #[command(hide = true)]
    Disk(Disk),
}

/// The flags of all benchmarks that measure in rounds.
#[derive(Debug, Args)]
pub struct Common {
    /// The program `seedlog`
    #[arg(long, value_name = "FILE")]
    pub seedlog: PathBuf,

    /// The directory for all files: on a real disk, not on tmpfs
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,

    /// How many rounds to measure
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub rounds: u32,

    /// Exits with an error if an aim is missed
    #[arg(long)]
    pub strict: bool,
}

#[derive(Debug, Args)]
pub struct Run {
    #[command(flatten)]
    pub common: Common,

    /// How long each measurement of a round takes
    #[arg(long, value_name = "SECS", default_value = "1.5", value_parser = seconds)]
    pub seconds: Duration,

    /// The size of a record in bytes
    #[arg(long, value_name = "BYTES", default_value_t = 1024, value_parser = clap::value_parser!(u32).range(1..=64 << 10))]
    pub size: u32,

    /// Also measures how long a log of 10 GB takes to open and to append to. Writes that much to --dir
    #[arg(long)]
    pub large: bool,

    /// Measures only the large log
    #[arg(long, requires = "large")]
    pub large_only: bool,

    /// The size of the large log
    #[arg(long, value_name = "BYTES", default_value_t = 10_000_000_000, value_parser = clap::value_parser!(u64).range(200_000_000..))]
    pub large_bytes: u64,

    /// Writes the figures of all rounds to this file
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub struct Topics {
    #[command(flatten)]
    pub common: Common,

    /// How long each measurement of a round takes
    #[arg(long, value_name = "SECS", default_value = "1", value_parser = seconds)]
    pub seconds: Duration,
}

#[derive(Debug, Args)]
pub struct Quick {
    /// The program `seedlog`
    #[arg(long, value_name = "FILE")]
    pub seedlog: PathBuf,

    /// The directory for the node's files
    #[arg(long, value_name = "DIR")]
    pub dir: PathBuf,

    /// The file with the stored counts
    #[arg(long, value_name = "FILE")]
    pub figures: PathBuf,

    /// Stores the new counts
    #[arg(long)]
    pub update: bool,

    /// The node traces 1 % of the calls. Nobody takes the traces
    #[arg(long, conflicts_with = "update")]
    pub traces: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Shape {
    /// One call per record
    Unary,
    /// A stream of requests and a stream of responses
    Stream,
    /// A stream of responses
    Consume,
}

impl Shape {
    /// The mode of `seedlog bench` with this shape and `batch` records in a message.
    pub fn mode(self, batch: u32) -> &'static str {
        match (self, batch) {
            (Shape::Unary, _) => "unary",
            (Shape::Stream, 1) => "stream",
            (Shape::Stream, _) => "batch",
            (Shape::Consume, _) => "consume",
        }
    }
}

/// The arguments of the echo client.
#[derive(Debug, Args)]
pub struct Calls {
    #[arg(long)]
    pub addr: String,
    #[arg(long, value_enum, default_value = "stream")]
    pub shape: Shape,
    #[arg(long)]
    pub in_flight: u32,
    #[arg(long)]
    pub size: u32,
    /// The number of records in a message
    #[arg(long, default_value_t = 1)]
    pub batch: u32,
    #[arg(long, value_parser = seconds)]
    pub seconds: Duration,
    #[arg(long, default_value = "0.3", value_parser = seconds)]
    pub warm_up: Duration,
}

#[derive(Debug, Args)]
pub struct Disk {
    #[arg(long)]
    pub dir: PathBuf,
    #[arg(long)]
    pub size: u32,
    /// Overwrites zeros that were written before, instead of growing the file
    #[arg(long)]
    pub prewritten: bool,
    #[arg(long, value_parser = seconds)]
    pub seconds: Duration,
}

fn seconds(given: &str) -> Result<Duration, String> {
    match given.parse::<f64>() {
        Ok(seconds) if seconds > 0.0 && seconds <= 3600.0 => Ok(Duration::from_secs_f64(seconds)),
        _ => Err("expected seconds, more than 0 and at most 3600".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }
}
