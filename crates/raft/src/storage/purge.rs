//! Removes the segments that no partition needs. Each node does this by itself, from its applied state.

use crate::monitor::disk_use::QuorumDiskRoom;
use crate::node::Node;
use crate::storage::applied::AppliedSummary;
use crate::storage::state_machine::CurrentSnapshot;
use crate::types;
use openraft::async_runtime::WatchReceiver as _;
use openraft::storage::RaftLogStorage as _;
use seedlog_log::Reader;
use seedlog_runtime::{clock, select};
use seedlog_state::entry::EntryId;

/// For a member that is catching up, a leader keeps up to this many unneeded segments, or up to the size of its reserve
/// if that is more.
const POSTPONED_SEGMENTS_MAX: u64 = 4;
/// A healthy follower has the entries of a purge within this many heartbeats.
const FOLLOWER_HEARTBEATS_MAX: u32 = 4;

/// Purges after each deletion or relocation of records and after each new segment, until the node stops.
pub async fn run(node: Node, snapshot: CurrentSnapshot) {
    let raft = node.raft();
    let store = node.log_store();

    let mut freed_end = 0;
    let mut checked_index = 0;
    let mut boundary = Some(0);
    let mut is_postponed = false;
    loop {
        // A segment also becomes unnecessary without a trim: it closes, and has only trimmed records and refused
        // batches.
        let reader = store.reader().clone();
        let config = node.config().log.clone();
        let has_work = move |applied: &AppliedSummary| {
            let can_purge = |last: EntryId| {
                last.index > checked_index
                    && (is_worth_closing(applied, &reader, &config) || reader.last_boundary(last.index) > boundary)
            };
            applied.freeing_end() > freed_end || applied.last.is_some_and(can_purge)
        };
        select! {
            () = node.progress().sleep_until(has_work) => {}
            () = clock::sleep(node.config().retention_check), if is_postponed => {}
        }

        let (applied, topics) = {
            let applied = node.applied();
            (AppliedSummary::from(&*applied), applied.state.topics.clone())
        };
        let index = applied.last.map_or(0, |last| last.index);

        // An applied entry can reach this disk later. The checkpoint for the purge must come from durable entries, and
        // relocated records must be on this disk before their old segment goes.
        let mut metrics = raft.metrics();
        let ended = async { while metrics.changed().await.is_ok() {} };
        select! {
            () = store.wait_until_durable(index) => {}
            () = ended => return,
        }
        if is_worth_closing(&applied, store.reader(), &node.config().log) {
            store.close_segment(index).await;
        }
        boundary = store.reader().last_boundary(index);
        let chosen = store.checkpoint_for_trim(&topics, index).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot remove the trimmed segments; the next trim tries again");
            None
        });

        is_postponed = chosen.as_ref().is_some_and(|checkpoint| waits_for_member(&node, checkpoint.next_index()));
        if !is_postponed
            && let Some(checkpoint) = chosen
            && let Some(upto) = checkpoint.outline().last
        {
            assert!(upto.index <= index, "a purge up to {upto}, after the applied and durable index {index}");
            let durable_end = store.shared().durable_end();
            assert!(upto.index < durable_end, "a purge up to {upto}, but the durable entries end before {durable_end}");

            snapshot.advance(checkpoint);
            if purge_up_to(&node, upto).await.is_none() {
                return;
            }
        }
        freed_end = applied.freeing_end();
        checked_index = index;
        node.group.freed.send(freed_end);
    }
}

/// The newest segment may take all the space of a small disk. Only a closed segment can go.
fn is_worth_closing(applied: &AppliedSummary, reader: &Reader, config: &seedlog_log::Config) -> bool {
    applied.local_records == 0 && reader.active_bytes() >= config.worth_freeing_bytes(reader.checkpoint_bytes())
}

/// Whether to postpone purging the entries before `first_index`, because a lagging member needs them and the disk has
/// room. Otherwise, with a short retention, each snapshot could be outdated before the member has installed it.
fn waits_for_member(node: &Node, first_index: u64) -> bool {
    if node.awaited_member().is_none_or(|member| member.next_index >= first_index) {
        return false;
    }

    let config = node.config();
    let reader = node.log_reader();
    let segment_bytes = node.monitor().segment_bytes();
    let postponed_bytes_max = (POSTPONED_SEGMENTS_MAX * segment_bytes).max(config.reserve_bytes);
    let postponed_bytes = reader.bytes_before(first_index);
    let dead_bytes = reader.segment_sizes().sum::<u64>().saturating_sub(node.monitor().live_bytes());
    postponed_bytes <= postponed_bytes_max && dead_bytes.max(postponed_bytes) < QuorumDiskRoom::of(node).room_bytes / 2
}

/// Purges the log up to `upto`. Returns `None` if the node stopped.
async fn purge_up_to(node: &Node, upto: EntryId) -> Option<()> {
    let raft = node.raft();
    let store = node.log_store();
    let mut metrics = raft.metrics();
    raft.trigger().snapshot().await.ok()?;
    while metrics.borrow_watched().snapshot < Some(types::log_id(upto)) {
        metrics.changed().await.ok()?;
    }
    raft.trigger().purge_log(upto.index).await.ok()?;
    let deadline = clock::now() + FOLLOWER_HEARTBEATS_MAX * node.config().heartbeat;
    while metrics.borrow_watched().purged < Some(types::log_id(upto)) {
        // A leader puts the purge off while it sends these entries to a follower. If it steps down meanwhile, openraft
        // never makes this purge, although it does not read the entries again.
        let follows = !metrics.borrow_watched().state.is_leader();
        if follows && !raft.with_raft_state(|state| state.server_state.is_leader()).await.ok()? {
            store.clone().purge(types::log_id(upto)).await.ok()?;
            break;
        }
        if clock::now() >= deadline {
            node.peers().stop_sending_before(upto.index + 1);
        }
        select! {
            changed = metrics.changed() => changed.ok()?,
            () = clock::sleep(node.config().heartbeat) => {}
        }
    }
    store.wait_until_freed(upto.index).await;
    Some(())
}
