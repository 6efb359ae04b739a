//! The points that a round measures.

use crate::figures::Figures;
use serde::Serialize;
use std::collections::BTreeMap;

/// In the order of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Point {
    SyncGrown,
    SyncPrewritten,
    EchoUnary1,
    SeedlogUnary1,
    EchoUnary64,
    SeedlogUnary64,
    EchoStream64,
    SeedlogStream64,
    SeedlogTlsStream64,
    SyncBatches,
    EchoBatch,
    SeedlogBatch,
    SeedlogTlsBatch,
    EchoConsume,
    SeedlogConsume,
}

pub type Round = BTreeMap<Point, Figures>;

impl Point {
    pub fn label(self) -> &'static str {
        match self {
            Point::SyncGrown => "write + fdatasync, growing the file",
            Point::SyncPrewritten => "write + fdatasync, into pre-written space",
            Point::SyncBatches => "write + fdatasync of 32 batches, growing the file",
            Point::EchoUnary1 => "gRPC echo, unary, 1 in flight",
            Point::SeedlogUnary1 => "**seedlog, unary, 1 in flight**",
            Point::EchoUnary64 => "gRPC echo, unary, 64 in flight",
            Point::SeedlogUnary64 => "**seedlog, unary, 64 in flight**",
            Point::EchoStream64 => "gRPC echo, stream, 64 in flight",
            Point::SeedlogStream64 => "**seedlog, stream, 64 in flight**",
            Point::SeedlogTlsStream64 => "**seedlog with TLS, stream, 64 in flight**",
            Point::EchoBatch => "gRPC echo, stream of batches of 64, 64 in flight",
            Point::SeedlogBatch => "**seedlog, batches of 64, 64 in flight**",
            Point::SeedlogTlsBatch => "**seedlog with TLS, batches of 64, 64 in flight**",
            Point::EchoConsume => "gRPC echo, server stream, 1024 a message",
            Point::SeedlogConsume => "**seedlog, consume, 1024 a message**",
        }
    }
}
