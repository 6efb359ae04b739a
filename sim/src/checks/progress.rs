//! While stalled or full disks are the only faults, the cluster makes progress within a bound: a majority with sound
//! disks acknowledges writes, and a leader whose followers are full commits its entries, so that a trim works.

/// A leader needs up to 4 s to notice a stall, and perhaps a second attempt to transfer leadership. Then the
/// clients must give up their calls to it.
const STANDSTILL_NS_MAX: u64 = 15_000_000_000;

#[derive(Debug, Default)]
pub struct ProgressCheck {
    /// The last position, and since when it has not changed.
    last: Option<(u64, u64)>,
}

impl ProgressCheck {
    /// Checks that `position` keeps changing, and returns whether it has changed. `None` suspends the check.
    ///
    /// # Errors
    /// If the position has not changed for 15 s. The text names the position and the time.
    pub fn observe(&mut self, now_ns: u64, position: Option<u64>) -> Result<bool, String> {
        match (self.last, position) {
            (Some((last, since_ns)), Some(position)) if last == position => match now_ns - since_ns {
                ..STANDSTILL_NS_MAX => Ok(false),
                ns => Err(format!(
                    "the log has stood at {position} for {} ms, and only disks have faults",
                    ns / 1_000_000
                )),
            },
            (last, _) => {
                self.last = position.map(|position| (position, now_ns));
                Ok(last.is_some() && position.is_some())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canary_a_position_that_stands_still_without_another_fault() {
        for (between, is_ok) in [(Some(1), false), (Some(2), true), (None, true)] {
            let mut progress = ProgressCheck::default();
            let seen =
                [(0, Some(1)), (1, between), (STANDSTILL_NS_MAX, Some(1))].map(|(ns, at)| progress.observe(ns, at));
            assert_eq!(seen[2].is_ok(), is_ok);
        }
    }
}
