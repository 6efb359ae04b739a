//! Follows the segments of a node through the operations of its disk, so that events can name the entries they affect.

use std::collections::BTreeSet;
use std::path::Path;

#[derive(Default)]
pub struct SegmentTracker {
    first_indexes: BTreeSet<u64>,
}

impl SegmentTracker {
    /// Describes a successful operation if it removes or replaces a segment.
    pub fn describe_change(&mut self, operation: &str, path: &Path) -> Option<String> {
        if !matches!(operation, "rename" | "remove") {
            return None;
        }

        let (index, suffix) = path.file_name()?.to_str()?.split_once(".store")?;
        let first: u64 = index.parse().ok()?;
        let verb = match operation {
            // A store gets its name when it is complete.
            "rename" if !self.first_indexes.insert(first) => "replaces",
            "remove" if suffix.is_empty() && self.first_indexes.remove(&first) => "removes",
            _ => return None,
        };
        let end = self.first_indexes.range(first + 1..).next().map(u64::to_string).unwrap_or_default();
        Some(format!("{verb} the segment with entries {first}..{end}"))
    }
}
