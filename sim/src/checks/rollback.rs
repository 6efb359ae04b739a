//! No client continues across a rollback that lost something it has seen, and a node refuses only lost bookmarks.

use seedlog_api::v1::Bookmark;
use std::collections::BTreeSet;

/// What the rollback means for a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RollbackFate {
    /// It was committed before the copy.
    Kept,
    /// It was under way during the copy or the rollback.
    Unknown,
    /// It was made between the copy and the rollback.
    Lost,
    /// It was made after the rollback.
    New,
}

/// The furthest position that the log of any node has reached. Unrelated to the extents of relocation.
#[derive(Debug, Clone, Copy, Default)]
pub struct Extent {
    pub applied_index: u64,
    pub written_index: u64,
    /// The log time of the newest written entry.
    pub written_ms: i64,
}

/// What really happened in the cluster.
#[derive(Default)]
pub struct GroundTruth {
    pub now: Extent,
    pub at_copy: Option<Extent>,
    pub at_rollback: Option<Extent>,
    /// The bookmarks of all changes that were committed before the rollback, the oldest first.
    pub old_bookmarks: Vec<Bookmark>,
}

impl GroundTruth {
    pub fn fate_of_bookmark(&self, bookmark: Bookmark) -> RollbackFate {
        let (Some(copy), Some(_)) = (self.at_copy, self.at_rollback) else { return RollbackFate::Kept };
        if !self.old_bookmarks.contains(&bookmark) {
            RollbackFate::New
        } else if bookmark.index <= copy.applied_index {
            RollbackFate::Kept
        } else if bookmark.index <= copy.written_index {
            RollbackFate::Unknown
        } else {
            RollbackFate::Lost
        }
    }

    pub fn fate_of_record(&self, append_time_ms: i64) -> RollbackFate {
        let is_after = |extent: Option<Extent>| extent.is_some_and(|extent| append_time_ms > extent.written_ms);
        if is_after(self.at_rollback) {
            RollbackFate::New
        } else if is_after(self.at_copy) {
            RollbackFate::Lost
        } else {
            RollbackFate::Unknown
        }
    }

    /// The fate of a change that is proposed and committed now.
    pub fn fate_now(&self) -> RollbackFate {
        match (self.at_copy, self.at_rollback) {
            (None, _) => RollbackFate::Kept,
            (Some(_), None) => RollbackFate::Lost,
            (Some(_), Some(_)) => RollbackFate::New,
        }
    }

    /// Whether a node may respond to the bookmark with `OTHER_HISTORY`.
    pub fn may_refuse(&self, bookmark: Bookmark) -> bool {
        matches!(self.fate_of_bookmark(bookmark), RollbackFate::Unknown | RollbackFate::Lost)
    }
}

/// What one client has read or written.
#[derive(Debug, Default)]
pub struct ClientObservations {
    /// The partitions in which it has seen a lost record.
    lost_in: BTreeSet<u32>,
    has_new_record: bool,
    /// It has got `OTHER_HISTORY`.
    pub is_refused: bool,
}

impl ClientObservations {
    /// Notes a record, and returns whether the client may get it. A read of another partition may have begun before the
    /// lost record arrived, so only [`ClientObservations::is_settled`] looks across partitions.
    pub fn admit_record(&mut self, partition: u32, fate: RollbackFate) -> bool {
        if fate == RollbackFate::Lost {
            self.lost_in.insert(partition);
        }
        self.has_new_record |= fate == RollbackFate::New;
        fate != RollbackFate::New || !self.lost_in.contains(&partition)
    }

    /// Whether the client was refused, or has lost nothing and continues.
    pub fn is_settled(&self) -> bool {
        self.is_refused || (self.has_new_record && self.lost_in.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canary_a_client_continues_after_a_lost_record() {
        let mut client = ClientObservations::default();
        assert!(client.admit_record(0, RollbackFate::Lost));
        assert!(client.admit_record(1, RollbackFate::New));
        assert!(!client.is_settled());
        assert!(!client.admit_record(0, RollbackFate::New));
    }

    #[test]
    fn canary_a_node_refuses_a_bookmark_that_was_not_lost() {
        let old = |index| Bookmark { run_id: 7, term: 1, index };
        let copy = Extent { applied_index: 4, written_index: 5, written_ms: 0 };
        let mut truth =
            GroundTruth { at_copy: Some(copy), old_bookmarks: vec![old(4), old(5), old(6)], ..GroundTruth::default() };
        assert!(!truth.may_refuse(old(6)));

        truth.at_rollback = Some(Extent::default());
        assert_eq!([4, 5, 6].map(|index| truth.may_refuse(old(index))), [false, true, true]);
        assert!(!truth.may_refuse(Bookmark { run_id: 8, ..old(6) }));
    }
}
