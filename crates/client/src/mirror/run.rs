//! Runs a mirror in rounds. Each round asks both clusters for their topics, and gives each partition that lags a turn.

use super::first_ends::FirstEnds;
use super::pair::{Pair, PartitionStatus};
use super::status::Claimed;
use super::{Mirror, MirrorError, MirrorEvent, Side};
use crate::cluster::{BACKOFF_MIN, next_backoff};
use seedlog_api::v1::{Topic, TopicChange};
use seedlog_runtime::clock;
use std::collections::BTreeSet;
use std::time::Duration;

const COPY_OFFSETS_EVERY: Duration = Duration::from_secs(1);

type Report<'a> = &'a mut (dyn FnMut(MirrorEvent) + Send);

/// What a run knows from its earlier rounds.
#[derive(Default)]
struct Run {
    claimed: Claimed,
    /// `None` before the first list of the topics.
    first_ends: Option<FirstEnds>,
    /// The last records of all partitions were compared, and nothing has failed since.
    is_compared: bool,
    /// The copies that this run has begun, until they have moved to the first offsets of their sources.
    new_copies: BTreeSet<String>,
    offsets_copied: Option<clock::Instant>,
    refused_groups: BTreeSet<String>,
}

impl Mirror {
    /// Copies records, and tries again after failures that may pass. Returns only with
    /// [`MirrorOptions::ends_at_end`](super::MirrorOptions::ends_at_end). The future may be dropped at any time: the
    /// next mirror continues where the destination ends.
    ///
    /// # Errors
    /// If trying again cannot help: see [`MirrorError`].
    pub async fn run(&self, mut report: impl FnMut(MirrorEvent) + Send) -> Result<(), MirrorError> {
        let mut pause = BACKOFF_MIN;
        let mut run = Run::default();
        loop {
            let before = self.progress().copied;
            let round = self.round(&mut run, &mut report).await;
            if round.is_ok() || self.progress().copied > before {
                pause = BACKOFF_MIN;
            }
            match round {
                Ok(0) if self.options.ends_at_end => return Ok(()),
                Ok(0) => clock::sleep(self.options.poll_interval).await,
                Ok(_) => {}
                Err(error) if !error.is_transient() => return Err(error),
                Err(error) => {
                    run.is_compared = false;
                    self.locked().lag = None;
                    report(MirrorEvent::Trouble { error });
                    clock::sleep(next_backoff(&mut pause)).await;
                }
            }
        }
    }

    /// Returns 0 if no partition had records to copy.
    async fn round(&self, run: &mut Run, report: Report<'_>) -> Result<usize, MirrorError> {
        let first_ends = match &mut run.first_ends {
            Some(first_ends) => first_ends,
            None => run.first_ends.insert(self.first_ends().await?),
        };
        let (status, mut pairs) = self.list_pairs(&run.claimed, !run.is_compared).await?;
        pairs.iter().try_for_each(|pair| pair.check_fence(self.options.fencing_token))?;
        self.locked().lag = Some(status.lag());
        if !std::mem::replace(&mut run.is_compared, true) {
            report(MirrorEvent::Began(status));
        }
        first_ends.update(&pairs)?;
        let is_deleted = |topic: &String| pairs.binary_search_by(|pair| pair.source.name.cmp(topic)).is_err();
        for (topic, _) in run.claimed.extract_if(.., |topic, _| is_deleted(topic)) {
            report(MirrorEvent::SourceDeleted { topic });
        }
        let mut turns = Vec::new();
        for pair in &mut pairs {
            let checked = pair.copy.clone();
            if pair.is_new_copy() {
                run.new_copies.insert(pair.source.name.clone());
            }
            let id = self.claim(pair).await?;
            if let Some(checked) = checked.filter(|checked| pair.has_other_ends_than(checked)) {
                self.check_claim(&run.claimed, checked).await?;
                return Ok(1);
            }
            run.claimed.insert(pair.source.name.clone(), id);
            let pair = &*pair;
            for mut status in pair.partitions() {
                let first_end = first_ends.end(pair.source.id, status.partition);
                if status.destination.end < if self.options.ends_at_end { first_end } else { status.source.end } {
                    self.skip_trimmed(pair, &mut status, run.new_copies.contains(&pair.source.name), report).await?;
                    turns.push((pair, status));
                }
            }
            run.new_copies.remove(&pair.source.name);
        }
        self.for_each(&turns, |(pair, status)| self.copy(pair, status)).await?;
        let turns = turns.len();
        let is_due = run.offsets_copied.is_none_or(|at| at + COPY_OFFSETS_EVERY <= clock::now());
        if is_due || (turns == 0 && self.options.ends_at_end) {
            let copied = self.copy_offsets(&pairs, &mut run.refused_groups, report).await;
            // Many groups take long, and the records must get their turn in between.
            run.offsets_copied = Some(clock::now());
            copied?;
        }
        Ok(turns)
    }

    /// Makes the copy exist, name its source and have all partitions. Returns its id.
    async fn claim(&self, pair: &mut Pair) -> Result<u32, MirrorError> {
        let topic = self.destination.topic(&pair.source.name);
        let partitions = pair.source.partitions.len();
        let grown = TopicChange { partitions: Some(partitions as u32), ..TopicChange::default() };
        let claimed = TopicChange { mirror_of: Some(pair.mirror_of.clone()), ..grown.clone() };
        let changed = match &pair.copy {
            None => topic.create_topic(claimed).await,
            Some(copy) if copy.mirror_of != pair.mirror_of => topic.topic_id(copy.id).set_topic(claimed).await,
            Some(copy) if copy.partitions.len() < partitions => topic.topic_id(copy.id).set_topic(grown).await,
            Some(copy) => return Ok(copy.id),
        };
        Ok(pair.copy.insert(changed.map_err(MirrorError::at(Side::Destination))?).id)
    }

    /// Another program has written to the copy between its check and the claim. If the new records are not those of the
    /// source, gives the topic back as it was.
    async fn check_claim(&self, claimed: &Claimed, checked: Topic) -> Result<(), MirrorError> {
        let listed = self.list_pairs(claimed, true).await.map(drop);
        if let Err(MirrorError::Diverged { topic, .. } | MirrorError::SourceIsShorter { topic, .. }) = &listed
            && *topic == checked.name
        {
            let back = TopicChange { mirror_of: Some(checked.mirror_of), ..TopicChange::default() };
            let copy = self.destination.topic(topic).topic_id(checked.id);
            copy.set_topic(back).await.map_err(MirrorError::at(Side::Destination))?;
        }
        listed
    }

    /// Moves the copy to the first offset of the source, if the copy ends before it.
    async fn skip_trimmed(
        &self,
        pair: &Pair,
        status: &mut PartitionStatus,
        is_new_copy: bool,
        report: Report<'_>,
    ) -> Result<(), MirrorError> {
        let Some(trimmed) = status.trimmed() else { return Ok(()) };
        let topic = status.topic.clone();
        let partition = status.partition;
        // A new copy begins where the source begins, and has no record to lose, unless another mirror has filled it.
        let loses_nothing = is_new_copy && status.destination.is_empty();
        if !loses_nothing && !self.options.skip_trimmed {
            return Err(MirrorError::Trimmed { topic, partition, trimmed });
        }
        // The news comes first, because a call that fails may have had its effect.
        report(MirrorEvent::Skipped { topic, partition, trimmed: trimmed.clone() });
        status.destination = trimmed.end..trimmed.end;
        let copy = self.sides(pair, partition).1;
        let continued = copy.continue_at(trimmed.end, Some(trimmed.start), self.options.fencing_token).await;
        continued.map_err(MirrorError::at(Side::Destination))
    }
}
