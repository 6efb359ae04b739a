//! Measures how the size of a log affects the time to open it and to append to it.

use crate::aims::{Aim, Wanted};
use crate::args::{Run, Shape};
use crate::error::{BenchError, io};
use crate::figures::Figures;
use crate::load::{Load, fill};
use crate::machine::{forget_pages, free_bytes};
use crate::process::{Programs, Server};
use serde::Serialize;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The size of the small log for comparison.
const SMALL_BYTES: u64 = 100_000_000;
/// The last part of both logs is written with one record per request, so that a start reads many entries.
const SINGLES: u64 = 80_000;
/// The rest is written in batches of one MiB.
const BATCH: u32 = 64;
const BATCH_RECORD_BYTES: u32 = 16 << 10;
const SPARE_BYTES: u64 = 2_000_000_000;

#[derive(Debug, Default, Serialize)]
pub struct Large {
    pub bytes: u64,
    /// Seconds from the start of the process until it serves, one value per round.
    pub opened_warm: Vec<f64>,
    pub opened_cold: Vec<f64>,
    pub opened_after_kill: Vec<f64>,
    pub opened_small: Vec<f64>,
    pub appends: Vec<Appends>,
}

/// Appends to the small and the large log in the same round.
#[derive(Debug, Serialize)]
pub struct Appends {
    pub small_1: Figures,
    pub large_1: Figures,
    pub small_64: Figures,
    pub large_64: Figures,
}

impl Large {
    pub fn aims(&self) -> Vec<Aim> {
        let cold = self.opened_cold.clone();
        let killed = self.opened_after_kill.clone();
        let appends = self.appends.iter().map(|round| round.large_1.p50_us / round.small_1.p50_us).collect();
        vec![
            Aim::new("opening the large log, not in the page cache, seconds", Wanted::AtMost(1.0), cold),
            Aim::new("opening it after kill -9, in the page cache, seconds", Wanted::AtMost(1.0), killed),
            // The factor allows for the difference between two equal rounds.
            Aim::new("append p50 at 1 in flight, large log against small", Wanted::AtMost(1.1), appends),
        ]
    }
}

pub fn run(args: &Run, programs: &Programs, scratch: &TempDir) -> Result<Large, BenchError> {
    let free = free_bytes(scratch.path())?;
    let needed = args.large_bytes + SMALL_BYTES + SPARE_BYTES;
    if free < needed {
        return Err(BenchError::NoRoom { dir: scratch.path().to_owned(), free, needed });
    }

    let small = build(args, programs, scratch.path().join("small"), SMALL_BYTES)?;
    let large = build(args, programs, scratch.path().join("large"), args.large_bytes)?;

    let mut measured = Large { bytes: args.large_bytes, ..Large::default() };
    for number in 1..=args.common.rounds {
        eprintln!("large log, round {number} of {}", args.common.rounds);
        let open = |dir: &Path, seconds: &mut Vec<f64>| {
            Server::node(programs, dir).inspect(|node| seconds.push(node.ready_after.as_secs_f64()))
        };
        open(&small, &mut measured.opened_small)?.terminate()?;
        forget_pages(&large)?;
        open(&large, &mut measured.opened_cold)?.terminate()?;
        // Dropping the node kills it.
        drop(open(&large, &mut measured.opened_warm)?);
        let large_node = open(&large, &mut measured.opened_after_kill)?;
        let small_node = Server::node(programs, &small)?;

        let append = |node: &Server, in_flight, shape| {
            let load = Load { shape, in_flight, size: args.size, batch: 1, seconds: args.seconds };
            node.measured(&mut load.seedlog(programs, &node.addr))
        };
        let both = |in_flight, shape| {
            // The order alternates, since the disk changes after a while of writing.
            if number % 2 == 0 {
                let large = append(&large_node, in_flight, shape)?;
                Ok::<_, BenchError>((append(&small_node, in_flight, shape)?, large))
            } else {
                Ok((append(&small_node, in_flight, shape)?, append(&large_node, in_flight, shape)?))
            }
        };
        let (small_1, large_1) = both(1, Shape::Unary)?;
        let (small_64, large_64) = both(64, Shape::Stream)?;
        measured.appends.push(Appends { small_1, large_1, small_64, large_64 });

        small_node.terminate()?;
        large_node.terminate()?;
    }
    Ok(measured)
}

/// Writes a log of about `bytes`.
fn build(args: &Run, programs: &Programs, dir: PathBuf, bytes: u64) -> Result<PathBuf, BenchError> {
    eprintln!("writing a log of {} MB", bytes / 1_000_000);
    std::fs::create_dir(&dir).map_err(io(dir.display()))?;
    let node = Server::node(programs, &dir)?;

    let singles = SINGLES.min(bytes / 2 / u64::from(args.size));
    let batched = bytes.saturating_sub(singles * u64::from(args.size)) / u64::from(BATCH_RECORD_BYTES);
    fill(programs, &node.addr, batched.max(1), BATCH_RECORD_BYTES, BATCH)?;
    fill(programs, &node.addr, singles.max(1), args.size, 1)?;
    node.terminate()?;
    Ok(dir)
}
