//! Checks that hold for any datagram. The fuzz target `gossip` and the tests call them.

use crate::identity::Identity;
use crate::keys::{KEY_BYTES, Keys};
use crate::seal::{Opened, Seal, Unsealable};
use crate::wire::{Packet, foca_header};
use seedlog_runtime::rng::keyed;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8401);

/// Decodes a datagram as a node with a key does, and as a node without one.
///
/// # Panics
/// If a node with a key accepts it, if a packet changes on its way, or if it names an invalid member.
pub fn datagram(bytes: &[u8]) {
    assert_eq!(seal(0).open(ADDRESS, bytes), Err(Unsealable::Foreign));

    let Ok(packet) = Packet::decode(bytes) else { return };
    assert_eq!(Packet::decode(&packet.encode()).as_ref(), Ok(&packet));
    for identity in identities(&packet) {
        assert_eq!(identity.member.check(), Ok(()));
    }
    // The seal handles this packet itself.
    if !matches!(packet, Packet::Again { .. }) {
        check_arrives_once(bytes);
    }
}

fn seal(node_id: u64) -> Seal {
    Seal::new(&Keys::new(vec![[7; KEY_BYTES]]), keyed(node_id, &[]))
}

fn identities(packet: &Packet<'_>) -> Vec<Identity> {
    match packet {
        Packet::Foca(payload) => foca_header(payload).map_or(Vec::new(), |(header, _)| vec![header.src, header.dst]),
        Packet::Here { identity, .. } => vec![identity.clone()],
        Packet::Hello { .. } | Packet::Known { .. } | Packet::Again { .. } => Vec::new(),
    }
}

fn check_arrives_once(packet: &[u8]) {
    let mut sender = seal(1);
    let mut receiver = seal(2);
    let first = sender.seal(ADDRESS, packet.to_vec());
    let request = response(&mut receiver, &first);
    let repeated = response(&mut sender, &request);
    assert_eq!(receiver.open(ADDRESS, &repeated), Ok(Opened::Packet(packet.to_vec())));
    assert_eq!(receiver.open(ADDRESS, &repeated), Err(Unsealable::Replayed));
}

fn response(seal: &mut Seal, datagram: &[u8]) -> Vec<u8> {
    let Ok(Opened::Respond(mut responses)) = seal.open(ADDRESS, datagram) else { panic!("expected a response") };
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
            Packet::Here { nonce: 9, identity: identity(1, 5) },
            Packet::Known { node_id: 1, incarnation: 5 },
            Packet::Again { number: 3 },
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
