//! Calls that describe and change topics.

use crate::client::Client;
use crate::error::Error;
use crate::target::Target;
use seedlog_api::v1::{
    ConfigChange, ContinueAtRequest, CreateTopicRequest, DeleteTopicRequest, DescribeTopicRequest,
    DescribeTopicResponse, GetTopicDefaultsRequest, GetTopicDefaultsResponse, ListTopicsRequest, ListTopicsResponse,
    SetTopicDefaultsRequest, SetTopicRequest, Topic, TopicChange, TrimRequest,
};

impl Client {
    /// Creates the topic of [`Client::topic`].
    ///
    /// # Errors
    /// [`ApiError::TopicExists`](crate::ApiError::TopicExists), and those of [`Client::set_topic`].
    pub async fn create_topic(&self, settings: TopicChange) -> Result<Topic, Error> {
        let request = CreateTopicRequest { topic: self.target.topic.clone(), settings: Some(settings) };
        let call = |request| async { self.admin.clone().create_topic(request).await };
        require_topic(self.unary(request, call).await?.topic)
    }

    /// Returns the cluster's defaults for the topics that have no setting of their own.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn topic_defaults(&self) -> Result<GetTopicDefaultsResponse, Error> {
        let call = |request| async { self.admin.clone().get_topic_defaults(request).await };
        self.unary(GetTopicDefaultsRequest {}, call).await
    }

    /// Sets or removes defaults for `retention.ms`, `retention.bytes` and `max.message.bytes`. They also apply to existing
    /// topics, so a lower retention deletes records.
    ///
    /// # Errors
    /// [`ApiError::InvalidConfig`](crate::ApiError::InvalidConfig) for another setting or an invalid value.
    /// [`ApiError::Malformed`](crate::ApiError::Malformed) if the cluster has a feature level below 6. It is safe to
    /// retry the call.
    pub async fn set_topic_defaults(&self, configs: Vec<ConfigChange>) -> Result<(), Error> {
        let call = |request| async { self.admin.clone().set_topic_defaults(request).await };
        self.unary(SetTopicDefaultsRequest { configs }, call).await.map(drop)
    }

    /// Changes all settings that `change` names, or none. Returns the topic after the change.
    ///
    /// # Errors
    /// [`ApiError::TopicRefused`](crate::ApiError::TopicRefused) names the value and the limit.
    /// [`ApiError::Fenced`](crate::ApiError::Fenced) if the topic has a newer token. If [`Error::outcome`] is unknown,
    /// the log may have made the change.
    pub async fn set_topic(&self, change: TopicChange) -> Result<Topic, Error> {
        let Target { topic, topic_id, .. } = self.target.clone();
        let call = |request| async { self.admin.clone().set_topic(request).await };
        require_topic(self.unary(SetTopicRequest { topic, topic_id, change: Some(change) }, call).await?.topic)
    }

    /// Deletes the topic with all its records. Returns the topic as it was.
    ///
    /// # Errors
    /// If [`Error::outcome`] is unknown, the topic may be deleted. With [`Client::topic_id`], it is safe to retry the
    /// call.
    pub async fn delete_topic(&self) -> Result<Topic, Error> {
        let Target { topic, topic_id, .. } = self.target.clone();
        let call = |request| async { self.admin.clone().delete_topic(request).await };
        require_topic(self.unary(DeleteTopicRequest { topic, topic_id }, call).await?.topic)
    }

    /// Deletes the records of the partition before `first_offset`. Returns the new first offset.
    ///
    /// # Errors
    /// [`Error::out_of_range`] returns the valid offsets if `first_offset` is past the end. Nothing is deleted then.
    /// If [`Error::outcome`] is unknown, the records may be deleted.
    pub async fn trim(&self, first_offset: u64) -> Result<u64, Error> {
        let Target { topic, topic_id, partition } = self.target.clone();
        let call = |request| async { self.admin.clone().trim(request).await };
        Ok(self.unary(TrimRequest { topic, topic_id, partition, first_offset }, call).await?.first_offset)
    }

    /// Moves the end of a mirrored partition forward to `offset`, which deletes all its records. If the partition is
    /// empty afterwards, it stores `source_clean_end`: the offset up to which the mirror's source was compacted.
    ///
    /// # Errors
    /// [`ApiError::ExpectedOffset`](crate::ApiError::ExpectedOffset) if the partition ends later, and those of
    /// [`Client::trim`].
    pub async fn continue_at(
        &self,
        offset: u64,
        expected_offset: Option<u64>,
        fencing_token: Option<u64>,
        mirror_claim: u32,
        source_clean_end: Option<u64>,
    ) -> Result<(), Error> {
        let Target { topic, topic_id, partition } = self.target.clone();
        let call = |request| async { self.admin.clone().continue_at(request).await };
        let request = ContinueAtRequest {
            topic,
            topic_id,
            partition,
            offset,
            expected_offset,
            fencing_token,
            mirror_claim,
            source_clean_end,
        };
        self.unary(request, call).await.map(|_| ())
    }

    /// Returns the topics that the caller may use.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn list_topics(&self) -> Result<ListTopicsResponse, Error> {
        let mut topics: Vec<Topic> = Vec::new();
        loop {
            let after = topics.last().map(|last| last.name.clone()).unwrap_or_default();
            let call = |request| async { self.admin.clone().list_topics(request).await };
            let page = self.unary(ListTopicsRequest { after }, call).await?;
            let has_more = page.has_more && !page.topics.is_empty();
            topics.extend(page.topics);
            if !has_more {
                return Ok(ListTopicsResponse { topics, ..page });
            }
        }
    }

    /// Returns the id, the partitions and the settings of the topic.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn info(&self) -> Result<Topic, Error> {
        require_topic(self.describe().await?.topic)
    }

    /// Like [`Client::info`], but the node does not ask the leader, so the result may be stale. With
    /// [`Client::topic_id`], the returned offsets can be read from this node without a leader.
    pub async fn local_info(&self) -> Result<Topic, Error> {
        let request = DescribeTopicRequest { local: true, ..DescribeTopicRequest::default() };
        require_topic(self.call_describe_topic(request).await?.topic)
    }

    /// Like [`Client::info`], with the limits of the node.
    pub async fn describe(&self) -> Result<DescribeTopicResponse, Error> {
        self.call_describe_topic(DescribeTopicRequest::default()).await
    }

    /// Like [`Client::describe`], but creates the topic if a produce would create it. With a `producer_id`, the
    /// response has the position of this producer in each partition.
    ///
    /// # Errors
    /// [`ApiError::ProducerForgotten`](crate::ApiError::ProducerForgotten) if the log does not know the producer.
    pub async fn describe_for_produce(&self, producer_id: Option<u64>) -> Result<DescribeTopicResponse, Error> {
        let producer_id = producer_id.unwrap_or(0);
        self.call_describe_topic(DescribeTopicRequest {
            producer_id,
            for_produce: true,
            ..DescribeTopicRequest::default()
        })
        .await
    }

    /// Calls `DescribeTopic` with the topic and the bookmarks of this client.
    async fn call_describe_topic(&self, request: DescribeTopicRequest) -> Result<DescribeTopicResponse, Error> {
        let Target { topic, topic_id, .. } = self.target.clone();
        let mut bookmarks = self.call_bookmarks();
        let request = DescribeTopicRequest { topic, topic_id, bookmarks: bookmarks.for_request(), ..request };

        let call = |request| async { self.admin.clone().describe_topic(request).await };
        let response = self.unary(request, call).await?;
        bookmarks.note_response(response.bookmark);
        Ok(response)
    }
}

/// Returns the topic of a response. Fails if it is missing or has no partitions.
pub(crate) fn require_topic(topic: Option<Topic>) -> Result<Topic, Error> {
    topic.filter(|topic| !topic.partitions.is_empty()).ok_or(Error::BadResponse { what: "no topic with a partition" })
}
