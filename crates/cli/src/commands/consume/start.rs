//! Translates `--from` into the position at which `seedlog consume` starts in each partition.

use super::last::start_of_last;
use crate::args::{StartPosition, numbered_partitions, select_partition};
use crate::failure::Failure;
use seedlog_client::{Error, Fetch, Partition, PartitionClient, Start, Topic, TopicClient};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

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

/// Translates `--from` for the given partition of `topic`, or else for all.
pub async fn partition_starts<'a>(
    client: &TopicClient,
    addr: &str,
    topic: &'a Topic,
    given: Option<u32>,
    from: StartPosition,
    now_ms: u64,
) -> Result<Vec<PartitionStart<'a>>, Failure> {
    let mut starts = Vec::new();
    for (number, partition) in chosen_partitions(topic, given)? {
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

/// The starts that are offsets, by partition.
pub fn start_offsets(starts: &[PartitionStart<'_>]) -> BTreeMap<u32, u64> {
    let mut offsets = BTreeMap::new();
    for chosen in starts {
        if let Start::Offset(offset) = chosen.start {
            offsets.insert(chosen.number, offset);
        }
    }
    offsets
}

/// Translates `--from` for a partition that may not exist yet.
pub fn default_start(from: StartPosition, now_ms: u64) -> Start {
    match from {
        StartPosition::Earliest => Start::Earliest,
        StartPosition::Latest | StartPosition::Last(_) => Start::Offset(0),
        StartPosition::Offset(offset) => Start::Offset(offset),
        StartPosition::Time(moment) => Start::Time(moment.unix_ms(now_ms)),
    }
}

/// The partition that `--partition` names, or else all, with their numbers.
pub fn chosen_partitions(topic: &Topic, given: Option<u32>) -> Result<Vec<(u32, &Partition)>, Failure> {
    match given {
        Some(_) => Ok(vec![select_partition(topic, given)?]),
        None => Ok(numbered_partitions(topic).collect()),
    }
}

/// Translates `--from` into a position in `partition`.
pub fn start_in(partition: &Partition, from: StartPosition, now_ms: u64) -> Start {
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
pub async fn warn_if_past_the_end(client: TopicClient, given: Option<u32>, asked: u64) {
    let Ok(topic) = client.info().await else { return };
    let mut chosen = numbered_partitions(&topic).filter(|(number, _)| given.is_none_or(|given| given == *number));
    if let Some((number, short)) = chosen.find(|(_, partition)| partition.next_offset < asked) {
        tracing::warn!("{}; the command skips the records before it", past_the_end(asked, number, short.next_offset));
    }
}

fn past_the_end(asked: u64, partition: u32, end: u64) -> String {
    format!("offset {asked} is past the end of partition {partition}, which is {end}")
}

/// The offset of the first record whose timestamp is `since_ms` or later, if there is one.
pub async fn first_offset_since(client: &PartitionClient, since_ms: i64) -> Result<Option<u64>, Error> {
    let fetch = Fetch { start: Start::Time(since_ms), records_max: 1, bytes_max: 0, wait: Duration::ZERO };
    match client.fetch(fetch).await {
        Ok(records) => Ok(records.first().map(|record| record.offset)),
        Err(error) if error.out_of_range().is_some() => Ok(None),
        Err(error) => Err(error),
    }
}
