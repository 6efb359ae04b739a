//! `Fault::CrashAtPoint`: a machine goes down at a named point of the code.

use super::{Action, ArmedCrash, Supervisor};
use crate::machine::MachineSignal;
use crate::plan::{CrashMoment, CrashPoint, CrashTrigger};
use seedlog_runtime::sim::{self, CrashTiming};

impl Supervisor {
    pub(super) fn crash_at_point(
        &mut self,
        node_index: usize,
        point: CrashPoint,
        skip: u64,
        when: CrashMoment,
        armed: ArmedCrash,
        within_ms: u64,
    ) {
        let node = &mut self.nodes[node_index];
        match point.trigger() {
            CrashTrigger::Disk(operations) => {
                node.armed = Some(armed);
                node.machine.disk.arm_crash_at(operations, skip, when.into());
            }
            CrashTrigger::Response(methods) => {
                node.armed_at_response = Some(armed);
                let moment = if when == CrashMoment::After { CrashTiming::After } else { CrashTiming::Before };
                let down = node.machine.signal();
                sim::crash_at_answer(node.machine.id, methods, skip, moment, move || {
                    down(MachineSignal::CrashedAtResponse)
                });
            }
        }
        self.schedule_after_ms(within_ms, Action::Disarm { node_index, armed });
    }

    /// Cancels a crash whose point was not reached in time.
    pub(super) fn disarm(&mut self, node_index: usize, armed: ArmedCrash) {
        let node = &mut self.nodes[node_index];
        if node.armed == Some(armed) {
            node.armed = None;
            node.machine.disk.disarm_crash();
        }
        if node.armed_at_response == Some(armed) {
            node.disarm_response_crash();
        }
    }
}
