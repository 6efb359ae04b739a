//! `Fault::CrashAtPoint`: a machine goes down at a named point of the code.

use super::{Action, Armed, Supervisor};
use crate::machine::Signal;
use crate::plan::{At, Point, Where};
use seedlog_runtime::sim::{self, CrashTiming};

impl Supervisor {
    pub(super) fn crash_at_point(
        &mut self,
        at: usize,
        point: Point,
        skip: u64,
        when: At,
        armed: Armed,
        within_ms: u64,
    ) {
        let node = &mut self.nodes[at];
        match point.place() {
            Where::Disk(place) => {
                node.armed = Some(armed);
                node.machine.disk.arm_crash_at(place, skip, when.into());
            }
            Where::Answer(methods) => {
                node.armed_answer = Some(armed);
                let moment = if when == At::After { CrashTiming::After } else { CrashTiming::Before };
                let down = node.machine.signal();
                sim::crash_at_answer(node.machine.id, methods, skip, moment, move || down(Signal::AnswerDown));
            }
        }
        self.after_ms(within_ms, Action::Disarm { at, armed });
    }

    /// The point was not reached in time.
    pub(super) fn disarm(&mut self, at: usize, armed: Armed) {
        let node = &mut self.nodes[at];
        if node.armed == Some(armed) {
            node.armed = None;
            node.machine.disk.disarm_crash();
        }
        if node.armed_answer == Some(armed) {
            node.forget_answer();
        }
    }
}
