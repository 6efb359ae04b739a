//! Defines how much of the disk reserve each kind of entry must leave free.
//!
//! The reserve is the space that records may not use, so that a node with a full disk can still delete records and
//! vote. The leader and its followers apply the same rules, so the leader can tell from a follower's free space whether
//! it will accept a command.

/// The space that commands must leave free is proportional to the reserve, up to a reserve of this size.
const SCALED_RESERVE_BYTES_MAX: u64 = 64 << 20;

/// Why a node writes an entry. Each purpose may use more of the reserve than the one before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WritePurpose {
    /// Records, and all else that a producer or a reader causes.
    Records,
    /// A relocation, or the records that a follower needs before it gets a trim.
    Freeing,
    /// A change of a topic, a user or an ACL. It can be repeated indefinitely, so it must leave space for trims.
    TopicChange,
    /// A trim leaves space for the deletion of a topic.
    Trim,
    /// A leader's entry without records, on a follower. It leaves space for votes and for a start.
    Following,
}

impl WritePurpose {
    /// The bytes of a reserve of `reserve_bytes` that must stay free.
    pub fn kept_bytes(self, reserve_bytes: u64) -> u64 {
        let sixteenth = reserve_bytes.min(SCALED_RESERVE_BYTES_MAX) / 16;
        match self {
            WritePurpose::Records => reserve_bytes,
            WritePurpose::Freeing => 4 * sixteenth,
            WritePurpose::TopicChange => 3 * sixteenth,
            WritePurpose::Trim => 2 * sixteenth,
            WritePurpose::Following => sixteenth,
        }
    }

    /// How many of `free_bytes` entries of this purpose may take.
    pub fn room_bytes(self, free_bytes: u64, reserve_bytes: u64) -> u64 {
        free_bytes.saturating_sub(self.kept_bytes(reserve_bytes))
    }
}

/// The part of the reserve that is not available to relocation: the space that it must leave free, plus 50% for
/// ordinary compaction passes. Without that share, producers would take all space that is freed.
pub fn bytes_beside_relocation(reserve_bytes: u64) -> u64 {
    WritePurpose::Freeing.kept_bytes(reserve_bytes) / 2 * 3
}

/// Returns the size of a reserve that leaves `room_bytes` to relocation. Up to [`SCALED_RESERVE_BYTES_MAX`], relocation
/// gets 5/8 of the reserve.
pub fn reserve_with_room(room_bytes: u64) -> u64 {
    room_bytes + bytes_beside_relocation(room_bytes / 5 * 8)
}

#[cfg(test)]
mod tests {
    use super::WritePurpose::*;

    #[test]
    fn each_purpose_leaves_space_for_the_later_ones() {
        const STEP_BYTES_MIN: u64 = 16 << 10;
        for reserve_bytes in [256 << 10, 64 << 20, 1 << 40] {
            let kept = [Records, Freeing, TopicChange, Trim, Following].map(|it| it.kept_bytes(reserve_bytes));
            assert!(kept.is_sorted_by(|earlier, later| *earlier >= later + STEP_BYTES_MIN) && kept[4] > 0, "{kept:?}");
        }
    }
}
