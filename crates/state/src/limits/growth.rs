//! [`StateGrowth`]: what entries add to the limited parts of the state.

use crate::owners::Holdings;
use std::ops::{AddAssign, SubAssign};

/// The amounts that one or more entries add to the limited parts of the state, by owner.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StateGrowth {
    pub(super) topics: usize,
    pub(super) partitions: usize,
    pub(super) producer_bytes: Holdings,
    pub(super) groups: Holdings,
    pub(super) group_bytes: Holdings,
    pub(super) transaction_bytes: Holdings,
    pub(super) ranges: Holdings,
}

impl AddAssign<&StateGrowth> for StateGrowth {
    fn add_assign(&mut self, other: &StateGrowth) {
        self.topics += other.topics;
        self.partitions += other.partitions;
        self.producer_bytes.add_all(&other.producer_bytes);
        self.groups.add_all(&other.groups);
        self.group_bytes.add_all(&other.group_bytes);
        self.transaction_bytes.add_all(&other.transaction_bytes);
        self.ranges.add_all(&other.ranges);
    }
}

impl SubAssign<&StateGrowth> for StateGrowth {
    fn sub_assign(&mut self, other: &StateGrowth) {
        self.topics -= other.topics;
        self.partitions -= other.partitions;
        self.producer_bytes.remove_all(&other.producer_bytes);
        self.groups.remove_all(&other.groups);
        self.group_bytes.remove_all(&other.group_bytes);
        self.transaction_bytes.remove_all(&other.transaction_bytes);
        self.ranges.remove_all(&other.ranges);
    }
}
