//! How and when a client asked for records. The event of a read has both, because the response may come much later.

use crate::world::now_ns;
use std::fmt;

#[derive(Debug, Clone, Copy)]
pub enum ReadProtocol {
    Kafka,
    Grpc,
}

#[derive(Debug, Clone, Copy)]
pub struct ReadCall {
    pub protocol: ReadProtocol,
    /// For a stream, when it was opened.
    pub called_ns: u64,
}

impl ReadProtocol {
    pub const ALL: [ReadProtocol; 2] = [ReadProtocol::Kafka, ReadProtocol::Grpc];

    pub fn call_now(self) -> ReadCall {
        self.call_at(now_ns())
    }

    pub fn call_at(self, called_ns: u64) -> ReadCall {
        ReadCall { protocol: self, called_ns }
    }
}

impl fmt::Display for ReadCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let protocol = match self.protocol {
            ReadProtocol::Kafka => "Kafka",
            ReadProtocol::Grpc => "gRPC",
        };
        write!(f, "by {protocol}, begun at {:.6}s", self.called_ns as f64 / 1e9)
    }
}
