//! Size limits for messages between nodes. All of them derive from the transport's maximum message size, so that any
//! entry that a leader accepts can also be replicated.

use seedlog_runtime::rpc::node_message_bytes_max;
use seedlog_runtime::{blocking, buggify};
use seedlog_state::checkpoint::{CheckpointPieces, LazyCheckpoint};
use seedlog_state::entry::Entry;

/// An upper bound for a message's size without its entries: route, ballot, log ids, and their protobuf framing.
const ENVELOPE_BYTES: usize = 256;
/// An upper bound for an entry's size without its payload: id, kind, time, checksum, and their protobuf framing.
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
pub async fn encode_checkpoint(checkpoint: LazyCheckpoint) -> CheckpointPieces {
    let piece_bytes = if buggify!("small_pieces") { 128 } else { node_message_bytes_max() / 8 };
    blocking(move || CheckpointPieces::new(checkpoint.encode(), piece_bytes)).await
}

/// Keeps the first entry, and those after it that fit into `bytes_max` bytes of a message together with it.
pub fn truncate_to_fit(entries: &mut Vec<Entry>, bytes_max: usize) {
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
