//! Removes the segments that no partition needs. Each node does this by itself, from its applied state.

use crate::storage::applied::{Applied, Progress};
use crate::storage::log_store::LogStore;
use crate::storage::shared::SharedState;
use crate::storage::state_machine::{CurrentSnapshot, Raft};
use crate::types;
use openraft::async_runtime::WatchReceiver as _;
use openraft::storage::RaftLogStorage as _;
use seedlog_log::{Config, EntryId};
use seedlog_runtime::{select, watch};

/// Purges after each deletion or relocation of records and after each new segment, until the node stops.
pub async fn run(
    raft: Raft,
    store: LogStore,
    snapshot: CurrentSnapshot,
    state: SharedState,
    progress: Progress,
    freed: watch::Sender<u64>,
    config: Config,
) {
    // The newest segment may take all the space of a small disk. Only a closed segment can go.
    let is_worth_closing = |applied: &Applied| {
        applied.kept_records == 0
            && store.reader().active_bytes() >= config.worth_freeing_bytes(store.reader().checkpoint_bytes())
    };

    let mut freed_end = 0;
    let mut checked_index = 0;
    let mut boundary = Some(0);
    loop {
        // A segment also becomes unnecessary without a trim: it closes, and has only trimmed records and refused
        // batches.
        let has_work = |applied: &Applied| {
            let can_purge = |last: EntryId| {
                last.index > checked_index
                    && (is_worth_closing(applied) || store.reader().last_boundary(last.index) > boundary)
            };
            applied.freeing_end() > freed_end || applied.last.is_some_and(can_purge)
        };
        progress.wait_for(has_work).await;

        let (applied, topics) = {
            let applied = state.lock().expect("no holder panics");
            (Applied::from(&*applied), applied.state.topics.clone())
        };
        let index = applied.last.map_or(0, |last| last.index);

        // An applied entry can reach this disk later. The checkpoint for the purge must come from durable entries, and
        // relocated records must be on this disk before their old segment goes.
        let mut metrics = raft.metrics();
        let ended = async { while metrics.changed().await.is_ok() {} };
        select! {
            () = store.durable(index) => {}
            () = ended => return,
        }
        if is_worth_closing(&applied) {
            store.close_segment(index).await;
        }
        boundary = store.reader().last_boundary(index);
        let chosen = store.checkpoint_for_trim(&topics, index).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot remove the trimmed segments; the next trim tries again");
            None
        });

        if let Some(checkpoint) = chosen
            && let Some(upto) = checkpoint.last
        {
            assert!(upto.index <= index, "a purge up to {upto}, after the applied and durable index {index}");
            let durable_end = store.shared().durable_end();
            assert!(upto.index < durable_end, "a purge up to {upto}, but the durable entries end before {durable_end}");

            snapshot.advance(checkpoint);
            if free(&raft, &store, upto).await.is_none() {
                return;
            }
        }
        freed_end = applied.freeing_end();
        checked_index = index;
        freed.send(freed_end);
    }
}

/// Purges the log up to `upto`. Returns `None` if the node stopped.
async fn free(raft: &Raft, store: &LogStore, upto: EntryId) -> Option<()> {
    let mut metrics = raft.metrics();
    raft.trigger().snapshot().await.ok()?;
    while metrics.borrow_watched().snapshot < Some(types::log_id(upto)) {
        metrics.changed().await.ok()?;
    }
    raft.trigger().purge_log(upto.index).await.ok()?;
    while metrics.borrow_watched().purged < Some(types::log_id(upto)) {
        // A leader puts the purge off while it sends these entries to a follower. If it steps down meanwhile, openraft
        // never makes this purge, although it does not read the entries again.
        let follows = !metrics.borrow_watched().state.is_leader();
        if follows && !raft.with_raft_state(|state| state.server_state.is_leader()).await.ok()? {
            store.clone().purge(types::log_id(upto)).await.ok()?;
            break;
        }
        metrics.changed().await.ok()?;
    }
    store.freed(upto.index).await;
    Some(())
}
