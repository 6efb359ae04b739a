//! Builds the tables.

use super::place::{Point, Round, SIZES, What, fastest, size_label};
use super::servers::Found;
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
    let Machine { cpu, cpus, kernel, file_system, seedlog, redis, load: [before, after] } = machine;
    let redis = redis.as_ref().map_or("Redis left out: not in PATH".to_owned(), |version| format!("Redis {version}"));
    let mut out = format!(
        "{cpu}, {cpus} processors; Linux {kernel}; {file_system}; load {before} before, {after} after.\n\
         seedlog {seedlog}; {}; {redis}. NATS, synced: {}.\n\
         {} rounds of {} s each; medians, in brackets least and most.\n\n",
        found.versions.join("; "),
        found.nats_synced,
        args.common.rounds,
        args.seconds.as_secs_f64(),
    );
    if !left_out.is_empty() {
        let _ = write!(out, "Failed and left out: {}.\n\n", left_out.join("; ").replace("**", ""));
    }
    out += &table::aims(aims);

    let mut add_table = |size, title: &str, is_shown: &dyn Fn(&Point) -> bool| {
        let mut rounds = rounds.to_vec();
        for round in &mut rounds {
            round.retain(|point, _| is_shown(point));
        }
        let table = table::points(&rounds, Point::label);
        let _ = writeln!(out, "\nRecords of {}, {title}:\n\n{}", size_label(size), table.trim_end());
    };

    for size in SIZES {
        let best = What::BEST.map(|what| fastest(rounds, size, what));
        add_table(size, "each system as it is fastest", &|point| best.contains(&Some(*point)));
    }
    for size in SIZES {
        add_table(size, "all measurements", &|point| point.size == size);
    }
    out
}
