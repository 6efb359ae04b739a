//! Stores marks, and deletes the objects that a mark has shown as trimmed for the whole delay. See
//! [`seedlog_state::tier::Mark`].

use super::{TierFailure, TierTask};
use rand::Rng as _;
use seedlog_runtime::clock::{self, Instant};
use seedlog_state::tier::{Mark, MarkId, TierChange, TrimPoints};
use seedlog_tier::{Folder, TierError};
use std::time::Duration;

const MARK_INTERVAL_MAX: Duration = Duration::from_secs(6 * 3600);
const MARKS_PER_DELAY_MIN: u32 = 4;
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);

struct Deleter<'a> {
    task: &'a TierTask,
    delay: Duration,
    /// A process marks when it first leads, because it may belong to a copy that its source does not know of yet.
    has_marked: bool,
    /// A mark whose command is committed.
    unstored: Option<(MarkId, TrimPoints)>,
    /// The term and the newest mark of the last sweep that has succeeded.
    swept: Option<(u64, Option<Mark>)>,
}

pub(super) async fn run(task: TierTask) {
    let Ok(delay) = task.tier.settings().map(|settings| settings.delete_delay) else { return };
    let mut deleter = Deleter { task: &task, delay, has_marked: false, unstored: None, swept: None };
    let mut failed: Option<(Instant, Option<Mark>)> = None;
    loop {
        task.wait_until_leader().await;
        // A claim changes the marks, and ends the pause after a failure.
        let pause = deleter.mark_interval().min(RETRY_PAUSE_MAX);
        let is_paused = failed.is_some_and(|(at, mark)| at.elapsed() < pause && mark == deleter.newest_mark());
        if !is_paused && let Some(cached) = task.writable_folder() {
            let failure = deleter.step(&cached.folder).await.err();
            failed = failure.is_some().then(|| (clock::now(), deleter.newest_mark()));
            task.report(failure);
        }
        task.pause().await;
    }
}

impl Deleter<'_> {
    fn mark_interval(&self) -> Duration {
        (self.delay / MARKS_PER_DELAY_MIN).min(MARK_INTERVAL_MAX)
    }

    fn newest_mark(&self) -> Option<Mark> {
        self.task.node.applied().state.tier.marks.last().copied()
    }

    async fn step(&mut self, folder: &Folder) -> Result<(), TierFailure> {
        let state = self.task.node.monitor().state();
        self.unstored.take_if(|(id, _)| state.tier.marks.iter().all(|mark| mark.id != *id));
        let newest = state.tier.marks.last().filter(|mark| self.has_marked && mark.index.is_some());
        let is_due = newest.is_none_or(|mark| mark.has_age(&state.ages, self.mark_interval().as_millis() as u64));
        if is_due && self.unstored.is_none() {
            // The trim points are older than the command, so they are at least as old as the mark counts.
            let id = seedlog_runtime::rng("mark id").next_u64();
            let points = TrimPoints::of(&state.topics);
            self.task.commit(TierChange::Mark(id)).await?;
            self.has_marked = true;
            self.unstored = Some((id, points));
        }
        drop(state);
        if let Some((id, points)) = &self.unstored {
            folder.put_mark(*id, points).await?;
            self.unstored = None;
        }

        let current = Some((self.task.node.monitor().status().term, self.newest_mark()));
        if self.swept != current {
            self.sweep(folder).await?;
            self.swept = current;
        }
        Ok(())
    }

    async fn sweep(&self, folder: &Folder) -> Result<(), TierFailure> {
        // The state comes first. A later one could count a delay that began after the listing.
        self.task.node.linearize().await?;
        let (tier, ages) = {
            let state = &self.task.node.applied().state;
            (state.tier.clone(), state.ages.clone())
        };
        let stored = folder.list_marks().await?;
        if !tier.unknown_marks(stored.iter().copied()).is_empty() {
            return Err(TierError::SharedFolder { folder: folder.url() }.into());
        }

        let is_old = |mark: &Mark| stored.contains(&mark.id) && mark.has_age(&ages, self.delay.as_millis() as u64);
        let Some(position) = tier.marks.iter().rposition(is_old) else { return Ok(()) };
        let old = tier.marks[position].id;
        let objects = folder.delete_objects(&folder.mark(old).await?).await?;
        if objects > 0 {
            tracing::info!(objects, "deleted trimmed objects from tiered storage");
        }

        if position > 0 {
            folder.delete_marks(tier.marks[..position].iter().map(|mark| mark.id).collect()).await?;
            self.task.commit(TierChange::ForgetMarksBefore(old)).await?;
        }
        Ok(())
    }
}
