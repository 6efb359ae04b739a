//! Checks the bookmarks of clients against the history of the cluster. See [`seedlog_state::history::History`].

use crate::error::ReadError;
use crate::monitor::Monitor;
use crate::storage::applied::Applied;
use seedlog_runtime::clock;
use seedlog_state::history::Bookmark;
use std::time::Duration;

/// How long a node waits for the entry of a bookmark before it asks the leader. The bookmark of a write is often a
/// moment ahead of a follower.
const CATCH_UP_MAX: Duration = Duration::from_millis(100);

impl Monitor {
    /// The bookmark of this node's applied state. It covers everything that the node has served before this call.
    pub fn bookmark(&self) -> Option<Bookmark> {
        self.node.applied().state.history.bookmark()
    }

    /// Whether this node has applied the change that `bookmark` identifies.
    pub fn has_applied_bookmark(&self, bookmark: Bookmark) -> bool {
        self.node.applied().state.history.contains(bookmark)
    }

    /// Whether the history of the cluster has the change. If so, this node has applied it now. This node may lag, so
    /// only a state that the leader confirms can give `false`.
    ///
    /// # Errors
    /// If the leader is needed and does not respond.
    pub async fn confirm_bookmark(&self, bookmark: Bookmark) -> Result<bool, ReadError> {
        let has_index = |applied: &Applied| applied.last.is_some_and(|last| last.index >= bookmark.index);
        let _ = clock::timeout(CATCH_UP_MAX, self.node.progress().wait_for(has_index)).await;
        if self.has_applied_bookmark(bookmark) {
            return Ok(true);
        }

        self.node.linearize().await?;
        Ok(self.has_applied_bookmark(bookmark))
    }
}
