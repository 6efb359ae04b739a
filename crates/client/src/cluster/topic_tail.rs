//! Reads all partitions of a topic, with a bounded number of calls.
//!
//! One stream per partition would exceed the node's stream limit, and unread streams would fill the flow-control window
//! of the connection. So each read is a single call in a task of its own.
//!
//! With up to [`READS_MAX`] partitions, each has a read that long-polls for new records. With more, the tail describes
//! the topic frequently, and reads only the partitions that have grown.

use super::position::TailPosition;
use super::{PartitionClient, TopicClient};
use crate::error::Error;
use crate::fetch::{Fetch, Start};
use crate::tail::{FetchedBatches, RecordBuffer};
use seedlog_api::v1::{Partition, Record, Topic};
use seedlog_runtime::Task;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::clock;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

/// The maximum number of concurrent reads.
const READS_MAX: Threshold = Threshold::new(16, "low_concurrency", 2);
const READ_BYTES: u32 = 512 << 10;
/// How often the tail asks for added partitions.
const NEW_PARTITIONS_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// With more than `READS_MAX` partitions: how often the tail asks which of them have new records.
const NEW_RECORDS_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Why a [`TopicTail`] has no next record.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}{error}", partition.map_or(String::new(), |number| format!("partition {number}: ")))]
pub struct TailError {
    /// The partition whose read failed. `None` if the error concerns no particular partition.
    pub partition: Option<u32>,
    pub error: Error,
}

/// The records of all partitions of a topic, including future records and future partitions. Each record comes once,
/// and those of one partition come in order. The tail keeps at most 17 responses, each of about 512 KiB or one batch.
pub struct TopicTail {
    topic: TopicClient,
    /// The initial position in a newly discovered partition.
    start: TailPosition,
    cursors: BTreeMap<u32, PartitionCursor>,
    /// The partitions that wait for their next read, oldest first.
    read_queue: VecDeque<u32>,
    /// The reads in progress, oldest first.
    reads: VecDeque<RunningRead>,
    describe_task: Option<Task<Result<Topic, Error>>>,
    is_described: bool,
    /// Whether the tail reads only the partitions that [`TopicTail::seek`] has added, as for a group member.
    is_selective: bool,
    /// The response from which the next records come, and its partition.
    received: RecordBuffer,
    received_partition: u32,
}

/// What the tail has found at its position.
pub(crate) enum TailItem {
    Record(Record),
    /// Compaction has removed the partition's next records, up to the offset `end`.
    Gap {
        partition: u32,
        end: u64,
    },
}

struct RunningRead {
    partition: u32,
    task: Task<ReadResult>,
}

type ReadResult = Result<FetchedBatches, Error>;

/// The state of one partition.
struct PartitionCursor {
    position: TailPosition,
    /// The caller has named the offset, and only a read can tell whether the partition has it.
    is_offset_unchecked: bool,
    /// The first offset of the partition when the tail learnt of it.
    first_offset: u64,
    /// The end of the partition in the last description.
    stable_end: u64,
    /// The partition is in `read_queue` or in `reads`.
    is_scheduled: bool,
}

impl PartitionCursor {
    fn at(offset: u64) -> PartitionCursor {
        let position = TailPosition::new(Start::Offset(offset));
        PartitionCursor { position, is_offset_unchecked: true, first_offset: 0, stable_end: 0, is_scheduled: false }
    }

    fn from_description(mut position: TailPosition, partition: &Partition) -> PartitionCursor {
        position.note_description(partition);
        let stable_end = partition.stable_end();
        let is_offset_unchecked = position.offset().is_some_and(|offset| offset > stable_end);
        PartitionCursor {
            position,
            is_offset_unchecked,
            first_offset: partition.first_offset,
            stable_end,
            is_scheduled: false,
        }
    }

    /// Whether a read would return records or an error without waiting.
    fn needs_read(&self) -> bool {
        self.is_offset_unchecked || self.position.read_from().offset().is_none_or(|offset| offset < self.stable_end)
    }
}

impl TopicTail {
    pub(super) fn new(topic: TopicClient, start: Start) -> TopicTail {
        TopicTail {
            topic,
            start: TailPosition::new(start),
            cursors: BTreeMap::new(),
            read_queue: VecDeque::new(),
            reads: VecDeque::new(),
            describe_task: None,
            is_described: false,
            is_selective: false,
            received: RecordBuffer::default(),
            received_partition: 0,
        }
    }

    /// A tail without partitions. [`TopicTail::seek`] adds one. `topic` must have its id.
    pub(crate) fn selective(topic: TopicClient) -> TopicTail {
        TopicTail { is_described: true, is_selective: true, ..TopicTail::new(topic, Start::Earliest) }
    }

    /// Waits for the next record of any partition. Dropping the future loses no record.
    ///
    /// # Errors
    /// Those of [`ClusterTail::next`](super::ClusterTail::next). The caller may call `next` again, also after
    /// [`TopicTail::seek`].
    pub async fn next(&mut self) -> Result<Record, TailError> {
        loop {
            if let TailItem::Record(record) = self.next_item().await? {
                return Ok(record);
            }
        }
    }

    /// Like [`TopicTail::next`], but also returns after a gap that no received record follows.
    pub(crate) async fn next_item(&mut self) -> Result<TailItem, TailError> {
        loop {
            while let Some(record) = self.received.pop() {
                let record = record.map_err(|error| TailError { partition: Some(self.received_partition), error })?;
                if self.cursor(self.received_partition).position.advance(&record) {
                    return Ok(TailItem::Record(record));
                }
            }
            if let Some(cursor) = self.cursors.get_mut(&self.received_partition)
                && let Some(end) = cursor.position.skip_gap()
            {
                return Ok(TailItem::Gap { partition: self.received_partition, end });
            }

            poll_fn(|context| self.poll_response(context)).await?;
            self.begin_reads();
        }
    }

    /// Adds the records of the same response that follow the last one, until `records` has `count_max`.
    pub(crate) fn add_received(&mut self, records: &mut Vec<Record>, count_max: usize) {
        records.reserve(self.received.count().min(count_max).min(seedlog_api::ELEMENTS_MAX));
        let received = std::iter::from_fn(|| self.received.pop()?.ok());
        let known_count = records.len();
        records.extend(received.take(count_max.saturating_sub(known_count)));

        let position = &mut self.cursor(self.received_partition).position;
        for record in &records[known_count..] {
            position.advance(record);
        }
    }

    /// Makes the record at `offset` the next one of its partition.
    pub fn seek(&mut self, partition: u32, offset: u64) {
        self.remove_cursor(partition);
        self.cursors.insert(partition, PartitionCursor::at(offset));
        self.schedule_read(partition);
    }

    /// A selective tail no longer reads the partition.
    pub(crate) fn forget(&mut self, partition: u32) {
        self.remove_cursor(partition);
        // The tail has just changed to long polls, so idle partitions need reads, too.
        if self.cursors.len() == READS_MAX.get() {
            self.schedule_all_reads();
        }
    }

    fn remove_cursor(&mut self, partition: u32) {
        let cursor = self.cursors.remove(&partition);
        if cursor.is_some() {
            self.read_queue.retain(|queued| *queued != partition);
            self.reads.retain(|read| read.partition != partition);
        }
        if self.received_partition == partition {
            self.received = RecordBuffer::default();
        }
    }

    /// The offset at which the tail continues in the partition, if it is known.
    pub fn offset(&self, partition: u32) -> Option<u64> {
        self.cursors.get(&partition)?.position.offset()
    }

    /// See [`ClusterTail::replacements_end`](super::ClusterTail::replacements_end).
    pub(crate) fn replacements_end(&self, partition: u32) -> u64 {
        self.cursors.get(&partition).map_or(0, |cursor| cursor.position.replacements_end())
    }

    /// The id of the topic, once it is known. The tail never reads another topic with the same name.
    pub fn topic_id(&self) -> Option<u32> {
        self.topic.target.topic_id
    }

    fn cursor(&mut self, partition: u32) -> &mut PartitionCursor {
        self.cursors.get_mut(&partition).expect("a removed partition has no read and no records")
    }

    fn uses_long_polls(&self) -> bool {
        self.cursors.len() <= READS_MAX.get()
    }

    fn schedule_all_reads(&mut self) {
        let partitions: Vec<u32> = self.cursors.keys().copied().collect();
        for partition in partitions {
            self.schedule_read(partition);
        }
    }

    /// Queues a read of the partition, if it needs one.
    fn schedule_read(&mut self, partition: u32) {
        let uses_long_polls = self.uses_long_polls();
        let cursor = self.cursor(partition);
        if !cursor.is_scheduled && (uses_long_polls || cursor.needs_read()) {
            cursor.is_scheduled = true;
            self.read_queue.push_back(partition);
        }
    }

    fn begin_reads(&mut self) {
        let options = &self.topic.cluster.options;
        let wait = match options.call_timeout {
            _ if !self.uses_long_polls() => Duration::ZERO,
            Duration::ZERO => options.idle_timeout,
            // Each retry waits again, so leave time for several within the call timeout.
            call_timeout => options.idle_timeout.min(call_timeout / 4),
        };
        while self.is_described
            && self.reads.len() < READS_MAX.get()
            && let Some(partition) = self.read_queue.pop_front()
        {
            let client = self.topic.partition(partition);
            let start = self.cursors[&partition].position.read_from();
            let fetch = Fetch { start, records_max: options.tail_records_max, bytes_max: READ_BYTES, wait };
            let first = self.cursors[&partition].first_offset;
            let task = Task::spawn(async move {
                let read = client.fetch_batches(fetch, 0).await;
                if let Some(end) = end_of_trimmed(&client, start, first, &read).await {
                    tracing::warn!(partition, "offsets {first}..{end} were deleted before this read");
                }
                read
            });
            self.reads.push_back(RunningRead { partition, task });
        }
    }

    /// Handles the next description or the next response to a read.
    fn poll_response(&mut self, context: &mut Context<'_>) -> Poll<Result<(), TailError>> {
        self.begin_reads();
        // A description reveals new partitions and, without long polls, new records.
        let needs_descriptions = !self.is_selective || !self.uses_long_polls();
        if needs_descriptions && let Poll::Ready(described) = self.poll_description(context) {
            self.describe_task = None;
            let topic = described.map_err(|error| TailError { partition: None, error })?;
            self.apply_description(&topic);
            return Poll::Ready(Ok(()));
        }
        for (index, RunningRead { partition, task }) in self.reads.iter_mut().enumerate() {
            let partition = *partition;
            let Poll::Ready(read) = Pin::new(task).poll(context) else { continue };
            self.reads.remove(index);
            let handled = self.handle_read(partition, read);
            self.schedule_read(partition);
            return Poll::Ready(handled.map_err(|error| TailError { partition: Some(partition), error }));
        }
        Poll::Pending
    }

    fn poll_description(&mut self, context: &mut Context<'_>) -> Poll<Result<Topic, Error>> {
        let pause = if self.uses_long_polls() { NEW_PARTITIONS_POLL_INTERVAL } else { NEW_RECORDS_POLL_INTERVAL };
        let describe_task = self.describe_task.get_or_insert_with(|| {
            let topic = self.topic.clone();
            let is_first = !self.is_described;
            Task::spawn(async move {
                if !is_first {
                    clock::sleep(pause).await;
                }
                topic.info().await
            })
        });
        Pin::new(describe_task).poll(context)
    }

    fn apply_description(&mut self, topic: &Topic) {
        self.topic.target.topic_id = Some(topic.id);
        for (number, partition) in (0..).zip(&topic.partitions) {
            if self.is_selective && !self.cursors.contains_key(&number) {
                continue;
            }
            let cursor =
                self.cursors.entry(number).or_insert_with(|| PartitionCursor::from_description(self.start, partition));
            cursor.stable_end = partition.stable_end();
        }
        self.schedule_all_reads();
        // All records of a partition that is added later are new.
        self.start.move_to(0);
        self.is_described = true;
    }

    fn handle_read(&mut self, partition: u32, read: ReadResult) -> Result<(), Error> {
        let cursor = self.cursor(partition);
        cursor.is_scheduled = false;
        match read {
            Ok(fetched) => {
                cursor.position.note_fetched(&fetched);
                cursor.is_offset_unchecked = false;
                self.received = RecordBuffer::new(fetched.batches);
                self.received_partition = partition;
            }
            Err(error) => {
                let was_at_end = cursor.position.resolve_if_at_end(&error);
                if !was_at_end {
                    return Err(error);
                }
                cursor.is_offset_unchecked = false;
            }
        }
        Ok(())
    }
}

/// Detects a trim between the description of a partition, which began at `first` then, and the first read from
/// [`Start::Earliest`] or [`Start::Time`]. Returns the end of the offsets that the tail may have missed.
async fn end_of_trimmed(partition: &PartitionClient, start: Start, first: u64, read: &ReadResult) -> Option<u64> {
    let read_start = match read {
        Ok(fetched) => fetched.batches.first().map_or(fetched.next_offset, |it| it.first_offset + u64::from(it.skip)),
        Err(error) => error.out_of_range()?.start,
    };
    if read_start <= first || matches!(start, Start::Offset(_) | Start::Latest) {
        return None;
    }

    // Compaction also makes a read begin later, but it does not move the first offset.
    let first_now = partition.offsets().await.ok()?.start;
    // A record before a start time shows that the trim has deleted only older records.
    let may_have_missed = if start == Start::Earliest { first < first_now } else { read_start <= first_now };
    may_have_missed.then_some(read_start.min(first_now))
}

impl fmt::Debug for TopicTail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TopicTail").field("target", &self.topic.target).finish_non_exhaustive()
    }
}
