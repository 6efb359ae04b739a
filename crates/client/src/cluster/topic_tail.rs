//! Reads all partitions of a topic, with a bounded number of calls.
//!
//! A stream for each partition would exceed the node's limit of streams, and unread streams would fill the window of
//! their connection. So each read is a call, and a task receives its response.

use super::position::Position;
use super::{Cluster, Prefer};
use crate::client::{Fetch, Start};
use crate::error::Error;
use crate::tail::{Fetched, Received};
use seedlog_api::v1::{Partition, Record, Topic};
use seedlog_runtime::Task;
use seedlog_runtime::clock;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

/// The most reads at a time. With at most so many partitions, a read waits at the end of each one.
const READS_MAX: usize = 16;
const READ_BYTES: u32 = 512 << 10;
/// How often the tail asks for added partitions.
const ASK_FOR_PARTITIONS: Duration = Duration::from_secs(1);
/// With more than `READS_MAX` partitions: how often the tail asks which of them have new records.
const ASK_FOR_RECORDS: Duration = Duration::from_millis(100);

/// Why a [`TopicTail`] has no next record.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}{error}", partition.map_or(String::new(), |number| format!("partition {number}: ")))]
pub struct TailError {
    /// The partition whose read failed. `None` if the question for the partitions failed.
    pub partition: Option<u32>,
    pub error: Error,
}

/// The records of all partitions of a topic, including future records and future partitions. Each record comes once,
/// and those of one partition come in order. The tail keeps at most 17 responses, each of about 512 KiB or one batch.
pub struct TopicTail {
    cluster: Cluster,
    /// Where a partition starts that the tail learns of.
    start: Position,
    places: BTreeMap<u32, Place>,
    /// The partitions that wait for a read, and the reads under way, the oldest first.
    due: VecDeque<u32>,
    reads: VecDeque<(u32, Task<Read>)>,
    asking: Option<Task<Result<Topic, Error>>>,
    is_described: bool,
    /// The tail reads only the partitions that the caller seeks in.
    is_selective: bool,
    /// The response from which the next records come, and its partition.
    received: Received,
    current: u32,
}

/// How a tail has moved.
pub(crate) enum Step {
    Record(Record),
    /// Compaction has removed the partition's next records, up to the offset `end`.
    Gap {
        partition: u32,
        end: u64,
    },
}

type Read = Result<Fetched, Error>;

/// The state of one partition.
struct Place {
    position: Position,
    /// The caller has named the offset, and only a read can tell whether the partition has it.
    is_unchecked: bool,
    /// The first offset of the partition when the tail learnt of it.
    first: u64,
    /// The end of the partition in the last description.
    end: u64,
    /// The partition is in `due` or in `reads`.
    is_planned: bool,
}

impl Place {
    fn at(offset: u64) -> Place {
        let position = Position::new(Start::Offset(offset));
        Place { position, is_unchecked: true, first: 0, end: 0, is_planned: false }
    }

    fn described(mut position: Position, partition: &Partition) -> Place {
        position.note_description(partition);
        let end = partition.stable_end();
        let is_unchecked = position.offset().is_some_and(|offset| offset > end);
        Place { position, is_unchecked, first: partition.first_offset, end, is_planned: false }
    }

    /// Whether a read would return records or an error without waiting.
    fn needs_read(&self) -> bool {
        self.is_unchecked || self.position.read_from().offset().is_none_or(|offset| offset < self.end)
    }
}

impl TopicTail {
    pub(super) fn new(cluster: Cluster, start: Start) -> TopicTail {
        TopicTail {
            cluster,
            start: Position::new(start),
            places: BTreeMap::new(),
            due: VecDeque::new(),
            reads: VecDeque::new(),
            asking: None,
            is_described: false,
            is_selective: false,
            received: Received::default(),
            current: 0,
        }
    }

    /// A tail without partitions. [`TopicTail::seek`] adds one. `cluster` must have the id of its topic.
    pub(crate) fn selective(cluster: Cluster) -> TopicTail {
        TopicTail { is_described: true, is_selective: true, ..TopicTail::new(cluster, Start::Earliest) }
    }

    /// Waits for the next record of any partition. Dropping the future loses no record.
    ///
    /// # Errors
    /// Those of [`ClusterTail::next`](super::ClusterTail::next). The caller may call `next` again, also after
    /// [`TopicTail::seek`].
    pub async fn next(&mut self) -> Result<Record, TailError> {
        loop {
            if let Step::Record(record) = self.step().await? {
                return Ok(record);
            }
        }
    }

    /// Like [`TopicTail::next`], but also returns after a gap that no received record follows.
    pub(crate) async fn step(&mut self) -> Result<Step, TailError> {
        loop {
            while let Some(record) = self.received.pop() {
                let record = record.map_err(|error| TailError { partition: Some(self.current), error })?;
                if self.place(self.current).position.advance(&record) {
                    return Ok(Step::Record(record));
                }
            }
            if let Some(end) = self.places.get_mut(&self.current).and_then(|place| place.position.skip_gap()) {
                return Ok(Step::Gap { partition: self.current, end });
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

        let position = &mut self.place(self.current).position;
        for record in &records[known_count..] {
            position.advance(record);
        }
    }

    /// Makes the record at `offset` the next one of its partition.
    pub fn seek(&mut self, partition: u32, offset: u64) {
        self.drop_place(partition);
        self.places.insert(partition, Place::at(offset));
        self.plan(partition);
    }

    /// A selective tail no longer reads the partition.
    pub(crate) fn forget(&mut self, partition: u32) {
        self.drop_place(partition);
        if self.places.len() == READS_MAX {
            self.plan_all();
        }
    }

    fn drop_place(&mut self, partition: u32) {
        let place = self.places.remove(&partition);
        if place.is_some() {
            self.due.retain(|due| *due != partition);
            self.reads.retain(|(read, _)| *read != partition);
        }
        if self.current == partition {
            self.received = Received::default();
        }
    }

    /// The offset at which the tail continues in the partition, if it is known.
    pub fn offset(&self, partition: u32) -> Option<u64> {
        self.places.get(&partition)?.position.offset()
    }

    /// See [`ClusterTail::replacements_end`](super::ClusterTail::replacements_end).
    pub(crate) fn replacements_end(&self, partition: u32) -> u64 {
        self.places.get(&partition).map_or(0, |place| place.position.replacements_end())
    }

    /// The id of the topic, once it is known. The tail never reads another topic with the same name.
    pub fn topic_id(&self) -> Option<u32> {
        self.cluster.target.topic_id
    }

    fn place(&mut self, partition: u32) -> &mut Place {
        self.places.get_mut(&partition).expect("a removed place has no read and no records")
    }

    fn reads_wait(&self) -> bool {
        self.places.len() <= READS_MAX
    }

    fn plan_all(&mut self) {
        self.places.keys().copied().collect::<Vec<_>>().into_iter().for_each(|partition| self.plan(partition));
    }

    /// Queues a read of the partition, if it needs one.
    fn plan(&mut self, partition: u32) {
        let reads_wait = self.reads_wait();
        let place = self.place(partition);
        if !place.is_planned && (reads_wait || place.needs_read()) {
            place.is_planned = true;
            self.due.push_back(partition);
        }
    }

    fn begin_reads(&mut self) {
        let options = &self.cluster.options;
        let wait = match options.call_timeout {
            _ if !self.reads_wait() => Duration::ZERO,
            Duration::ZERO => options.idle_timeout,
            // Each try of the call waits again.
            call_timeout => options.idle_timeout.min(call_timeout / 4),
        };
        while self.is_described
            && self.reads.len() < READS_MAX
            && let Some(partition) = self.due.pop_front()
        {
            let cluster = self.cluster.partition(partition);
            let start = self.places[&partition].position.read_from();
            let fetch = Fetch { start, records_max: options.tail_records_max, bytes_max: READ_BYTES, wait };
            let first = self.places[&partition].first;
            let reading = Task::spawn(async move {
                let read = cluster
                    .ask(|client| async move { client.fetch_batches(fetch).await }, wait, Prefer::Follower)
                    .await;
                if let Some(end) = end_of_trimmed(&cluster, start, first, &read).await {
                    tracing::warn!(partition, "offsets {first}..{end} were deleted before this read");
                }
                read
            });
            self.reads.push_back((partition, reading));
        }
    }

    /// Handles the next description or the next response to a read.
    fn poll_response(&mut self, context: &mut Context<'_>) -> Poll<Result<(), TailError>> {
        self.begin_reads();
        if !(self.is_selective && self.reads_wait())
            && let Poll::Ready(topic) = self.poll_description(context)
        {
            self.asking = None;
            return Poll::Ready(
                topic.map(|topic| self.described(&topic)).map_err(|error| TailError { partition: None, error }),
            );
        }
        for (index, (partition, task)) in self.reads.iter_mut().enumerate() {
            let partition = *partition;
            let Poll::Ready(read) = Pin::new(task).poll(context) else { continue };
            self.reads.remove(index);
            let taken = self.take(partition, read);
            self.plan(partition);
            return Poll::Ready(taken.map_err(|error| TailError { partition: Some(partition), error }));
        }
        Poll::Pending
    }

    fn poll_description(&mut self, context: &mut Context<'_>) -> Poll<Result<Topic, Error>> {
        let pause = if self.reads_wait() { ASK_FOR_PARTITIONS } else { ASK_FOR_RECORDS };
        let asking = self.asking.get_or_insert_with(|| {
            let cluster = self.cluster.clone();
            let pauses = self.is_described;
            Task::spawn(async move {
                if pauses {
                    clock::sleep(pause).await;
                }
                cluster.info().await
            })
        });
        Pin::new(asking).poll(context)
    }

    fn described(&mut self, topic: &Topic) {
        self.cluster.target.topic_id = Some(topic.id);
        for (number, partition) in (0..).zip(&topic.partitions) {
            if self.is_selective && !self.places.contains_key(&number) {
                continue;
            }
            let place = self.places.entry(number).or_insert_with(|| Place::described(self.start, partition));
            place.end = partition.stable_end();
        }
        self.plan_all();
        // All records of a partition that is added later are new.
        self.start.move_to(0);
        self.is_described = true;
    }

    fn take(&mut self, partition: u32, read: Read) -> Result<(), Error> {
        let place = self.place(partition);
        place.is_planned = false;
        match read {
            Ok(fetched) => {
                place.position.note_fetched(&fetched);
                place.is_unchecked = false;
                self.received = Received::new(fetched.batches);
                self.current = partition;
            }
            Err(error) => {
                let was_at_end = place.position.note_end(&error);
                if !was_at_end {
                    return Err(error);
                }
                place.is_unchecked = false;
            }
        }
        Ok(())
    }
}

/// The offset at which a first read began, if a trim may have moved it there. The partition began at `first` before.
async fn end_of_trimmed(partition: &Cluster, start: Start, first: u64, read: &Read) -> Option<u64> {
    let began = match read {
        Ok(fetched) => fetched.batches.first().map_or(fetched.next_offset, |it| it.first_offset + u64::from(it.skip)),
        Err(error) => error.out_of_range()?.start,
    };
    if began <= first || matches!(start, Start::Offset(_) | Start::Latest) {
        return None;
    }

    // Compaction also makes a read begin later, but it does not move the first offset.
    let kept = partition.offsets().await.ok()?;
    // A record before a start time shows that the trim has deleted only older records.
    let is_moved = if start == Start::Earliest { first < kept.start } else { began <= kept.start };
    is_moved.then_some(began.min(kept.start))
}

impl fmt::Debug for TopicTail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TopicTail").field("target", &self.cluster.target).finish_non_exhaustive()
    }
}
