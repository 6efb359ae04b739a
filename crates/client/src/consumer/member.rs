//! The task of a consumer: it joins the group, sends heartbeats, and commits.
//!
//! The task gives up a partition in three steps: the consumer stops delivering it at its next poll, the task commits
//! the processed records, and it rejoins. So the next owner starts exactly where this member stopped.

use super::options::Strategy;
use super::progress::{ConsumerState, PartitionProgress, is_stale_member};
use super::session::{GroupSession, SessionInterruption};
use crate::error::Error;
use crate::fetch::{Fetch, Start};
use seedlog_api::ApiError;
use seedlog_api::v1::GroupPartition;
use seedlog_runtime::{clock, select};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// A member learns of a rebalance by a heartbeat, so heartbeats are more frequent than the session needs.
const HEARTBEAT_PAUSE_MAX: Duration = Duration::from_millis(500);
/// How often the group leader asks for the partitions of the topics.
const CHECK_PARTITIONS_EVERY: Duration = Duration::from_secs(2);
/// How long the topic may be assigned to no member before the consumer fails. The group leader needs time to discover a
/// new topic and to start a rebalance.
const UNASSIGNED_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after all attempts of a call have failed.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A message from the task to the consumer.
pub enum AssignmentChange {
    /// A generation has begun, and has added these partitions.
    Assigned(Vec<AddedPartition>),
    /// The consumer sends `done` when it has recorded its processed offsets, and no longer reads the partitions.
    Revoke { partitions: Vec<u32>, done: oneshot::Sender<()> },
}

pub struct AddedPartition {
    pub partition: u32,
    /// The first offset to read.
    pub start: u64,
    /// The offsets that the partition has.
    pub offsets: Range<u64>,
    /// Where its committed records end.
    pub stable_end: u64,
}

struct MemberTask {
    session: GroupSession,
    changes: mpsc::UnboundedSender<AssignmentChange>,
    transient_errors: mpsc::Sender<Error>,
}

/// Maintains the group membership and commits periodically. Returns only after a permanent error.
pub async fn run(
    session: GroupSession,
    changes: mpsc::UnboundedSender<AssignmentChange>,
    transient_errors: mpsc::Sender<Error>,
) -> Error {
    let shared = session.shared.clone();
    let commit_interval = session.options.commit_every;
    let mut member = MemberTask { session, changes, transient_errors: transient_errors.clone() };

    let commits = async {
        loop {
            clock::sleep(commit_interval).await;
            let result = shared.commit_once().await.result;
            // The heartbeats find out whether a stale member was removed, or only has to rejoin.
            if !is_stale_member(&result)
                && let Err(error) = result
            {
                report_if_transient(error, &transient_errors)?;
            }
        }
    };

    let Err(error): Result<!, Error> = select! {
        ended = member.run() => ended,
        ended = commits => ended,
    };
    error
}

/// Reports a transient error to the consumer, unless the previous one is still unread. Returns any other error.
fn report_if_transient(error: Error, transient_errors: &mpsc::Sender<Error>) -> Result<(), Error> {
    if !error.is_transient() {
        return Err(error);
    }
    let _ = transient_errors.try_send(error);
    Ok(())
}

impl MemberTask {
    async fn run(&mut self) -> Result<!, Error> {
        let is_cooperative = self.session.options.strategies == [Strategy::CooperativeSticky];
        let shared = self.session.shared.clone();
        loop {
            let Err(mut interruption) = self.run_generation().await;
            let owned: Vec<u32> = shared.progress.borrow().partitions.keys().copied().collect();
            // In an eager rebalance, a member gives up all its partitions before it rejoins.
            let must_revoke = matches!(interruption, SessionInterruption::Rebalance)
                && !is_cooperative
                && !shared.progress.borrow().is_joining;
            if must_revoke && let Err(failed) = self.release_partitions(owned.clone()).await {
                interruption = failed;
            }

            match interruption {
                SessionInterruption::Rebalance => {}
                SessionInterruption::Removed => self.reset_after_removal(owned).await,
                SessionInterruption::Failed(error) => self.pause_after(error).await?,
            }
        }
    }

    /// Drops the partitions without a commit, and prepares to join as a new member.
    async fn reset_after_removal(&mut self, owned: Vec<u32>) {
        let shared = &self.session.shared;
        shared.session_end.send(None);
        shared.progress.send_modify(|progress| progress.is_joining = false);

        if !owned.is_empty() {
            let group = &shared.group;
            tracing::warn!(
                group,
                "this member was removed from the group, which continues from its last commit; rejoining"
            );
            // Wait for the next poll, so that a consumer that has stopped polling does not rejoin.
            revoke(&self.changes, owned).await;
        }

        shared.progress.send_modify(|progress| {
            for (partition, position) in std::mem::take(&mut progress.partitions) {
                progress.reached.insert(partition, position.processed);
            }
            progress.member_id.clear();
        });
    }

    async fn pause_after(&mut self, error: Error) -> Result<(), Error> {
        report_if_transient(error, &self.transient_errors)?;
        clock::sleep(RETRY_PAUSE).await;
        Ok(())
    }

    /// Joins, and stays in that generation as long as possible.
    async fn run_generation(&mut self) -> Result<!, SessionInterruption> {
        let shared = self.session.shared.clone();
        shared.progress.send_modify(|progress| progress.is_joining = true);
        let (generation, assigned) = self.session.join().await?;
        shared.progress.send_modify(|progress| {
            progress.generation = generation;
            progress.is_joining = false;
        });

        let owned: BTreeSet<u32> = shared.progress.borrow().partitions.keys().copied().collect();
        let added: Vec<u32> = assigned.difference(&owned).copied().collect();
        let moved: Vec<u32> = owned.difference(&assigned).copied().collect();
        let start = self.session.options.start;
        let taken = self.retry_with_heartbeats(|| take_partitions(&shared, &added, start)).await?;
        if assigned.is_empty() && moved.is_empty() {
            self.wait_for_another_reader().await?;
        }
        let _ = self.changes.send(AssignmentChange::Assigned(taken));

        // In a cooperative rebalance, the new owners get these partitions in the next generation.
        if !moved.is_empty() {
            self.release_partitions(moved).await?;
            return Err(SessionInterruption::Rebalance);
        }
        self.stay_in_generation().await
    }

    /// Sends heartbeats, and watches for new partitions, until the generation ends.
    async fn stay_in_generation(&mut self) -> Result<!, SessionInterruption> {
        let mut checked_at = clock::now();
        loop {
            let mut result = self.heartbeat_after_pause().await;
            if result.is_ok() && clock::now() >= checked_at + CHECK_PARTITIONS_EVERY {
                result = self.session.check_partitions().await;
                checked_at = clock::now();
            }
            match result {
                Err(SessionInterruption::Failed(error)) => report_if_transient(error, &self.transient_errors)?,
                result => result?,
            }
        }
    }

    /// Called when this member got no partitions: waits until another member is assigned the topic, and fails if none
    /// is. That happens if the group leader may not see the topic, and the consumer would otherwise stay idle forever.
    async fn wait_for_another_reader(&mut self) -> Result<(), SessionInterruption> {
        let shared = self.session.shared.clone();
        let options = &self.session.options;
        // In a cooperative rebalance, a partition is unassigned until its previous owner has rejoined.
        let is_cooperative = options.strategies.contains(&Strategy::CooperativeSticky);
        let timeout =
            if is_cooperative { UNASSIGNED_TIMEOUT.max(options.rebalance_timeout) } else { UNASSIGNED_TIMEOUT };

        // The time in which the cluster does not respond does not count.
        let mut waited = Duration::ZERO;
        loop {
            let group = self.retry_with_heartbeats(|| shared.topic.cluster.describe_group(&shared.group)).await?;
            let own = group.topics.iter().filter(|topic| topic.name == self.session.topic);
            if own.flat_map(|topic| &topic.partitions).any(|partition| !partition.member_id.is_empty()) {
                return Ok(());
            }

            self.heartbeat_after_pause().await?;
            waited += self.heartbeat_pause();
            if waited > timeout {
                let what = format!(
                    "its leader assigns the topic {:?} to no member; let all members read this topic, or use another \
                     group",
                    self.session.topic
                );
                return Err(Error::Server(ApiError::GroupRefused { name: group.name, what }).into());
            }
        }
    }

    fn heartbeat_pause(&self) -> Duration {
        HEARTBEAT_PAUSE_MAX.min(self.session.options.session_timeout / 6)
    }

    async fn heartbeat_after_pause(&mut self) -> Result<(), SessionInterruption> {
        clock::sleep(self.heartbeat_pause()).await;
        self.session.heartbeat().await
    }

    async fn release_partitions(&mut self, partitions: Vec<u32>) -> Result<(), SessionInterruption> {
        let shared = self.session.shared.clone();
        let changes = self.changes.clone();
        let revoke_and_commit = || async {
            revoke(&changes, partitions.clone()).await;
            shared.commit_once().await.result
        };
        self.retry_with_heartbeats(revoke_and_commit).await?;
        shared.progress.send_modify(|progress| progress.partitions.retain(|number, _| !partitions.contains(number)));
        Ok(())
    }

    /// Retries `work` until it succeeds, and keeps the session meanwhile.
    async fn retry_with_heartbeats<T, F>(&mut self, work: impl Fn() -> F) -> Result<T, SessionInterruption>
    where
        F: Future<Output = Result<T, Error>>,
    {
        loop {
            let heartbeats = async {
                loop {
                    match self.heartbeat_after_pause().await {
                        Err(SessionInterruption::Removed) => break SessionInterruption::Removed,
                        Err(SessionInterruption::Failed(error)) if error.is_login_refused() => {
                            break SessionInterruption::Failed(error);
                        }
                        _ => {}
                    }
                }
            };
            let result = select! {
                result = work() => result,
                interruption = heartbeats => return Err(interruption),
            };
            match result {
                Ok(done) => return Ok(done),
                Err(Error::Server(ApiError::StaleMember { .. } | ApiError::UnknownGroup { .. })) => {
                    return Err(SessionInterruption::Removed);
                }
                Err(error) => self.pause_after(error).await?,
            }
        }
    }
}

/// Returns when the consumer no longer delivers these partitions.
async fn revoke(changes: &mpsc::UnboundedSender<AssignmentChange>, partitions: Vec<u32>) {
    let (done, revoked) = oneshot::channel();
    // These calls fail only if the consumer was dropped, which also ends this task.
    let _ = changes.send(AssignmentChange::Revoke { partitions, done });
    let _ = revoked.await;
}

/// Determines the start offsets of the newly assigned partitions, and commits them before any record is delivered, so
/// that a later owner cannot start further on.
///
/// `start` applies only if the group has no committed offset in the topic, and then to all partitions at once. A
/// partition that lacks an offset later must have been added since, and is read from its beginning.
async fn take_partitions(shared: &ConsumerState, added: &[u32], start: Start) -> Result<Vec<AddedPartition>, Error> {
    // A join has neither bookmarks nor the topic id. This call detects a rollback and a deleted topic, also for a
    // member that reads nothing.
    let partitions = shared.topic.committed(&shared.group).await?.partitions;
    if added.is_empty() && !shared.progress.borrow().partitions.is_empty() {
        return Ok(Vec::new());
    }

    let is_new_group = partitions.iter().all(|described| described.offset.is_none());
    let start = if is_new_group { start } else { Start::Earliest };
    let mut reached = shared.progress.borrow().reached.clone();
    // The group looks new, but this member has seen its offsets. Applying `start` again could skip records.
    let has_lost_offsets = start != Start::Earliest && !reached.is_empty();

    let mut taken = Vec::new();
    let mut taken_progress = Vec::new();
    let mut starts_for_other_members = Vec::new();
    for described in partitions {
        let GroupPartition { partition, offset: committed, first_offset, next_offset, .. } = described;
        let stable_end = described.stable_end();
        let start_offset = match committed {
            _ if has_lost_offsets => reached.get(&partition).copied().unwrap_or(first_offset),
            Some(committed) => committed,
            None => resolve_start(shared, partition, start, first_offset..stable_end).await?,
        };
        let reached_before = reached.insert(partition, start_offset);

        if added.binary_search(&partition).is_err() {
            if start != Start::Earliest {
                starts_for_other_members.push((partition, start_offset));
            }
            continue;
        }

        // An existing group should read a partition that is new to it from offset 0.
        let expected_start = if is_new_group { reached_before } else { reached_before.or(Some(0)) };
        if let Some(expected_start) = expected_start
            && expected_start < start_offset
            && committed.is_none()
        {
            tracing::warn!(
                partition,
                "offsets {expected_start}..{start_offset} were deleted before the group read them"
            );
        }
        taken.push(AddedPartition { partition, start: start_offset, offsets: first_offset..next_offset, stable_end });
        taken_progress.push((partition, PartitionProgress { processed: start_offset, committed }));
    }

    shared.progress.send_modify(|progress| {
        progress.partitions.extend(taken_progress);
        progress.reached = reached;
    });

    // A member without partitions only remembers the start, in case the group loses its offsets.
    if !added.is_empty() {
        shared.commit_with(starts_for_other_members).await.result?;
    }
    Ok(taken)
}

/// The offset that `start` stands for in a partition with these `offsets`.
async fn resolve_start(
    shared: &ConsumerState,
    partition: u32,
    start: Start,
    offsets: Range<u64>,
) -> Result<u64, Error> {
    match start {
        Start::Offset(offset) => Ok(offset.min(offsets.end).max(offsets.start)),
        Start::Earliest => Ok(offsets.start),
        Start::Latest => Ok(offsets.end),
        Start::Time(_) if offsets.start == offsets.end => Ok(offsets.end),
        Start::Time(_) => {
            let fetch = Fetch { start, records_max: 1, bytes_max: 0, wait: Duration::ZERO };
            match shared.topic.partition(partition).fetch(fetch).await {
                Ok(records) => Ok(records.first().map_or(offsets.end, |record| record.offset)),
                Err(error) if error.out_of_range().is_some() => Ok(offsets.end),
                Err(error) => Err(error),
            }
        }
    }
}
