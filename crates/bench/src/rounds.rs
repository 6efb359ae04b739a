//! Measures everything in rounds, so that a slow change of the machine affects all figures alike.

use crate::aims::{self, Aim, exit_code};
use crate::args::{Run, Shape};
use crate::error::BenchError;
use crate::figures::Figures;
use crate::load::{Load, fill, with_tls};
use crate::machine::Machine;
use crate::points::Point::{self, *};
use crate::points::Round;
use crate::process::{Programs, Server, finished};
use crate::{files, large, table};
use serde::Serialize;
use std::path::Path;
use std::process::{Command, ExitCode};
use tempfile::TempDir;

const MANY: u32 = 64;
const BATCH: u32 = 64;
/// Half of the batches in flight: while these are synced, the other half arrives.
const SYNCED_BATCHES: u32 = MANY / 2;
/// How many records one message of a tail has.
const READ: u32 = 1024;
/// How many records a tail reads. They were written one by one, and are in the page cache.
const READ_FROM: u64 = 100_000;

impl Point {
    fn load(self, args: &Run) -> Load {
        let (shape, in_flight, batch) = match self {
            EchoUnary1 | SeedlogUnary1 => (Shape::Unary, 1, 1),
            EchoUnary64 | SeedlogUnary64 => (Shape::Unary, MANY, 1),
            EchoBatch | SeedlogBatch | SeedlogTlsBatch => (Shape::Stream, MANY, BATCH),
            EchoConsume | SeedlogConsume => (Shape::Consume, 1, READ),
            EchoStream64 | SeedlogStream64 | SeedlogTlsStream64 => (Shape::Stream, MANY, 1),
            SyncGrown | SyncPrewritten | SyncBatches => (Shape::Unary, 1, 1),
        };
        Load { shape, in_flight, size: args.size, batch, seconds: args.seconds }
    }
}

#[derive(Debug, Serialize)]
struct Raw<'a> {
    machine: &'a Machine,
    rounds: &'a [Round],
    large: Option<&'a large::Large>,
    aims: &'a [Aim],
}

pub fn run(args: &Run) -> Result<ExitCode, BenchError> {
    let programs = Programs::find(&args.common.seedlog)?;
    let mut machine = Machine::inspect(&args.common.dir)?;
    let scratch = files::scratch(&args.common.dir)?;

    let mut rounds = Vec::new();
    if !args.large_only {
        for number in 1..=args.common.rounds {
            eprintln!("round {number} of {}", args.common.rounds);
            rounds.push(round(args, &programs, &scratch)?);
        }
    }
    let large = if args.large { Some(large::run(args, &programs, &scratch)?) } else { None };
    machine.inspect_again();

    let mut aims = aims::of_rounds(&rounds);
    aims.extend(large.iter().flat_map(large::Large::aims));
    let mut page = table::machine(&machine, args);
    if !rounds.is_empty() {
        page += &table::points(&rounds);
    }
    if let Some(large) = &large {
        page += &table::large(large);
    }
    page += &table::aims(&aims);
    print!("{page}");
    if let Some(path) = &args.json {
        files::write_json(path, &Raw { machine: &machine, rounds: &rounds, large: large.as_ref(), aims: &aims })?;
    }
    Ok(exit_code(&aims, args.common.strict))
}

/// Measures each point once, with new servers and files. Points that are compared follow each other.
fn round(args: &Run, programs: &Programs, scratch: &TempDir) -> Result<Round, BenchError> {
    let fresh = files::scratch(scratch.path())?;
    let node_dir = fresh.path().join("node");
    let echo = Server::echo(programs)?;
    let node = Server::node(programs, &node_dir)?;
    let tls_dir = fresh.path().join("tls");
    let tls_node = Server::node_with_tls(programs, &tls_dir)?;

    let mut round = Round::new();
    let mut measure = |point: Point| -> Result<(), BenchError> {
        let load = point.load(args);
        let figures = match point {
            SyncGrown => sync(args, programs, fresh.path(), args.size, false)?,
            SyncPrewritten => sync(args, programs, fresh.path(), args.size, true)?,
            SyncBatches => sync(args, programs, fresh.path(), SYNCED_BATCHES * BATCH * args.size, false)?,
            EchoUnary1 | EchoUnary64 | EchoStream64 | EchoBatch | EchoConsume => {
                echo.measured(&mut load.echo(programs, &echo.addr))?
            }
            SeedlogUnary1 | SeedlogUnary64 | SeedlogStream64 | SeedlogBatch | SeedlogConsume => {
                node.measured(&mut load.seedlog(programs, &node.addr))?
            }
            SeedlogTlsStream64 | SeedlogTlsBatch => {
                tls_node.measured(with_tls(&mut load.seedlog(programs, &tls_node.addr), &tls_dir))?
            }
        };
        round.insert(point, figures);
        Ok(())
    };
    for point in [SyncGrown, SyncPrewritten, EchoUnary1, SeedlogUnary1] {
        measure(point)?;
    }
    for point in [EchoUnary64, SeedlogUnary64] {
        measure(point)?;
    }
    for point in [EchoStream64, SeedlogStream64, SeedlogTlsStream64] {
        measure(point)?;
    }
    // Before the batches, so that the tail reads entries with one record each.
    fill(programs, &node.addr, READ_FROM, args.size, 1)?;
    for point in [EchoConsume, SeedlogConsume] {
        measure(point)?;
    }
    for point in [EchoBatch, SyncBatches, SeedlogBatch, SeedlogTlsBatch] {
        measure(point)?;
    }
    Ok(round)
}

fn sync(args: &Run, programs: &Programs, dir: &Path, size: u32, prewritten: bool) -> Result<Figures, BenchError> {
    let mut command = Command::new(&programs.bench);
    command.arg("disk").arg("--dir").arg(dir).args(["--size", &size.to_string()]);
    command.args(["--seconds", &args.seconds.as_secs_f64().to_string()]);
    if prewritten {
        command.arg("--prewritten");
    }
    finished(&mut command)
}
