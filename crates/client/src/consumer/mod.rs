//! [`Consumer`]: a member of a consumer group. It joins with the Kafka protocol, so it can share a group with Kafka
//! clients. It reads and commits over gRPC.
//!
//! A background task (`member.rs`) keeps the membership, and tells the consumer which partitions to read. The consumer
//! reads them, and records the processed offsets in the state that both share (`progress.rs`).

mod assign;
mod member;
mod options;
mod progress;
mod session;

pub use options::{ConsumerOptions, Strategy};

use crate::cluster::{CoordinatorClient, TailError, TailItem, TopicClient, TopicTail};
use crate::error::Error;
use member::{AddedPartition, AssignmentChange};
use progress::ConsumerState;
use seedlog_api::ApiError;
use seedlog_api::v1::Record;
use seedlog_runtime::{Task, clock, select, watch};
use session::GroupSession;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// Reads its share of a topic's partitions, starting at the group's committed offsets.
///
/// Delivery is at least once. A record is delivered twice only if a member exits without [`Consumer::close`], or
/// exceeds a timeout of its [`ConsumerOptions`]. Rebalances and leader changes cause no duplicates.
///
/// If the cluster is rolled back to an earlier copy of its data, the consumer fails with [`Error::is_other_history`].
/// A new consumer continues from the offsets that the group has in that copy.
///
/// ```
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let dir = tempfile::tempdir()?;
/// # let config = seedlog_agent::Config::new(dir.path().into(), ([127, 0, 0, 1], 0).into());
/// # let node = seedlog_agent::Agent::start(config, std::sync::Arc::new(seedlog_runtime::disk::RealDisk)).await?;
/// # let address = node.rpc_addr().to_string();
/// use seedlog_client::{Cluster, ConsumerOptions, Record};
///
/// let orders = Cluster::connect([&address])?.topic("orders");
/// for value in ["one", "two"] {
///     orders.produce(Record { value: value.into(), ..Record::default() }).await?;
///     let mut consumer = orders.consumer("workers", ConsumerOptions::default()).await?;
///     let mut records = Vec::new();
///     while !consumer.is_at_end() {
///         records.extend(consumer.poll(100).await?);
///     }
///     consumer.close().await?;
///     // The second consumer continues after the first record.
///     assert_eq!(records.iter().map(|record| &record.value).collect::<Vec<_>>(), [value]);
/// }
/// # node.shutdown().await;
/// # Ok(())
/// # }
/// ```
pub struct Consumer {
    shared: Arc<ConsumerState>,
    session_timeout: Duration,
    task: BackgroundTask,
    assignment_changes: mpsc::UnboundedReceiver<AssignmentChange>,
    /// The task's last transient error.
    transient_errors: mpsc::Receiver<Error>,
    tail: TopicTail,
    /// The assigned partitions, each with the offset that [`Consumer::is_at_end`] waits for: its end when it was
    /// assigned, or when the consumer last skipped a gap in it.
    end_offsets: BTreeMap<u32, u64>,
    /// The errors for committed offsets that were past the end of their partitions.
    past_end_errors: Vec<TailError>,
    /// The member has its partitions, and knows of no rebalance that takes them.
    is_assigned: bool,
    /// The next poll or commit marks the records before this position as processed.
    last_poll_end: Option<ReadPosition>,
}

enum BackgroundTask {
    /// The task ends only with a permanent error.
    Running(Task<Error>),
    Failed(Error),
}

#[derive(Clone, Copy)]
struct ReadPosition {
    partition: u32,
    next_offset: u64,
}

impl TopicClient {
    /// Joins `group`, whose members share the partitions of the topic: see [`Consumer`].
    ///
    /// # Errors
    /// If the topic does not exist, if the caller may not use topic or group, or if no node responds.
    pub async fn consumer(&self, group: &str, options: ConsumerOptions) -> Result<Consumer, Error> {
        let reader = self.for_reader();
        let committed = reader.committed(group).await?;
        Ok(Consumer::start(reader.topic_id(committed.id), committed.name, group, options))
    }
}

impl Consumer {
    fn start(topic: TopicClient, topic_name: String, group: &str, options: ConsumerOptions) -> Consumer {
        let session_timeout = options.session_timeout;
        let shared = Arc::new(ConsumerState {
            topic: topic.clone(),
            group: group.to_owned(),
            progress: watch::channel(Default::default()).0,
            session_end: watch::channel(None).0,
            commit_lock: Default::default(),
        });

        let coordinator = CoordinatorClient::new(topic.cluster.clone(), session_timeout);
        let session =
            GroupSession { shared: shared.clone(), topic: topic_name, options, coordinator, assignment_inputs: None };
        let (change_sender, assignment_changes) = mpsc::unbounded_channel();
        let (error_sender, transient_errors) = mpsc::channel(1);
        let task = Task::spawn(member::run(session, change_sender, error_sender));

        Consumer {
            shared,
            session_timeout,
            task: BackgroundTask::Running(task),
            assignment_changes,
            transient_errors,
            tail: TopicTail::selective(topic),
            end_offsets: BTreeMap::new(),
            past_end_errors: Vec::new(),
            is_assigned: false,
            last_poll_end: None,
        }
    }

    /// Waits for up to `records_max` records of one partition. Returns no records if the partitions of this member have
    /// changed, or if it has skipped offsets that compaction has removed. Dropping the future loses no record.
    ///
    /// **The records of the previous poll count as processed**, and the consumer will commit them.
    ///
    /// # Errors
    /// [`Error::out_of_range`] if the partition does not have the next offset, mostly because retention has deleted it.
    /// The next poll continues at the nearest offset. After an error that [`Error::is_transient`], the caller may poll
    /// again.
    pub async fn poll(&mut self, records_max: usize) -> Result<Vec<Record>, TailError> {
        self.mark_last_poll_processed();
        if let Some(error) = self.past_end_errors.pop() {
            self.seek_to_valid_offset(&error);
            return Err(error);
        }

        let mut session_end = self.shared.session_end.subscribe();
        loop {
            let task = match &mut self.task {
                BackgroundTask::Running(task) => task,
                BackgroundTask::Failed(error) => return Err(TailError { partition: None, error: error.clone() }),
            };
            // Without a session, another member may own the partitions, so the consumer must not deliver records.
            let has_session = is_session_alive(*session_end.borrow_and_update());
            let item = select! {
                error = task => {
                    self.task = BackgroundTask::Failed(error);
                    continue;
                }
                Some(change) = self.assignment_changes.recv() => {
                    self.apply_assignment_change(change);
                    return Ok(Vec::new());
                }
                Some(error) = self.transient_errors.recv() => return Err(TailError { partition: None, error }),
                item = self.tail.next_item(), if has_session => {
                    item.inspect_err(|error| self.seek_to_valid_offset(error))?
                }
                _ = session_end.changed(), if !has_session => continue,
            };

            match item {
                TailItem::Gap { partition, end } => {
                    self.extend_end_offset(partition);
                    self.last_poll_end = Some(ReadPosition { partition, next_offset: end });
                    return Ok(Vec::new());
                }
                TailItem::Record(record) => {
                    self.extend_end_offset(record.partition);
                    // The session may have expired during the wait, for example if the process was paused.
                    if is_session_alive(*session_end.borrow()) {
                        return Ok(self.deliver_from(record, records_max));
                    }
                    self.tail.seek(record.partition, record.offset);
                }
            }
        }
    }

    /// Returns `first` and the records that were received with it, up to `records_max` in total.
    fn deliver_from(&mut self, first: Record, records_max: usize) -> Vec<Record> {
        let mut records = vec![first];
        self.tail.add_received(&mut records, records_max);
        let last = records.last().expect("there is a first one");
        self.extend_end_offset(last.partition);
        self.last_poll_end = Some(ReadPosition { partition: last.partition, next_offset: last.offset + 1 });
        records
    }

    /// Says that `record` and the later records of the last poll were not processed. The group gets them again.
    pub fn put_back(&mut self, record: &Record) {
        if self.last_poll_end.is_some_and(|end| end.partition == record.partition && record.offset < end.next_offset) {
            self.continue_at(record.partition, record.offset);
        }
    }

    /// The partitions of this member at the last poll.
    pub fn partitions(&self) -> Vec<u32> {
        self.end_offsets.keys().copied().collect()
    }

    /// Whether the polls have returned all records that the member's partitions had when it got them. If compaction
    /// has removed some of these, the polls must also have returned the records that replaced them.
    pub fn is_at_end(&self) -> bool {
        self.is_assigned
            && self.past_end_errors.is_empty()
            && self.end_offsets.iter().all(|(partition, end)| self.tail.offset(*partition) >= Some(*end))
    }

    /// Commits all polled records now. The consumer also does this by itself: see [`ConsumerOptions::commit_every`].
    ///
    /// # Errors
    /// [`ApiError::StaleMember`] if the group has continued without this member. Another
    /// member then gets the records since the last commit, and the next poll joins again.
    pub async fn commit(&mut self) -> Result<(), Error> {
        self.mark_last_poll_processed();
        if let BackgroundTask::Running(task) = &mut self.task {
            let task_error = select! {
                committed = self.shared.commit() => return committed,
                error = task => error,
            };
            self.task = BackgroundTask::Failed(task_error);
        }

        // A commit that a rebalance has refused waits for the next generation, but only the task can join one.
        self.shared.commit_once().await.result
    }

    /// Commits all polled records and leaves the group, which gives the partitions to other members at once. After a
    /// drop without this call, the group waits for the session timeout.
    ///
    /// # Errors
    /// As [`Consumer::commit`].
    pub async fn close(mut self) -> Result<(), Error> {
        let committed = self.commit().await;
        let Consumer { shared, task, session_timeout, .. } = self;
        drop(task);

        let member_id = shared.progress.borrow().member_id.clone();
        let has_joined = !member_id.is_empty();
        let is_cluster_unavailable = committed.as_ref().is_err_and(Error::is_transient);
        if has_joined && !is_cluster_unavailable {
            let mut coordinator = CoordinatorClient::new(shared.topic.cluster.clone(), session_timeout);
            // If the request fails, the session ends by itself.
            let _ = clock::timeout(session_timeout, session::leave(&mut coordinator, &shared.group, member_id)).await;
        }
        committed
    }

    /// If the tail has skipped compacted records, [`Consumer::is_at_end`] must also wait for their replacements.
    fn extend_end_offset(&mut self, partition: u32) {
        let replacements_end = self.tail.replacements_end(partition);
        self.end_offsets.entry(partition).and_modify(|end| *end = replacements_end.max(*end));
    }

    fn mark_last_poll_processed(&mut self) {
        let Some(ReadPosition { partition, next_offset }) = self.last_poll_end.take() else { return };
        // No task waits for this change, so none is woken.
        self.shared.progress.send_if_modified(|progress| {
            progress.partitions.entry(partition).and_modify(|position| position.processed = next_offset);
            false
        });
    }

    fn apply_assignment_change(&mut self, change: AssignmentChange) {
        match change {
            AssignmentChange::Assigned(added) => {
                for AddedPartition { partition, start, offsets, stable_end } in added {
                    self.tail.seek(partition, start);
                    self.end_offsets.insert(partition, stable_end);
                    if start > offsets.end {
                        let error = Error::Server(ApiError::OffsetOutOfRange {
                            asked: start,
                            first: offsets.start,
                            next: offsets.end,
                            bookmark: None,
                        });
                        self.past_end_errors.push(TailError { partition: Some(partition), error });
                    }
                }
                self.is_assigned = true;
            }
            AssignmentChange::Revoke { partitions, done } => {
                for partition in partitions {
                    self.tail.forget(partition);
                    self.end_offsets.remove(&partition);
                }
                self.is_assigned = false;
                let _ = done.send(());
            }
        }
    }

    /// After an "offset out of range" error, moves to the nearest offset that the partition has.
    fn seek_to_valid_offset(&mut self, failure: &TailError) {
        let Some(partition) = failure.partition else { return };
        let Some(valid) = failure.error.out_of_range() else { return };
        let nearest = self.tail.offset(partition).unwrap_or(0).min(valid.end).max(valid.start);
        self.continue_at(partition, nearest);
    }

    /// Makes `next_offset` the next offset to read, and the next one to commit.
    fn continue_at(&mut self, partition: u32, next_offset: u64) {
        self.tail.seek(partition, next_offset);
        self.last_poll_end = Some(ReadPosition { partition, next_offset });
    }
}

fn is_session_alive(session_end: Option<clock::Instant>) -> bool {
    session_end.is_some_and(|end| clock::now() < end)
}

impl fmt::Debug for Consumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consumer").field("group", &self.shared.group).field("tail", &self.tail).finish_non_exhaustive()
    }
}
