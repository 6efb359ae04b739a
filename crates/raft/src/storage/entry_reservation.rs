//! The memory and the disk space that a node reserves for an entry.
//!
//! The reservation travels with the entry through openraft to the writer. It ends when the entry is on this node's disk
//! or dropped, and its caller has the response. So a disk that finishes no write holds back new calls, although the
//! other voters still commit the entries. A small part of the memory stays with the entry's responder until the commit.

use super::disk_space::DiskReservation;
use seedlog_runtime::FairPermit;
use std::fmt;
use std::sync::Arc;

/// The memory and disk space of an entry. They are released when the last clone is dropped.
#[derive(Clone, Default)]
pub struct EntryReservation(Option<Arc<HeldResources>>);

struct HeldResources {
    _memory: Option<FairPermit>,
    _disk_space: Option<DiskReservation>,
}

impl EntryReservation {
    pub fn new(memory: Option<FairPermit>, disk_space: Option<DiskReservation>) -> EntryReservation {
        let is_empty = memory.is_none() && disk_space.is_none();
        EntryReservation((!is_empty).then(|| Arc::new(HeldResources { _memory: memory, _disk_space: disk_space })))
    }
}

/// Entries are equal if their contents are, whatever is reserved for them.
impl PartialEq for EntryReservation {
    fn eq(&self, _: &EntryReservation) -> bool {
        true
    }
}

impl Eq for EntryReservation {}

impl fmt::Debug for EntryReservation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "reserved" } else { "nothing reserved" })
    }
}
