//! The event loop of gossip. One task owns foca, the SWIM state machine, and handles commands, datagrams, resolved
//! names and timers one at a time. After each event it publishes changes of the members and sends the queued packets.
//!
//! The task also does what foca does not: it contacts the join addresses, checks whether dead nodes are back, and
//! postpones failure detection after this process was paused. Further methods are in `receive.rs` and `copies.rs`.

use crate::config::Config;
use crate::contacts::{Contact, ContactSchedule, ContactUrgency};
use crate::counters::SharedCounters;
use crate::identity::Identity;
use crate::keys::Keys;
use crate::member::Member;
use crate::members::Members;
use crate::outbox::Outbox;
use crate::seal::DatagramCipher;
use crate::timers::Timers;
use crate::wire::Packet;
use crate::{news, reader, tuning};
use foca::{Foca, NoCustomBroadcast, PostcardCodec};
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::udp::Socket;
use seedlog_runtime::{rng, watch};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// After this many datagrams in a row, the timers get their turn.
const CONSECUTIVE_DATAGRAMS_MAX: u32 = 64;
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);
/// How many dead nodes are asked at a time.
const DEAD_NODES_PROBED: usize = 3;
/// How often a leaving node repeats its message, each time to a few members.
const LEAVE_REPEATS: u32 = 3;
/// How long a node that is gone stays listed, and how many of them are listed at most.
const GONE_NODE_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);
const GONE_NODES_MAX: usize = 1024;

pub enum Command {
    /// Changes what this node advertises about itself.
    Change(Box<dyn FnOnce(&mut Member) + Send>),
    Leave,
    /// Dropping the last handle has the same effect.
    Stop,
}

pub(crate) enum Timer {
    Foca(foca::Timer<Identity>),
    ProbeDeadNodes,
}

/// A join address and the addresses to which it resolves.
struct JoinLookup {
    address: String,
    /// The error is the text for [`Contact::error`].
    resolved: Result<Vec<SocketAddr>, String>,
}

enum TaskEvent {
    Command(Command),
    JoinLookup(JoinLookup),
    NewKeys,
    Datagram(reader::Datagram),
    TimerDue,
}

pub struct GossipTask {
    socket: Arc<Socket>,
    pub(crate) foca: Foca<Identity, PostcardCodec, ChaCha12Rng, NoCustomBroadcast>,
    pub(crate) outbox: Outbox,
    pub(crate) cipher: DatagramCipher,
    keys: watch::Receiver<Keys>,
    pub(crate) members: Members,
    pub(crate) contacts: ContactSchedule,
    pub(crate) counters: Arc<SharedCounters>,
    /// The node ids of the members that are suspected.
    suspects: BTreeSet<NodeId>,
    pub(crate) timers: Timers<Timer>,
    members_sender: watch::Sender<Arc<Members>>,
    lookup_sender: mpsc::UnboundedSender<JoinLookup>,
    lookup_receiver: Option<mpsc::UnboundedReceiver<JoinLookup>>,
    dead_probe_rng: ChaCha12Rng,
    pub(crate) probe_interval: Duration,
    last_renewed_at: Option<Instant>,
    pub(crate) copy_responses: Option<CopyResponses>,
    pub(crate) last_warned_at: Option<Instant>,
}

/// When a copy of this node responded first and last. See `copies.rs`.
#[derive(Debug, Clone, Copy)]
pub struct CopyResponses {
    pub since: Instant,
    pub last: Instant,
}

impl GossipTask {
    pub fn new(
        socket: Arc<Socket>,
        identity: Identity,
        config: Config,
        counters: Arc<SharedCounters>,
    ) -> (GossipTask, watch::Receiver<Arc<Members>>) {
        let Config { me, join, mut keys, probe_interval } = config;
        let now = clock::now();
        let mut members = Members::new(me, now);
        members.join = join.iter().map(|address| (address.clone(), Contact::default())).collect();

        let (members_sender, members_receiver) = watch::channel(Arc::new(members.clone()));
        let (lookup_sender, lookup_receiver) = mpsc::unbounded_channel();
        let mut timers = Timers::new();
        timers.add(now + tuning::dead_node_probe_interval(probe_interval), Timer::ProbeDeadNodes);
        let cipher = DatagramCipher::new(&keys.borrow_and_update(), rng("gossip session"));

        let task = GossipTask {
            socket,
            foca: Foca::new(identity, tuning::foca_config(probe_interval), rng("gossip"), PostcardCodec),
            outbox: Outbox::default(),
            cipher,
            keys,
            members,
            contacts: ContactSchedule::new(&join, probe_interval, rng("gossip contacts"), now),
            counters,
            suspects: BTreeSet::new(),
            timers,
            members_sender,
            lookup_sender,
            lookup_receiver: Some(lookup_receiver),
            dead_probe_rng: rng("gossip dead"),
            probe_interval,
            last_renewed_at: None,
            copy_responses: None,
            last_warned_at: None,
        };
        (task, members_receiver)
    }

    pub async fn run(mut self, mut commands: mpsc::UnboundedReceiver<Command>) {
        let (datagram_sender, mut datagrams) = mpsc::channel(reader::QUEUED_DATAGRAMS_MAX);
        let socket = self.socket.clone();
        let read = move || reader::read_datagrams(socket.clone(), datagram_sender.clone());
        let reader_task = seedlog_runtime::supervisor::spawn_restarting("gossip reader", read);
        let mut lookup_receiver = self.lookup_receiver.take().expect("it runs once");

        let mut consecutive_datagrams = 0;
        loop {
            let due = self.next_due();
            // The order matters: received datagrams are handled before the timers that suspect a silent node.
            let event = seedlog_runtime::select! {
                command = commands.recv() => TaskEvent::Command(command.unwrap_or(Command::Stop)),
                Some(lookup) = lookup_receiver.recv() => TaskEvent::JoinLookup(lookup),
                Ok(()) = self.keys.changed() => TaskEvent::NewKeys,
                Some(datagram) = datagrams.recv() => TaskEvent::Datagram(datagram),
                () = clock::sleep_until(due) => TaskEvent::TimerDue,
            };

            consecutive_datagrams = if matches!(event, TaskEvent::Datagram(_)) { consecutive_datagrams + 1 } else { 0 };
            match event {
                TaskEvent::Command(Command::Change(change)) => self.update_own_member(change),
                TaskEvent::Command(Command::Leave) => {
                    self.announce_leave().await;
                    break;
                }
                TaskEvent::Command(Command::Stop) => break,
                TaskEvent::JoinLookup(lookup) => self.contact_join_address(lookup),
                TaskEvent::NewKeys => {
                    self.cipher.set_keys(&self.keys.borrow());
                    tracing::info!("reloaded the gossip keys");
                }
                TaskEvent::Datagram(datagram) => self.receive_sealed(&datagram.bytes, datagram.from),
                TaskEvent::TimerDue => self.run_due_timers(),
            }
            if consecutive_datagrams >= CONSECUTIVE_DATAGRAMS_MAX {
                consecutive_datagrams = 0;
                self.run_due_timers();
            }

            self.apply_changes();
            self.count_suspects();
            self.flush().await;
        }

        // Free the port before those who wait for the end of this task see it.
        drop(datagrams);
        let _ = reader_task.await;
        let GossipTask { socket, members_sender, .. } = self;
        drop(socket);
        drop(members_sender);
    }

    fn next_due(&self) -> Instant {
        let timer = self.timers.next_due().expect("the timer for dead nodes is always set");
        self.contacts.next_due().map_or(timer, |contact| contact.min(timer))
    }

    fn run_due_timers(&mut self) {
        let now = clock::now();
        let late = self.timers.next_due().map_or(Duration::ZERO, |due| now - due);
        if late > tuning::stall_threshold(self.probe_interval) {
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

    /// Starts a lookup for each join address that is due. The results arrive as [`TaskEvent::JoinLookup`].
    fn resolve_join_addresses(&mut self, now: Instant) {
        let is_alone = self.members.is_alone();
        let has_dead_nodes = self.members.dead().next().is_some();
        let urgency = |address: &str| match &self.members.join[address] {
            contact if is_alone || !contact.has_responded() => ContactUrgency::High,
            _ if has_dead_nodes => ContactUrgency::Low,
            _ => ContactUrgency::None,
        };

        for address in self.contacts.take_due_addresses(urgency, now) {
            let lookup_sender = self.lookup_sender.clone();
            seedlog_runtime::spawn(async move {
                let resolved = match clock::timeout(RESOLVE_TIMEOUT, seedlog_runtime::resolve(&address)).await {
                    Ok(resolved) => resolved.map_err(|error| error.to_string()),
                    Err(elapsed) => Err(elapsed.to_string()),
                };
                let _ = lookup_sender.send(JoinLookup { address, resolved });
            });
        }
    }

    /// Asks some of the dead nodes whether they are back, since foca never does.
    fn probe_dead_nodes(&mut self, now: Instant) {
        let mut dead: Vec<SocketAddr> = self.members.dead().map(|known| known.member.gossip_addr).collect();
        for _ in 0..DEAD_NODES_PROBED.min(dead.len()) {
            let addr = dead.swap_remove(self.dead_probe_rng.random_range(0..dead.len()));
            let nonce = self.contacts.register_hello(None, addr);
            self.send(addr, &Packet::Hello { nonce });
        }

        if self.members.forget_gone_nodes(GONE_NODE_RETENTION, GONE_NODES_MAX, now) {
            self.publish();
        }

        let jitter: f64 = self.dead_probe_rng.random_range(0.8..1.2);
        let wait = tuning::dead_node_probe_interval(self.probe_interval).mul_f64(jitter);
        self.timers.add(now + wait, Timer::ProbeDeadNodes);
    }

    /// Records the result of resolving a join address, and sends a `Hello` to each of its socket addresses.
    fn contact_join_address(&mut self, JoinLookup { address, resolved }: JoinLookup) {
        let contact = self.members.join.get_mut(&address).expect("only what is to be joined is resolved");
        let before = contact.clone();
        match resolved {
            Ok(addrs) => contact.set_resolved_addrs(addrs, self.socket.local_addr()),
            // Keep the previous addresses, which may still be valid.
            Err(error) => contact.error = Some(error),
        }

        let addrs: Vec<SocketAddr> = contact.responders.keys().copied().collect();
        if *contact != before {
            if let Some(error) = &contact.error {
                tracing::warn!(%address, %error, "cannot resolve a join address; retrying later");
            }
            self.publish();
        }

        for addr in addrs {
            let nonce = self.contacts.register_hello(Some(address.clone()), addr);
            self.send(addr, &Packet::Hello { nonce });
        }
    }

    /// Changes this node's data, with a new identity.
    fn update_own_member(&mut self, change: impl FnOnce(&mut Member)) {
        let mut identity = self.foca.identity().with_next_incarnation();
        change(&mut identity.member);
        if identity.member != self.members.me {
            self.become_identity(identity);
        }
    }

    /// Takes an incarnation higher than `incarnation`. Called when another node knows a newer identity of this node, or
    /// a newer one at its address.
    pub(crate) fn renew_above(&mut self, incarnation: u64) {
        // A limit on the rate: two nodes with one id would otherwise outbid each other as fast as the network allows.
        let now = clock::now();
        if self.last_renewed_at.is_some_and(|last_renewed_at| now - last_renewed_at < self.probe_interval / 2) {
            return;
        }

        self.last_renewed_at = Some(now);
        self.counters.lock().renewed += 1;
        tracing::info!(incarnation, "another node knows a newer incarnation of this node; taking a higher one");
        self.become_identity(self.foca.identity().with_incarnation_above(incarnation));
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

    /// Tells some members that this node is leaving, and they tell the others. Does not wait for responses.
    async fn announce_leave(&mut self) {
        if self.members.is_alone() {
            return;
        }

        let leaving = Identity { leaving: true, ..self.foca.identity().with_next_incarnation() };
        self.become_identity(leaving);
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

    /// Updates the counters of suspicions by polling foca, which sends no notifications about them.
    fn count_suspects(&mut self) {
        let suspected = self.foca.iter_members().filter(|member| member.state() == foca::State::Suspect);
        let suspects: BTreeSet<NodeId> = suspected.map(|member| member.id().node_id()).collect();
        self.counters.lock().suspicions += suspects.difference(&self.suspects).count() as u64;
        self.counters.lock().suspects = suspects.len() as u64;
        self.suspects = suspects;
    }

    fn update_members(&mut self) {
        let now = clock::now();
        let was_alone = self.members.is_alone();
        let before = self.members.others.clone();
        let seen = self.foca.iter_membership_state().map(|seen| (seen.id(), seen.state() != foca::State::Down));
        let changed = self.members.update_from_foca(seen, now);
        if changed.is_empty() {
            return;
        }

        for known in changed.iter().filter_map(|node_id| self.members.get(*node_id)) {
            news::log_state_change(&self.members, before.get(&known.member.node_id), known);
        }
        if !was_alone && self.members.is_alone() {
            self.contacts.reset_backoffs(now);
        }

        self.members.forget_gone_nodes(GONE_NODE_RETENTION, GONE_NODES_MAX, now);
        self.publish();
    }

    pub(crate) fn publish(&self) {
        self.members_sender.send(Arc::new(self.members.clone()));
    }

    pub(crate) fn send(&mut self, to: SocketAddr, packet: &Packet<'_>) {
        self.outbox.packets.push((to, packet.encode()));
    }

    /// Empties the outbox: schedules its timers, and encrypts and sends its packets.
    pub(crate) async fn flush(&mut self) {
        let now = clock::now();
        for (after, timer) in self.outbox.timers.drain(..) {
            self.timers.add(now + after, Timer::Foca(timer));
        }

        let packets = self.outbox.packets.drain(..).map(|(to, packet)| (to, self.cipher.seal(to, packet)));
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
