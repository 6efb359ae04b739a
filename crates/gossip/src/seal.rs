//! [`Seal`]: encrypts the datagrams of gossip, and drops those that are forged, replayed or of another cluster.
//!
//! ```text
//!  0        1        13         21       25                                        ..
//!  +--------+--------+----------+--------+-----------------------------------------+--------+
//!  | 3      | sender | receiver | number | packet without its version, encrypted   | tag 16 |
//!  +--------+--------+----------+--------+-----------------------------------------+--------+
//!           \_ the nonce of XChaCha20-Poly1305 _/
//! ```
//!
//! Each start of a node is a *session* with a random name of 12 bytes, and a session numbers its datagrams from 1. So
//! no nonce repeats, also after a restart, and nothing needs to be on a disk. `receiver` is the beginning of the
//! receiver's session, or 0 if the sender does not know it.
//!
//! A node accepts only datagrams that were sealed for its own session, each number of a sender once. So a recorded
//! datagram is worthless: also after a restart of the receiver, which has forgotten what arrived before, and also for
//! another node. A node that gets a sealed datagram for another session responds with its number ([`Packet::Again`]).
//! The response shows the receiver's session, and the sender repeats its last datagram. No clock is involved. All this
//! also holds for a node that asks itself, because its own address is among those to join.

use crate::keys::Keys;
use crate::window::Window;
use crate::wire::{Packet, SEAL_BYTES, SEALED_VERSION, VERSION};
use chacha20poly1305::aead::{Aead, Payload};
use chacha20poly1305::{KeyInit, XChaCha20Poly1305, XNonce};
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;

const SENDER: Range<usize> = 1..13;
const RECEIVER: Range<usize> = 13..21;
const NUMBER: Range<usize> = 21..25;
const NONCE: Range<usize> = 1..25;
const HEAD_BYTES: usize = 25;
const TAG_BYTES: usize = 16;
const _: () = assert!(SEAL_BYTES == HEAD_BYTES + TAG_BYTES - 1);

/// More addresses or senders than a cluster has. Beyond this, the node forgets them, and learns them again.
const REMEMBERED_MAX: usize = if cfg!(test) { 64 } else { 4096 };

type Session = [u8; 12];

/// The first bytes of a session.
type Receiver = [u8; 8];

pub struct Seal {
    ciphers: Vec<XChaCha20Poly1305>,
    rng: ChaCha12Rng,
    session: Session,
    sent: u32,
    /// By the address to which this node sends.
    receivers: BTreeMap<SocketAddr, Known>,
    arrived: BTreeMap<Session, Window>,
}

/// What is known of a receiver.
#[derive(Default)]
struct Known {
    session: Receiver,
    /// The last packet that was sent there. Empty once it has been resent.
    last_packet: Vec<u8>,
    last_number: u32,
}

/// What to do with a received datagram.
#[derive(Debug, PartialEq, Eq)]
pub enum Opened {
    Packet(Vec<u8>),
    /// Send these datagrams, and ignore the received one.
    Respond(Vec<(SocketAddr, Vec<u8>)>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Unsealable {
    #[error("the datagram is not encrypted, or with a key that this node does not have")]
    Foreign,
    #[error("the datagram has arrived before")]
    Replayed,
}

impl Seal {
    pub fn new(keys: &Keys, mut rng: ChaCha12Rng) -> Seal {
        let session = rng.random();
        let mut seal =
            Seal { ciphers: Vec::new(), rng, session, sent: 0, receivers: BTreeMap::new(), arrived: BTreeMap::new() };
        seal.set_keys(keys);
        seal
    }

    /// The sessions stay: a nonce may not repeat if a key comes back.
    pub fn set_keys(&mut self, keys: &Keys) {
        self.ciphers = keys.iter().map(|key| XChaCha20Poly1305::new(key.into())).collect();
    }

    /// The bytes to send for this packet.
    pub fn seal(&mut self, to: SocketAddr, packet: Vec<u8>) -> Vec<u8> {
        if self.ciphers.is_empty() {
            return packet;
        }
        if self.receivers.len() >= REMEMBERED_MAX && !self.receivers.contains_key(&to) {
            self.receivers.clear();
        }

        let receiver = self.receivers.get(&to).map_or([0; 8], |known| known.session);
        let sealed = self.seal_for(receiver, &packet);

        let known = self.receivers.entry(to).or_default();
        known.last_number = self.sent;
        known.last_packet = packet;
        sealed
    }

    fn seal_for(&mut self, receiver: Receiver, packet: &[u8]) -> Vec<u8> {
        if self.sent == u32::MAX {
            self.begin_session();
        }
        self.sent += 1;

        let mut sealed = vec![SEALED_VERSION];
        sealed.extend_from_slice(&self.session);
        sealed.extend_from_slice(&receiver);
        sealed.extend_from_slice(&self.sent.to_le_bytes());

        let payload = Payload { msg: &packet[1..], aad: &sealed };
        let encrypted = self.ciphers[0].encrypt(&nonce(&sealed), payload).expect("a datagram is not too long");
        sealed.extend_from_slice(&encrypted);
        sealed
    }

    /// A datagram for the old session is no longer accepted, so what arrived in it may be forgotten.
    fn begin_session(&mut self) {
        self.session = self.rng.random();
        self.sent = 0;
        self.arrived.clear();
    }

    /// # Errors
    /// If the datagram must be dropped.
    pub fn open(&mut self, from: SocketAddr, datagram: &[u8]) -> Result<Opened, Unsealable> {
        if self.ciphers.is_empty() {
            return Ok(Opened::Packet(datagram.to_vec()));
        }
        if datagram.first() != Some(&SEALED_VERSION) || datagram.len() < HEAD_BYTES + TAG_BYTES {
            return Err(Unsealable::Foreign);
        }

        let (head, encrypted) = datagram.split_at(HEAD_BYTES);
        let payload = || Payload { msg: encrypted, aad: head };
        let opened = self.ciphers.iter().find_map(|cipher| cipher.decrypt(&nonce(head), payload()).ok());
        let mut packet = opened.ok_or(Unsealable::Foreign)?;
        packet.insert(0, VERSION);

        let sender: Session = head[SENDER].try_into().expect("the length fits");
        let number = u32::from_le_bytes(head[NUMBER].try_into().expect("the length fits"));
        let is_for_me = |session: &Session| head[RECEIVER] == receiver(session);
        if is_for_me(&self.session) && self.arrived.len() >= REMEMBERED_MAX && !self.arrived.contains_key(&sender) {
            self.begin_session();
        }
        if !is_for_me(&self.session) {
            let response = self.seal_for(receiver(&sender), &Packet::Again { number }.encode());
            return Ok(Opened::Respond(vec![(from, response)]));
        }

        if !self.arrived.entry(sender).or_default().is_new(number) {
            return Err(Unsealable::Replayed);
        }
        if let Ok(Packet::Again { number }) = Packet::decode(&packet) {
            let resent = self.resend(number, receiver(&sender));
            return Ok(Opened::Respond(resent.into_iter().collect()));
        }

        self.receivers.entry(from).or_default().session = receiver(&sender);
        Ok(Opened::Packet(packet))
    }

    /// Repeats the datagram with this number for the receiver's new session, if it is the last one to its address. Once
    /// only: several nodes may respond at one address in turn.
    fn resend(&mut self, number: u32, session: Receiver) -> Option<(SocketAddr, Vec<u8>)> {
        let (&to, known) = self.receivers.iter_mut().find(|(_, known)| known.last_number == number)?;
        known.session = session;

        let packet = std::mem::take(&mut known.last_packet);
        if packet.is_empty() {
            return None;
        }
        Some((to, self.seal_for(session, &packet)))
    }
}

fn receiver(session: &Session) -> Receiver {
    *session.first_chunk().expect("the length fits")
}

fn nonce(head: &[u8]) -> XNonce {
    head[NONCE].try_into().expect("the length fits")
}

/// The nonce of a sealed datagram, with which the simulation checks that none repeats.
pub fn nonce_of(datagram: &[u8]) -> Option<[u8; 24]> {
    let is_sealed = datagram.first() == Some(&SEALED_VERSION) && datagram.len() >= HEAD_BYTES + TAG_BYTES;
    is_sealed.then(|| datagram[NONCE].try_into().expect("the length fits"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::rng::keyed;

    fn keys(keys: &[u8]) -> Keys {
        Keys::new(keys.iter().map(|key| [*key; 32]).collect())
    }

    fn address(node: u64) -> SocketAddr {
        format!("10.0.0.{node}:8401").parse().unwrap()
    }

    fn seal(node: u64, life: u64, with: &[u8]) -> Seal {
        Seal::new(&keys(with), keyed(node, &[life.into()]))
    }

    fn packet(text: &str) -> Vec<u8> {
        Packet::Foca(text.as_bytes()).encode()
    }

    /// Node 1 sends a packet to node 2, and both follow the protocol. Returns what node 2 gets, and all datagrams.
    fn deliver(one: &mut Seal, two: &mut Seal, text: &str) -> (Vec<Vec<u8>>, Vec<Vec<u8>>) {
        let mut got = Vec::new();
        let mut all = Vec::new();
        let mut waiting = vec![(address(2), one.seal(address(2), packet(text)))];
        while let Some((to, datagram)) = waiting.pop() {
            let opened =
                if to == address(2) { two.open(address(1), &datagram) } else { one.open(address(2), &datagram) };
            match opened {
                Ok(Opened::Packet(packet)) => got.push(packet),
                Ok(Opened::Respond(responses)) => waiting.extend(responses),
                Err(_) => {}
            }
            all.push(datagram);
        }
        (got, all)
    }

    #[test]
    fn a_packet_arrives_once_also_the_first_and_the_first_after_a_restart() {
        let mut one = seal(1, 1, &[7]);
        let mut two = seal(2, 1, &[7]);
        let (got, all) = deliver(&mut one, &mut two, "first");
        assert_eq!((got, all.len()), (vec![packet("first")], 3));
        assert!(all.iter().all(|datagram| !datagram.windows(5).any(|part| part == b"first")), "it is readable");
        let (got, all) = deliver(&mut one, &mut two, "second");
        assert_eq!((got, all.len()), (vec![packet("second")], 1));
        let mut two = seal(2, 2, &[7]);
        assert_eq!(deliver(&mut one, &mut two, "third").0, [packet("third")]);
        let mut one = seal(1, 2, &[7]);
        assert_eq!(deliver(&mut one, &mut two, "fourth").0, [packet("fourth")]);
    }

    #[test]
    fn a_node_hears_itself() {
        let mut node = seal(1, 1, &[7]);
        let mut datagrams = vec![node.seal(address(1), packet("hello"))];
        let mut got = Vec::new();
        while let Some(datagram) = datagrams.pop() {
            match node.open(address(1), &datagram).unwrap() {
                Opened::Packet(packet) => got.push(packet),
                Opened::Respond(responses) => datagrams.extend(responses.into_iter().map(|(_, datagram)| datagram)),
            }
        }
        assert_eq!(got, [packet("hello")]);
    }

    #[test]
    fn no_recorded_datagram_is_accepted_again_by_anyone_also_after_restarts() {
        let mut one = seal(1, 1, &[7]);
        let mut two = seal(2, 1, &[7]);
        let mut recorded = Vec::new();
        for text in ["a", "b", "c"] {
            recorded.extend(deliver(&mut one, &mut two, text).1);
        }
        let nonces: std::collections::BTreeSet<_> = recorded.iter().map(|datagram| nonce_of(datagram)).collect();
        assert_eq!(nonces.len(), recorded.len());
        let mut again = seal(2, 2, &[7]);
        let mut third = seal(3, 1, &[7]);
        for datagram in &recorded {
            for node in [&mut one, &mut two, &mut again, &mut third] {
                let opened = node.open(address(9), datagram);
                assert!(!matches!(opened, Ok(Opened::Packet(_))), "{opened:?}");
            }
        }
        assert_eq!(two.open(address(1), recorded.last().unwrap()), Err(Unsealable::Replayed));
        // The node is not misled by the wrong address of the replays.
        assert_eq!(deliver(&mut one, &mut two, "d").0, [packet("d")]);
    }

    #[test]
    fn other_keys_plain_text_and_changed_bytes_are_foreign() {
        let mut one = seal(1, 1, &[7]);
        let mut two = seal(2, 1, &[8]);
        assert!(deliver(&mut one, &mut two, "hello").0.is_empty());
        assert_eq!(two.open(address(1), &packet("hello")), Err(Unsealable::Foreign));
        assert_eq!(two.open(address(1), b""), Err(Unsealable::Foreign));
        let mut one = seal(1, 1, &[7]);
        let mut two = seal(2, 1, &[7]);
        deliver(&mut one, &mut two, "hello");
        let datagram = one.seal(address(2), packet("hello"));
        for at in 0..datagram.len() {
            let mut changed = datagram.clone();
            changed[at] ^= 1;
            assert_eq!(two.open(address(1), &changed), Err(Unsealable::Foreign), "byte {at}");
            assert_eq!(two.open(address(1), &datagram[..at]), Err(Unsealable::Foreign), "{at} bytes");
        }
        assert_eq!(two.open(address(1), &datagram), Ok(Opened::Packet(packet("hello"))));
    }

    #[test]
    fn keys_rotate_node_by_node_without_a_lost_datagram() {
        let mut one = seal(1, 1, &[1]);
        let mut two = seal(2, 1, &[1]);
        deliver(&mut one, &mut two, "hello");
        for step in [&[1, 2][..], &[2, 1], &[2]] {
            for node in [0, 1] {
                [&mut one, &mut two][node].set_keys(&keys(step));
                assert_eq!(deliver(&mut one, &mut two, "there").0, [packet("there")]);
                assert_eq!(deliver(&mut two, &mut one, "back").0, [packet("back")]);
            }
        }
    }

    #[test]
    fn what_is_remembered_is_limited_and_forgetting_lets_no_replay_in() {
        let mut node = seal(1, 1, &[7]);
        let mut first = seal(2, 1, &[7]);
        let (_, recorded) = deliver(&mut first, &mut node, "first");
        for life in 0..2 * REMEMBERED_MAX as u64 + 7 {
            let mut other = seal(3, life, &[7]);
            deliver(&mut other, &mut node, "hello");
        }
        assert!(node.arrived.len() <= REMEMBERED_MAX && node.receivers.len() <= REMEMBERED_MAX);
        for datagram in recorded {
            assert!(!matches!(node.open(address(2), &datagram), Ok(Opened::Packet(_))));
        }
        assert_eq!(deliver(&mut first, &mut node, "again").0, [packet("again")]);
    }
}
