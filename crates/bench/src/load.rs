//! The command lines of the clients that put load on a server.

use crate::args::Shape;
use crate::error::BenchError;
use crate::figures::Figures;
use crate::process::{Programs, finished};
use clap::ValueEnum as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// The load that a client generates.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    pub shape: Shape,
    pub in_flight: u32,
    pub size: u32,
    /// The number of records in a request, or in a message of a tail.
    pub batch: u32,
    pub seconds: Duration,
}

const WARM_UP: &str = "0.3";
/// The loads share this topic, so that one reads what another has written.
pub const DEFAULT_TOPIC: &str = "default";

impl Load {
    pub fn echo(&self, programs: &Programs, addr: &str) -> Command {
        let mut command = Command::new(&programs.bench);
        let shape = self.shape.to_possible_value().expect("no shape is hidden");
        command.args(["echo-client", "--warm-up", WARM_UP]);
        command.args(["--shape", shape.get_name(), "--batch", &self.batch.to_string()]);
        command.args(["--addr", addr, "--in-flight", &self.in_flight.to_string(), "--size", &self.size.to_string()]);
        command.args(["--seconds", &self.seconds.as_secs_f64().to_string()]);
        command
    }

    pub fn seedlog(&self, programs: &Programs, addr: &str) -> Command {
        self.seedlog_with_topic(programs, addr, DEFAULT_TOPIC)
    }

    pub fn seedlog_with_topic(&self, programs: &Programs, addr: &str, topic: &str) -> Command {
        let mode = self.shape.mode(self.batch);
        let mut command = seedlog_bench(programs, topic);
        command.args(["--mode", mode, "--duration", &self.seconds.as_secs_f64().to_string(), "--warm-up", WARM_UP]);
        command.args(["--addr", addr, "--in-flight", &self.in_flight.to_string(), "--size", &self.size.to_string()]);
        if let "batch" | "consume" = mode {
            command.args(["--batch", &self.batch.to_string()]);
        }
        command
    }
}

/// Appends `records` records, `batch` per request.
pub fn fill(programs: &Programs, addr: &str, records: u64, size: u32, batch: u32) -> Result<Figures, BenchError> {
    let mut command = seedlog_bench(programs, DEFAULT_TOPIC);
    command.args(["--warm-up", "0", "--addr", addr, "--count", &records.to_string(), "--size", &size.to_string()]);
    match batch {
        1 => command.args(["--mode", "stream", "--in-flight", "256"]),
        batch => command.args(["--mode", "batch", "--in-flight", "16", "--batch", &batch.to_string()]),
    };
    finished(&mut command)
}

/// Lets a client use the certificates that a node with TLS created in `data_dir`.
pub fn with_tls<'a>(client: &'a mut Command, data_dir: &Path) -> &'a mut Command {
    let file = |name| data_dir.join("certs").join(name);
    client.env("SEEDLOG_TLS_CA", file("ca.pem"));
    client.env("SEEDLOG_TLS_CERT", file("root-client.pem")).env("SEEDLOG_TLS_KEY", file("root-client-key.pem"))
}

pub fn seedlog_bench(programs: &Programs, topic: &str) -> Command {
    let mut command = Command::new(&programs.seedlog);
    command.args(["bench", "--output", "json", "--topic", topic, "--yes"]);
    command
}
