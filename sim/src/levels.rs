//! Determines the feature level that a message between nodes requires. `versions.rs` uses it for the check *feature
//! level*: a node must never receive data that only a newer version can read.

use prost::bytes::Bytes;
use seedlog_api::raft_v1 as raft;
use seedlog_state::FeatureLevel;
use seedlog_state::checkpoint::CheckpointPieces;
use seedlog_state::entry::{DecodedPayload, EntryKind};
use std::any::Any;

/// The level that a node needs to read the message.
pub fn needed_by(message: &dyn Any) -> FeatureLevel {
    let entries =
        |entries: &[raft::Entry]| entries.iter().map(|entry| payload_level(entry.kind(), &entry.payload)).max();
    let checkpoint = |piece: &Bytes| CheckpointPieces::level(piece).unwrap_or_default();
    if let Some(request) = message.downcast_ref::<raft::AppendRequest>() {
        entries(&request.entries).unwrap_or_default()
    } else if let Some(request) = message.downcast_ref::<raft::ForwardRequest>() {
        payload_level(if request.command { raft::Kind::Command } else { raft::Kind::Records }, &request.payload)
    } else if let Some(request) = message.downcast_ref::<raft::InstallSnapshotRequest>() {
        checkpoint(&request.checkpoint)
    } else if let Some(answer) = message.downcast_ref::<raft::EntriesResponse>() {
        entries(&answer.entries).unwrap_or_default().max(checkpoint(&answer.checkpoint))
    } else {
        FeatureLevel::FIRST
    }
}

/// The level that a node needs to decode the payload. A payload that was damaged in transit counts as the first level.
fn payload_level(kind: raft::Kind, payload: &[u8]) -> FeatureLevel {
    let kind = match kind {
        raft::Kind::Records => EntryKind::Records,
        raft::Kind::Command => EntryKind::Command,
        _ => return FeatureLevel::FIRST,
    };
    DecodedPayload::of(kind, payload).map(|decoded| decoded.level()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_state::Command;
    use seedlog_state::checkpoint::Checkpoint;

    #[test]
    fn an_entry_a_forwarded_command_and_a_snapshot_of_the_next_version_are_noticed() {
        let next = FeatureLevel::SUPPORTED;
        let payload = Command::Next.encode();
        let entry = raft::Entry { kind: raft::Kind::Command.into(), payload: payload.clone(), ..Default::default() };
        let mut checkpoint = Checkpoint::default();
        checkpoint.state.level = next;
        let checkpoint = CheckpointPieces::new(checkpoint.encode(), 10).at(0).into_bytes();
        let messages: [(Box<dyn Any>, _); 4] = [
            (Box::new(raft::AppendRequest { entries: vec![entry], ..Default::default() }), next),
            (Box::new(raft::ForwardRequest { command: true, payload, ..Default::default() }), next),
            (Box::new(raft::InstallSnapshotRequest { checkpoint, ..Default::default() }), next),
            (Box::new(raft::AppendRequest::default()), FeatureLevel::FIRST),
        ];
        for (message, wanted) in messages {
            assert_eq!(needed_by(&*message), wanted);
        }
    }
}
