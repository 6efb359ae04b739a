//! Ids for traces and spans.

use rand::Rng as _;
use std::sync::atomic::{AtomicU64, Ordering};

/// A fast, lock-free generator of pseudo-random ids. The ids are predictable, and must not be used as secrets.
#[derive(Debug)]
pub struct IdGenerator {
    next: AtomicU64,
}

/// The increment of SplitMix64, with which the state visits every 64-bit number once.
const STEP: u64 = 0x9e37_79b9_7f4a_7c15;

impl IdGenerator {
    pub fn new() -> IdGenerator {
        IdGenerator { next: AtomicU64::new(seedlog_runtime::rng("trace ids").next_u64()) }
    }

    pub fn span(&self) -> u64 {
        mix(self.next.fetch_add(STEP, Ordering::Relaxed))
    }

    pub fn trace(&self) -> u128 {
        let seed = self.next.fetch_add(STEP.wrapping_mul(2), Ordering::Relaxed);
        u128::from(mix(seed)) << 64 | u128::from(mix(seed.wrapping_add(STEP)))
    }
}

/// The output function of SplitMix64. 0 is not a valid id, so it becomes 1.
fn mix(seed: u64) -> u64 {
    let seed = (seed ^ (seed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let seed = (seed ^ (seed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    (seed ^ (seed >> 31)).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn ids_do_not_repeat() {
        let ids = IdGenerator::new();
        let all: BTreeSet<u64> =
            (0..1000).flat_map(|_| [ids.span(), ids.trace() as u64, (ids.trace() >> 64) as u64]).collect();
        assert_eq!(all.len(), 3000);
    }
}
