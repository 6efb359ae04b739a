//! The Kafka requests with which intruders (`intruder.rs`) and users test their permissions.

use super::*;
use crate::checks::access::AccessDecision;
use crate::client::kafka::*;
use crate::policy::{READING_USER, rules_for_users};
use seedlog_client::kafka::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest,
    DeleteRecordsRequest, DescribeProducersRequest, DescribeTransactionsRequest, DescribeUserScramCredentialsRequest,
    EndTxnRequest, FETCH_BY_ID_FROM_VERSION, InitProducerIdRequest, JoinGroupRequest, ListTransactionsRequest,
    OffsetDeleteRequest, OffsetFetchRequest, ProducePartition, ProduceRequest, TrimPoint, TxnOffset,
    TxnOffsetCommitRequest,
};
use seedlog_records::Batch;
use seedlog_state::access::{Effect, Mechanism};
use tonic::Status;

/// Succeeds if the node at `at` did the call, or told anything about the topic. The errors are those of gRPC.
pub async fn try_call(call: &str, topic: &str, at: &str) -> Result<(), Status> {
    let name = if topic.is_empty() { TopicPartition::DEFAULT.topic } else { topic };
    let response = async { request(call, name.to_owned(), &mut Connection::open(&Dialer::default(), at).await?).await };
    match response.await.ok().and_then(decision) {
        Some(AccessDecision::Allowed) => Ok(()),
        Some(AccessDecision::Denied | AccessDecision::LoginFailed) => Err(Status::permission_denied("")),
        None => Err(Status::unavailable("")),
    }
}

/// `None` if the node only tells the client to try again.
pub fn decision(code: ErrorCode) -> Option<AccessDecision> {
    match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED
        | ErrorCode::GROUP_AUTHORIZATION_FAILED
        | ErrorCode::CLUSTER_AUTHORIZATION_FAILED
        | ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED => Some(AccessDecision::Denied),
        ErrorCode::SASL_AUTHENTICATION_FAILED => Some(AccessDecision::LoginFailed),
        ErrorCode::NOT_LEADER_OR_FOLLOWER
        | ErrorCode::LEADER_NOT_AVAILABLE
        | ErrorCode::NOT_CONTROLLER
        | ErrorCode::NOT_COORDINATOR
        | ErrorCode::COORDINATOR_NOT_AVAILABLE => None,
        _ => Some(AccessDecision::Allowed),
    }
}

/// Sends the request `call` for the resource `name`.
pub async fn request(call: &str, name: String, connection: &mut Connection) -> io::Result<ErrorCode> {
    Ok(match call {
        "KafkaProduce" => {
            let partitions =
                vec![ProducePartition { partition: 0, batch: Batch::from_iter(["stolen"]).bytes().clone() }];
            let request = ProduceRequest { topics: vec![ByTopic { name, partitions }], ..Default::default() };
            connection.call(&request).await?.topics[0].partitions[0].error
        }
        "KafkaFetch" => {
            connection.limit_version(Api::Fetch, FETCH_BY_ID_FROM_VERSION - 1);
            let topics = vec![FetchTopic { name, partitions: vec![FetchPartition::default()], ..Default::default() }];
            connection.call(&FetchRequest { topics, ..Default::default() }).await?.topics[0].partitions[0].error
        }
        "KafkaDeleteRecords" => {
            let topics = vec![ByTopic { name, partitions: vec![TrimPoint { partition: 0, offset: 1 }] }];
            connection.call(&DeleteRecordsRequest { topics, timeout_ms: 0 }).await?.topics[0].partitions[0].error
        }
        "KafkaJoinGroup" => connection.call(&JoinGroupRequest { group: name, ..Default::default() }).await?.error,
        "KafkaOffsetFetch" => connection.call(&OffsetFetchRequest::of_group(&name, None)).await?.into_single().error,
        "KafkaConsumerGroupHeartbeat" => {
            connection.call(&ConsumerGroupHeartbeatRequest { group: name, ..Default::default() }).await?.error
        }
        "KafkaConsumerGroupDescribe" => {
            let request = ConsumerGroupDescribeRequest { groups: vec![name], ..Default::default() };
            connection.call(&request).await?.groups[0].error
        }
        "KafkaOffsetDelete" => connection.call(&OffsetDeleteRequest { group: name, topics: Vec::new() }).await?.error,
        "KafkaMetadata" => {
            let topics = Some(vec![MetadataTopic::named(name)]);
            connection.call(&MetadataRequest { topics, ..Default::default() }).await?.topics[0].error
        }
        "KafkaBrokers" => {
            let response = connection.call(&MetadataRequest { topics: Some(Vec::new()), ..Default::default() }).await?;
            let tells_nothing = response.cluster_id.is_none() && response.brokers.len() <= 1;
            if tells_nothing { ErrorCode::TOPIC_AUTHORIZATION_FAILED } else { ErrorCode::NONE }
        }
        "KafkaDescribeAcls" => {
            connection.call(&kafka_requests::filter(Effect::Allow, &rules_for_users()[0])).await?.error
        }
        "KafkaCreateAcls" => kafka_requests::create_acl(connection, Effect::Allow, &rules_for_users()[0]).await?,
        "KafkaDeleteAcls" => kafka_requests::delete_acl(connection, Effect::Allow, &rules_for_users()[0]).await?,
        "KafkaDescribeUsers" => connection.call(&DescribeUserScramCredentialsRequest::default()).await?.error,
        "KafkaAlterUsers" => kafka_requests::set_key(connection, READING_USER, Mechanism::Sha256, "stolen").await?,
        other => transaction_request(other, name, connection).await?,
    })
}

/// `name` is that of the transactional id, the topic and the group.
async fn transaction_request(call: &str, name: String, connection: &mut Connection) -> io::Result<ErrorCode> {
    let transactional_id = name.clone();
    Ok(match call {
        "KafkaInitProducerId" => {
            let request = InitProducerIdRequest {
                transactional_id: Some(transactional_id),
                transaction_timeout_ms: 1_000,
                ..Default::default()
            };
            connection.call(&request).await?.error
        }
        "KafkaAddPartitionsToTxn" => {
            let topics = vec![ByTopic { name, partitions: vec![0] }];
            let request = AddPartitionsToTxnRequest { transactional_id, topics, ..Default::default() };
            connection.call(&request).await?.topics[0].partitions[0].error
        }
        "KafkaAddOffsetsToTxn" => {
            connection
                .call(&AddOffsetsToTxnRequest { transactional_id, group: name, ..Default::default() })
                .await?
                .error
        }
        "KafkaTxnOffsetCommit" => {
            let topics = vec![ByTopic { name: name.clone(), partitions: vec![TxnOffset::default()] }];
            let request = TxnOffsetCommitRequest { transactional_id, group: name, topics, ..Default::default() };
            connection.call(&request).await?.topics[0].partitions[0].error
        }
        "KafkaEndTxn" => connection.call(&EndTxnRequest { transactional_id, ..Default::default() }).await?.error,
        "KafkaDescribeTransactions" => {
            let request = DescribeTransactionsRequest { transactional_ids: vec![transactional_id] };
            connection.call(&request).await?.transactions[0].error
        }
        "KafkaListTransactions" => {
            let listed = connection.call(&ListTransactionsRequest::default()).await?.transactions;
            if listed.is_empty() { ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED } else { ErrorCode::NONE }
        }
        "KafkaDescribeProducers" => {
            let topics = vec![ByTopic { name, partitions: vec![0] }];
            connection.call(&DescribeProducersRequest { topics }).await?.topics[0].partitions[0].error
        }
        other => unreachable!("no call {other}"),
    })
}
