//! Chooses how much one relocation step copies, and builds the payloads of its entries.

use super::input::RelocationInput;
use crate::cleaner::entry_size::{entry_bytes, step_bytes_max};
use crate::cleaner::erasure::copy_ahead_bytes_max;
use bytes::Bytes;
use seedlog_log::{LiveRange, MERGED_BYTES_MAX, ReadError, Reader, SpaceUsage};
use seedlog_raft::Node;
use seedlog_runtime::buggify::Threshold;
use seedlog_state::cleaner::Relocation;
use seedlog_state::{Command, Outcome, State};

/// The maximum number of entries that one step proposes.
const STEP_ENTRIES_MAX: Threshold = Threshold::new(256, "short_steps", 16);

/// The limits of one relocation step. All sizes count whole frames.
#[derive(Clone, Copy)]
pub(super) struct StepLimits {
    step_bytes_max: u64,
    entry_bytes_max: u64,
    /// A smaller entry is filled up to this size with later records of its partition, although they need no relocation
    /// yet. Otherwise each segment would add an extent for each partition.
    copy_ahead_bytes: u64,
    /// Summed over all partitions.
    extents_max: usize,
}

impl StepLimits {
    /// `left_bytes` is the disk space that remains after the live records of the oldest segment are copied.
    pub fn new(
        node: &Node,
        input: &RelocationInput,
        space: &SpaceUsage,
        is_space_short: bool,
        left_bytes: u64,
    ) -> StepLimits {
        // Copying ahead must leave enough room to relocate the next segment, which may be entirely live.
        let oldest_end_index = space.oldest_segment_end_index.unwrap_or(input.applied_index());
        let oldest_segment_bytes = node.log_reader().bytes_before(oldest_end_index);
        let next_segment_bytes = node.monitor().relocation_room_bytes().saturating_sub(oldest_segment_bytes);
        let spare_bytes = left_bytes.saturating_sub(next_segment_bytes);
        // Copy ahead even on a full disk. Otherwise each small extent would be copied again for every segment, which
        // takes more space than it frees.
        let ahead_room_bytes = if is_space_short { spare_bytes / 2 } else { spare_bytes.min(input.disks.room_bytes) };

        let config = node.config();
        let topics = &input.state.topics;
        let range_count = space.live_ranges.len() as u64;
        let entry_bytes_max = entry_bytes(config, topics.extent_count(), space.live_bytes);
        let bytes_per_range = entry_bytes_max.min(ahead_room_bytes / range_count);
        let are_extents_scarce = topics.extent_count() > config.limits.extents / 2;
        // Relocation is falling behind if the dead bytes are an eighth above their threshold.
        let is_late = is_space_short || space.dead_bytes / 9 > input.dead_bytes_threshold(space.live_bytes) / 8;

        // Small extents can be merged later. If extents are scarce, copying only a little ahead would prevent that.
        let copy_ahead_bytes = if are_extents_scarce && bytes_per_range < 2 * MERGED_BYTES_MAX {
            0
        } else if are_extents_scarce || is_late {
            bytes_per_range
        } else if input.is_erasing {
            // All records must move anyway.
            bytes_per_range.min(copy_ahead_bytes_max(input.disks.room_bytes, topics))
        } else {
            // All ranges together copy at most a quarter of a segment ahead.
            bytes_per_range.min(config.log.segment_bytes_max / 4 / range_count)
        };
        StepLimits {
            step_bytes_max: if is_late { step_bytes_max(config) } else { entry_bytes_max },
            entry_bytes_max,
            copy_ahead_bytes,
            extents_max: config.limits.extents,
        }
    }
}

/// Reads the records in `live_ranges`, and builds the entry payloads for one step. Each payload is first applied to a
/// copy of `state`, to check that the state machine accepts it and that it respects the extent limit.
pub(super) fn build_payloads(
    reader: &Reader,
    mut state: State,
    live_ranges: Vec<LiveRange>,
    limits: StepLimits,
    mut begins_segment: bool,
) -> Result<Vec<Bytes>, ReadError> {
    let topics = state.topics.clone();
    let mut payloads = Vec::new();
    let mut step_bytes = 0;
    let mut previous: Option<Relocation> = None;
    for mut range in live_ranges {
        let partition_end = topics.partition(range.partition).map_or(0, |partition| partition.next_offset);
        loop {
            // The previous entry may have copied a part of this range, or all of it.
            if let Some(previous) = &previous
                && previous.partition == range.partition
            {
                range.offsets.start = range.offsets.start.max(previous.to);
            }
            if range.offsets.is_empty()
                || step_bytes >= limits.step_bytes_max
                || payloads.len() == STEP_ENTRIES_MAX.get()
            {
                break;
            }

            let copies_ahead = range.bytes < limits.copy_ahead_bytes;
            let end = if copies_ahead { partition_end } else { range.offsets.end };
            let bytes_max = if copies_ahead { limits.copy_ahead_bytes } else { limits.entry_bytes_max };
            let wanted = LiveRange { offsets: range.offsets.start..end, ..range.clone() };
            let (relocation, body) = reader.relocation(&topics, wanted, previous.as_ref(), bytes_max as usize)?;
            if !range.is_reduced_by(&relocation) {
                // The entry is too small to merge these extents, so skip them.
                range.offsets.start = range.merged.end;
                continue;
            }

            let Some(next_state) = state_after(&state, &relocation, limits.extents_max) else { break };
            state = next_state;
            step_bytes += body.len() as u64;
            range.bytes = range.bytes.saturating_sub(body.len() as u64);
            let command = Relocation { begins_segment, ..relocation.clone() };
            payloads.push(command.payload(&body));
            begins_segment = false;
            previous = Some(relocation);
        }
    }
    Ok(payloads)
}

/// The state after `relocation`. `None` if the state machine would refuse it, or if it adds extents beyond the limit.
pub(crate) fn state_after(state: &State, relocation: &Relocation, extents_max: usize) -> Option<State> {
    let mut after = state.clone();
    let outcome = after.dry_run(Command::Relocate(relocation.clone()));
    let fits = after.topics.extent_count() <= extents_max.max(state.topics.extent_count());
    (fits && matches!(outcome, Ok(Outcome::Relocated { .. }))).then_some(after)
}
