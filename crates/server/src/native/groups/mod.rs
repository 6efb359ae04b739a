//! The calls of `log.v1.GroupService`. The members of a group join through `kafka/members.rs`.

mod findings;
mod shown;

pub(crate) use findings::findings;
pub(crate) use shown::{by_topic, committed};
#[cfg(feature = "http")]
pub(crate) use shown::{lag, owners};

use crate::error::malformed;
use crate::limits::LIST_BYTES;
use crate::native::bookmarks::bookmark_message;
use crate::service::Service;
use prost::Message as _;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    CommitOffsetsRequest, CommitOffsetsResponse, DeleteGroupRequest, DeleteGroupResponse, DescribeGroupRequest,
    DescribeGroupResponse, GetOffsetsRequest, GetOffsetsResponse, ListGroupsRequest, ListGroupsResponse,
    PartitionOffset, TopicOffsets,
};
use seedlog_auth::Permission;
use seedlog_broker::Topic;
use seedlog_raft::ProduceError;
use seedlog_state::groups::{Committed, Committer};
use seedlog_state::refusal::Refusal;
use seedlog_state::topics::PartitionId;
use std::collections::BTreeMap;

impl Service {
    /// # Errors
    /// Any [`ApiError`].
    pub async fn get_offsets(&self, request: GetOffsetsRequest) -> Result<GetOffsetsResponse, ApiError> {
        self.open_group(Permission::DESCRIBE_OFFSETS, &request.group)?;
        self.check_bookmarks(&request.bookmarks).await?;

        let named = match &request.topic {
            Some(name) => Some(self.open(Permission::DESCRIBE_OFFSETS, name)?.confirmed(request.topic_id).await?),
            None => {
                self.confirm().await?;
                None
            }
        };

        let (groups, topics) = self.monitor().groups();
        let group = groups.get(&request.group);
        let partitions: Vec<PartitionId> = match named {
            Some(topic) => {
                let deleted = || ApiError::TopicDeleted { name: request.topic.unwrap_or_default() };
                topics.get(topic.id()).ok_or_else(deleted)?.partitions.to_vec()
            }
            None => group.iter().flat_map(|group| group.offsets.keys()).copied().collect(),
        };
        let shown = by_topic(
            &topics,
            partitions,
            |name| self.may(Permission::DESCRIBE_OFFSETS, name),
            |it| committed(group, it),
        );
        Ok(GetOffsetsResponse { topics: shown, bookmark: self.bookmark() })
    }

    /// # Errors
    /// Any [`ApiError`]. After [`ApiError::OutcomeUnknown`] the offsets may or may not be committed.
    pub async fn commit_offsets(&self, request: CommitOffsetsRequest) -> Result<CommitOffsetsResponse, ApiError> {
        let group = self.open_group(Permission::READ, &request.group)?;
        self.check_bookmarks(&request.bookmarks).await?;

        let mut by = committer(&request)?;
        let topics = request.topics;
        // An empty element has two bytes in the request, and the call may wait for the leader with all of them.
        let elements = topics.capacity() + topics.iter().map(|topic| topic.partitions.capacity()).sum::<usize>();
        let _charge = self.caller().account.charge(elements * size_of::<TopicOffsets>());

        let mut offsets = BTreeMap::new();
        let mut is_confirmed = false;
        let mut names = Vec::new();
        for TopicOffsets { topic: name, topic_id, partitions, mirror_claim } in topics {
            let opened = self.open(Permission::READ, &name)?;
            // With the id, this node's own state shows that the offsets are valid.
            let local = opened.local(topic_id).filter(|topic| {
                is_confirmed || (topic_id.is_some() && partitions.iter().all(|it| check(&opened, topic, it).is_ok()))
            });
            let topic = match local {
                Some(topic) => topic,
                None => {
                    let confirmed = opened.confirmed(topic_id).await?;
                    is_confirmed = true;
                    confirmed
                }
            };

            if let Committer::Mirror { claims, .. } = &mut by
                && let Some(claim) = mirror_claim
            {
                claims.insert(topic.id(), claim);
            }
            for given in partitions {
                let id = check(&opened, &topic, &given)?;
                let committed =
                    Committed { offset: given.offset.cast_signed(), metadata: given.metadata.into(), is_copied: false };
                if offsets.insert(id, Some(committed)).is_some() {
                    let what = format!("partition {} of {:?} has two offsets", given.partition, opened.name());
                    return Err(malformed(what));
                }
            }
            names.push(opened.name().to_owned());
        }
        if offsets.is_empty() {
            return Err(malformed("the commit has no offset"));
        }

        match group.commit(by, offsets).await {
            Ok(bookmark) => Ok(CommitOffsetsResponse { bookmark: bookmark.map(bookmark_message) }),
            Err(
                error
                @ ProduceError::Refused(Refusal::UnknownTopic | Refusal::NotMirrored | Refusal::StaleClaim { .. }),
            ) => Err(self.produce_error(error, &format!("{:.500}", names.join(" or ")))),
            Err(error) => Err(self.produce_error(error, &request.group)),
        }
    }

    /// # Errors
    /// If the caller has no permission at all or none for the requested topic, or if there is no leader.
    pub async fn list_groups(&self, request: ListGroupsRequest) -> Result<ListGroupsResponse, ApiError> {
        let only = request.topic.as_ref().map(|name| self.open(Permission::DESCRIBE, name)).transpose()?;
        let is_shown = |topic: &str| only.as_ref().map_or_else(|| self.may_see(topic), |only| only.name() == topic);

        self.confirm().await?;
        let _turn = self.turn_for_all_offsets().await;
        let (groups, topics) = self.monitor().groups();
        let mut list = ListGroupsResponse::default();
        let mut bytes = 0;
        for (name, group) in groups.iter().filter(|(name, _)| *name > &*request.after && self.may_see_group(name)) {
            list.has_more = bytes > LIST_BYTES;
            if list.has_more {
                break;
            }
            let group = shown::group(name, group, &topics, false, is_shown);
            if only.is_none() || !group.topics.is_empty() {
                bytes += group.encoded_len();
                list.groups.push(group);
            }
            seedlog_runtime::yield_now().await;
        }
        Ok(list)
    }

    /// # Errors
    /// Any [`ApiError`]; [`ApiError::UnknownGroup`] if the group does not exist.
    pub async fn describe_group(&self, request: DescribeGroupRequest) -> Result<DescribeGroupResponse, ApiError> {
        let name = request.group;
        let opened = self.open_group(Permission::DESCRIBE_GROUP, &name)?;
        self.confirm().await?;
        let waits = opened.waits_for_joins().await;
        let _turn = self.turn_for_all_offsets().await;
        let (groups, topics) = self.monitor().groups();
        let Some(stored) = groups.get(&name) else { return Err(ApiError::UnknownGroup { name }) };

        let mut group = shown::group(&name, stored, &topics, true, |topic| self.may_see(topic));
        group.is_rebalancing |= waits;
        Ok(DescribeGroupResponse { group: Some(group), bookmark: self.bookmark() })
    }

    /// # Errors
    /// As [`Service::describe_group`]; [`ApiError::GroupRefused`] while the group has members.
    pub async fn delete_group(&self, request: DeleteGroupRequest) -> Result<DeleteGroupResponse, ApiError> {
        let group = self.open_group(Permission::DELETE, &request.group)?;
        let deleted = match &request.topic {
            Some(name) => {
                let topic = self.open(Permission::READ, name)?.confirmed(None).await?.id();
                let (groups, topics) = self.monitor().groups();
                if groups.get(&request.group).is_none() {
                    return Err(ApiError::UnknownGroup { name: request.group.clone() });
                }
                let partitions = topics.get(topic).map(|topic| topic.partitions.to_vec()).unwrap_or_default();
                let _counted = self.caller().account.charge(partitions.len() * REMOVAL_BYTES);
                group
                    .commit(Committer::NonMember, partitions.into_iter().map(|id| (id, None)).collect())
                    .await
                    .map(drop)
            }
            None => group.delete().await,
        };
        deleted.map_err(|error| self.produce_error(error, &request.group))?;
        tracing::info!(group = request.group, topic = request.topic, "a client has deleted the offsets of a group");
        Ok(DeleteGroupResponse {})
    }
}

/// The memory that the removal of one offset takes until the log has it.
const REMOVAL_BYTES: usize = 64;
/// No member has a longer id.
const MEMBER_ID_BYTES_MAX: usize = 256;

/// Who commits. The caller adds the claims of a mirror, when it has the ids of the topics.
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

/// The id of the partition. An offset past its end is a mistake, and would make the group skip future records.
fn check(opened: &crate::open::Opened<'_>, topic: &Topic, given: &PartitionOffset) -> Result<PartitionId, ApiError> {
    let partition = opened.partition_of(topic, Some(given.partition))?.partition;
    let (first, next) = partition.local_range().map_err(|_| opened.deleted())?;
    if given.offset > next {
        return Err(ApiError::OffsetOutOfRange { asked: given.offset, first, next, bookmark: None });
    }
    Ok(partition.id())
}
