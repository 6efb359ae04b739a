//! Keeps committed entries small while they wait for the state machine.
//!
//! openraft reads all newly committed entries into memory before it applies the first one, with no limit on their
//! bytes. That can be much more than a node's memory, for example when a lost majority returns. So openraft gets the
//! entries without their payloads, and the state machine reads the payloads when it needs them, in bounded parts.

use crate::peer::budget::entries_bytes_max;
use crate::storage::log_store::LogStore;
use crate::types::{self, Payload, RaftEntry};
use seedlog_state::entry::{CheckedBytes, Entry};
use std::io;

/// Removes the payload of records or of a command. A membership stays, because openraft itself needs it.
pub fn without_payload(mut entry: RaftEntry) -> RaftEntry {
    if let Payload::Normal(proposal) = &mut entry.payload {
        proposal.payload = CheckedBytes::default();
    }
    entry
}

/// Restores the payloads of consecutive committed entries.
#[derive(Default)]
pub struct PayloadReader {
    read_ahead: std::vec::IntoIter<Entry>,
}

impl PayloadReader {
    /// Returns `entry` with its payload. `following` is the number of entries after it that are worth reading ahead.
    ///
    /// # Errors
    /// If the log cannot be read, or lacks the entry.
    pub async fn restore(&mut self, store: &LogStore, entry: &RaftEntry, following: u64) -> io::Result<Entry> {
        let lacks_payload = matches!(&entry.payload, Payload::Normal(proposal) if proposal.payload.is_empty());
        if !lacks_payload {
            return Ok(types::to_log(entry));
        }

        let id = types::entry_id(&entry.log_id);
        if let Some(stored) = self.read_ahead.find(|stored| stored.id == id) {
            return Ok(stored);
        }
        let range = id.index..id.index + 1 + following;
        self.read_ahead = store.log_entries(range, entries_bytes_max()).await?.into_iter();
        let stored = self.read_ahead.next().filter(|stored| stored.id == id);
        stored.ok_or_else(|| io::Error::other(format!("the committed entry {id} is not in the log")))
    }
}
