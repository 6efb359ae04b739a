//! The records that `seedlog consume` reads: of one partition or of all, up to their ends or without an end.

use super::in_turn::{InTurn, Part};
use super::last::start_of_last;
use super::local::Local;
use super::start::StartAt;
use crate::failure::Failure;
use crate::topic;
use seedlog_client::{
    ApiError, Bookmarks, Client, Cluster, DEFAULT_TOPIC, Error, Fetch, Partition, Record, Start, TailError, Topic,
    TopicTail,
};
use seedlog_runtime::{Task, clock};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

pub struct Source {
    tails: Tails,
    addr: String,
    /// The topic has several partitions, or may get more. `--from` without `-p` would skip records of the others.
    needs_partition: bool,
    /// For each partition that has returned a record, the offset after the last one. Before its first record, a
    /// partition has its start here if this start was counted from the end.
    reached: BTreeMap<u32, u64>,
    _warning: Option<Task<()>>,
}

enum Tails {
    InTurn(InTurn),
    /// All partitions at once, also those that the topic gets later.
    Together(Box<TopicTail>),
    Local(Box<Local>),
}

impl Source {
    /// `cluster` addresses the topic `name`, and `addr` names its nodes in errors.
    ///
    /// # Errors
    /// If the topic or the partition does not exist, or without `follow` if a partition ends before `from`.
    pub async fn open(
        cluster: &Cluster,
        name: &str,
        addr: &str,
        partition: Option<u32>,
        from: StartAt,
        follow: bool,
    ) -> Result<Source, Failure> {
        let failed = |error| Failure::call(addr, error);
        let cluster = cluster.with_bookmarks(Bookmarks::default());
        let topic = match from {
            // The id and the partitions of `default` never change, so this tail also works without a leader.
            StartAt::Earliest | StartAt::Offset(_) if follow && name == DEFAULT_TOPIC => {
                Topic { name: name.to_owned(), partitions: vec![Partition::default()], ..Topic::default() }
            }
            _ => cluster.info().await.map_err(failed)?,
        };

        let cluster = cluster.topic_id(topic.id);
        let chosen = chosen_partitions(&topic, partition)?;

        let now_ms = clock::wall_ms();
        let mut starts = BTreeMap::new();
        for &(number, partition) in &chosen {
            let start = match from {
                StartAt::Last(count) if topic.may_have_gaps() => {
                    let read = async |fetch| cluster.partition(number).fetch_page(fetch).await;
                    start_of_last(partition, count, read).await.map_err(failed)?
                }
                _ => start_in(partition, from, now_ms),
            };
            starts.insert(number, start);
        }

        // Only the topic `default` never gets more partitions.
        let needs_partition = topic.name != DEFAULT_TOPIC;
        let counted = |(&number, &start): (&u32, &Start)| match (from, start) {
            (StartAt::Latest | StartAt::Last(_), Start::Offset(offset)) => Some((number, offset)),
            _ => None,
        };
        let reached = starts.iter().filter_map(counted).collect();
        let _warning = match from {
            StartAt::Offset(asked @ 1..) if follow => {
                Some(Task::spawn(warn_of_wait(cluster.clone(), partition, asked)))
            }
            _ => None,
        };

        let source = |tails| Source { tails, addr: addr.to_owned(), needs_partition, reached, _warning };
        if follow && partition.is_none() && needs_partition {
            let any_partition = Partition { last_time_ms: i64::MAX, ..Partition::default() };
            let mut tail = cluster.topic_tail(start_in(&any_partition, from, now_ms));
            for (number, partition) in chosen {
                let offset = match starts[&number] {
                    // The partition's turn may come much later, and only a read at an offset notices a trim.
                    Start::Time(ms) if ms <= partition.last_time_ms => {
                        first_since(&cluster.partition(number), ms).await.map_err(failed)?
                    }
                    Start::Offset(offset) => Some(offset),
                    _ => None,
                };
                if let Some(offset) = offset {
                    tail.seek(number, offset);
                }
            }
            return Ok(source(Tails::Together(Box::new(tail))));
        }

        let mut parts = VecDeque::new();
        for (number, partition) in chosen {
            let cluster = cluster.partition(number);
            let end = partition.next_offset;
            let start = match starts[&number] {
                start if follow => start,
                Start::Offset(asked) if asked > end => return Err(Failure::new(past_the_end(asked, number, end))),
                Start::Earliest => Start::Offset(partition.first_offset),
                Start::Time(ms) => Start::Offset(first_since(&cluster, ms).await.map_err(failed)?.unwrap_or(end)),
                start => start,
            };
            let tail = cluster.tail(start);
            let end = (!follow).then_some(end);
            parts.push_back(Part { number, tail, end, seeks_earliest: from == StartAt::Earliest });
        }
        Ok(source(Tails::InTurn(InTurn::new(parts))))
    }

    /// The records that the node of `client`, at `addr`, has applied now. Needs no leader.
    ///
    /// # Errors
    /// If this node does not know the topic or the partition.
    pub async fn open_local(
        client: &Client,
        addr: &str,
        partition: Option<u32>,
        from: StartAt,
    ) -> Result<Source, Failure> {
        let failed = |error| Failure::call(addr, error);
        let topic = client.local_info().await.map_err(failed)?;

        let now_ms = clock::wall_ms();
        let client = client.topic_id(topic.id);
        let mut local = Local::new(client.clone());
        for (number, partition) in chosen_partitions(&topic, partition)? {
            let start = match from {
                StartAt::Last(count) if topic.may_have_gaps() => {
                    let read = async |fetch| client.partition(number).fetch_page(fetch).await;
                    start_of_last(partition, count, read).await.map_err(failed)?
                }
                _ => start_in(partition, from, now_ms),
            };
            local.add(number, partition, start).await.map_err(failed)?;
        }

        Ok(Source {
            tails: Tails::Local(Box::new(local)),
            addr: addr.to_owned(),
            needs_partition: topic.name != DEFAULT_TOPIC,
            reached: BTreeMap::new(),
            _warning: None,
        })
    }

    /// Waits for the next record. `None` is the end.
    ///
    /// # Errors
    /// If no node responds in time, or if the next record or the topic was deleted.
    pub async fn next(&mut self) -> Result<Option<Record>, Failure> {
        let next = match &mut self.tails {
            Tails::InTurn(parts) => parts.next().await,
            Tails::Together(tail) => tail.next().await.map(Some),
            Tails::Local(local) => local.next().await,
        };
        if let Ok(Some(record)) = &next {
            self.reached.insert(record.partition, record.offset + 1);
        }
        next.map_err(|error| self.failure(error))
    }

    /// Tells the user how to continue.
    fn failure(&self, TailError { partition, error }: TailError) -> Failure {
        let addr = &self.addr;
        let flags = |number: u32, offset: u64| {
            if self.needs_partition { format!("`-p {number} --from {offset}`") } else { format!("`--from {offset}`") }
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
        if self.reached.is_empty() || is_deleted || error.is_other_history() {
            return Failure::call(addr, error);
        }

        let flags: Vec<String> = self.reached.iter().map(|(number, offset)| flags(*number, *offset)).collect();
        let hint = match &flags[..] {
            [only] => format!("{only} continues from here"),
            all => format!("one command for each partition continues from here: {}", all.join(", ")),
        };
        Failure::new(format!("{addr}: no more records: {error}; in the same cluster, {hint}"))
    }
}

/// The partition that `--partition` names, or else all, with their numbers.
fn chosen_partitions(topic: &Topic, given: Option<u32>) -> Result<Vec<(u32, &Partition)>, Failure> {
    match given {
        Some(_) => Ok(vec![topic::partition(topic, given)?]),
        None => Ok(topic::numbered(topic).collect()),
    }
}

/// Translates `--from` into a position in `partition`.
fn start_in(partition: &Partition, from: StartAt, now_ms: u64) -> Start {
    let Partition { first_offset, next_offset, last_time_ms, .. } = *partition;
    match from {
        StartAt::Earliest => Start::Earliest,
        StartAt::Latest => Start::Offset(next_offset),
        StartAt::Offset(offset) => Start::Offset(offset),
        StartAt::Last(count) => Start::Offset(next_offset.saturating_sub(count).max(first_offset)),
        StartAt::Time(moment) => match moment.unix_ms(now_ms) {
            // A tail with an offset notices a trim of the records that it waits for.
            ms if last_time_ms < ms && ms <= now_ms.cast_signed() => Start::Offset(next_offset),
            ms => Start::Time(ms),
        },
    }
}

/// Warns if a tail from `asked` on skips future records of `partition`, or without it of any partition. This runs
/// beside the tail, because the question needs a leader and the tail may not.
async fn warn_of_wait(cluster: Cluster, partition: Option<u32>, asked: u64) {
    let Ok(topic) = cluster.info().await else { return };
    let mut chosen = topic::numbered(&topic).filter(|(number, _)| partition.is_none_or(|given| given == *number));
    if let Some((number, short)) = chosen.find(|(_, partition)| partition.next_offset < asked) {
        tracing::warn!("{}; the command skips the records before it", past_the_end(asked, number, short.next_offset));
    }
}

fn past_the_end(asked: u64, partition: u32, end: u64) -> String {
    format!("offset {asked} is past the end of partition {partition}, which is {end}")
}

/// The offset of the first record appended at `since_ms` or later, if there is one.
async fn first_since(cluster: &Cluster, since_ms: i64) -> Result<Option<u64>, Error> {
    let fetch = Fetch { start: Start::Time(since_ms), records_max: 1, bytes_max: 0, wait: Duration::ZERO };
    match cluster.fetch(fetch).await {
        Ok(records) => Ok(records.first().map(|record| record.offset)),
        Err(error) if error.out_of_range().is_some() => Ok(None),
        Err(error) => Err(error),
    }
}
