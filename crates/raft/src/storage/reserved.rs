//! The memory and the disk space that a node reserves for an entry.
//!
//! The reservation travels with the entry through openraft to the writer. It ends when the entry is on this node's disk
//! or dropped, and its caller has the response. So a disk that finishes no write holds back new calls, although the
//! other voters still commit the entries. A small part of the memory stays with the entry's responder until the commit.

use super::disk_space::Reservation;
use std::fmt;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

/// Each clone keeps the whole reservation.
#[derive(Clone, Default)]
pub struct Reserved(Option<Arc<Parts>>);

struct Parts {
    _memory: Option<OwnedSemaphorePermit>,
    _disk_space: Option<Reservation>,
}

impl Reserved {
    pub fn new(memory: Option<OwnedSemaphorePermit>, disk_space: Option<Reservation>) -> Reserved {
        let is_empty = memory.is_none() && disk_space.is_none();
        Reserved((!is_empty).then(|| Arc::new(Parts { _memory: memory, _disk_space: disk_space })))
    }
}

/// Entries are equal if their contents are, whatever is reserved for them.
impl PartialEq for Reserved {
    fn eq(&self, _: &Reserved) -> bool {
        true
    }
}

impl Eq for Reserved {}

impl fmt::Debug for Reserved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "reserved" } else { "nothing reserved" })
    }
}
