//! Asks a cluster how many of the sent lines it has.

use super::state::{State, Witness};
use crate::connect::own_of;
use seedlog_api::fingerprint;
use seedlog_client::{ApiError, Cluster, DescribeTopicResponse, Error};

/// Why the resume position cannot be determined.
#[derive(Debug, thiserror::Error)]
pub enum Lost {
    #[error(transparent)]
    Call(#[from] Error),
    #[error("earlier runs wrote to the cluster {before}, and the cluster {now} does not know them")]
    OtherCluster { before: String, now: String },
    #[error("the topic {name:?} to which earlier runs wrote was deleted")]
    TopicDeleted { name: String },
    #[error(
        "the log has forgotten the producer of the last run, so it cannot tell which of the lines {first} to {last} it \
         has. `seedlog consume` shows them"
    )]
    Forgotten { first: u64, last: u64 },
    #[error("the producer's position in the log does not match the state file, so that file is an outdated copy")]
    Outdated,
    #[error("the topic has lost records: it no longer has the offset {offset} in partition {partition} as it was")]
    WentBack { partition: u32, offset: u64 },
}

impl Witness {
    /// The newest record of the partitions to which the producer has written. `None` also if the cluster does not
    /// respond.
    pub async fn of(cluster: &Cluster, state: &State) -> Option<Witness> {
        let ends = (0..).zip(cluster.describe().await.ok()?.topic?.partitions);
        let written =
            ends.filter(|(partition, _)| state.sent_records.get(*partition as usize).is_some_and(|sent| *sent > 0));
        let (partition, end) = cluster.newest_partition(written).await.ok()??;
        let offset = end.next_offset.checked_sub(1)?;
        let fingerprint = cluster.partition(partition).consume(offset).await.ok().as_ref().map(fingerprint);
        Some(Witness { partition, offset, append_time_ms: end.last_time_ms, fingerprint })
    }

    /// Checks that the topic has the record, or has trimmed its offset.
    async fn check(self, cluster: &Cluster, described: &DescribeTopicResponse) -> Result<(), Lost> {
        let Witness { partition, offset, append_time_ms, fingerprint: known } = self;
        let is_there = match described.topic.as_ref().and_then(|topic| topic.partitions.get(partition as usize)) {
            // This case needs no permission to read.
            Some(now) if known.is_none() && now.next_offset.checked_sub(1) == Some(offset) => {
                now.last_time_ms == append_time_ms
            }
            Some(now) if offset < now.first_offset => true,
            Some(now) if offset < now.next_offset => {
                let record = cluster.partition(partition).consume(offset).await?;
                known.map_or(record.append_time_ms == append_time_ms, |known| known == fingerprint(&record))
            }
            _ => false,
        };
        if is_there { Ok(()) } else { Err(Lost::WentBack { partition, offset }) }
    }
}

/// Returns the topic, and for each partition of the state how many records the log has from the state's producer.
/// Puts a new producer into the state if it needs one.
pub async fn find(cluster: &Cluster, state: &mut State) -> Result<(DescribeTopicResponse, Vec<u32>), Lost> {
    let cluster_id = own_of(&cluster.members().await?).map(|own| own.cluster_id.clone()).unwrap_or_default();
    if state.sent_lines == 0 {
        let described = cluster.describe().await?;
        let topic = described.topic.clone().unwrap_or_default();
        state.cluster_id = cluster_id;
        state.topic_id = topic.id;
        state.sent_records = vec![0; topic.partitions.len()];
        return Ok((described, register(cluster, state).await?));
    }

    let cluster = cluster.topic_id(state.topic_id);
    let is_other_cluster = cluster_id != state.cluster_id;
    let described = match cluster.describe_for_produce(Some(state.producer_id)).await {
        Ok(described) => described,
        Err(Error::Server(
            ApiError::ProducerForgotten { .. } | ApiError::TopicDeleted { .. } | ApiError::UnknownTopic { .. },
        )) if is_other_cluster => {
            return Err(Lost::OtherCluster { before: state.cluster_id.clone(), now: cluster_id });
        }
        Err(Error::Server(ApiError::TopicDeleted { name } | ApiError::UnknownTopic { name, .. })) => {
            return Err(Lost::TopicDeleted { name });
        }
        Err(Error::Server(ApiError::ProducerForgotten { .. })) if state.acked_lines == state.sent_lines => {
            let described = cluster.describe().await?;
            if let Some(witness) = state.witness {
                witness.check(&cluster, &described).await?;
            }
            return Ok((described, register(&cluster, state).await?));
        }
        Err(Error::Server(ApiError::ProducerForgotten { .. })) => {
            return Err(Lost::Forgotten { first: state.acked_lines.saturating_add(1), last: state.sent_lines });
        }
        Err(error) => return Err(error.into()),
    };

    let sequence = |(partition, sent): (usize, &u32)| {
        let position = described.producer.get(partition)?;
        (position.epoch == 0 && position.next_sequence <= *sent).then_some(position.next_sequence)
    };
    let sequences: Vec<u32> =
        state.sent_records.iter().enumerate().map(sequence).collect::<Option<_>>().ok_or(Lost::Outdated)?;
    // Producer ids are random. So another cluster that knows this one was restored or recovered from the first cluster.
    // It has all that came before the registration, and may lack lines that were acknowledged later.
    if is_other_cluster {
        state.cluster_id = cluster_id;
        state.acked_lines = state.earlier_lines;
    }
    Ok((described, sequences))
}

/// Begins a producer after the sent lines, all of which are in the log.
async fn register(cluster: &Cluster, state: &mut State) -> Result<Vec<u32>, Error> {
    state.producer_id = cluster.register_producer().await?;
    state.earlier_lines = state.sent_lines;
    state.sent_records.fill(0);
    Ok(state.sent_records.clone())
}
