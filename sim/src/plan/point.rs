//! Named points in the code. A machine can go down just before or after one of them.

use seedlog_runtime::disk::sim as disk;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CrashPoint {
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
pub enum CrashTrigger {
    Disk(disk::OperationFilter),
    /// The responses to these methods.
    Response(&'static [&'static str]),
}

impl CrashPoint {
    const SYNCS: [CrashPoint; 4] =
        [CrashPoint::StoreSync, CrashPoint::StateSync, CrashPoint::VoteSync, CrashPoint::DirectorySync];
    const RENAMES: [CrashPoint; 5] = [
        CrashPoint::VoteRename,
        CrashPoint::StateRename,
        CrashPoint::StoreRename,
        CrashPoint::StartRename,
        CrashPoint::MarkerRename,
    ];
    const REMOVALS: [CrashPoint; 2] = [CrashPoint::StoreCut, CrashPoint::StoreRemoval];
    const ACKS: [CrashPoint; 4] =
        [CrashPoint::ProduceAck, CrashPoint::AppendAck, CrashPoint::VoteAck, CrashPoint::ForwardAck];

    /// The points that a kind of fault draws from.
    pub fn of_kind(kind: &str) -> &'static [CrashPoint] {
        match kind {
            "crash_at_sync" => &CrashPoint::SYNCS,
            "crash_at_rename" => &CrashPoint::RENAMES,
            "crash_at_removal" => &CrashPoint::REMOVALS,
            _ => &CrashPoint::ACKS,
        }
    }

    pub fn kind(self) -> &'static str {
        let kinds = ["crash_at_sync", "crash_at_rename", "crash_at_removal"];
        kinds.into_iter().find(|kind| CrashPoint::of_kind(kind).contains(&self)).unwrap_or("crash_at_ack")
    }

    pub fn trigger(self) -> CrashTrigger {
        let disk = |operation, path_suffix| CrashTrigger::Disk(disk::OperationFilter { operation, path_suffix });
        match self {
            CrashPoint::StoreSync => disk("sync", ".store"),
            CrashPoint::StateSync => disk("sync", ".state.tmp"),
            CrashPoint::VoteSync => disk("sync", "vote.tmp"),
            CrashPoint::DirectorySync => disk("sync directory", "raft/0"),
            CrashPoint::VoteRename => disk("rename", "vote.tmp"),
            CrashPoint::StateRename => disk("rename", ".state.tmp"),
            CrashPoint::StoreRename => disk("rename", ".store.tmp"),
            CrashPoint::StartRename => disk("rename", "start.tmp"),
            CrashPoint::MarkerRename => disk("rename", "tail_lost.tmp"),
            CrashPoint::StoreCut => disk("set length of", ".store"),
            CrashPoint::StoreRemoval => disk("remove", ".store"),
            CrashPoint::ProduceAck => CrashTrigger::Response(&["Produce", "ProduceStream"]),
            CrashPoint::AppendAck => CrashTrigger::Response(&["Append"]),
            CrashPoint::VoteAck => CrashTrigger::Response(&["Vote"]),
            CrashPoint::ForwardAck => CrashTrigger::Response(&["Forward"]),
        }
    }
}
