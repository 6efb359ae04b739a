//! [`Partition`]: the handle through which request handlers access one partition. This file has the lookups in the
//! applied state; the other methods are in `produce.rs`, `read.rs` and `trim.rs`.

use crate::tier::NodeTier;
use seedlog_raft::{Node, ReadError};
use seedlog_runtime::select;
use seedlog_state::producers::{ProducerSequence, SequenceVerdict};
use seedlog_state::settings::{TimestampTypes, WriteLimits};
use seedlog_state::topics::{DEFAULT_PARTITION, Isolation, PartitionId, PartitionState};
use std::sync::Arc;

/// Appends to a partition, reads it, and waits for its records. Cheap to clone.
///
/// A handle exists only after this node has applied the partition's creation, so a partition that is missing from the
/// state must have been deleted.
#[derive(Clone)]
pub struct Partition {
    pub(crate) node: Node,
    pub(crate) id: PartitionId,
    pub(crate) isolation: Isolation,
    pub(crate) tier: Arc<NodeTier>,
    pub(crate) waits_for_bucket: bool,
}

impl Partition {
    /// The only partition of the topic `default`, without tiered storage.
    pub fn of_default_topic(node: &Node) -> Partition {
        Partition::new(node, Arc::default(), DEFAULT_PARTITION)
    }

    pub(crate) fn new(node: &Node, tier: Arc<NodeTier>, id: PartitionId) -> Partition {
        Partition { node: node.clone(), id, isolation: Isolation::Committed, tier, waits_for_bucket: true }
    }

    /// The same partition for a reader that must not wait for the bucket. Until an evicted record is loaded, a read of
    /// it returns nothing, and continues at the same offset.
    #[must_use]
    pub fn without_waiting_for_bucket(self) -> Partition {
        Partition { waits_for_bucket: false, ..self }
    }

    /// The same partition for a reader with this isolation level. A new handle reads only committed records.
    #[must_use]
    pub fn with_isolation(self, isolation: Isolation) -> Partition {
        Partition { isolation, ..self }
    }

    pub fn id(&self) -> PartitionId {
        self.id
    }

    /// Whether the applied state cannot tell which sequence number this producer will send next. See
    /// [`seedlog_state::entry::Conditions::any_start`].
    pub fn is_next_sequence_unknown(&self, producer: u64) -> bool {
        self.node.applied().state.sequences_of(producer).is_next_sequence_unknown(producer, self.id)
    }

    /// The epoch and the next sequence of the producer with this id, in the applied state of this node.
    pub fn position_of(&self, producer: u64) -> Option<ProducerSequence> {
        self.node.applied().state.sequences_of(producer).position(producer, self.id)
    }

    /// Which records show their append time as their timestamp, according to the applied state.
    pub fn timestamp_types(&self) -> TimestampTypes {
        self.node.applied().state.topics.timestamp_types(self.id)
    }

    /// The topic's requirements for new batches, according to the applied state.
    pub fn write_limits(&self) -> WriteLimits {
        let topics = &self.node.applied().state.topics;
        topics.with_settings(self.id).map(|(_, settings)| settings.write_limits()).unwrap_or_default()
    }

    /// Whether this batch of `count` records repeats one of the producer's recent batches, according to the applied
    /// state.
    pub fn has_appended(&self, producer: ProducerSequence, count: u32) -> bool {
        let verdict = self.node.applied().state.sequences_of(producer.id).check_sequence(producer, self.id, count);
        matches!(verdict, SequenceVerdict::Repeated { .. })
    }

    /// The partition in the applied state of this node.
    ///
    /// # Errors
    /// If the topic was deleted.
    pub fn state(&self) -> Result<PartitionState, ReadError> {
        self.node.applied().state.topics.partition(self.id).copied().ok_or(ReadError::Deleted)
    }

    /// Returns when `holds` is true for the applied state, the topic is deleted, or the node stops.
    pub(crate) async fn wait_until(&self, mut holds: impl FnMut(&PartitionState) -> bool) {
        loop {
            let changes = self.node.progress().watch_partitions([self.id]);
            let Ok(partition) = self.state() else { return };
            if holds(&partition) {
                return;
            }

            select! {
                () = changes.changed() => {}
                _ = self.node.stopped() => return,
            }
        }
    }
}
