//! Reads one partition for a client, with the check of its permission and the charge for its memory.
//!
//! Each protocol chooses the limits of a read and encodes its result: see `native/consume.rs` for gRPC and HTTP. The
//! searches in `batches/` and `native/search/` also read through this module. A Kafka fetch reads all its partitions
//! together (`kafka/fetch/read.rs`), and comes here only for those that need a repair or a retry.

use crate::service::{Service, TargetPartition};
use seedlog_api::{ApiError, v1};
use seedlog_auth::Permission;
use seedlog_broker::{Partition, PartitionRead};
use seedlog_log::StoredBatch;
use seedlog_raft::ReadError;
use seedlog_runtime::memory::Charge;
use seedlog_runtime::{buggify, select};
use seedlog_state::settings::TimestampTypes;
use seedlog_state::topics::{Isolation, PartitionState, TopicId};
use std::ops::Range;
use std::sync::Arc;

/// Reads one partition for one caller.
#[derive(Clone)]
pub(crate) struct Reader {
    /// Shared, because one Kafka request can have thousands of readers.
    pub service: Arc<Service>,
    /// The name in the request.
    pub topic: String,
    pub topic_id: TopicId,
    pub partition: Partition,
    /// The number of the partition in its topic.
    pub number: u32,
    /// The permission that is checked on each read. Looking up an offset by time needs a weaker one than consuming.
    pub permission: Permission,
}

/// The size limits of one read. A read returns whole batches, so it can exceed both. It returns no batch only if it
/// falls into a gap in the offsets, such as compaction leaves.
#[derive(Clone, Copy)]
pub(crate) struct ReadLimits {
    pub records_max: usize,
    pub bytes_max: usize,
}

impl ReadLimits {
    /// The limits for a response to a client. The simulation sometimes lowers them, since clients must cope with that.
    pub fn for_response(records_max: usize, bytes_max: usize) -> ReadLimits {
        let records_max = if buggify!("few_records") { 1 } else { records_max };
        ReadLimits { records_max, bytes_max }
    }
}

impl Reader {
    pub fn new(service: Arc<Service>, topic: &str, target: TargetPartition, permission: Permission) -> Reader {
        let TargetPartition { partition, topic_id, number } = target;
        Reader { service, topic: topic.to_owned(), topic_id, partition, number, permission }
    }

    /// Sets the isolation level. By default, a reader sees only the records of committed transactions and plain
    /// records.
    pub fn with_isolation(self, isolation: Isolation) -> Reader {
        Reader { partition: self.partition.with_isolation(isolation), ..self }
    }

    /// Reads the batches from the offset `from` on, checks the caller's permission, and adds their memory to `charge`.
    /// `memory_of` says how much memory the protocol needs for a batch of a given length.
    ///
    /// # Errors
    /// [`ApiError::OffsetOutOfRange`] if the record is trimmed, or if the leader confirms that it does not exist yet.
    pub async fn batches(
        &self,
        from: u64,
        limits: ReadLimits,
        charge: &mut Charge,
        memory_of: impl Fn(usize) -> usize,
    ) -> Result<PartitionRead, ApiError> {
        let read = self.partition.read(from, limits.records_max, limits.bytes_max).await;
        // A read at the end waits for the leader, and can find records that were appended after a revocation.
        self.check_permission()?;
        let read = read.map_err(|error| self.api_error(error))?;

        // There must be no await between the read and the charge, or other reads could start while this memory is not
        // yet accounted for.
        let memory: usize = read.batches.iter().map(|stored| memory_of(stored.batch.bytes().len())).sum();
        charge.set(charge.bytes() + memory);
        Ok(read)
    }

    /// Checks the permission again, since it may have been revoked after the partition was opened.
    pub fn check_permission(&self) -> Result<(), ApiError> {
        self.service.open(self.permission, &self.topic)?;
        Ok(())
    }

    /// The offsets that this reader can read on this node. For committed records, they end at the stable end.
    ///
    /// # Errors
    /// If the topic was deleted.
    pub fn offsets(&self) -> Result<Range<u64>, ApiError> {
        self.partition.readable_offsets().map_err(|error| self.api_error(error))
    }

    /// The partition in the applied state of this node.
    ///
    /// # Errors
    /// If the topic was deleted.
    pub fn state(&self) -> Result<PartitionState, ApiError> {
        self.partition.state().map_err(|error| self.api_error(error))
    }

    /// The first offset on this node. 0 if the topic was deleted, which the next read reports.
    pub fn first(&self) -> u64 {
        let (first, _) = self.partition.range();
        first
    }

    /// The end of [`Reader::offsets`]. 0 if the topic was deleted.
    pub fn end(&self) -> u64 {
        self.offsets().map_or(0, |offsets| offsets.end)
    }

    /// The end after all writes that were acknowledged before this call. Asks the leader.
    pub async fn confirmed_end(&self) -> Result<u64, ApiError> {
        self.partition.confirmed_range().await.map_err(|error| self.api_error(error))?;
        Ok(self.offsets()?.end)
    }

    /// Waits until this node can read at `offset`, or the topic is deleted. Does not ask the leader.
    ///
    /// # Errors
    /// As [`while_serving`].
    pub async fn wait(&self, offset: u64) -> Result<(), ApiError> {
        while_serving(&self.service, self.partition.wait_for(offset)).await
    }

    /// Converts a batch of this partition to its API message, which tells the client to skip the offsets before `from`.
    pub fn to_message(&self, stored: &StoredBatch, from: u64, types: &TimestampTypes) -> v1::StoredBatch {
        v1::StoredBatch {
            partition: self.number,
            batch: stored.batch.bytes().clone(),
            first_offset: stored.first_offset,
            skip: stored.before(from),
            term: stored.term,
            append_time_ms: i64::try_from(stored.append_time_ms).unwrap_or(i64::MAX),
            shows_append_time: types.shows_append_time(stored.append_time_ms),
        }
    }

    pub fn api_error(&self, error: ReadError) -> ApiError {
        self.service.read_error(error, &self.topic)
    }
}

/// Counts the records of a batch from `offset` on, for the metrics. For a batch with gaps, this is an upper bound.
pub(crate) fn record_count_from(stored: &StoredBatch, offset: u64) -> u64 {
    let offsets = stored.batch.span() - stored.before(offset);
    offsets.min(stored.batch.count()).into()
}

/// Waits for `event` as long as new records can reach this node.
///
/// # Errors
/// If the node shuts down, goes out of service or falls behind. The client then asks another node. Also if the
/// caller's login is revoked.
pub(crate) async fn while_serving<T>(service: &Service, event: impl Future<Output = T>) -> Result<T, ApiError> {
    select! {
        () = service.stopping().wait() => Err(ApiError::ShuttingDown),
        output = event => Ok(output),
        revoked = service.revoked() => Err(revoked),
        why = service.monitor().out_of_service() => Err(ApiError::NotReady { what: why.to_string() }),
        why = service.monitor().fallen_behind() => {
            // Behind a load balancer, only a new connection can reach another node.
            if service.external_kafka_addrs().is_some_and(|addrs| addrs.single_address().is_some()) {
                service.caller().account.close();
            }
            Err(ApiError::NotReady { what: why.to_string() })
        }
    }
}

/// As [`while_serving`], for a wait in a loop. Once Raft has stopped, such a wait returns at once, so this is an error.
pub(crate) async fn while_running(service: &Service, event: impl Future<Output = ()>) -> Result<(), ApiError> {
    while_serving(service, event).await?;
    match service.monitor().stop_reason() {
        Some(_) => Err(ApiError::ShuttingDown),
        None => Ok(()),
    }
}
