//! [`RecordSource`] supplies the records for `seedlog consume` without a group or a search. It translates `--from` into
//! a start for each partition and chooses a suitable reader. After a failure, it tells the user how to continue.

use super::args::ConsumeArgs;
use super::last::start_of_last;
use super::local::SingleNodeReader;
use super::sequential::{PartitionTail, SequentialReader};
use super::until::EndPosition;
use crate::args::{StartPosition, numbered_partitions, select_partition};
use crate::connect;
use crate::failure::{Failure, address_prefix};
use seedlog_client::{
    ApiError, Bookmarks, Client, DEFAULT_TOPIC, Error, Fetch, Partition, PartitionClient, Record, Start, TailError,
    Topic, TopicClient, TopicTail,
};
use seedlog_runtime::{Task, clock};
use std::collections::{BTreeMap, VecDeque};
use std::ops::{Bound, Range, RangeBounds as _};
use std::time::Duration;

pub struct RecordSource {
    reader: TopicReader,
    /// Each partition ends before this offset.
    end_offset: u64,
    /// Records with other timestamps are left out. Timestamps need not ascend, so none of them ends a partition.
    times_ms: (Bound<i64>, Bound<i64>),
    addr: String,
    /// Whether the topic has or may get several partitions. If so, a hint on how to continue must include `-p`.
    may_have_several_partitions: bool,
    /// The offset at which a new command should continue each partition: the one after the last returned record. A
    /// start relative to the end is entered from the outset, because the same flag would later mean another offset.
    resume_offsets: BTreeMap<u32, u64>,
    _warning: Option<Task<()>>,
}

enum TopicReader {
    Sequential(SequentialReader),
    /// All partitions at once, also those that the topic gets later.
    Concurrent(Box<TopicTail>),
    SingleNode(Box<SingleNodeReader>),
}

/// Where the command starts to read a partition.
pub struct PartitionStart<'a> {
    pub number: u32,
    pub partition: &'a Partition,
    pub start: Start,
}

impl PartitionStart<'_> {
    /// The offsets from the start to the current end; all offsets if the start is a time. Warns of an open transaction.
    ///
    /// # Errors
    /// If the partition ends before the start.
    pub fn offsets(&self) -> Result<Range<u64>, Failure> {
        let PartitionStart { number, partition, start } = *self;
        let end = partition.stable_end();
        let next = partition.next_offset;
        if end < next {
            tracing::warn!(partition = number, "offsets {end}..{next} are not shown until an open transaction ends");
        }

        match start {
            Start::Offset(asked) if asked > next => Err(Failure::new(past_the_end(asked, number, next))),
            Start::Offset(asked) => Ok(asked..end),
            Start::Earliest | Start::Time(_) => Ok(partition.first_offset..end),
            Start::Latest => Ok(end..end),
        }
    }
}

impl RecordSource {
    /// `cluster` addresses the topic.
    ///
    /// # Errors
    /// If the topic or the partition does not exist, or without `--follow` if a partition ends before `--from`.
    pub async fn open(client: &TopicClient, args: &ConsumeArgs) -> Result<RecordSource, Failure> {
        let &ConsumeArgs { topic: ref name, partition, from, follow, .. } = args;
        let addr = &args.cluster.servers.format_addrs();
        let failed = |error| Failure::call(addr, error);
        let client = client.with_bookmarks(Bookmarks::default());
        // Only the topic `default` never gets more partitions.
        let may_have_several_partitions = name != DEFAULT_TOPIC;

        let topic = find_topic(&client, name, from, follow).await.map_err(failed)?;
        let client = client.topic_id(topic.id);

        let now_ms = clock::wall_ms();
        let starts = partition_starts(&client, addr, &topic, partition, from, now_ms).await?;

        let reader = if !follow {
            read_to_ends(&client, addr, &starts).await?
        } else if partition.is_none() && may_have_several_partitions {
            follow_topic(&client, &starts, default_start(from, now_ms)).await.map_err(failed)?
        } else {
            follow_partition(&client, &starts[0])
        };

        let resume_offsets = match from {
            StartPosition::Latest | StartPosition::Last(_) => start_offsets(&starts),
            _ => BTreeMap::new(),
        };
        let warning = match from {
            StartPosition::Offset(asked @ 1..) if follow => {
                Some(Task::spawn(warn_if_past_the_end(client, partition, asked)))
            }
            _ => None,
        };
        let source = RecordSource::new(reader, args, &topic, addr, now_ms)?;
        Ok(RecordSource { resume_offsets, _warning: warning, ..source })
    }

    /// The records that the node of `client`, at `addr`, has applied now. Needs no leader.
    ///
    /// # Errors
    /// If this node does not know the topic or the partition.
    pub async fn open_local(client: &Client, addr: &str, args: &ConsumeArgs) -> Result<RecordSource, Failure> {
        let &ConsumeArgs { partition, from, .. } = args;
        let failed = |error| Failure::call(addr, error);
        let topic = client.local_info().await.map_err(failed)?;

        let now_ms = clock::wall_ms();
        let client = client.topic_id(topic.id);
        let mut local = SingleNodeReader::new(client.clone());
        for (number, partition) in chosen_partitions(&topic, partition)? {
            let start = match from {
                StartPosition::Last(count) if topic.may_have_gaps() => {
                    let read = async |fetch| client.partition(number).fetch_page(fetch).await;
                    start_of_last(partition, count, read).await.map_err(failed)?
                }
                _ => start_in(partition, from, now_ms),
            };
            local.add(number, partition, start);
        }

        RecordSource::new(TopicReader::SingleNode(Box::new(local)), args, &topic, addr, now_ms)
    }

    fn new(
        reader: TopicReader,
        args: &ConsumeArgs,
        topic: &Topic,
        addr: &str,
        now_ms: u64,
    ) -> Result<RecordSource, Failure> {
        args.until.map_or(Ok(()), |until| until.check_is_no_unix_time(topic))?;
        let since_ms = match args.from {
            StartPosition::Time(moment) if !args.follow => Bound::Included(moment.unix_ms(now_ms)),
            _ => Bound::Unbounded,
        };
        let (end_offset, until_ms) = match args.until {
            Some(EndPosition::Offset(offset)) => (offset, Bound::Unbounded),
            Some(EndPosition::Time(ms)) => (u64::MAX, Bound::Excluded(ms)),
            None => (u64::MAX, Bound::Unbounded),
        };
        Ok(RecordSource {
            reader,
            end_offset,
            times_ms: (since_ms, until_ms),
            addr: addr.to_owned(),
            may_have_several_partitions: topic.name != DEFAULT_TOPIC,
            resume_offsets: BTreeMap::new(),
            _warning: None,
        })
    }

    /// Waits for the next record. `None` is the end.
    ///
    /// # Errors
    /// If no node responds in time, or if the next record or the topic was deleted.
    pub async fn next(&mut self) -> Result<Option<Record>, Failure> {
        let next = loop {
            let next = match &mut self.reader {
                TopicReader::Sequential(parts) => parts.next().await,
                TopicReader::Concurrent(tail) => tail.next().await.map(Some),
                TopicReader::SingleNode(local) => local.next().await,
            };
            let Ok(Some(record)) = &next else { break next };
            match &mut self.reader {
                TopicReader::Sequential(parts) if record.offset >= self.end_offset => parts.end_partition(),
                TopicReader::SingleNode(local) if record.offset >= self.end_offset => local.end_partition(),
                _ if self.times_ms.contains(&record.timestamp_ms()) => break next,
                _ => {}
            }
        };
        if let Ok(Some(record)) = &next {
            self.resume_offsets.insert(record.partition, record.offset + 1);
        }
        next.map_err(|error| self.failure(error))
    }

    /// Converts a read error into a failure whose message names the flags with which to continue.
    fn failure(&self, TailError { partition, error }: TailError) -> Failure {
        let addr = &self.addr;
        let flags = |number: u32, offset: u64| {
            if self.may_have_several_partitions {
                format!("`-p {number} --from {offset}`")
            } else {
                format!("`--from {offset}`")
            }
        };
        if let (Some(number), Some(kept)) = (partition, error.out_of_range()) {
            let hint = match error {
                Error::Server(ApiError::OffsetOutOfRange { asked, .. }) if asked < kept.start => {
                    let flags = flags(number, kept.start);
                    format!("; the records {asked}..{} were trimmed, and {flags} continues after them", kept.start)
                }
                _ => String::new(),
            };
            return Failure::new(format!("{addr}: partition {number}: {error}{hint}"));
        }
        let is_deleted = matches!(error, Error::Server(ApiError::TopicDeleted { .. }));
        if self.resume_offsets.is_empty() || is_deleted || error.is_other_history() {
            return Failure::call(addr, error);
        }

        let flags: Vec<String> = self.resume_offsets.iter().map(|(number, offset)| flags(*number, *offset)).collect();
        let hint = match &flags[..] {
            [only] => format!("{only} continues from here"),
            all => format!("one command for each partition continues from here: {}", all.join(", ")),
        };
        Failure::new(format!("{}no more records: {error}; in the same cluster, {hint}", address_prefix(addr, &error)))
    }
}

/// Asks the leader for the topic, unless the command needs nothing from the response.
async fn find_topic(client: &TopicClient, name: &str, from: StartPosition, follow: bool) -> Result<Topic, Error> {
    let needs_offsets = !follow || !matches!(from, StartPosition::Earliest | StartPosition::Offset(_));
    if name == DEFAULT_TOPIC && !needs_offsets {
        // The id and the partitions of `default` never change, so this tail also works without a leader.
        return Ok(Topic { name: name.to_owned(), partitions: vec![Partition::default()], ..Topic::default() });
    }

    let _warning = connect::warn_if_slow(format!("waiting for a leader to confirm the topic {name:?}"));
    client.info().await
}

/// Translates `--from` for the given partition of `topic`, or else for all.
pub async fn partition_starts<'a>(
    client: &TopicClient,
    addr: &str,
    topic: &'a Topic,
    partition: Option<u32>,
    from: StartPosition,
    now_ms: u64,
) -> Result<Vec<PartitionStart<'a>>, Failure> {
    let mut starts = Vec::new();
    for (number, partition) in chosen_partitions(topic, partition)? {
        let start = match from {
            StartPosition::Last(count) if topic.may_have_gaps() => {
                let read = async |fetch| client.partition(number).fetch_page(fetch).await;
                start_of_last(partition, count, read).await.map_err(|error| Failure::call(addr, error))?
            }
            _ => start_in(partition, from, now_ms),
        };
        starts.push(PartitionStart { number, partition, start });
    }
    Ok(starts)
}

/// Reads the partitions one after another, each up to its current end.
async fn read_to_ends(client: &TopicClient, addr: &str, starts: &[PartitionStart<'_>]) -> Result<TopicReader, Failure> {
    let mut parts = VecDeque::new();
    for chosen @ &PartitionStart { number, start, .. } in starts {
        let reader = client.partition(number);
        let Range { start: mut offset, end } = chosen.offsets()?;
        if let Start::Time(ms) = start {
            let first = first_offset_since(&reader, ms).await.map_err(|error| Failure::call(addr, error))?;
            offset = first.unwrap_or(end);
        }

        let tail = reader.tail(Start::Offset(offset));
        parts.push_back(PartitionTail { number, tail, end: Some(end), seeks_earliest: start == Start::Earliest });
    }
    Ok(TopicReader::Sequential(SequentialReader::new(parts)))
}

/// Follows all partitions. Those without a known offset, such as future ones, start at `default`.
async fn follow_topic(
    client: &TopicClient,
    starts: &[PartitionStart<'_>],
    default: Start,
) -> Result<TopicReader, Error> {
    let mut tail = client.topic_tail(default);
    for &PartitionStart { number, partition, start } in starts {
        let offset = match start {
            // Resolve the time now: the first read may come much later, and only a read by offset detects a trim.
            Start::Time(ms) if ms <= partition.timestamp_ms_max => {
                first_offset_since(&client.partition(number), ms).await?
            }
            Start::Offset(offset) => Some(offset),
            _ => None,
        };
        if let Some(offset) = offset {
            tail.seek(number, offset);
        }
    }
    Ok(TopicReader::Concurrent(Box::new(tail)))
}

fn follow_partition(client: &TopicClient, only: &PartitionStart<'_>) -> TopicReader {
    let tail = client.partition(only.number).tail(only.start);
    let part = PartitionTail { number: only.number, tail, end: None, seeks_earliest: only.start == Start::Earliest };
    TopicReader::Sequential(SequentialReader::new(VecDeque::from([part])))
}

/// The starts that are offsets, by partition.
fn start_offsets(starts: &[PartitionStart<'_>]) -> BTreeMap<u32, u64> {
    let mut offsets = BTreeMap::new();
    for chosen in starts {
        if let Start::Offset(offset) = chosen.start {
            offsets.insert(chosen.number, offset);
        }
    }
    offsets
}

/// Translates `--from` for a partition that may not exist yet.
fn default_start(from: StartPosition, now_ms: u64) -> Start {
    match from {
        StartPosition::Earliest => Start::Earliest,
        StartPosition::Latest | StartPosition::Last(_) => Start::Offset(0),
        StartPosition::Offset(offset) => Start::Offset(offset),
        StartPosition::Time(moment) => Start::Time(moment.unix_ms(now_ms)),
    }
}

/// The partition that `--partition` names, or else all, with their numbers.
fn chosen_partitions(topic: &Topic, given: Option<u32>) -> Result<Vec<(u32, &Partition)>, Failure> {
    match given {
        Some(_) => Ok(vec![select_partition(topic, given)?]),
        None => Ok(numbered_partitions(topic).collect()),
    }
}

/// Translates `--from` into a position in `partition`.
fn start_in(partition: &Partition, from: StartPosition, now_ms: u64) -> Start {
    match from {
        StartPosition::Earliest => Start::Earliest,
        StartPosition::Latest => Start::Offset(partition.stable_end()),
        StartPosition::Offset(offset) => Start::Offset(offset),
        StartPosition::Last(count) => {
            Start::Offset(partition.stable_end().saturating_sub(count).max(partition.first_offset))
        }
        StartPosition::Time(moment) => Start::Time(moment.unix_ms(now_ms)),
    }
}

/// Warns if the start offset `asked` is past the end of a selected partition, since records appended before that offset
/// will be skipped. This runs as a separate task, because it needs a leader and the tail may not.
async fn warn_if_past_the_end(client: TopicClient, partition: Option<u32>, asked: u64) {
    let Ok(topic) = client.info().await else { return };
    let mut chosen = numbered_partitions(&topic).filter(|(number, _)| partition.is_none_or(|given| given == *number));
    if let Some((number, short)) = chosen.find(|(_, partition)| partition.next_offset < asked) {
        tracing::warn!("{}; the command skips the records before it", past_the_end(asked, number, short.next_offset));
    }
}

fn past_the_end(asked: u64, partition: u32, end: u64) -> String {
    format!("offset {asked} is past the end of partition {partition}, which is {end}")
}

/// The offset of the first record whose timestamp is `since_ms` or later, if there is one.
async fn first_offset_since(client: &PartitionClient, since_ms: i64) -> Result<Option<u64>, Error> {
    let fetch = Fetch { start: Start::Time(since_ms), records_max: 1, bytes_max: 0, wait: Duration::ZERO };
    match client.fetch(fetch).await {
        Ok(records) => Ok(records.first().map(|record| record.offset)),
        Err(error) if error.out_of_range().is_some() => Ok(None),
        Err(error) => Err(error),
    }
}
