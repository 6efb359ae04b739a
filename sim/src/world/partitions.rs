//! Looks up partitions and their offsets in the histories, in the model and on the nodes, and adds to the histories
//! what only the model knows about trims.

use super::{World, WorldState, now_ns};
use crate::histories::{CallId, TopicPartition};
use crate::history::{Produce, ReadRecord};
use seedlog_agent::Agent;
use seedlog_broker::Partition;

/// The partition, if the node has it now.
pub fn partition(agent: &Agent, place: TopicPartition) -> Option<Partition> {
    let topic = agent.broker().topics().local(place.topic)?;
    if topic.id() != place.topic_id {
        return None;
    }
    topic.partition(place.partition)
}

/// The first and the next offset of the partition on the node. Both are 0 if the node does not have it.
pub fn range(agent: &Agent, place: TopicPartition) -> (u64, u64) {
    partition(agent, place).map_or((0, 0), |partition| partition.range())
}

impl WorldState {
    /// Tells each history where its partition starts now.
    pub fn record_trim_points(&mut self) {
        for (place, history) in &mut self.history.partitions {
            if let Ok(partition) = self.model.partition(*place) {
                history.record_trim_point(partition.start(), now_ns(), partition.is_trimmed_by_retention);
            }
        }
    }

    /// Tells each history the records that the final read cannot see, so that the checks need no exception for them.
    pub fn add_trimmed_records(&mut self) {
        // The history of a mirror's destination lacks the calls of the mirror.
        if self.site != 0 {
            return;
        }

        for (place, history) in &mut self.history.partitions {
            let Ok(partition) = self.model.partition(*place) else { continue };
            let end = if partition.is_deleted {
                *history.deleted_at.get_or_insert(partition.end())
            } else {
                history.last_range.0
            };
            history
                .reads
                .extend(partition.records.range(..end).map(|(_, it)| ReadRecord::new(0, &it.record, it.at_ns)));
            history.knows_trims = true;
        }
    }
}

impl World {
    /// Records a produce call that is about to be sent.
    pub fn record_produce(&self, place: TopicPartition, produce: Produce) -> CallId {
        let produces = &mut self.lock().history[place].produces;
        produces.push(produce);
        CallId { place, number: produces.len() - 1 }
    }

    /// The partition in which most clients work, if it certainly exists now.
    pub fn busy_partition(&self) -> Option<TopicPartition> {
        let state = self.lock();
        state.history.find(state.busy)
    }

    /// The partitions that certainly exist now.
    pub fn existing_partitions(&self) -> Vec<TopicPartition> {
        self.lock().history.existing_partitions()
    }

    /// The highest offset that any node has ever applied. No client may have read past it.
    pub fn applied_end(&self, place: TopicPartition) -> u64 {
        if cfg!(madsim) { self.lock().model.partition(place).map_or(0, |it| it.end()) } else { u64::MAX }
    }

    /// Where the log starts now, according to the node that has trimmed the most.
    #[cfg(madsim)]
    pub fn start_offset(&self, place: TopicPartition) -> u64 {
        self.lock().model.partition(place).map_or(0, |partition| partition.start())
    }

    /// The highest offset at which the log may start now.
    #[cfg(not(madsim))]
    pub fn start_offset(&self, place: TopicPartition) -> u64 {
        self.lock().history[place].trimmed_to(now_ns())
    }
}
