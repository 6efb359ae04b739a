//! DescribeQuorum: shows the Raft group as the metadata quorum of a Kafka cluster. Its offsets are entry indexes.

use super::brokers::Brokers;
use super::error::KafkaError;
use super::handler::Handler;
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    Broker, ByTopic, DescribeQuorumRequest, DescribeQuorumResponse, DescribedQuorum, METADATA_TOPIC, QuorumListener,
    QuorumNode, QuorumQuery, QuorumReplica,
};
use seedlog_raft::{Member, broker_id};
use seedlog_runtime::clock;

pub async fn describe(handler: &Handler, request: DescribeQuorumRequest) -> DescribeQuorumResponse {
    try_describe(handler, request).await.unwrap_or_else(|error| {
        let (error, error_message) = handler.report(Some(error));
        DescribeQuorumResponse { error, error_message, ..Default::default() }
    })
}

async fn try_describe(handler: &Handler, request: DescribeQuorumRequest) -> Result<DescribeQuorumResponse, KafkaError> {
    handler.check_cluster(Permission::DESCRIBE_CLUSTER)?;
    let the_log = ByTopic { name: METADATA_TOPIC.to_owned(), partitions: vec![QuorumQuery { partition: 0 }] };
    if request.topics != [the_log] {
        return Ok(unknown_partitions(request));
    }

    handler.confirm().await?;
    let partitions = vec![describe_quorum(handler).await?];
    let node = |Broker { id, host, port, .. }| QuorumNode {
        id,
        listeners: vec![QuorumListener { name: "CONTROLLER".to_owned(), host, port: port as u16 }],
    };
    Ok(DescribeQuorumResponse {
        topics: vec![ByTopic { name: METADATA_TOPIC.to_owned(), partitions }],
        nodes: Brokers::for_caller(&handler.service, true).listed.into_iter().map(node).collect(),
        ..Default::default()
    })
}

async fn describe_quorum(handler: &Handler) -> Result<DescribedQuorum, KafkaError> {
    let monitor = handler.service.monitor();
    // The status comes first, so that the high watermark is not beyond the ends of the logs.
    let status = monitor.status();
    let log_ends = monitor.log_ends().await;
    let high_watermark = status.committed_index.map_or(0, |index| index + 1);
    let now_ms = clock::wall_ms().cast_signed();

    let replica = |member: &Member| {
        let log_end = log_ends.get(&member.node_id);
        // The leader keeps no such times, so only a member that is caught up now has them.
        let caught_up_ms = if log_end.is_some_and(|end| *end >= high_watermark) { now_ms } else { -1 };
        QuorumReplica {
            id: broker_id(member.node_id),
            log_end_offset: log_end.map_or(-1, |end| end.cast_signed()),
            last_fetch_timestamp: caught_up_ms,
            last_caught_up_timestamp: caught_up_ms,
            ..Default::default()
        }
    };
    Ok(DescribedQuorum {
        leader_id: broker_id(status.leader_id.ok_or(ApiError::NoLeader)?),
        leader_epoch: status.term.try_into().unwrap_or(i32::MAX),
        high_watermark: high_watermark.cast_signed(),
        voters: status.members.iter().filter(|member| member.voter).map(replica).collect(),
        observers: status.members.iter().filter(|member| !member.voter).map(replica).collect(),
        ..Default::default()
    })
}

/// As in Kafka, all partitions fail unless the request names only that of the log.
fn unknown_partitions(request: DescribeQuorumRequest) -> DescribeQuorumResponse {
    let error = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    let unknown = |QuorumQuery { partition }| DescribedQuorum { partition, error, ..Default::default() };
    let topics = request.topics.into_iter().map(|ByTopic { name, partitions }| ByTopic {
        name,
        partitions: partitions.into_iter().map(unknown).collect(),
    });
    DescribeQuorumResponse { topics: topics.collect(), ..Default::default() }
}
