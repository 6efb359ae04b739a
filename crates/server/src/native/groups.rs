//! The handlers of `log.v1.GroupService`, which list, describe and delete consumer groups, and read and commit their
//! offsets. Joining a group is possible only through the Kafka protocol.

use crate::diagnostics::Diagnostics;
use crate::error::malformed;
use crate::groups::{by_topic, describe, partition_progress};
use crate::limits::LIST_PAGE_BYTES;
use crate::queues::level_obstacle;
use crate::queues::settings::check_change;
use crate::service::{AuthorizedTopic, Service, bookmark_message};
#[cfg(feature = "http")]
use crate::transactions::blocking_transactions;
use prost::Message as _;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    CommitOffsetsRequest, CommitOffsetsResponse, DeleteGroupRequest, DeleteGroupResponse, DescribeGroupRequest,
    DescribeGroupResponse, GetOffsetsRequest, GetOffsetsResponse, Group, ListGroupsRequest, ListGroupsResponse,
    PartitionOffset, SetShareGroupRequest, SetShareGroupResponse, ShareGroup, TopicOffsets,
};
use seedlog_auth::Permission;
use seedlog_broker::Topic;
use seedlog_raft::ProposeError;
use seedlog_state::groups::queue::QueueChange;
use seedlog_state::groups::{Committer, GroupOffset};
use seedlog_state::refusal::Refusal;
use seedlog_state::topics::PartitionId;
use std::collections::{BTreeMap, BTreeSet};

/// The memory that the removal of one offset takes until the log has it.
const REMOVAL_BYTES: usize = 64;
/// No member has a longer id.
const MEMBER_ID_BYTES_MAX: usize = 256;

/// Returns a group's committed offsets, for one topic or for all that the caller may see.
///
/// # Errors
/// Any [`ApiError`].
pub async fn get_offsets(service: &Service, request: GetOffsetsRequest) -> Result<GetOffsetsResponse, ApiError> {
    service.open_group(Permission::DESCRIBE_OFFSETS, &request.group)?;
    service.check_bookmarks(&request.bookmarks).await?;

    let named = match &request.topic {
        Some(name) => Some(service.open(Permission::DESCRIBE_OFFSETS, name)?.confirmed(request.topic_id).await?),
        None => {
            service.confirm().await?;
            None
        }
    };

    let (groups, topics) = service.monitor().groups();
    let group = groups.get(&request.group);
    let partitions: Vec<PartitionId> = match named {
        Some(topic) => {
            let deleted = || ApiError::TopicDeleted { name: request.topic.unwrap_or_default() };
            topics.get(topic.id()).ok_or_else(deleted)?.partitions.to_vec()
        }
        None => group.iter().flat_map(|group| group.offsets.keys()).copied().collect(),
    };
    let visible = by_topic(
        &topics,
        partitions,
        |name| service.may(Permission::DESCRIBE_OFFSETS, name),
        |it| partition_progress(group, it),
    );
    Ok(GetOffsetsResponse { topics: visible, bookmark: service.bookmark() })
}

/// Validates the offsets and commits them atomically.
///
/// # Errors
/// Any [`ApiError`]. After [`ApiError::OutcomeUnknown`] the offsets may or may not be committed.
pub async fn commit_offsets(
    service: &Service,
    request: CommitOffsetsRequest,
) -> Result<CommitOffsetsResponse, ApiError> {
    let group = service.open_group(Permission::READ, &request.group)?;
    service.check_bookmarks(&request.bookmarks).await?;

    let mut committed_by = committer(&request)?;
    let topics = request.topics;
    // Charge the decoded lists, which stay in memory while the call waits for the leader. They can be far larger
    // than the request, where an empty element takes two bytes.
    let elements = topics.capacity() + topics.iter().map(|topic| topic.partitions.capacity()).sum::<usize>();
    let _charge = service.caller().account.charge(elements * size_of::<TopicOffsets>());

    let mut offsets = BTreeMap::new();
    let mut is_confirmed = false;
    let mut topic_names = Vec::new();
    for TopicOffsets { topic: name, topic_id, partitions, mirror_claim } in topics {
        let opened = service.open(Permission::READ, &name)?;
        // Local state suffices if this call has already caught up with the leader, or if the request has the topic
        // id and all its offsets are valid here.
        let local = opened.local(topic_id).filter(|topic| {
            is_confirmed || (topic_id.is_some() && partitions.iter().all(|it| check_offset(&opened, topic, it).is_ok()))
        });
        let topic = match local {
            Some(topic) => topic,
            None => {
                let confirmed = opened.confirmed(topic_id).await?;
                is_confirmed = true;
                confirmed
            }
        };

        if let Committer::Mirror { claims, .. } = &mut committed_by
            && let Some(claim) = mirror_claim
        {
            claims.insert(topic.id(), claim);
        }
        for given in partitions {
            let id = check_offset(&opened, &topic, &given)?;
            let committed =
                GroupOffset { offset: given.offset.cast_signed(), metadata: given.metadata.into(), is_copied: false };
            if offsets.insert(id, Some(committed)).is_some() {
                let what = format!("partition {} of {:?} has two offsets", given.partition, opened.name());
                return Err(malformed(what));
            }
        }
        topic_names.push(opened.name().to_owned());
    }
    if offsets.is_empty() {
        return Err(malformed("the commit has no offset"));
    }

    // As a consumer group, it would refuse the workers for which it has been configured.
    let is_new = service.monitor().groups().0.get(&request.group).is_none();
    if committed_by == Committer::NonMember && is_new && !share_settings(service, &request.group).is_empty() {
        let queue = service.open_group(Permission::READ, &request.group)?.queue();
        queue.change(QueueChange::Create).await.map_err(|error| service.propose_error(error, &request.group))?;
    }

    match group.commit(committed_by, offsets).await {
        Ok(bookmark) => Ok(CommitOffsetsResponse { bookmark: bookmark.map(bookmark_message) }),
        // These refusals are about one of the topics, but do not say which.
        Err(
            error @ ProposeError::Refused(Refusal::UnknownTopic | Refusal::NotMirrored | Refusal::StaleClaim { .. }),
        ) => Err(service.propose_error(error, &format!("{:.500}", topic_names.join(" or ")))),
        Err(error) => Err(service.propose_error(error, &request.group)),
    }
}

/// Returns one page of the groups that the caller may see, optionally only those that consume a given topic.
///
/// # Errors
/// If the caller has no permission at all or none for the requested topic, or if there is no leader.
pub async fn list_groups(
    service: &Service,
    diagnostics: &Diagnostics,
    request: ListGroupsRequest,
) -> Result<ListGroupsResponse, ApiError> {
    let topic_filter = request.topic.as_ref().map(|name| service.open(Permission::DESCRIBE, name)).transpose()?;
    let is_shown = |topic: &str| match &topic_filter {
        Some(wanted) => wanted.name() == topic,
        None => service.may_see_topic(topic),
    };

    service.confirm().await?;
    let _permit = diagnostics.acquire_offset_scan_permit().await;
    let (groups, topics) = service.monitor().groups();
    let mut list = ListGroupsResponse::default();
    let mut bytes = 0;
    let settings = service.monitor().state().queue_settings;
    let mut names: BTreeSet<&str> = groups.iter().map(|(name, _)| name).collect();
    names.extend(settings.names().filter(|_| request.include_settings));
    list.has_hidden_groups = request.after.is_empty() && names.iter().any(|name| !service.may_see_group(name));
    for name in names.into_iter().filter(|name| *name > &*request.after && service.may_see_group(name)) {
        list.has_more = bytes > LIST_PAGE_BYTES.get();
        if list.has_more {
            break;
        }
        let group = match groups.get(name) {
            Some(group) => describe(name, group, &topics, is_shown),
            None => Group { name: name.to_owned(), share: Some(ShareGroup::default()), ..Group::default() },
        };
        let group = with_progress(service, diagnostics, with_settings(service, group));
        if topic_filter.is_none() || !group.topics.is_empty() {
            bytes += group.encoded_len();
            list.groups.push(group);
        }
        seedlog_runtime::yield_now().await;
    }
    Ok(list)
}

/// Returns a group's members, offsets and lag.
///
/// # Errors
/// Any [`ApiError`]; [`ApiError::UnknownGroup`] if the group does not exist.
pub async fn describe_group(
    service: &Service,
    diagnostics: &Diagnostics,
    request: DescribeGroupRequest,
) -> Result<DescribeGroupResponse, ApiError> {
    let name = request.group;
    let opened = service.open_group(Permission::DESCRIBE_GROUP, &name)?;
    service.confirm().await?;
    let waits_for_joins = opened.waits_for_joins().await;
    let _permit = diagnostics.acquire_offset_scan_permit().await;
    let (groups, topics) = service.monitor().groups();
    let Some(stored) = groups.get(&name) else { return Err(ApiError::UnknownGroup { name }) };

    let mut group = with_settings(service, describe(&name, stored, &topics, |topic| service.may_see_topic(topic)));
    group.is_rebalancing |= waits_for_joins;
    Ok(DescribeGroupResponse { group: Some(with_progress(service, diagnostics, group)), bookmark: service.bookmark() })
}

/// Changes the settings of a share group, and creates it on request.
///
/// # Errors
/// Any [`ApiError`]; [`ApiError::InvalidConfig`] for an invalid name or value.
pub async fn set_share_group(
    service: &Service,
    request: SetShareGroupRequest,
) -> Result<SetShareGroupResponse, ApiError> {
    let SetShareGroupRequest { group: name, configs, create } = request;
    if create {
        let queue = service.open_group(Permission::READ, &name)?.queue();
        if let Some(what) = level_obstacle(service).await? {
            return Err(ApiError::GroupRefused { name, what });
        }
        queue.change(QueueChange::Create).await.map_err(|error| service.propose_error(error, &name))?;
    } else {
        service.open_group(Permission::DESCRIBE_CONFIGS, &name)?;
    }
    if !configs.is_empty() {
        let values = configs.into_iter().map(|config| (config.name, config.value)).collect();
        check_change(service, &name, values).await?.commit(service).await?;
    }
    service.confirm().await?;
    Ok(SetShareGroupResponse { settings: share_settings(service, &name) })
}

fn share_settings(service: &Service, group: &str) -> BTreeMap<String, String> {
    let table = service.monitor().state().queue_settings;
    table.of(group).values.iter().map(|(key, value)| (key.name().to_owned(), value.clone())).collect()
}

fn with_settings(service: &Service, mut group: Group) -> Group {
    if let Some(share) = &mut group.share {
        share.settings = share_settings(service, &group.name);
    }
    group
}

#[cfg(feature = "http")]
fn with_progress(service: &Service, diagnostics: &Diagnostics, group: Group) -> Group {
    let mut group = diagnostics.progress.annotate(group);
    for topic in group.topics.iter_mut().filter(|it| it.status() == seedlog_api::v1::ConsumerStatus::Blocked) {
        // The description has all partitions, in the order of their numbers.
        let is_waiting = |number: &u32| topic.partitions.get(*number as usize).is_some_and(|it| it.lag_ms == Some(0));
        for mut transaction in blocking_transactions(service, topic.id) {
            transaction.partitions.retain(is_waiting);
            if !transaction.partitions.is_empty() {
                topic.blocking_transactions.push(transaction);
            }
        }
    }
    group
}

/// The simulation does not sample the progress of groups.
#[cfg(not(feature = "http"))]
fn with_progress(_: &Service, _: &Diagnostics, group: Group) -> Group {
    group
}

/// Deletes a group, or only its offsets for one topic if the request names one.
///
/// # Errors
/// As [`describe_group`]; [`ApiError::GroupRefused`] while the group has members.
pub async fn delete_group(service: &Service, request: DeleteGroupRequest) -> Result<DeleteGroupResponse, ApiError> {
    let group = service.open_group(Permission::DELETE, &request.group)?;
    let deleted = match &request.topic {
        Some(name) => {
            let topic = service.open(Permission::READ, name)?.confirmed(None).await?.id();
            let (groups, topics) = service.monitor().groups();
            if groups.get(&request.group).is_none() {
                return Err(ApiError::UnknownGroup { name: request.group.clone() });
            }
            let partitions = topics.get(topic).map(|topic| topic.partitions.to_vec()).unwrap_or_default();
            let _charge = service.caller().account.charge(partitions.len() * REMOVAL_BYTES);
            group.commit(Committer::NonMember, partitions.into_iter().map(|id| (id, None)).collect()).await.map(drop)
        }
        None => group.delete().await,
    };
    deleted.map_err(|error| service.propose_error(error, &request.group))?;
    Ok(DeleteGroupResponse {})
}

/// Determines whether a member, a standalone consumer or a mirror commits. A mirror's claims are left empty, to be
/// filled in once the topic ids are known.
fn committer(request: &CommitOffsetsRequest) -> Result<Committer, ApiError> {
    let CommitOffsetsRequest { topics, member_id, generation, fencing_token, forward_only, .. } = request;
    if *forward_only && member_id.is_empty() {
        return Err(malformed("forward_only is set without member_id"));
    }

    let has_claim = |topic: &TopicOffsets| topic.mirror_claim.is_some();
    if topics.iter().any(has_claim) {
        if !member_id.is_empty() || !topics.iter().all(has_claim) {
            return Err(malformed("mirror_claim is set with member_id, or only for some of the topics"));
        }
        return Ok(Committer::Mirror { claims: BTreeMap::new(), fencing_token: *fencing_token });
    }
    if fencing_token.is_some() {
        return Err(malformed("fencing_token is set without mirror_claim"));
    }

    match member_id.len() {
        0 => Ok(Committer::NonMember),
        1..=MEMBER_ID_BYTES_MAX if *forward_only => {
            Ok(Committer::AdvancingMember { generation: *generation, id: member_id.clone(), instance_id: None })
        }
        1..=MEMBER_ID_BYTES_MAX => {
            Ok(Committer::Member { generation: *generation, id: member_id.clone(), instance_id: None })
        }
        bytes => Err(malformed(format!("member_id has {bytes} bytes, the limit is {MEMBER_ID_BYTES_MAX}"))),
    }
}

/// Checks an offset to commit, and returns the id of its partition. An offset past the end is refused, because the
/// group would skip future records.
fn check_offset(opened: &AuthorizedTopic<'_>, topic: &Topic, given: &PartitionOffset) -> Result<PartitionId, ApiError> {
    let partition = opened.partition_of(topic, Some(given.partition))?.partition;
    let (first, next) = partition.local_range().map_err(|_| opened.deleted())?;
    if given.offset > next {
        return Err(ApiError::OffsetOutOfRange { asked: given.offset, first, next, bookmark: None });
    }
    Ok(partition.id())
}
