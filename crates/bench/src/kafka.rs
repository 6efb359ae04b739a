//! Compares librdkafka with the Rust library on three nodes, and optionally with librdkafka on another broker. The
//! clients take turns, and each round has new nodes.

use crate::aims::{Aim, Wanted, exit_code};
use crate::args::Kafka;
use crate::error::BenchError;
use crate::figures::Figures;
use crate::load::seedlog_bench;
use crate::machine::{Machine, stdout_of};
use crate::process::{Programs, Ready, Server, finished, succeeded};
use crate::topics_client::TopicsClient;
use crate::{files, page, table};
use std::collections::BTreeMap;
use std::process::{Command, ExitCode};

const SIZE: u32 = 1024;
/// So many records let both libraries fill their batches, which have about 1 MB by default.
const IN_FLIGHT: u32 = 4096;
/// An idempotent producer of librdkafka 2.0 waits for the response to a large batch before it sends the next one to
/// this partition. With so many partitions, both libraries have all their records in flight.
const PARTITIONS: u32 = 8;
/// How many records a waiting reader gets in a round.
const AWAITED: u32 = 500;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    Writing,
    WritingOnePartition,
    Reading,
    Waiting,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Grpc,
    Librdkafka,
    /// librdkafka on the user's broker.
    Broker,
}

type Round = BTreeMap<(Work, Side), Figures>;

pub fn run(args: &Kafka) -> Result<ExitCode, BenchError> {
    let programs = Programs::find(&args.common.seedlog)?;
    let mut machine = Machine::inspect(&args.common.dir, &programs)?;
    let mut rounds = Vec::new();
    let mut batches = Vec::new();
    for number in 0..args.common.rounds {
        eprintln!("round {} of {}", number + 1, args.common.rounds);
        let (round, records_in_a_batch) = measure(args, &programs, number)?;
        rounds.push(round);
        batches.push(records_in_a_batch);
    }
    machine.inspect_again();

    let mut aims = aims(&rounds);
    for (at, writer) in ["the Rust library", "librdkafka"].into_iter().enumerate() {
        let values = batches.iter().map(|round| round[at]).collect();
        aims.push(Aim { what: format!("records in a batch of {writer}"), wanted: Wanted::Nothing, values });
    }
    let text = format!(
        "{}; librdkafka {}.\n{} rounds of {} records each; medians, in brackets least and most.\n\n{}\n{}\n",
        machine.summary(),
        stdout_of(Command::new(&args.client).arg("version")),
        args.common.rounds,
        args.records,
        table::aims(&aims),
        table::points(&rounds, |point| label(*point, args)).trim_end(),
    );
    print!("{text}");
    if let Some(path) = &args.page {
        page::put(path, "kafka", &text)?;
    }
    Ok(exit_code(&aims, args.common.strict))
}

/// Measures one round. Also returns the mean number of records in a batch of the Rust library, and of librdkafka.
fn measure(args: &Kafka, programs: &Programs, number: u32) -> Result<(Round, [f64; 2]), BenchError> {
    let dir = files::scratch(&args.common.dir)?;
    let nodes = Server::cluster(programs, dir.path())?;

    let mut topics = BTreeMap::new();
    let broker = args.broker.as_ref().map(|addr| (Side::Broker, addr, &args.set[..]));
    let on_nodes = [Side::Grpc, Side::Librdkafka].map(|side| (side, &nodes.addr, &[][..]));
    for (side, addr, settings) in on_nodes.into_iter().chain(broker) {
        for partitions in [1, PARTITIONS] {
            let name = format!("seedlog-bench-{}-{number}-{}", std::process::id(), topics.len());
            topics.insert((side, partitions), Topic::create(args, addr, settings, name, partitions)?);
        }
    }

    let turn = |work: Work, side: Side, records: u32| {
        let key = match (work, side) {
            (Work::Writing, _) => (side, PARTITIONS),
            // Both readers get the same batches, and both waiting readers have the same writer.
            (Work::Reading | Work::Waiting, Side::Grpc) => (Side::Librdkafka, 1),
            _ => (side, 1),
        };
        let topic = &topics[&key];
        let _writer = if work == Work::Waiting { Some(topic.stamp()?) } else { None };

        let mut client = match (work, side) {
            (Work::Writing | Work::WritingOnePartition, Side::Grpc) => {
                topic.library(programs, "producer", IN_FLIGHT, records)
            }
            (Work::Reading, Side::Grpc) => topic.library(programs, "consume", 1, records),
            (Work::Waiting, Side::Grpc) => {
                let mut command = Command::new(&programs.bench);
                command.args(["waiting-tail", topic.addr, &topic.name, &AWAITED.to_string()]);
                command
            }
            (Work::Writing | Work::WritingOnePartition, _) => topic.client("write", records),
            (Work::Reading, _) => topic.client("read", records),
            (Work::Waiting, _) => topic.client("wait", AWAITED),
        };
        if side == Side::Broker { finished(&mut client) } else { nodes.measured(&mut client) }
    };

    let mut sides = vec![Side::Grpc, Side::Librdkafka];
    sides.extend(args.broker.as_ref().map(|_| Side::Broker));
    // Each client leaves the disk in a different state for the next one.
    let first = number as usize % sides.len();
    sides.rotate_left(first);

    let mut round = Round::new();
    for work in [Work::Writing, Work::WritingOnePartition, Work::Reading, Work::Waiting] {
        if work != Work::Waiting {
            // Not measured: the nodes fill their caches, and get their memory from the system.
            for side in &sides {
                turn(work, *side, args.records / 4)?;
            }
        }
        for side in &sides {
            round.insert((work, *side), turn(work, *side, args.records)?);
        }
    }

    let client = TopicsClient::connect(&nodes.addr)?;
    let [one, other] =
        [Side::Grpc, Side::Librdkafka].map(|side| client.records_in_a_batch(&topics[&(side, PARTITIONS)].name));
    drop(client);
    drop(topics);
    nodes.terminate()?;
    Ok((round, [one?, other?]))
}

/// A new topic. Dropping this value deletes the topic.
struct Topic<'a> {
    args: &'a Kafka,
    addr: &'a str,
    settings: &'a [String],
    name: String,
    partitions: u32,
}

impl<'a> Topic<'a> {
    fn create(
        args: &'a Kafka,
        addr: &'a str,
        settings: &'a [String],
        name: String,
        partitions: u32,
    ) -> Result<Topic<'a>, BenchError> {
        let topic = Topic { args, addr, settings, name, partitions };
        match succeeded(&mut topic.client("create", 1)) {
            Ok(_) => Ok(topic),
            Err(error) => {
                // A topic with this name may belong to somebody else.
                std::mem::forget(topic);
                Err(error)
            }
        }
    }

    /// ci/benchmarks/librdkafka_client.c describes the modes.
    fn client(&self, mode: &str, records: u32) -> Command {
        let mut command = Command::new(&self.args.client);
        command.args([mode, self.addr, &self.name]);
        command.args([self.partitions, records, SIZE, IN_FLIGHT].map(|number| number.to_string())).args(self.settings);
        command
    }

    /// `mode` is one of `seedlog bench`.
    fn library(&self, programs: &Programs, mode: &str, in_flight: u32, records: u32) -> Command {
        let mut command = seedlog_bench(programs);
        command.args(["--mode", mode, "--addr", self.addr, "--topic", &self.name, "--size", &SIZE.to_string()]);
        command.args(["--warm-up", "0", "--in-flight", &in_flight.to_string(), "--count", &records.to_string()]);
        command
    }

    /// Writes single records that begin with their time, until the result is dropped.
    fn stamp(&self) -> Result<Server, BenchError> {
        Server::start(self.client("stamp", 1), "librdkafka_client stamp", |_| Some(Ready::at(self.addr)))
    }
}

impl Drop for Topic<'_> {
    fn drop(&mut self) {
        if let Err(error) = succeeded(&mut self.client("delete", 1)) {
            eprintln!("the topic {} remains at {}: {error}", self.name, self.addr);
        }
    }
}

fn label((work, side): (Work, Side), args: &Kafka) -> String {
    let is_waiting = work == Work::Waiting;
    let work = match work {
        Work::Writing => "writing",
        Work::WritingOnePartition => "writing to one partition",
        Work::Reading => "reading",
        Work::Waiting => "waiting",
    };
    match side {
        Side::Grpc if is_waiting => format!("{work}, a gRPC tail"),
        Side::Grpc => format!("{work}, the Rust library"),
        Side::Librdkafka => format!("**{work}, librdkafka**"),
        Side::Broker => format!("{work}, librdkafka at {}", args.broker.as_deref().unwrap_or_default()),
    }
}

/// Each aim divides a figure of librdkafka on the nodes by that of another side in the same round.
fn aims(rounds: &[Round]) -> Vec<Aim> {
    type Value = fn(&Figures) -> Option<f64>;
    let rate: Value = |figures| Some(figures.records_per_s);
    let cpu: Value = |figures| figures.server_cpu_us;
    let p50: Value = |figures| Some(figures.p50_us);

    use {Side::*, Wanted::*, Work::*};
    let rows = [
        ("rate of writing, against the Rust library", AtLeast(0.9), Writing, Grpc, rate),
        ("rate of reading, against the Rust library", AtLeast(0.9), Reading, Grpc, rate),
        ("server CPU of writing, against the Rust library", AtMost(1.0), Writing, Grpc, cpu),
        ("server CPU of reading, against the Rust library", AtMost(1.0), Reading, Grpc, cpu),
        ("p50 until a waiting fetch has a record, against a gRPC tail", AtMost(1.0), Waiting, Grpc, p50),
        ("rate of writing to one partition, against the Rust library", Nothing, WritingOnePartition, Grpc, rate),
        ("rate of writing, against the other broker", Nothing, Writing, Broker, rate),
        ("rate of reading, against the other broker", Nothing, Reading, Broker, rate),
        ("p50 until a waiting fetch has a record, against the other broker", Nothing, Waiting, Broker, p50),
    ];
    let aims = rows.into_iter().map(|(what, wanted, work, other, value)| {
        let ratio = |round: &Round| Some(value(round.get(&(work, Librdkafka))?)? / value(round.get(&(work, other))?)?);
        Aim { what: format!("librdkafka: {what}"), wanted, values: rounds.iter().filter_map(ratio).collect() }
    });
    aims.filter(|aim| aim.wanted != Nothing || !aim.values.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_has_librdkafka_above_and_a_broker_that_did_not_run_has_no_row() {
        let figures = |records_per_s, cpu| Figures { records_per_s, server_cpu_us: Some(cpu), ..Figures::default() };
        let mut round = Round::from([
            ((Work::Writing, Side::Grpc), figures(100.0, 4.0)),
            ((Work::Writing, Side::Librdkafka), figures(80.0, 3.0)),
        ]);
        let measured = |round: &Round| {
            let aims = aims(std::slice::from_ref(round));
            (aims.len(), aims.iter().filter_map(|aim| Some((*aim.values.first()?, aim.is_met()))).collect::<Vec<_>>())
        };
        assert_eq!(measured(&round), (5, vec![(0.8, false), (0.75, true)]));
        round.insert((Work::Writing, Side::Broker), figures(40.0, 0.0));
        assert_eq!(measured(&round), (6, vec![(0.8, false), (0.75, true), (2.0, true)]));
    }
}
