//! seedlog has no consumer groups yet, and refuses each request that needs one.
//!
//! FindCoordinator succeeds, because librdkafka sends it for each reader, also for one that needs no group. After an
//! error that clients retry, librdkafka waits for ever in `subscribe`, and for 45 s in `close`. Any other error reaches
//! each reader. librdkafka also waits for ever unless the node announces all six APIs of this file.

use super::error::KafkaError;
use super::handler::Handler;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    ByTopic, CommitResult, CommittedOffset, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    MemberResponse, OffsetCommitRequest, OffsetCommitResponse, OffsetFetchRequest, OffsetFetchResponse,
    SyncGroupRequest, SyncGroupResponse,
};
use std::sync::Once;

/// These responses have no message, so the node also logs the reason.
fn refuse(handler: &Handler) -> ErrorCode {
    static LOGGED: Once = Once::new();
    let what = "seedlog has no consumer groups yet: assign the partitions and their offsets in the client, and set \
        enable.auto.commit=false";
    LOGGED.call_once(|| tracing::warn!("refused the request of a Kafka client: {what}"));
    handler.code(KafkaError::new(ErrorCode::UNSUPPORTED_VERSION, what))
}

pub fn join(handler: &Handler, _: JoinGroupRequest) -> JoinGroupResponse {
    JoinGroupResponse { error: refuse(handler), ..Default::default() }
}

pub fn sync(handler: &Handler, _: SyncGroupRequest) -> SyncGroupResponse {
    SyncGroupResponse { error: refuse(handler), ..Default::default() }
}

pub fn heartbeat(handler: &Handler, _: HeartbeatRequest) -> MemberResponse {
    MemberResponse { error: refuse(handler), ..Default::default() }
}

pub fn leave(handler: &Handler, _: LeaveGroupRequest) -> MemberResponse {
    MemberResponse { error: refuse(handler), ..Default::default() }
}

pub fn commit(handler: &Handler, request: OffsetCommitRequest) -> OffsetCommitResponse {
    let error = refuse(handler);
    let topics = each_partition(request.topics, |it| CommitResult { partition: it.partition, error });
    OffsetCommitResponse { topics, ..Default::default() }
}

/// After the answer "nothing is committed", a reader would start at the end, and skip records without an error.
pub fn committed(handler: &Handler, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let (error, asked) = (refuse(handler), request.topics.unwrap_or_default());
    let topics = each_partition(asked, |partition| CommittedOffset { partition, error, ..Default::default() });
    OffsetFetchResponse { topics, error, ..Default::default() }
}

fn each_partition<A, B>(topics: Vec<ByTopic<A>>, answer: impl Fn(A) -> B + Copy) -> Vec<ByTopic<B>> {
    let topic =
        |ByTopic::<A> { name, partitions }| ByTopic { name, partitions: partitions.into_iter().map(answer).collect() };
    topics.into_iter().map(topic).collect()
}
