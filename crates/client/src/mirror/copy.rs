//! One turn of one partition: reads batches from the source, and appends them to the copy at the same offsets.
//!
//! No call of a turn is retried. After a failure, the next round finds the position and compares the records there.

use super::pair::{Pair, PartitionStatus};
use super::{Mirror, MirrorError, Side};
use crate::bookmarks::Bookmarks;
use crate::client::{Client, Fetch, Start};
use crate::cluster::Cluster;
use crate::error::Error;
use crate::tail::UNDECODABLE;
use futures_util::future::{join, try_join};
use seedlog_api::v1::{ConfigChange, MirrorConditions, ProduceRequest, StoredBatch, TopicChange};
use seedlog_api::{ApiError, DECOMPRESSED_BYTES_MAX, MAX_MESSAGE_BYTES};
use seedlog_records::{BadBatch, Batch, Builder};
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

/// A turn ends after this many reads, so that other partitions do not wait for a long one.
const READS_MAX: usize = 16;
const READ_BYTES_MAX: usize = 1 << 20;

/// Consecutive batches without a producer, and their offsets.
struct Batches {
    batches: VecDeque<Batch>,
    offsets: Range<u64>,
}

impl Mirror {
    pub(super) async fn copy(&self, pair: &Pair, status: &PartitionStatus) -> Result<(), MirrorError> {
        // The bookmarks keep all reads of this turn in the history in which the comparison succeeded.
        let bookmarks = Bookmarks::default();
        self.compare(pair, status, bookmarks.clone()).await?;
        let (from, to) = self.sides(pair, status.partition);
        let from = from.with_bookmarks(bookmarks);

        let mut next = self.read(&from, status.destination.end..status.source.end).await?;
        for reads in 1.. {
            let Some(batches) = next else { break };
            let rest = if reads < READS_MAX { batches.offsets.end..status.source.end } else { 0..0 };
            let writing = self.write(&from, &to, self.conditions(pair.existing_copy()), status, batches);
            let (written, read) = join(writing, self.read(&from, rest)).await;
            written?;
            next = read?;
        }
        Ok(())
    }

    /// Reads the first batches of `wanted`, unless it is empty.
    async fn read(&self, from: &Cluster, wanted: Range<u64>) -> Result<Option<Batches>, MirrorError> {
        if wanted.is_empty() {
            return Ok(None);
        }
        let bytes_max = (self.options.buffer_bytes_max / 2).clamp(1, READ_BYTES_MAX) as u32;
        let fetch =
            Fetch { start: Start::Offset(wanted.start), records_max: u32::MAX, bytes_max, wait: Duration::ZERO };
        let read = from.read_once(|client| async move {
            let fetched = client.fetch_batches(fetch).await?;
            let batches = fetched.batches.into_iter().map(copied).collect::<Result<_, _>>().map_err(|_| UNDECODABLE)?;
            Ok(Some(Batches { batches, offsets: wanted.start..fetched.next_offset }))
        });
        read.await.map_err(MirrorError::at(Side::Source))
    }

    async fn write(
        &self,
        from: &Cluster,
        to: &Cluster,
        conditions: MirrorConditions,
        status: &PartitionStatus,
        mut rest: Batches,
    ) -> Result<(), MirrorError> {
        let mut has_compared_limits = false;
        loop {
            let appended = to.write_once(|client| self.append(client, conditions, &mut rest)).await;
            let Err(error) = appended else { return Ok(()) };

            let is_too_large =
                matches!(error, Error::Server(ApiError::RecordTooLarge { .. } | ApiError::BatchTooLarge { .. }));
            if is_too_large && !has_compared_limits {
                has_compared_limits = true;
                raise_size_limit(from, to, conditions).await?;
                continue;
            }

            // The destination may have lower limits. Halve the batch, until it fits or one record is the cause.
            if matches!(&error, Error::Server(refused) if refused.is_caused_by_the_records())
                && let Some(batch) = rest.batches.pop_front().filter(|batch| batch.count() > 1)
            {
                let middle = batch.count() / 2;
                for positions in [middle..batch.count(), 0..middle] {
                    let half = cut(&batch, positions).map_err(|_| MirrorError::at(Side::Source)(UNDECODABLE))?;
                    rest.batches.push_front(half);
                }
                continue;
            }
            return Err(match MirrorError::at(Side::Destination)(error) {
                MirrorError::Call { error, .. } if !error.is_transient() => {
                    let topic = status.topic.clone();
                    let partition = status.partition;
                    MirrorError::Refused { topic, partition, offset: rest.offsets.start, error }
                }
                error => error,
            });
        }
    }

    /// Appends the batches over one stream, and removes those that the destination has acknowledged. Each request
    /// expects its offset, so neither a late request nor one after a failure can put a record at another place.
    async fn append(&self, client: Client, conditions: MirrorConditions, rest: &mut Batches) -> Result<(), Error> {
        let (mut sender, mut results) = client.produce_stream().await?;
        let batches = rest.batches.clone();
        let mut offset = rest.offsets.start;

        let sending = async move {
            for batch in batches {
                let request = ProduceRequest {
                    batch: batch.bytes().clone(),
                    mirror_claim: Some(conditions.claim),
                    expected_offset: Some(offset),
                    fencing_token: conditions.fencing_token,
                    ..ProduceRequest::default()
                };
                match sender.send_request(request).await {
                    // The result of an earlier request has the reason.
                    Err(Error::StreamEnded) => break,
                    sent => sent?,
                }
                offset += u64::from(batch.count());
            }
            Ok(())
        };

        let receiving = async {
            while let Some(count) = rest.batches.front().map(|batch| u64::from(batch.count())) {
                let Some(result) = results.next().await else {
                    return Err(results.take_ended_idle().unwrap_or(Error::StreamEnded));
                };
                result?;

                rest.batches.pop_front();
                rest.offsets.start += count;
                let mut progress = self.locked();
                progress.copied += count;
                progress.lag = progress.lag.map(|lag| lag.saturating_sub(count));
            }
            Ok(())
        };

        try_join(sending, receiving).await.map(|_| ())
    }
}

/// Gives the copy the `max.message.bytes` of its source, if that is higher or the copy has none.
async fn raise_size_limit(from: &Cluster, to: &Cluster, conditions: MirrorConditions) -> Result<(), MirrorError> {
    let source_limit = from.describe().await.map_err(MirrorError::at(Side::Source))?.message_bytes_max();
    let copy_limit = to.describe().await.map_err(MirrorError::at(Side::Destination))?.message_bytes_max();
    if source_limit <= copy_limit {
        return Ok(());
    }

    let config =
        ConfigChange { name: MAX_MESSAGE_BYTES.to_owned(), value: source_limit.map(|bytes| bytes.to_string()) };
    let change = TopicChange { configs: vec![config], mirror_conditions: Some(conditions), ..TopicChange::default() };
    let changed = to.write_once(|client| async move { client.set_topic(change).await }).await;
    changed.map(drop).map_err(MirrorError::at(Side::Destination))
}

/// The batch for the destination, which does not know the producers of the source.
fn copied(stored: StoredBatch) -> Result<Batch, BadBatch> {
    let batch = Batch::parse(stored.batch)?;
    if stored.skip == 0 { Ok(batch.with_producer(None)) } else { cut(&batch, stored.skip..batch.count()) }
}

/// The records at the positions `kept` as a new batch with the same codec.
fn cut(batch: &Batch, kept: Range<u32>) -> Result<Batch, BadBatch> {
    let mut builder = Builder::with_capacity(0);
    for record in batch.records(DECOMPRESSED_BYTES_MAX)?.from(kept.start).take(kept.len()) {
        let record = record?;
        builder.push(record.timestamp_ms, record.key, record.value, record.headers);
    }
    Ok(builder.finish(batch.compression()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_records::{Compression, ProducerSequence};

    fn batch(times: Range<i64>) -> Batch {
        let mut builder = Builder::with_capacity(0);
        for time in times {
            builder.push(time, Some(&[7; 200]), None, [("null", None)].into_iter());
        }
        builder.finish(Compression::Zstd)
    }

    #[test]
    fn a_copy_keeps_the_codec_and_loses_only_the_producer_and_the_skipped_records() {
        let stored = batch(0..5).with_producer(Some(ProducerSequence { id: 1, epoch: 2, sequence: 3 }));
        for skip in [0, 2] {
            let copy = copied(StoredBatch { batch: stored.bytes().clone(), skip, ..StoredBatch::default() }).unwrap();
            assert_eq!((copy.compression(), copy), (Ok(Compression::Zstd), batch(skip.into()..5)));
        }
    }
}
