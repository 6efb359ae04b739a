//! The state of the buggify points in the simulation. See [`crate::buggify`].

use super::world::{keyed_rng, node_number, with_node, with_world};
use madsim::plugin;
use rand::RngExt;
use std::collections::BTreeMap;

/// Which points are switched on in this world.
#[derive(Default)]
pub struct BuggifyState {
    chances: BTreeMap<String, f64>,
    fired: BTreeMap<&'static str, u64>,
}

/// Sets the chance with which the point is true from now on.
pub fn set_buggify(point: &str, probability: f64) {
    assert!((0.0..=1.0).contains(&probability), "{probability} is no probability");
    with_world(|world| world.buggify.chances.insert(point.to_owned(), probability));
}

/// How often each point was true.
pub fn buggify_fired() -> BTreeMap<&'static str, u64> {
    with_world(|world| world.buggify.fired.clone())
}

/// Whether the point fires now on the current node. A point that is off draws no random number, and so also works
/// outside a simulated world.
pub fn point_fires(point: &'static str) -> bool {
    let Some(probability) = with_world(|world| world.buggify.chances.get(point).copied()) else { return false };
    let node = plugin::node();
    let rng = with_node(node, |state| state.buggify_rngs.remove(point));
    let new_rng = || keyed_rng(&["node".into(), node_number(node).into(), "buggify".into(), point.into()]);
    let mut rng = rng.unwrap_or_else(new_rng);
    let happens = rng.random_bool(probability);
    with_node(node, |state| state.buggify_rngs.insert(point, rng));
    if happens {
        with_world(|world| *world.buggify.fired.entry(point).or_default() += 1);
    }
    happens
}

/// Whether the point is switched on, however low its chance is. If so, it counts as fired.
pub fn point_shrinks(point: &'static str) -> bool {
    with_world(|world| {
        let is_on = world.buggify.chances.get(point).is_some_and(|chance| *chance > 0.0);
        if is_on {
            *world.buggify.fired.entry(point).or_default() += 1;
        }
        is_on
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::buggify;
    use crate::sim::set_seed;

    fn asked() -> Vec<bool> {
        (0..100).map(|_| buggify!("small_batch")).collect()
    }

    #[test]
    fn a_point_that_is_not_switched_on_needs_no_world() {
        set_seed(7);
        assert!(!buggify!("small_batch"));
    }

    #[test]
    fn a_threshold_is_shrunk_each_time_however_low_the_chance_is() {
        const CACHED_MAX: buggify::Threshold = buggify::Threshold::new(100, "small_caches", 2);
        set_seed(7);
        assert_eq!(CACHED_MAX.get(), 100);
        set_buggify("small_caches", 0.001);
        assert_eq!([CACHED_MAX.get(), CACHED_MAX.get()], [2, 2]);
        assert_eq!(buggify_fired(), BTreeMap::from([("small_caches", 2)]));
    }

    #[tokio::test]
    async fn one_point_more_leaves_the_others_as_they_were_and_each_is_counted() {
        set_seed(7);
        set_buggify("small_batch", 0.3);
        let alone = asked();
        let times = alone.iter().filter(|happens| **happens).count();
        assert!((10..60).contains(&times), "{times}");
        assert_eq!(buggify_fired(), BTreeMap::from([("small_batch", times as u64)]));
        set_seed(7);
        set_buggify("small_batch", 0.3);
        set_buggify("early_seal", 1.0);
        assert!(buggify!("early_seal"));
        assert_eq!(asked(), alone);
    }
}
