//! Measures clusters of three nodes: seedlog, etcd and NATS, and a single Redis. Each gets the same records in its own
//! recommended way. All servers run on one file system, round by round.

mod aims;
mod page;
mod place;
mod servers;

use crate::args::Peers;
use crate::error::{BenchError, io};
use crate::figures::Figures;
use crate::machine::{Machine, in_path};
use crate::process::Programs;
use crate::table;
use place::{Point, What};
use serde::Serialize;
use servers::{Found, Running};
use std::collections::BTreeMap;
use std::process::ExitCode;
use tempfile::TempDir;

pub type Round = BTreeMap<Point, Figures>;

const SIZES: [u32; 2] = [1024, 100];
const IN_FLIGHT: [u32; 4] = [1, 64, 256, 1024];
/// The producer fills its batches only with so many records in flight. The systems of its aims get as many.
const MOST_IN_FLIGHT: (u32, [What; 3]) = (4096, [What::SeedlogProducer, What::Etcd, What::NatsR3]);

#[derive(Serialize)]
struct Raw<'a> {
    machine: &'a Machine,
    /// The labels and figures of all rows, for each round.
    rounds: Vec<Vec<(String, &'a Figures)>>,
    aims: &'a [crate::aims::Aim],
}

pub fn run(args: &Peers) -> Result<ExitCode, BenchError> {
    std::fs::create_dir_all(&args.dir).map_err(io(args.dir.display().to_string()))?;
    let bench = std::env::current_exe().map_err(io("the path of this program"))?;
    let programs = Programs { seedlog: args.seedlog.clone(), bench, redis: in_path("redis-server") };
    let mut machine = Machine::inspect(&args.dir, &programs)?;
    let scratch = tempfile::Builder::new().prefix("seedlog-peers-").tempdir_in(&args.dir);
    let scratch = scratch.map_err(io(format!("a directory in {}", args.dir.display())))?;
    let found = Found::inspect(scratch.path())?;

    let mut rounds: Vec<Round> = Vec::new();
    let mut left_out = Vec::new();
    for number in 0..args.rounds {
        let mut round = Round::new();
        for size in SIZES {
            eprintln!("round {} of {}, records of {size} bytes", number + 1, args.rounds);
            round.extend(measure(args, &programs, &found, &scratch, size, number, &mut left_out)?);
        }
        rounds.push(round);
    }
    machine.inspect_again();

    let aims = aims::of_rounds(&rounds);
    let text = page::page(&machine, &found, args, &rounds, &aims, &left_out);
    print!("{text}");
    if let Some(path) = &args.page {
        crate::page::put(path, "peers", &text)?;
    }
    if let Some(path) = &args.json {
        let raw = Raw { machine: &machine, rounds: rounds.iter().map(labelled).collect(), aims: &aims };
        let raw = serde_json::to_vec_pretty(&raw).expect("numbers and strings always encode");
        std::fs::write(path, raw).map_err(io(path.display().to_string()))?;
    }
    let missed = aims.iter().any(|aim| !aim.is_met());
    Ok(if args.strict && missed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn labelled(round: &Round) -> Vec<(String, &Figures)> {
    round.iter().map(|(point, figures)| (point.to_string(), figures)).collect()
}

/// Measures all rows of one record size, with new servers and files.
fn measure(
    args: &Peers,
    programs: &Programs,
    found: &Found,
    scratch: &TempDir,
    size: u32,
    round: u32,
    left_out: &mut Vec<String>,
) -> Result<Round, BenchError> {
    let fresh = tempfile::tempdir_in(scratch.path()).map_err(io(scratch.path().display().to_string()))?;
    let mut running = Running::start(programs, found, fresh.path())?;
    let mut measured = Round::new();
    let writes = IN_FLIGHT.iter().flat_map(|many| turned(&What::WRITES, round).map(|what| (Some(*many), what)));
    let (most, with_most) = &MOST_IN_FLIGHT;
    let writes = writes.chain(turned(with_most, round).map(|what| (Some(*most), what)));
    let tails = turned(&What::TAILS, round).map(|what| (None, what));
    for (in_flight, what) in writes.chain(tails) {
        let point = Point { size, in_flight, what };
        match running.measure(programs, point, args.seconds) {
            Ok(figures) => measured.extend(figures.map(|figures| (point, figures))),
            // If another server fails in this round, its row has one round less, and a message names it.
            Err(error) if !what.is_ours() => {
                eprintln!("{point}: {error}");
                left_out.push(format!("round {}, {point}", round + 1));
            }
            Err(error) => return Err(error),
        }
    }
    running.stop()?;
    Ok(measured)
}

/// Each round begins with another server, because each leaves the disk in a different state for the next.
fn turned(all: &[What], round: u32) -> impl Iterator<Item = What> {
    let first = round as usize % all.len();
    all[first..].iter().chain(&all[..first]).copied()
}

/// The record size for a heading.
fn size_label(size: u32) -> String {
    match size {
        1024 => "1 KiB".to_owned(),
        size => format!("{size} B"),
    }
}

/// The rows of one table.
fn rows(rounds: &[Round], wanted: impl Fn(&Point) -> bool) -> String {
    let only: Vec<Round> = rounds
        .iter()
        .map(|round| round.iter().filter(|(point, _)| wanted(point)).map(|(p, f)| (*p, f.clone())).collect())
        .collect();
    table::points(&only, |point| point.label())
}
