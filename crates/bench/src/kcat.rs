//! Writes and fetches records over Kafka's protocol, with kcat.

use crate::error::{BenchError, io};
use crate::process::succeeded;
use std::io::Write as _;
use std::process::Command;

/// Appends records of `size` bytes as an idempotent producer, `batch` in each request.
pub fn write(addr: &str, records: u32, size: u32, batch: u32, in_flight: u32) -> Result<(), BenchError> {
    let line = "x".repeat(size as usize) + "\n";
    let mut input = tempfile::NamedTempFile::new().map_err(io("the input of kcat"))?;
    input.write_all(line.repeat(records as usize).as_bytes()).map_err(io("the input of kcat"))?;

    let mut command = kcat(addr);
    // The long linger fills each batch, even on a busy machine.
    command.args(["-P", "-X", "enable.idempotence=true", "-X", "linger.ms=1000"]);
    command.args(["-X", &format!("batch.num.messages={batch}"), "-X", &format!("max.in.flight={in_flight}")]);
    succeeded(command.arg("-l").arg(input.path())).map(drop)
}

/// Fetches the last `records` records that were written.
pub fn fetch(addr: &str, records: u32) -> Result<(), BenchError> {
    let mut command = kcat(addr);
    // kcat prints one byte for each record.
    command.args(["-C", "-e", "-o", &format!("-{records}"), "-X", "fetch.wait.max.ms=1", "-f", "."]);
    let fetched = succeeded(&mut command)?.len();
    if fetched != records as usize {
        return Err(BenchError::Fetched { fetched, records });
    }
    Ok(())
}

fn kcat(addr: &str) -> Command {
    let mut command = Command::new("kcat");
    command.args(["-b", addr, "-t", "kafka", "-p", "0", "-X", "socket.nagle.disable=true"]);
    command
}
