//! Draws which `buggify!` points are on, and how often each of them acts.

use super::Plan;
use rand::RngExt as _;
use seedlog_runtime::buggify::{POINTS, Point};
use seedlog_runtime::rng::keyed;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Buggified {
    pub point: String,
    /// Of 1,000 times that the product asks, this many answers are "yes".
    pub per_mille: u32,
}

/// The points that a sweep with clusters of up to `nodes` nodes reaches.
pub fn points(nodes: u32) -> impl Iterator<Item = &'static str> {
    of(nodes).map(|point| point.name)
}

fn of(nodes: u32) -> impl Iterator<Item = &'static Point> {
    POINTS.iter().filter(move |point| nodes > 1 || !point.needs_several_nodes)
}

/// Each point draws from its own stream, and most of them stay off.
pub(super) fn draw(seed: u64, nodes: u32) -> Vec<Buggified> {
    let drawn = of(nodes).filter_map(|Point { name, per_mille_max, .. }| {
        let mut rng = keyed(seed, &["plan".into(), "buggify".into(), (*name).into()]);
        // At least a third of all seeds must relocate.
        let (chance, shares) = if *name == "early_relocation" { (0.48, [8, 4, 2, 1]) } else { (0.3, [64, 16, 4, 1]) };
        let is_on = rng.random_bool(chance);
        let share = shares[rng.random_range(0..4usize)];
        is_on.then(|| Buggified { point: (*name).to_owned(), per_mille: (per_mille_max / share).max(1) })
    });
    drawn.collect()
}

impl Plan {
    /// Switches a point on, or changes its chance.
    pub fn set_point(&mut self, point: &str, per_mille: u32) {
        self.buggify.retain(|it| it.point != point);
        self.buggify.push(Buggified { point: point.to_owned(), per_mille });
    }
}
