//! The internal state of a node, for the simulation's checks of Raft's guarantees.

use crate::monitor::Monitor;
use crate::storage::state_machine::Raft;
use crate::telemetry::trace_events::TraceEvent;
use crate::types::entry_id;
use openraft::ServerState;
use seedlog_runtime::ResourceOwner;
use seedlog_runtime::ids::NodeId;
use seedlog_shares::BudgetUsage;
use seedlog_state::entry::EntryId;
use std::collections::BTreeMap;

/// The vote on this node's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObservedVote {
    pub term: u64,
    /// A majority has granted the vote: `node_id` leads this term.
    pub granted: bool,
    pub node_id: NodeId,
}

/// The state of one node at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observation {
    pub node_id: NodeId,
    pub vote: Option<ObservedVote>,
    /// The node's current term. It is newer than that of `vote` while the disk has not finished writing a vote.
    pub term: u64,
    /// The term in which this node believes to be the leader.
    pub leads: Option<u64>,
    /// This node began to transfer its leadership of this term. It accepts no more writes, and any voter may replace
    /// it.
    pub is_transferring: bool,
    /// The last entry of the log, durable or not. If the log is empty, the last purged entry.
    pub last: Option<EntryId>,
    pub purged: Option<EntryId>,
    /// The index after the last entry that is certainly on the disk.
    pub durable_end: u64,
    /// The entry before `durable_end`, if this process has appended it and still has it in memory.
    pub durable: Option<EntryId>,
    /// The bytes of the records that this node has proposed as the leader of this term, and that are not on its disk
    /// yet.
    pub unsynced_bytes: usize,
    /// The 'tail lost' marker is set: the node lost the end of its log and does not vote.
    pub tail_lost: bool,
    /// Grows with each truncation, and with each snapshot that replaces the log. Each start begins at 0.
    pub cuts: u64,
    /// The truncations among them that removed entries from memory.
    pub memory_cuts: u64,
    pub committed: Option<EntryId>,
    pub applied: Option<EntryId>,
    /// The voters in the newest membership of the log, committed or not. There are two sets while a change is half
    /// finished.
    pub voters: Vec<Vec<NodeId>>,
    /// The entry with this membership.
    pub voters_since: Option<EntryId>,
    pub learners: Vec<NodeId>,
    /// The last entry that openraft had applied when it reported these members. `applied` can be newer.
    pub members_at: Option<EntryId>,
    /// The last entry that each peer has acknowledged, if this node leads.
    pub matched: BTreeMap<NodeId, Option<EntryId>>,
}

impl Monitor {
    /// The memory held by open proposals and by entries that are not on the disk yet. The limit is
    /// [`NodeConfig::in_flight_bytes_max`](crate::NodeConfig).
    pub fn in_flight_bytes(&self) -> usize {
        self.node.group.proposer.in_flight_bytes()
    }

    /// The part of [`Monitor::in_flight_bytes`] that `owner` holds.
    pub fn in_flight_bytes_of(&self, owner: &ResourceOwner) -> usize {
        self.node.group.proposer.in_flight_bytes_of(owner)
    }

    /// How many writes of `owner` wait for memory or for room in the backlog.
    pub fn waiting_write_count(&self, owner: &ResourceOwner) -> usize {
        self.node.group.proposer.waiting_write_count(owner)
    }

    /// The bytes of each owner's uncommitted writes through this node. Their limit follows the speed of the cluster.
    pub fn backlog_usage(&self) -> BudgetUsage<ResourceOwner> {
        self.node.group.proposer.backlog_usage()
    }

    /// The disk space that is reserved for entries that may not be written yet.
    pub fn reserved_bytes(&self) -> u64 {
        self.node.disk_space().reserved_bytes()
    }

    /// Returns the trace events from sequence number `from` on, and the number to pass next time. There are no events
    /// if tracing is off.
    pub fn trace_events_since(&self, from: u64) -> (Vec<TraceEvent>, u64) {
        self.node.trace_events().since(from)
    }

    /// As [`Observation::leads`].
    pub fn leads(&self) -> Option<u64> {
        let metrics = self.node.raft().metrics();
        let metrics = openraft::async_runtime::WatchReceiver::borrow_watched(&metrics);
        (metrics.state == ServerState::Leader && self.node.stop_reason().is_none()).then_some(metrics.current_term)
    }

    /// Takes a snapshot of the node's Raft state.
    pub fn observe(&self) -> Observation {
        let raft: &Raft = self.node.raft();
        let metrics = raft.metrics();
        let metrics = openraft::async_runtime::WatchReceiver::borrow_watched(&metrics);
        let membership = metrics.membership_config.membership();
        let recent = self.node.log_store().recent();
        let durable_end = self.node.log_store().shared().durable_end();
        let running = self.node.stop_reason().is_none();
        Observation {
            node_id: metrics.id,
            vote: self.node.log_store().vote().map(|vote| ObservedVote {
                term: vote.leader_id.term,
                granted: vote.committed,
                node_id: vote.leader_id.voted_for,
            }),
            term: self.node.log_store().term(),
            leads: (running && metrics.state == ServerState::Leader).then_some(metrics.current_term),
            is_transferring: self.node.group.membership.is_transferring(metrics.current_term),
            last: recent.last(),
            purged: recent.purged(),
            durable_end,
            durable: durable_end.checked_sub(1).and_then(|index| recent.id_at(index)),
            unsynced_bytes: recent.unsynced_bytes(metrics.current_term),
            tail_lost: self.is_tail_lost(),
            cuts: recent.epoch(),
            memory_cuts: recent.memory_cuts(),
            // openraft tells the log store before it updates its metrics.
            committed: metrics.local_committed.max(self.node.log_store().committed()).as_ref().map(entry_id),
            applied: self.node.progress().now().last,
            voters: membership.get_joint_config().iter().map(|voters| voters.iter().copied().collect()).collect(),
            voters_since: metrics.membership_config.log_id().as_ref().map(entry_id),
            learners: membership.non_write_voter_ids().collect(),
            members_at: metrics.last_applied.as_ref().map(entry_id),
            matched: metrics
                .replication
                .iter()
                .flatten()
                .map(|(id, last)| (*id, last.as_ref().map(entry_id)))
                .collect(),
        }
    }
}
