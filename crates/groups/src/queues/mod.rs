//! [`QueueCoordinator`]: the locks and the member timeouts of all share groups. Like the coordinator of the consumer
//! groups, it is a state machine without I/O that the leader runs for one term.
//!
//! ```text
//! available --a session acquires it--> locked --acknowledged, expired or abandoned--> settling
//!           <-------------------------- Settle is applied: failed | finished or given up -->
//! ```
//!
//! A *session* belongs to one connection of a member, on any node. `call.rs` has what that node asks of the leader,
//! `queue.rs` serves one group, and `locks.rs` has the rules for its locks.

mod call;
mod locks;
mod queue;
#[cfg(test)]
mod tests;

pub use call::{
    AckOutcome, AckType, Acknowledgement, Acquisition, Exchange, Grant, QueueCall, QueueReply, QueueRequest,
    SessionEnd, SessionId,
};

use crate::action::ProposalResult;
use queue::{ActiveQueue, QueueContext};
use seedlog_shares::{Allocation, share};
use seedlog_state::State;
use seedlog_state::groups::queue::QueueChange;
use seedlog_state::limits::StateLimits;
use seedlog_state::topics::PartitionId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// All groups together may lock one record for this many bytes of their limit in the replicated state.
const GROUP_BYTES_PER_LOCK: usize = 16;

#[derive(Debug)]
pub enum QueueEvent<R> {
    Call(QueueCall, R),
    /// Reports the result of a [`QueueAction::Propose`] of [`QueueChange::Settle`].
    Settled {
        group: String,
        result: ProposalResult,
    },
    /// One of [`QueueCoordinator::awaited_partitions`] may have new records.
    PartitionsChanged,
    Tick,
}

#[derive(Debug, PartialEq, Eq)]
pub enum QueueAction<R> {
    Reply(R, QueueReply),
    /// A group has at most one settlement in progress. Other changes need no result.
    Propose {
        group: String,
        change: QueueChange,
    },
}

pub struct QueueCoordinator<R> {
    queues: BTreeMap<String, ActiveQueue<R>>,
    lock_count: usize,
    locks_max: usize,
    awaited_partitions: BTreeSet<PartitionId>,
}

impl<R> QueueCoordinator<R> {
    pub fn new(limits: &StateLimits) -> QueueCoordinator<R> {
        QueueCoordinator {
            queues: BTreeMap::new(),
            lock_count: 0,
            locks_max: limits.group_bytes / GROUP_BYTES_PER_LOCK,
            awaited_partitions: BTreeSet::new(),
        }
    }

    /// Includes the partitions for whose records a call waits.
    pub fn awaited_partitions(&self) -> &BTreeSet<PartitionId> {
        &self.awaited_partitions
    }

    /// Whether no group has members, locks or calls.
    pub fn is_idle(&self) -> bool {
        self.queues.is_empty()
    }

    /// The number of locked records in each group that has any.
    pub fn lock_counts(&self) -> impl Iterator<Item = (&str, usize)> {
        self.queues.iter().map(|(name, queue)| (&**name, queue.lock_count())).filter(|(_, count)| *count > 0)
    }

    /// `now` must never decrease. `state` is the applied state, with all entries of earlier leaders.
    pub fn handle(&mut self, now: Duration, state: &State, event: QueueEvent<R>) -> Vec<QueueAction<R>> {
        let mut actions = Vec::new();
        match event {
            QueueEvent::Call(QueueCall { group, request }, reply) if state.groups.queue(&group).is_some() => {
                self.update(&group, now, state, &mut actions, |queue, context| queue.call(request, reply, context));
            }
            QueueEvent::Call(call, reply) => actions.push(QueueAction::Reply(reply, QueueReply::without_group(&call))),
            QueueEvent::Settled { group, result } => {
                self.update(&group, now, state, &mut actions, |queue, context| queue.settled(&result, context));
            }
            QueueEvent::PartitionsChanged => {
                let waiting = self.queues.iter().filter(|(_, queue)| queue.has_waiters());
                for name in Vec::from_iter(waiting.map(|(name, _)| name.clone())) {
                    self.update(&name, now, state, &mut actions, ActiveQueue::serve_waiters);
                }
            }
            QueueEvent::Tick => {
                self.awaited_partitions.clear();
                let stored =
                    state.groups.iter().filter(|(_, it)| it.members.queue().is_some() && !it.members.is_empty());
                let names = stored.map(|(name, _)| name).chain(self.queues.keys().map(String::as_str));
                for name in BTreeSet::from_iter(names.map(str::to_owned)) {
                    self.update(&name, now, state, &mut actions, ActiveQueue::tick);
                }
            }
        }
        actions
    }

    fn update(
        &mut self,
        name: &str,
        now: Duration,
        state: &State,
        actions: &mut Vec<QueueAction<R>>,
        change: impl FnOnce(&mut ActiveQueue<R>, &mut QueueContext<'_, R>),
    ) {
        let (key, mut queue) = self.queues.remove_entry(name).unwrap_or_else(|| (name.to_owned(), ActiveQueue::new()));
        self.lock_count -= queue.lock_count();
        let locks_max = share(self.locks_max, self.lock_count, Allocation::Growth);
        let awaited_partitions = &mut self.awaited_partitions;
        let mut context = QueueContext { name, now, state, locks_max, awaited_partitions, actions };

        queue.follow_resets(&mut context);
        change(&mut queue, &mut context);
        queue.propose_settlement(&mut context);

        self.lock_count += queue.lock_count();
        if !queue.is_idle() {
            self.queues.insert(key, queue);
        }
    }
}
