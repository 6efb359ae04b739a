//! Changes a copy in all ways but appending: creates or claims it, and adapts its settings and its first offsets.

use crate::pair::{PartitionStatus, TopicPair};
use crate::{EventCallback, Mirror, MirrorError, MirrorEvent, Side};
use seedlog_api::v1::{ConfigChange, MirrorConditions, Topic, TopicChange};

impl Mirror {
    /// Creates the copy, or takes it over from another source or mirror, and adds the missing partitions.
    pub(crate) async fn claim(&self, pair: &mut TopicPair) -> Result<(), MirrorError> {
        let partitions = pair.source.partitions.len();
        let is_claimed = |copy: &Topic| copy.mirror_of == pair.mirror_of && copy.partitions.len() == partitions;
        if pair.copy.as_ref().is_some_and(is_claimed) {
            return Ok(());
        }

        let topic = self.destination.cluster.topic(&pair.source.name);
        let mut change = TopicChange {
            partitions: Some(partitions as u32),
            mirror_of: Some(pair.mirror_of.clone()),
            ..TopicChange::default()
        };
        if pair.is_new_copy() {
            change.configs = self.source.settings(&pair.source).await?;
        }

        let claimed = match &pair.copy {
            None => topic.create_topic(change).await,
            Some(copy) => {
                let mut conditions = self.conditions(copy);
                if pair.foreign_copy().is_some() {
                    // The previous owner may still write, and this round has checked the copy only up to these ends.
                    conditions.end_offset_sum = Some(end_offset_sum(copy));
                }
                change.mirror_conditions = Some(conditions);
                topic.topic_id(copy.id).set_topic(change).await
            }
        };
        pair.set_copy(claimed.map_err(MirrorError::from_call(Side::Destination))?);
        Ok(())
    }

    /// Gives the copy the current settings of its source, unless they equal those that were `applied` earlier.
    pub(crate) async fn follow_settings(
        &self,
        pair: &mut TopicPair,
        applied: &mut Vec<ConfigChange>,
    ) -> Result<(), MirrorError> {
        let wanted = self.source.settings(&pair.source).await?;
        if wanted == *applied {
            return Ok(());
        }

        let client = self.copy_client(pair);
        let described = client.describe().await.map_err(MirrorError::from_call(Side::Destination))?;
        let own_value = |name: &str| {
            let own = described.configs.iter().find(|config| config.name == name && !config.is_inherited);
            own.map(|config| &config.value)
        };
        let configs: Vec<_> = wanted.iter().filter(|it| own_value(&it.name) != it.value.as_ref()).cloned().collect();
        if !configs.is_empty() {
            let mirror_conditions = Some(self.conditions(pair.existing_copy()));
            let changed = client.set_topic(TopicChange { configs, mirror_conditions, ..TopicChange::default() }).await;
            // Keep the offsets that this round has checked.
            let cleanup_policy = changed.map_err(MirrorError::from_call(Side::Destination))?.cleanup_policy;
            pair.set_copy(Topic { cleanup_policy, ..pair.existing_copy().clone() });
        }
        *applied = wanted;
        Ok(())
    }

    /// Deletes the copied records that the source has deleted.
    pub(crate) async fn follow_trim(&self, pair: &TopicPair, status: &mut PartitionStatus) -> Result<(), MirrorError> {
        let first_offset = status.source.start;
        if status.destination.start >= first_offset || status.trimmed().is_some() {
            return Ok(());
        }
        let trimmed = self.copy_client(pair).partition(status.partition).trim(first_offset).await;
        status.destination.start =
            trimmed.map_err(MirrorError::from_call(Side::Destination))?.min(status.destination.end);
        Ok(())
    }

    /// Stores the source's clean end in a partition of the copy that has no records: see
    /// [`TopicPair::has_missed_deletions`].
    pub(crate) async fn store_clean_end(
        &self,
        pair: &mut TopicPair,
        status: &PartitionStatus,
    ) -> Result<(), MirrorError> {
        let index = status.partition as usize;
        let source = &pair.source.partitions[index];
        let clean_end = source.clean_end.max(source.tombstones_end);
        if clean_end == pair.source_clean_end(status.partition) {
            return Ok(());
        }

        let copy = self.copy_client(pair).partition(status.partition);
        let MirrorConditions { claim, fencing_token, .. } = self.conditions(pair.existing_copy());
        let position = status.destination.end;
        let stored = copy.continue_at(position, Some(position), fencing_token, claim, Some(clean_end)).await;
        stored.map_err(MirrorError::from_call(Side::Destination))?;

        if let Some(partition) = pair.copy.as_mut().and_then(|copy| copy.partitions.get_mut(index)) {
            partition.source_clean_end = clean_end;
        }
        Ok(())
    }

    /// With these conditions, the destination refuses a write if `copy` has a new owner or has fenced this mirror.
    pub(crate) fn conditions(&self, copy: &Topic) -> MirrorConditions {
        MirrorConditions { claim: copy.mirror_claim, fencing_token: self.options.fencing_token, end_offset_sum: None }
    }

    /// Moves the copy to the first offset of the source, if the copy ends before it.
    pub(crate) async fn skip_trimmed(
        &self,
        pair: &TopicPair,
        status: &mut PartitionStatus,
        is_new_copy: bool,
        report: EventCallback<'_>,
    ) -> Result<(), MirrorError> {
        let Some(trimmed) = status.trimmed() else { return Ok(()) };
        let topic = status.topic.clone();
        let partition = status.partition;

        // A new copy begins where the source begins, and has no record to lose, unless another mirror has filled it.
        let is_routine = (is_new_copy && status.destination.is_empty()) || self.may_skip_routinely(pair, status);
        if !is_routine && !self.options.skips_trimmed(&topic) {
            return Err(MirrorError::Trimmed { topic, partition, trimmed });
        }

        // The event comes first, because a call that fails may have had its effect.
        report(MirrorEvent::Skipped { topic, partition, trimmed: trimmed.clone(), is_routine });
        status.destination = trimmed.end..trimmed.end;

        let copy = self.copy_client(pair).partition(partition);
        let MirrorConditions { claim, fencing_token, .. } = self.conditions(pair.existing_copy());
        let continued = copy.continue_at(trimmed.end, Some(trimmed.start), fencing_token, claim, None).await;
        continued.map_err(MirrorError::from_call(Side::Destination))
    }
}

/// The value for [`MirrorConditions::end_offset_sum`].
pub(crate) fn end_offset_sum(copy: &Topic) -> u64 {
    copy.partitions.iter().map(|partition| partition.next_offset).fold(0, u64::wrapping_add)
}
