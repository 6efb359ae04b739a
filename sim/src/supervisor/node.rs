//! The supervisor's record of one node: its machine, the state of its process, and the faults that affect it.

use super::membership::Departure;
use super::upgrade::Version;
use crate::machine::Machine;
use seedlog_agent::LiveRepairs;
use seedlog_runtime::disk::sim as disk;
use seedlog_runtime::sim::{self, BlockingTimes, Skew};
use std::time::Duration;

/// The crash that happens when the armed point is reached.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct ArmedCrash {
    pub(super) power_seed: Option<u64>,
    pub(super) down_ms: u64,
    pub(super) counts_as: &'static str,
}

/// A machine, and what the supervisor knows about it.
pub(super) struct SupervisedNode {
    pub(super) machine: Machine,
    pub(super) skew: Skew,
    /// The crash that waits for a disk operation.
    pub(super) armed: Option<ArmedCrash>,
    /// The crash that waits for a response to be sent.
    pub(super) armed_at_response: Option<ArmedCrash>,
    /// The number of disk errors that have already excused a stop, a failed start or a repair at startup.
    pub(super) disk_errors_seen: u64,
    /// The number of failed reads that have already excused a repair of the running node.
    pub(super) read_errors_seen: u64,
    pub(super) ready: bool,
    pub(super) paused: bool,
    pub(super) slow: bool,
    pub(super) stalled: bool,
    pub(super) full: bool,
    /// The number of operation kinds that always fail on its disk.
    pub(super) failing_operations: u32,
    /// Set when the agent was asked to stop: how long the node then stays down.
    pub(super) stopping: Option<u64>,
    /// The version that the next start uses.
    pub(super) pending_version: Option<Version>,
    /// Set when the node was asked to leave its cluster.
    pub(super) departure: Option<Departure>,
    /// The repairs that were counted so far.
    pub(super) repairs: LiveRepairs,
    /// The node reports that its tail is lost, and does not vote.
    pub(super) tail_lost: bool,
}

impl SupervisedNode {
    pub(super) fn new(machine: Machine) -> SupervisedNode {
        SupervisedNode {
            machine,
            skew: Skew::default(),
            armed: None,
            armed_at_response: None,
            disk_errors_seen: 0,
            read_errors_seen: 0,
            ready: false,
            paused: false,
            slow: false,
            stalled: false,
            full: false,
            failing_operations: 0,
            stopping: None,
            pending_version: None,
            departure: None,
            repairs: LiveRepairs::default(),
            tail_lost: false,
        }
    }

    /// Whether the node is up and no fault disturbs it.
    pub(super) fn is_healthy(&self) -> bool {
        let is_armed = self.armed.is_some() || self.armed_at_response.is_some();
        let has_disk_fault = self.slow || self.stalled || self.full || self.failing_operations > 0;
        let is_disturbed = self.paused || has_disk_fault || self.stopping.is_some() || is_armed;
        self.machine.is_up() && !is_disturbed && !self.tail_lost && self.skew.rate == 1.0
    }

    /// The errors that the disk has returned so far. Each of them may stop the node or its start.
    fn disk_error_count(&self) -> u64 {
        let fired = self.machine.disk.fired();
        ["sync_error", "sync_dir_error", "write_error", "read_error"].iter().filter_map(|name| fired.get(name)).sum()
    }

    /// Returns whether the disk has had errors since the last call, so that an error excuses only one stop or repair.
    pub(super) fn take_new_disk_errors(&mut self) -> bool {
        let errors = self.disk_error_count();
        let has_new_errors = errors != self.disk_errors_seen;
        self.disk_errors_seen = errors;
        has_new_errors
    }

    /// Returns whether a read has failed that has not excused a repair yet.
    pub(super) fn take_read_error(&mut self) -> bool {
        let errors = self.machine.disk.fired().get("read_error").copied().unwrap_or(0);
        let has_error = errors > self.read_errors_seen;
        self.read_errors_seen += u64::from(has_error);
        has_error
    }

    pub(super) fn disarm_response_crash(&mut self) {
        self.armed_at_response = None;
        sim::forget_crash_at_answer(self.machine.id);
    }

    pub(super) fn set_disk_latency(&self, latency_max: Duration) {
        let range = Duration::from_micros(10)..=latency_max.max(Duration::from_micros(11));
        sim::set_blocking(self.machine.id, BlockingTimes { before: range.clone(), after: range });
    }

    pub(super) fn inject(&self, kind: disk::FaultKind, path_suffix: Option<String>, skip: u64, times: u64) {
        self.machine.disk.inject(disk::Fault { kind, path_suffix, skip, times });
    }
}
