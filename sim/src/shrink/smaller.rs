//! The steps of a shrink. Each returns plans that are one step smaller, the largest reduction first.

use crate::plan::{Fault, FaultTarget, Plan, PlannedFault, Rollback, Topics};
use serde_json::Value;

pub type ShrinkStep = fn(&Plan) -> Vec<Plan>;

pub const STEPS: [ShrinkStep; 11] = [
    incident,
    rollback,
    faulty_minority,
    workloads,
    nodes,
    background_faults,
    buggify_points,
    topics,
    limits_and_traffic,
    trouble_duration,
    times_of_faults,
];

/// Smaller savings are not worth a run.
const SAVING_MS_MIN: u64 = 10;

fn incident(plan: &Plan) -> Vec<Plan> {
    plan.incident.iter().map(|_| Plan { incident: None, ..plan.clone() }).collect()
}

/// Removes the rollback, or simplifies it.
fn rollback(plan: &Plan) -> Vec<Plan> {
    let Some(now) = &plan.rollback else { return Vec::new() };
    let simpler = [
        None,
        Some(Rollback { nodes: 1, ..*now }),
        Some(Rollback { restarts_leader: false, ..*now }),
        Some(Rollback { stops_for_copy: false, ..*now }),
        Some(Rollback { lost_ms: now.lost_ms.min(100), ..*now }),
    ];
    let changed = simpler.into_iter().filter(|rollback| *rollback != plan.rollback);
    changed.map(|rollback| Plan { rollback, ..plan.clone() }).collect()
}

fn faulty_minority(plan: &Plan) -> Vec<Plan> {
    plan.faulty_minority.iter().map(|_| Plan { faulty_minority: None, ..plan.clone() }).collect()
}

fn nodes(plan: &Plan) -> Vec<Plan> {
    (1..plan.nodes)
        .flat_map(|nodes| [with_nodes(plan, nodes), with_nodes(&with_faults_moved(plan, nodes), nodes)])
        .collect()
}

/// Moves the faults of the removed nodes to the remaining ones.
fn with_faults_moved(plan: &Plan, nodes: u32) -> Plan {
    let mut plan = plan.clone();
    for planned in &mut plan.faults {
        if let FaultTarget::Node(number) = &mut planned.node {
            *number = (*number - 1) % nodes + 1;
        }
    }
    plan
}

/// The same plan with fewer nodes, and without the removed nodes' faults.
fn with_nodes(plan: &Plan, nodes: u32) -> Plan {
    let is_there = |planned: &PlannedFault| match planned.node {
        FaultTarget::Node(number) => number <= nodes,
        FaultTarget::Leader => true,
    };
    let cut = |planned: &PlannedFault| {
        let mut planned = planned.clone();
        match &mut planned.fault {
            Fault::Partition { side, .. } | Fault::PowerLossSome { side, .. } => {
                side.retain(|number| *number <= nodes);
                if side.is_empty() || side.len() == nodes as usize {
                    return None;
                }
            }
            Fault::CutLink { other, .. } | Fault::FlakyLink { other, .. } | Fault::SlowLink { other, .. }
                if *other > nodes =>
            {
                return None;
            }
            Fault::BreakConnections { other: Some(other), .. } if *other > nodes => return None,
            Fault::LeaderTransfer { to } if *to > nodes => return None,
            _ => {}
        }
        Fault::kinds(nodes).any(|kind| kind == planned.fault.kind()).then_some(planned)
    };
    let faults = plan.faults.iter().filter(|planned| is_there(planned)).filter_map(cut).collect();
    let previous_version = plan.previous_version.iter().copied().filter(|number| *number <= nodes).collect();
    Plan { nodes, faults, previous_version, ..plan.clone() }
}

/// Removes the mirror, the events after heal, the old versions, and the constant faults of the network.
fn background_faults(plan: &Plan) -> Vec<Plan> {
    let changes: [fn(&mut Plan); 10] = [
        |plan| plan.mirror = None,
        |plan| plan.last_power_seed = None,
        |plan| plan.last_rot_seed = None,
        |plan| plan.previous_version.clear(),
        |plan| plan.network.loss_per_mille = 0,
        |plan| plan.network.bits_flipped_per_mille = 0,
        |plan| plan.network.doubled_per_mille = 0,
        |plan| plan.network.calls_late_per_mille = 0,
        |plan| plan.network.calls_doubled_per_mille = 0,
        |plan| plan.network.latency_ms_max = plan.network.latency_ms_min,
    ];
    with_each_change(plan, &changes)
}

/// Switches off all `buggify!` points, or one of them.
fn buggify_points(plan: &Plan) -> Vec<Plan> {
    let with = |buggify| Plan { buggify, ..plan.clone() };
    let without = |nth: usize| {
        let mut left = plan.buggify.clone();
        left.remove(nth);
        with(left)
    };
    let none = (plan.buggify.len() > 1).then(|| with(Vec::new()));
    none.into_iter().chain((0..plan.buggify.len()).map(without)).collect()
}

/// Removes topics, partitions, and what happens to them.
fn topics(plan: &Plan) -> Vec<Plan> {
    let changes: [fn(&mut Plan); 5] = [
        |plan| plan.topics = Topics::default(),
        |plan| plan.topics.life_ms_mean = 0,
        |plan| plan.topics.has_old = false,
        |plan| _ = plan.topics.partitions.pop(),
        |plan| plan.topics.partitions.fill(1),
    ];
    with_each_change(plan, &changes)
}

fn workloads(plan: &Plan) -> Vec<Plan> {
    plan.workloads.smaller().into_iter().map(|workloads| Plan { workloads, ..plan.clone() }).collect()
}

/// Removes tiny limits, and reduces the traffic.
fn limits_and_traffic(plan: &Plan) -> Vec<Plan> {
    let changes: [fn(&mut Plan); 13] = [
        |plan| plan.limits.compaction_keys = 0,
        |plan| plan.traffic.varied_records = false,
        |plan| plan.limits.producer_bytes = 0,
        |plan| plan.limits.groups = 0,
        |plan| plan.limits.group_bytes = 0,
        |plan| plan.limits.exact_topics = false,
        |plan| plan.limits.extents = 0,
        |plan| plan.limits.ranges = 0,
        |plan| plan.limits.transaction_bytes = 0,
        |plan| plan.traffic.batch_records_max = 1,
        |plan| plan.traffic.record_bytes_max = plan.traffic.record_bytes_max.min(32),
        |plan| plan.traffic.record_bytes_max /= 2,
        // Doubles the pause: half as many calls.
        |plan| plan.traffic.pause_ms_mean = (2 * plan.traffic.pause_ms_mean).min(2_000).max(plan.traffic.pause_ms_mean),
    ];
    with_each_change(plan, &changes)
}

/// Shortens the trouble at its end or its beginning.
fn trouble_duration(plan: &Plan) -> Vec<Plan> {
    let shorter = |trouble_ms: u64| {
        let faults = plan.faults.iter().filter(|planned| planned.at_ms < trouble_ms).cloned().collect();
        Plan { trouble_ms, faults, ..plan.clone() }
    };
    let sooner = |by_ms: u64| {
        let mut plan = plan.clone();
        for planned in &mut plan.faults {
            planned.at_ms -= by_ms;
        }
        plan.trouble_ms -= by_ms;
        plan
    };
    let length = plan.trouble_ms;
    let ends = [length / 4, length / 2, length * 3 / 4, length * 7 / 8].into_iter().map(shorter);
    let first_ms = plan.faults.iter().map(|planned| planned.at_ms).min().unwrap_or(0);
    let starts = [first_ms * 3 / 4, first_ms / 2, first_ms / 4].into_iter().map(sooner);
    ends.chain(starts).filter(|plan| plan.trouble_ms + SAVING_MS_MIN <= length).collect()
}

/// Halves the times of single faults, and removes their optional parts.
fn times_of_faults(plan: &Plan) -> Vec<Plan> {
    let each = plan.faults.iter().enumerate();
    let simpler = each.flat_map(|(nth, planned)| simpler(&planned.fault).into_iter().map(move |fault| (nth, fault)));
    let with = |(nth, fault): (usize, Fault)| {
        let mut plan = plan.clone();
        plan.faults[nth].fault = fault;
        plan
    };
    simpler.map(with).collect()
}

/// Returns simpler versions of a fault. It goes by the names of the fields, so it also covers new kinds of fault.
fn simpler(fault: &Fault) -> Vec<Fault> {
    let Ok(Value::Object(fields)) = serde_json::to_value(fault) else { return Vec::new() };
    let smaller = |name: &str, value: &Value| match value.as_u64() {
        Some(ms) if name.ends_with("_ms") && ms >= 2 * SAVING_MS_MIN => Some(Value::from(ms / 2)),
        // If `power_seed` is not optional, the result does not parse and is dropped.
        Some(_) if name == "power_seed" => Some(Value::Null),
        _ => None,
    };
    let changed = fields.iter().filter_map(|(name, value)| {
        let mut fields = fields.clone();
        fields.insert(name.clone(), smaller(name, value)?);
        serde_json::from_value(Value::Object(fields)).ok()
    });
    changed.collect()
}

fn with_each_change(plan: &Plan, changes: &[fn(&mut Plan)]) -> Vec<Plan> {
    let each = changes.iter().map(|change| {
        let mut plan = plan.clone();
        change(&mut plan);
        plan
    });
    each.filter(|changed| changed != plan).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::plan;

    #[test]
    fn every_step_leads_to_another_plan_and_each_comes_to_an_end() {
        for seed in 0..100 {
            for step in STEPS {
                let mut plan = plan(seed, None, false);
                let mut steps = 0;
                while let Some(smaller) = step(&plan).into_iter().next_back() {
                    assert_ne!(smaller, plan);
                    plan = smaller;
                    steps += 1;
                    assert!(steps < 2_000, "seed {seed}: {plan:?}");
                }
            }
        }
    }

    #[test]
    fn with_less_nodes_every_fault_hits_one_that_is_left() {
        for seed in 0..200 {
            for smaller in nodes(&plan(seed, Some(5), false)) {
                for PlannedFault { node, fault, .. } in &smaller.faults {
                    assert!(Fault::kinds(smaller.nodes).any(|kind| kind == fault.kind()));
                    assert!(!matches!(node, FaultTarget::Node(number) if *number > smaller.nodes));
                    if let Fault::Partition { side, .. } | Fault::PowerLossSome { side, .. } = fault {
                        assert!(!side.is_empty() && side.len() < smaller.nodes as usize);
                    }
                }
            }
        }
    }

    #[test]
    fn a_fault_is_made_shorter_and_simpler_and_never_another() {
        let slow = Fault::SlowDisk { for_ms: 200, step_ms_max: 7, power_seed: Some(3) };
        let shorter = Fault::SlowDisk { for_ms: 100, step_ms_max: 7, power_seed: Some(3) };
        let calmer = Fault::SlowDisk { for_ms: 200, step_ms_max: 7, power_seed: None };
        assert_eq!(simpler(&slow), [shorter, calmer]);
        // `power_seed` is not optional here.
        assert_eq!(simpler(&Fault::PowerLoss { down_ms: 1, power_seed: 3 }), []);
    }
}
