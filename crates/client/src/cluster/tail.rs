//! Reads a partition as a stream, and continues with another node if one fails.

use super::Cluster;
use super::history::Runs;
use super::last_read::LastRead;
use super::tries::Tries;
use crate::client::{Client, Fetch, Start};
use crate::error::Error;
use crate::tail::Tail;
use seedlog_api::v1::Record;
use seedlog_runtime::buggify;
use seedlog_runtime::clock::{self, Instant};
use std::time::Duration;

/// The records of one partition, including future records, in order and each once. When the stream of one node
/// ends, the stream of another node continues at the next offset.
///
/// ```
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let dir = tempfile::tempdir()?;
/// # let config = seedlog_agent::Config::new(dir.path().into(), ([127, 0, 0, 1], 0).into());
/// # let node = seedlog_agent::Agent::start(config, std::sync::Arc::new(seedlog_runtime::disk::RealDisk)).await?;
/// # let address = node.rpc_addr().to_string();
/// use seedlog_client::{Cluster, Record, Start};
///
/// let cluster = Cluster::connect([&address])?;
/// let mut tail = cluster.tail(Start::Earliest);
/// for value in ["one", "two"] {
///     cluster.produce(Record { value: value.into(), ..Record::default() }).await?;
///     assert_eq!(tail.next().await?.value, value);
/// }
/// # node.shutdown().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct ClusterTail {
    cluster: Cluster,
    /// Where the next stream starts.
    start: Start,
    /// A tail that waits for a time reads from an offset, so that it notices a trim. It drops the older records.
    since_ms: Option<i64>,
    /// The node of each new stream must have this record.
    last: Option<LastRead>,
    /// The runs that had begun when the current stream compared this record: see `history.rs`.
    runs: Runs,
    stream: Option<Stream>,
}

#[derive(Debug)]
struct Stream {
    address: String,
    records: Tail,
    /// False if there was no record to compare.
    is_compared: bool,
    /// When the last record came, or when another node last confirmed that there is no new record.
    last_seen: Instant,
}

impl ClusterTail {
    pub(super) fn new(cluster: Cluster, start: Start) -> ClusterTail {
        ClusterTail { cluster, start, since_ms: start.time_ms(), last: None, runs: Runs::default(), stream: None }
    }

    /// Waits for the next record. Dropping the future loses no record.
    ///
    /// # Errors
    /// If no node answers within [`ClusterOptions::call_timeout`](super::ClusterOptions::call_timeout), or if the log
    /// does not have the next offset ([`Error::out_of_range`]: the record was deleted, or the log was never that long).
    /// [`Error::OtherHistory`] if the log has lost the last record that the tail returned.
    /// The caller may call `next` again: it continues at the same offset, or at the offset of [`ClusterTail::seek`].
    pub async fn next(&mut self) -> Result<Record, Error> {
        loop {
            let record = self.next_of_any_time().await?;
            if self.since_ms.is_none_or(|since_ms| since_ms <= record.append_time_ms) {
                return Ok(record);
            }
        }
    }

    async fn next_of_any_time(&mut self) -> Result<Record, Error> {
        // Within a batch, the offsets have no gap and no timer is needed. The last record restarts the idle time.
        if let Some(stream) = &mut self.stream
            && stream.records.received.decoded.len() > 1
            && let Some(record) = stream.records.received.decoded.next()
        {
            self.returned(&record);
            return Ok(record);
        }
        let mut tries = Tries::new(self.cluster.options.call_timeout);
        loop {
            let error = match self.try_next(&mut tries).await {
                Ok(record) => {
                    self.returned(&record);
                    return Ok(record);
                }
                Err(error) => error,
            };
            if let Some(stream) = self.stream.take()
                && error.is_transient()
            {
                self.cluster.resolver.failed(&stream.address);
            }
            if !error.is_transient() || !tries.again(&self.cluster.resolver).await {
                return Err(error);
            }
        }
    }

    /// Makes the record at `offset` the next one.
    pub fn seek(&mut self, offset: u64) {
        self.start = Start::Offset(offset);
        self.since_ms = None;
        self.last = None;
        self.stream = None;
    }

    /// The offset of the next record, if it is known.
    pub fn offset(&self) -> Option<u64> {
        self.start.offset()
    }

    /// The id of the topic, once it is known. The tail never reads another topic with the same name: it fails with
    /// [`ApiError::TopicDeleted`](crate::ApiError::TopicDeleted).
    pub fn topic_id(&self) -> Option<u32> {
        self.cluster.target.topic_id.or(self.cluster.target.is_default().then_some(0))
    }

    /// The index of the Raft entry with the last record that the current stream has received. It orders the records of
    /// different partitions, whose append times can be equal.
    pub fn entry_index(&self) -> Option<u64> {
        self.stream.as_ref().map(|stream| stream.records.entry_index)
    }

    fn returned(&mut self, record: &Record) {
        self.start = Start::Offset(record.offset + 1);
        self.last = Some(LastRead::of(record));
        if buggify!("tail_moves_on") {
            self.stream = None;
        }
    }

    async fn try_next(&mut self, tries: &mut Tries) -> Result<Record, Error> {
        loop {
            let stream = self.opened(tries).await?;
            let idle_timeout = self.cluster.options.idle_timeout;
            let stream = self.stream.insert(stream);
            // The caller may drop this future earlier. Then the next call continues to count.
            let silence = stream.last_seen + idle_timeout - clock::now();
            match clock::timeout(silence, stream.records.next()).await {
                // The node may have started after the comparison. The next stream compares again.
                Ok(Some(Ok(_))) if stream.is_compared && !self.runs.contains(stream.records.run_id) => {
                    self.runs.add(stream.records.run_id);
                    self.stream = None;
                }
                Ok(Some(Ok(record))) => {
                    stream.last_seen = clock::now();
                    return self.in_turn(record);
                }
                Ok(Some(Err(error))) => return Err(error),
                Ok(None) => return Err(Error::StreamBroken { why: "the node closed the stream".to_owned() }),
                Err(_) => {
                    Box::pin(self.check_silence(idle_timeout)).await?;
                    self.stream.iter_mut().for_each(|stream| stream.last_seen = clock::now());
                }
            }
            // No call has failed, so the next failure has the full time for its tries.
            *tries = Tries::new(self.cluster.options.call_timeout);
        }
    }

    /// Returns the current stream, or opens a new one.
    async fn opened(&mut self, tries: &Tries) -> Result<Stream, Error> {
        if let Some(stream) = self.stream.take() {
            return Ok(stream);
        }
        if self.topic_id().is_none() {
            self.cluster.target.topic_id = Some(Box::pin(self.cluster.info()).await?.id);
        }
        if self.start == Start::Latest {
            // Fix the offset now. A later stream would otherwise skip the records before its start.
            self.start = Start::Offset(Box::pin(self.cluster.next_offset()).await?);
        }
        let picked = Box::pin(self.cluster.resolver.for_consume(tries.deadline)).await?;
        // Rare futures are boxed, so that the future of `next` stays small: it is moved for each record.
        let client = self.cluster.bound(picked.client);
        let start = &mut self.start;
        let last = &mut self.last;
        let opening = Box::pin(async move {
            if start.offset().is_none() {
                *start = end_if_empty(&client, *start).await.map_or(*start, Start::Offset);
            }
            let run_id;
            (*last, run_id) = LastRead::check_or_find(*last, *start, &client).await?;
            Ok((client.consume_stream(*start).await?, run_id))
        });
        match tries.with_timeout(opening).await {
            Ok((records, run_id)) => {
                run_id.into_iter().for_each(|run_id| self.runs.add(run_id));
                self.cluster.resolver.answered(&picked.address);
                Ok(Stream { address: picked.address, records, is_compared: run_id.is_some(), last_seen: clock::now() })
            }
            Err(error) => {
                if error.is_transient() {
                    self.cluster.resolver.failed(&picked.address);
                }
                Err(error)
            }
        }
    }

    fn in_turn(&self, record: Record) -> Result<Record, Error> {
        match self.offset() {
            Some(offset) if record.offset != offset => {
                Err(Error::BadResponse { what: "a record with the wrong offset" })
            }
            _ => Ok(record),
        }
    }

    /// Asks another node whether there really is no new record.
    ///
    /// # Errors
    /// If there is one, so that the stream should have returned it.
    async fn check_silence(&mut self, idle_timeout: Duration) -> Result<(), Error> {
        let fetch = Fetch { start: self.start, records_max: 1, bytes_max: 0, wait: Duration::ZERO };
        let error = match self.cluster.fetch(fetch).await {
            Ok(records) if records.is_empty() => return Ok(()),
            Ok(_) => return Err(Error::Deadline { after: idle_timeout }),
            Err(error) => error,
        };
        match error.out_of_range() {
            // The next record is the end of the log.
            Some(valid) if self.offset().is_none_or(|offset| offset == valid.end) => Ok(()),
            // The record was appended between the read and the answer. The next stream returns it.
            Some(valid) if self.offset().is_some_and(|offset| valid.contains(&offset)) => {
                Err(Error::Deadline { after: idle_timeout })
            }
            Some(valid) => match self.last {
                Some(LastRead { offset, .. }) if valid.end <= offset => Err(Error::OtherHistory { offset }),
                _ => Err(error),
            },
            None => Err(error),
        }
    }
}

/// The end of the partition, if it has no record from `start` on. A tail that waits needs this offset. Otherwise its next
/// stream would skip the records that were appended and trimmed meanwhile. `None` also if the node does not answer
/// soon, as without a leader.
async fn end_if_empty(client: &Client, start: Start) -> Option<u64> {
    let fetch = Fetch { start, records_max: 1, bytes_max: 0, wait: Duration::ZERO };
    let kept = clock::timeout(Duration::from_secs(1), client.fetch_batches(fetch)).await.ok()?.err()?.out_of_range()?;
    (kept.is_empty() || start != Start::Earliest).then_some(kept.end)
}
