//! [`ReplayWindow`]: detects replayed datagrams with a sliding window over the sequence numbers of one sender. See
//! `seal.rs` for the protocol.

/// How many recent numbers are tracked, which limits the tolerated reordering. A node sends some tens of datagrams per
/// second.
const WINDOW_SIZE: u32 = u128::BITS;

/// The numbers that have arrived. Numbers that are too old count as arrived.
#[derive(Debug, Default)]
pub struct ReplayWindow {
    highest: u32,
    /// Bit `n` is for the number `highest - n`.
    arrived: u128,
}

impl ReplayWindow {
    /// Marks the number as arrived, and returns whether this is its first arrival. Numbers begin at 1.
    pub fn accept(&mut self, number: u32) -> bool {
        if number > self.highest {
            let step = number - self.highest;
            let shifted = if step < WINDOW_SIZE { self.arrived << step } else { 0 };
            self.arrived = shifted | 1;
            self.highest = number;
            return true;
        }

        let age = self.highest - number;
        let is_new = age < WINDOW_SIZE && number > 0 && self.arrived & (1 << age) == 0;
        if is_new {
            self.arrived |= 1 << age;
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_number_is_new_once_and_only_as_long_as_it_is_remembered() {
        let mut window = ReplayWindow::default();
        assert!(!window.accept(0));
        for (number, is_new) in [(3, true), (1, true), (2, true), (2, false), (3, false), (1, false), (4, true)] {
            assert_eq!(window.accept(number), is_new, "{number}");
        }
        assert!(window.accept(4 + WINDOW_SIZE));
        assert!(!window.accept(4), "it arrived, and is too old to tell");
        assert!(window.accept(6) && !window.accept(6), "it did not arrive before");
        assert!(window.accept(u32::MAX) && !window.accept(u32::MAX) && !window.accept(4 + WINDOW_SIZE));
    }

    #[test]
    fn any_order_gives_what_a_list_of_all_numbers_would_give() {
        use rand::RngExt;
        let mut rng = seedlog_runtime::rng::keyed(7, &["window".into()]);
        let mut window = ReplayWindow::default();
        let mut all = std::collections::BTreeSet::new();
        let mut highest = 0u32;
        for _ in 0..10_000 {
            let number = rng.random_range(1..=highest + 40).max(highest.saturating_sub(200)).max(1);
            let wanted = !all.contains(&number) && highest.saturating_sub(number) < WINDOW_SIZE;
            assert_eq!(window.accept(number), wanted, "{number}, highest {highest}");
            all.insert(number);
            highest = highest.max(number);
        }
    }
}
