//! Measures what many partitions, idle topics and waiting tails cost one node.

use crate::aims::{Aim, Wanted, exit_code};
use crate::args::{Shape, Topics};
use crate::error::{BenchError, io};
use crate::load::Load;
use crate::machine::Machine;
use crate::process::{Programs, Server};
use crate::topics_client::TopicsClient;
use crate::{files, table};
use std::process::ExitCode;
use tempfile::TempDir;

const WRITTEN_PARTITIONS: u32 = 100;
/// With the topic `default`, these are the limits of a cluster.
const IDLE_TOPICS: u32 = 999;
const IDLE_PARTITIONS: u32 = 9999;
/// Each tail waits in a partition of its own.
const TAILS: u32 = 1000;
const TAILED_TOPICS: u32 = 100;

pub fn run(args: &Topics) -> Result<ExitCode, BenchError> {
    let programs = Programs::find(&args.common.seedlog)?;
    let mut machine = Machine::inspect(&args.common.dir)?;
    let mut rounds = Rounds { args, programs, aims: Vec::new() };
    for number in 1..=args.common.rounds {
        eprintln!("round {number} of {}", args.common.rounds);
        rounds.partitions("batches of 64", 64)?;
        rounds.partitions("single records", 1)?;
        rounds.idle_topics()?;
        rounds.waiting_tails()?;
    }
    machine.inspect_again();

    let machine = machine.summary();
    let table = table::aims(&rounds.aims);
    print!("{machine}.\n{} rounds; medians, in brackets least and most.\n\n{table}", args.common.rounds);
    Ok(exit_code(&rounds.aims, args.common.strict))
}

struct Rounds<'a> {
    args: &'a Topics,
    programs: Programs,
    aims: Vec<Aim>,
}

/// What a node without clients needs.
struct Idle {
    /// Memory after the writes, and after the next start.
    written_mib: f64,
    started_mib: f64,
    open_files: f64,
    start_s: f64,
}

impl Rounds<'_> {
    /// The rate of one partition is measured before and after the other rate, because a disk changes while it writes.
    fn partitions(&mut self, what: &str, batch: u32) -> Result<(), BenchError> {
        let (_dir, node) = self.new_node()?;
        let before = self.rate(&node, batch, 1)?;
        let many = self.rate(&node, batch, WRITTEN_PARTITIONS)?;
        let one = before.midpoint(self.rate(&node, batch, 1)?);
        self.note(&format!("{what} into one partition, records/s"), Wanted::Nothing, one);
        self.note(&format!("{what} into 100 partitions, against one"), Wanted::AtLeast(0.8), many / one);
        Ok(())
    }

    /// Both nodes get the same records: one node in one partition, the other one record in each partition.
    fn idle_topics(&mut self) -> Result<(), BenchError> {
        let one = self.idle(|client| client.produce(&vec![("default".to_owned(), 0); IDLE_PARTITIONS as usize]))?;
        let many = self.idle(|client| client.produce(&client.create(IDLE_TOPICS, IDLE_PARTITIONS)?))?;
        for (what, most, one, many) in [
            ("memory after the writes, MiB", 32.0, one.written_mib, many.written_mib),
            ("memory after a start, MiB", 32.0, one.started_mib, many.started_mib),
            ("open files", 0.0, one.open_files, many.open_files),
            ("time of a start, s", 1.0, one.start_s, many.start_s),
        ] {
            self.note(&format!("one idle topic: {what}"), Wanted::Nothing, one);
            self.note(&format!("1,000 topics, 10,000 partitions: additional {what}"), Wanted::AtMost(most), many - one);
        }
        Ok(())
    }

    fn idle(&self, write: impl Fn(&TopicsClient) -> Result<(), BenchError>) -> Result<Idle, BenchError> {
        let (dir, node) = self.new_node()?;
        write(&TopicsClient::connect(&node.addr)?)?;
        let written_mib = memory_mib(&node)?;
        node.terminate()?;

        let node = Server::node(&self.programs, dir.path())?;
        // What the node does in the background after a start counts, too.
        std::thread::sleep(self.args.seconds);
        let files = format!("/proc/{}/fd", node.pid());
        let open_files = std::fs::read_dir(&files).map_err(io(&files))?.count() as f64;
        Ok(Idle { written_mib, started_mib: memory_mib(&node)?, open_files, start_s: node.ready_after.as_secs_f64() })
    }

    fn waiting_tails(&mut self) -> Result<(), BenchError> {
        let (_dir, node) = self.new_node()?;
        let client = TopicsClient::connect(&node.addr)?;
        let partitions = client.create(TAILED_TOPICS, TAILS)?;
        client.produce(&partitions)?;
        let before = self.rate(&node, 1, 1)?;

        // Each tail gets a record before the measurement and one after it, so it has waited in between.
        let mut tails = client.tails(&partitions)?;
        client.receive(&mut tails)?;
        let with_tails = self.rate(&node, 1, 1)?;
        client.produce(&partitions)?;
        client.receive(&mut tails)?;
        drop(client);
        drop(tails);

        let without = before.midpoint(self.rate(&node, 1, 1)?);
        let what = "single records with 1,000 waiting tails on other topics, against none";
        self.note(what, Wanted::AtLeast(0.9), with_tails / without);
        Ok(())
    }

    fn new_node(&self) -> Result<(TempDir, Server), BenchError> {
        let dir = files::scratch(&self.args.common.dir)?;
        let node = Server::node(&self.programs, dir.path())?;
        Ok((dir, node))
    }

    /// Records a second of a stream that sends `batch` records to one partition after the other.
    fn rate(&self, node: &Server, batch: u32, partitions: u32) -> Result<f64, BenchError> {
        let load = Load { shape: Shape::Stream, in_flight: 64, size: 1024, batch, seconds: self.args.seconds };
        let mut client = load.seedlog_with_topic(&self.programs, &node.addr, &format!("written-{partitions}"));
        client.args(["--partitions", &partitions.to_string()]);
        Ok(node.measured(&mut client)?.records_per_s)
    }

    fn note(&mut self, what: &str, wanted: Wanted, value: f64) {
        match self.aims.iter_mut().find(|aim| aim.what == what) {
            Some(aim) => aim.values.push(value),
            None => self.aims.push(Aim { what: what.to_owned(), wanted, values: vec![value] }),
        }
    }
}

/// The resident memory of the node's process.
fn memory_mib(node: &Server) -> Result<f64, BenchError> {
    let file = format!("/proc/{}/status", node.pid());
    let output = std::fs::read_to_string(&file).map_err(io(&file))?;
    let kib =
        output.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB")?.trim().parse::<f64>().ok());
    kib.map(|kib| kib / 1024.0).ok_or(BenchError::Unexpected { program: file, output, wanted: "a line VmRSS" })
}
