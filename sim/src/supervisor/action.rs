//! The supervisor's timers: an action is scheduled for a simulated time, and performed when that time comes.

use super::again::{ConnectionBreaks, FlakySpace, RestartLoop};
use super::faults::{FlakyLink, SlowLinks};
use super::lost_answers::LostAnswersFault;
use super::lost_end::LostEndFault;
use super::lost_writes::LostWritesFault;
use super::misled::MisledFault;
use super::operator::ReplaceFault;
use super::outvoted::OutvotedFault;
use super::overtaken::OvertakenFault;
use super::{ArmedCrash, RESTART_DELAY_MS, SHUTDOWN_MAX_MS, Supervisor, gossip_keys};
use crate::links::Link;
use crate::plan::{Fault, FaultTarget};
use crate::world::now_ns;
use seedlog_runtime::disk::sim as disk;
use seedlog_runtime::sim;

/// Something to do at a later time. A variant that holds the state of a fault performs the next step of that fault.
pub(super) enum Action {
    Begin(FaultTarget, Fault),
    Restart { node_index: usize },
    PowerLoss { node_index: usize, power_seed: u64, counts_as: &'static str },
    EndSlowDisk { node_index: usize },
    EndStalledDisk { node_index: usize },
    EndClockRate { node_index: usize },
    ShiftClock { node_index: usize, by_ms: i64 },
    EndDiskFull { node_index: usize },
    EndPause { node_index: usize, life: u64 },
    RestoreLinks(Vec<Link>),
    EndScattered(Vec<Link>),
    FlakyLink(Box<FlakyLink>),
    LostAnswersFault(LostAnswersFault),
    OvertakenFault(OvertakenFault),
    OutvotedFault(OutvotedFault),
    MisledFault(MisledFault),
    LoseEnd(LostEndFault),
    LoseWrites(LostWritesFault),
    EndStorm,
    UnmuteGossip { node_index: usize },
    SetGossipKeys { node_index: usize, numbers: Vec<u8> },
    EndDiskErrors { node_index: usize, what: disk::FaultKind, path: String },
    EndSlowLink(SlowLinks),
    Disarm { node_index: usize, armed: ArmedCrash },
    RestartLoop(RestartLoop),
    FlipSpace(Box<FlakySpace>, bool),
    BreakConnections(ConnectionBreaks),
    ReplaceFault(ReplaceFault),
    ShutdownDeadline { node_index: usize, life: u64 },
    PollDeparture { node_index: usize },
    PollRepair { node_index: usize, was_sound: bool },
}

impl Action {
    /// Whether both actions end the same kind of fault on the same disk. Only the later one then has an effect.
    fn ends_same_disk_fault(&self, other: &Action) -> bool {
        use Action::{EndDiskFull, EndSlowDisk, EndStalledDisk};
        match (self, other) {
            (EndSlowDisk { node_index }, EndSlowDisk { node_index: other_index })
            | (EndStalledDisk { node_index }, EndStalledDisk { node_index: other_index })
            | (EndDiskFull { node_index }, EndDiskFull { node_index: other_index }) => node_index == other_index,
            _ => false,
        }
    }
}

impl Supervisor {
    pub(super) fn schedule_at(&mut self, at_ns: u64, action: Action) {
        self.scheduled_count += 1;
        self.actions.insert((at_ns, self.scheduled_count), action);
    }

    pub(super) fn schedule_after_ms(&mut self, ms: u64, action: Action) {
        self.schedule_at(now_ns() + ms * 1_000_000, action);
    }

    pub(super) fn perform(&mut self, action: Action) {
        match action {
            Action::Begin(target, fault) => self.begin_fault(target, fault),
            Action::Restart { node_index } => self.restart(node_index),
            Action::PowerLoss { node_index, power_seed, counts_as } => {
                self.world.event("power loss");
                self.world.count(counts_as);
                self.crash(node_index, Some(power_seed));
                self.schedule_after_ms(RESTART_DELAY_MS, Action::Restart { node_index });
            }
            Action::EndSlowDisk { .. } | Action::EndStalledDisk { .. } | Action::EndDiskFull { .. }
                if self.actions.values().any(|later| later.ends_same_disk_fault(&action)) => {}
            Action::EndSlowDisk { node_index } => {
                self.nodes[node_index].slow = false;
                self.reset_disk_latency(node_index);
            }
            Action::EndStalledDisk { node_index } => self.stall_disk(node_index, false),
            Action::EndClockRate { node_index } => {
                let node = &mut self.nodes[node_index];
                node.skew.rate = 1.0;
                sim::set_skew(node.machine.id, node.skew);
            }
            Action::ShiftClock { node_index, by_ms } => self.shift_clock(node_index, by_ms),
            Action::EndDiskFull { node_index } => {
                self.nodes[node_index].full = false;
                self.nodes[node_index].machine.disk.set_space_bytes(None);
            }
            Action::EndPause { node_index, life } if self.nodes[node_index].machine.life() == life => {
                self.resume(node_index)
            }
            Action::EndPause { .. } => {}
            Action::LostAnswersFault(fault) => self.advance_lost_answers(fault),
            Action::OvertakenFault(fault) => self.advance_overtaken(fault),
            Action::OutvotedFault(fault) => self.advance_outvoted(fault),
            Action::MisledFault(fault) => self.advance_misled(fault),
            Action::LoseEnd(fault) => self.lose_end(fault),
            Action::LoseWrites(fault) => self.lose_writes(fault),
            Action::RestoreLinks(links) => self.links.restore(&links),
            Action::EndScattered(links) => self.end_scattered(&links),
            Action::FlakyLink(flap) => self.toggle_flaky_link(*flap),
            Action::UnmuteGossip { node_index } => sim::set_udp_muted(self.nodes[node_index].machine.id, false),
            Action::EndStorm => {
                self.storms -= 1;
                if self.storms == 0 {
                    self.reset_network();
                }
            }
            Action::SetGossipKeys { node_index, numbers } => {
                self.nodes[node_index].machine.gossip_keys.send(gossip_keys::keys(&numbers));
            }
            Action::EndDiskErrors { node_index, what, path } => {
                let node = &mut self.nodes[node_index];
                // The disk may have been replaced meanwhile, which ended the errors.
                node.failing_operations = node.failing_operations.saturating_sub(1);
                node.machine.disk.withdraw(what, Some(&path));
            }
            Action::EndSlowLink(slow) => self.end_slow_link(&slow),
            Action::Disarm { node_index, armed } => self.disarm(node_index, armed),
            Action::RestartLoop(fault) => self.advance_restart_loop(fault),
            Action::FlipSpace(space, full) => self.flip_space(*space, full),
            Action::BreakConnections(fault) => self.break_connections(fault),
            Action::ReplaceFault(fault) => self.request_replacement(fault),
            Action::PollDeparture { node_index } => self.poll_departure(node_index),
            Action::PollRepair { node_index, was_sound } => self.poll_repair(node_index, was_sound),
            Action::ShutdownDeadline { node_index, life } => {
                let node = &self.nodes[node_index];
                if node.stopping.is_some() && node.machine.life() == life {
                    let what = format!("node {} did not stop within {SHUTDOWN_MAX_MS} ms", node_index + 1);
                    self.world.fail("liveness", what);
                }
            }
        }
    }
}
