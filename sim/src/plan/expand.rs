//! Expands a seed into a plan. Each plan has only some workloads and some kinds of fault, because features that are
//! always present hide each other's bugs (Groce et al., "Swarm Testing", 2012).

use super::lasting::MajorityDuty;
use super::{Fault, Incident, IncidentKind, Plan, Rollback, Topics, cluster};
use crate::workload::native::Native;
use crate::workload::{self, Registration};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use rand_chacha::ChaCha12Rng;
use seedlog_runtime::rng::keyed;

/// The styles of plan take turns, so that this many seeds in a row have all of them. It is a prime, because some other
/// choices also depend on a remainder of the seed.
const CYCLE_SEEDS: u64 = 17;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PlanDensity {
    /// One to three workloads, and one to four kinds of fault.
    Lean,
    /// Almost half of the workloads, and dozens of faults.
    Crowded,
}

#[derive(Clone, Copy)]
enum PlanStyle {
    Lean,
    Crowded,
    /// A scripted sequence of faults.
    Focused {
        turn: u64,
    },
    /// A lean plan, followed by an incident in another cluster.
    WithIncident {
        turn: u64,
    },
    /// A lean plan, followed by the rollback of another cluster.
    WithRollback,
    /// A lean plan, after which a minority of the nodes stays faulty.
    WithFaultyMinority(MajorityDuty),
}

impl PlanStyle {
    fn of(seed: u64, nodes: Option<u32>, mirror: bool) -> PlanStyle {
        let cycle = seed / CYCLE_SEEDS;
        match seed % CYCLE_SEEDS {
            16 => PlanStyle::Crowded,
            // The other styles test only seedlog itself.
            _ if !workload::custom().is_empty() => PlanStyle::Lean,
            slot @ (3 | 7 | 11) => PlanStyle::Focused { turn: 3 * cycle + slot / 4 },
            slot @ (8 | 14) if !mirror => PlanStyle::WithIncident { turn: 2 * cycle + slot / 14 },
            5 | 13 if !mirror => PlanStyle::WithRollback,
            slot @ (1 | 10) if cfg!(madsim) && !mirror && nodes.is_none_or(|nodes| nodes >= 3) => {
                PlanStyle::WithFaultyMinority(MajorityDuty::in_turn(2 * cycle + slot / 10))
            }
            _ => PlanStyle::Lean,
        }
    }
}

/// Expands a seed. `nodes` sets the size of the cluster; `None`: the seed decides. With `mirror`, the log is mirrored
/// into a second cluster.
pub fn plan(seed: u64, nodes: Option<u32>, mirror: bool) -> Plan {
    plan_with(seed, nodes, mirror, None)
}

/// As [`plan`], with the workload named `required` among the drawn ones.
pub fn plan_with(seed: u64, nodes: Option<u32>, mirror: bool, required: Option<&str>) -> Plan {
    let style = PlanStyle::of(seed, nodes, mirror);
    let nodes_min = if matches!(style, PlanStyle::WithFaultyMinority(_)) { 3 } else { 1 };
    let nodes = nodes.unwrap_or_else(|| cluster::draw_nodes(seed).max(nodes_min));
    let density = if matches!(style, PlanStyle::Crowded) { PlanDensity::Crowded } else { PlanDensity::Lean };
    let mut plan = cluster::draw(seed, nodes, density);
    if !workload::custom().is_empty() && required.is_none() {
        // Leaves all names but `default` to the service under test.
        plan.topics = Topics::default();
    }
    if mirror {
        plan.add_mirror(density);
    }

    let chosen = choose_workloads(seed, style, required);
    for workload in workload::registered().filter(|workload| chosen.contains(&workload.name)) {
        plan.add_workload(workload);
    }
    if mirror || plan.faults.iter().any(|planned| needs_records(&planned.fault)) {
        Native::ensure_producer(&mut plan);
    }
    if !plan.previous_version.is_empty() {
        Native::ensure_producer(&mut plan);
        Native::ensure_fetcher(&mut plan);
    }

    match style {
        PlanStyle::Lean | PlanStyle::Crowded => {}
        PlanStyle::Focused { turn } => plan.apply_fault_script(turn),
        PlanStyle::WithIncident { turn } => plan.incident = Some(Incident::draw(seed, turn)),
        PlanStyle::WithRollback => plan.rollback = Some(Rollback::draw(seed, plan.nodes)),
        PlanStyle::WithFaultyMinority(duty) => plan.add_faulty_minority(duty),
    }
    if mirror && workload::custom().is_empty() {
        let kind = if seed.is_multiple_of(2) { IncidentKind::Migration } else { IncidentKind::MoveFromSeedlog };
        plan.incident = Some(Incident { kind, seed: seed as u32 });
    }
    plan.faults.sort_by_key(|planned| planned.at_ms);
    plan.align_destination();
    plan
}

impl Plan {
    /// Each workload draws from its own stream, so that one more or less does not change the others.
    pub(super) fn add_workload(&mut self, workload: &Registration) {
        let mut rng = rng_stream(self.seed, &["workload", workload.name]);
        (workload.add_to)(self, &mut rng);
    }
}

fn choose_workloads(seed: u64, style: PlanStyle, required: Option<&str>) -> Vec<&str> {
    let mut chosen = Vec::from_iter(required);
    if !workload::custom().is_empty() {
        chosen.extend(workload::custom().iter().map(|workload| workload.name));
        return chosen;
    }

    let mut rng = rng_stream(seed, &["workloads"]);
    let mut candidates: Vec<_> = workload::registered().filter(|it| cfg!(madsim) || it.runs_on_processes).collect();
    if let PlanStyle::WithFaultyMinority(MajorityDuty::Workload(name)) = style {
        chosen.push(name);
    }
    let count = match style {
        PlanStyle::Crowded => rng.random_range(6..=10),
        PlanStyle::Focused { .. } => rng.random_range(0..=1),
        PlanStyle::WithFaultyMinority(MajorityDuty::FreeSpace) => 0,
        PlanStyle::WithFaultyMinority(_) => rng.random_range(1..=2),
        _ => rng.random_range(1..=3),
    };
    // Most pairs of workloads meet only in crowded plans, so these favour none.
    let weight = |workload: &&Registration| if matches!(style, PlanStyle::Crowded) { 1 } else { workload.weight };
    while chosen.len() < count {
        candidates.retain(|workload| !chosen.contains(&workload.name));
        let Ok(workload) = candidates.choose_weighted(&mut rng, weight) else { break };
        chosen.push(workload.name);
    }
    chosen
}

/// Whether the fault does nothing unless the plan's own topics get records.
fn needs_records(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::CrashInTrim { .. } | Fault::Overtaken { .. } | Fault::Damage { .. } | Fault::LostWrites { .. }
    )
}

/// The random stream of the decision with these names.
pub(super) fn rng_stream(seed: u64, names: &[&str]) -> ChaCha12Rng {
    let mut key = vec!["plan".into()];
    for &name in names {
        key.push(name.into());
    }
    keyed(seed, &key)
}

#[cfg(test)]
mod tests {
    use super::super::{FaultTarget, PlannedFault, points};
    use super::*;

    const SIZES: [u32; 3] = [1, 3, 5];

    #[test]
    fn a_plan_survives_its_toml() {
        for seed in 0..200 {
            let plan = plan(seed, Some(SIZES[seed as usize % 3]), seed % 2 == 0);
            let text = toml::to_string(&plan).unwrap();
            assert_eq!(toml::from_str::<Plan>(&text).unwrap(), plan, "{text}");
        }
    }

    #[test]
    fn every_kind_of_fault_is_drawn_by_some_seed() {
        for nodes in SIZES {
            let plans: Vec<Plan> = (0..400).map(|seed| plan(seed, Some(nodes), false)).collect();
            for kind in Fault::kinds(nodes) {
                assert!(plans.iter().any(|plan| plan.faults.iter().any(|f| f.fault.kind() == kind)), "{kind}");
            }
        }
    }

    #[test]
    fn every_fault_hits_a_node_that_there_is() {
        for seed in 0..200 {
            let plan = plan(seed, Some(3), false);
            for PlannedFault { node, fault, .. } in plan.faults {
                assert!(matches!(node, FaultTarget::Leader | FaultTarget::Node(1..=3)));
                if let Fault::Partition { side, .. } | Fault::PowerLossSome { side, .. } = &fault {
                    assert!(matches!(side.len(), 1 | 2) && side.iter().all(|node| (1..=3).contains(node)));
                }
                if let Fault::SlowLink { other, .. } | Fault::BreakConnections { other: Some(other), .. } = fault {
                    assert!((1..=3).contains(&other));
                }
            }
        }
    }

    #[test]
    fn every_point_is_switched_on_by_some_seed_and_none_where_it_cannot_be_come_to() {
        for nodes in SIZES {
            let plans: Vec<Plan> = (0..100).map(|seed| plan(seed, Some(nodes), false)).collect();
            let on = |point: &str| plans.iter().filter(|plan| plan.buggify.iter().any(|it| it.point == point)).count();
            assert!(points(nodes).all(|point| (10..80).contains(&on(point))));
            assert!(points(5).filter(|point| on(point) > 0).eq(points(nodes)));
            let all = plans.iter().flat_map(|plan| &plan.buggify);
            assert!(all.clone().all(|it| (1..=1_000).contains(&it.per_mille)) && all.count() > 0);
        }
    }

    #[test]
    fn each_workload_can_be_required_and_survives_its_toml() {
        for workload in workload::registered() {
            let plans: Vec<Plan> =
                (0..40).map(|seed| plan_with(seed, None, seed % 2 == 0, Some(workload.name))).collect();
            let with_it = plans.iter().filter(|plan| plan.workloads.names().any(|name| name == workload.name));
            assert!(with_it.count() >= 20, "{}", workload.name);
            for plan in plans {
                assert_eq!(toml::from_str::<Plan>(&toml::to_string(&plan).unwrap()).unwrap(), plan);
            }
        }
    }

    #[cfg(madsim)]
    #[test]
    fn each_workload_runs_in_four_percent_of_the_seeds_and_most_pairs_meet_in_1000() {
        let plans: Vec<Plan> = (0..2000).map(|seed| plan(seed, None, false)).collect();
        let has = |plan: &Plan, name: &str| plan.workloads.names().any(|it| it == name);
        let names: Vec<&str> = workload::registered().map(|workload| workload.name).collect();
        for name in &names {
            assert!(plans.iter().filter(|plan| has(plan, name)).count() >= 80, "{name}");
        }
        let meet = |pair: &[&str; 2]| plans[..1000].iter().any(|plan| pair.iter().all(|name| has(plan, name)));
        let pairs = names.iter().flat_map(|one| names.iter().map(move |other| [*one, *other]));
        let strangers: Vec<_> = pairs.filter(|pair| pair[0] < pair[1] && !meet(pair)).collect();
        // Workloads with tiny limits for groups or topics exclude ten pairs.
        assert!(strangers.len() <= 15, "{strangers:?}");
    }

    #[test]
    fn the_destination_of_a_mirror_shares_the_network_and_is_never_trimmed() {
        for seed in 0..100 {
            let source = plan(seed, Some(3), true);
            let destination = source.mirror.unwrap().destination;
            assert_eq!((destination.site, &destination.network), (1, &source.network));
            assert!(!destination.trims() && destination.seed != seed);
        }
    }
}
