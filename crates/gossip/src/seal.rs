//! [`DatagramCipher`]: encrypts gossip datagrams, and drops those that are forged, replayed or from another cluster.
//!
//! ```text
//!  0        1        13         21       25                                        ..
//!  +--------+--------+----------+--------+-----------------------------------------+--------+
//!  | 3      | sender | receiver | number | packet without its version, encrypted   | tag 16 |
//!  +--------+--------+----------+--------+-----------------------------------------+--------+
//!           \_ the nonce of XChaCha20-Poly1305 _/
//! ```
//!
//! Each start of a node begins a *session* with a random id of 12 bytes, and a session numbers its datagrams from 1.
//! Nonces therefore never repeat, even across restarts, without any state on disk. `sender` is the session id of the
//! sender. `receiver` is a prefix of that of the receiver, or 0 if the sender does not know it yet.
//!
//! A node accepts only datagrams that were sealed (encrypted) for its current session, and accepts each number from a
//! sender only once. A recorded datagram thus cannot be replayed to the same node, to a restarted one, or to another
//! node. No clock is involved.
//!
//! A node responds to a datagram for another session with a [`Packet::ResendRequest`]. The sender learns the right
//! session from that response, and repeats its last datagram. This also works when a node sends to itself, as it does
//! if its own address is among the join addresses.

use crate::keys::Keys;
use crate::window::ReplayWindow;
use crate::wire::{Packet, SEAL_OVERHEAD_BYTES, SEALED_VERSION, VERSION};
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
const _: () = assert!(SEAL_OVERHEAD_BYTES == HEAD_BYTES + TAG_BYTES - 1);

/// The maximum number of destinations, and of senders, to track. No real cluster has this many. At the limit, the node
/// forgets them all and learns them again.
const TRACKED_PEERS_MAX: usize = if cfg!(test) { 64 } else { 4096 };

type SessionId = [u8; 12];

/// The first bytes of a session.
type SessionPrefix = [u8; 8];

pub struct DatagramCipher {
    /// One for each key. The first encrypts, and all may decrypt.
    ciphers: Vec<XChaCha20Poly1305>,
    rng: ChaCha12Rng,
    session: SessionId,
    sent_count: u32,
    /// By the address to which this node sends.
    receivers: BTreeMap<SocketAddr, ReceiverState>,
    replay_windows: BTreeMap<SessionId, ReplayWindow>,
}

/// What is known of a receiver.
#[derive(Default)]
struct ReceiverState {
    session: SessionPrefix,
    /// The last packet that was sent there. Empty once it has been resent.
    last_packet: Vec<u8>,
    last_number: u32,
}

/// What to do with a received datagram.
#[derive(Debug, PartialEq, Eq)]
pub enum OpenedDatagram {
    Packet(Vec<u8>),
    /// Send these datagrams, and ignore the received one.
    Respond(Vec<(SocketAddr, Vec<u8>)>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DatagramRejection {
    #[error("the datagram is not encrypted, or with a key that this node does not have")]
    Foreign,
    #[error("the datagram has arrived before")]
    Replayed,
}

impl DatagramCipher {
    pub fn new(keys: &Keys, mut rng: ChaCha12Rng) -> DatagramCipher {
        let session = rng.random();
        let mut cipher = DatagramCipher {
            ciphers: Vec::new(),
            rng,
            session,
            sent_count: 0,
            receivers: BTreeMap::new(),
            replay_windows: BTreeMap::new(),
        };
        cipher.set_keys(keys);
        cipher
    }

    /// Replaces the keys. The session and its numbering continue, so that no nonce repeats if an old key is restored.
    pub fn set_keys(&mut self, keys: &Keys) {
        self.ciphers = keys.iter().map(|key| XChaCha20Poly1305::new(key.into())).collect();
    }

    /// Encrypts a packet for the node at `to`. Without keys, returns the packet unchanged.
    pub fn seal(&mut self, to: SocketAddr, packet: Vec<u8>) -> Vec<u8> {
        if self.ciphers.is_empty() {
            return packet;
        }
        if self.receivers.len() >= TRACKED_PEERS_MAX && !self.receivers.contains_key(&to) {
            self.receivers.clear();
        }

        let receiver = self.receivers.get(&to).map_or([0; 8], |state| state.session);
        let sealed = self.seal_for(receiver, &packet);

        let state = self.receivers.entry(to).or_default();
        state.last_number = self.sent_count;
        state.last_packet = packet;
        sealed
    }

    fn seal_for(&mut self, receiver: SessionPrefix, packet: &[u8]) -> Vec<u8> {
        if self.sent_count == u32::MAX {
            self.begin_session();
        }
        self.sent_count += 1;

        let mut sealed = vec![SEALED_VERSION];
        sealed.extend_from_slice(&self.session);
        sealed.extend_from_slice(&receiver);
        sealed.extend_from_slice(&self.sent_count.to_le_bytes());

        let payload = Payload { msg: &packet[1..], aad: &sealed };
        let encrypted = self.ciphers[0].encrypt(&nonce(&sealed), payload).expect("a datagram is not too long");
        sealed.extend_from_slice(&encrypted);
        sealed
    }

    /// Begins a new session. Datagrams for the old one are no longer accepted, so its replay windows can be dropped.
    fn begin_session(&mut self) {
        self.session = self.rng.random();
        self.sent_count = 0;
        self.replay_windows.clear();
    }

    /// Decrypts a datagram, and checks that it is not a replay. Without keys, passes it through unchanged.
    ///
    /// # Errors
    /// If the datagram must be dropped.
    pub fn open(&mut self, from: SocketAddr, datagram: &[u8]) -> Result<OpenedDatagram, DatagramRejection> {
        if self.ciphers.is_empty() {
            return Ok(OpenedDatagram::Packet(datagram.to_vec()));
        }
        if !is_sealed(datagram) {
            return Err(DatagramRejection::Foreign);
        }

        let (head, encrypted) = datagram.split_at(HEAD_BYTES);
        let payload = || Payload { msg: encrypted, aad: head };
        let opened = self.ciphers.iter().find_map(|cipher| cipher.decrypt(&nonce(head), payload()).ok());
        let mut packet = opened.ok_or(DatagramRejection::Foreign)?;
        packet.insert(0, VERSION);

        let sender: SessionId = head[SENDER].try_into().expect("the length fits");
        let number = u32::from_le_bytes(head[NUMBER].try_into().expect("the length fits"));
        let is_sealed_for = |session: &SessionId| head[RECEIVER] == session_prefix(session);
        // Forgetting a sender within a session would let its datagrams be replayed, so the limit ends the session.
        if is_sealed_for(&self.session)
            && self.replay_windows.len() >= TRACKED_PEERS_MAX
            && !self.replay_windows.contains_key(&sender)
        {
            self.begin_session();
        }
        if !is_sealed_for(&self.session) {
            let response = self.seal_for(session_prefix(&sender), &Packet::ResendRequest { number }.encode());
            return Ok(OpenedDatagram::Respond(vec![(from, response)]));
        }

        if !self.replay_windows.entry(sender).or_default().accept(number) {
            return Err(DatagramRejection::Replayed);
        }
        if let Ok(Packet::ResendRequest { number }) = Packet::decode(&packet) {
            let resent = self.resend(number, session_prefix(&sender));
            return Ok(OpenedDatagram::Respond(resent.into_iter().collect()));
        }

        self.receivers.entry(from).or_default().session = session_prefix(&sender);
        Ok(OpenedDatagram::Packet(packet))
    }

    /// Seals the packet with this number again for the receiver's new session, if it was the last one sent to its
    /// address. A packet is resent only once, because several nodes behind one address could otherwise ask for it
    /// forever.
    fn resend(&mut self, number: u32, session: SessionPrefix) -> Option<(SocketAddr, Vec<u8>)> {
        let (&to, state) = self.receivers.iter_mut().find(|(_, state)| state.last_number == number)?;
        state.session = session;

        let packet = std::mem::take(&mut state.last_packet);
        if packet.is_empty() {
            return None;
        }
        Some((to, self.seal_for(session, &packet)))
    }
}

fn is_sealed(datagram: &[u8]) -> bool {
    datagram.first() == Some(&SEALED_VERSION) && datagram.len() >= HEAD_BYTES + TAG_BYTES
}

fn session_prefix(session: &SessionId) -> SessionPrefix {
    *session.first_chunk().expect("the length fits")
}

fn nonce(head: &[u8]) -> XNonce {
    head[NONCE].try_into().expect("the length fits")
}

/// The nonce of a sealed datagram, with which the simulation checks that none repeats.
pub fn nonce_of(datagram: &[u8]) -> Option<[u8; 24]> {
    is_sealed(datagram).then(|| datagram[NONCE].try_into().expect("the length fits"))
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

    fn seal(node: u64, life: u64, with: &[u8]) -> DatagramCipher {
        DatagramCipher::new(&keys(with), keyed(node, &[life.into()]))
    }

    fn packet(text: &str) -> Vec<u8> {
        Packet::Foca(text.as_bytes()).encode()
    }

    /// Node 1 sends a packet to node 2, and both follow the protocol. Returns what node 2 gets, and all datagrams.
    fn deliver(one: &mut DatagramCipher, two: &mut DatagramCipher, text: &str) -> (Vec<Vec<u8>>, Vec<Vec<u8>>) {
        let mut got = Vec::new();
        let mut all = Vec::new();
        let mut waiting = vec![(address(2), one.seal(address(2), packet(text)))];
        while let Some((to, datagram)) = waiting.pop() {
            let opened =
                if to == address(2) { two.open(address(1), &datagram) } else { one.open(address(2), &datagram) };
            match opened {
                Ok(OpenedDatagram::Packet(packet)) => got.push(packet),
                Ok(OpenedDatagram::Respond(responses)) => waiting.extend(responses),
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
                OpenedDatagram::Packet(packet) => got.push(packet),
                OpenedDatagram::Respond(responses) => {
                    datagrams.extend(responses.into_iter().map(|(_, datagram)| datagram))
                }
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
                assert!(!matches!(opened, Ok(OpenedDatagram::Packet(_))), "{opened:?}");
            }
        }
        assert_eq!(two.open(address(1), recorded.last().unwrap()), Err(DatagramRejection::Replayed));
        // The node is not misled by the wrong address of the replays.
        assert_eq!(deliver(&mut one, &mut two, "d").0, [packet("d")]);
    }

    #[test]
    fn other_keys_plain_text_and_changed_bytes_are_foreign() {
        let mut one = seal(1, 1, &[7]);
        let mut two = seal(2, 1, &[8]);
        assert!(deliver(&mut one, &mut two, "hello").0.is_empty());
        assert_eq!(two.open(address(1), &packet("hello")), Err(DatagramRejection::Foreign));
        assert_eq!(two.open(address(1), b""), Err(DatagramRejection::Foreign));
        let mut one = seal(1, 1, &[7]);
        let mut two = seal(2, 1, &[7]);
        deliver(&mut one, &mut two, "hello");
        let datagram = one.seal(address(2), packet("hello"));
        for at in 0..datagram.len() {
            let mut changed = datagram.clone();
            changed[at] ^= 1;
            assert_eq!(two.open(address(1), &changed), Err(DatagramRejection::Foreign), "byte {at}");
            assert_eq!(two.open(address(1), &datagram[..at]), Err(DatagramRejection::Foreign), "{at} bytes");
        }
        assert_eq!(two.open(address(1), &datagram), Ok(OpenedDatagram::Packet(packet("hello"))));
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
        for life in 0..2 * TRACKED_PEERS_MAX as u64 + 7 {
            let mut other = seal(3, life, &[7]);
            deliver(&mut other, &mut node, "hello");
        }
        assert!(node.replay_windows.len() <= TRACKED_PEERS_MAX && node.receivers.len() <= TRACKED_PEERS_MAX);
        for datagram in recorded {
            assert!(!matches!(node.open(address(2), &datagram), Ok(OpenedDatagram::Packet(_))));
        }
        assert_eq!(deliver(&mut first, &mut node, "again").0, [packet("again")]);
    }
}
