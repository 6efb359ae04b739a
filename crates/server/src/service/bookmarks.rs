//! Detects that the cluster has lost changes which a client has already seen, as after a restore from a backup.
//!
//! Responses carry a bookmark of the last change, and the client sends it with later requests. A request is refused if
//! its bookmark is not in the cluster's history. `Bookmark` in `log.proto` specifies the contract.
//!
//! A handler checks bookmarks right after the permission. Any other error, such as a missing topic or offset, may be a
//! consequence of the rollback, and would mislead the client.

use super::Service;
use crate::error::malformed;
use seedlog_api::{ApiError, BOOKMARKS_MAX, v1};
use seedlog_state::history::Bookmark;

impl Service {
    /// The bookmark for a response. Call this after the read, so that it covers what was read.
    pub(crate) fn bookmark(&self) -> Option<v1::Bookmark> {
        self.monitor().bookmark().map(bookmark_message)
    }

    /// Returns when this node has applied everything that the `bookmarks` cover.
    ///
    /// # Errors
    /// [`ApiError::OtherHistory`] if the leader confirms that one of them is lost; a transient error without a leader.
    pub(crate) async fn check_bookmarks(&self, bookmarks: &[v1::Bookmark]) -> Result<(), ApiError> {
        if bookmarks.len() > BOOKMARKS_MAX {
            return Err(malformed(format!(
                "the request has {} bookmarks, the limit is {BOOKMARKS_MAX}",
                bookmarks.len()
            )));
        }

        for given in bookmarks {
            let bookmark = Bookmark { run_id: given.run_id, term: given.term, index: given.index };
            if self.monitor().has_applied_bookmark(bookmark) {
                continue;
            }

            // Boxing keeps the future small for the calls that do not take this path.
            let confirmed = Box::pin(self.monitor().confirm_bookmark(bookmark)).await;
            if !confirmed.map_err(|error| self.read_error(error, ""))? {
                return Err(ApiError::OtherHistory { bookmark: given.to_string() });
            }
        }
        Ok(())
    }
}

pub(crate) fn bookmark_message(Bookmark { run_id, term, index }: Bookmark) -> v1::Bookmark {
    v1::Bookmark { run_id, term, index }
}
