//! Bookmarks, with which a client detects that the cluster was rolled back to an earlier copy of its data.
//!
//! A response carries a bookmark that identifies a point in the cluster's history. The client sends its bookmarks with
//! later requests, and a node refuses a request if its history lacks one of them. `Bookmark` in `log.proto` specifies
//! the protocol.

use seedlog_api::v1::Bookmark;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The bookmarks of one reader or producer. A cluster that was rolled back to before one of them refuses its requests:
/// see [`Error::is_other_history`](crate::Error::is_other_history). Clones share the set.
///
/// The highest bookmark alone is not enough, because concurrent requests may get responses from different histories.
#[derive(Debug, Clone, Default)]
pub struct Bookmarks(Arc<Mutex<Vec<Bookmark>>>);

impl From<Bookmark> for Bookmarks {
    fn from(bookmark: Bookmark) -> Bookmarks {
        Bookmarks(Arc::new(Mutex::new(vec![bookmark])))
    }
}

impl Bookmarks {
    /// Adds the bookmark of a response. The node has confirmed that the `checked` bookmarks are in the same history, so
    /// those that are not later than `received` are redundant and are removed.
    fn replace(&self, checked: &[Bookmark], received: Bookmark) {
        let mut set = self.lock();
        set.retain(|known| known.index > received.index || !checked.contains(known));

        let same_run_and_term =
            set.iter_mut().find(|known| known.run_id == received.run_id && known.term == received.term);
        match same_run_and_term {
            Some(known) => known.index = known.index.max(received.index),
            None => set.push(received),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Bookmark>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Supplies the bookmarks for one call, and records those of its responses. A stream counts as one call: it cannot
/// outlive the node's process, so all its responses come from the same history.
#[derive(Debug)]
pub(crate) struct CallBookmarks {
    /// `None` if the client keeps no bookmarks.
    set: Option<Bookmarks>,
    /// What the next response replaces: the bookmarks of the request, or that of the previous response.
    checked: Vec<Bookmark>,
}

impl CallBookmarks {
    pub fn begin(set: Option<&Bookmarks>) -> CallBookmarks {
        let checked = set.map(|set| set.lock().clone()).unwrap_or_default();
        CallBookmarks { set: set.cloned(), checked }
    }

    pub fn for_request(&self) -> Vec<Bookmark> {
        self.checked.clone()
    }

    pub fn note_response(&mut self, received: Option<Bookmark>) {
        let Some(set) = &self.set else { return };
        let Some(received) = received else { return };

        set.replace(&self.checked, received);
        self.checked.clear();
        self.checked.push(received);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bookmark(run_id: u64, index: u64) -> Bookmark {
        Bookmark { run_id, term: 1, index }
    }

    #[test]
    fn a_response_replaces_only_the_bookmarks_of_its_request() {
        let set = Bookmarks::from(bookmark(1, 10));
        let mut concurrent = [(); 3].map(|()| CallBookmarks::begin(Some(&set)));
        concurrent[0].note_response(Some(bookmark(1, 30)));
        concurrent[1].note_response(Some(bookmark(1, 20)));
        concurrent[2].note_response(Some(bookmark(2, 40)));

        let mut next = CallBookmarks::begin(Some(&set));
        assert_eq!(next.for_request(), [bookmark(1, 30), bookmark(2, 40)]);
        next.note_response(Some(bookmark(2, 40)));
        assert_eq!(*set.lock(), [bookmark(2, 40)]);
    }

    #[test]
    fn a_stream_keeps_one_bookmark_and_never_lowers_it() {
        let set = Bookmarks::default();
        let mut stream = CallBookmarks::begin(Some(&set));
        for run_id in 1..=100 {
            stream.note_response(Some(bookmark(run_id, 10 * run_id)));
        }
        stream.note_response(Some(bookmark(100, 999)));
        stream.note_response(None);
        assert_eq!(*set.lock(), [bookmark(100, 1000)]);
    }
}
