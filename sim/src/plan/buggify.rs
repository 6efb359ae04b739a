//! Draws which `buggify!` points are on, and how often each of them acts.

use super::Plan;
use rand::RngExt as _;
use seedlog_runtime::buggify::{POINTS, Point};
use seedlog_runtime::rng::keyed;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BuggifySetting {
    pub point: String,
    /// The probability, in thousandths, that the point acts when the code reaches it.
    pub per_mille: u32,
}

/// The points that a sweep with clusters of up to `nodes` nodes reaches.
pub fn points(nodes: u32) -> impl Iterator<Item = &'static str> {
    reachable_points(nodes).map(|point| point.name)
}

fn reachable_points(nodes: u32) -> impl Iterator<Item = &'static Point> {
    POINTS.iter().filter(move |point| nodes > 1 || !point.needs_several_nodes)
}

/// Each point draws from its own stream, and most of them stay off.
pub(super) fn draw(seed: u64, nodes: u32) -> Vec<BuggifySetting> {
    let drawn = reachable_points(nodes).filter_map(|Point { name, per_mille_max, .. }| {
        let mut rng = keyed(seed, &["plan".into(), "buggify".into(), (*name).into()]);
        // At least a third of all seeds must relocate.
        let (chance, divisors) = if *name == "early_relocation" { (0.48, [8, 4, 2, 1]) } else { (0.3, [64, 16, 4, 1]) };
        let is_on = rng.random_bool(chance);
        let divisor = divisors[rng.random_range(0..4usize)];
        is_on.then(|| BuggifySetting { point: (*name).to_owned(), per_mille: (per_mille_max / divisor).max(1) })
    });
    drawn.collect()
}

impl Plan {
    /// Switches a point on, or changes its chance.
    pub fn set_buggify_point(&mut self, point: &str, per_mille: u32) {
        self.buggify.retain(|it| it.point != point);
        self.buggify.push(BuggifySetting { point: point.to_owned(), per_mille });
    }
}
