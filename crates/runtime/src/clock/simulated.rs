//! The clocks of a simulated node. They are derived from the time of the simulated world by applying the node's skew: a
//! rate for both clocks, and an offset for the wall clock (see `sim/skew.rs`).

use super::{Instant, now};
use crate::sim;
use std::time::{Duration, UNIX_EPOCH};

pub fn wall_nanos() -> u64 {
    let world = madsim::time::TimeHandle::current();
    let origin = world.now_time().duration_since(UNIX_EPOCH).expect("the simulated world starts after 1970");
    // The wall clock drifts together with the monotonic one. Its jumps are separate.
    let skew = sim::current_node_clock();
    let origin_ms = (origin - world.elapsed()).as_millis() as i64;
    let ms = origin_ms + skew.local_nanos(world.elapsed()) / 1_000_000 + skew.wall_offset_ms();
    u64::try_from(ms).unwrap_or(0).saturating_mul(1_000_000)
}

pub fn monotonic_nanos() -> i64 {
    sim::current_node_clock().local_nanos(madsim::time::TimeHandle::current().elapsed())
}

pub async fn sleep_until(deadline: Instant) {
    // The rate may change during the sleep, so check the time again. Sleep at least once, so that a loop of empty
    // sleeps lets time pass.
    loop {
        let remaining = deadline - now();
        let world_duration = sim::current_node_clock().world_duration(remaining).max(Duration::from_nanos(1));
        sim::sleep_world(world_duration).await;
        if now() >= deadline {
            return;
        }
    }
}
