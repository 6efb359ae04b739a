//! [`BacklogTrend`]: decides whether the backlog of a group in a topic grows or shrinks.
//!
//! Lag rises between two commits of every consumer, so it says little. The *backlog* counts only the records that
//! already existed at the previous commit and are still unread after the latest. It is 0 for a consumer that keeps up,
//! however rarely it commits.

use seedlog_api::v1::ConsumerStatus;
use std::collections::VecDeque;

/// The latest backlog is compared with the one that many commits earlier. The first clear difference decides, so a
/// sharp change shows soon, and a slow drift shows eventually.
const SPANS: [usize; 7] = [2, 4, 8, 16, 32, 64, 128];
/// Without a clear difference after this many commits, the backlog is steady.
const STEADY_SPAN: usize = 16;
/// A commit is seen up to one tick late. So a difference must exceed the records that are appended in this many ticks.
const NOISE_TICKS: u64 = 2;

pub struct BacklogTrend {
    /// The newest first. Empty while there is no backlog.
    points: VecDeque<BacklogPoint>,
    status: ConsumerStatus,
}

/// The state after a tick with a commit.
#[derive(Clone, Copy)]
pub struct BacklogPoint {
    pub tick: u64,
    pub backlog: u64,
    /// The total number of records that were appended to partitions while they had a backlog.
    pub appended: u64,
}

impl Default for BacklogTrend {
    fn default() -> BacklogTrend {
        BacklogTrend { points: VecDeque::new(), status: ConsumerStatus::Measuring }
    }
}

impl BacklogTrend {
    /// A trend for a group that has just been seen without a backlog.
    pub fn keeping_up() -> BacklogTrend {
        BacklogTrend { points: VecDeque::new(), status: ConsumerStatus::KeepingUp }
    }

    /// `Measuring`, `KeepingUp`, `CatchingUp` or `FallingBehind`.
    pub fn status(&self) -> ConsumerStatus {
        self.status
    }

    pub fn add(&mut self, point: BacklogPoint) {
        if point.backlog == 0 {
            *self = BacklogTrend::keeping_up();
            return;
        }
        let changes = SPANS.iter().filter_map(|span| clear_change(self.points.get(span - 1)?, &point));
        let is_steady = self.points.len() >= STEADY_SPAN;
        self.status = changes.chain(is_steady.then_some(ConsumerStatus::KeepingUp)).next().unwrap_or(self.status);
        self.points.truncate(SPANS[SPANS.len() - 1] - 1);
        self.points.push_front(point);
    }
}

fn clear_change(earlier: &BacklogPoint, latest: &BacklogPoint) -> Option<ConsumerStatus> {
    let appended = latest.appended - earlier.appended;
    let noise = appended.saturating_mul(NOISE_TICKS).div_ceil(latest.tick - earlier.tick);
    let direction =
        if latest.backlog > earlier.backlog { ConsumerStatus::FallingBehind } else { ConsumerStatus::CatchingUp };
    (latest.backlog.abs_diff(earlier.backlog) > noise).then_some(direction)
}
