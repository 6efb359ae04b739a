//! Copies the records of one partition: reads batches from the source, and appends them to the destination at the same
//! offsets. Each round of the mirror (`run.rs`) does this for a limited number of reads per partition.
//!
//! Failed appends are not retried here. The next round determines the end of the copy again, and compares its
//! last record with the source.

use crate::goals::CopyGoals;
use crate::pair::{PartitionStatus, TopicPair};
use crate::piece::{CopyPiece, pieces};
use crate::source::ReadRequest;
use crate::{Mirror, MirrorError, Side};
use futures_util::future::{join, try_join};
use seedlog_api::v1::{MirrorConditions, ProduceRequest};
use seedlog_api::{ApiError, DECOMPRESSED_BYTES_MAX};
use seedlog_client::{Client, Error, PartitionClient};
use std::collections::VecDeque;
use std::ops::Range;

/// The most reads of one partition in a round, so that a large backlog does not starve other partitions.
const READS_PER_ROUND_MAX: usize = 16;
const READ_BYTES_MAX: usize = 1 << 20;
/// No node accepts a larger batch, and it may not even fit into a request.
const SENT_BYTES_MAX: usize = DECOMPRESSED_BYTES_MAX;

/// Consecutive batches, and the offsets that they cover with their gaps.
struct BatchesToCopy {
    batches: VecDeque<CopyPiece>,
    offsets: Range<u64>,
}

impl Mirror {
    /// Copies the next records of a partition. Each read overlaps with the write of the previous one.
    pub(crate) async fn copy_partition(
        &self,
        pair: &TopicPair,
        status: &PartitionStatus,
        goals: &CopyGoals,
    ) -> Result<(), MirrorError> {
        self.check_not_diverged(pair, status).await?;
        let to = self.copy_client(pair).partition(status.partition);

        let read = |wanted| self.read(pair, status.partition, goals, wanted);
        let mut next = read(status.destination.end..status.source.end).await?;
        for reads in 1.. {
            let Some(batches) = next else { break };
            let rest = if reads < READS_PER_ROUND_MAX { batches.offsets.end..status.source.end } else { 0..0 };
            let written_end = batches.offsets.end;
            let writing = self.write(&to, self.conditions(pair.existing_copy()), status, batches);
            let (written, read_ahead) = join(writing, read(rest)).await;
            written?;
            goals.note_written(pair.source.id, status.partition, written_end);
            self.comparisons.lock().note_matching_end(pair, status.partition, written_end);
            next = read_ahead?;
        }
        Ok(())
    }

    /// Reads the first batches in the offset range `wanted`. Returns `None` if nothing more can be copied in this
    /// round.
    async fn read(
        &self,
        pair: &TopicPair,
        partition: u32,
        goals: &CopyGoals,
        wanted: Range<u64>,
    ) -> Result<Option<BatchesToCopy>, MirrorError> {
        if wanted.is_empty() {
            return Ok(None);
        }
        let allowed_bytes =
            self.rate_limit.as_ref().map_or(usize::MAX, |limit| limit.read_bytes_max(self.concurrency()));
        let bytes_max = allowed_bytes.min(self.options.buffer_bytes_max / 2).clamp(1, READ_BYTES_MAX) as u32;

        // Reject a node that has not applied the known compaction yet. It could serve a deleted value whose tombstone
        // expires before it is copied.
        let clean_end_min = pair.source_clean_end(partition).min(pair.source.partitions[partition as usize].clean_end);
        let topic = &pair.source;
        let request =
            ReadRequest { topic, partition, offset: wanted.start, records_max: u32::MAX, bytes_max, clean_end_min };
        let fetched = self.source.read(request).await?;
        if let Some(limit) = &self.rate_limit {
            limit.pay(fetched.batches.iter().map(|stored| stored.batch.len()).sum()).await;
        }

        // Tombstones have expired before they were copied. The next round reports the error, unless the copy is still
        // empty or another mirror has advanced it.
        if pair.has_missed_deletions(partition, wanted.start, fetched.tombstones_end) {
            return Ok(None);
        }
        if pair.source.is_compacted || fetched.clean_end > wanted.start {
            goals.extend(pair.source.id, partition, fetched.end_offset);
        }

        let offsets = wanted.start..fetched.next_offset;
        let batches = pieces(fetched.batches, offsets.clone());
        let batches = batches.map_err(|why| MirrorError::unreadable(&topic.name, partition, wanted.start, why))?;
        Ok(Some(BatchesToCopy { batches, offsets }))
    }

    /// Appends all batches of `rest` to the copy.
    async fn write(
        &self,
        to: &PartitionClient,
        conditions: MirrorConditions,
        status: &PartitionStatus,
        mut rest: BatchesToCopy,
    ) -> Result<(), MirrorError> {
        let PartitionStatus { topic, partition, .. } = status;
        while let Some(first) = rest.batches.front() {
            let bytes = first.batch.bytes().len();
            let appended = if bytes > SENT_BYTES_MAX {
                Err(Error::Server(ApiError::BatchTooLarge { bytes, max: SENT_BYTES_MAX }))
            } else {
                to.write_once(|client| self.append(client, conditions, &mut rest)).await
            };
            let Err(error) = appended else { continue };

            // The destination may have a lower batch limit. Halve the batch until it fits or has one record, whose
            // offset the error then names.
            let mut offset = rest.offsets.start;
            if matches!(&error, Error::Server(refused) if refused.is_caused_by_the_records())
                && let Some(piece) = rest.batches.pop_front()
            {
                if piece.batch.count() > 1 {
                    let unreadable =
                        |why| MirrorError::unreadable(topic, *partition, offset + u64::from(piece.gap), why);
                    let [first, second] = piece.split_in_half().map_err(unreadable)?;
                    rest.batches.push_front(second);
                    rest.batches.push_front(first);
                    continue;
                }
                offset += piece.span() - 1;
            }
            return Err(match MirrorError::from_call(Side::Destination)(error) {
                MirrorError::Call { error, .. } if !error.is_transient() => {
                    MirrorError::Refused { topic: topic.clone(), partition: *partition, offset, error }
                }
                error => error,
            });
        }
        Ok(())
    }

    /// Appends the batches before the first oversized one over one stream, and removes those that the destination has
    /// acknowledged. Each request expects its offset, so neither a late request nor one after a failure can put a record
    /// at another place.
    async fn append(
        &self,
        client: Client,
        conditions: MirrorConditions,
        rest: &mut BatchesToCopy,
    ) -> Result<(), Error> {
        let (mut sender, mut results) = client.produce_stream().await?;
        let sendable = rest.batches.iter().take_while(|piece| piece.batch.bytes().len() <= SENT_BYTES_MAX);
        let batches: Vec<CopyPiece> = sendable.cloned().collect();
        let sent_count = batches.len();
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
            for _ in 0..sent_count {
                let Some(result) = results.next().await else {
                    return Err(results.take_ended_idle().unwrap_or(Error::StreamEnded));
                };
                result?;

                let piece = rest.batches.pop_front().expect("it was sent");
                rest.offsets.start += piece.span();
                let mut progress = self.progress.lock();
                progress.copied += u64::from(piece.batch.count());
                progress.copied_bytes += piece.batch.bytes().len() as u64;
                progress.lag = progress.lag.map(|lag| lag.saturating_sub(piece.span()));
            }
            Ok(())
        };

        try_join(sending, receiving).await.map(|_| ())
    }
}
