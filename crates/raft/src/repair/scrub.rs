//! The scrub reads the whole log slowly, in a loop. So it finds damage while peers still have the entries, and
//! not when a client needs them.
//!
//! The scrub drops each segment from the page cache before it reads it, so it sees what the next start would see.

use crate::node::Node;
use crate::stop::StopReason;
use seedlog_log::{Scrub, ScrubOutcome};
use seedlog_runtime::{buggify, clock, select};
use std::time::Duration;

/// How many bytes one step reads.
const STEP_BYTES: usize = 256 << 10;

/// The progress of a scrub.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ScrubProgress {
    /// How many bytes of store files were sound.
    pub bytes: u64,
    /// How many segments were damaged.
    pub damaged: u64,
    /// How many of the damaged segments are repaired.
    pub repaired: u64,
}

/// Scrubs the log until the node stops.
pub async fn run(node: Node) {
    let rate = node.config().scrub_bytes_per_s;
    if rate == 0 {
        return;
    }

    loop {
        if run_pass(&node, rate).await.is_err() {
            return;
        }

        select! {
            _ = node.stopped() => return,
            () = clock::sleep(node.config().scrub_pause) => {}
        }
    }
}

/// One scrub of the whole log. It does not wait for the repairs.
async fn run_pass(node: &Node, rate: u64) -> Result<(), StopReason> {
    let mut scrub = Scrub::new(node.group.repairer.clone());
    loop {
        match run_step(node, &mut scrub).await? {
            ScrubOutcome::End => return Ok(()),
            ScrubOutcome::Damaged { index } => {
                tracing::warn!(index, "the scrub found damage in the segment of this entry");
                node.log_store().repair_queue().report(index);
            }
            ScrubOutcome::Sound { bytes } => {
                select! {
                    reason = node.stopped() => return Err(reason),
                    () = clock::sleep(Duration::from_secs_f64(bytes as f64 / rate as f64)) => {}
                }
            }
        }
    }
}

async fn run_step(node: &Node, scrub: &mut Scrub) -> Result<ScrubOutcome, StopReason> {
    if let Some(reason) = node.stop_reason() {
        return Err(reason);
    }
    let mut taken = std::mem::replace(scrub, Scrub::new(node.group.repairer.clone()));
    let step_bytes = if buggify!("small_scrub_step") { 256 } else { STEP_BYTES };
    let (back, scrubbed) = node
        .read_disk(move || {
            let scrubbed = taken.step(step_bytes);
            (taken, scrubbed)
        })
        .await;
    *scrub = back;
    node.monitor().repair_counters().record_scrub_step(&scrubbed);
    Ok(scrubbed)
}

impl Node {
    /// Reads the whole log once, as fast as possible, and waits for the repair of all damage. Calls `on_progress` after
    /// each step. Returns the reasons why segments stay damaged.
    ///
    /// # Errors
    /// If the node stops.
    pub async fn scrub(
        &self,
        mut on_progress: impl FnMut(ScrubProgress),
    ) -> Result<(ScrubProgress, Vec<String>), StopReason> {
        let mut scrub = Scrub::new(self.group.repairer.clone());
        let mut progress = ScrubProgress::default();
        let mut found = Vec::new();
        let mut failures = Vec::new();
        loop {
            match run_step(self, &mut scrub).await? {
                ScrubOutcome::End => break,
                ScrubOutcome::Sound { bytes } => progress.bytes += bytes,
                ScrubOutcome::Damaged { index } => {
                    tracing::warn!(index, "the requested scrub found damage in the segment of this entry");
                    progress.damaged += 1;
                    self.log_store().repair_queue().report(index);
                    found.push(index);
                }
            }
            on_progress(progress);
        }

        for index in found {
            select! {
                reason = self.stopped() => return Err(reason),
                repaired = self.log_store().repair_queue().repair(index) => match repaired {
                    Ok(()) => progress.repaired += 1,
                    Err(error) => failures.push(error.to_string()),
                },
            }
            on_progress(progress);
        }
        Ok((progress, failures))
    }
}
