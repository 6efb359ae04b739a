//! How much of the disk's reserve each kind of entry must leave free. The leader and its followers use this one table,
//! so a follower has space for each command that the leader takes after a look at the follower's disk.

/// For the space that commands must leave free, a larger reserve counts as this size.
const COUNTED_MAX: u64 = 64 << 20;

/// Why a node writes an entry. Each purpose may use more of the reserve than the one before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Records, and all else that a producer or a reader causes.
    Records,
    /// A relocation, or the records that a follower needs before it gets a trim.
    Freeing,
    /// An administrator can repeat this command without end, so it leaves space for trims.
    TopicChange,
    /// A trim leaves space for the deletion of a topic.
    Trim,
    /// A leader's entry without records, on a follower. It leaves space for votes and for a start.
    Following,
}

impl Purpose {
    /// The bytes of a reserve of `reserve_bytes` that must stay free.
    pub fn kept_bytes(self, reserve_bytes: u64) -> u64 {
        let sixteenth = reserve_bytes.min(COUNTED_MAX) / 16;
        match self {
            Purpose::Records => reserve_bytes,
            Purpose::Freeing => 4 * sixteenth,
            Purpose::TopicChange => 3 * sixteenth,
            Purpose::Trim => 2 * sixteenth,
            Purpose::Following => sixteenth,
        }
    }

    /// How many of `free_bytes` entries of this purpose may take.
    pub fn room_bytes(self, free_bytes: u64, reserve_bytes: u64) -> u64 {
        free_bytes.saturating_sub(self.kept_bytes(reserve_bytes))
    }
}

/// The part of a reserve on which relocation cannot count: what it must leave free, and half as much again for
/// ordinary compaction passes. Without that share, producers would take all space that is freed.
pub fn bytes_beside_relocation(reserve_bytes: u64) -> u64 {
    Purpose::Freeing.kept_bytes(reserve_bytes) / 2 * 3
}

/// The reserve in which relocation can count on `room_bytes`. They are five eighths of a small one.
pub fn reserve_with_room(room_bytes: u64) -> u64 {
    room_bytes + bytes_beside_relocation(room_bytes / 5 * 8)
}

#[cfg(test)]
mod tests {
    use super::Purpose::*;

    #[test]
    fn each_purpose_leaves_space_for_the_later_ones() {
        for reserve_bytes in [256 << 10, 64 << 20, 1 << 40] {
            let kept = [Records, Freeing, TopicChange, Trim, Following].map(|it| it.kept_bytes(reserve_bytes));
            assert!(kept.is_sorted_by(|earlier, later| earlier > later) && kept[4] > 0, "{kept:?}");
        }
    }
}
