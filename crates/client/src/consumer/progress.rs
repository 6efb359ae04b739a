//! The state that a consumer shares with its background task (`member.rs`), and the commit of its offsets. The consumer
//! advances the processed offsets at each poll; both of them can commit.

use crate::cluster::TopicClient;
use crate::error::Error;
use seedlog_api::ApiError;
use seedlog_api::v1::{CommitOffsetsRequest, PartitionOffset};
use seedlog_runtime::clock::Instant;
use seedlog_runtime::watch;
use std::collections::BTreeMap;

pub struct ConsumerState {
    /// The client for the topic. It is pinned to the topic id, and shares its bookmarks with the tail.
    pub topic: TopicClient,
    pub group: String,
    pub progress: watch::Sender<MemberProgress>,
    /// The earliest time at which the session can expire. After that, another member may own the partitions.
    pub session_end: watch::Sender<Option<Instant>>,
    /// Held during a commit, so that commits are sent one at a time and in order.
    pub commit_lock: tokio::sync::Mutex<()>,
}

#[derive(Default)]
pub struct MemberProgress {
    /// Empty until the group has given the member an id.
    pub member_id: String,
    /// The generation that assigned the partitions.
    pub generation: i32,
    pub partitions: BTreeMap<u32, PartitionProgress>,
    /// The member waits for the next generation.
    pub is_joining: bool,
    /// For each partition, an offset that the group is known to have reached. The member continues there if the group
    /// loses its offsets, for example by expiring while the member is disconnected. Applying the configured start again
    /// could skip records.
    pub reached: BTreeMap<u32, u64>,
}

/// The progress in one partition. As in Kafka, both values are the offset of the next record to read.
pub struct PartitionProgress {
    pub processed: u64,
    pub committed: Option<u64>,
}

pub struct CommitAttempt {
    /// The generation that the request named.
    pub generation: i32,
    pub result: Result<(), Error>,
}

impl ConsumerState {
    /// Commits the processed records. During a cooperative rebalance, the call may wait for the next generation.
    ///
    /// # Errors
    /// [`ApiError::StaleMember`] if the group has continued without this member.
    pub async fn commit(&self) -> Result<(), Error> {
        loop {
            let CommitAttempt { generation, result } = self.commit_once().await;
            if !is_stale_member(&result) {
                return result;
            }

            let mut progress = self.progress.subscribe();
            let joined = progress.wait_for(|progress| !progress.is_joining).await;
            if joined.is_ok_and(|progress| progress.generation == generation) {
                return result;
            }
        }
    }

    /// Commits the processed records in the current generation.
    pub async fn commit_once(&self) -> CommitAttempt {
        self.commit_with(Vec::new()).await
    }

    /// As [`ConsumerState::commit_once`], with offsets for the partitions of other members.
    pub async fn commit_with(&self, others: Vec<(u32, u64)>) -> CommitAttempt {
        let _guard = self.commit_lock.lock().await;

        let member_id;
        let generation;
        let mut offsets = Vec::new();
        {
            let progress = self.progress.borrow();
            member_id = progress.member_id.clone();
            generation = progress.generation;
            for (partition, position) in &progress.partitions {
                if position.committed != Some(position.processed) {
                    offsets.push((*partition, position.processed));
                }
            }
        }
        offsets.extend(others);
        if offsets.is_empty() {
            return CommitAttempt { generation, result: Ok(()) };
        }

        let offset = |&(partition, offset): &(u32, u64)| PartitionOffset { partition, offset, metadata: String::new() };
        let request = CommitOffsetsRequest {
            group: self.group.clone(),
            topics: vec![self.topic.target.offsets(offsets.iter().map(offset).collect())],
            member_id,
            generation: generation.cast_unsigned(),
            ..CommitOffsetsRequest::default()
        };

        let result = self.send_in_order(request).await;
        self.progress.send_if_modified(|progress| {
            if result.is_ok() && progress.generation == generation {
                for (number, offset) in offsets {
                    progress.partitions.entry(number).and_modify(|position| position.committed = Some(offset));
                }
            }
            false
        });
        CommitAttempt { generation, result }
    }

    /// Commits with `forward_only`, so that an attempt that times out cannot undo a later commit.
    ///
    /// A refused commit is sent again without the flag, because the member may need to rewind, for example from an
    /// offset past the end. A commit that exceeds a limit has the same error, and is refused again.
    async fn send_in_order(&self, request: CommitOffsetsRequest) -> Result<(), Error> {
        let forward_only = !request.member_id.is_empty();
        match self.send(CommitOffsetsRequest { forward_only, ..request.clone() }).await {
            Err(Error::Server(ApiError::GroupRefused { .. })) => self.send(request).await,
            result => result,
        }
    }

    async fn send(&self, request: CommitOffsetsRequest) -> Result<(), Error> {
        self.topic.cluster.commit_offsets(request).await.map_err(|error| match error {
            Error::Unsettled { last } => *last,
            error => error,
        })
    }
}

pub fn is_stale_member(result: &Result<(), Error>) -> bool {
    matches!(result, Err(Error::Server(ApiError::StaleMember { .. })))
}
