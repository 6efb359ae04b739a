//! Responds to a peer that has lost entries. The response contains only entries that are certainly the lost ones, or
//! that were committed in their place.

use super::budget;
use crate::peer::wire;
use crate::storage::log_store::LogStore;
use seedlog_api::raft_v1 as v1;
use seedlog_log::EntrySource;
use seedlog_runtime::{blocking, spawn};
use seedlog_state::checkpoint::{CheckpointPieces, LazyCheckpoint};
use seedlog_state::entry::{Entry, EntryId};
use std::future::Future;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::Mutex;
use tonic::Status;

/// A log from which entries are served: that of a running node, or that of a node during its start-up repair.
pub trait RepairSource: Sync {
    /// The last index that is known to be committed.
    fn committed(&self) -> Option<u64>;

    /// The checkpoint before the first entry.
    fn start(&self) -> LazyCheckpoint;

    /// Entries from the start of `range` on, or none.
    fn entries(&self, range: Range<u64>, bytes_max: usize) -> impl Future<Output = io::Result<Vec<Entry>>> + Send;
}

impl RepairSource for LogStore {
    fn committed(&self) -> Option<u64> {
        LogStore::committed(self).map(|committed| committed.index)
    }

    fn start(&self) -> LazyCheckpoint {
        self.reader().start()
    }

    async fn entries(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        self.log_entries(range, bytes_max).await
    }
}

impl RepairSource for Arc<EntrySource> {
    fn committed(&self) -> Option<u64> {
        EntrySource::committed(self)
    }

    fn start(&self) -> LazyCheckpoint {
        self.first_checkpoint().into()
    }

    async fn entries(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let source = self.clone();
        let read = blocking(move || EntrySource::entries(&source, range.start, range.end, bytes_max)).await;
        let mut entries = read.map_err(io::Error::other)?;
        budget::truncate_to_fit(&mut entries, bytes_max);
        Ok(entries)
    }
}

/// The missing entries, and what the asking node knows about them: the entry before and the entry after the gap, and
/// whether the missing entries were committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EntryQuery {
    pub entries: Range<u64>,
    pub before: Option<EntryId>,
    pub after: Option<EntryId>,
    pub committed: bool,
    /// If the entries are trimmed: the position of the wanted piece of the checkpoint after them.
    pub checkpoint_position: u64,
}

/// Caches the checkpoint at the start of the log in encoded form while a peer fetches it piece by piece. The key is the
/// log's first index.
#[derive(Clone, Default)]
pub struct EncodedCheckpointCache(Arc<Mutex<Option<(u64, CheckpointPieces)>>>);

impl EncodedCheckpointCache {
    async fn piece(self, start: LazyCheckpoint, position: usize) -> v1::EntriesResponse {
        let mut kept = self.0.lock().await;
        let first_index = start.next_index();
        let pieces = match kept.take() {
            Some((index, pieces)) if index == first_index => pieces,
            _ => budget::encode_checkpoint(start).await,
        };
        let piece = pieces.at(position);
        *kept = (!pieces.is_last(position)).then_some((first_index, pieces));
        v1::EntriesResponse { checkpoint_crc: piece.crc(), checkpoint: piece.into_bytes(), ..Default::default() }
    }
}

/// What this log has at the indexes that a query names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct LocalView {
    committed: Option<u64>,
    before: Option<EntryId>,
    /// The last requested entry, if it is needed for the check.
    last: Option<EntryId>,
    after: Option<EntryId>,
}

/// Why a query is not answered with entries.
#[derive(Debug, PartialEq, Eq)]
enum NoEntries {
    /// The asking node has an entry at this index that was never committed.
    Superseded(u64),
    /// This log has trimmed the entries, and starts after this checkpoint.
    Trimmed(LazyCheckpoint),
    Refused(String),
}

impl From<io::Error> for NoEntries {
    fn from(error: io::Error) -> NoEntries {
        NoEntries::Refused(error.to_string())
    }
}

impl EntryQuery {
    /// Decodes a peer's request.
    ///
    /// # Errors
    /// If the range is empty.
    pub fn of(request: &v1::EntriesRequest) -> Result<EntryQuery, Status> {
        if request.from >= request.to {
            let v1::EntriesRequest { from, to, .. } = request;
            return Err(Status::invalid_argument(format!("the range of entries is empty: {from}..{to}")));
        }

        let id = |id: v1::LogId| EntryId { term: id.term, index: id.index };
        Ok(EntryQuery {
            entries: request.from..request.to,
            before: request.before.map(id),
            after: request.then.map(id),
            committed: request.committed,
            checkpoint_position: request.checkpoint_position,
        })
    }

    pub fn request(&self, route: Option<v1::Route>) -> v1::EntriesRequest {
        let id = |EntryId { term, index }| v1::LogId { term, index };
        v1::EntriesRequest {
            route,
            from: self.entries.start,
            to: self.entries.end,
            before: self.before.map(id),
            then: self.after.map(id),
            committed: self.committed,
            checkpoint_position: self.checkpoint_position,
        }
    }

    fn last(&self) -> u64 {
        self.entries.end - 1
    }

    /// The id of the last missing entry, if it is certain: terms never decrease along a log, so between two entries of
    /// one term all entries have this term.
    fn last_id(&self) -> Option<EntryId> {
        let term = self.after?.term;
        self.before.filter(|before| before.term == term).map(|_| EntryId { term, index: self.last() })
    }

    /// Checks that the entries of this log are those that the asking node has lost.
    ///
    /// Two logs that share one entry have the same entries before it. A committed entry is the same on every node.
    fn check(&self, local: LocalView) -> Result<(), NoEntries> {
        let committed_locally = local.committed >= Some(self.last());
        let has_same_last = local.last.is_some() && local.last == self.last_id();
        if (self.committed && committed_locally) || has_same_last {
            return Ok(());
        }

        // The entry after the gap identifies all entries in it.
        if let Some(after) = self.after {
            return check_same_entry(after, local.after, local.committed);
        }

        // The gap is at the end of the log. Committed entries fill it, if they continue the entry before it.
        if let Some(before) = self.before {
            check_same_entry(before, local.before, local.committed)?;
        }
        if committed_locally { Ok(()) } else { Err(not_committed(local)) }
    }
}

/// Compares an entry of the asking node with the one that this log has at its index.
fn check_same_entry(theirs: EntryId, ours: Option<EntryId>, committed: Option<u64>) -> Result<(), NoEntries> {
    match ours {
        Some(ours) if ours == theirs => Ok(()),
        Some(_) if committed >= Some(theirs.index) => Err(NoEntries::Superseded(theirs.index)),
        _ => Err(NoEntries::Refused(format!("this log does not contain entry {theirs}"))),
    }
}

fn not_committed(local: LocalView) -> NoEntries {
    NoEntries::Refused(match local.committed {
        Some(index) => format!("the last entry that is known to be committed is {index}"),
        None => "no entry is known to be committed".to_owned(),
    })
}

/// Responds to the query.
pub async fn respond(
    source: &impl RepairSource,
    query: &EntryQuery,
    checkpoint_cache: &EncodedCheckpointCache,
) -> v1::EntriesResponse {
    match read_entries(source, query).await {
        Ok(entries) => v1::EntriesResponse {
            entries: entries.into_iter().map(wire::entry_from_log).collect(),
            ..v1::EntriesResponse::default()
        },
        Err(NoEntries::Superseded(index)) => {
            v1::EntriesResponse { superseded: Some(index), ..v1::EntriesResponse::default() }
        }
        Err(NoEntries::Trimmed(start)) => {
            // If the caller gives up during the encoding, its next call finds the result.
            let piece = spawn(checkpoint_cache.clone().piece(start, query.checkpoint_position as usize)).await;
            piece.unwrap_or_else(|ended| v1::EntriesResponse { refused: ended.to_string(), ..Default::default() })
        }
        Err(NoEntries::Refused(refused)) => v1::EntriesResponse { refused, ..v1::EntriesResponse::default() },
    }
}

/// Takes the entries out of a response, and checks that they are the requested ones.
///
/// # Errors
/// Why the response contains no usable entries.
pub fn take_entries(response: v1::EntriesResponse, query: &EntryQuery) -> Result<Vec<Entry>, String> {
    if response.entries.is_empty() {
        return Err(response.refused);
    }
    let entries: Result<Vec<Entry>, _> = response.entries.into_iter().map(wire::entry_to_log).collect();
    let entries = entries.map_err(|malformed| malformed.to_string())?;
    let wanted = query.entries.clone().take(entries.len());
    if !entries.iter().map(|entry| entry.id.index).eq(wanted) {
        return Err("the response does not contain the requested entries".to_owned());
    }
    Ok(entries)
}

async fn read_entries(source: &impl RepairSource, query: &EntryQuery) -> Result<Vec<Entry>, NoEntries> {
    let start = source.start();
    if query.entries.start < start.next_index() {
        return Err(NoEntries::Trimmed(start));
    }
    query.check(local_view(source, query).await?)?;
    let entries = source.entries(query.entries.clone(), budget::entries_bytes_max()).await?;
    if entries.first().is_none_or(|first| first.id.index != query.entries.start) {
        return Err(NoEntries::Refused(format!("this log does not contain entry {} any more", query.entries.start)));
    }
    // A truncation may have changed the log since the first check.
    query.check(local_view(source, query).await?)?;
    Ok(entries)
}

async fn local_view(source: &impl RepairSource, query: &EntryQuery) -> Result<LocalView, NoEntries> {
    // The last entry need not be read if both nodes know that it is committed.
    let is_committed = query.committed && source.committed() >= Some(query.last());
    Ok(LocalView {
        before: id_at(source, query.before).await?,
        last: id_at(source, query.last_id().filter(|_| !is_committed)).await?,
        after: id_at(source, query.after).await?,
        // This field is read last. A committed entry does not change any more.
        committed: source.committed(),
    })
}

async fn id_at(source: &impl RepairSource, id: Option<EntryId>) -> Result<Option<EntryId>, NoEntries> {
    let Some(EntryId { index, .. }) = id else { return Ok(None) };
    let entries = source.entries(index..index + 1, 0).await?;
    Ok(entries.first().map(|entry| entry.id).filter(|id| id.index == index))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(term: u64, index: u64) -> Option<EntryId> {
        Some(EntryId { term, index })
    }

    fn query(before: Option<EntryId>, after: Option<EntryId>, committed: bool) -> EntryQuery {
        EntryQuery { entries: 5..8, before, after, committed, checkpoint_position: 0 }
    }

    fn is_refused(result: &Result<(), NoEntries>) -> bool {
        matches!(result, Err(NoEntries::Refused(_)))
    }

    #[test]
    fn entries_that_both_nodes_know_to_be_committed_are_served() {
        let query = query(id(1, 4), id(1, 8), true);
        assert_eq!(query.check(LocalView { committed: Some(7), ..LocalView::default() }), Ok(()));
        assert!(is_refused(&query.check(LocalView { committed: Some(6), ..LocalView::default() })));
    }

    #[test]
    fn entries_before_a_common_entry_are_served_committed_or_not() {
        let query = query(id(1, 4), id(2, 8), false);
        assert_eq!(query.check(LocalView { after: id(2, 8), ..LocalView::default() }), Ok(()));
        // Not even committed entries, if the asking node has another entry after the gap.
        let other = LocalView { committed: Some(9), before: id(1, 4), after: id(3, 8), last: None };
        assert_eq!(query.check(other), Err(NoEntries::Superseded(8)));
        assert!(is_refused(&query.check(LocalView { committed: Some(7), ..other })));
        assert!(is_refused(&query.check(LocalView { committed: Some(9), before: id(1, 4), ..LocalView::default() })));
    }

    /// Seed 2807: the leader had lost a committed entry. Its only copy was on a node that did not know of the commit,
    /// and could not learn of it before the repair.
    #[test]
    fn entries_between_two_of_one_term_are_served_by_a_log_with_the_last_of_them() {
        let between = query(id(2, 4), id(2, 8), true);
        assert_eq!(
            between.check(LocalView { before: id(2, 4), last: id(2, 7), committed: Some(4), after: None }),
            Ok(())
        );
        assert!(is_refused(&between.check(LocalView {
            before: id(2, 4),
            last: id(1, 7),
            committed: Some(4),
            after: None
        })));
        let of_two = query(id(1, 4), id(2, 8), true);
        assert!(is_refused(&of_two.check(LocalView {
            before: id(1, 4),
            last: id(2, 7),
            committed: Some(4),
            after: None
        })));
    }

    #[test]
    fn at_the_end_of_a_log_committed_entries_are_served_after_a_common_entry() {
        let query = query(id(2, 4), None, false);
        let same = LocalView { committed: Some(7), before: id(2, 4), ..LocalView::default() };
        assert_eq!(query.check(same), Ok(()));
        assert!(is_refused(&query.check(LocalView { committed: Some(6), ..same })));
        let other = LocalView { before: id(3, 4), ..same };
        assert_eq!(query.check(other), Err(NoEntries::Superseded(4)));
        assert!(is_refused(&query.check(LocalView { committed: Some(3), ..other })));
        assert!(is_refused(&query.check(LocalView { before: None, ..same })));
    }

    #[test]
    fn a_log_that_lost_its_first_entries_gets_the_committed_ones() {
        let query = EntryQuery { entries: 0..3, before: None, after: None, committed: false, checkpoint_position: 0 };
        assert_eq!(query.check(LocalView { committed: Some(2), ..LocalView::default() }), Ok(()));
        assert!(is_refused(&query.check(LocalView { committed: Some(1), ..LocalView::default() })));
        assert!(is_refused(&query.check(LocalView::default())));
    }
}
