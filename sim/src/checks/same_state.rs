//! All nodes have the same state after the same entry, whether they have applied the whole log, restarted from a
//! checkpoint, or installed a snapshot.

use seedlog_state::State;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::EntryId;
use std::collections::BTreeMap;

/// The number of recent states that the check keeps for comparison.
const STATES_MAX: usize = 64;

#[derive(Default)]
pub struct SameStateCheck {
    /// The first node that was seen after an entry, and its state.
    states: BTreeMap<Option<EntryId>, (u32, State)>,
    /// By node: its entry at the last observation.
    seen: BTreeMap<u32, Option<EntryId>>,
}

impl SameStateCheck {
    /// # Errors
    /// A description of what is wrong.
    pub fn observe(&mut self, node: u32, Checkpoint { last, state, .. }: Checkpoint) -> Result<(), String> {
        if self.seen.insert(node, last) == Some(last) {
            return Ok(());
        }

        let Some((other_node, other)) = self.states.get(&last) else {
            self.states.insert(last, (node, state));
            if self.states.len() > STATES_MAX {
                self.states.pop_first();
            }
            return Ok(());
        };
        if state == *other {
            return Ok(());
        }

        let part = if state.topics != other.topics {
            "topics"
        } else if state.producers != other.producers {
            "producers"
        } else if state.groups != other.groups {
            "groups"
        } else if state.transactions != other.transactions {
            "transactions"
        } else if state.ownership != other.ownership {
            "owners"
        } else if state.quotas != other.quotas {
            "quotas"
        } else if state.access != other.access {
            "users or ACLs"
        } else {
            "counters"
        };
        Err(format!("after entry {}, node {node} has other {part} than node {other_node}", last.unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_state::Command;

    #[test]
    fn canary_a_node_that_lacks_a_producer() {
        let mut complete = Checkpoint::default();
        complete.state.dry_run(Command::RegisterProducer { id: 1 }).unwrap();
        let mut check = SameStateCheck::default();
        assert_eq!([1, 2].map(|node| check.observe(node, complete.clone())), [Ok(()), Ok(())]);
        assert!(check.observe(3, Checkpoint::default()).is_err_and(|what| what.contains("other producers")));
    }
}
