//! Asks both clusters for their topics, and how far the copies are. This module changes nothing.

use super::first_ends::FirstEnds;
use super::pair::{Pair, PartitionStatus, was_written};
use super::{Mirror, MirrorError, Side};
use crate::cluster::Cluster;
use crate::error::Error;
use seedlog_api::v1::Topic;
use std::collections::BTreeMap;

/// The progress of a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MirrorStatus {
    pub source_id: String,
    pub destination_id: String,
    /// All partitions that the mirror copies.
    pub partitions: Vec<PartitionStatus>,
    /// [`MirrorError::Trimmed`] for the first partition whose copy cannot continue without a gap.
    pub gap: Option<MirrorError>,
}

impl MirrorStatus {
    /// The number of offsets that are still to be copied.
    pub fn lag(&self) -> u64 {
        self.partitions.iter().map(PartitionStatus::lag).sum()
    }
}

/// The ids of the copies that one run of the mirror has written to, by the name of the topic.
pub(super) type Claimed = BTreeMap<String, u32>;

impl Mirror {
    /// Asks both clusters how far the copy is.
    ///
    /// # Errors
    /// If a cluster does not respond, or if the mirror could not continue this copy: see [`MirrorError`]. Deleted
    /// records are not an error here: see [`MirrorStatus::gap`].
    pub async fn status(&self) -> Result<MirrorStatus, MirrorError> {
        self.find_named().await?;
        Ok(self.list_pairs(&Claimed::new(), true).await?.0)
    }

    /// What a mirror that ends must copy. Asks only the source, because the destination may respond much later.
    pub(super) async fn first_ends(&self) -> Result<FirstEnds, MirrorError> {
        let mut topics = BTreeMap::new();
        if self.options.ends_at_end {
            topics = list(&self.source, Side::Source).await?.1;
        }
        self.find_named().await?;
        let named = &self.options.topics;
        let is_wanted = |topic: &Topic| was_written(topic) && (named.is_empty() || named.contains(&topic.name));
        Ok(FirstEnds::of(topics.into_values().filter(is_wanted)))
    }

    /// Checks that the source has the topics that the options name.
    async fn find_named(&self) -> Result<(), MirrorError> {
        for name in &self.options.topics {
            self.source.topic(name).info().await.map_err(MirrorError::at(Side::Source))?;
        }
        Ok(())
    }

    /// Lists and checks the topics to copy. Compares the last records of copies from another source, or of all.
    pub(super) async fn list_pairs(
        &self,
        claimed: &Claimed,
        compares_all: bool,
    ) -> Result<(MirrorStatus, Vec<Pair>), MirrorError> {
        // The destination must be asked first. Otherwise it could seem to have more records than the source.
        let (destination_id, mut copies) = list(&self.destination, Side::Destination).await?;
        let (source_id, topics) = list(&self.source, Side::Source).await?;
        if source_id == destination_id {
            return Err(MirrorError::SameCluster { cluster_id: source_id });
        }

        let named = &self.options.topics;
        let mut pairs = Vec::new();
        for (name, topic) in topics {
            let pair = Pair::new(&source_id, topic, copies.remove(&name));
            let is_wanted = if named.is_empty() { !pair.is_unused_default() } else { named.contains(&name) };
            if is_wanted {
                pairs.push(pair);
            }
        }

        let mut comparisons = Vec::new();
        for pair in &pairs {
            pair.check(&destination_id, claimed.get(&pair.source.name).copied())?;
            if compares_all || pair.foreign_copy().is_some() {
                comparisons.extend(pair.partitions().map(|status| (pair, status)));
            }
        }
        self.for_each(&comparisons, |(pair, status)| self.compare(pair, status)).await?;

        let partitions = pairs.iter().flat_map(Pair::partitions).collect();
        let gap = pairs.iter().filter(|pair| !pair.is_new_copy()).flat_map(Pair::partitions).find_map(|it| {
            Some(MirrorError::Trimmed { trimmed: it.trimmed()?, topic: it.topic, partition: it.partition })
        });
        Ok((MirrorStatus { source_id, destination_id, partitions, gap }, pairs))
    }

    /// The clients of one partition at the source and at the destination. The copy must exist.
    pub(super) fn sides(&self, pair: &Pair, partition: u32) -> (Cluster, Cluster) {
        let bound =
            |cluster: &Cluster, topic: &Topic| cluster.topic(&topic.name).topic_id(topic.id).partition(partition);
        (bound(&self.source, &pair.source), bound(&self.destination, pair.existing_copy()))
    }
}

/// The cluster id, and its topics by name.
async fn list(cluster: &Cluster, side: Side) -> Result<(String, BTreeMap<String, Topic>), MirrorError> {
    let failed = |error: Error| match (cluster.id(), cluster.replaced_by()) {
        (Some(was), Some(is)) => MirrorError::ClusterChanged { side, was, is },
        _ => MirrorError::Call { side, error },
    };
    let topics = cluster.list_topics().await.map_err(failed)?.topics;
    let id = cluster.id().ok_or(MirrorError::NoClusterId { side })?;
    Ok((id, topics.into_iter().map(|topic| (topic.name.clone(), topic)).collect()))
}
