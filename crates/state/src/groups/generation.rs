//! The members of a consumer group between two rebalances.

use serde::{Deserialize, Serialize};

/// An upper bound for the fixed overhead of a member in a checkpoint.
const MEMBER_BYTES: usize = 32;

/// One generation of a group: its members, their subscriptions and their assignments.
///
/// Subscriptions and assignments are opaque to the state machine, because they need not refer to partitions. Those of
/// Kafka Connect, for example, do not.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Generation {
    /// Counts from 1. It is 0 in a group that never had a member.
    pub number: u32,
    /// `consumer` for readers of topics.
    pub protocol_type: String,
    /// The strategy of the assignment, such as `range`.
    pub protocol: String,
    /// The id of the member that computes the assignment.
    pub leader: String,
    /// Sorted by id.
    pub members: Vec<GroupMember>,
    /// Whether the members have their assignments.
    pub is_assigned: bool,
    /// The space that the group reserves for the members, their assignments and their first commits. 0 if the group
    /// has no new members.
    pub expected_bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct GroupMember {
    pub id: String,
    /// The name of a static member. Such a member keeps its assignment over a restart.
    pub instance_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub session_timeout_ms: u32,
    pub rebalance_timeout_ms: u32,
    /// The strategies that the member supports, its favourite first.
    pub protocols: Vec<String>,
    /// The member's subscription for the generation's protocol.
    pub subscription: Vec<u8>,
    pub assignment: Vec<u8>,
    /// The member has left or was removed, and the group waits for the joins of the others.
    pub is_gone: bool,
}

impl Generation {
    pub fn member(&self, id: &str) -> Option<&GroupMember> {
        Some(&self.members[self.members.binary_search_by(|member| (*member.id).cmp(id)).ok()?])
    }

    /// The members that are not gone.
    pub fn present_members(&self) -> impl Iterator<Item = &GroupMember> {
        self.members.iter().filter(|member| !member.is_gone)
    }

    pub fn has_lost_members(&self) -> bool {
        self.members.iter().any(|member| member.is_gone)
    }

    pub fn static_member(&self, instance_id: &str) -> Option<&GroupMember> {
        self.members.iter().find(|member| member.instance_id.as_deref() == Some(instance_id))
    }

    /// An upper bound for the size in a checkpoint.
    pub fn bytes(&self) -> usize {
        let members: usize = self.members.iter().map(GroupMember::bytes).sum();
        members + self.protocol_type.len() + self.protocol.len() + self.leader.len()
    }
}

impl GroupMember {
    /// An upper bound for the size in a checkpoint.
    pub fn bytes(&self) -> usize {
        let names = [&self.id, &self.client_id, &self.client_host].into_iter().chain(&self.instance_id);
        let names: usize = names.chain(&self.protocols).map(|name| name.len() + 2).sum();
        MEMBER_BYTES + names + self.subscription.len() + self.assignment.len()
    }
}
