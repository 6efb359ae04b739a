//! Records what a node has of each partition when it becomes ready, together with what it must have because responses
//! had confirmed it. The check *recovery* compares the two at the end of the run.

use super::{World, WorldState, now_ns, partition, range};
use crate::histories::{Histories, TopicPartition};
use crate::history::{RestartOffsets, Violation};
use seedlog_agent::Agent;
use std::collections::BTreeMap;

pub(super) type ConfirmedStates = BTreeMap<TopicPartition, ConfirmedState>;

/// What responses have confirmed about a partition: the lower bound for what a restarted node must have.
#[derive(Clone, Copy, Default)]
pub(super) struct ConfirmedState {
    acked_next_offset: u64,
    trims_done: u64,
    is_deleted: bool,
}

/// What the responses so far have confirmed.
pub(super) fn confirmed_states(histories: &Histories) -> ConfirmedStates {
    let confirmed = histories.partitions.iter().map(|(place, history)| {
        let is_deleted = histories.deleted_ns(place.topic_id).is_some();
        (
            *place,
            ConfirmedState {
                acked_next_offset: history.acked_next_offset(),
                trims_done: history.trims_done,
                is_deleted,
            },
        )
    });
    confirmed.collect()
}

impl World {
    /// Records what a node that has just become ready has of each partition. Fails the run if the node still has a
    /// partition whose deletion it must know.
    pub fn record_restart_offsets(&self, node: u32, agent: &Agent) {
        let term = agent.node().monitor().status().term;
        let at_ns = now_ns();
        let WorldState { nodes, confirmed_by_term, history, .. } = &mut *self.lock();
        let confirmed = if *nodes == 1 {
            confirmed_states(history)
        } else {
            confirmed_by_term.range(..=term).next_back().map(|(_, confirmed)| confirmed.clone()).unwrap_or_default()
        };

        for place in history.existing_partitions() {
            let ConfirmedState { acked_next_offset, trims_done, .. } =
                confirmed.get(&place).copied().unwrap_or_default();
            let (first_offset, next_offset) = range(agent, place);
            let tried_records = history.tried_records(place);
            let restarted =
                RestartOffsets { node, at_ns, first_offset, next_offset, acked_next_offset, tried_records, trims_done };
            history[place].restarts.push(restarted);
        }

        for (place, state) in confirmed {
            if state.is_deleted && partition(agent, place).is_some() {
                let what = format!("after a restart, node {node} has the deleted partition {place}");
                history.violations.push(Violation { check: "topics", what, at_ns: Some(at_ns) });
            }
        }
    }
}
