//! Determines where `produce --resume` continues. The producer's next sequence number in each partition tells how many
//! lines the log has. If the cluster no longer knows the producer, the saved cluster id and bookmark tell why.

use super::state::ResumeState;
use crate::failure::Failure;
use seedlog_client::{ApiError, Bookmark, DescribeTopicResponse, Error, TopicClient};

/// Why the resume position cannot be determined.
#[derive(Debug, thiserror::Error)]
pub enum PositionError {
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
    ProducerForgotten { first: u64, last: u64 },
    #[error("the producer's position in the log does not match the state file, so that file is an outdated copy")]
    OutdatedState,
    #[error("the cluster was rolled back to an earlier copy of its data, and may have lost lines of earlier runs")]
    RolledBack,
}

/// A bookmark after the acknowledged lines. `None` if the producer has sent none, or the cluster does not respond.
/// `cluster` must share its bookmarks with [`find`] and the producer.
///
/// # Errors
/// If the cluster was rolled back during the run.
pub async fn bookmark_after_run(client: &TopicClient, state: &ResumeState) -> Result<Option<Bookmark>, Failure> {
    if state.sent_lines == state.earlier_lines {
        return Ok(None);
    }
    match client.describe().await {
        Ok(described) => Ok(described.bookmark),
        Err(error) if error.is_other_history() => Err(Failure::new(
            "the cluster was rolled back to an earlier copy of its data, and may have lost acknowledged lines; run the \
             command again",
        )),
        Err(_) => Ok(None),
    }
}

/// Returns the topic's description and, for each partition, the number of records that the log has from the producer in
/// `state`. Registers a new producer on the first run, or if the old one was forgotten after a complete run.
pub async fn find(
    client: &TopicClient,
    state: &mut ResumeState,
) -> Result<(DescribeTopicResponse, Vec<u32>), PositionError> {
    let cluster_id =
        client.cluster().members().await?.own_entry().map(|own| own.cluster_id.clone()).unwrap_or_default();
    if state.sent_lines == 0 {
        let described = client.describe().await?;
        let topic = described.topic.clone().unwrap_or_default();
        state.cluster_id = cluster_id;
        state.topic_id = topic.id;
        state.sent_records = vec![0; topic.partitions.len()];
        return Ok((described, register_new_producer(client, state).await?));
    }

    let client = client.topic_id(state.topic_id);
    let is_other_cluster = cluster_id != state.cluster_id;
    let described = match client.describe_for_produce(Some(state.producer_id)).await {
        Ok(described) => described,
        Err(Error::Server(
            ApiError::ProducerForgotten { .. } | ApiError::TopicDeleted { .. } | ApiError::UnknownTopic { .. },
        )) if is_other_cluster => {
            return Err(PositionError::OtherCluster { before: state.cluster_id.clone(), now: cluster_id });
        }
        Err(Error::Server(ApiError::TopicDeleted { name } | ApiError::UnknownTopic { name, .. })) => {
            return match check_history(&client, state).await {
                Ok(())
                | Err(PositionError::Call(Error::Server(
                    ApiError::TopicDeleted { .. } | ApiError::UnknownTopic { .. },
                ))) => Err(PositionError::TopicDeleted { name }),
                Err(position_error) => Err(position_error),
            };
        }
        Err(Error::Server(ApiError::ProducerForgotten { .. })) if state.acked_lines == state.sent_lines => {
            let described = client.describe().await?;
            check_history(&client, state).await?;
            return Ok((described, register_new_producer(&client, state).await?));
        }
        Err(Error::Server(ApiError::ProducerForgotten { .. })) => {
            check_history(&client, state).await?;
            return Err(PositionError::ProducerForgotten {
                first: state.acked_lines.saturating_add(1),
                last: state.sent_lines,
            });
        }
        Err(error) => return Err(error.into()),
    };

    let sequence = |(partition, sent): (usize, &u32)| {
        let position = described.producer.get(partition)?;
        (position.epoch == 0 && position.next_sequence <= *sent).then_some(position.next_sequence)
    };
    let sequences: Vec<u32> = state
        .sent_records
        .iter()
        .enumerate()
        .map(sequence)
        .collect::<Option<_>>()
        .ok_or(PositionError::OutdatedState)?;
    // Producer ids are random, so another cluster that knows this producer was restored or recovered from the original.
    // It has all lines from before the producer's registration, but may lack those acknowledged later.
    if is_other_cluster {
        state.cluster_id = cluster_id;
        state.acked_lines = state.earlier_lines;
        state.bookmark = None;
    }
    Ok((described, sequences))
}

/// Detects a rollback with the saved bookmark. This works even for a deleted topic, as nodes check the bookmark first.
async fn check_history(client: &TopicClient, state: &ResumeState) -> Result<(), PositionError> {
    let Some(text) = &state.bookmark else { return Ok(()) };
    let bookmark: Bookmark = text.parse().map_err(Error::Server)?;

    match client.with_bookmarks(bookmark.into()).describe().await {
        Err(error) if error.is_other_history() => Err(PositionError::RolledBack),
        Err(error) => Err(error.into()),
        Ok(_) => Ok(()),
    }
}

/// Registers a producer for the remaining lines, and returns its initial sequences. All sent lines must be in the log.
async fn register_new_producer(client: &TopicClient, state: &mut ResumeState) -> Result<Vec<u32>, Error> {
    state.producer_id = client.cluster().register_producer().await?;
    state.earlier_lines = state.sent_lines;
    state.sent_records.fill(0);
    Ok(state.sent_records.clone())
}
