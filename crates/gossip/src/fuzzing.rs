//! Checks that hold for any datagram. The fuzz target `gossip` and the tests call them.

use crate::identity::Identity;
use crate::keys::{KEY_BYTES, Keys};
use crate::seal::{DatagramCipher, DatagramRejection, OpenedDatagram};
use crate::wire::{Packet, foca_header};
use seedlog_runtime::rng::keyed;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8401);

/// Decodes a datagram as a node with a key does, and as a node without one.
///
/// # Panics
/// If a node with a key accepts it, if re-encoding changes the packet, or if it names an invalid member.
pub fn datagram(bytes: &[u8]) {
    assert_eq!(new_cipher(0).open(ADDRESS, bytes), Err(DatagramRejection::Foreign));

    let Ok(packet) = Packet::decode(bytes) else { return };
    assert_eq!(Packet::decode(&packet.encode()).as_ref(), Ok(&packet));
    for identity in identities(&packet) {
        assert_eq!(identity.member.check(), Ok(()));
    }
    // The cipher consumes resend requests, so they are never delivered.
    if !matches!(packet, Packet::ResendRequest { .. }) {
        check_arrives_once(bytes);
    }
}

fn new_cipher(node_id: u64) -> DatagramCipher {
    DatagramCipher::new(&Keys::new(vec![[7; KEY_BYTES]]), keyed(node_id, &[]))
}

fn identities(packet: &Packet<'_>) -> Vec<Identity> {
    match packet {
        Packet::Foca(payload) => foca_header(payload).map_or(Vec::new(), |(header, _)| vec![header.src, header.dst]),
        Packet::HelloReply { identity, .. } => vec![identity.clone()],
        Packet::Hello { .. } | Packet::NewerIncarnation { .. } | Packet::ResendRequest { .. } => Vec::new(),
    }
}

/// Checks that an encrypted packet is delivered after the session handshake, and that its replay is refused.
fn check_arrives_once(packet: &[u8]) {
    let mut sender = new_cipher(1);
    let mut receiver = new_cipher(2);
    let first = sender.seal(ADDRESS, packet.to_vec());
    let request = expect_response(&mut receiver, &first);
    let repeated = expect_response(&mut sender, &request);
    assert_eq!(receiver.open(ADDRESS, &repeated), Ok(OpenedDatagram::Packet(packet.to_vec())));
    assert_eq!(receiver.open(ADDRESS, &repeated), Err(DatagramRejection::Replayed));
}

fn expect_response(cipher: &mut DatagramCipher, datagram: &[u8]) -> Vec<u8> {
    let Ok(OpenedDatagram::Respond(mut responses)) = cipher.open(ADDRESS, datagram) else {
        panic!("expected a response")
    };
    let (_, response) = responses.remove(0);
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::tests::identity;
    use base64::prelude::{BASE64_STANDARD, Engine as _};

    #[test]
    fn the_samples_hold() {
        let message = foca::Message::Announce;
        let header = foca::Header { src: identity(1, 5), src_incarnation: 0, dst: identity(2, 6), message };
        let header = postcard::to_allocvec(&header).unwrap();
        let packets = [
            Packet::Foca(&header),
            Packet::Hello { nonce: 9 },
            Packet::HelloReply { nonce: 9, identity: identity(1, 5) },
            Packet::NewerIncarnation { node_id: seedlog_runtime::ids::NodeId(1), incarnation: 5 },
            Packet::ResendRequest { number: 3 },
        ];
        for sample in packets.iter().map(Packet::encode) {
            // ci/fuzz starts from these lines.
            println!("sample gossip {}", BASE64_STANDARD.encode(&sample));
            datagram(&sample);
        }
    }

    #[test]
    fn the_kept_inputs_still_pass() {
        for line in include_str!("../../fuzz/corpus/gossip.base64").lines() {
            datagram(&BASE64_STANDARD.decode(line).unwrap());
        }
    }
}
