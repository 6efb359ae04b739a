//! Builds the responses with which a node refuses a request.

use crate::commands::dev::kafka_frame::KafkaRequest;
use seedlog_kafka::messages::*;
use seedlog_kafka::{Api, ErrorCode};

/// The error with which a node refuses such a request during a leader change.
pub fn error_of_leader_change(api: Api) -> ErrorCode {
    match api {
        Api::Produce | Api::Fetch => ErrorCode::NOT_LEADER_OR_FOLLOWER,
        Api::ShareFetch | Api::ShareAcknowledge => ErrorCode::SHARE_SESSION_NOT_FOUND,
        _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
    }
}

/// Returns `None` if the request is malformed, or if its API gets no such fault.
pub fn refuse(request: &KafkaRequest<'_>, error: ErrorCode) -> Option<Vec<u8>> {
    let refused = |partition| CommitResult { partition, error };

    let response = match request.api {
        Api::Produce => {
            let refused =
                |it: ProducePartition| ProducedPartition { partition: it.partition, error, ..Default::default() };
            let topics = for_each_partition(request.decode::<ProduceRequest>()?.topics, refused);
            request.response(&ProduceResponse { topics, ..Default::default() })
        }
        Api::Fetch => request.response(&refuse_fetch(request.decode()?, error)),
        Api::OffsetCommit => {
            let topics =
                for_each_partition(request.decode::<OffsetCommitRequest>()?.topics, |it| refused(it.partition));
            request.response(&OffsetCommitResponse { topics, ..Default::default() })
        }
        Api::TxnOffsetCommit => {
            let topics = request.decode::<TxnOffsetCommitRequest>()?.topics;
            let topics = for_each_partition(topics, |it| refused(it.partition));
            request.response(&TxnOffsetCommitResponse { topics, ..Default::default() })
        }
        Api::AddPartitionsToTxn => {
            let topics = for_each_partition(request.decode::<AddPartitionsToTxnRequest>()?.topics, refused);
            request.response(&AddPartitionsToTxnResponse { topics, ..Default::default() })
        }
        Api::AddOffsetsToTxn => request.response(&AddOffsetsToTxnResponse { error, ..Default::default() }),
        Api::EndTxn => request.response(&EndTxnResponse { error, ..Default::default() }),
        Api::InitProducerId => request.response(&InitProducerIdResponse { error, ..Default::default() }),
        Api::Heartbeat => request.response(&HeartbeatResponse { error, ..Default::default() }),
        Api::ConsumerGroupHeartbeat | Api::ShareGroupHeartbeat => {
            request.response(&ConsumerGroupHeartbeatResponse { error, ..Default::default() })
        }
        Api::ShareFetch => request.response(&ShareFetchResponse { error, ..Default::default() }),
        Api::ShareAcknowledge => request.response(&ShareAcknowledgeResponse { error, ..Default::default() }),
        _ => return None,
    };
    Some(response)
}

fn refuse_fetch(request: FetchRequest, error: ErrorCode) -> FetchResponse {
    let refused = |it: FetchPartition| FetchedPartition { partition: it.partition, error, ..Default::default() };
    let topics = request.topics.into_iter().map(|FetchTopic { name, id, partitions }| FetchTopic {
        name,
        id,
        partitions: partitions.into_iter().map(refused).collect(),
    });
    FetchResponse { topics: topics.collect(), ..Default::default() }
}

fn for_each_partition<P, R>(topics: Vec<ByTopic<P>>, result: impl Fn(P) -> R) -> Vec<ByTopic<R>> {
    let of_topic = |ByTopic { name, partitions }: ByTopic<P>| ByTopic {
        name,
        partitions: partitions.into_iter().map(&result).collect(),
    };
    topics.into_iter().map(of_topic).collect()
}
