//! The clocks of this node. In the simulation, a node's clocks may run fast or slow and its wall clock may jump
//! (`sim::set_skew`). The monotonic clock never goes back.

use std::fmt;
use std::future::Future;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

#[cfg(not(madsim))]
mod real;
#[cfg(not(madsim))]
use real as source;
#[cfg(madsim)]
mod simulated;
#[cfg(madsim)]
use simulated as source;

/// A time on this node's monotonic clock. It has no meaning on another node or after a restart.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant {
    /// Since an arbitrary origin. Signed, so that "an hour ago" exists right after the start.
    nanos: i64,
}

/// Milliseconds since 1970. The wall clock may jump in both directions, so it is used only for append times and for
/// people.
pub fn wall_ms() -> u64 {
    source::wall_nanos() / 1_000_000
}

/// Formats milliseconds since 1970 as a time such as `2026-11-24T10:00:00.5Z`, or as a number if it is out of range.
pub fn format_timestamp<T: TryInto<i64> + std::fmt::Display + Copy>(since_1970_ms: T) -> String {
    let time = since_1970_ms.try_into().ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.map_or_else(|| format!("{since_1970_ms} ms"), |time| time.to_string())
}

/// Parses a duration in the format of ISO 8601, such as `P1DT12H`. `None` if it is negative, or has months or years.
pub fn parse_iso_duration(text: &str) -> Option<Duration> {
    let span = jiff::fmt::temporal::SpanParser::new().parse_span(text).ok()?;
    span.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
}

/// A reading of the wall clock. It converts instants to wall-clock times, and preserves the intervals between them.
#[derive(Debug, Clone, Copy)]
pub struct WallClock {
    at: Instant,
    nanos: u64,
}

impl WallClock {
    pub fn now() -> WallClock {
        WallClock { at: now(), nanos: source::wall_nanos() }
    }

    /// The time of `instant` in nanoseconds since 1970.
    pub fn nanos_at(&self, instant: Instant) -> u64 {
        self.nanos.saturating_add_signed(instant.nanos.saturating_sub(self.at.nanos))
    }
}

pub fn now() -> Instant {
    Instant { nanos: source::monotonic_nanos() }
}

pub async fn sleep(duration: Duration) {
    source::sleep_until(now() + duration).await
}

pub async fn sleep_until(deadline: Instant) {
    source::sleep_until(deadline).await
}

/// The output of `future`, or an error if `duration` passes first. If both are ready, the output wins.
pub async fn timeout<F: Future>(duration: Duration, future: F) -> Result<F::Output, Elapsed> {
    crate::select! {
        output = future => Ok(output),
        () = sleep(duration) => Err(Elapsed { after: duration }),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("timed out after {after:?}")]
pub struct Elapsed {
    pub after: Duration,
}

impl Instant {
    pub fn elapsed(self) -> Duration {
        now() - self
    }

    /// Returns `None` where `+` would saturate, about 292 years from the origin.
    pub fn checked_add(self, duration: Duration) -> Option<Instant> {
        let nanos = self.nanos.checked_add(duration.as_nanos().try_into().ok()?)?;
        Some(Instant { nanos })
    }

    /// Returns `None` where `-` would saturate.
    pub fn checked_sub(self, duration: Duration) -> Option<Instant> {
        let nanos = self.nanos.checked_sub(duration.as_nanos().try_into().ok()?)?;
        Some(Instant { nanos })
    }
}

fn nanos(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}

/// Saturates, so that a timeout of `Duration::MAX` never ends.
impl Add<Duration> for Instant {
    type Output = Instant;
    fn add(self, duration: Duration) -> Instant {
        Instant { nanos: self.nanos.saturating_add(nanos(duration)) }
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Duration> for Instant {
    type Output = Instant;
    fn sub(self, duration: Duration) -> Instant {
        Instant { nanos: self.nanos.saturating_sub(nanos(duration)) }
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

/// Zero if `earlier` is later, as in `std`.
impl Sub<Instant> for Instant {
    type Output = Duration;
    fn sub(self, earlier: Instant) -> Duration {
        Duration::from_nanos(u64::try_from(self.nanos.saturating_sub(earlier.nanos)).unwrap_or(0))
    }
}

impl fmt::Debug for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.6}s", self.nanos as f64 / 1e9)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    const MS: Duration = Duration::from_millis(1);

    #[tokio::test]
    async fn a_sleep_takes_at_least_as_long_as_it_says() {
        let start = now();
        sleep(20 * MS).await;
        assert!(start.elapsed() >= 20 * MS);
        let deadline = now() + 5 * MS;
        sleep_until(deadline).await;
        assert!(now() >= deadline);
    }

    #[tokio::test]
    async fn a_timeout_ends_a_future_that_hangs_and_not_one_that_is_ready() {
        assert_eq!(timeout(5 * MS, pending::<()>()).await, Err(Elapsed { after: 5 * MS }));
        assert_eq!(timeout(Duration::ZERO, ready(7)).await, Ok(7));
        assert_eq!(timeout(Duration::MAX, ready(7)).await, Ok(7));
    }

    #[tokio::test]
    async fn instants_reach_before_the_start_and_saturate_at_never() {
        let now = now();
        assert_eq!(now - (now - 3600 * 1000 * MS), 3600 * 1000 * MS);
        assert!(now + Duration::MAX > now);
        assert_eq!(now - (now + MS), Duration::ZERO);
    }

    #[tokio::test]
    async fn the_wall_clock_is_past_2020() {
        assert!(wall_ms() > 1_577_836_800_000);
    }

    #[tokio::test]
    async fn instants_keep_their_distance_on_the_wall_clock() {
        let wall = WallClock::now();
        let now = now();
        assert_eq!(wall.nanos_at(now + MS) - wall.nanos_at(now - MS), 2_000_000);
        assert!(wall.nanos_at(now).abs_diff(wall_ms() * 1_000_000) < 60_000_000_000);
    }
}
