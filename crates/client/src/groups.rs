//! Calls that read and change consumer groups. [`Consumer`](crate::Consumer) is a member of one.

use crate::client::Client;
use crate::error::Error;
use crate::target::Target;
use seedlog_api::v1::{
    CommitOffsetsRequest, DeleteGroupRequest, DescribeGroupRequest, GetOffsetsRequest, Group, GroupTopic,
    ListGroupsRequest, PartitionOffset, SetShareGroupRequest, TopicOffsets,
};
use std::collections::BTreeMap;

impl Client {
    /// Returns all partitions of the topic, with the committed offsets of `group`. The group need not exist.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn committed(&self, group: &str) -> Result<GroupTopic, Error> {
        let Target { topic, topic_id, .. } = self.target.clone();
        let mut bookmarks = self.call_bookmarks();
        let request = GetOffsetsRequest {
            group: group.to_owned(),
            topic: Some(topic),
            topic_id,
            bookmarks: bookmarks.for_request(),
        };

        let call = |request| async { self.groups.clone().get_offsets(request).await };
        let mut response = self.unary(request, call).await?;
        bookmarks.note_response(response.bookmark);
        response.topics.pop().ok_or(Error::BadResponse { what: "no topic with offsets" })
    }

    /// Commits offsets of the topic for a consumer that is not a member: all or none. Each is the offset of the next
    /// record to read. It is safe to retry the call.
    ///
    /// # Errors
    /// [`ApiError::GroupRefused`](crate::ApiError::GroupRefused) while the group has members, or if it exceeds a limit.
    /// [`Error::out_of_range`] for an offset past the end of its partition.
    pub async fn commit(&self, group: &str, offsets: Vec<PartitionOffset>) -> Result<(), Error> {
        let topics = vec![self.target.offsets(offsets)];
        self.commit_offsets(CommitOffsetsRequest { group: group.to_owned(), topics, ..Default::default() }).await
    }

    /// Like [`Client::commit`], with all fields of the request.
    pub async fn commit_offsets(&self, mut request: CommitOffsetsRequest) -> Result<(), Error> {
        let mut bookmarks = self.call_bookmarks();
        request.bookmarks.extend(bookmarks.for_request());

        let call = |request| async { self.groups.clone().commit_offsets(request).await };
        let response = self.unary(request, call).await?;
        bookmarks.note_response(response.bookmark);
        Ok(())
    }

    /// Returns the groups that the caller may use, by name.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn list_groups(&self) -> Result<Vec<Group>, Error> {
        self.list_group_pages(false).await
    }

    pub(crate) async fn list_group_pages(&self, include_settings: bool) -> Result<Vec<Group>, Error> {
        let mut all: Vec<Group> = Vec::new();
        loop {
            let after = all.last().map(|last| last.name.clone()).unwrap_or_default();
            let call = |request| async { self.groups.clone().list_groups(request).await };
            let page = self.unary(ListGroupsRequest { after, topic: None, include_settings }, call).await?;
            let has_more = page.has_more && !page.groups.is_empty();
            all.extend(page.groups);
            if !has_more {
                return Ok(all);
            }
        }
    }

    /// Whether there are groups that the caller may not see.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn has_hidden_groups(&self) -> Result<bool, Error> {
        let call = |request| async { self.groups.clone().list_groups(request).await };
        let request = ListGroupsRequest { include_settings: true, ..ListGroupsRequest::default() };
        Ok(self.unary(request, call).await?.has_hidden_groups)
    }

    /// Returns the members of a group, their partitions, the committed offsets and the lag.
    ///
    /// # Errors
    /// [`ApiError::UnknownGroup`](crate::ApiError::UnknownGroup) if the group does not exist.
    pub async fn describe_group(&self, group: &str) -> Result<Group, Error> {
        let call = |request| async { self.groups.clone().describe_group(request).await };
        let described = self.unary(DescribeGroupRequest { group: group.to_owned() }, call).await?;
        described.group.ok_or(Error::BadResponse { what: "no group" })
    }

    /// Deletes a group with its committed offsets, or only its offsets of `topic`.
    ///
    /// # Errors
    /// [`ApiError::GroupRefused`](crate::ApiError::GroupRefused) while the group has members.
    pub async fn delete_group(&self, group: &str, topic: Option<&str>) -> Result<(), Error> {
        let call = |request| async { self.groups.clone().delete_group(request).await };
        let request = DeleteGroupRequest { group: group.to_owned(), topic: topic.map(str::to_owned) };
        self.unary(request, call).await.map(|_| ())
    }

    /// Changes the settings of a share group, and returns those that differ from their defaults.
    ///
    /// # Errors
    /// [`ApiError::InvalidConfig`](crate::ApiError::InvalidConfig) for an invalid name or value.
    pub async fn set_share_group(&self, request: SetShareGroupRequest) -> Result<BTreeMap<String, String>, Error> {
        let call = |request| async { self.groups.clone().set_share_group(request).await };
        Ok(self.unary(request, call).await?.settings)
    }
}

impl Target {
    pub fn offsets(&self, partitions: Vec<PartitionOffset>) -> TopicOffsets {
        TopicOffsets { topic: self.topic.clone(), topic_id: self.topic_id, partitions, mirror_claim: None }
    }
}
