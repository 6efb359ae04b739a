//! [`Consumer`]: a member of a consumer group. It joins with the Kafka protocol, so it can share a group with Kafka
//! clients. It reads and commits over gRPC.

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
    /// The background task (`member.rs`), or the error with which it has ended.
    task: Result<Task<Error>, Error>,
    changes: mpsc::UnboundedReceiver<AssignmentChange>,
    /// The task's last transient error.
    transient_errors: mpsc::Receiver<Error>,
    tail: TopicTail,
    /// The assigned partitions, each with the offset that [`Consumer::is_at_end`] waits for: its end when it was
    /// assigned, or when the consumer last skipped a gap in it.
    ends: BTreeMap<u32, u64>,
    /// The errors for committed offsets that were past the end of their partitions.
    past_end_errors: Vec<TailError>,
    /// The member has its partitions, and knows of no rebalance that takes them.
    is_assigned: bool,
    /// The partition of the last poll, and the offset after its records.
    delivered: Option<(u32, u64)>,
}

impl Consumer {
    pub(crate) fn start(topic: TopicClient, topic_name: String, group: &str, options: ConsumerOptions) -> Consumer {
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
        let (change_sender, changes) = mpsc::unbounded_channel();
        let (error_sender, transient_errors) = mpsc::channel(1);
        let task = Task::spawn(member::run(session, change_sender, error_sender));

        Consumer {
            shared,
            session_timeout,
            task: Ok(task),
            changes,
            transient_errors,
            tail: TopicTail::selective(topic),
            ends: BTreeMap::new(),
            past_end_errors: Vec::new(),
            is_assigned: false,
            delivered: None,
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
        self.note_processed();
        if let Some(failed) = self.past_end_errors.pop() {
            self.seek_to_valid_offset(&failed);
            return Err(failed);
        }

        let failed = |error| TailError { partition: None, error };
        let mut session_end = self.shared.session_end.subscribe();
        loop {
            let task = self.task.as_mut().map_err(|error| failed(error.clone()))?;
            let has_session = session_end.borrow_and_update().is_some_and(|end| clock::now() < end);
            let item = select! {
                error = task => {
                    self.task = Err(error);
                    continue;
                }
                Some(change) = self.changes.recv() => {
                    self.apply(change);
                    return Ok(Vec::new());
                }
                Some(error) = self.transient_errors.recv() => return Err(failed(error)),
                item = self.tail.next_item(), if has_session => {
                    item.inspect_err(|failed| self.seek_to_valid_offset(failed))?
                }
                _ = session_end.changed(), if !has_session => continue,
            };
            let first = match item {
                TailItem::Record(first) => first,
                TailItem::Gap { partition, end } => {
                    self.extend_end(partition);
                    self.delivered = Some((partition, end));
                    return Ok(Vec::new());
                }
            };
            self.extend_end(first.partition);

            // The process may have been paused during the wait.
            if session_end.borrow().is_none_or(|end| clock::now() >= end) {
                self.tail.seek(first.partition, first.offset);
                continue;
            }

            let mut records = vec![first];
            self.tail.add_received(&mut records, records_max);
            let last = records.last().expect("there is a first one");
            self.extend_end(last.partition);
            self.delivered = Some((last.partition, last.offset + 1));
            return Ok(records);
        }
    }

    /// Says that `record` and the later records of the last poll were not processed. The group gets them again.
    pub fn put_back(&mut self, record: &Record) {
        if self.delivered.is_some_and(|(partition, next)| partition == record.partition && record.offset < next) {
            self.delivered = Some((record.partition, record.offset));
            self.tail.seek(record.partition, record.offset);
        }
    }

    /// The partitions of this member at the last poll.
    pub fn partitions(&self) -> Vec<u32> {
        self.ends.keys().copied().collect()
    }

    /// Whether the polls have returned all records that the member's partitions had when it got them. If compaction
    /// has removed some of these, the polls must also have returned the records that replaced them.
    pub fn is_at_end(&self) -> bool {
        self.is_assigned
            && self.past_end_errors.is_empty()
            && self.ends.iter().all(|(partition, end)| self.tail.offset(*partition) >= Some(*end))
    }

    /// Commits all polled records now. The consumer also does this by itself: see [`ConsumerOptions::commit_every`].
    ///
    /// # Errors
    /// [`ApiError::StaleMember`] if the group has continued without this member. Another
    /// member then gets the records since the last commit, and the next poll joins again.
    pub async fn commit(&mut self) -> Result<(), Error> {
        self.note_processed();
        if let Ok(task) = &mut self.task {
            let task_error = select! {
                committed = self.shared.commit() => return committed,
                error = task => error,
            };
            self.task = Err(task_error);
        }

        // Without its task, the member gets no next generation to wait for.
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
        if !member_id.is_empty() && !committed.as_ref().is_err_and(Error::is_transient) {
            let mut coordinator = CoordinatorClient::new(shared.topic.cluster.clone(), session_timeout);
            // If the request fails, the session ends by itself.
            let _ = clock::timeout(session_timeout, session::leave(&mut coordinator, &shared.group, member_id)).await;
        }
        committed
    }

    fn extend_end(&mut self, partition: u32) {
        let replacements_end = self.tail.replacements_end(partition);
        self.ends.entry(partition).and_modify(|end| *end = replacements_end.max(*end));
    }

    fn note_processed(&mut self) {
        let Some((partition, next)) = self.delivered.take() else { return };
        self.shared.progress.send_if_modified(|progress| {
            progress.partitions.entry(partition).and_modify(|position| position.processed = next);
            false
        });
    }

    fn apply(&mut self, change: AssignmentChange) {
        match change {
            AssignmentChange::Assigned(added) => {
                for AddedPartition { partition, start, offsets, stable_end } in added {
                    self.tail.seek(partition, start);
                    self.ends.insert(partition, stable_end);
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
            AssignmentChange::Revoke(partitions, done) => {
                for partition in partitions {
                    self.tail.forget(partition);
                    self.ends.remove(&partition);
                }
                self.is_assigned = false;
                let _ = done.send(());
            }
        }
    }

    /// After an "offset out of range" error, moves to the nearest offset that the partition has.
    fn seek_to_valid_offset(&mut self, failed: &TailError) {
        let Some(partition) = failed.partition else { return };
        let Some(kept) = failed.error.out_of_range() else { return };

        let nearest = self.tail.offset(partition).unwrap_or(0).min(kept.end).max(kept.start);
        self.tail.seek(partition, nearest);
        self.delivered = Some((partition, nearest));
    }
}

impl fmt::Debug for Consumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consumer").field("group", &self.shared.group).field("tail", &self.tail).finish_non_exhaustive()
    }
}
