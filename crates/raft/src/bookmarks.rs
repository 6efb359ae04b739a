//! Checks the bookmarks of clients against the history of the cluster.
//!
//! A bookmark identifies the last change that a client has seen. If the history does not contain it, the cluster has
//! been rolled back. See [`seedlog_state::history::History`].

use crate::error::ReadError;
use crate::monitor::Monitor;
use crate::storage::applied::AppliedSummary;
use seedlog_runtime::clock;
use seedlog_state::history::Bookmark;
use std::time::Duration;

/// How long a node waits for the entry of a bookmark before it asks the leader. The bookmark of a write is often a
/// moment ahead of a follower.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(100);

impl Monitor {
    /// The bookmark of this node's applied state. It covers everything that the node has served before this call.
    pub fn bookmark(&self) -> Option<Bookmark> {
        self.node.applied().state.history.bookmark()
    }

    /// Whether this node has applied the change that `bookmark` identifies.
    pub fn has_applied_bookmark(&self, bookmark: Bookmark) -> bool {
        self.node.applied().state.history.contains(bookmark)
    }

    /// Returns whether the cluster's history contains the change that `bookmark` identifies. If so, this node has
    /// applied the change by the time the call returns. Since this node may lag, it catches up with the leader before
    /// it returns `false`.
    ///
    /// # Errors
    /// If the leader is needed and does not respond.
    pub async fn confirm_bookmark(&self, bookmark: Bookmark) -> Result<bool, ReadError> {
        let has_index = |applied: &AppliedSummary| applied.last.is_some_and(|last| last.index >= bookmark.index);
        let _ = clock::timeout(CATCH_UP_TIMEOUT, self.node.progress().wait_for(has_index)).await;
        if self.has_applied_bookmark(bookmark) {
            return Ok(true);
        }

        self.node.linearize().await?;
        Ok(self.has_applied_bookmark(bookmark))
    }
}
