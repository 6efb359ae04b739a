//! The partitions of one fetch, and its progress in each.
//!
//! A consumer names all its partitions in every request, and most of them are idle. So permissions and names are looked
//! up once for each topic, and the offsets of all partitions come from one view of the state.

use super::{byte_limit, is_by_id, isolation};
use crate::kafka::error::KafkaError;
use crate::kafka::handler::Handler;
use crate::kafka::leader_change::LeaderChangeNotice;
use crate::kafka::redirects::bytes_behind;
use crate::kafka::topic_id::resolve_uuid;
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_broker::{ReadView, Topic};
use seedlog_kafka::Batches;
use seedlog_kafka::messages::{FetchPartition, FetchRequest, FetchTopic, FetchedPartition};
use seedlog_state::topics::{Isolation, PartitionState};

/// The memory charged for each partition of a request, for its cursor, its read and its part of the response.
const CURSOR_BYTES: usize = 768;

pub(super) struct FetchCursors {
    /// The topics that exist and that the caller may read.
    pub topics: Vec<OpenedTopic>,
    /// One for each partition, in the order of the request.
    pub parts: Vec<CursorOrError>,
    pub isolation: Isolation,
}

pub(super) struct OpenedTopic {
    pub name: String,
    pub handle: Topic,
}

/// The state of one requested partition: its cursor, or the error to report for it.
pub(super) type CursorOrError = Result<FetchCursor, KafkaError>;

/// The progress of a request in one partition.
pub(super) struct FetchCursor {
    /// The position of its topic in [`FetchCursors::topics`].
    pub topic: usize,
    /// The number of the partition in its topic.
    pub number: u32,
    /// The partition in the newest state that the request has seen.
    pub partition: PartitionState,
    isolation: Isolation,
    /// The offset in the request.
    pub requested_offset: u64,
    /// The next offset to read.
    pub next: u64,
    /// How many bytes the client still accepts from this partition.
    pub bytes_left: usize,
    pub batches: Batches,
    /// The broker that the client should ask instead. Clients drop the records that come with a redirect.
    pub redirect: Option<i32>,
}

impl FetchCursors {
    /// Checks the permissions and looks up the partitions. Their offsets are checked by [`FetchCursors::take_view`].
    pub async fn open(
        handler: &mut Handler,
        request: &FetchRequest,
        leader_change: &LeaderChangeNotice,
        is_confirmed: &mut bool,
    ) -> FetchCursors {
        let partition_count = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        handler.charge_memory(partition_count * CURSOR_BYTES).await;

        let mut may_serve = leader_change.check(&handler.service);
        if may_serve.is_ok() && !*is_confirmed && partition_count > 0 {
            may_serve = handler.confirm().await;
            *is_confirmed = may_serve.is_ok();
        }

        let isolation = isolation(request.isolation_level);
        let mut cursors = FetchCursors { topics: Vec::new(), parts: Vec::with_capacity(partition_count), isolation };
        for topic in request.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
            let opened = match &may_serve {
                Ok(()) => open_topic(handler, topic).await,
                Err(error) => Err(error.clone()),
            };
            match opened {
                Ok(opened) => cursors.add_topic(opened, &topic.partitions),
                Err(error) => cursors.parts.extend(topic.partitions.iter().map(|_| Err(error.clone()))),
            }
        }
        cursors
    }

    fn add_topic(&mut self, topic: OpenedTopic, partitions: &[FetchPartition]) {
        for asked in partitions {
            let number = asked.partition.cast_unsigned();
            let Some(id) = topic.handle.partition_id(number) else {
                let partitions = topic.handle.partitions();
                let unknown = ApiError::UnknownPartition { name: topic.name.clone(), partition: number, partitions };
                self.parts.push(Err(unknown.into()));
                continue;
            };

            self.parts.push(Ok(FetchCursor {
                topic: self.topics.len(),
                number,
                partition: PartitionState { id, ..PartitionState::default() },
                isolation: self.isolation,
                requested_offset: asked.offset.cast_unsigned(),
                next: asked.offset.cast_unsigned(),
                bytes_left: byte_limit(asked.max_bytes),
                batches: Batches::default(),
                redirect: None,
            }));
        }
        self.topics.push(topic);
    }

    /// Takes a view of the state and updates the cursors from it. Those whose topic is deleted or whose offset is out
    /// of range become errors. Returns `None` if the request has no readable topic.
    pub async fn take_view(&mut self, handler: &Handler) -> Option<ReadView> {
        let view = self.update()?;
        if self.parts.iter().flatten().all(FetchCursor::is_in_range) {
            return Some(view);
        }

        // This node may lag.
        drop(view);
        let confirmation = handler.confirm().await;
        let view = self.update()?;
        for part in &mut self.parts {
            if let Ok(cursor) = part
                && !cursor.is_in_range()
            {
                *part = Err(confirmation.clone().err().unwrap_or_else(|| cursor.out_of_range_error()));
            }
        }
        Some(view)
    }

    fn update(&mut self) -> Option<ReadView> {
        let ids = self.parts.iter().flatten().map(|cursor| cursor.partition.id);
        let view = self.topics.first()?.handle.read_view(ids);
        for part in &mut self.parts {
            let Ok(cursor) = part else { continue };
            match view.partition(cursor.partition.id) {
                Some(partition) => cursor.partition = *partition,
                None => *part = Err(ApiError::TopicDeleted { name: self.topics[cursor.topic].name.clone() }.into()),
            }
        }
        Some(view)
    }

    /// Whether waiting could add to the response. After an error, a size limit or a redirect, it is sent at once.
    /// Only an empty response waits for the bucket, also after a failure: some clients would repeat it without a pause.
    pub fn can_wait(&self, is_response_empty: bool) -> bool {
        let is_idle = |it: &FetchCursor| !it.has_unread_records() || (is_response_empty && it.is_at_evicted_record());
        self.parts.iter().all(|part| match part {
            Ok(cursor) => is_idle(cursor) && cursor.redirect.is_none(),
            Err(KafkaError { cause, .. }) => {
                is_response_empty
                    && matches!(cause, ApiError::TierUnavailable { .. } | ApiError::EvictedRecordLost { .. })
            }
        })
    }
}

/// Checks the permission, and looks up the topic in the local state. If that lacks the topic or one of the requested
/// partitions, the node catches up with the leader first.
async fn open_topic(handler: &Handler, topic: &FetchTopic<FetchPartition>) -> Result<OpenedTopic, KafkaError> {
    let resolved = if is_by_id(handler) { Some(resolve_uuid(handler, topic.id).await?) } else { None };
    let name = resolved.as_ref().map_or(topic.name.as_str(), |resolved| &resolved.name);
    let authorized = handler.open(Permission::READ, name).await?;

    let has_all = |local: &Topic| topic.partitions.iter().all(|it| it.partition.cast_unsigned() < local.partitions());
    let handle = match authorized.local(None).filter(has_all) {
        Some(local) => local,
        None => handler.confirmed_topic(&authorized).await?,
    };
    if resolved.as_ref().is_some_and(|resolved| resolved.id != handle.id()) {
        return Err(authorized.deleted().into());
    }
    Ok(OpenedTopic { name: name.to_owned(), handle })
}

impl FetchCursor {
    /// The offset after the last one that the client may read.
    pub fn end(&self) -> u64 {
        self.partition.readable_end(self.isolation)
    }

    pub fn has_unread_records(&self) -> bool {
        self.next < self.end()
    }

    pub fn is_at_evicted_record(&self) -> bool {
        self.partition.is_evicted(self.next)
    }

    /// An offset that an open transaction holds back is valid: the fetch waits there.
    fn is_in_range(&self) -> bool {
        (self.partition.first_offset..=self.partition.next_offset).contains(&self.next)
    }

    fn out_of_range_error(&self) -> KafkaError {
        let PartitionState { first_offset, next_offset, .. } = self.partition;
        ApiError::OffsetOutOfRange { asked: self.next, first: first_offset, next: next_offset, bookmark: None }.into()
    }

    pub fn backlog_bytes(&self) -> u64 {
        if self.has_unread_records() { bytes_behind(&self.partition, self.next) } else { 0 }
    }

    pub fn into_response(self) -> FetchedPartition {
        FetchedPartition {
            high_watermark: self.partition.next_offset.cast_signed(),
            last_stable_offset: self.partition.stable_end().cast_signed(),
            log_start_offset: self.partition.first_offset.cast_signed(),
            preferred_read_replica: self.redirect.unwrap_or(-1),
            batches: self.batches,
            ..FetchedPartition::default()
        }
    }
}
