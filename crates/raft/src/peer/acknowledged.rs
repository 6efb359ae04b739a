//! Remembers what each follower has acknowledged to this leader. The leader repeats it at the start of each append
//! stream. So a follower notices if its disk has lost an acknowledged entry.

use crate::types::{LogId, Vote};
use seedlog_runtime::Mutex;
use seedlog_runtime::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Default)]
pub struct FollowerAcks {
    /// By node: the leader's vote and the last acknowledged entry.
    last: Arc<Mutex<BTreeMap<NodeId, (Vote, LogId)>>>,
}

impl FollowerAcks {
    /// Notes that node `node_id` has acknowledged all entries up to `last` to `leader`.
    pub fn note(&self, node_id: NodeId, leader: &Vote, last: LogId) {
        let mut by_node = self.last.lock();
        let before = by_node.entry(node_id).or_insert((*leader, last));
        let term = |vote: &Vote| vote.leader_id.term;
        if (term(&before.0), before.1.index) < (term(leader), last.index) {
            *before = (*leader, last);
        }
    }

    /// The last entry that node `node_id` has acknowledged to `leader`. Acknowledgements in other terms do not count.
    pub fn last_acknowledged(&self, leader: &Vote, node_id: NodeId) -> Option<LogId> {
        let by_node = self.last.lock();
        by_node.get(&node_id).filter(|(to, _)| to == leader).map(|(_, last)| *last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types;
    use seedlog_state::entry::EntryId;

    fn at(term: u64, index: u64) -> LogId {
        types::log_id(EntryId { term, index })
    }

    #[test]
    fn only_the_last_entry_acknowledged_to_the_newest_leader_counts() {
        let acknowledged = FollowerAcks::default();
        let old = Vote::new_committed(3, NodeId(1));
        let new = Vote::new_committed(4, NodeId(1));
        assert_eq!(acknowledged.last_acknowledged(&old, NodeId(2)), None);
        acknowledged.note(NodeId(2), &old, at(3, 7));
        acknowledged.note(NodeId(2), &old, at(3, 6));
        assert_eq!(
            (
                acknowledged.last_acknowledged(&old, NodeId(2)),
                acknowledged.last_acknowledged(&old, NodeId(3)),
                acknowledged.last_acknowledged(&new, NodeId(2))
            ),
            (Some(at(3, 7)), None, None)
        );
        acknowledged.note(NodeId(2), &new, at(4, 5));
        acknowledged.note(NodeId(2), &old, at(3, 9));
        assert_eq!(
            (acknowledged.last_acknowledged(&old, NodeId(2)), acknowledged.last_acknowledged(&new, NodeId(2))),
            (None, Some(at(4, 5)))
        );
    }
}
