//! [`Group`]: the operations on a consumer group, available on every node.
//!
//! Join, sync, heartbeat and leave requests go to the coordinator on the leader (`coordinator.rs`, `forward.rs`).
//! Offset commits and deletions bypass the coordinator, and are proposed as commands.

pub(crate) mod coordinator;
pub(crate) mod expiry;
pub(crate) mod forward;
pub(crate) mod queue;

use crate::queues::Queue;
use crate::queues::coordinator::CallSender;
use coordinator::{check_is_fresh, coordinate_here};
use queue::CoordinatorQueue;
use seedlog_groups::{Request, Response};
use seedlog_raft::{AttemptError, KnownLeader, Node, ProposeError, ReadError};
use seedlog_runtime::{clock, select};
use seedlog_state::Command;
use seedlog_state::groups::{Committer, GroupChange, GroupOffset};
use seedlog_state::history::Bookmark;
use seedlog_state::refusal::Refusal;
use seedlog_state::topics::PartitionId;
use std::collections::BTreeMap;

/// A handle to a consumer group, which need not exist.
pub struct Group<'a> {
    pub(crate) node: &'a Node,
    pub(crate) queue: &'a CoordinatorQueue,
    pub(crate) queue_calls: &'a CallSender,
    pub(crate) name: &'a str,
}

impl Group<'_> {
    /// The same group as a share group.
    pub fn queue(&self) -> Queue {
        Queue { node: self.node.clone(), calls: self.queue_calls.clone(), name: self.name.to_owned() }
    }

    /// Gives the request of a member to the coordinator. A join or a sync may wait for the other members.
    ///
    /// # Errors
    /// If no leader responds. The member may send the request again.
    pub async fn coordinate(&self, mut request: Request) -> Result<Response, ReadError> {
        assert_eq!(request.group(), self.name, "the caller has opened another group");
        request.set_principal(self.node.principal());
        let deadline = clock::now() + self.node.config().leader_wait_max;
        self.node.call_leader(deadline, |known_leader| self.attempt(known_leader, &request)).await
    }

    async fn attempt(&self, known_leader: KnownLeader, request: &Request) -> Result<Response, AttemptError<ReadError>> {
        let node = self.node;
        check_is_fresh(node, request).map_err(AttemptError::Final)?;
        let result = match &known_leader {
            KnownLeader::ThisNode => coordinate_here(node, self.queue, request.clone()).await,
            KnownLeader::OtherNode(leader) => select! {
                result = forward::send(node, leader, request) => result,
                () = node.wait_for_leader_change(&known_leader) => Err(ReadError::NotLeader { leader: None }),
            },
            KnownLeader::Unknown => Err(ReadError::NotLeader { leader: None }),
        };
        result.map_err(|error| match node.stop_reason() {
            None => AttemptError::Retriable(error),
            Some(_) => AttemptError::Final(error),
        })
    }

    /// Asks the coordinator whether the group is waiting for its members to rejoin, which the replicated state does not
    /// record. Returns false if no leader responds.
    pub async fn waits_for_joins(&self) -> bool {
        let result = self.coordinate(Request::waits_for_joins(self.name)).await;
        result.is_ok_and(|response| response.waits_for_joins())
    }

    /// Commits all offsets or none. `None` removes an offset. Returns the leader's bookmark.
    ///
    /// # Errors
    /// [`Refusal::Group`], [`Refusal::UnknownTopic`], and those of [`Partition::produce`](crate::Partition::produce).
    pub async fn commit(
        &self,
        by: Committer,
        offsets: BTreeMap<PartitionId, Option<GroupOffset>>,
    ) -> Result<Option<Bookmark>, ProposeError> {
        self.change(GroupChange::CommitOffsets { by, offsets }).await
    }

    /// Deletes a group without members.
    ///
    /// # Errors
    /// As [`Group::commit`].
    pub async fn delete(&self) -> Result<(), ProposeError> {
        self.change(GroupChange::Delete).await.map(drop)
    }

    async fn change(&self, change: GroupChange) -> Result<Option<Bookmark>, ProposeError> {
        change.check().map_err(Refusal::Group)?;
        let applied = self.node.commit_command(Command::Group { name: self.name.to_owned(), change }).await?;
        Ok(applied.bookmark)
    }
}
