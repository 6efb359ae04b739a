//! DescribeQuorum, which shows the Raft group of a cluster (KIP-595, KIP-836, KIP-853).

use super::ByTopic;
use crate::error_code::ErrorCode;
use crate::wire::{Uuid, messages};

/// The name under which clients ask for the Raft log. It has one partition.
pub const METADATA_TOPIC: &str = "__cluster_metadata";

messages! {
    DescribeQuorumRequest {
        topics: Vec<ByTopic<QuorumQuery>>,
    }

    QuorumQuery {
        partition: i32,
    }

    DescribeQuorumResponse {
        error: ErrorCode,
        error_message: Option<String> [2..],
        topics: Vec<ByTopic<DescribedQuorum>>,
        nodes: Vec<QuorumNode> [2..],
    }

    DescribedQuorum {
        partition: i32,
        error: ErrorCode,
        error_message: Option<String> [2..],
        leader_id: i32,
        leader_epoch: i32,
        high_watermark: i64,
        voters: Vec<QuorumReplica>,
        observers: Vec<QuorumReplica>,
    }

    QuorumReplica {
        id: i32,
        directory_id: Uuid [2..],
        log_end_offset: i64,
        last_fetch_timestamp: i64 [1..] = -1,
        last_caught_up_timestamp: i64 [1..] = -1,
    }

    QuorumNode {
        id: i32,
        listeners: Vec<QuorumListener>,
    }

    QuorumListener {
        name: String,
        host: String,
        port: u16,
    }
}
