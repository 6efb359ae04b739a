//! Translates a fault of a plan into timed steps for real processes, such as signals and firewall rules.

use super::links::{Link, between};
use super::node::NODES;
use crate::plan::{DiskError, Fault, LinkDirection};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FaultStep {
    /// SIGKILL. The page cache survives.
    Kill(u32),
    /// SIGKILL, and the last unsynced writes are taken back.
    LosePower(u32, u64),
    /// SIGTERM. The node must end by itself.
    Stop(u32),
    Start(u32),
    Pause(u32),
    Continue(u32),
    /// Begins a fault of `ci/lib/faults.c`: the name of its file, and the text in the file.
    BeginFault(u32, &'static str, String),
    EndFault(u32, &'static str),
    Cut(Vec<Link>),
    Restore(Vec<Link>),
    /// Asks the node to make another one the leader.
    Transfer(u32, u32),
}

/// A link that fails and recovers changes this often.
const FLAP_MS: u64 = 300;

/// The steps of a fault that hits `node`, with the milliseconds after which each happens. `None`: real processes have
/// no such fault. sim/README.md has a table of these.
pub fn steps(fault: &Fault, node: u32) -> Option<Vec<(u64, FaultStep)>> {
    use FaultStep::{BeginFault, Continue, Cut, EndFault, Kill, LosePower, Pause, Restore, Start, Stop, Transfer};
    let all: Vec<u32> = (1..=NODES).collect();
    let others: Vec<u32> = all.iter().copied().filter(|other| *other != node).collect();
    let cut = |links: Vec<Link>, for_ms: u64| vec![(0, Cut(links.clone())), (for_ms, Restore(links))];
    let disk = |name, for_ms: u64| vec![(0, BeginFault(node, name, String::new())), (for_ms, EndFault(node, name))];
    let clock = |by_ms: i64| vec![(0, BeginFault(node, "clock", (by_ms / 1_000).to_string()))];
    // The nodes in `side` go down together and come back one after the other.
    let together = |side: &[u32], down_ms: u64, spread_ms: u64, ends: &dyn Fn(u32) -> FaultStep| {
        let back = (0..).zip(side).map(|(nth, node)| (down_ms + nth * spread_ms, Start(*node)));
        side.iter().map(|node| (0, ends(*node))).chain(back).collect()
    };
    Some(match fault {
        Fault::ProcessCrash { down_ms } => vec![(0, Kill(node)), (*down_ms, Start(node))],
        Fault::PowerLoss { down_ms, power_seed } => vec![(0, LosePower(node, *power_seed)), (*down_ms, Start(node))],
        Fault::CrashThenPowerLoss { down_ms, then_ms, power_seed } => vec![
            (0, Kill(node)),
            (*down_ms, Start(node)),
            (down_ms + then_ms, LosePower(node, *power_seed)),
            (2 * down_ms + then_ms, Start(node)),
        ],
        Fault::RestartLoop { times, up_ms, down_ms, power_seed } => {
            let end = || power_seed.map_or(Kill(node), |seed| LosePower(node, seed));
            let turn = |nth: u64| [(nth * (up_ms + down_ms), end()), (nth * (up_ms + down_ms) + down_ms, Start(node))];
            (0..*times).flat_map(turn).collect()
        }
        Fault::ProcessCrashAll { down_ms, spread_ms } => together(&all, *down_ms, *spread_ms, &Kill),
        Fault::PowerLossAll { down_ms, spread_ms, power_seed } => {
            together(&all, *down_ms, *spread_ms, &|node| LosePower(node, *power_seed))
        }
        Fault::PowerLossSome { side, down_ms, spread_ms, power_seed } => {
            together(side, *down_ms, *spread_ms, &|node| LosePower(node, *power_seed))
        }
        Fault::GracefulRestart { down_ms } => vec![(0, Stop(node)), (*down_ms, Start(node))],
        Fault::Pause { for_ms } => vec![(0, Pause(node)), (*for_ms, Continue(node))],
        Fault::Partition { side, clients, for_ms } => {
            let rest: Vec<u32> = all.iter().copied().filter(|node| !side.contains(node)).collect();
            let from_clients = if *clients { between(side, &[0]) } else { Vec::new() };
            cut([between(side, &rest), from_clients].concat(), *for_ms)
        }
        Fault::Scattered { for_ms } => {
            let pairs = (1..=NODES).flat_map(|one| (1..one).flat_map(move |other| between(&[one], &[other])));
            cut(pairs.collect(), *for_ms)
        }
        Fault::Isolate { way, clients, for_ms } => {
            let from_clients = if *clients { between(&[node], &[0]) } else { Vec::new() };
            cut([directed(node, &others, *way), from_clients].concat(), *for_ms)
        }
        Fault::CutLink { other, way, for_ms } => cut(directed(node, &[*other], *way), *for_ms),
        Fault::FlakyLink { other, for_ms } => {
            let turns = (0..for_ms / FLAP_MS).step_by(2);
            let flap = |turn: u64| {
                cut(between(&[node], &[*other]), FLAP_MS).into_iter().map(move |(at, step)| (turn * FLAP_MS + at, step))
            };
            turns.flat_map(flap).collect()
        }
        Fault::CutClients { for_ms } => cut(between(&[node], &[0]), *for_ms),
        Fault::DiskFull { for_ms, .. } | Fault::FlakySpace { for_ms, .. } => disk("full", *for_ms),
        Fault::StalledDisk { for_ms } => disk("stall", *for_ms),
        Fault::SlowDisk { for_ms, power_seed: None, .. } => disk("slow", *for_ms),
        Fault::SlowDisk { for_ms, power_seed: Some(seed), .. } => {
            [disk("slow", *for_ms), vec![(*for_ms, LosePower(node, *seed)), (for_ms + 500, Start(node))]].concat()
        }
        // The node ends at the first failed sync, and is started again.
        Fault::SyncError { .. } => disk("fail", 500),
        Fault::DiskErrors { what: DiskError::Sync, for_ms, .. } => disk("fail", *for_ms),
        Fault::ClockJump { by_ms } | Fault::LongSkew { by_ms, for_ms: None } => clock(*by_ms),
        Fault::LongSkew { by_ms, for_ms: Some(for_ms) } => {
            [clock(*by_ms), vec![(*for_ms, EndFault(node, "clock"))]].concat()
        }
        Fault::LeaderTransfer { to } => vec![(0, Transfer(node, *to))],
        _ => return None,
    })
}

fn directed(node: u32, others: &[u32], way: LinkDirection) -> Vec<Link> {
    let mut links = between(&[node], others);
    links.retain(|(from, _)| match way {
        LinkDirection::Both => true,
        LinkDirection::In => *from != node,
        LinkDirection::Out => *from == node,
    });
    links
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_isolated_one_way_hears_nothing_or_is_not_heard() {
        let links = |way| match &steps(&Fault::Isolate { way, clients: false, for_ms: 7 }, 2).unwrap()[..] {
            [(0, FaultStep::Cut(cut)), (7, FaultStep::Restore(restored))] if cut == restored => cut.clone(),
            other => panic!("{other:?}"),
        };
        assert_eq!(links(LinkDirection::In), [(1, 2), (3, 2)]);
        assert_eq!(links(LinkDirection::Out), [(2, 1), (2, 3)]);
        assert_eq!(links(LinkDirection::Both).len(), 4);
    }

    #[test]
    fn every_step_of_a_drawn_plan_names_one_of_the_three_nodes() {
        let mut known = 0;
        let mut unknown = 0;
        for seed in 0..100 {
            for planned in crate::plan::plan(seed, Some(NODES), false).faults {
                match steps(&planned.fault, 1) {
                    None => unknown += 1,
                    Some(steps) => {
                        known += 1;
                        for (_, step) in steps {
                            if let FaultStep::Cut(links) = step {
                                assert!(links.iter().all(|(from, to)| from != to && *from.max(to) <= NODES));
                            }
                        }
                    }
                }
            }
        }
        assert!(known > unknown / 2, "{known} of {} faults translate", known + unknown);
    }
}
