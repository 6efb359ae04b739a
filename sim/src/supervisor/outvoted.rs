//! `Fault::Outvoted`: the leader is cut off and keeps appending entries that no other node gets, while another leader
//! is elected. When the link recovers, the first leader must remove these entries, and its machine goes down at this
//! moment.
//!
//! In a variant, these entries fill more than a segment, and the first leader restarts before the link recovers. Then
//! it has none of them in memory, and removes whole files.

use super::damage::newest_store;
use super::{Action, ArmedCrash, Supervisor};
use crate::client::local;
use crate::links::{Link, between, both_ways};
use crate::world::now_ns;
use seedlog_runtime::disk::sim::CrashAt;
use std::path::PathBuf;

/// How often the supervisor checks whether another node leads.
const POLL_EVERY_MS: u64 = 20;
/// The size of the records that only the first leader gets. They are longer than the new leader's first entries, so
/// that a part of them stays behind those if the truncation is not durable.
const LAST_RECORDS_BYTES: usize = 2 << 10;
/// Counted when the first leader loses power while it truncates its log.
pub(super) const OUTVOTED_CRASH_COUNTER: &str = "outvoted_and_power_gone";
/// How long the first leader may take to write its last entries, before it restarts.
const WRITE_MS: u64 = 300;
const DOWN_MS: u64 = 20;

pub(super) struct OutvotedFault {
    number: u32,
    links: Vec<Link>,
    until_ns: u64,
    is_reconnected: bool,
    /// The newest segment when the link recovered.
    newest: Option<PathBuf>,
    /// When the first leader restarts.
    restart_ns: Option<u64>,
    after_ops: u64,
    crash_at: CrashAt,
    armed: ArmedCrash,
}

impl Supervisor {
    pub(super) fn begin_outvoted(
        &mut self,
        for_ms: u64,
        restarts: bool,
        after_ops: u64,
        crash_at: CrashAt,
        armed: ArmedCrash,
    ) {
        let Some((number, _)) = self.world.leader() else { return };
        self.world.count("outvoted");
        let (here, others) = self.sides(&[number]);
        let links = both_ways(between(&here, &others));
        self.links.cut(&links);

        let bytes = if restarts { self.plan.config.segment_bytes_max as usize } else { LAST_RECORDS_BYTES };
        drop(seedlog_runtime::spawn(local::produce_on_node(self.world.clone(), number, here[0], bytes)));

        let until_ns = now_ns() + for_ms * 1_000_000;
        let restart_ns = restarts.then(|| now_ns() + WRITE_MS * 1_000_000);
        self.advance_outvoted(OutvotedFault {
            number,
            links,
            until_ns,
            is_reconnected: false,
            newest: None,
            restart_ns,
            after_ops,
            crash_at,
            armed,
        });
    }

    pub(super) fn advance_outvoted(&mut self, mut fault: OutvotedFault) {
        let is_over = now_ns() >= fault.until_ns;
        let node_index = fault.number as usize - 1;
        if fault.restart_ns.is_some_and(|restart_ns| now_ns() >= restart_ns) {
            fault.restart_ns = None;
            self.crash(node_index, None);
            self.schedule_after_ms(DOWN_MS, Action::Restart { node_index });
        }

        let has_restarted = fault.restart_ns.is_none() && self.world.agent(fault.number).is_some();
        let is_outvoted = has_restarted && self.world.leader().is_some_and(|(leader, _)| leader != fault.number);
        let node = &mut self.nodes[node_index];
        let newest = newest_store(&node.machine.disk);
        if fault.newest.is_some() && newest < fault.newest {
            self.world.count("truncated_over_a_border");
            fault.newest = None;
        }

        if !fault.is_reconnected && (is_outvoted || is_over) {
            // Without delay: otherwise the new leader's entries would replace all of the old ones.
            self.links.restore(&fault.links);
            fault.is_reconnected = true;
            fault.newest = newest;
            // If another crash is already armed, that one is enough.
            if node.armed.is_none() {
                node.armed = Some(fault.armed);
                node.machine.disk.arm_crash_once_shortened(fault.after_ops, fault.crash_at);
            }
        }

        if fault.is_reconnected && node.armed != Some(fault.armed) {
            return;
        }
        if is_over {
            node.armed = None;
            node.machine.disk.disarm_crash();
            return;
        }
        self.schedule_after_ms(POLL_EVERY_MS, Action::OutvotedFault(fault));
    }
}
