//! [`Versions`]: a value of the model, with all its earlier values.

use std::fmt::Debug;

/// The history of a value, which begins with its default. Times are simulated nanoseconds since the start of the run.
#[derive(Debug, Clone)]
pub struct Versions<T>(Vec<Version<T>>);

#[derive(Debug, Clone)]
struct Version<T> {
    from_ns: u64,
    value: T,
}

impl<T: Default> Default for Versions<T> {
    fn default() -> Versions<T> {
        Versions(vec![Version { from_ns: 0, value: T::default() }])
    }
}

impl<T: PartialEq> Versions<T> {
    pub fn set(&mut self, from_ns: u64, value: T) {
        if *self.now() != value {
            self.0.push(Version { from_ns, value });
        }
    }

    pub fn now(&self) -> &T {
        &self.0[self.0.len() - 1].value
    }

    /// The values from `at_ns` until now, oldest first. A linearizable request that began then must see one of them.
    pub fn since(&self, at_ns: u64) -> impl DoubleEndedIterator<Item = &T> {
        let earlier = self.0.partition_point(|version| version.from_ns < at_ns);
        self.0[earlier.saturating_sub(1)..].iter().map(|version| &version.value)
    }

    /// Since when `holds` has been true without interruption. `None` if it is false now.
    pub fn holds_since(&self, holds: impl Fn(&T) -> bool) -> Option<u64> {
        self.0.iter().rev().take_while(|version| holds(&version.value)).last().map(|version| version.from_ns)
    }

    /// Checks the response to a request that began at `called_ns`. `expected` computes the right one for a value.
    ///
    /// # Errors
    /// The response, and those that would have been right.
    pub fn check_linearizable<R: PartialEq + Debug>(
        &self,
        called_ns: u64,
        response: R,
        expected: impl Fn(&T) -> R,
    ) -> Result<(), String> {
        if self.since(called_ns).rev().any(|value| expected(value) == response) {
            return Ok(());
        }
        let mut right: Vec<String> = self.since(called_ns).map(|value| format!("{:?}", expected(value))).collect();
        right.dedup();
        Err(format!("got {response:?}, expected {}", right.join(" or ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canaries_a_stale_value_and_one_that_never_existed() {
        let mut versions = Versions::default();
        versions.set(10, 1);
        versions.set(20, 2);

        let explained = [0, 1, 2, 3].map(|response| versions.check_linearizable(15, response, |value| *value).is_ok());
        assert_eq!(explained, [false, true, true, false]);
        assert_eq!(versions.holds_since(|value| *value > 0), Some(10));
        assert_eq!(versions.holds_since(|value| *value < 2), None);
    }
}
