//! Builds the tables.

use super::place::{What, fastest};
use super::servers::Found;
use super::{Round, SIZES, rows, size_label};
use crate::aims::Aim;
use crate::args::Peers;
use crate::machine::Machine;
use crate::table;
use std::fmt::Write as _;

pub fn page(
    machine: &Machine,
    found: &Found,
    args: &Peers,
    rounds: &[Round],
    aims: &[Aim],
    left_out: &[String],
) -> String {
    let Machine { cpu, cpus, kernel, file_system, seedlog, redis, load } = machine;
    let redis = redis.as_ref().map_or("Redis left out: not in PATH".to_owned(), |version| format!("Redis {version}"));
    let mut out = format!(
        "{cpu}, {cpus} processors; Linux {kernel}; {file_system}; load {} before, {} after.\n\
         seedlog {seedlog}; {}; {redis}. NATS, synced: {}.\n\
         {} rounds of {} s each; medians, in brackets least and most.\n\n",
        load[0],
        load[1],
        found.versions.join("; "),
        found.nats_synced,
        args.rounds,
        args.seconds.as_secs_f64(),
    );
    if !left_out.is_empty() {
        let _ = write!(out, "Failed and left out: {}.\n\n", left_out.join("; ").replace("**", ""));
    }
    out += &table::aims(aims);
    for size in SIZES {
        let best = What::BEST.map(|what| fastest(rounds, size, what));
        let table = rows(rounds, |point| best.contains(&Some(*point)));
        let _ =
            writeln!(out, "\nRecords of {}, each system as it is fastest:\n\n{}", size_label(size), table.trim_end());
    }
    for size in SIZES {
        let table = rows(rounds, |point| point.size == size);
        let _ = writeln!(out, "\nRecords of {}, all measurements:\n\n{}", size_label(size), table.trim_end());
    }
    // The caller adds the empty line at the end.
    out.truncate(out.trim_end().len());
    out + "\n"
}
