//! ListGroups, DescribeGroups and DeleteGroups. They show the log, so a new member shows only when all members have joined.

use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use crate::open::TO_DESCRIBE_A_GROUP;
use bytes::Bytes;
use seedlog_auth::Action;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    DeleteGroupsRequest, DeleteGroupsResponse, DeletedGroup, DescribeGroupsRequest, DescribeGroupsResponse,
    DescribedGroup, DescribedMember, ListGroupsRequest, ListGroupsResponse, ListedGroup,
};
use seedlog_log::Generation;
use std::sync::Arc;

/// Admin clients ask each broker, and some of them do not remove repeats. So only the coordinator lists the groups.
pub async fn list(handler: &mut Handler, _: ListGroupsRequest) -> ListGroupsResponse {
    let service = &handler.service.clone();
    match handler.confirm().await {
        Err(error) if error.code.is_retriable() => {
            let error = handler.code(error.retried_as(ErrorCode::COORDINATOR_NOT_AVAILABLE));
            ListGroupsResponse { error, ..ListGroupsResponse::default() }
        }
        _ if !super::brokers::is_coordinator(service) => ListGroupsResponse::default(),
        _ => {
            let (groups, _) = service.monitor().groups();
            let bytes = groups.iter().map(|(name, group)| name.len() + group.generation.protocol_type.len());
            handler.count(bytes.map(|bytes| 2 * bytes + ELEMENT_BYTES / 4).sum()).await;
            let listed = groups.iter().filter(|(name, _)| service.may_see_group(name)).map(|(name, group)| {
                ListedGroup { name: name.to_owned(), protocol_type: group.generation.protocol_type.clone() }
            });
            ListGroupsResponse { groups: listed.collect(), ..ListGroupsResponse::default() }
        }
    }
}

pub async fn describe(handler: &mut Handler, request: DescribeGroupsRequest) -> DescribeGroupsResponse {
    let mut response = DescribeGroupsResponse::default();
    for name in request.groups {
        let group = match generation(handler, &name).await {
            Ok(Some(generation)) => {
                handler.count(2 * generation.bytes() + generation.members.len() * ELEMENT_BYTES).await;
                described(&generation)
            }
            Ok(None) => DescribedGroup { state: "Dead".to_owned(), ..DescribedGroup::default() },
            Err(error) => DescribedGroup { error: handler.code(error.of_coordinator()), ..DescribedGroup::default() },
        };
        response.groups.push(DescribedGroup { name, ..group });
    }
    response
}

async fn generation(handler: &Handler, name: &str) -> Result<Option<Arc<Generation>>, KafkaError> {
    handler.open_group(&TO_DESCRIBE_A_GROUP, name).await?;
    handler.confirm().await?;
    Ok(handler.service.monitor().groups().0.get(name).map(|group| group.generation.clone()))
}

fn described(generation: &Generation) -> DescribedGroup {
    let state = match generation.is_assigned {
        _ if generation.members.is_empty() => "Empty",
        _ if generation.has_lost_members() => "PreparingRebalance",
        true => "Stable",
        false => "CompletingRebalance",
    };
    let members = generation.present().map(|member| DescribedMember {
        member_id: member.id.clone(),
        instance_id: member.instance_id.clone(),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        subscription: Bytes::copy_from_slice(&member.subscription),
        assignment: Bytes::copy_from_slice(&member.assignment),
    });
    DescribedGroup {
        state: state.to_owned(),
        protocol_type: generation.protocol_type.clone(),
        protocol: generation.protocol.clone(),
        members: members.collect(),
        ..DescribedGroup::default()
    }
}

pub async fn delete(handler: &Handler, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let mut response = DeleteGroupsResponse::default();
    for name in request.groups {
        let deleted = async {
            let group = handler.open_group(&[Action::Admin], &name).await?;
            handler.confirm().await?;
            group.delete().await.map_err(|error| KafkaError::of_group(&handler.service, error, &name))
        };
        let error = deleted.await.map_or_else(|error| handler.code(error.of_coordinator()), |()| ErrorCode::NONE);
        response.groups.push(DeletedGroup { name, error });
    }
    response
}
