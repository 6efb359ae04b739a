//! Lists the topics of both clusters, pairs each source topic with its copy, and checks the pairs. Both
//! [`Mirror::status`] and each round of a running mirror start with this. This module only reads.

use super::failures::{FailedTopics, RoundFailures};
use super::goals::CopyGoals;
use super::pair::{PartitionStatus, TopicPair, was_written};
use super::{Mirror, MirrorError, Side};
use crate::cluster::Cluster;
use crate::error::Error;
use futures_util::TryFutureExt as _;
use seedlog_api::ApiError;
use seedlog_api::v1::Topic;
use std::collections::BTreeMap;
use std::future::ready;

/// The progress of a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MirrorStatus {
    pub source_id: String,
    pub destination_id: String,
    /// All partitions that the mirror copies.
    pub partitions: Vec<PartitionStatus>,
    /// The topics whose copies cannot continue, as far as this shows without a write.
    pub failed_topics: FailedTopics,
}

impl MirrorStatus {
    /// The number of offsets that are still to be copied.
    pub fn lag(&self) -> u64 {
        self.partitions.iter().map(PartitionStatus::lag).sum()
    }
}

/// The ids of the copies that one run of the mirror has written to, by the name of the topic.
pub(super) type ClaimedCopies = BTreeMap<String, u32>;

impl Mirror {
    /// Asks both clusters how far the copy is.
    ///
    /// # Errors
    /// If a cluster does not respond, or if the mirror could continue no topic: see [`MirrorError`].
    pub async fn status(&self) -> Result<MirrorStatus, MirrorError> {
        self.check_named_topics().await?;
        let (status, _) = self.list_pairs(&ClaimedCopies::new(), true, &RoundFailures::default()).await?;
        Ok(status)
    }

    /// Determines how far a mirror with `ends_at_end` must copy. The goals depend only on the source, because the
    /// destination may become reachable much later.
    pub(super) async fn read_goals(&self) -> Result<CopyGoals, MirrorError> {
        let mut topics = BTreeMap::new();
        if self.options.ends_at_end {
            topics = list_topics_by_name(&self.source, Side::Source).await?.1;
        }
        self.check_named_topics().await?;
        let is_wanted = |topic: &Topic| was_written(topic) && self.options.selects(&topic.name);
        Ok(CopyGoals::of(topics.into_values().filter(is_wanted)))
    }

    /// Checks that the source has the topics that the options name. A mirror that keeps running accepts a topic that
    /// the source has deleted since it was copied.
    async fn check_named_topics(&self) -> Result<(), MirrorError> {
        for name in self.options.topics.iter().filter(|name| self.options.selects(name)) {
            let Err(error) = self.source.topic(name).info().await else { continue };
            if matches!(error, Error::Server(ApiError::UnknownTopic { .. })) && !self.options.ends_at_end {
                let (_, copies) = list_topics_by_name(&self.destination, Side::Destination).await?;
                if copies.get(name).is_some_and(|copy| !copy.mirror_of.is_empty()) {
                    continue;
                }
            }
            return Err(MirrorError::from_call(Side::Source)(error));
        }
        Ok(())
    }

    /// Lists and checks the topics to copy. The result includes those that fail the checks.
    ///
    /// With `compares_all`, the last records of all copies are compared with the source. Otherwise this is done only
    /// for copies that have failed before or were made from another source.
    pub(super) async fn list_pairs(
        &self,
        claimed: &ClaimedCopies,
        compares_all: bool,
        failures: &RoundFailures,
    ) -> Result<(MirrorStatus, Vec<TopicPair>), MirrorError> {
        // The destination must be asked first. Otherwise it could seem to have more records than the source.
        let (destination_id, mut copies) = list_topics_by_name(&self.destination, Side::Destination).await?;
        let (source_id, topics) = list_topics_by_name(&self.source, Side::Source).await?;
        if source_id == destination_id {
            return Err(MirrorError::SameCluster { cluster_id: source_id });
        }

        let mut pairs = Vec::new();
        for (name, topic) in topics {
            let pair = TopicPair::new(&source_id, topic, copies.remove(&name));
            let is_unused = self.options.topics.is_empty() && pair.is_unused_default();
            if self.options.selects(&name) && !is_unused {
                pairs.push(pair);
            }
        }

        // If nothing was ever copied from this source, a conflict suggests a wrong address. It then stops the whole
        // mirror before it changes the destination.
        let is_established = !claimed.is_empty() || pairs.iter().any(TopicPair::is_copied_from_this_cluster);
        let fail = |pair, error| if is_established { self.isolate_failure(failures, pair, error) } else { Err(error) };
        let mut comparisons = Vec::new();
        for pair in pairs.iter().filter(|pair| !failures.contains(&pair.source.name)) {
            let name = &pair.source.name;
            if let Err(error) = pair.check(&destination_id, claimed.get(name).copied()) {
                fail(pair, error)?;
            } else if compares_all
                || pair.foreign_copy().is_some()
                || self.lock_progress().failed_topics.contains_key(name)
            {
                comparisons.extend(pair.partitions().map(|status| (pair, status)));
            }
        }
        self.for_each_concurrent(&comparisons, |(pair, status)| {
            self.check_not_diverged(pair, status).or_else(move |error| ready(fail(pair, error)))
        })
        .await?;

        // Report trimmed records only in the status. A running mirror checks them later, because only it knows which
        // copies it has just started.
        let mut failed_topics = failures.topics().clone();
        let must_be_complete =
            |pair: &&TopicPair| !pair.is_new_copy() && !self.options.skips_trimmed(&pair.source.name);
        for status in pairs.iter().filter(must_be_complete).flat_map(TopicPair::partitions) {
            let Some(trimmed) = status.trimmed() else { continue };
            let PartitionStatus { topic, partition, .. } = status;
            failed_topics.entry(topic.clone()).or_insert(MirrorError::Trimmed { topic, partition, trimmed });
        }

        let partitions = pairs.iter().flat_map(TopicPair::partitions).collect();
        Ok((MirrorStatus { source_id, destination_id, partitions, failed_topics }, pairs))
    }

    /// The clients of one partition at the source and at the destination. The copy must exist.
    pub(super) fn partition_clients(&self, pair: &TopicPair, partition: u32) -> (Cluster, Cluster) {
        let bound =
            |cluster: &Cluster, topic: &Topic| cluster.topic(&topic.name).topic_id(topic.id).partition(partition);
        (bound(&self.source, &pair.source), bound(&self.destination, pair.existing_copy()))
    }
}

/// The cluster id, and its topics by name.
async fn list_topics_by_name(cluster: &Cluster, side: Side) -> Result<(String, BTreeMap<String, Topic>), MirrorError> {
    let failed = |error: Error| match (cluster.id(), cluster.replaced_by()) {
        (Some(was), Some(is)) => MirrorError::ClusterChanged { side, was, is },
        _ => MirrorError::Call { side, error },
    };
    let topics = cluster.list_topics().await.map_err(failed)?.topics;
    let id = cluster.id().ok_or(MirrorError::NoClusterId { side })?;
    Ok((id, topics.into_iter().map(|topic| (topic.name.clone(), topic)).collect()))
}
