//! Begins each fault of the plan, and schedules the action that ends it.

use super::again::{ConnectionBreaks, RestartLoop};
use super::outvoted::OUTVOTED_CRASH_COUNTER;
use super::{Action, ArmedCrash, SHUTDOWN_MAX_MS, Supervisor};
use crate::client::local;
use crate::links::{Link, between, both_ways};
use crate::machine::Machine;
use crate::plan::{Fault, FaultTarget, LinkDirection};
use crate::spawn::SpawnBoxed as _;
use crate::world::{World, now_ns};
use madsim::net::NetSim;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use rand::RngExt as _;
use rand_chacha::ChaCha12Rng;
use seedlog_agent::Agent;
use seedlog_raft::ChangeError;
use seedlog_runtime::disk::sim as disk;
use seedlog_runtime::rng::keyed;
use seedlog_runtime::sim;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Links with slow calls, and their addresses when the fault began.
#[derive(Clone, PartialEq)]
pub(super) struct SlowLinks {
    links: Vec<Link>,
    addresses: Vec<(IpAddr, IpAddr)>,
}

impl SlowLinks {
    fn set_delay(&self, by: Duration) {
        for (from, to) in &self.addresses {
            sim::set_slow_link(*from, *to, by);
        }
    }
}

/// A link that fails and recovers until `until_ns`.
pub(super) struct FlakyLink {
    links: Vec<Link>,
    cut: bool,
    until_ns: u64,
    rng: ChaCha12Rng,
}

impl Supervisor {
    pub(super) fn begin_fault(&mut self, target: FaultTarget, fault: Fault) {
        let node_index = self.resolve_target(target);
        let number = node_index + 1;
        let kind = fault.kind();
        if fault.has_target() && self.nodes.len() > 1 {
            self.world.event(format!("fault on node {number}: {fault:?}"));
        } else {
            self.world.event(format!("fault {fault:?}"));
        }

        let node = &mut self.nodes[node_index];
        match fault {
            Fault::ProcessCrash { down_ms } if node.machine.is_up() => {
                self.world.count(kind);
                self.crash(node_index, None);
                self.schedule_after_ms(down_ms, Action::Restart { node_index });
            }
            Fault::ProcessCrash { .. } => {}
            Fault::PowerLoss { down_ms, power_seed } => {
                self.world.count(kind);
                self.crash(node_index, Some(power_seed));
                self.schedule_after_ms(down_ms, Action::Restart { node_index });
            }
            Fault::CrashAtDiskOp { after_ops, at: moment, power_seed, down_ms } => {
                node.armed = Some(ArmedCrash { power_seed, down_ms, counts_as: kind });
                node.machine.disk.arm_crash(after_ops, moment.into());
            }
            Fault::CrashThenPowerLoss { down_ms, then_ms, power_seed } => {
                self.crash(node_index, None);
                self.schedule_after_ms(down_ms, Action::Restart { node_index });
                self.schedule_after_ms(
                    down_ms + then_ms,
                    Action::PowerLoss { node_index, power_seed, counts_as: kind },
                );
            }
            // The disk counts these faults when they happen.
            Fault::SyncError { path, skip } => node.inject(disk::FaultKind::SyncError, Some(path), skip, 1),
            Fault::WriteError { path, skip } => node.inject(disk::FaultKind::WriteError, Some(path), skip, 1),
            Fault::ReadError { path, skip } => node.inject(disk::FaultKind::ReadError, Some(path), skip, 1),
            Fault::ShortWrites { times } => node.inject(disk::FaultKind::ShortWrite, None, 0, times),
            Fault::SlowDisk { for_ms, step_ms_max, power_seed } => {
                self.world.count(kind);
                node.slow = true;
                node.set_disk_latency(Duration::from_millis(step_ms_max));
                if let Some(power_seed) = power_seed {
                    let counts_as = "power_loss_while_slow";
                    self.schedule_after_ms(for_ms, Action::PowerLoss { node_index, power_seed, counts_as });
                }
                self.schedule_after_ms(for_ms, Action::EndSlowDisk { node_index });
            }
            Fault::StalledDisk { for_ms } => {
                self.world.count(kind);
                self.stall_disk(node_index, true);
                self.schedule_after_ms(for_ms, Action::EndStalledDisk { node_index });
            }
            Fault::ClockJump { by_ms } => {
                self.world.count(kind);
                self.shift_clock(node_index, by_ms);
            }
            Fault::ClockRate { per_mille, for_ms } => {
                self.world.count(kind);
                node.skew.rate = f64::from(per_mille) / 1_000.0;
                sim::set_skew(node.machine.id, node.skew);
                self.schedule_after_ms(for_ms, Action::EndClockRate { node_index });
            }
            Fault::GracefulRestart { down_ms } => _ = self.ask_to_stop(node_index, down_ms),
            Fault::Upgrade { down_ms, graceful, back } => self.upgrade(node_index, down_ms, graceful, back),
            Fault::CrashInTrim { after_ops, power_seed, down_ms } => {
                if !node.ready {
                    return;
                }
                self.world.count(kind);
                self.trim_all_partitions(node_index);
                let node = &mut self.nodes[node_index];
                node.armed = Some(ArmedCrash { power_seed, down_ms, counts_as: "crash_at_disk_op" });
                node.machine.disk.arm_crash(after_ops, disk::CrashAt::Inside);
            }
            Fault::DiskFull { for_ms, free_bytes } => {
                self.world.count(kind);
                node.full = true;
                self.fill_disk(node_index, free_bytes);
                self.schedule_after_ms(for_ms, Action::EndDiskFull { node_index });
            }
            Fault::CutClients { for_ms } => {
                self.world.count(kind);
                let links = both_ways(between(&self.clients, &[node.machine.id]));
                self.cut(links, for_ms);
            }
            Fault::LostAnswers { for_ms } => self.begin_lost_answers(for_ms),
            Fault::ProcessCrashAll { down_ms, spread_ms } => {
                self.world.count(kind);
                self.crash_all(None, down_ms, spread_ms);
            }
            Fault::PowerLossAll { down_ms, spread_ms, power_seed } => {
                self.world.count(kind);
                self.crash_all(Some(power_seed), down_ms, spread_ms);
            }
            Fault::Partition { side, clients, for_ms } => {
                self.world.count(kind);
                let (here, there) = self.sides(&side);
                let clients = if clients { &self.clients[..] } else { &[] };
                let links = [between(&here, &there), between(&here, clients)].concat();
                self.cut(both_ways(links), for_ms);
            }
            Fault::Scattered { for_ms } => {
                self.world.count(kind);
                let ids: Vec<NodeId> = self.machines().map(|machine| machine.id).collect();
                let links: Vec<Link> = between(&ids, &ids).into_iter().filter(|(from, to)| from != to).collect();
                self.links.cut(&links);
                self.schedule_after_ms(for_ms, Action::EndScattered(links));
            }
            Fault::Isolate { way, clients, for_ms } => {
                self.world.count(kind);
                let (here, others) = self.sides(&[number as u32]);
                let clients = if clients { &self.clients[..] } else { &[] };
                let out = [between(&here, &others), between(&here, clients)].concat();
                self.cut(directed(out, way), for_ms);
            }
            Fault::CutLink { other, way, for_ms } => {
                let Some(link) = self.link(node_index, other) else { return };
                self.world.count(kind);
                self.cut(directed(vec![link], way), for_ms);
            }
            Fault::FlakyLink { other, for_ms } => {
                let Some(link) = self.link(node_index, other) else { return };
                self.world.count(kind);
                let until_ns = now_ns() + for_ms * 1_000_000;
                let rng = keyed(self.plan.seed, &["flaky".into(), now_ns().into()]);
                self.toggle_flaky_link(FlakyLink { links: both_ways(vec![link]), cut: false, until_ns, rng });
            }
            Fault::NetworkStorm { loss_per_mille, latency_ms_max, for_ms } => {
                self.world.count(kind);
                self.storms += 1;
                NetSim::current().update_config(|net| {
                    net.packet_loss_rate = net.packet_loss_rate.max(f64::from(loss_per_mille) / 1_000.0);
                    net.send_latency.end = net.send_latency.end.max(Duration::from_millis(latency_ms_max + 1));
                });
                self.schedule_after_ms(for_ms, Action::EndStorm);
            }
            Fault::RotateGossipKey { step_ms } => self.rotate_gossip_key(step_ms),
            Fault::MuteGossip { for_ms } => {
                self.world.count(kind);
                sim::set_udp_muted(node.machine.id, true);
                self.schedule_after_ms(for_ms, Action::UnmuteGossip { node_index });
            }
            Fault::Namesake => self.start_namesake(number as u32),
            Fault::Pause { for_ms } => {
                if !node.machine.is_up() || node.paused {
                    return;
                }
                self.world.count(kind);
                node.paused = true;
                Handle::current().pause(node.machine.id);
                let life = node.machine.life();
                self.schedule_after_ms(for_ms, Action::EndPause { node_index, life });
            }
            Fault::LostEnd { hidden_ms, away_ms, down_ms, again_ms, seed } => {
                self.begin_lost_end(hidden_ms, away_ms, down_ms, again_ms, seed);
            }
            Fault::LostWrites { for_ms, down_ms, seed, what } => self.begin_lost_writes(for_ms, down_ms, seed, what),
            Fault::Misled { for_ms, alone_ms, down_ms } => self.begin_misled(for_ms, alone_ms, down_ms),
            Fault::Overtaken { heard_ms, for_ms } => self.begin_overtaken(heard_ms, for_ms),
            Fault::Outvoted { for_ms, restarts, after_ops, at: moment, power_seed, down_ms } => {
                let armed = ArmedCrash { power_seed: Some(power_seed), down_ms, counts_as: OUTVOTED_CRASH_COUNTER };
                self.begin_outvoted(for_ms, restarts, after_ops, moment.into(), armed);
            }
            Fault::Wipe { down_ms } => self.wipe(node_index, down_ms),
            Fault::Leave { down_ms } => self.leave(node_index, down_ms),
            Fault::Damage { what, stores, seed, down_ms, live } => {
                let down_ms = if live { None } else { Some(down_ms) };
                self.damage(node_index, what, stores, seed, down_ms, kind);
            }
            Fault::NewAddress { down_ms } => {
                self.world.count(kind);
                self.crash(node_index, None);
                self.nodes[node_index].machine.change_address();
                self.schedule_after_ms(down_ms, Action::Restart { node_index });
            }
            Fault::CrashAtPoint { point, skip, at: moment, power_seed, within_ms, down_ms } => {
                let armed = ArmedCrash { power_seed, down_ms, counts_as: kind };
                self.crash_at_point(node_index, point, skip, moment, armed, within_ms);
            }
            Fault::RestartLoop { times, up_ms, down_ms, power_seed } => {
                self.advance_restart_loop(RestartLoop {
                    node_index,
                    times_left: times.max(1),
                    up_ms,
                    down_ms,
                    power_seed,
                });
            }
            Fault::PowerLossSome { side, down_ms, spread_ms, power_seed } => {
                self.world.count(kind);
                self.crash_some(&side, Some(power_seed), down_ms, spread_ms);
            }
            Fault::DiskErrors { what, path, for_ms } => {
                self.world.count(kind);
                node.failing_operations += 1;
                let what = what.into();
                node.inject(what, Some(path.clone()), 0, u64::MAX);
                self.schedule_after_ms(for_ms, Action::EndDiskErrors { node_index, what, path });
            }
            Fault::FlakySpace { for_ms, free_bytes } => self.begin_flaky_space(node_index, free_bytes, for_ms),
            Fault::SlowLink { other, way, delay_ms, for_ms } => {
                self.begin_slow_link(node_index, other, way, delay_ms, for_ms)
            }
            Fault::BreakConnections { other, times, every_ms } => {
                self.break_connections(ConnectionBreaks { node_index, other, times_left: times.max(1), every_ms });
            }
            Fault::LongSkew { by_ms, for_ms } => {
                self.world.count(kind);
                self.shift_clock(node_index, by_ms);
                if let Some(for_ms) = for_ms {
                    self.schedule_after_ms(for_ms, Action::ShiftClock { node_index, by_ms: -by_ms });
                }
            }
            Fault::Reconfigure { segment_bytes_max, index_rows_max, prewrite_bytes, down_ms } => {
                self.world.count(kind);
                node.machine.reconfigure(|config| {
                    config.segment_bytes_max = segment_bytes_max;
                    config.index_rows_max = index_rows_max;
                    config.prewrite_bytes = prewrite_bytes;
                });
                self.crash(node_index, None);
                self.schedule_after_ms(down_ms, Action::Restart { node_index });
            }
            Fault::Replace { down_ms, for_ms } => self.begin_replace(node_index, down_ms, for_ms),
            Fault::LeaderTransfer { to } => self.transfer_leader(node_index, to, kind),
        }
    }

    /// Starts a trim of all acknowledged records on the leader, or on the given node if there is no leader.
    fn trim_all_partitions(&self, node_index: usize) {
        // The trim goes to the leader; followers get it from there.
        let leader = self.world.leader().map_or(node_index, |(leader, _)| leader as usize - 1);
        let asked = self.nodes[leader].machine.id;
        for place in self.world.existing_partitions() {
            let end = self.world.lock().history[place].acked_next_offset();
            drop(seedlog_runtime::spawn(local::trim(self.world.clone(), leader as u32 + 1, asked, place, end)));
        }
    }

    fn transfer_leader(&self, node_index: usize, to: u32, kind: &str) {
        let machine = &self.nodes[node_index].machine;
        let Some(agent) = self.world.agent(machine.number) else { return };
        let Some(node_id) = self.world.id_of(to) else { return };
        let Some(handle) = Handle::current().get_node(machine.id) else { return };
        self.world.count(kind);

        let target = &self.nodes[to as usize - 1].machine;
        let lives = target.life_counter();
        let life = lives.load(Ordering::Relaxed);
        // A process that is still starting has no agent yet, but may be ready when the leader gets the request.
        let was_down = !target.is_up();
        let world = self.world.clone();
        let under_way = self.transfers.clone();
        // The transfer may fail or come too late; the checks must hold in both cases.
        drop(handle.spawn_boxed(async move {
            let transferred = agent.node().membership().transfer_leader(Some(node_id)).await;
            if was_down && lives.load(Ordering::Relaxed) == life {
                world.count("transfer_to_a_dead_node");
                check_kept_leadership(&world, to, &transferred);
            }
            drop(under_way);
        }));
    }

    /// Asks the agent to stop; it restarts after `down_ms`. Returns false if there is no agent to ask.
    pub(super) fn ask_to_stop(&mut self, node_index: usize, down_ms: u64) -> bool {
        let node = &mut self.nodes[node_index];
        if node.stopping.is_some() {
            return false;
        }
        let Some(agent) = self.world.agent(node.machine.number) else { return false };
        let Some(handle) = Handle::current().get_node(node.machine.id) else { return false };

        node.stopping = Some(down_ms);
        let life = node.machine.life();
        drop(handle.spawn_boxed(async move { agent.shutdown().await }));
        self.schedule_after_ms(SHUTDOWN_MAX_MS, Action::ShutdownDeadline { node_index, life });
        true
    }

    fn resolve_target(&self, target: FaultTarget) -> usize {
        match target {
            FaultTarget::Node(number) => (number as usize - 1).min(self.nodes.len() - 1),
            FaultTarget::Leader => match self.world.leader() {
                Some((number, _)) => number as usize - 1,
                None => self.nodes.iter().position(|node| node.machine.is_up()).unwrap_or(0),
            },
        }
    }

    /// The machines with these numbers, and all others.
    pub(super) fn sides(&self, side: &[u32]) -> (Vec<NodeId>, Vec<NodeId>) {
        let (here, there): (Vec<_>, Vec<_>) = self.machines().partition(|machine| side.contains(&machine.number));
        let ids = |machines: Vec<&Machine>| machines.into_iter().map(|machine| machine.id).collect();
        (ids(here), ids(there))
    }

    /// The link from one machine to the other; `None` if they are the same.
    fn link(&self, node_index: usize, other: u32) -> Option<Link> {
        let other = self.machines().find(|machine| machine.number == other)?.id;
        let this = self.nodes[node_index].machine.id;
        (this != other).then_some((this, other))
    }

    /// Delays the calls between two nodes. Gossip datagrams are not affected.
    fn begin_slow_link(&mut self, node_index: usize, other: u32, way: LinkDirection, delay_ms: u64, for_ms: u64) {
        let this = &self.nodes[node_index].machine;
        let there = self.machines().find(|machine| machine.number == other && machine.number != this.number);
        let Some(there) = there else { return };
        let links = directed(vec![(this.id, there.id)], way);
        let outbound = (this.ip(), there.ip());
        let inbound = (there.ip(), this.ip());
        let addresses = match way {
            LinkDirection::Out => vec![outbound],
            LinkDirection::In => vec![inbound],
            LinkDirection::Both => vec![outbound, inbound],
        };

        self.world.count("slow_link");
        let slow = SlowLinks { links, addresses };
        slow.set_delay(Duration::from_millis(delay_ms));
        self.slow_links.push(slow.clone());
        self.schedule_after_ms(for_ms, Action::EndSlowLink(slow));
    }

    pub(super) fn end_slow_link(&mut self, slow: &SlowLinks) {
        if let Some(nth) = self.slow_links.iter().position(|held| held == slow) {
            self.slow_links.remove(nth);
        }
        slow.set_delay(Duration::ZERO);
    }

    pub(super) fn is_slow(&self, link: Link) -> bool {
        self.slow_links.iter().any(|slow| slow.links.contains(&link))
    }

    /// Ends [`Fault::Scattered`].
    pub(super) fn end_scattered(&mut self, links: &[Link]) {
        let sees_nobody = |agent: Arc<Agent>| agent.gossip().is_some_and(|gossip| gossip.members().borrow().is_alone());
        if self.world.agents().into_iter().all(|(_, agent)| sees_nobody(agent)) {
            self.world.count("every_node_saw_nobody");
        }
        self.links.restore(links);
    }

    pub(super) fn cut(&mut self, links: Vec<Link>, for_ms: u64) {
        self.links.cut(&links);
        self.schedule_after_ms(for_ms, Action::RestoreLinks(links));
    }

    pub(super) fn toggle_flaky_link(&mut self, flap: FlakyLink) {
        let FlakyLink { links, cut, until_ns, mut rng } = flap;
        if cut {
            self.links.restore(&links);
        }
        if now_ns() >= until_ns {
            return;
        }

        if !cut {
            self.links.cut(&links);
        }
        let next_ns = now_ns() + rng.random_range(5_000_000..400_000_000);
        self.schedule_at(next_ns, Action::FlakyLink(Box::new(FlakyLink { links, cut: !cut, until_ns, rng })));
    }
}

/// The links in the wanted direction; `out` has those away from the node.
pub(super) fn directed(out: Vec<Link>, way: LinkDirection) -> Vec<Link> {
    match way {
        LinkDirection::Out => out,
        LinkDirection::In => out.into_iter().map(|(from, to)| (to, from)).collect(),
        LinkDirection::Both => both_ways(out),
    }
}

/// A leader must not give up its leadership for a node that is down.
fn check_kept_leadership(world: &World, to: u32, transferred: &Result<(), ChangeError>) {
    let gave_up = match transferred {
        Err(ChangeError::OtherLeads { .. }) => true,
        // The asked node forwards the request, and the leader responds with a text.
        Err(ChangeError::Refused { reason }) => reason.ends_with("won the election instead"),
        _ => false,
    };
    if gave_up {
        let what = format!("the leader gave up its leadership for node {to}, which was down: {transferred:?}");
        world.fail("liveness", what);
    }
}
