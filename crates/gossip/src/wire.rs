//! Encodes and decodes the packets of gossip. A datagram holds one packet in this format:
//!
//! ```text
//!  0        1      2
//!  +--------+------+----------------------------------------------------------+
//!  | version| kind | payload                                                  |
//!  +--------+------+----------------------------------------------------------+
//!    2        0      Foca              header, membership updates (postcard)
//!             1      Hello             nonce u64
//!             2      HelloReply        nonce u64, identity (postcard)
//!             3      NewerIncarnation  node u64, incarnation u64
//!             4      ResendRequest     number u32
//! ```
//!
//! With a key, the datagrams are encrypted, and begin with version 3: see `seal.rs`.
//!
//! Integers are little-endian. postcard does not describe its fields, so each change of a payload needs a new version.

use crate::identity::Identity;
use seedlog_runtime::ids::NodeId;

pub const VERSION: u8 = 2;
pub const SEALED_VERSION: u8 = 3;
const HEADER_BYTES: usize = 2;
/// How much longer a sealed datagram is than its packet, whose version it leaves out.
pub const SEAL_OVERHEAD_BYTES: usize = 40;

/// A datagram of this size passes through every network without fragmentation.
pub const DATAGRAM_BYTES_MAX: usize = 1400;
pub const FOCA_BYTES_MAX: usize = DATAGRAM_BYTES_MAX - HEADER_BYTES - SEAL_OVERHEAD_BYTES;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Packet<'a> {
    /// A SWIM message, which foca encodes and decodes.
    Foca(&'a [u8]),
    /// Asks the node at an address for its identity.
    Hello { nonce: u64 },
    /// The response to the `Hello` with this nonce.
    HelloReply { nonce: u64, identity: Identity },
    /// Tells a node that its identity is outdated, and which incarnation it must exceed.
    NewerIncarnation { node_id: NodeId, incarnation: u64 },
    /// Asks for a datagram again, because it was encrypted for another session: see `seal.rs`.
    ResendRequest { number: u32 },
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PacketDecodeError {
    #[error("the datagram is encrypted, and this node has no gossip key")]
    Sealed,
    #[error("the datagram has version {version:?}, and this node uses {VERSION}")]
    Foreign { version: Option<u8> },
    #[error("the datagram cannot be decoded")]
    Garbage,
}

impl Packet<'_> {
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION];
        match self {
            Packet::Foca(payload) => {
                bytes.push(0);
                bytes.extend_from_slice(payload);
            }
            Packet::Hello { nonce } => {
                bytes.push(1);
                bytes.extend_from_slice(&nonce.to_le_bytes());
            }
            Packet::HelloReply { nonce, identity } => {
                bytes.push(2);
                bytes.extend_from_slice(&nonce.to_le_bytes());
                bytes = postcard::to_extend(identity, bytes).expect("a vector takes whatever is written");
            }
            Packet::NewerIncarnation { node_id, incarnation } => {
                bytes.push(3);
                bytes.extend_from_slice(&node_id.0.to_le_bytes());
                bytes.extend_from_slice(&incarnation.to_le_bytes());
            }
            Packet::ResendRequest { number } => {
                bytes.push(4);
                bytes.extend_from_slice(&number.to_le_bytes());
            }
        }

        assert!(bytes.len() + SEAL_OVERHEAD_BYTES <= DATAGRAM_BYTES_MAX, "{} bytes are no datagram", bytes.len());
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Result<Packet<'_>, PacketDecodeError> {
        let [version, rest @ ..] = bytes else { return Err(PacketDecodeError::Foreign { version: None }) };
        if *version == SEALED_VERSION {
            return Err(PacketDecodeError::Sealed);
        }
        if *version != VERSION {
            return Err(PacketDecodeError::Foreign { version: Some(*version) });
        }
        Packet::decode_kind(rest).ok_or(PacketDecodeError::Garbage)
    }

    /// Decodes what follows the version. No byte may be left over.
    fn decode_kind(bytes: &[u8]) -> Option<Packet<'_>> {
        let (kind, mut rest) = bytes.split_first()?;
        let packet = match kind {
            0 => return (rest.len() <= FOCA_BYTES_MAX).then_some(Packet::Foca(rest)),
            1 => Packet::Hello { nonce: take_u64(&mut rest)? },
            2 => {
                let nonce = take_u64(&mut rest)?;
                let (identity, after) = postcard::take_from_bytes(rest).ok()?;
                rest = after;
                Packet::HelloReply { nonce, identity }
            }
            3 => Packet::NewerIncarnation { node_id: NodeId(take_u64(&mut rest)?), incarnation: take_u64(&mut rest)? },
            4 => return Some(Packet::ResendRequest { number: u32::from_le_bytes(rest.try_into().ok()?) }),
            _ => return None,
        };
        rest.is_empty().then_some(packet)
    }
}

fn take_u64(bytes: &mut &[u8]) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.split_off(..8)?.try_into().ok()?))
}

/// Splits a foca payload into its header (sender, receiver and kind of message) and the encoded membership updates.
pub fn foca_header(payload: &[u8]) -> Result<(foca::Header<Identity>, &[u8]), PacketDecodeError> {
    postcard::take_from_bytes(payload).map_err(|_| PacketDecodeError::Garbage)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::tests::identity;
    use crate::member::tests::largest;
    use foca::{Codec, Header, Message, PostcardCodec};

    #[test]
    fn every_kind_survives_the_way() {
        let packets = [
            Packet::Foca(b"anything"),
            Packet::Foca(b""),
            Packet::Hello { nonce: u64::MAX },
            Packet::HelloReply { nonce: 7, identity: identity(3, 9) },
            Packet::NewerIncarnation { node_id: NodeId(3), incarnation: 1 << 40 },
            Packet::ResendRequest { number: 1 << 20 },
        ];
        for packet in packets {
            assert_eq!(Packet::decode(&packet.encode()), Ok(packet));
        }
    }

    /// Nodes of different versions gossip with each other, so not even an update of foca may change these bytes.
    #[test]
    fn a_ping_has_the_bytes_of_the_first_release() {
        let header = Header { src: identity(1, 9), src_incarnation: 4, dst: identity(2, 8), message: Message::Ping(7) };
        let mut payload = Vec::new();
        PostcardCodec.encode_header(&header, &mut payload).unwrap();

        let released: [&[u8]; 5] = [
            b"\x02\x00",
            b"\x09\x00\x01\x06node-1\x0d10.0.0.1:8400\x00\x0a\x00\x00\x01\xd1\x41\x00\x01\x00\x050.1.0\x01\x01",
            b"\x04",
            b"\x08\x00\x02\x06node-2\x0d10.0.0.2:8400\x00\x0a\x00\x00\x02\xd1\x41\x00\x01\x00\x050.1.0\x01\x01",
            b"\x00\x07",
        ];
        assert_eq!(Packet::Foca(&payload).encode(), released.concat());
    }

    #[test]
    fn foreign_and_cut_datagrams_are_told_apart_from_ours() {
        assert_eq!(Packet::decode(b""), Err(PacketDecodeError::Foreign { version: None }));
        assert_eq!(Packet::decode(b"\x03\x01hello"), Err(PacketDecodeError::Sealed));
        assert_eq!(Packet::decode(b"\x01\x01hello"), Err(PacketDecodeError::Foreign { version: Some(1) }));
        assert_eq!(Packet::decode(b"GET / HTTP/1.1"), Err(PacketDecodeError::Foreign { version: Some(b'G') }));
        for packet in [
            Packet::HelloReply { nonce: 7, identity: identity(3, 9) },
            Packet::NewerIncarnation { node_id: NodeId(3), incarnation: 4 },
        ] {
            let mut bytes = packet.encode();
            for len in 1..bytes.len() {
                assert_eq!(Packet::decode(&bytes[..len]), Err(PacketDecodeError::Garbage), "{len} bytes of {packet:?}");
            }
            bytes.push(0);
            assert_eq!(Packet::decode(&bytes), Err(PacketDecodeError::Garbage), "one byte more than {packet:?}");
        }
    }

    /// The largest packet: a probe through a third node with news of a fourth, all with the largest possible data.
    #[test]
    fn the_largest_members_fit_into_a_datagram_four_at_a_time() {
        let largest = Identity { incarnation: u64::MAX, leaving: true, member: largest() };
        let message = Message::PingReq { target: largest.clone(), probe_number: u8::MAX };
        let header = Header { src: largest.clone(), src_incarnation: u16::MAX, dst: largest.clone(), message };
        let mut bytes = Vec::new();
        PostcardCodec.encode_header(&header, &mut bytes).unwrap();
        assert_eq!(foca_header(&bytes), Ok((header, &[][..])));
        bytes.extend_from_slice(&1u16.to_be_bytes());
        let news = foca::Member::new(largest.clone(), u16::MAX, foca::State::Suspect);
        PostcardCodec.encode_member(&news, &mut bytes).unwrap();
        assert!(bytes.len() <= FOCA_BYTES_MAX, "{} bytes", bytes.len());
        Packet::HelloReply { nonce: u64::MAX, identity: largest }.encode();
    }
}
