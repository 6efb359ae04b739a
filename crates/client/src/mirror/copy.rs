//! Copies the records of one partition: reads batches from the source, and appends them to the destination at the same
//! offsets. Each round of the mirror (`run.rs`) does this for a limited number of reads per partition.
//!
//! Failed reads and appends are not retried here. The next round determines the end of the copy again, and compares its
//! last record with the source.

use super::goals::CopyGoals;
use super::pair::{PartitionStatus, TopicPair};
use super::piece::{CopyPiece, pieces};
use super::{Mirror, MirrorError, Side};
use crate::client::{Client, Fetch, Start};
use crate::cluster::Cluster;
use crate::error::Error;
use crate::tail::UNDECODABLE;
use futures_util::future::{join, try_join};
use seedlog_api::ApiError;
use seedlog_api::v1::{MirrorConditions, ProduceRequest};
use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

/// The most reads of one partition in a round, so that a large backlog does not starve other partitions.
const READS_PER_ROUND_MAX: usize = 16;
const READ_BYTES_MAX: usize = 1 << 20;

/// Consecutive batches, and the offsets that they cover with their gaps.
struct BatchesToCopy {
    batches: VecDeque<CopyPiece>,
    offsets: Range<u64>,
}

impl Mirror {
    /// Copies the next records of a partition. Each read overlaps with the write of the previous one.
    pub(super) async fn copy_partition(
        &self,
        pair: &TopicPair,
        status: &PartitionStatus,
        goals: &CopyGoals,
    ) -> Result<(), MirrorError> {
        self.check_not_diverged(pair, status).await?;
        let (from, to) = self.partition_clients(pair, status.partition);

        let read = |wanted| self.read(&from, pair, status.partition, goals, wanted);
        let mut next = read(status.destination.end..status.source.end).await?;
        for reads in 1.. {
            let Some(batches) = next else { break };
            let rest = if reads < READS_PER_ROUND_MAX { batches.offsets.end..status.source.end } else { 0..0 };
            let written_end = batches.offsets.end;
            let writing = self.write(&to, self.conditions(pair.existing_copy()), status, batches);
            let (written, read_ahead) = join(writing, read(rest)).await;
            written?;
            goals.note_written(pair.source.id, status.partition, written_end);
            next = read_ahead?;
        }
        Ok(())
    }

    /// Reads the first batches in the offset range `wanted`. Returns `None` if nothing more can be copied in this
    /// round.
    async fn read(
        &self,
        from: &Cluster,
        pair: &TopicPair,
        partition: u32,
        goals: &CopyGoals,
        wanted: Range<u64>,
    ) -> Result<Option<BatchesToCopy>, MirrorError> {
        if wanted.is_empty() {
            return Ok(None);
        }
        let bytes_max = (self.options.buffer_bytes_max / 2).clamp(1, READ_BYTES_MAX) as u32;
        let fetch =
            Fetch { start: Start::Offset(wanted.start), records_max: u32::MAX, bytes_max, wait: Duration::ZERO };

        // Reject a node that has not applied the known compaction yet. It could serve a deleted value whose tombstone
        // expires before it is copied.
        let clean_end_min = pair.source_clean_end(partition).min(pair.source.partitions[partition as usize].clean_end);
        let read = from.read_once(|client| async move {
            let fetched = client.fetch_batches(fetch).await?;
            if fetched.clean_end < clean_end_min {
                let what = format!("it has compacted up to offset {}, expected {clean_end_min}", fetched.clean_end);
                return Err(Error::Server(ApiError::NotReady { what }));
            }
            Ok(fetched)
        });
        let fetched = read.await.map_err(MirrorError::from_call(Side::Source))?;

        // Tombstones have expired before they were copied. The next round reports the error, unless the copy is still
        // empty or another mirror has advanced it.
        if pair.has_missed_deletions(partition, wanted.start, fetched.tombstones_end) {
            return Ok(None);
        }
        if pair.source.is_compacted() || fetched.clean_end > wanted.start {
            goals.extend(pair.source.id, partition, fetched.end_offset);
        }

        let offsets = wanted.start..fetched.next_offset;
        let batches =
            pieces(fetched.batches, offsets.clone()).map_err(|_| MirrorError::from_call(Side::Source)(UNDECODABLE))?;
        Ok(Some(BatchesToCopy { batches, offsets }))
    }

    async fn write(
        &self,
        to: &Cluster,
        conditions: MirrorConditions,
        status: &PartitionStatus,
        mut rest: BatchesToCopy,
    ) -> Result<(), MirrorError> {
        loop {
            let appended = to.write_once(|client| self.append(client, conditions, &mut rest)).await;
            let Err(error) = appended else { return Ok(()) };

            // The destination may have a lower batch limit. Halve the batch until it fits or has one record.
            let mut offset = rest.offsets.start;
            if matches!(&error, Error::Server(refused) if refused.is_caused_by_the_records())
                && let Some(piece) = rest.batches.pop_front()
            {
                if piece.batch.count() > 1 {
                    let [first, second] =
                        piece.split_in_half().map_err(|_| MirrorError::from_call(Side::Source)(UNDECODABLE))?;
                    rest.batches.push_front(second);
                    rest.batches.push_front(first);
                    continue;
                }
                offset += piece.span() - 1;
            }
            return Err(match MirrorError::from_call(Side::Destination)(error) {
                MirrorError::Call { error, .. } if !error.is_transient() => {
                    let topic = status.topic.clone();
                    let partition = status.partition;
                    MirrorError::Refused { topic, partition, offset, error }
                }
                error => error,
            });
        }
    }

    /// Appends the batches over one stream, and removes those that the destination has acknowledged. Each request
    /// expects its offset, so neither a late request nor one after a failure can put a record at another place.
    async fn append(
        &self,
        client: Client,
        conditions: MirrorConditions,
        rest: &mut BatchesToCopy,
    ) -> Result<(), Error> {
        let (mut sender, mut results) = client.produce_stream().await?;
        let batches = rest.batches.clone();
        let mut offset = rest.offsets.start;

        let sending = async move {
            for piece in batches {
                let request = ProduceRequest {
                    gap: piece.gap,
                    batch: if piece.batch.count() > 0 { piece.batch.bytes().clone() } else { Default::default() },
                    mirror_claim: Some(conditions.claim),
                    expected_offset: Some(offset),
                    fencing_token: conditions.fencing_token,
                    ..ProduceRequest::default()
                };
                match sender.send_request(request).await {
                    // The receiving half reports why the stream has ended.
                    Err(Error::StreamEnded) => break,
                    sent => sent?,
                }
                offset += piece.span();
            }
            Ok(())
        };

        let receiving = async {
            while let Some(piece) = rest.batches.front() {
                let span = piece.span();
                let count = u64::from(piece.batch.count());
                let Some(result) = results.next().await else {
                    return Err(results.take_ended_idle().unwrap_or(Error::StreamEnded));
                };
                result?;

                rest.batches.pop_front();
                rest.offsets.start += span;
                let mut progress = self.lock_progress();
                progress.copied += count;
                progress.lag = progress.lag.map(|lag| lag.saturating_sub(span));
            }
            Ok(())
        };

        try_join(sending, receiving).await.map(|_| ())
    }
}
