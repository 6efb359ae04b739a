//! The late requests of a mirror of another source, which saw a topic before its current mirror claimed or filled it.
//! Each request is valid except for one outdated condition, and the destination must refuse it.

use super::{MIRROR, cluster};
use crate::client::address;
use crate::plan::Plan;
use crate::world::World;
use seedlog_api::v1::admin_client::AdminClient;
use seedlog_api::v1::group_service_client::GroupServiceClient;
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{
    CommitOffsetsRequest, ContinueAtRequest, MirrorConditions, PartitionOffset, ProduceRequest, Record,
    SetTopicRequest, Topic, TopicChange, TopicOffsets,
};
use seedlog_runtime::rpc::channel;
use tonic::{Code, Status};

#[derive(Debug, Clone, Copy)]
enum StaleCall {
    Append,
    ContinueAt,
    CommitOffsets,
    ClaimWithOldNumber,
    ClaimWithOldEnds,
}

const CALLS: [StaleCall; 5] = [
    StaleCall::Append,
    StaleCall::ContinueAt,
    StaleCall::CommitOffsets,
    StaleCall::ClaimWithOldNumber,
    StaleCall::ClaimWithOldEnds,
];

/// Makes each call once, for the first copy that has had records.
pub async fn run(destination: &Plan, world: &World) {
    let Ok(listed) = cluster::connect(MIRROR, destination).list_topics().await else { return };
    let Some(copy) = listed.topics.iter().find(|topic| topic.mirror_claim > 0 && end_offset_sum(topic) > 0) else {
        return;
    };

    let at = address(destination.site, 1);
    for call in CALLS {
        match send(call, copy, &at).await {
            Ok(()) => {
                world.fail("mirror", format!("the copy of {} accepts {call:?} from a stale mirror", copy.name));
                return;
            }
            Err(status) if status.code() == Code::Aborted => world.count("stale_mirror_refused"),
            Err(status) => world.event(format!("mirror: a stale {call:?} fails: {}", status.message())),
        }
    }
}

async fn send(call: StaleCall, copy: &Topic, at: &str) -> Result<(), Status> {
    let channel = channel(at).expect("an address");
    let mut log = LogClient::new(channel.clone());
    let mut admin = AdminClient::new(channel.clone());
    let mut groups = GroupServiceClient::new(channel);

    let topic = copy.name.clone();
    let topic_id = Some(copy.id);
    let end = copy.partitions[0].next_offset;
    let old_claim = copy.mirror_claim - 1;
    match call {
        StaleCall::Append => {
            let request = ProduceRequest {
                topic,
                topic_id,
                partition: Some(0),
                record: Some(Record { value: "from another source".into(), ..Record::default() }),
                expected_offset: Some(end),
                mirror_claim: Some(old_claim),
                ..ProduceRequest::default()
            };
            log.produce(request).await.map(drop)
        }
        StaleCall::ContinueAt => {
            let request = ContinueAtRequest {
                topic,
                topic_id,
                partition: Some(0),
                offset: end + 1,
                mirror_claim: old_claim,
                ..ContinueAtRequest::default()
            };
            admin.continue_at(request).await.map(drop)
        }
        StaleCall::CommitOffsets => {
            let partitions = vec![PartitionOffset::default()];
            let topics = vec![TopicOffsets { topic, topic_id, partitions, mirror_claim: Some(old_claim) }];
            let request = CommitOffsetsRequest { group: "stale".to_owned(), topics, ..CommitOffsetsRequest::default() };
            groups.commit_offsets(request).await.map(drop)
        }
        StaleCall::ClaimWithOldNumber => {
            admin.set_topic(takeover(copy, old_claim, end_offset_sum(copy))).await.map(drop)
        }
        StaleCall::ClaimWithOldEnds => {
            let request = takeover(copy, copy.mirror_claim, end_offset_sum(copy) - 1);
            admin.set_topic(request).await.map(drop)
        }
    }
}

fn takeover(copy: &Topic, claim: u32, end_offset_sum: u64) -> SetTopicRequest {
    let conditions = MirrorConditions { claim, fencing_token: None, end_offset_sum: Some(end_offset_sum) };
    let change = TopicChange {
        mirror_of: Some("other/0".to_owned()),
        mirror_conditions: Some(conditions),
        ..TopicChange::default()
    };
    SetTopicRequest { topic: copy.name.clone(), topic_id: Some(copy.id), change: Some(change) }
}

fn end_offset_sum(topic: &Topic) -> u64 {
    topic.partitions.iter().map(|partition| partition.next_offset).sum()
}
