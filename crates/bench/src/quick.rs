//! Counts the instructions that a node executes per record, with callgrind. The count hardly depends on how busy the
//! machine is, so it shows a regression where a time would not.

use crate::args::{Quick, Shape};
use crate::error::{BenchError, io};
use crate::files::scratch;
use crate::kcat;
use crate::load::{DEFAULT_TOPIC, seedlog_bench};
use crate::process::{Programs, Server, finished, succeeded};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::process::{Command, ExitCode};

/// How far a count may be from the stored one, in both directions. The order in which tasks wake changes it by up to
/// 3 % between runs. Another compiler or libc changes it more.
const TOLERANCE: f64 = 0.10;
const SIZE: u32 = 1024;

enum Work {
    Grpc(Shape),
    KafkaWrite,
    KafkaFetch,
}

/// One row: the kind of load, and how many records are counted.
struct Load {
    name: &'static str,
    work: Work,
    in_flight: u32,
    /// The number of records in a request, in a call of a tail, or in a fetched batch.
    batch: u32,
    records: u32,
}

/// The tail reads the records of the rows above it, and a fetch those of the previous row.
const LOADS: [Load; 9] = [
    Load { name: "unary_1", work: Work::Grpc(Shape::Unary), in_flight: 1, batch: 1, records: 1000 },
    Load { name: "unary_64", work: Work::Grpc(Shape::Unary), in_flight: 64, batch: 1, records: 4000 },
    Load { name: "stream_64", work: Work::Grpc(Shape::Stream), in_flight: 64, batch: 1, records: 8000 },
    Load { name: "batches_of_64", work: Work::Grpc(Shape::Stream), in_flight: 16, batch: 64, records: 32_000 },
    Load { name: "consume", work: Work::Grpc(Shape::Consume), in_flight: 1, batch: 1024, records: 32_000 },
    Load { name: "kafka_write_1", work: Work::KafkaWrite, in_flight: 1, batch: 1, records: 2000 },
    Load { name: "kafka_fetch_1", work: Work::KafkaFetch, in_flight: 1, batch: 1, records: 2000 },
    Load { name: "kafka_write_64", work: Work::KafkaWrite, in_flight: 1, batch: 64, records: 32_000 },
    Load { name: "kafka_fetch_64", work: Work::KafkaFetch, in_flight: 1, batch: 64, records: 32_000 },
];

/// Instructions per record, by row.
type Counts = BTreeMap<String, f64>;

pub fn run(args: &Quick) -> Result<ExitCode, BenchError> {
    let dir = scratch(&args.dir)?;
    let counted = count(args, dir.path())?;
    if args.update {
        std::fs::write(&args.figures, kept(&counted)).map_err(io(args.figures.display()))?;
    }

    let before = std::fs::read_to_string(&args.figures).map_err(io(args.figures.display()))?;
    let (table, worse) = compare(&parse(&before), &counted);
    print!("{table}");
    Ok(if worse { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn count(args: &Quick, dir: &Path) -> Result<Counts, BenchError> {
    let programs = Programs::find(&args.seedlog)?;
    let out = dir.join("callgrind.out");
    let mut command = Command::new("valgrind");
    command.arg("--tool=callgrind").arg(format!("--callgrind-out-file={}", out.display()));
    // Put the pipes of callgrind's debugger interface next to the node's files.
    command.arg(format!("--vgdb-prefix={}", dir.join("vgdb").display())).arg(&args.seedlog);
    let traces: &[&str] = if args.traces { &["--otlp-endpoint", "http://127.0.0.1:1"] } else { &[] };
    let node = Server::node_as(command, &dir.join("node"), traces)?;

    let gdb = |what: &str| {
        let mut command = Command::new("vgdb");
        command.arg(format!("--vgdb-prefix={}", dir.join("vgdb").display()));
        command.arg(format!("--pid={}", node.pid())).arg(what);
        succeeded(&mut command)
    };

    let mut counts = Counts::new();
    for (number, load) in LOADS.iter().enumerate() {
        eprintln!("{}, {} records", load.name, load.records);
        // Not counted: a new connection, its first call, and cold caches.
        run_client(&programs, &node.addr, load, load.batch.max(100))?;
        gdb("zero")?;
        run_client(&programs, &node.addr, load, load.records)?;
        gdb("dump")?;

        let dump = out.with_extension(format!("out.{}", number + 1));
        let text = std::fs::read_to_string(&dump).map_err(io(dump.display()))?;
        let total = total(&text).ok_or_else(|| BenchError::Unexpected {
            program: "callgrind".to_owned(),
            output: dump.display().to_string(),
            wanted: "a dump with a line `totals:`",
        })?;
        counts.insert(load.name.to_owned(), total as f64 / f64::from(load.records));
    }
    Ok(counts)
}

fn run_client(programs: &Programs, addr: &str, load: &Load, records: u32) -> Result<(), BenchError> {
    match load.work {
        Work::Grpc(shape) => finished(&mut grpc_client(programs, addr, shape, load, records)).map(drop),
        Work::KafkaWrite => kcat::write(addr, records, SIZE, load.batch, load.in_flight),
        Work::KafkaFetch => kcat::fetch(addr, records),
    }
}

fn grpc_client(programs: &Programs, addr: &str, shape: Shape, load: &Load, records: u32) -> Command {
    let mut command = seedlog_bench(programs, DEFAULT_TOPIC);
    command.args(["--warm-up", "0", "--addr", addr, "--size", &SIZE.to_string(), "--count", &records.to_string()]);
    command.args(["--in-flight", &load.in_flight.to_string()]);
    command.args(["--mode", shape.mode(load.batch)]);
    if load.batch > 1 {
        command.args(["--batch", &load.batch.to_string()]);
    }
    command
}

/// The number of instructions in a dump of callgrind.
fn total(dump: &str) -> Option<u64> {
    dump.lines().find_map(|line| line.strip_prefix("totals:"))?.trim().parse().ok()
}

fn kept(counts: &Counts) -> String {
    let mut text = String::from(
        "# The number of instructions that a node executes per record. `ci/bench --quick` compares with these counts, and\n\
         # `ci/bench --quick --update` replaces them. They hold for one compiler and one libc.\n",
    );
    for (name, count) in counts {
        let _ = writeln!(text, "{name} {count:.0}");
    }
    text
}

fn parse(kept: &str) -> Counts {
    let lines = kept.lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| line.split_once(' ')).filter_map(|(n, c)| Some((n.to_owned(), c.parse().ok()?))).collect()
}

/// Returns the table, and whether a count is too high or has no stored count.
fn compare(before: &Counts, now: &Counts) -> (String, bool) {
    let mut table = String::from("| instructions per record | kept | counted | |\n|---|--:|--:|---|\n");
    let mut worse = false;
    for load in &LOADS {
        let Some(counted) = now.get(load.name) else { continue };
        let (kept, verdict) = match before.get(load.name) {
            None => ("-".to_owned(), "nothing is kept: --update".to_owned()),
            Some(kept) => {
                let ratio = counted / kept;
                let verdict = match ratio {
                    ratio if ratio > 1.0 + TOLERANCE => format!("MORE: {ratio:.2} times"),
                    ratio if ratio < 1.0 - TOLERANCE => format!("less, {ratio:.2} times: --update keeps it so"),
                    ratio => format!("{ratio:.2} times"),
                };
                worse |= ratio > 1.0 + TOLERANCE;
                (format!("{kept:.0}"), verdict)
            }
        };
        worse |= kept == "-";
        let _ = writeln!(table, "| {} | {kept} | {counted:.0} | {verdict} |", load.name);
    }
    (table, worse)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(all: [(&str, f64); 2]) -> Counts {
        all.map(|(name, count)| (name.to_owned(), count)).into()
    }

    #[test]
    fn kept_counts_are_read_back_and_a_tenth_more_is_worse() {
        let before = counts([("consume", 1000.0), ("unary_1", 2000.0)]);
        assert_eq!(parse(&kept(&before)), before);
        assert!(!compare(&before, &counts([("consume", 1090.0), ("unary_1", 500.0)])).1);
        let (table, worse) = compare(&before, &counts([("consume", 1110.0), ("unary_1", 2000.0)]));
        assert!(worse && table.contains("| consume | 1000 | 1110 | MORE: 1.11 times |"), "{table}");
        assert!(compare(&Counts::new(), &before).1, "nothing to hold it against");
    }

    #[test]
    fn the_total_of_a_dump_is_found() {
        assert_eq!(total("# callgrind format\nfn=(1) x\n1 2\n\ntotals: 1234567\n"), Some(1_234_567));
        assert_eq!(total("events: Ir\n"), None);
    }
}
