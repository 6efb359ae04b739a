//! The size of what a node sends to another node. Every message that carries entries keeps to this one budget.

use seedlog_runtime::rpc::node_message_bytes_max;
use seedlog_runtime::{blocking, buggify};
use seedlog_state::checkpoint::{Checkpoint, Pieces};
use seedlog_state::entry::Entry;

/// The most that a message needs beside its entries: route, ballot, log ids, and the tags and lengths of these fields.
const ENVELOPE_BYTES: usize = 256;
/// The most that an entry needs in a message beside its payload: id, kind, time, checksum, and the tags and lengths of
/// its fields.
const ENTRY_BYTES: usize = 64;

/// The largest payload of an entry. An entry of this size fits into a message alone.
pub fn payload_bytes_max() -> usize {
    node_message_bytes_max() - ENVELOPE_BYTES - ENTRY_BYTES
}

/// How many bytes of entries one message carries, if it carries more than one.
pub fn entries_bytes_max() -> usize {
    node_message_bytes_max() / 4
}

/// Encodes a checkpoint in pieces of 1 MiB.
pub async fn pieces(checkpoint: Checkpoint) -> Pieces {
    let piece_bytes = if buggify!("small_pieces") { 128 } else { node_message_bytes_max() / 8 };
    blocking(move || Pieces::of(&checkpoint, piece_bytes)).await
}

/// Keeps the first entry, and those after it that fit into `bytes_max` bytes of a message together with it.
pub fn fit(entries: &mut Vec<Entry>, bytes_max: usize) {
    let mut bytes = 0;
    let beyond = |entry: &Entry| {
        bytes += ENTRY_BYTES + entry.payload.len();
        bytes > bytes_max
    };
    let fitting = entries.iter().position(beyond).unwrap_or(entries.len());
    entries.truncate(fitting.max(1));
}

#[cfg(test)]
mod tests;
