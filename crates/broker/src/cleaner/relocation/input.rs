//! What a relocation step knows about the state and the disks, and when dead bytes are worth freeing.

use seedlog_raft::{Node, QuorumDiskRoom};
use seedlog_state::State;
use seedlog_state::entry::EntryId;

/// Relocation normally starts when the dead bytes exceed both the live bytes and the size of this many segments.
const DEAD_SEGMENTS_MIN: u64 = 16;
/// When the dead bytes exceed the free space, the leader rewrites up to this many live bytes to free one dead byte.
const LIVE_PER_DEAD_MAX: u64 = 64;

/// A snapshot of the state and the disks, on which one relocation step bases its decisions.
pub(super) struct RelocationInput {
    /// A partial copy of the applied state, in which only `topics` and `deleted_end` are set.
    pub state: State,
    /// The last applied entry.
    pub last: Option<EntryId>,
    pub disks: QuorumDiskRoom,
    pub has_full_follower: bool,
    /// Whether an erasure needs the oldest segment purged.
    pub is_erasing: bool,
    /// The lowest value of [`RelocationInput::dead_bytes_threshold`].
    dead_bytes_min: u64,
    /// The lower threshold that applies when disk space is short.
    pub worth_freeing_bytes: u64,
}

impl RelocationInput {
    pub fn of(node: &Node) -> RelocationInput {
        let applied = node.applied();
        let topics = applied.state.topics.clone();
        let state = State { topics, deleted_end: applied.state.deleted_end, ..State::default() };
        let last = applied.last;
        let erasure_end = applied.state.erasures.relocation_end(applied.state.ages.counted_ms());
        drop(applied);

        let log = &node.config().log;
        let checkpoint_bytes = node.log_reader().checkpoint_bytes();
        let usual_min = log.segment_bytes(checkpoint_bytes).saturating_mul(DEAD_SEGMENTS_MIN);
        let worth_freeing_bytes = log.worth_freeing_bytes(checkpoint_bytes);
        // A full follower only lowers the threshold. As long as the majority does not depend on it, it does not justify
        // rewriting more bytes than are freed.
        let has_full_follower = !node.monitor().full_followers().is_empty();
        let dead_bytes_min = if has_full_follower { worth_freeing_bytes } else { usual_min };
        RelocationInput {
            state,
            last,
            disks: QuorumDiskRoom::of(node),
            has_full_follower,
            is_erasing: node.log_reader().first_index() < erasure_end,
            dead_bytes_min,
            worth_freeing_bytes,
        }
    }

    pub fn applied_index(&self) -> u64 {
        self.last.map_or(0, |last| last.index)
    }

    /// The dead bytes above which relocation is due although the disks have room.
    pub fn dead_bytes_threshold(&self, live_bytes: u64) -> u64 {
        self.dead_bytes_min.max(live_bytes)
    }

    /// Whether `bytes` exceed the free space, and are worth rewriting `live_bytes`.
    pub fn is_worth_freeing(&self, bytes: u64, live_bytes: u64) -> bool {
        bytes > self.disks.room_bytes.max(self.worth_freeing_bytes).max(live_bytes / LIVE_PER_DEAD_MAX)
    }
}
