//! Runs a mirror in rounds. Each round asks both clusters for their topics, and gives each partition that lags a turn.

use super::failures::Failures;
use super::first_ends::FirstEnds;
use super::offsets::SourceOffsets;
use super::pair::{Pair, PartitionStatus};
use super::status::Claimed;
use super::{Mirror, MirrorError, MirrorEvent, Side};
use crate::cluster::{BACKOFF_MIN, next_backoff};
use futures_util::TryFutureExt as _;
use seedlog_api::MAX_MESSAGE_BYTES;
use seedlog_api::v1::{ConfigChange, MirrorConditions, Topic, TopicChange};
use seedlog_runtime::clock;
use std::collections::BTreeSet;
use std::future::ready;
use std::time::Duration;

const COPY_OFFSETS_EVERY: Duration = Duration::from_secs(1);
/// Calls for group offsets that keep timing out take one part of the time in this many.
const FAILING_OFFSETS_TIME_PARTS: u32 = 5;
const RETRY_TOPICS_EVERY: Duration = Duration::from_secs(2);
/// The settings that a new copy of a compacted topic gets, besides the cleanup policy.
const COMPACTION_SETTINGS: [&str; 6] = [
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "segment.bytes",
    "segment.ms",
];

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
    /// The group offsets that wait for their records.
    offsets: Option<SourceOffsets>,
    /// When to read the group offsets again. `None`: at once.
    offsets_due_at: Option<clock::Instant>,
    /// Why a mirror that ends has not copied the group offsets.
    offsets_error: Option<MirrorError>,
    topics_retried_at: Option<clock::Instant>,
    refused_groups: BTreeSet<String>,
    /// A partition that, in the last round, had not reached its first end because of an open transaction.
    held_back: Option<PartitionStatus>,
}

impl Run {
    /// Forgets and reports the claimed topics that the source no longer lists.
    fn forget_deleted(&mut self, pairs: &[Pair], report: Report<'_>) {
        let is_deleted = |topic: &String| pairs.binary_search_by(|pair| pair.source.name.cmp(topic)).is_err();
        for (topic, _) in self.claimed.extract_if(.., |topic, _| is_deleted(topic)) {
            report(MirrorEvent::SourceDeleted { topic });
        }
    }
}

impl Mirror {
    /// Copies records, and retries after transient failures. Returns only with
    /// [`MirrorOptions::ends_at_end`](super::MirrorOptions::ends_at_end). The future may be dropped at any time: the
    /// next mirror continues where the destination ends.
    ///
    /// # Errors
    /// If no topic can continue, and trying again cannot help. A mirror that ends also returns the error of a failed
    /// topic or of the group offsets, after it has copied all other records.
    pub async fn run(&self, mut report: impl FnMut(MirrorEvent) + Send) -> Result<(), MirrorError> {
        let mut pause = BACKOFF_MIN;
        let mut run = Run::default();
        self.locked().failed_topics.clear();
        loop {
            let before = self.progress().copied;
            let failures = self.topics_to_leave_out(&mut run);
            let round = self.round(&mut run, &failures, &mut report).await;
            self.publish(&failures, round.is_ok(), &mut report);
            if round.is_ok() || self.progress().copied > before {
                pause = BACKOFF_MIN;
            }

            match round {
                Ok(0) => {
                    match run.held_back.take() {
                        Some(status) => report(MirrorEvent::HeldBack(status)),
                        None if self.options.ends_at_end => {
                            let first_failure = self.progress().failed_topics.into_values().next();
                            return first_failure.or(run.offsets_error).map_or(Ok(()), Err);
                        }
                        None => {}
                    }
                    clock::sleep(self.options.poll_interval).await;
                }
                Ok(_) => {}
                Err(error) if !error.is_transient() => return Err(error),
                Err(error) => {
                    run.is_compared = false;
                    run.offsets_due_at = run.offsets_due_at.min(Some(clock::now() + COPY_OFFSETS_EVERY));
                    self.locked().lag = None;
                    report(MirrorEvent::Trouble { error });
                    clock::sleep(next_backoff(&mut pause)).await;
                }
            }
        }
    }

    /// The failed topics, unless it is time to try them again.
    fn topics_to_leave_out(&self, run: &mut Run) -> Failures {
        let is_due = run.topics_retried_at.is_none_or(|at| at.elapsed() >= RETRY_TOPICS_EVERY);
        if is_due && !self.options.ends_at_end {
            run.topics_retried_at = Some(clock::now());
            return Failures::default();
        }
        Failures::starting_with(self.progress().failed_topics)
    }

    /// Returns the number of partitions that had records to copy.
    async fn round(&self, run: &mut Run, failures: &Failures, report: Report<'_>) -> Result<usize, MirrorError> {
        self.read_offsets_if_due(run, report).await?;
        let mut pairs = self.checked_pairs(run, failures, report).await?;
        run.forget_deleted(&pairs, report);

        run.held_back = None;
        let mut turns = Vec::new();
        for pair in pairs.iter_mut().filter(|pair| !failures.contains(&pair.source.name)) {
            let prepared = self.prepare(run, pair, report).await;
            let pair = &*pair;
            match prepared {
                Ok(lagging) => turns.extend(lagging.into_iter().map(|status| (pair, status))),
                Err(error) => self.isolate(failures, pair, error)?,
            }
        }
        let first_ends = run.first_ends.as_ref().expect("the topics were listed");
        self.for_each(&turns, |(pair, status)| {
            self.copy(pair, status, first_ends).or_else(|error| ready(self.isolate(failures, pair, error)))
        })
        .await?;
        let turn_count = turns.len();

        // Any commit may stand for records of a failed topic.
        if failures.topics().is_empty() {
            self.copy_offsets_if_reached(run, &pairs, turn_count, report).await?;
        }
        Ok(turn_count)
    }

    async fn read_offsets_if_due(&self, run: &mut Run, report: Report<'_>) -> Result<(), MirrorError> {
        let began = clock::now();
        if run.offsets.is_some() || run.offsets_error.is_some() || run.offsets_due_at > Some(began) {
            return Ok(());
        }
        match self.source_offsets().await {
            Ok(offsets) => run.offsets = Some(offsets),
            Err(error) => self.postpone_offsets(run, error, began, report)?,
        }
        Ok(())
    }

    async fn copy_offsets_if_reached(
        &self,
        run: &mut Run,
        pairs: &[Pair],
        turn_count: usize,
        report: Report<'_>,
    ) -> Result<(), MirrorError> {
        let Some(offsets) = &mut run.offsets else { return Ok(()) };
        let are_reached = if self.options.ends_at_end {
            // The offsets were read before the first ends.
            turn_count == 0 && run.held_back.is_none()
        } else {
            offsets.are_reached(pairs)
        };
        if !are_reached {
            return Ok(());
        }

        let began = clock::now();
        if let Err(error) = self.copy_offsets(offsets, pairs, &mut run.refused_groups, report).await {
            return self.postpone_offsets(run, error, began, report);
        }
        self.locked().offsets_read_at = Some(offsets.read_at);
        self.locked().refused_groups = run.refused_groups.len() as u64;
        run.offsets = None;
        // Many groups take long, and the records must get their turn in between.
        run.offsets_due_at = Some(clock::now() + COPY_OFFSETS_EVERY);
        Ok(())
    }

    /// Lets the records continue after a call for the group offsets has failed, which `began` at this time.
    fn postpone_offsets(
        &self,
        run: &mut Run,
        error: MirrorError,
        began: clock::Instant,
        report: Report<'_>,
    ) -> Result<(), MirrorError> {
        // A mirror that ends cannot read the offsets later, because they must precede its first ends.
        if error.stops_the_mirror() || (self.options.ends_at_end && error.is_transient()) {
            return Err(error);
        }

        let pause = COPY_OFFSETS_EVERY.max((FAILING_OFFSETS_TIME_PARTS - 1) * began.elapsed());
        run.offsets_due_at = Some(clock::now() + pause);
        run.offsets = None;
        if self.options.ends_at_end {
            run.offsets_error = Some(error);
        } else {
            report(MirrorEvent::OffsetsFailed { error });
        }
        Ok(())
    }

    /// Lists the topics to copy, and checks that this run may continue each copy.
    async fn checked_pairs(
        &self,
        run: &mut Run,
        failures: &Failures,
        report: Report<'_>,
    ) -> Result<Vec<Pair>, MirrorError> {
        let first_ends = match &mut run.first_ends {
            Some(first_ends) => first_ends,
            None => run.first_ends.insert(self.first_ends().await?),
        };
        let (status, pairs) = self.list_pairs(&run.claimed, !run.is_compared, failures).await?;
        for pair in pairs.iter().filter(|pair| !failures.contains(&pair.source.name)) {
            pair.check_fence(self.options.fencing_token)?;
        }

        self.locked().lag = Some(status.lag());
        if !run.is_compared {
            run.is_compared = true;
            report(MirrorEvent::Began(status));
        }

        first_ends.update(&pairs, failures)?;
        Ok(pairs)
    }

    /// Claims the copy and skips the trimmed records. Returns the partitions that lag.
    async fn prepare(
        &self,
        run: &mut Run,
        pair: &mut Pair,
        report: Report<'_>,
    ) -> Result<Vec<PartitionStatus>, MirrorError> {
        if pair.is_new_copy() {
            run.new_copies.insert(pair.source.name.clone());
        }
        self.claim(pair).await?;
        let name = &pair.source.name;
        run.claimed.insert(name.clone(), pair.existing_copy().id);

        let mut lagging = Vec::new();
        for mut status in pair.partitions() {
            let goal = match &run.first_ends {
                Some(first_ends) if self.options.ends_at_end => first_ends.end(pair.source.id, status.partition),
                _ => status.source.end,
            };
            if (status.source.end..goal).contains(&status.destination.end) {
                run.held_back = Some(status);
            } else if status.destination.end < goal {
                self.skip_trimmed(pair, &mut status, run.new_copies.contains(name), report).await?;
                lagging.push(status);
            }
        }
        run.new_copies.remove(name);

        for status in lagging.iter().filter(|status| status.destination.is_empty()) {
            self.store_clean_end(pair, status).await?;
        }
        Ok(lagging)
    }

    /// Makes the copy exist, name its source and have all partitions.
    async fn claim(&self, pair: &mut Pair) -> Result<(), MirrorError> {
        let partitions = pair.source.partitions.len();
        let is_takeover = pair.foreign_copy().is_some();
        if !is_takeover && pair.copy.as_ref().is_some_and(|copy| copy.partitions.len() == partitions) {
            return Ok(());
        }

        let topic = self.destination.topic(&pair.source.name);
        let mut change = TopicChange {
            partitions: Some(partitions as u32),
            mirror_of: Some(pair.mirror_of.clone()),
            ..TopicChange::default()
        };
        if pair.is_new_copy() {
            change.cleanup_policy = pair.source.is_compacted().then(|| pair.source.cleanup_policy.clone());
            change.configs = self.settings_to_copy(&pair.source).await?;
        }

        let claimed = match &pair.copy {
            None => topic.create_topic(change).await,
            Some(copy) => {
                let mut conditions = self.conditions(copy);
                if is_takeover {
                    // The previous owner may still write, and this round has checked the copy only up to these ends.
                    let ends = copy.partitions.iter().map(|partition| partition.next_offset);
                    conditions.end_offset_sum = Some(ends.fold(0, u64::wrapping_add));
                }
                change.mirror_conditions = Some(conditions);
                topic.topic_id(copy.id).set_topic(change).await
            }
        };
        pair.copy = Some(claimed.map_err(MirrorError::at(Side::Destination))?);
        Ok(())
    }

    async fn settings_to_copy(&self, source: &Topic) -> Result<Vec<ConfigChange>, MirrorError> {
        let topic = self.source.topic(&source.name).topic_id(source.id);
        let described = topic.describe().await.map_err(MirrorError::at(Side::Source))?;

        let setting = |name: &str| {
            let config = described.configs.iter().find(|config| config.name == name);
            ConfigChange { name: name.to_owned(), value: config.map(|config| config.value.clone()) }
        };
        // Producers need the size limit when they switch to the copy.
        let mut settings = vec![setting(MAX_MESSAGE_BYTES)];
        if source.is_compacted() {
            settings.extend(COMPACTION_SETTINGS.map(setting));
        }
        Ok(settings)
    }

    /// Stores the source's clean end in a partition of the copy that has no records: see [`Pair::has_missed_deletions`].
    async fn store_clean_end(&self, pair: &mut Pair, status: &PartitionStatus) -> Result<(), MirrorError> {
        let index = status.partition as usize;
        let source = &pair.source.partitions[index];
        let clean_end = source.clean_end.max(source.tombstones_end);
        if clean_end == pair.source_clean_end(status.partition) {
            return Ok(());
        }

        let (_, copy) = self.sides(pair, status.partition);
        let MirrorConditions { claim, fencing_token, .. } = self.conditions(pair.existing_copy());
        let position = status.destination.end;
        let stored = copy.continue_at(position, Some(position), fencing_token, claim, Some(clean_end)).await;
        stored.map_err(MirrorError::at(Side::Destination))?;

        if let Some(partition) = pair.copy.as_mut().and_then(|copy| copy.partitions.get_mut(index)) {
            partition.source_clean_end = clean_end;
        }
        Ok(())
    }

    /// With these conditions, the destination refuses a write if `copy` has a new owner or has fenced this mirror.
    pub(super) fn conditions(&self, copy: &Topic) -> MirrorConditions {
        MirrorConditions { claim: copy.mirror_claim, fencing_token: self.options.fencing_token, end_offset_sum: None }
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
        if !loses_nothing && !self.options.skips_trimmed(&topic) {
            return Err(MirrorError::Trimmed { topic, partition, trimmed });
        }

        // The event comes first, because a call that fails may have had its effect.
        report(MirrorEvent::Skipped { topic, partition, trimmed: trimmed.clone() });
        status.destination = trimmed.end..trimmed.end;

        let (_, copy) = self.sides(pair, partition);
        let MirrorConditions { claim, fencing_token, .. } = self.conditions(pair.existing_copy());
        let continued = copy.continue_at(trimmed.end, Some(trimmed.start), fencing_token, claim, None).await;
        continued.map_err(MirrorError::at(Side::Destination))
    }
}
