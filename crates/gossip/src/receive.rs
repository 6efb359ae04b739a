//! The part of the gossip task that handles received datagrams. It decrypts and decodes each one, passes SWIM messages
//! to foca, and handles the other packets of `wire.rs` itself. It also resolves disagreements about which identity of a
//! node is the newest.

use crate::contacts::PendingHello;
use crate::identity::Identity;
use crate::seal::{DatagramRejection, OpenedDatagram};
use crate::task::GossipTask;
use crate::wire::{Packet, PacketDecodeError, foca_header};
use foca::{Error, Message};
use seedlog_runtime::clock;
use std::fmt::Display;
use std::net::SocketAddr;
use std::time::Duration;

/// How often the log says that gossip drops datagrams.
const WARN_EVERY: Duration = Duration::from_secs(60);
/// The maximum number of addresses in foca, including those of members that died within the last hour.
const ADDRESSES_MAX: usize = 1024;
/// Timers need their own limit, because foca sets one for each suspicion and death, even if all concern one address.
const TIMERS_MAX: usize = 8 * ADDRESSES_MAX;

impl GossipTask {
    /// Handles a datagram, which is encrypted if this node has a key.
    pub(crate) fn receive_sealed(&mut self, datagram: &[u8], from: SocketAddr) {
        match self.cipher.open(from, datagram) {
            Ok(OpenedDatagram::Packet(packet)) => return self.receive(&packet, from),
            Ok(OpenedDatagram::Respond(responses)) => self.outbox.sealed.extend(responses),
            Err(DatagramRejection::Replayed) => self.counters.lock().replayed += 1,
            Err(error @ DatagramRejection::Foreign) => {
                self.counters.lock().foreign += 1;
                self.warn_of_foreign(from, error);
            }
        }
        self.counters.lock().received += 1;
    }

    /// Logs a key mismatch, which would otherwise keep two nodes apart without any explanation.
    fn warn_of_foreign(&mut self, from: SocketAddr, why: impl Display) {
        if self.take_warning_slot() {
            tracing::warn!(%from, %why, "dropping gossip datagrams from a node; do both have the same keys?");
        }
    }

    /// Returns true at most once per [`WARN_EVERY`].
    fn take_warning_slot(&mut self) -> bool {
        let now = clock::now();
        let is_due = self.last_warned_at.is_none_or(|last_warned_at| now - last_warned_at >= WARN_EVERY);
        if is_due {
            self.last_warned_at = Some(now);
        }
        is_due
    }

    /// Whether foca has reached its member limit. Without a key, anyone can forge members.
    fn is_at_member_limit(&self) -> bool {
        self.foca.iter_membership_state().count() >= ADDRESSES_MAX || self.timers.len() >= TIMERS_MAX
    }

    pub(crate) fn receive(&mut self, bytes: &[u8], from: SocketAddr) {
        self.counters.lock().received += 1;
        let handled = match Packet::decode(bytes) {
            Ok(Packet::Foca(payload)) => self.receive_foca(payload, from),
            Ok(Packet::Hello { nonce }) => {
                let identity = self.foca.identity().clone();
                self.send(from, &Packet::HelloReply { nonce, identity });
                Ok(())
            }
            Ok(Packet::HelloReply { nonce, identity }) => {
                self.receive_hello_reply(nonce, identity);
                Ok(())
            }
            Ok(Packet::NewerIncarnation { node_id, incarnation }) => {
                let me = self.foca.identity();
                if node_id == me.node_id() && incarnation >= me.incarnation {
                    self.renew_above(incarnation);
                }
                Ok(())
            }
            // Only encrypted gossip has sessions.
            Ok(Packet::ResendRequest { .. }) => Err(PacketDecodeError::Garbage),
            Err(undecodable) => Err(undecodable),
        };

        if let Err(undecodable) = handled {
            tracing::debug!(%from, bytes = bytes.len(), %undecodable, "gossip dropped a datagram");
            match undecodable {
                PacketDecodeError::Foreign { .. } => self.counters.lock().foreign += 1,
                PacketDecodeError::Sealed => {
                    self.counters.lock().foreign += 1;
                    self.warn_of_foreign(from, &undecodable);
                }
                PacketDecodeError::Garbage => self.counters.lock().garbage += 1,
            }
        }
    }

    fn receive_foca(&mut self, mut payload: &[u8], from: SocketAddr) -> Result<(), PacketDecodeError> {
        let (header, updates) = foca_header(payload)?;
        if self.is_at_member_limit() {
            if self.take_warning_slot() {
                tracing::warn!(%from, "gossip has too many members, and ignores new ones; do all nodes have a gossip key?");
            }
            let addr = header.src.member.gossip_addr;
            if !self.foca.iter_membership_state().any(|seen| seen.id().member.gossip_addr == addr) {
                return Ok(());
            }
            // Keep responding to known senders, but drop their membership updates, which could add members.
            payload = &payload[..payload.len() - updates.len()];
        }

        let me = self.foca.identity().clone();
        let superseding_incarnation = self.superseding_incarnation(&header.src);
        match self.foca.handle_data(payload, &mut self.outbox) {
            Ok(()) => {}
            // An echo of this node's own data: its old address was listed as dead, and it has this address again.
            Err(Error::DataFromOurselves) => return Ok(()),
            Err(
                Error::MalformedPacket
                | Error::Decode(_)
                | Error::DataTooBig
                | Error::CustomBroadcast(_)
                | Error::IndirectForOurselves,
            ) => return Err(PacketDecodeError::Garbage),
            Err(error) => tracing::warn!(%from, %error, "gossip could not handle a datagram"),
        }

        if let Some(incarnation) = superseding_incarnation {
            // The sender's clock was set back before its restart. It takes a higher incarnation when told, and is
            // ignored until then.
            self.send(from, &Packet::NewerIncarnation { node_id: header.src.node_id(), incarnation });
        } else if header.dst.member.gossip_addr == me.member.gossip_addr && header.dst != me {
            self.receive_for_other_identity(header, &me);
        }
        Ok(())
    }

    /// The sender has another identity for this address: an older or newer one of this node, or that of another node.
    fn receive_for_other_identity(&mut self, header: foca::Header<Identity>, me: &Identity) {
        if header.dst > *me {
            self.renew_above(header.dst.incarnation);
        } else if header.message != Message::Announce {
            // The sender does not know this node's current identity, and would declare the node dead.
            if let Err(error) = self.foca.announce(header.src, &mut self.outbox) {
                tracing::warn!(%error, "gossip could not announce this node");
            }
        }
    }

    /// Handles the reply to a `Hello`: records which node responded, and announces this node to it.
    fn receive_hello_reply(&mut self, nonce: u64, identity: Identity) {
        let Some(PendingHello { join, addr }) = self.contacts.take_pending_hello(nonce) else { return };
        if let Some(contact) = join.and_then(|address| self.members.join.get_mut(&address))
            && let Some(responder) = contact.responders.get_mut(&addr)
            && *responder != Some(identity.node_id())
        {
            *responder = Some(identity.node_id());
            self.publish();
        }

        let me = &self.foca.identity().member;
        if identity.member.gossip_addr == me.gossip_addr {
            return; // This node has responded itself, under a name or another of its addresses.
        }
        if identity.node_id() == me.node_id {
            return self.handle_copy_response(identity.member.gossip_addr, clock::now());
        }
        if let Err(error) = self.foca.announce(identity, &mut self.outbox) {
            tracing::warn!(%error, "gossip could not announce this node");
        }
    }

    /// If `identity` is not the newest one of its node and at its address, returns the incarnation that it must exceed.
    ///
    /// This includes identities that only foca knows: those of nodes that were down before this node ever saw them
    /// alive.
    fn superseding_incarnation(&self, identity: &Identity) -> Option<u64> {
        let in_members = self.members.get(identity.node_id()).map(|known| known.identity());
        let node_id = identity.node_id();
        let addr = identity.member.gossip_addr;
        let in_foca = self.foca.iter_membership_state().map(|seen| seen.id());
        let in_foca = in_foca.filter(|id| id.node_id() == node_id || id.member.gossip_addr == addr);
        let newest = in_foca.chain(in_members.as_ref()).filter(|other| *other > identity);
        newest.map(|newer| newer.incarnation).max()
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::Config;
    use crate::counters::SharedCounters;
    use crate::identity::tests::identity;
    use foca::{Codec, Header, Member, PostcardCodec, State};
    use rand::RngExt;
    use rand_chacha::ChaCha12Rng;
    use seedlog_runtime::ids::NodeId;
    use seedlog_runtime::rng::keyed;
    use seedlog_runtime::udp::Socket;
    use std::sync::Arc;

    const ME: u64 = 1;

    pub async fn task() -> GossipTask {
        let socket = Socket::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let me = identity(ME, 50);
        let config = Config::new(me.member.clone());
        GossipTask::new(Arc::new(socket), me, config, Arc::new(SharedCounters::default())).0
    }

    /// One of a few nodes in one of a few incarnations, at its own address or at another node's.
    fn any_identity(rng: &mut ChaCha12Rng) -> Identity {
        let mut identity = identity(rng.random_range(1..6), rng.random_range(48..53));
        identity.leaving = rng.random_bool(0.1);
        if rng.random_bool(0.1) {
            identity.incarnation = rng.random();
            identity.member.gossip_addr = format!("10.0.0.{}:8401", rng.random_range(1..6)).parse().unwrap();
        }
        identity
    }

    fn any_message(rng: &mut ChaCha12Rng) -> Message<Identity> {
        let id = any_identity(rng);
        let probe_number = rng.random();
        match rng.random_range(0..11) {
            0 => Message::Ping(probe_number),
            1 => Message::Ack(probe_number),
            2 => Message::PingReq { target: id, probe_number },
            3 => Message::IndirectPing { origin: id, probe_number },
            4 => Message::IndirectAck { target: id, probe_number },
            5 => Message::ForwardedAck { origin: id, probe_number },
            6 => Message::Announce,
            7 => Message::Feed,
            8 => Message::Gossip,
            9 => Message::Broadcast,
            _ => Message::TurnUndead,
        }
    }

    fn any_datagram(rng: &mut ChaCha12Rng, me: &Identity) -> Vec<u8> {
        match rng.random_range(0..10) {
            0 => return Packet::Hello { nonce: rng.random() }.encode(),
            1 => return Packet::HelloReply { nonce: rng.random_range(0..3), identity: any_identity(rng) }.encode(),
            2 => {
                return Packet::NewerIncarnation { node_id: NodeId(ME), incarnation: rng.random_range(0..100) }
                    .encode();
            }
            _ => {}
        }
        let dst = if rng.random_bool(0.8) { me.clone() } else { any_identity(rng) };
        let src = any_identity(rng);
        let message = any_message(rng);
        let updates = if message == Message::Announce { 0 } else { rng.random_range(0..4u16) };
        let mut bytes = Vec::new();
        PostcardCodec
            .encode_header(&Header { src, src_incarnation: rng.random_range(0..3), dst, message }, &mut bytes)
            .unwrap();
        if updates > 0 {
            bytes.extend_from_slice(&updates.to_be_bytes());
        }
        for _ in 0..updates {
            let state = [State::Alive, State::Suspect, State::Down][rng.random_range(0..3)];
            let member = Member::new(any_identity(rng), rng.random_range(0..3), state);
            PostcardCodec.encode_member(&member, &mut bytes).unwrap();
        }
        bytes.truncate(crate::wire::FOCA_BYTES_MAX);
        Packet::Foca(&bytes).encode()
    }

    fn damage(rng: &mut ChaCha12Rng, bytes: &mut Vec<u8>) {
        let at = rng.random_range(0..bytes.len());
        match rng.random_range(0..4) {
            0 => bytes[at] ^= 1 << rng.random_range(0..8),
            1 => bytes[at] = rng.random(),
            2 => bytes.truncate(at),
            _ => bytes.insert(at, rng.random()),
        }
    }

    fn gossip_from(task: &mut GossipTask, src: &Identity, state: Option<Member<Identity>>) {
        let dst = task.foca.identity().clone();
        let header = Header { src: src.clone(), src_incarnation: 0, dst, message: Message::Gossip };
        let mut bytes = Vec::new();
        PostcardCodec.encode_header(&header, &mut bytes).unwrap();
        if let Some(member) = state {
            bytes.extend_from_slice(&1u16.to_be_bytes());
            PostcardCodec.encode_member(&member, &mut bytes).unwrap();
        }
        task.receive(&Packet::Foca(&bytes).encode(), src.member.gossip_addr);
        task.apply_changes();
    }

    /// Seed 795696874: a node that knew the earlier incarnation only from gossip, as down, ignored the new one as
    /// older.
    #[tokio::test]
    async fn a_node_whose_clock_was_set_back_is_told_its_newer_incarnation() {
        let mut task = task().await;
        let other = identity(2, 50);
        let past = identity(3, 900);
        gossip_from(&mut task, &other, Some(Member::new(past.clone(), 0, State::Down)));
        assert!(task.members.get(NodeId(3)).is_none(), "who was gone before is not listed");
        let mut now = identity(3, 100);
        now.member.gossip_addr = "10.0.0.99:8401".parse().unwrap();
        task.outbox.packets.clear();
        gossip_from(&mut task, &now, None);
        let known = Packet::NewerIncarnation { node_id: NodeId(3), incarnation: 900 }.encode();
        let is_sent = task.outbox.packets.iter().any(|(to, bytes)| *to == now.member.gossip_addr && *bytes == known);
        assert!(is_sent, "it cannot know how to be taken in");
        gossip_from(&mut task, &now.with_incarnation_above(900), None);
        assert!(task.members.get(NodeId(3)).is_some_and(|known| known.is_alive() && known.member == now.member));
    }

    #[tokio::test]
    async fn invented_members_and_deaths_are_limited() {
        let mut crowded = task().await;
        let mut mourning = task().await;
        let sender = identity(2, 50);
        for number in 0..TIMERS_MAX as u16 + 100 {
            let mut invented = identity(3, number.into());
            gossip_from(&mut mourning, &sender, Some(Member::new(invented.clone(), 0, State::Down)));
            mourning.flush().await;
            if usize::from(number) < ADDRESSES_MAX {
                invented.member.gossip_addr.set_port(2 * number + 1);
                let mut other = invented.clone();
                other.member.gossip_addr.set_port(2 * number + 2);
                gossip_from(&mut crowded, &invented, Some(Member::new(other, 0, State::Alive)));
            }
        }
        assert_eq!((crowded.foca.num_members(), mourning.timers.len()), (ADDRESSES_MAX, TIMERS_MAX));
        gossip_from(&mut mourning, &sender.with_incarnation_above(70), None);
        assert_eq!(mourning.members.get(NodeId(2)).unwrap().incarnation, 71, "a known address is still heard");
    }

    /// Valid datagrams in impossible orders and from impossible senders, and damaged ones.
    #[tokio::test]
    async fn no_datagram_causes_a_panic() {
        for seed in 0..20 {
            let mut task = task().await;
            let mut rng = keyed(seed, &["datagrams".into()]);
            for _ in 0..1000 {
                let me = task.foca.identity().clone();
                let mut bytes = any_datagram(&mut rng, &me);
                while rng.random_bool(0.4) && !bytes.is_empty() {
                    damage(&mut rng, &mut bytes);
                }
                task.receive(&bytes, "10.0.0.77:8401".parse().unwrap());
                task.apply_changes();
                assert!(task.outbox.packets.iter().all(|(_, bytes)| bytes.len() <= crate::DATAGRAM_BYTES_MAX));
                task.outbox.packets.clear();
                task.outbox.timers.clear();
            }
            let counters = *task.counters.lock();
            assert!(counters.garbage > 100 && counters.foreign > 10, "too little was damaged: {counters:?}");
            assert!(
                !task.members.others.contains_key(&NodeId(ME)) && task.members.others.len() >= 2,
                "{:?}",
                task.members
            );
            assert_eq!(task.foca.identity().member, identity(ME, 0).member, "only this node changes its own data");
        }
    }
}
