//! The task that owns foca. It handles commands, datagrams, resolved names and timers, one at a time.

use crate::config::Config;
use crate::contacts::{Contact, Contacts, Urgency};
use crate::counters::SharedCounters;
use crate::identity::Identity;
use crate::keys::Keys;
use crate::member::Member;
use crate::members::Members;
use crate::outbox::Outbox;
use crate::seal::Seal;
use crate::timers::Timers;
use crate::wire::Packet;
use crate::{news, reader, tuning};
use foca::{Foca, NoCustomBroadcast, PostcardCodec};
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::udp::Socket;
use seedlog_runtime::{rng, watch};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// After this many datagrams in a row, the timers get their turn.
const DATAGRAMS_IN_A_ROW_MAX: u32 = 64;
const RESOLVE_MAX: Duration = Duration::from_secs(5);
/// How many dead nodes are asked at a time.
const DEAD_NODES_PROBED: usize = 3;
/// How often a leaving node repeats its message, each time to a few members.
const LEAVE_REPEATS: u32 = 3;
/// How long a node that is gone stays listed, and how many of them are listed at most.
const REMEMBER: Duration = Duration::from_secs(7 * 24 * 3600);
const REMEMBERED_MAX: usize = 1024;

pub enum Command {
    /// Changes what this node advertises about itself.
    Change(Box<dyn FnOnce(&mut Member) + Send>),
    Leave,
    Stop,
}

pub(crate) enum Timer {
    Foca(foca::Timer<Identity>),
    ProbeDeadNodes,
}

/// A join address and the addresses to which it resolves.
struct Resolved {
    address: String,
    found: Result<Vec<SocketAddr>, String>,
}

enum Event {
    /// None: the last handle was dropped.
    Command(Option<Command>),
    Resolved(Resolved),
    NewKeys,
    Datagram(reader::Datagram),
    Time,
}

pub struct Task {
    socket: Arc<Socket>,
    pub(crate) foca: Foca<Identity, PostcardCodec, ChaCha12Rng, NoCustomBroadcast>,
    pub(crate) outbox: Outbox,
    pub(crate) seal: Seal,
    keys: watch::Receiver<Keys>,
    pub(crate) members: Members,
    pub(crate) contacts: Contacts,
    pub(crate) counters: Arc<SharedCounters>,
    /// The node ids of the members that are suspected.
    suspects: BTreeSet<u64>,
    pub(crate) timers: Timers<Timer>,
    publish: watch::Sender<Arc<Members>>,
    resolved: mpsc::UnboundedSender<Resolved>,
    resolving: Option<mpsc::UnboundedReceiver<Resolved>>,
    rng: ChaCha12Rng,
    pub(crate) probe_interval: Duration,
    renewed: Option<Instant>,
    pub(crate) copy: Option<CopyResponses>,
    pub(crate) warned: Option<Instant>,
}

/// The responses of a copy of this node.
#[derive(Debug, Clone, Copy)]
pub struct CopyResponses {
    pub since: Instant,
    pub last: Instant,
}

impl Task {
    pub fn new(
        socket: Arc<Socket>,
        identity: Identity,
        config: Config,
        counters: Arc<SharedCounters>,
    ) -> (Task, watch::Receiver<Arc<Members>>) {
        let Config { me, join, mut keys, probe_interval } = config;
        let now = clock::now();
        let mut members = Members::new(me, now);
        members.join = join.iter().map(|address| (address.clone(), Contact::default())).collect();

        let (publish, watched) = watch::channel(Arc::new(members.clone()));
        let (resolved, resolving) = mpsc::unbounded_channel();
        let mut timers = Timers::new();
        timers.add(now + tuning::probe_dead_nodes(probe_interval), Timer::ProbeDeadNodes);
        let seal = Seal::new(&keys.borrow_and_update(), rng("gossip session"));

        let task = Task {
            socket,
            foca: Foca::new(identity, tuning::foca(probe_interval), rng("gossip"), PostcardCodec),
            outbox: Outbox::default(),
            seal,
            keys,
            members,
            contacts: Contacts::new(&join, probe_interval, rng("gossip contacts"), now),
            counters,
            suspects: BTreeSet::new(),
            timers,
            publish,
            resolved,
            resolving: Some(resolving),
            rng: rng("gossip dead"),
            probe_interval,
            renewed: None,
            copy: None,
            warned: None,
        };
        (task, watched)
    }

    pub async fn run(mut self, mut commands: mpsc::UnboundedReceiver<Command>) {
        let (to_task, mut datagrams) = mpsc::channel(reader::WAITING_MAX);
        let reader = seedlog_runtime::spawn(reader::read(self.socket.clone(), to_task));
        let mut resolving = self.resolving.take().expect("it runs once");

        let mut in_a_row = 0;
        loop {
            let due = self.next_due();
            // The order matters: received datagrams are handled before the timers that suspect a silent node.
            let event = seedlog_runtime::select! {
                command = commands.recv() => Event::Command(command),
                Some(resolved) = resolving.recv() => Event::Resolved(resolved),
                Ok(()) = self.keys.changed() => Event::NewKeys,
                Some(datagram) = datagrams.recv() => Event::Datagram(datagram),
                () = clock::sleep_until(due) => Event::Time,
            };

            in_a_row = if matches!(event, Event::Datagram(_)) { in_a_row + 1 } else { 0 };
            match event {
                Event::Command(Some(Command::Change(change))) => self.change(change),
                Event::Command(Some(Command::Leave)) => {
                    self.announce_leave().await;
                    break;
                }
                Event::Command(Some(Command::Stop) | None) => break,
                Event::Resolved(Resolved { address, found }) => self.ask_to_join(address, found),
                Event::NewKeys => {
                    self.seal.set_keys(&self.keys.borrow());
                    tracing::info!("reloaded the gossip keys");
                }
                Event::Datagram(datagram) => self.receive_sealed(&datagram.bytes, datagram.from),
                Event::Time => self.run_due_timers(),
            }
            if in_a_row >= DATAGRAMS_IN_A_ROW_MAX {
                in_a_row = 0;
                self.run_due_timers();
            }

            self.apply_changes();
            self.count_suspects();
            self.flush().await;
        }

        // Free the port before those who wait for the end of this task see it.
        drop(datagrams);
        let _ = reader.await;
        let Task { socket, publish, .. } = self;
        drop(socket);
        drop(publish);
    }

    fn next_due(&self) -> Instant {
        let timer = self.timers.next_due().expect("the dead are asked for ever");
        self.contacts.next_due().map_or(timer, |contact| contact.min(timer))
    }

    fn run_due_timers(&mut self) {
        let now = clock::now();
        let late = self.timers.next_due().map_or(Duration::ZERO, |due| now - due);
        if late > tuning::stall(self.probe_interval) {
            // This node was stopped, so it cannot know whether the others were silent. Their datagrams wait in the
            // socket: handle them before any deadline.
            tracing::warn!(?late, "gossip was stalled; postponing failure detection for all other nodes");
            self.counters.lock().stalled += 1;
            self.timers.postpone(late + tuning::probe_timeout(self.probe_interval));
        }

        while let Some(timer) = self.timers.pop_due(now) {
            match timer {
                Timer::Foca(timer) => {
                    if let Err(error) = self.foca.handle_timer(timer, &mut self.outbox) {
                        tracing::warn!(%error, "a gossip timer failed");
                    }
                }
                Timer::ProbeDeadNodes => self.probe_dead_nodes(now),
            }
        }

        self.resolve_join_addresses(now);
    }

    /// Starts a lookup for each join address that is due. The results arrive as [`Event::Resolved`].
    fn resolve_join_addresses(&mut self, now: Instant) {
        let alone = self.members.is_alone();
        let dead = self.members.dead().next().is_some();
        let urgency = |address: &str| match &self.members.join[address] {
            contact if alone || !contact.has_responded() => Urgency::High,
            _ if dead => Urgency::Low,
            _ => Urgency::None,
        };

        for address in self.contacts.due(urgency, now) {
            let resolved = self.resolved.clone();
            seedlog_runtime::spawn(async move {
                let found = match clock::timeout(RESOLVE_MAX, seedlog_runtime::resolve(&address)).await {
                    Ok(found) => found.map_err(|error| error.to_string()),
                    Err(elapsed) => Err(elapsed.to_string()),
                };
                let _ = resolved.send(Resolved { address, found });
            });
        }
    }

    /// Asks some of the dead nodes whether they are back, since foca never does.
    fn probe_dead_nodes(&mut self, now: Instant) {
        let mut dead: Vec<SocketAddr> = self.members.dead().map(|known| known.member.gossip_addr).collect();
        for _ in 0..DEAD_NODES_PROBED.min(dead.len()) {
            let addr = dead.swap_remove(self.rng.random_range(0..dead.len()));
            let nonce = self.contacts.ask(None, addr);
            self.send(addr, &Packet::Hello { nonce });
        }

        if self.members.forget(REMEMBER, REMEMBERED_MAX, now) {
            self.publish();
        }

        let wait = tuning::probe_dead_nodes(self.probe_interval).mul_f64(self.rng.random_range(0.8..1.2));
        self.timers.add(now + wait, Timer::ProbeDeadNodes);
    }

    fn ask_to_join(&mut self, address: String, found: Result<Vec<SocketAddr>, String>) {
        let contact = self.members.join.get_mut(&address).expect("only what is to be joined is resolved");
        let before = contact.clone();
        match found {
            Ok(found) => contact.resolved(found, self.socket.local_addr()),
            // Keep the previous addresses, which may still be valid.
            Err(error) => contact.error = Some(error),
        }

        let found: Vec<SocketAddr> = contact.found.keys().copied().collect();
        if *contact != before {
            if let Some(error) = &contact.error {
                tracing::warn!(%address, %error, "cannot resolve a join address; retrying later");
            }
            self.publish();
        }

        for addr in found {
            let nonce = self.contacts.ask(Some(address.clone()), addr);
            self.send(addr, &Packet::Hello { nonce });
        }
    }

    /// Changes this node's data, with a new identity.
    fn change(&mut self, change: impl FnOnce(&mut Member)) {
        let mut identity = self.foca.identity().above(0);
        change(&mut identity.member);
        if identity.member != self.members.me {
            self.become_identity(identity);
        }
    }

    /// Another node knows an identity of this node, or at its address, that is newer than the current one.
    pub(crate) fn renew_above(&mut self, incarnation: u64) {
        // A limit on the rate: two nodes with one id would otherwise outbid each other as fast as the network allows.
        let now = clock::now();
        if self.renewed.is_some_and(|renewed| now - renewed < self.probe_interval / 2) {
            return;
        }

        self.renewed = Some(now);
        self.counters.lock().renewed += 1;
        tracing::info!(incarnation, "another node knows a newer incarnation of this node; taking a higher one");
        self.become_identity(self.foca.identity().above(incarnation));
        self.detect_copies();
    }

    fn become_identity(&mut self, identity: Identity) {
        self.members.me = identity.member.clone();
        if let Err(error) = self.foca.change_identity(identity, &mut self.outbox) {
            tracing::warn!(%error, "gossip could not change this node's identity");
        }
        self.outbox.changed = true;
        self.publish();
    }

    /// Tells some members, which tell the others. Does not wait for responses.
    async fn announce_leave(&mut self) {
        if self.members.is_alone() {
            return;
        }

        let last = Identity { leaving: true, ..self.foca.identity().above(0) };
        self.become_identity(last);
        let mut result = self.foca.leave_cluster(&mut self.outbox);
        for _ in 0..LEAVE_REPEATS {
            self.flush().await;
            clock::sleep(self.probe_interval / 10).await;
            result = result.and_then(|()| self.foca.gossip(&mut self.outbox));
        }
        self.flush().await;

        if let Err(error) = result {
            tracing::warn!(%error, "gossip could not tell the other nodes that this node is leaving");
        }
    }

    /// Handles the changes that the last event caused.
    pub(crate) fn apply_changes(&mut self) {
        while std::mem::take(&mut self.outbox.changed) {
            if std::mem::take(&mut self.outbox.rejoined) {
                self.counters.lock().renewed += 1;
                tracing::info!("other nodes had declared this node dead; it is back");
            }
            // foca needs this call to connect a new identity with the other members.
            if let Err(error) = self.foca.apply_many(std::iter::empty(), false, &mut self.outbox) {
                tracing::warn!(%error, "gossip could not connect its new identity");
            }
            self.update_members();
        }
    }

    /// foca does not report suspicions.
    fn count_suspects(&mut self) {
        let suspected = self.foca.iter_members().filter(|member| member.state() == foca::State::Suspect);
        let suspects: BTreeSet<u64> = suspected.map(|member| member.id().node_id()).collect();
        self.counters.lock().suspicions += suspects.difference(&self.suspects).count() as u64;
        self.counters.lock().suspects = suspects.len() as u64;
        self.suspects = suspects;
    }

    fn update_members(&mut self) {
        let now = clock::now();
        let alone = self.members.is_alone();
        let before = self.members.others.clone();
        let seen = self.foca.iter_membership_state().map(|seen| (seen.id(), seen.state() != foca::State::Down));
        let changed = self.members.see(seen, now);
        if changed.is_empty() {
            return;
        }

        for known in changed.iter().filter_map(|node_id| self.members.get(*node_id)) {
            news::log(&self.members, before.get(&known.member.node_id), known);
        }
        if !alone && self.members.is_alone() {
            self.contacts.isolated(now);
        }

        self.members.forget(REMEMBER, REMEMBERED_MAX, now);
        self.publish();
    }

    pub(crate) fn publish(&self) {
        self.publish.send(Arc::new(self.members.clone()));
    }

    pub(crate) fn send(&mut self, to: SocketAddr, packet: &Packet<'_>) {
        self.outbox.packets.push((to, packet.encode()));
    }

    pub(crate) async fn flush(&mut self) {
        let now = clock::now();
        for (after, timer) in self.outbox.timers.drain(..) {
            self.timers.add(now + after, Timer::Foca(timer));
        }

        let packets = self.outbox.packets.drain(..).map(|(to, packet)| (to, self.seal.seal(to, packet)));
        let sealed = self.outbox.sealed.drain(..);
        for (to, bytes) in sealed.chain(packets) {
            match self.socket.send_to(&bytes, to).await {
                Ok(()) => self.counters.lock().sent += 1,
                Err(error) => {
                    self.counters.lock().send_failed += 1;
                    tracing::debug!(%to, %error, "gossip could not send");
                }
            }
        }
    }
}
