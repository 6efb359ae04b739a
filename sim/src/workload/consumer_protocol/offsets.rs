//! A member fetches the committed offsets of its partitions, processes them, and commits its positions.

use super::process::{Ending, Process};
use super::*;
use seedlog_client::kafka::messages::{OffsetCommitRequest, OffsetFetchRequest, OffsetToCommit};

impl Process<'_> {
    /// Does one step in one partition.
    pub async fn work(&mut self) -> Result<(), Ending> {
        let nth = self.slot.context.rng.random_range(0..self.positions.len().max(1));
        let Some((&place, &position)) = self.positions.iter().nth(nth) else { return Ok(()) };
        let Some(mut position) = position else {
            let fetched = self.fetch_offset(place).await;
            self.positions.insert(place, fetched);
            return Ok(());
        };

        if self.exists(place) {
            self.slot.beliefs.process(&self.slot.context, place, position..position + 2);
            position += 2;
            self.positions.insert(place, Some(position));
        }
        match self.commit(place, position, self.epoch).await {
            Some(ErrorCode::NONE) => self.world().count("position_committed"),
            Some(ErrorCode::REBALANCE_IN_PROGRESS) if self.protocol == Protocol::Classic => {}
            Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::STALE_MEMBER_EPOCH) if !self.exists(place) => {}
            Some(
                error @ (ErrorCode::STALE_MEMBER_EPOCH
                | ErrorCode::ILLEGAL_GENERATION
                | ErrorCode::UNKNOWN_MEMBER_ID
                | ErrorCode::FENCED_INSTANCE_ID),
            ) => return Err(self.fenced(&format!("a commit in {place}"), error)),
            error => self.retry_after("OffsetCommit", error),
        }
        Ok(())
    }

    fn exists(&self, place: TopicPartition) -> bool {
        topic_now(self.world(), place.topic).is_some_and(|(id, _)| id == place.topic_id)
    }

    /// The offset at which the process begins. `None` after an error, or if the topic was deleted.
    async fn fetch_offset(&mut self, place: TopicPartition) -> Option<u64> {
        let topics = Some(by_topic(place, vec![place.partition.cast_signed()]));
        let response = self.slot.session.call(OffsetFetchRequest::of_group(GROUP, topics)).await?.into_single();
        let found = response.topics.first().map(|topic| &topic.partitions[0]);
        let error = found.filter(|_| response.error == ErrorCode::NONE).map_or(response.error, |found| found.error);
        if !self.exists(place) {
            return None;
        }
        if error != ErrorCode::NONE {
            self.retry_after("OffsetFetch", Some(error));
            return None;
        }
        Some(found?.offset.max(0).cast_unsigned())
    }

    /// `None` if there is no response.
    pub async fn commit(&mut self, place: TopicPartition, offset: u64, epoch: i32) -> Option<ErrorCode> {
        let offset = OffsetToCommit {
            partition: place.partition.cast_signed(),
            offset: offset.cast_signed(),
            ..Default::default()
        };
        let request = OffsetCommitRequest {
            group: GROUP.to_owned(),
            generation: epoch,
            member_id: self.member_id.clone(),
            instance_id: self.slot.instance_id.clone(),
            topics: by_topic(place, vec![offset]),
            ..Default::default()
        };
        Some(self.slot.session.call(request).await?.topics[0].partitions[0].error)
    }
}
