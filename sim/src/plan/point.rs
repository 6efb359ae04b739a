//! Named points in the code. A machine can go down just before or after one of them.

use seedlog_runtime::disk::sim as disk;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Point {
    /// The sync of a batch.
    StoreSync,
    /// The sync of the checkpoint at the beginning of a segment.
    StateSync,
    VoteSync,
    /// The sync of the log's directory.
    DirectorySync,
    /// The rename that makes the new vote valid.
    VoteRename,
    StateRename,
    /// The rename that creates a segment.
    StoreRename,
    /// The rename that makes the log's new start valid, before the files in front of it are removed.
    StartRename,
    /// The rename that sets the 'tail lost' marker.
    MarkerRename,
    /// The truncation of a file whose last entries were discarded.
    StoreCut,
    /// The removal of a segment that was trimmed or discarded.
    StoreRemoval,
    /// The response that acknowledges records to a client.
    ProduceAck,
    /// The response that acknowledges entries to the leader.
    AppendAck,
    /// The response that gives a vote to a candidate.
    VoteAck,
    /// The leader's response to a node that forwarded a client's request.
    ForwardAck,
}

/// Where the simulation triggers a point.
pub enum Where {
    Disk(disk::OperationFilter),
    /// The responses to these methods.
    Answer(&'static [&'static str]),
}

impl Point {
    const SYNCS: [Point; 4] = [Point::StoreSync, Point::StateSync, Point::VoteSync, Point::DirectorySync];
    const RENAMES: [Point; 5] =
        [Point::VoteRename, Point::StateRename, Point::StoreRename, Point::StartRename, Point::MarkerRename];
    const REMOVALS: [Point; 2] = [Point::StoreCut, Point::StoreRemoval];
    const ACKS: [Point; 4] = [Point::ProduceAck, Point::AppendAck, Point::VoteAck, Point::ForwardAck];

    /// The points that a kind of fault draws from.
    pub fn of(kind: &str) -> &'static [Point] {
        match kind {
            "crash_at_sync" => &Point::SYNCS,
            "crash_at_rename" => &Point::RENAMES,
            "crash_at_removal" => &Point::REMOVALS,
            _ => &Point::ACKS,
        }
    }

    pub fn kind(self) -> &'static str {
        let kinds = ["crash_at_sync", "crash_at_rename", "crash_at_removal"];
        kinds.into_iter().find(|kind| Point::of(kind).contains(&self)).unwrap_or("crash_at_ack")
    }

    pub fn place(self) -> Where {
        let disk = |operation, path_suffix| Where::Disk(disk::OperationFilter { operation, path_suffix });
        match self {
            Point::StoreSync => disk("sync", ".store"),
            Point::StateSync => disk("sync", ".state.tmp"),
            Point::VoteSync => disk("sync", "vote.tmp"),
            Point::DirectorySync => disk("sync directory", "raft/0"),
            Point::VoteRename => disk("rename", "vote.tmp"),
            Point::StateRename => disk("rename", ".state.tmp"),
            Point::StoreRename => disk("rename", ".store.tmp"),
            Point::StartRename => disk("rename", "start.tmp"),
            Point::MarkerRename => disk("rename", "tail_lost.tmp"),
            Point::StoreCut => disk("set length of", ".store"),
            Point::StoreRemoval => disk("remove", ".store"),
            Point::ProduceAck => Where::Answer(&["Produce", "ProduceStream"]),
            Point::AppendAck => Where::Answer(&["Append"]),
            Point::VoteAck => Where::Answer(&["Vote"]),
            Point::ForwardAck => Where::Answer(&["Forward"]),
        }
    }
}
