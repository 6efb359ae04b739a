//! The offset table of a segment says where each partition stood when the segment began.
//!
//! The table is the first part of the segment's `.state` file. A lookup reads the table's directory and one block, so
//! it costs about the same with any number of partitions, producers and groups.

pub(crate) mod cache;
pub(crate) mod format;
pub(crate) mod lookup;
pub(crate) mod row;
