//! The main loop of a mirror, which works in rounds.
//!
//! A round lists and checks the topics of both clusters, creates or claims the copies, copies some records of each
//! partition that lags, and then copies the group offsets if their records have arrived. A *one-shot* mirror, which has
//! `ends_at_end` set, returns when it has reached its goals (`goals.rs`).

use crate::failures::RoundFailures;
use crate::goals::CopyGoals;
use crate::offsets::SourceOffsets;
use crate::pair::{PartitionStatus, TopicPair};
use crate::reopen::ObservedCutovers;
use crate::source::SourceKind;
use crate::status::{ClaimedCopies, Compare};
use crate::{CutoverObstacle, EventCallback, Mirror, MirrorError, MirrorEvent};
use futures_util::TryFutureExt as _;
use seedlog_api::v1::ConfigChange;
use seedlog_client::Backoff;
use seedlog_runtime::clock;
use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::time::Duration;

const COPY_OFFSETS_EVERY: Duration = Duration::from_secs(1);
/// After a failed call for group offsets, the mirror waits at least this many times as long as the call took. Calls
/// that keep timing out then leave most of the time for copying records.
const OFFSETS_BACKOFF_FACTOR: u32 = 4;
const RETRY_TOPICS_EVERY: Duration = Duration::from_secs(2);

/// What a run knows from its earlier rounds.
#[derive(Default)]
struct RunState {
    claimed: ClaimedCopies,
    /// `None` before the first list of the topics.
    goals: Option<CopyGoals>,
    /// The last records of all partitions were compared, and nothing has failed since.
    is_compared: bool,
    /// The copies that this run has started, but not yet advanced to the first offsets of their sources.
    new_copies: BTreeSet<String>,
    /// The settings that each copy is known to have, by its id.
    applied_settings: BTreeMap<u32, Vec<ConfigChange>>,
    released_topics: BTreeSet<String>,
    cutovers: ObservedCutovers,
    /// Group offsets that were read from the source, and wait until the records before them are copied.
    offsets: Option<SourceOffsets>,
    /// When to read the group offsets again. `None`: at once.
    offsets_due_at: Option<clock::Instant>,
    /// Why a one-shot mirror could not copy the group offsets.
    offsets_error: Option<MirrorError>,
    topics_retried_at: Option<clock::Instant>,
    refused_groups: BTreeSet<String>,
    /// A partition that cannot reach its goal in this round, because of an open transaction.
    held_back: Option<PartitionStatus>,
}

enum RoundOutcome {
    /// Some partitions had records to copy, and may have more.
    Copied,
    /// There was nothing to copy, but an open transaction keeps this partition from its goal.
    HeldBack(PartitionStatus),
    CaughtUp,
}

impl RunState {
    /// Forgets and reports the claimed topics that the source no longer lists.
    fn forget_deleted(&mut self, pairs: &[TopicPair], report: EventCallback<'_>) {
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
    /// If no topic can continue, and trying again cannot help. With `ends_at_end`, it also returns the error of a
    /// failed topic or of the group offsets, after it has copied all other records.
    pub async fn run(&self, mut report: impl FnMut(MirrorEvent) + Send) -> Result<(), MirrorError> {
        let mut backoff = Backoff::default();
        let mut run = RunState::default();
        self.progress.lock().failed_topics.clear();
        loop {
            let copied_before = self.progress().copied;
            let failures = self.topics_to_leave_out(&mut run);
            let round = self.run_round(&mut run, &failures, &mut report).await;
            self.publish_failures(&failures, round.is_ok(), &mut report);
            if round.is_ok() || self.progress().copied > copied_before {
                backoff = Backoff::default();
            }

            match round {
                Ok(RoundOutcome::Copied) => {}
                Ok(RoundOutcome::HeldBack(PartitionStatus { topic, partition, source, .. })) if self.is_cutover() => {
                    return Err(CutoverObstacle::OpenTransaction { topic, partition, offset: source.end }.into());
                }
                Ok(RoundOutcome::HeldBack(status)) => {
                    report(MirrorEvent::HeldBack(status));
                    clock::sleep(self.options.poll_interval).await;
                }
                Ok(RoundOutcome::CaughtUp) if self.options.ends_at_end => {
                    let first_failure = self.progress().failed_topics.into_values().next();
                    return first_failure.or(run.offsets_error).map_or(Ok(()), Err);
                }
                Ok(RoundOutcome::CaughtUp) => clock::sleep(self.options.poll_interval).await,
                Err(error) if !error.is_transient() => return Err(error),
                Err(error) => {
                    run.is_compared = false;
                    let latest = clock::now() + COPY_OFFSETS_EVERY;
                    run.offsets_due_at = run.offsets_due_at.map(|due_at| due_at.min(latest));
                    self.progress.lock().lag = None;
                    report(MirrorEvent::Trouble { error });
                    clock::sleep(backoff.next_pause()).await;
                }
            }
        }
    }

    /// The failed topics, unless it is time to try them again.
    fn topics_to_leave_out(&self, run: &mut RunState) -> RoundFailures {
        let is_due = run.topics_retried_at.is_none_or(|at| at.elapsed() >= RETRY_TOPICS_EVERY);
        if is_due && !self.options.ends_at_end {
            run.topics_retried_at = Some(clock::now());
            return RoundFailures::default();
        }
        RoundFailures::starting_with(self.progress().failed_topics)
    }

    async fn run_round(
        &self,
        run: &mut RunState,
        failures: &RoundFailures,
        report: EventCallback<'_>,
    ) -> Result<RoundOutcome, MirrorError> {
        self.read_offsets_if_due(run, report).await?;
        let mut pairs = self.checked_pairs(run, failures, report).await?;
        run.forget_deleted(&pairs, report);
        if !self.is_cutover() {
            self.abandon_overtaken_cutovers(&mut run.cutovers, &pairs, report).await?;
        }

        run.held_back = None;
        let mut partitions_to_copy = Vec::new();
        for pair in pairs.iter_mut().filter(|pair| !failures.contains(&pair.source.name)) {
            let prepared = self.prepare_copy(run, pair, report).await;
            let pair = &*pair;
            match prepared {
                Ok(lagging) => partitions_to_copy.extend(lagging.into_iter().map(|status| (pair, status))),
                Err(error) => self.isolate_failure(failures, pair, error)?,
            }
        }
        let goals = run.goals.as_ref().expect("the topics were listed");
        self.for_each_concurrent(&partitions_to_copy, |(pair, status)| {
            self.copy_partition(pair, status, goals).or_else(|error| ready(self.isolate_failure(failures, pair, error)))
        })
        .await?;
        let outcome = if partitions_to_copy.is_empty() {
            run.held_back.take().map_or(RoundOutcome::CaughtUp, RoundOutcome::HeldBack)
        } else {
            RoundOutcome::Copied
        };

        // Hold back all group offsets while a topic has failed, because any group may have written its results there.
        if failures.topics().is_empty() {
            self.copy_offsets_if_reached(run, &pairs, &outcome, report).await?;
        }
        Ok(outcome)
    }

    async fn read_offsets_if_due(&self, run: &mut RunState, report: EventCallback<'_>) -> Result<(), MirrorError> {
        let began = clock::now();
        let is_due = run.offsets_due_at.is_none_or(|due_at| due_at <= began);
        if run.offsets.is_some() || run.offsets_error.is_some() || !is_due {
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
        run: &mut RunState,
        pairs: &[TopicPair],
        outcome: &RoundOutcome,
        report: EventCallback<'_>,
    ) -> Result<(), MirrorError> {
        let Some(offsets) = &mut run.offsets else { return Ok(()) };
        let are_reached = if self.options.ends_at_end {
            // The offsets were read before the goals were set, so reaching the goals is sufficient.
            matches!(outcome, RoundOutcome::CaughtUp)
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
        self.progress.lock().offsets_read_at = Some(offsets.read_at);
        self.progress.lock().refused_groups = run.refused_groups.len() as u64;
        run.offsets = None;
        // Count the interval from now, so that a slow copy of many groups leaves time for the records.
        run.offsets_due_at = Some(clock::now() + COPY_OFFSETS_EVERY);
        Ok(())
    }

    /// Handles the failure of a call for group offsets that started at `began`: schedules another attempt, so that the
    /// copying of records can continue.
    fn postpone_offsets(
        &self,
        run: &mut RunState,
        error: MirrorError,
        began: clock::Instant,
        report: EventCallback<'_>,
    ) -> Result<(), MirrorError> {
        // A one-shot mirror cannot postpone the offsets, because it must read them before it sets its goals.
        if error.stops_the_mirror() || (self.options.ends_at_end && error.is_transient()) {
            return Err(error);
        }

        let pause = COPY_OFFSETS_EVERY.max(OFFSETS_BACKOFF_FACTOR * began.elapsed());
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
        run: &mut RunState,
        failures: &RoundFailures,
        report: EventCallback<'_>,
    ) -> Result<Vec<TopicPair>, MirrorError> {
        let goals = match &mut run.goals {
            Some(goals) => goals,
            None => run.goals.insert(self.read_goals().await?),
        };
        let compare = if run.is_compared { Compare::SuspectCopies } else { Compare::AllCopies };
        let (status, pairs) = self.list_pairs(&run.claimed, compare, failures).await?;
        for pair in pairs.iter().filter(|pair| !failures.contains(&pair.source.name)) {
            pair.check_fence(self.options.fencing_token)?;
        }

        for topic in &status.released_topics {
            run.claimed.remove(topic);
            if run.released_topics.insert(topic.clone()) {
                goals.remove(topic);
                report(MirrorEvent::Released { topic: topic.clone() });
            }
        }

        self.progress.lock().lag = Some(status.lag());
        if !run.is_compared {
            run.is_compared = true;
            report(MirrorEvent::Began(status));
        }

        goals.update(&pairs, failures)?;
        Ok(pairs)
    }

    /// Claims the copy and skips the trimmed records. Returns the partitions that lag.
    async fn prepare_copy(
        &self,
        run: &mut RunState,
        pair: &mut TopicPair,
        report: EventCallback<'_>,
    ) -> Result<Vec<PartitionStatus>, MirrorError> {
        if pair.is_new_copy() {
            run.new_copies.insert(pair.source.name.clone());
        }
        self.claim(pair).await?;
        let copy_id = pair.existing_copy().id;
        run.claimed.insert(pair.source.name.clone(), copy_id);
        // The copy of a Kafka topic will replace it, so it follows its settings and trims.
        let follows_source = self.source.kind() == SourceKind::Kafka;
        if follows_source {
            self.follow_settings(pair, run.applied_settings.entry(copy_id).or_default()).await?;
        }

        let name = &pair.source.name;
        let mut lagging = Vec::new();
        for mut status in pair.partitions() {
            if follows_source {
                self.follow_trim(pair, &mut status).await?;
            }
            let goal = match &run.goals {
                Some(goals) if self.options.ends_at_end => goals.end(pair.source.id, status.partition),
                _ => status.source.end,
            };
            // The copy has all records before the oldest open transaction, but the goal is later.
            let is_held_back = (status.source.end..goal).contains(&status.destination.end);
            if is_held_back {
                run.held_back = Some(status);
            } else if status.destination.end < goal {
                self.skip_trimmed(pair, &mut status, run.new_copies.contains(name), report).await?;
                lagging.push(status);
            }
        }
        run.new_copies.remove(name);

        // An empty copy never gets the values that the source has already compacted away. It stores how far that is,
        // so that the expiry of their tombstones does not count as a missed deletion later.
        for status in lagging.iter().filter(|status| status.destination.is_empty()) {
            self.store_clean_end(pair, status).await?;
        }
        Ok(lagging)
    }
}
