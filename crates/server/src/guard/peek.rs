//! The node's own read of a batch, for the lag in time. It needs no permission, and so reveals no content.

use super::GuardedBroker;
use seedlog_state::topics::TopicId;

#[derive(Clone, Copy)]
pub struct PeekedBatch {
    /// `None` if the offsets up to `next_offset` have no record.
    pub append_time_ms: Option<u64>,
    pub next_offset: u64,
    /// The size of the batch.
    pub bytes: usize,
}

impl GuardedBroker {
    /// Looks at the first committed batch from `offset` on. `None` if the read fails, for example after a trim.
    /// The time of an evicted batch is estimated, because its object is not worth a load.
    pub async fn peek(&self, topic: TopicId, partition: u32, offset: u64) -> Option<PeekedBatch> {
        let name = self.monitor().topic_name(topic)?;
        let partition = self.broker.topics().local(&name).filter(|it| it.id() == topic)?.partition(partition)?;
        if partition.state().ok()?.is_evicted(offset) {
            let append_time_ms = Some(partition.evicted_append_time_ms(offset)?);
            return Some(PeekedBatch { append_time_ms, next_offset: offset, bytes: 0 });
        }
        let read = partition.read(offset, 1, 1).await.ok()?;
        let first = read.batches.first();
        Some(PeekedBatch {
            append_time_ms: first.map(|stored| stored.append_time_ms),
            next_offset: read.next_offset,
            bytes: first.map_or(0, |stored| stored.batch.bytes().len()),
        })
    }
}
