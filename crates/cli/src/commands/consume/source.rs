//! [`RecordSource`] supplies the records for `seedlog consume` without a group or a search. It chooses a suitable
//! reader. After a failure, it tells the user how to continue.

use super::args::ConsumeArgs;
use super::last::start_of_last;
use super::local::SingleNodeReader;
use super::sequential::{PartitionTail, SequentialReader};
use super::start::{
    PartitionStart, chosen_partitions, default_start, first_offset_since, partition_starts, start_in, start_offsets,
    warn_if_past_the_end,
};
use super::until::EndPosition;
use crate::args::StartPosition;
use crate::connect;
use crate::failure::{Failure, address_prefix};
use seedlog_client::{
    ApiError, Bookmarks, Client, DEFAULT_TOPIC, Error, Partition, Record, Start, TailError, Topic, TopicClient,
    TopicTail,
};
use seedlog_runtime::{Task, clock};
use std::collections::{BTreeMap, VecDeque};
use std::ops::{Bound, Range, RangeBounds as _};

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
    /// Runs [`warn_if_past_the_end`] until the source is dropped.
    _warning: Option<Task<()>>,
}

enum TopicReader {
    Sequential(SequentialReader),
    /// All partitions at once, also those that the topic gets later.
    Concurrent(Box<TopicTail>),
    SingleNode(Box<SingleNodeReader>),
}

impl RecordSource {
    /// The records of the topic of `client`, as the leader confirms them.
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
        let from = args.from;
        let failed = |error| Failure::call(addr, error);
        let topic = client.local_info().await.map_err(failed)?;

        let now_ms = clock::wall_ms();
        let client = client.topic_id(topic.id);
        let mut local = SingleNodeReader::new(client.clone());
        for (number, partition) in chosen_partitions(&topic, args.partition)? {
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
        if let Some(until) = args.until {
            until.check_is_no_unix_time(topic)?;
        }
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
        loop {
            let next = match &mut self.reader {
                TopicReader::Sequential(parts) => parts.next().await,
                TopicReader::Concurrent(tail) => tail.next().await.map(Some),
                TopicReader::SingleNode(local) => local.next().await,
            };
            let Some(record) = next.map_err(|error| self.failure(error))? else { return Ok(None) };
            match &mut self.reader {
                TopicReader::Sequential(parts) if record.offset >= self.end_offset => parts.end_partition(),
                TopicReader::SingleNode(local) if record.offset >= self.end_offset => local.end_partition(),
                _ if self.times_ms.contains(&record.timestamp_ms()) => {
                    self.resume_offsets.insert(record.partition, record.offset + 1);
                    return Ok(Some(record));
                }
                _ => {}
            }
        }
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
