//! [`Group`]: a consumer group. Each node takes the requests of its members, and the leader responds to them.

use crate::error::{ProduceError, ReadError};
use crate::leader::Leading;
use crate::monitor::Monitor;
use crate::node::Node;
use crate::peer::status_reason;
use seedlog_groups::{Request, Response};
use seedlog_runtime::{clock, select};
use seedlog_state::Command;
use seedlog_state::groups::{Committed, Committer, GroupChange, Groups};
use seedlog_state::history::Bookmark;
use seedlog_state::refusal::Refusal;
use seedlog_state::topics::{PartitionId, Topics};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The group need not exist.
pub struct Group<'a> {
    node: &'a Node,
    name: &'a str,
}

impl Node {
    pub fn consumer_group<'a>(&'a self, name: &'a str) -> Group<'a> {
        Group { node: self, name }
    }
}

impl Group<'_> {
    /// Gives the request of a member to the coordinator. A join or a sync may wait for the other members.
    ///
    /// # Errors
    /// If no leader responds. The member may send the request again.
    pub async fn coordinate(&self, request: Request) -> Result<Response, ReadError> {
        assert_eq!(request.group(), self.name, "the caller has opened another group");
        let node = self.node;
        let mut tried = None;
        let deadline = clock::now() + node.config().leader_wait_max;
        loop {
            let leading = node.next_leader(tried.as_ref(), deadline).await;
            node.check_join_is_fresh(&request)?;
            let result = match &leading {
                Leading::ThisNode => node.coordinate_here(request.clone()).await,
                Leading::OtherNode(leader) => select! {
                    result = node.peers().coordinate(leader, &request) => {
                        result.map_err(|status| ReadError::NoQuorum { reason: status_reason(&status) })
                    }
                    () = node.leader_differs(&leading) => Err(ReadError::NotLeader { leader: None }),
                },
                Leading::Unknown => Err(ReadError::NotLeader { leader: None }),
            };
            match result {
                Err(_) if clock::now() < deadline && node.stop_reason().is_none() => tried = Some(leading),
                result => return result,
            }
        }
    }

    /// Whether the coordinator waits for members to join. The log does not show this. False if no leader responds.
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
        offsets: BTreeMap<PartitionId, Option<Committed>>,
    ) -> Result<Option<Bookmark>, ProduceError> {
        self.change(GroupChange::CommitOffsets { by, offsets }).await
    }

    /// Deletes a group without members.
    ///
    /// # Errors
    /// As [`Group::commit`].
    pub async fn delete(&self) -> Result<(), ProduceError> {
        self.change(GroupChange::Delete).await.map(drop)
    }

    async fn change(&self, change: GroupChange) -> Result<Option<Bookmark>, ProduceError> {
        change.check().map_err(Refusal::Group)?;
        let applied = self.node.commit_command(Command::Group { name: self.name.to_owned(), change }).await?;
        Ok(applied.bookmark)
    }
}

impl Monitor {
    /// As [`Group::waits_for_joins`], without asking the leader: it is always false on a follower.
    pub fn waits_for_joins(&self, group: &str) -> bool {
        self.node.group.coordinator.waiting_for_joins.lock().expect("no holder panics").contains(group)
    }

    /// The groups and the topics after the last applied entry. See [`Monitor::state`].
    pub fn groups(&self) -> (Arc<Groups>, Arc<Topics>) {
        let state = &self.node.applied().state;
        (state.groups.clone(), state.topics.clone())
    }
}
