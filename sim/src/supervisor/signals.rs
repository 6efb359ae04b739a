//! Handles what the machines report: a node is ready, has reached an armed crash point, has stopped, or could not
//! start. A stop or a failed start that no fault explains fails the run.

use super::{Action, RESTART_DELAY_MS, Supervisor};
use crate::machine::{MachineNotification, MachineSignal};
use crate::world::now_ns;
use seedlog_agent::StopReason;

impl Supervisor {
    pub(super) fn on_signal(&mut self, notification: MachineNotification) {
        let MachineNotification { number, life, signal } = notification;
        let node_index = number as usize - 1;
        let machine = &self.nodes[node_index].machine;
        // A signal from an earlier process of the machine.
        if !machine.is_up() || machine.life() != life {
            return;
        }

        if let MachineSignal::Stopped(StopReason::Failed(reason)) = &signal
            && self.is_too_old_to_join(node_index, reason)
        {
            return self.upgrade(node_index, RESTART_DELAY_MS, false, false);
        }

        let node = &mut self.nodes[node_index];
        match signal {
            MachineSignal::Ready => {
                node.ready = true;
                self.check_startup_repair(node_index);
            }
            MachineSignal::CrashedAtDiskOperation => {
                // The disk has failed all operations since the crash point.
                self.world.lock().health.record_disk_error(number, now_ns());
                let Some(armed) = node.armed.take() else {
                    // The process touched a mapped page that cannot be read.
                    self.crash(node_index, None);
                    return self.schedule_after_ms(RESTART_DELAY_MS, Action::Restart { node_index });
                };
                self.fire_armed_crash(node_index, armed);
            }
            MachineSignal::CrashedAtResponse => {
                let Some(armed) = node.armed_at_response.take() else { return };
                self.fire_armed_crash(node_index, armed);
            }
            MachineSignal::Stopped(_) | MachineSignal::StartFailed { .. } if self.bit_rot_node == Some(node_index) => {
                self.refused_after_bit_rot = true;
                self.world.count("rot_refused");
            }
            MachineSignal::Stopped(StopReason::Shutdown) if node.stopping.is_some() => {
                let down_ms = node.stopping.take().unwrap_or_default();
                self.world.count("graceful_restart");
                self.crash(node_index, None);
                self.schedule_after_ms(down_ms, Action::Restart { node_index });
            }
            MachineSignal::Stopped(reason) => {
                // All peers may have trimmed an entry that the node lost and needs. The node then stops, and its start
                // works without the entry.
                let is_damaged = self.damaged_node == Some(node_index);
                if !node.take_new_disk_errors() && !is_damaged {
                    let what = format!("node {number} stopped although its disk had no error: {reason:?}");
                    self.world.fail("recovery", what);
                }
                self.world.count("node_stopped_itself");
                self.crash(node_index, None);
                self.schedule_after_ms(RESTART_DELAY_MS, Action::Restart { node_index });
            }
            MachineSignal::StartFailed { error, damage } => {
                // A damaged node may also fail to start because all peers have trimmed an entry that it needs.
                let is_damaged = self.damaged_node == Some(node_index) && !damage;
                if (!node.take_new_disk_errors() && !is_damaged) || damage {
                    self.world.fail("recovery", format!("a start of node {number} was refused: {error}"));
                }
                self.world.count("start_failed");
                self.crash(node_index, None);
                self.schedule_after_ms(RESTART_DELAY_MS, Action::Restart { node_index });
            }
        }
    }
}
