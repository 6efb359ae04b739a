//! ListGroups, DescribeGroups and DeleteGroups.
//!
//! Members are reported from the replicated state, not from the coordinator's memory. A new classic member therefore
//! appears only after all members have joined and the new generation is committed.

use super::brokers::is_coordinator;
use super::duplicates::distinct;
use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use super::operations;
use crate::service::Service;
use bytes::Bytes;
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    DeleteGroupsRequest, DeleteGroupsResponse, DeletedGroup, DescribeGroupsRequest, DescribeGroupsResponse,
    DescribedGroup, DescribedMember, ListGroupsRequest, ListGroupsResponse, ListedGroup,
};
use seedlog_state::groups::queue::Queue;
use seedlog_state::groups::{Generation, MemberTable, Members};
use std::collections::BTreeSet;

const EMPTY: &str = "Empty";
const STABLE: &str = "Stable";
const PREPARING: &str = "PreparingRebalance";
/// From this version on, DescribeGroups reports a missing group as an error (KIP-1043).
const NOT_FOUND_FROM_VERSION: i16 = 6;

/// Handles ListGroups. Admin clients ask every broker, and some do not remove duplicates, so all nodes except the
/// coordinator return an empty list.
pub async fn list(handler: &mut Handler, request: ListGroupsRequest) -> ListGroupsResponse {
    let service = &handler.service.clone();
    if let Err(error) = handler.confirm().await
        && error.code.is_retriable()
    {
        let error = handler.report_code(error.with_retry_code(ErrorCode::COORDINATOR_NOT_AVAILABLE));
        return ListGroupsResponse { error, ..ListGroupsResponse::default() };
    }
    if !is_coordinator(service) {
        return ListGroupsResponse::default();
    }

    let (groups, _) = service.monitor().groups();
    let bytes = groups.iter().map(|(name, group)| name.len() + group.members.protocol_type().len());
    handler.charge_memory(bytes.map(|bytes| 2 * bytes + ELEMENT_BYTES / 2).sum()).await;

    let states = NameFilter::new(&request.states);
    let types = NameFilter::new(&request.group_types);
    let may_list = |name| service.may(Permission::LIST_GROUP, &seedlog_auth::group(name));
    let visible =
        groups.iter().filter(|(name, group)| types.matches(group.members.rebalance_protocol()) && may_list(name));
    let listed = visible.map(|(name, group)| ListedGroup {
        name: name.to_owned(),
        protocol_type: group.members.protocol_type().to_owned(),
        state: match &group.members {
            Members::Classic(generation) => state_name(service, name, generation).to_owned(),
            Members::Consumer(table) => table_state_name(table).to_owned(),
            Members::Share(queue) => queue_state_name(queue).to_owned(),
        },
        group_type: group.members.rebalance_protocol().to_owned(),
    });
    let listed = listed.filter(|group| states.matches(&group.state));
    ListGroupsResponse { groups: listed.collect(), ..ListGroupsResponse::default() }
}

/// A case-insensitive filter for group states or group types. An empty filter matches everything.
struct NameFilter(BTreeSet<String>);

impl NameFilter {
    fn new(words: &[String]) -> NameFilter {
        NameFilter(words.iter().map(|word| word.trim().to_ascii_lowercase()).collect())
    }

    fn matches(&self, word: &str) -> bool {
        self.0.is_empty() || self.0.contains(&word.to_ascii_lowercase())
    }
}

pub async fn describe(handler: &mut Handler, request: DescribeGroupsRequest) -> DescribeGroupsResponse {
    let mut response = DescribeGroupsResponse::default();
    for name in request.groups {
        let mut group = match confirmed_members(handler, &name).await {
            Ok(Some(Members::Classic(generation))) => {
                handler.charge_memory(2 * generation.bytes() + generation.members.len() * ELEMENT_BYTES).await;
                describe_generation(&generation, state_name(&handler.service, &name, &generation))
            }
            Ok(Some(_)) => describe_missing_group(handler, &name, "is not a classic group"),
            Ok(None) => describe_missing_group(handler, &name, "not found"),
            Err(error) => {
                DescribedGroup { error: handler.report_code(error.for_coordinator_api()), ..DescribedGroup::default() }
            }
        };
        if request.include_authorized_operations && group.error == ErrorCode::NONE {
            group.authorized_operations = operations::of_group(&handler.service, &name);
        }
        response.groups.push(DescribedGroup { name, ..group });
    }
    response
}

fn describe_missing_group(handler: &Handler, name: &str, why: &str) -> DescribedGroup {
    let not_found = || KafkaError::new(ErrorCode::GROUP_ID_NOT_FOUND, format!("Group {name} {why}."));
    let (error, error_message) = handler.report((handler.version >= NOT_FOUND_FROM_VERSION).then(not_found));
    DescribedGroup { error, error_message, state: "Dead".to_owned(), ..DescribedGroup::default() }
}

/// The members of a group according to the leader. `None` if there is no such group.
pub async fn confirmed_members(handler: &Handler, name: &str) -> Result<Option<Members>, KafkaError> {
    handler.open_group(Permission::DESCRIBE_GROUP, name).await?;
    handler.confirm().await?;
    Ok(handler.service.monitor().groups().0.get(name).map(|group| group.members.clone()))
}

/// Kafka's name for the current state of a group that uses the consumer protocol.
pub fn table_state_name(table: &MemberTable) -> &'static str {
    if table.is_empty() {
        EMPTY
    } else if table.is_reconciled() {
        STABLE
    } else {
        "Reconciling"
    }
}

pub fn queue_state_name(queue: &Queue) -> &'static str {
    if queue.members.is_empty() { EMPTY } else { STABLE }
}

/// Kafka's name for the current state of a classic group.
fn state_name(service: &Service, name: &str, generation: &Generation) -> &'static str {
    if service.broker_status().waits_for_joins(name) {
        PREPARING
    } else if generation.members.is_empty() {
        EMPTY
    } else if generation.has_lost_members() {
        PREPARING
    } else if generation.is_assigned {
        STABLE
    } else {
        "CompletingRebalance"
    }
}

fn describe_generation(generation: &Generation, state: &str) -> DescribedGroup {
    // As in Kafka, a group shows its protocol and the subscriptions only between rebalances.
    let is_stable = state == STABLE;
    let members = generation.present_members().map(|member| DescribedMember {
        member_id: member.id.clone(),
        instance_id: member.instance_id.clone(),
        client_id: member.client_id.clone(),
        // Kafka shows the address as Java prints it.
        client_host: format!("/{}", member.client_host),
        subscription: if is_stable { Bytes::copy_from_slice(&member.subscription) } else { Bytes::new() },
        assignment: Bytes::copy_from_slice(&member.assignment),
    });
    DescribedGroup {
        state: state.to_owned(),
        protocol_type: generation.protocol_type.clone(),
        protocol: if is_stable { generation.protocol.clone() } else { String::new() },
        members: members.collect(),
        ..DescribedGroup::default()
    }
}

pub async fn delete(handler: &Handler, request: DeleteGroupsRequest) -> DeleteGroupsResponse {
    let mut response = DeleteGroupsResponse::default();
    for name in distinct(&request.groups, |name| name).into_iter().cloned() {
        let deleted = delete_one(handler, &name).await;
        response.groups.push(DeletedGroup { name, error: handler.report_coordinator_code(deleted) });
    }
    response
}

async fn delete_one(handler: &Handler, name: &str) -> Result<(), KafkaError> {
    let group = handler.open_group(Permission::DELETE, name).await?;
    handler.confirm().await?;
    group.delete().await.map_err(|error| KafkaError::of_group(&handler.service, error, name))
}
