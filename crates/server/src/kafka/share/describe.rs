//! ShareGroupDescribe.

use super::not_found;
use crate::groups::assigned_partitions;
use crate::kafka::error::KafkaError;
use crate::kafka::frame::ELEMENT_BYTES;
use crate::kafka::groups::queue_state_name;
use crate::kafka::handler::Handler;
use crate::kafka::operations;
use crate::kafka::topic_id::uuid;
use seedlog_auth::Permission;
use seedlog_kafka::messages::{
    DescribedShareGroup, DescribedShareMember, NamedPartitions, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
    TopicList,
};
use seedlog_kafka::{ErrorCode, Tagged};

/// Kafka's only assignor for share groups.
const ASSIGNOR: &str = "simple";

pub async fn describe(handler: &mut Handler, request: ShareGroupDescribeRequest) -> ShareGroupDescribeResponse {
    let mut response = ShareGroupDescribeResponse::default();
    for name in request.groups {
        let mut group = describe_group(handler, &name).await.unwrap_or_else(|error| {
            let (error, error_message) = handler.report(Some(error.for_coordinator_api()));
            DescribedShareGroup { error, error_message, ..Default::default() }
        });
        if request.include_authorized_operations && group.error == ErrorCode::NONE {
            group.authorized_operations = operations::of_group(&handler.service, &name);
        }
        response.groups.push(DescribedShareGroup { name, ..group });
    }
    response
}

async fn describe_group(handler: &mut Handler, name: &str) -> Result<DescribedShareGroup, KafkaError> {
    handler.open_group(Permission::DESCRIBE_GROUP, name).await?;
    handler.confirm().await?;
    let (groups, topics) = handler.service.monitor().groups();
    let (group, queue) = groups.queue(name).ok_or_else(|| not_found(name))?;
    let epoch = queue.epoch.cast_signed();

    let mut members = Vec::new();
    for (id, member) in &queue.members {
        let mut assignment = Vec::new();
        for (topic, partitions) in assigned_partitions(group, member, &topics) {
            let name = topics.get(topic).map(|topic| topic.name.to_string()).unwrap_or_default();
            handler.open(Permission::DESCRIBE, &name).await?;
            handler.charge_memory(ELEMENT_BYTES + 8 * partitions.len()).await;
            assignment.push(NamedPartitions { topic_id: uuid(&handler.service, topic), name, partitions });
        }
        handler.charge_memory(ELEMENT_BYTES * (1 + member.topics.len())).await;
        members.push(DescribedShareMember {
            member_id: id.to_string(),
            rack_id: member.rack_id.clone(),
            member_epoch: epoch,
            client_id: member.client_id.clone(),
            // Kafka shows the address as Java prints it.
            client_host: format!("/{}", member.client_host),
            topics: member.topics.iter().cloned().collect(),
            assignment: Tagged(TopicList { topics: assignment }),
        });
    }
    Ok(DescribedShareGroup {
        state: queue_state_name(queue).to_owned(),
        group_epoch: epoch,
        assignment_epoch: epoch,
        assignor: ASSIGNOR.to_owned(),
        members,
        ..Default::default()
    })
}
