//! The flags of `seedlog bench`, and which of them can be combined.

use crate::args::parse_topic_name;
use crate::connect::credentials::Credentials;
use crate::connect::{self, server_addr};
use crate::failure::Failure;
use clap::{Args, ValueEnum};
use seedlog_runtime::rpc::MESSAGE_BYTES_MAX;
use serde::Serialize;
use std::path::PathBuf;
use std::time::Duration;

/// The limit of `--in-flight` in the modes that make all calls on one connection.
pub const CONNECTION_CALLS_MAX: u32 = 1024;
/// The limit of `--in-flight` in the modes `callers` and `producer`, where it counts unacknowledged records.
const IN_FLIGHT_MAX: i64 = 64 << 10;
/// The limit of `--batch`: the most records in one message of a consume stream.
const BATCH_RECORDS_MAX: i64 = 32 << 10;
const DURATION_MAX_S: f64 = 24.0 * 3600.0;

#[derive(Debug, Args)]
#[command(after_help = "\
Modes:
  callers   --in-flight tasks share a client, and each waits for its record before it sends the next one
  producer  one task sends records without waiting; up to --in-flight records are unacknowledged
  unary     one request per record; --in-flight tasks share one connection
  stream    one produce stream with one record per request; up to --in-flight requests are outstanding
  batch     like stream, with an atomic batch of --batch records per request
  consume   --in-flight consume streams on one connection; each reads the topic in a loop, and --batch
            records count as one call. A new topic is filled first; an existing one is only read

The first two modes use the client library as an application would: it batches pending records and chooses their
partitions. The other modes use the partitions round-robin.

Latency is measured from request to response. A produce is acknowledged only after it is synced to disk. Each
response triggers the next request (closed loop), so a slow node receives fewer requests.

The benchmark creates a temporary topic, seedlog-bench-ID, and deletes it at the end. A topic that you name with --topic
remains, with the benchmark's records. The command asks for confirmation before it writes to an existing topic; use
--yes in scripts.

Examples:
  seedlog bench                                       a produce stream into a temporary node
  seedlog bench --mode callers --in-flight 256        many callers of an application
  seedlog bench --mode callers --in-flight 1          the latency of a single caller
  seedlog bench --mode batch --batch 64 --size 1024   atomic batches
  seedlog bench --mode batch -t wide --partitions 100
  seedlog bench --mode consume --count 1000000
  seedlog bench --addr 127.0.0.1:8400 --mode consume -t orders
  seedlog bench --data-dir /mnt/disk                  a temporary node with its data on this disk
  seedlog bench --addr 127.0.0.1:8400 --duration 30 --output json | jq .records_per_s")]
pub struct BenchArgs {
    /// gRPC address of a running node [default: a temporary node on loopback]
    #[arg(long, value_name = "HOST:PORT", value_parser = server_addr)]
    #[arg(short = 'b', aliases = connect::ADDR_ALIASES)]
    pub addr: Option<String>,

    #[command(flatten)]
    pub credentials: Credentials,

    /// Directory for the data of the temporary node [default: the system's temporary directory]
    #[arg(long, value_name = "DIR", conflicts_with = "addr")]
    pub data_dir: Option<PathBuf>,

    /// Topic to use; created if it does not exist [default: a temporary topic]
    #[arg(short, long, value_name = "NAME", value_parser = parse_topic_name)]
    pub topic: Option<String>,

    /// Skip the confirmation prompt
    #[arg(long, short)]
    pub yes: bool,

    /// Partition count for a new topic; an existing topic must match it
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub partitions: Option<u32>,

    /// What to measure, see below
    #[arg(long, value_enum, default_value_t = Mode::Stream)]
    pub mode: Mode,

    /// Concurrent calls [default: 64, or 1 with --mode consume]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=IN_FLIGHT_MAX))]
    pub in_flight: Option<u32>,

    /// Size of each record's value
    #[arg(long, value_name = "BYTES", default_value_t = 1024)]
    pub size: usize,

    /// Records per call, with --mode batch [default: 64] or --mode consume [default: 1024]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=BATCH_RECORDS_MAX))]
    pub batch: Option<u32>,

    /// Limit the rate to this many records per second [default: unlimited]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub rate: Option<u32>,

    /// How long to measure
    #[arg(long, value_name = "SECS", default_value = "10", value_parser = positive_seconds)]
    pub duration: Duration,

    /// Measure this many records instead, rounded up to whole calls
    #[arg(long, value_name = "N", conflicts_with = "duration", value_parser = clap::value_parser!(u64).range(1..))]
    pub count: Option<u64>,

    /// How long to warm up before measuring
    #[arg(long, value_name = "SECS", default_value = "1", value_parser = seconds)]
    pub warm_up: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    Callers,
    Producer,
    Unary,
    Stream,
    Batch,
    Consume,
}

/// The kind, size and concurrency of the benchmark's calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Workload {
    pub mode: Mode,
    pub in_flight: u32,
    pub size_bytes: usize,
    pub batch_records: u32,
}

impl BenchArgs {
    /// # Errors
    /// If the flags cannot be combined.
    pub fn workload(&self) -> Result<Workload, Failure> {
        let workload = Workload {
            mode: self.mode,
            in_flight: self.in_flight.unwrap_or(if self.mode == Mode::Consume { 1 } else { 64 }),
            size_bytes: self.size,
            batch_records: self.batch.unwrap_or(match self.mode {
                Mode::Callers | Mode::Producer | Mode::Unary | Mode::Stream => 1,
                Mode::Batch => 64,
                Mode::Consume => 1024,
            }),
        };
        if let Some(batch) = self.batch
            && !matches!(self.mode, Mode::Batch | Mode::Consume)
        {
            return Err(Failure::usage(format!("--batch {batch} needs --mode batch or --mode consume")));
        }

        let uses_client_batching = matches!(self.mode, Mode::Callers | Mode::Producer);
        if !uses_client_batching && workload.in_flight > CONNECTION_CALLS_MAX {
            let in_flight = workload.in_flight;
            let why = format!(
                "--in-flight {in_flight} needs --mode callers or producer; other modes are limited to {CONNECTION_CALLS_MAX}"
            );
            return Err(Failure::usage(why));
        }

        let records = workload.records_per_request();
        let size = self.size;
        let bytes = u128::from(records) * size as u128;
        if bytes > MESSAGE_BYTES_MAX as u128 {
            return Err(Failure::usage(format!(
                "{records} records of --size {size} are a request of {bytes} bytes, the limit is {MESSAGE_BYTES_MAX}"
            )));
        }
        Ok(workload)
    }
}

impl Workload {
    /// Records per produce request. Before a consume, the topic is filled with one record per request.
    pub fn records_per_request(&self) -> u32 {
        if self.mode == Mode::Consume { 1 } else { self.batch_records }
    }
}

fn seconds(given: &str) -> Result<Duration, String> {
    match given.parse::<f64>() {
        Ok(seconds) if (0.0..=DURATION_MAX_S).contains(&seconds) => Ok(Duration::from_secs_f64(seconds)),
        _ => Err(format!("expected seconds from 0 to {DURATION_MAX_S}, such as 10 or 0.5")),
    }
}

fn positive_seconds(given: &str) -> Result<Duration, String> {
    match seconds(given)? {
        Duration::ZERO => Err("the duration must be longer than 0 seconds".to_owned()),
        duration => Ok(duration),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        bench: BenchArgs,
    }

    fn workload(args: &[&str]) -> Result<Workload, String> {
        let cli = Cli::try_parse_from(["bench"].iter().chain(args)).map_err(|error| error.to_string())?;
        cli.bench.workload().map_err(|failure| failure.to_string())
    }

    #[test]
    fn each_mode_has_defaults_of_its_own() {
        let of = |mode| workload(&["--mode", mode]).map(|workload| (workload.in_flight, workload.batch_records));
        assert_eq!(of("callers"), Ok((64, 1)));
        assert_eq!(of("unary"), Ok((64, 1)));
        assert_eq!(of("stream"), Ok((64, 1)));
        assert_eq!(of("batch"), Ok((64, 64)));
        assert_eq!(of("consume"), Ok((1, 1024)));
    }

    #[test]
    fn invalid_arguments_are_refused_with_the_value_and_the_limit() {
        for (args, wanted) in [
            (&["--in-flight", "0"][..], "0 is not in 1..=65536"),
            (&["--in-flight", "65537"], "65537 is not in 1..=65536"),
            (
                &["--in-flight", "1025"],
                "--in-flight 1025 needs --mode callers or producer; other modes are limited to 1024",
            ),
            (&["--mode", "batch", "--batch", "0"], "0 is not in 1..=32768"),
            (&["--duration", "0"], "must be longer than 0 seconds"),
            (&["--duration", "-1"], "unexpected argument"),
            (&["--duration", "inf"], "expected seconds from 0 to 86400"),
            (&["--count", "0"], "0 is not in 1.."),
            (&["--count", "1", "--duration", "1"], "cannot be used with"),
            (&["--addr", "a:1", "--data-dir", "d"], "cannot be used with"),
            (&["--batch", "8"], "--batch 8 needs --mode batch or --mode consume"),
            (
                &["--size", "8388609"],
                "1 records of --size 8388609 are a request of 8388609 bytes, the limit is 8388608",
            ),
            (&["--mode", "batch", "--size", "18446744073709551615"], "the limit is 8388608"),
        ] {
            let refused = workload(args).unwrap_err();
            assert!(refused.contains(wanted), "{args:?}: {refused}");
        }
        assert!(workload(&["--size", "8388608"]).is_ok(), "the node checks the rest");
    }
}
