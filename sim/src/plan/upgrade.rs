//! Draws a rolling upgrade: all nodes start as an older version and restart as a newer one, one after the other. The
//! versions are version 0.3 and the current one, or the current one and the next.

use super::{Fault, FaultTarget, Plan, PlannedFault};
use rand::RngExt;
use seedlog_runtime::rng::keyed;
use seedlog_state::FeatureLevel;

pub(super) const KIND: &str = "upgrade";

/// The numbers of the nodes that start as the older version, and their restarts.
pub(super) fn draw(seed: u64, nodes: u32, trouble_ms: u64, chance: f64) -> (Vec<u32>, Vec<PlannedFault>) {
    let mut rng = keyed(seed, &["plan".into(), KIND.into()]);
    if nodes == 1 || !rng.random_bool(chance) {
        return (Vec::new(), Vec::new());
    }

    let all: Vec<u32> = (1..=nodes).collect();
    let mut left = all.clone();
    let mut at_ms = rng.random_range(500..trouble_ms / 2);
    // With a short pause, a node restarts before the previous one is back.
    let pause_ms = if rng.random_bool(0.3) { rng.random_range(1..500) } else { rng.random_range(500..trouble_ms / 5) };
    let mut planned = Vec::new();
    while !left.is_empty() {
        let node = FaultTarget::Node(left.remove(rng.random_range(0..left.len())));
        planned.push(PlannedFault { at_ms, node, fault: restart(false, &mut rng) });
        at_ms += rng.random_range(pause_ms..=2 * pause_ms);
    }
    if rng.random_bool(0.5) {
        // One node returns to the older version. After heal, the supervisor upgrades it together with all other old
        // nodes.
        let PlannedFault { at_ms, node, .. } = planned[rng.random_range(0..planned.len())];
        let at_ms = at_ms + rng.random_range(1_500..4_000);
        planned.push(PlannedFault { at_ms, node, fault: restart(true, &mut rng) });
    }
    planned.retain(|planned| planned.at_ms < trouble_ms);
    (all, planned)
}

pub(super) fn draw_to_next_version(seed: u64) -> bool {
    keyed(seed, &["plan".into(), KIND.into(), "next version".into()]).random_bool(0.4)
}

pub(super) fn draw_inherited_level(seed: u64) -> Option<FeatureLevel> {
    let mut rng = keyed(seed, &["plan".into(), KIND.into(), "level 5".into()]);
    if rng.random_bool(0.5) { Some(FeatureLevel::FIRST) } else { rng.random_bool(0.3).then_some(FeatureLevel::V0_2) }
}

fn restart(back: bool, rng: &mut impl RngExt) -> Fault {
    Fault::Upgrade { down_ms: rng.random_range(50..1_500), graceful: rng.random_bool(0.6), back }
}

impl Plan {
    /// The highest feature level at which the cluster begins, if that is lower than its nodes support.
    pub fn founding_level_max(&self) -> Option<FeatureLevel> {
        self.inherited_level.filter(|_| !self.previous_version.is_empty())
    }

    /// Whether the cluster has the feature level of version 0.2 from its start.
    pub fn has_level_6(&self) -> bool {
        self.founding_level_max().is_none_or(|level| level >= FeatureLevel::V0_2)
    }
}

#[cfg(test)]
mod tests {
    use super::super::plan;
    use super::*;

    fn upgrades(plan: &Plan) -> Vec<(FaultTarget, bool)> {
        let of = |planned: &PlannedFault| match planned.fault {
            Fault::Upgrade { back, .. } => Some((planned.node, back)),
            _ => None,
        };
        plan.faults.iter().filter_map(of).collect()
    }

    #[test]
    fn each_node_of_some_clusters_is_upgraded_once_and_one_of_them_may_go_back() {
        let mut rolling = 0;
        let mut back = 0;
        for plan in (0..500).map(|seed| plan(seed, Some(3), false)) {
            let upgrades = upgrades(&plan);
            if plan.previous_version.is_empty() {
                assert_eq!(upgrades, []);
                continue;
            }
            assert_eq!(plan.previous_version, [1, 2, 3]);
            rolling += 1;
            for (nth, (node, goes_back)) in upgrades.iter().enumerate() {
                assert_eq!(upgrades[..nth].contains(&(*node, false)), *goes_back);
                back += u32::from(*goes_back);
            }
        }
        assert!((30..100).contains(&rolling) && (3..rolling).contains(&back), "{rolling}, {back}");
    }

    #[test]
    fn a_node_alone_and_clusters_with_a_mirror_between_them_are_of_today() {
        for seed in 0..100 {
            let mirrored = plan(seed, Some(3), true);
            let there = mirrored.mirror.as_ref().unwrap().destination.as_ref();
            for plan in [&plan(seed, Some(1), false), &mirrored, there] {
                assert_eq!((plan.previous_version.len(), upgrades(plan)), (0, Vec::new()));
            }
        }
    }
}
