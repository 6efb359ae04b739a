//! [`Partition`]: a sequence of records. Its methods are in `produce.rs`, `read.rs`, `trim.rs` and `admin.rs`.

use crate::node::Node;

/// Appends to a partition, reads it, and waits for its records. Cheap to clone.
#[derive(Clone)]
pub struct Partition {
    pub(crate) node: Node,
}

impl Node {
    /// The only partition of the log.
    pub fn partition(&self) -> Partition {
        Partition { node: self.clone() }
    }
}
