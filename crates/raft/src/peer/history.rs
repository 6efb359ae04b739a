//! Stops a follower whose leader lacks entries that the follower has applied.
//!
//! Raft rules this out, unless a disk has lost synced entries and its node has voted afterwards. openraft would take
//! the follower's committed entries for the leader's, and the two nodes would serve different records at the same
//! offsets.
//!
//! Copies of a majority's data directories can write a second history with the same terms. So the check compares the
//! leader's bookmark as well as the ids of its entries.

use crate::node::Node;
use crate::types::{TypeConfig, entry_id};
use openraft::raft::AppendEntriesRequest;
use seedlog_state::entry::EntryId;
use seedlog_state::history::Bookmark;
use tonic::Status;

/// Checks that the entry ids and the bookmark in an append request are consistent with what this node has applied.
///
/// # Errors
/// If the request shows that the leader has another history. The node has stopped then.
pub(super) fn check(
    node: &Node,
    request: &AppendEntriesRequest<TypeConfig>,
    bookmark: Option<Bookmark>,
) -> Result<(), Status> {
    let Some(applied) = node.progress().now().last else { return Ok(()) };
    let mut ids = request.prev_log_id.iter().chain(request.entries.iter().map(|entry| &entry.log_id)).map(entry_id);
    let is_foreign = |it: &Bookmark| it.index <= applied.index && !node.monitor().has_applied_bookmark(*it);
    let other = if let Some(id) = ids.find(|id| exclude_each_other(*id, applied)) {
        id.to_string()
    } else if let Some(Bookmark { term, index, .. }) = bookmark.filter(is_foreign) {
        format!("{term}.{index} of another history")
    } else {
        return Ok(());
    };

    // An earlier leader can lack committed entries. openraft refuses its request.
    if is_of_an_earlier_term(node, request) {
        return Ok(());
    }

    let reason = format!(
        "the cluster has lost committed entries: this node has applied entry {applied}, and the leader has entry {other}. \
         The disk of another node has lost synced data. Keep this data directory, because it may have the only copy of \
         acknowledged records: `seedlog cluster recover` makes them readable"
    );
    node.fail(&reason);
    Err(Status::failed_precondition(reason))
}

/// Whether this node knows a later term than the request's. Such a request says nothing about the cluster as it is now.
pub(super) fn is_of_an_earlier_term(node: &Node, request: &AppendEntriesRequest<TypeConfig>) -> bool {
    let voted = node.log_store().vote().map(|vote| vote.leader_id.term);
    let applied = node.progress().now().last.map(|applied| applied.term);
    Some(request.vote.leader_id.term) < voted.max(applied)
}

/// Whether no log can have both entries. The terms in a log never decrease.
fn exclude_each_other(a: EntryId, b: EntryId) -> bool {
    (a.index <= b.index && a.term > b.term) || (a.index >= b.index && a.term < b.term)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_term_at_an_applied_index_or_an_earlier_term_after_it_is_another_history() {
        let applied = EntryId { term: 5, index: 9 };
        let excluded =
            [4, 5, 6].map(|term| [8, 9, 10].map(|index| exclude_each_other(EntryId { term, index }, applied)));
        assert_eq!(excluded, [[false, true, true], [false; 3], [true, true, false]]);
    }
}
