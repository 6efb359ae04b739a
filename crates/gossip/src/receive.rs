//! Handles a received datagram.

use crate::contacts::Request;
use crate::identity::Identity;
use crate::seal::{Opened, Unsealable};
use crate::task::Task;
use crate::wire::{Packet, Undecodable, foca_header};
use foca::{Error, Message};
use seedlog_runtime::clock;
use std::fmt::Display;
use std::net::SocketAddr;
use std::time::Duration;

/// How often the log says that gossip drops datagrams.
const WARN_EVERY: Duration = Duration::from_secs(60);
/// How many addresses foca may know, with those of the last hour's dead members.
const ADDRESSES_MAX: usize = 1024;
/// foca has a timer with an identity for each suspicion and each death, also if they are all at one address.
const TIMERS_MAX: usize = 8 * ADDRESSES_MAX;

impl Task {
    /// Handles a datagram, which is encrypted if this node has a key.
    pub(crate) fn receive_sealed(&mut self, datagram: &[u8], from: SocketAddr) {
        match self.seal.open(from, datagram) {
            Ok(Opened::Packet(packet)) => return self.receive(&packet, from),
            Ok(Opened::Respond(responses)) => self.outbox.sealed.extend(responses),
            Err(Unsealable::Replayed) => self.counters.lock().replayed += 1,
            Err(error @ Unsealable::Foreign) => {
                self.counters.lock().foreign += 1;
                self.warn_of_foreign(from, error);
            }
        }
        self.counters.lock().received += 1;
    }

    /// Nodes without a common key do not find each other, and the reason must be in the log.
    fn warn_of_foreign(&mut self, from: SocketAddr, why: impl Display) {
        if self.may_warn() {
            tracing::warn!(%from, %why, "dropping gossip datagrams from a node; do both have the same keys?");
        }
    }

    fn may_warn(&mut self) -> bool {
        let now = clock::now();
        let is_due = self.warned.is_none_or(|warned| now - warned >= WARN_EVERY);
        if is_due {
            self.warned = Some(now);
        }
        is_due
    }

    /// Whether foca has reached its member limit. Without a key, anyone can forge members.
    fn is_full(&self) -> bool {
        self.foca.iter_membership_state().count() >= ADDRESSES_MAX || self.timers.len() >= TIMERS_MAX
    }

    pub(crate) fn receive(&mut self, bytes: &[u8], from: SocketAddr) {
        self.counters.lock().received += 1;
        let received = match Packet::decode(bytes) {
            Ok(Packet::Foca(payload)) => self.receive_foca(payload, from),
            Ok(Packet::Hello { nonce }) => {
                let identity = self.foca.identity().clone();
                self.send(from, &Packet::Here { nonce, identity });
                Ok(())
            }
            Ok(Packet::Here { nonce, identity }) => {
                self.receive_here(nonce, identity);
                Ok(())
            }
            Ok(Packet::Known { node_id, incarnation }) => {
                let me = self.foca.identity();
                if node_id == me.node_id() && incarnation >= me.incarnation {
                    self.renew_above(incarnation);
                }
                Ok(())
            }
            // Only encrypted gossip has sessions.
            Ok(Packet::Again { .. }) => Err(Undecodable::Garbage),
            Err(undecodable) => Err(undecodable),
        };

        if let Err(undecodable) = received {
            tracing::debug!(%from, bytes = bytes.len(), %undecodable, "gossip dropped a datagram");
            match undecodable {
                Undecodable::Foreign { .. } => self.counters.lock().foreign += 1,
                Undecodable::Sealed => {
                    self.counters.lock().foreign += 1;
                    self.warn_of_foreign(from, &undecodable);
                }
                Undecodable::Garbage => self.counters.lock().garbage += 1,
            }
        }
    }

    fn receive_foca(&mut self, mut payload: &[u8], from: SocketAddr) -> Result<(), Undecodable> {
        let (header, news) = foca_header(payload)?;
        if self.is_full() {
            if self.may_warn() {
                tracing::warn!(%from, "gossip has too many members, and ignores new ones; do all nodes have a gossip key?");
            }
            let addr = header.src.member.gossip_addr;
            if !self.foca.iter_membership_state().any(|seen| seen.id().member.gossip_addr == addr) {
                return Ok(());
            }
            payload = &payload[..payload.len() - news.len()];
        }

        let me = self.foca.identity().clone();
        let newer = self.newer_than(&header.src);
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
            ) => return Err(Undecodable::Garbage),
            Err(error) => tracing::warn!(%from, %error, "gossip could not handle a datagram"),
        }

        if let Some(incarnation) = newer {
            // The sender's clock was set back before its restart. It takes a higher incarnation when told, and is
            // ignored until then.
            self.send(from, &Packet::Known { node_id: header.src.node_id(), incarnation });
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

    fn receive_here(&mut self, nonce: u64, identity: Identity) {
        let Some(Request { join, addr }) = self.contacts.take_request(nonce) else { return };
        if let Some(contact) = join.and_then(|address| self.members.join.get_mut(&address))
            && let Some(responder) = contact.found.get_mut(&addr)
            && *responder != Some(identity.node_id())
        {
            *responder = Some(identity.node_id());
            self.publish();
        }

        let me = &self.foca.identity().member;
        if identity.member.gossip_addr == me.gossip_addr {
            return; // It is us, under a name or another address of ours.
        }
        if identity.node_id() == me.node_id {
            return self.copy_responded(identity.member.gossip_addr, clock::now());
        }
        if let Err(error) = self.foca.announce(identity, &mut self.outbox) {
            tracing::warn!(%error, "gossip could not announce this node");
        }
    }

    /// If `identity` is not the newest one of its node and at its address, returns the incarnation that it must exceed.
    ///
    /// This includes identities that only foca knows: those of nodes that were down before this node ever saw them
    /// alive.
    fn newer_than(&self, identity: &Identity) -> Option<u64> {
        let of_node = self.members.get(identity.node_id()).map(|known| known.identity());
        let node_id = identity.node_id();
        let addr = identity.member.gossip_addr;
        let held = self.foca.iter_membership_state().map(|seen| seen.id());
        let held = held.filter(|id| id.node_id() == node_id || id.member.gossip_addr == addr);
        let newest = held.chain(of_node.as_ref()).filter(|other| *other > identity);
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
    use seedlog_runtime::rng::keyed;
    use seedlog_runtime::udp::Socket;
    use std::sync::Arc;

    const ME: u64 = 1;

    pub async fn task() -> Task {
        let socket = Socket::bind("127.0.0.1:0".parse().unwrap()).await.unwrap();
        let me = identity(ME, 50);
        let config = Config::new(me.member.clone());
        Task::new(Arc::new(socket), me, config, Arc::new(SharedCounters::default())).0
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
            1 => return Packet::Here { nonce: rng.random_range(0..3), identity: any_identity(rng) }.encode(),
            2 => return Packet::Known { node_id: ME, incarnation: rng.random_range(0..100) }.encode(),
            _ => {}
        }
        let dst = if rng.random_bool(0.8) { me.clone() } else { any_identity(rng) };
        let src = any_identity(rng);
        let message = any_message(rng);
        let news = if message == Message::Announce { 0 } else { rng.random_range(0..4u16) };
        let mut bytes = Vec::new();
        PostcardCodec
            .encode_header(&Header { src, src_incarnation: rng.random_range(0..3), dst, message }, &mut bytes)
            .unwrap();
        if news > 0 {
            bytes.extend_from_slice(&news.to_be_bytes());
        }
        for _ in 0..news {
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

    fn gossip_from(task: &mut Task, src: &Identity, state: Option<Member<Identity>>) {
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

    #[tokio::test]
    async fn a_node_whose_clock_was_set_back_is_told_its_newer_incarnation() {
        let mut task = task().await;
        let other = identity(2, 50);
        let past = identity(3, 900);
        gossip_from(&mut task, &other, Some(Member::new(past.clone(), 0, State::Down)));
        assert!(task.members.get(3).is_none(), "who was gone before is not listed");
        let mut now = identity(3, 100);
        now.member.gossip_addr = "10.0.0.99:8401".parse().unwrap();
        task.outbox.packets.clear();
        gossip_from(&mut task, &now, None);
        let known = Packet::Known { node_id: 3, incarnation: 900 }.encode();
        let is_sent = task.outbox.packets.iter().any(|(to, bytes)| *to == now.member.gossip_addr && *bytes == known);
        assert!(is_sent, "it cannot know how to be taken in");
        gossip_from(&mut task, &now.above(900), None);
        assert!(task.members.get(3).is_some_and(|known| known.is_alive() && known.member == now.member));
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
        gossip_from(&mut mourning, &sender.above(70), None);
        assert_eq!(mourning.members.get(2).unwrap().incarnation, 71, "a known address is still heard");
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
            assert!(!task.members.others.contains_key(&ME) && task.members.others.len() >= 2, "{:?}", task.members);
            assert_eq!(task.foca.identity().member, identity(ME, 0).member, "only this node changes its own data");
        }
    }
}
