//! The subscriptions and assignments of a group whose protocol type is `consumer`. Each begins with its version, and a
//! later version only adds fields at the end. No version is flexible.
//!
//! Source: `ConsumerProtocolSubscription.json` and `ConsumerProtocolAssignment.json` of Apache Kafka.

use crate::messages::ByTopic;
use crate::wire::{Decoder, Version, Wire, messages};
use bytes::Bytes;

pub const PROTOCOL_TYPE: &str = "consumer";

messages! {
    Subscription {
        topics: Vec<String>,
        user_data: Bytes,
        /// The partitions that the member keeps during a cooperative rebalance, and the generation that assigned them.
        owned: Vec<ByTopic<i32>> [1..],
        generation: i32 [2..] = -1,
    }

    Assignment {
        topics: Vec<ByTopic<i32>>,
        user_data: Bytes,
    }
}

impl Subscription {
    /// Encodes the subscription. `owned` and `generation` are included only for a cooperative strategy: Sarama 1.22
    /// rejects them, whereas librdkafka's cooperative strategy crashes without them.
    pub fn to_bytes(&self, is_cooperative: bool) -> Bytes {
        encode(self, if is_cooperative { 2 } else { 0 })
    }
}

impl Assignment {
    pub fn to_bytes(&self) -> Bytes {
        encode(self, 0)
    }
}

fn encode(message: &impl Wire, version: i16) -> Bytes {
    let mut out = version.to_be_bytes().to_vec();
    message.encode(Version::classic(version), &mut out);
    out.into()
}

/// Decodes a [`Subscription`] or an [`Assignment`]. Returns `None` if the bytes are invalid.
pub fn decode<M: Wire>(bytes: &[u8]) -> Option<M> {
    let (version, rest) = bytes.split_first_chunk()?;
    M::decode(&mut Decoder::of_request(rest, Version::classic(i16::from_be_bytes(*version)))).ok()
}
