//! Lists the topics of both clusters, pairs each source topic with its copy, and checks the pairs. Both
//! [`Mirror::status`] and each round of a running mirror start with this. This module only reads.

use crate::failures::{FailedTopics, RoundFailures};
use crate::goals::CopyGoals;
use crate::pair::{PartitionStatus, TopicPair, was_written};
use crate::source::{SourceKind, SourceTopic, SourceTopics};
use crate::{Mirror, MirrorError};
use futures_util::TryFutureExt as _;
use seedlog_client::TopicClient;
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
    /// The topics that need no copying, because their copies are writable and have the last records of the source.
    pub released_topics: Vec<String>,
}

impl MirrorStatus {
    /// The number of offsets that are still to be copied.
    pub fn lag(&self) -> u64 {
        self.partitions.iter().map(PartitionStatus::lag).sum()
    }
}

/// The ids of the copies that one run of the mirror has written to, by the name of the topic.
pub(crate) type ClaimedCopies = BTreeMap<String, u32>;

/// The copies whose last records are compared with the source.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Compare {
    AllCopies,
    /// Those that have failed before, or were made from another source.
    SuspectCopies,
}

impl Mirror {
    /// Asks both clusters how far the copy is.
    ///
    /// # Errors
    /// If a cluster does not respond, or if the mirror could continue no topic: see [`MirrorError`].
    pub async fn status(&self) -> Result<MirrorStatus, MirrorError> {
        self.selected_topics().await?;
        let (status, _) = self.list_pairs(&ClaimedCopies::new(), Compare::AllCopies, &RoundFailures::default()).await?;
        Ok(status)
    }

    /// Determines how far a mirror with `ends_at_end` must copy. The goals depend only on the source, because the
    /// destination may become reachable much later.
    pub(crate) async fn read_goals(&self) -> Result<CopyGoals, MirrorError> {
        let mut topics = self.selected_topics().await?;
        let may_have_records = |topic: &SourceTopic| was_written(&topic.partitions) || topic.check_available().is_err();
        topics.retain(|topic| self.options.ends_at_end && may_have_records(topic));
        Ok(CopyGoals::of(topics))
    }

    /// Lists the selected topics of the source, and checks that it has those that the options name. A mirror that keeps
    /// running accepts a topic that the source has deleted since it was copied.
    pub(crate) async fn selected_topics(&self) -> Result<Vec<SourceTopic>, MirrorError> {
        let mut topics = self.source.topics(&self.options).await?.topics;
        topics.retain(|topic| self.options.selects(&topic.name));
        topics.sort_by(|first, second| first.name.cmp(&second.name));

        for name in self.options.topics.iter().filter(|name| self.options.selects(name)) {
            if topics.binary_search_by(|topic| topic.name.cmp(name)).is_ok() {
                continue;
            }
            if !self.options.ends_at_end {
                let copies = self.destination.list_topics().await?.topics;
                if copies.iter().any(|copy| copy.name == *name && copy.mirror_claim > 0) {
                    continue;
                }
            }
            return Err(MirrorError::UnknownTopic { topic: name.clone() });
        }
        Ok(topics)
    }

    /// Lists and checks the topics to copy. The result includes those that fail the checks, and is sorted by name.
    pub(crate) async fn list_pairs(
        &self,
        claimed: &ClaimedCopies,
        compare: Compare,
        failures: &RoundFailures,
    ) -> Result<(MirrorStatus, Vec<TopicPair>), MirrorError> {
        // The destination must be asked first. Otherwise it could seem to have more records than the source.
        let destination = self.destination.list_topics().await?;
        let destination_id = destination.cluster_id;
        let SourceTopics { cluster_id: source_id, topics } = self.source.topics(&self.options).await?;
        if source_id == destination_id {
            return Err(MirrorError::SameCluster { cluster_id: source_id });
        }

        let mut copies: BTreeMap<_, _> = destination.topics.into_iter().map(|it| (it.name.clone(), it)).collect();
        let mut pairs = Vec::new();
        for topic in topics.into_iter().filter(|topic| self.options.selects(&topic.name)) {
            let copy = copies.remove(&topic.name);
            let pair = TopicPair::new(&source_id, topic, copy, &self.closing_suffix);
            if let Err(error) = pair.source.check_available() {
                failures.add(&pair.source.name, error);
                pairs.push(pair);
            } else if !self.options.topics.is_empty() || !pair.is_unused_default() {
                pairs.push(pair);
            }
        }
        pairs.sort_by(|first, second| first.source.name.cmp(&second.source.name));
        self.check_pairs(&pairs, &destination_id, claimed, compare, failures).await?;

        let mut released_topics = Vec::new();
        for pair in pairs.extract_if(.., |pair| pair.is_released() && !failures.contains(&pair.source.name)) {
            self.comparisons.lock().note_contained(&pair.source);
            released_topics.push(pair.source.name);
        }

        // Report trimmed records only in the status. A running mirror checks them later, because only it knows which
        // copies it has just started.
        let mut failed_topics = failures.topics().clone();
        for pair in pairs.iter().filter(|pair| !pair.is_new_copy() && !self.options.skips_trimmed(&pair.source.name)) {
            for status in pair.partitions().filter(|status| !self.may_skip_routinely(pair, status)) {
                let Some(trimmed) = status.trimmed() else { continue };
                let PartitionStatus { topic, partition, .. } = status;
                failed_topics.entry(topic.clone()).or_insert(MirrorError::Trimmed { topic, partition, trimmed });
            }
        }

        let available = pairs.iter().filter(|pair| pair.source.check_available().is_ok());
        let partitions = available.flat_map(TopicPair::partitions).collect();
        Ok((MirrorStatus { source_id, destination_id, partitions, failed_topics, released_topics }, pairs))
    }

    /// Checks that each copy can continue or, if it is released, contains its source. Adds the others to `failures`.
    async fn check_pairs(
        &self,
        pairs: &[TopicPair],
        destination_id: &str,
        claimed: &ClaimedCopies,
        compare: Compare,
        failures: &RoundFailures,
    ) -> Result<(), MirrorError> {
        // If nothing was ever copied from this source, a conflict suggests a wrong address. It then stops the whole
        // mirror before it changes the destination.
        let is_established = !claimed.is_empty() || pairs.iter().any(TopicPair::is_copied_from_this_cluster);
        let fail = |pair, error| {
            let is_conflict = !matches!(error, MirrorError::TopicUnavailable { .. });
            if is_conflict && !is_established { Err(error) } else { self.isolate_failure(failures, pair, error) }
        };
        let mut comparisons = Vec::new();
        for pair in pairs.iter().filter(|pair| !failures.contains(&pair.source.name)) {
            let name = &pair.source.name;
            if pair.is_released() {
                if !self.comparisons.lock().is_contained(&pair.source) {
                    comparisons.extend(pair.partitions().map(|status| (pair, status)));
                }
            } else if let Err(error) = pair.check(self.source.kind(), destination_id, claimed.get(name).copied()) {
                fail(pair, error)?;
            } else if compare == Compare::AllCopies
                || pair.foreign_copy().is_some()
                || self.progress.lock().failed_topics.contains_key(name)
            {
                comparisons.extend(pair.partitions().map(|status| (pair, status)));
            }
        }
        self.for_each_concurrent(&comparisons, |(pair, status)| {
            self.compare_last_records(pair, status).or_else(move |error| ready(fail(pair, error)))
        })
        .await
    }

    async fn compare_last_records(&self, pair: &TopicPair, status: &PartitionStatus) -> Result<(), MirrorError> {
        if pair.is_released() {
            self.check_contains_source(pair, status).await
        } else {
            self.check_not_diverged(pair, status).await
        }
    }

    /// Whether records that the source trims before they are copied are no loss. A partition from Kafka whose copy has
    /// not begun starts where its source starts, even if an interrupted mirror has already created the topic.
    pub(crate) fn may_skip_routinely(&self, pair: &TopicPair, status: &PartitionStatus) -> bool {
        let has_not_begun = status.destination.end == 0 && self.source.kind() == SourceKind::Kafka;
        has_not_begun || pair.source.is_trimmed_by_its_consumer
    }

    /// The client of the copy, which must exist.
    pub(crate) fn copy_client(&self, pair: &TopicPair) -> TopicClient {
        let copy = pair.existing_copy();
        self.destination.cluster.topic(&copy.name).topic_id(copy.id)
    }
}
