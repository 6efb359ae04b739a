//! The append requests that openraft produces for one stream to a follower.

use crate::storage::shared::SharedLog;
use crate::types::TypeConfig;
use futures_util::stream::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use std::sync::Arc;

type Request = AppendEntriesRequest<TypeConfig>;

/// Ends after a request that could not carry the next entry, because the entry is purged.
///
/// This happens after the leader has sent a snapshot to a follower that lost the end of its log. openraft does not end
/// the old stream then. It would send requests without entries for ever, and look for its newer command, to send the
/// entries after the snapshot, only at the end of the stream.
pub struct AppendRequests<S> {
    requests: S,
    log: Arc<SharedLog>,
    ended: bool,
}

impl<S: Stream<Item = Request> + Unpin> AppendRequests<S> {
    pub fn new(requests: S, log: Arc<SharedLog>) -> AppendRequests<S> {
        AppendRequests { requests, log, ended: false }
    }

    pub async fn next(&mut self) -> Option<Request> {
        if self.ended {
            return None;
        }
        let request = self.requests.next().await?;
        self.ended = request.entries.is_empty() && self.is_next_purged(&request);
        Some(request)
    }

    fn is_next_purged(&self, request: &Request) -> bool {
        let next = request.prev_log_id.map_or(0, |prev| prev.index + 1);
        self.log.recent().purged().is_some_and(|purged| next <= purged.index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::recent_entries::RecentEntries;
    use crate::types::{self, Payload, RaftEntry, Vote};
    use futures_util::stream;
    use openraft::entry::RaftEntry as _;
    use seedlog_log::EntryId;

    fn id(index: u64) -> EntryId {
        EntryId { term: 1, index }
    }

    /// A request with `count` entries after entry `prev`.
    fn request(prev: u64, count: u64) -> Request {
        let entry = |index| RaftEntry::new(types::log_id(id(index)), Payload::Blank);
        AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(types::log_id(id(prev))),
            entries: (prev + 1..=prev + count).map(entry).collect(),
            leader_commit: None,
        }
    }

    /// How many of `requests` are sent by a leader whose log begins after entry 9 and ends with entry 20.
    async fn sent(requests: Vec<Request>) -> usize {
        let log = SharedLog::new(RecentEntries::new(Some(id(9)), Some(id(20)), 0), None, None);
        let mut requests = AppendRequests::new(stream::iter(requests), Arc::new(log));
        let mut sent = 0;
        while requests.next().await.is_some() {
            sent += 1;
        }
        sent
    }

    #[tokio::test]
    async fn a_stream_ends_after_the_first_request_that_lacks_a_purged_entry() {
        assert_eq!(sent(vec![request(5, 2), request(7, 0), request(7, 0)]).await, 2);
        assert_eq!(sent(vec![request(8, 0), request(8, 0)]).await, 1);
    }

    #[tokio::test]
    async fn a_stream_continues_while_the_log_has_the_next_entry() {
        assert_eq!(sent(vec![request(9, 0), request(9, 11), request(20, 0), request(20, 0)]).await, 4);
        // The follower has these entries from before the purge.
        assert_eq!(sent(vec![request(5, 2), request(7, 2), request(9, 1)]).await, 3);
    }
}
