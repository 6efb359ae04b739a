//! Metrics about damage to the log, its repair from peers, and scrubs.

use super::page::MetricsPage;
use seedlog_raft::{LiveRepairs, Monitor, RepairCounts};
use std::time::Duration;

/// Adds the metrics about damage that is found and repaired while the node is running.
pub fn add_live(page: &mut MetricsPage, node: &Monitor) {
    let LiveRepairs { segments, entries, abandoned } = node.live_repairs();
    let help = "Damaged segments that were repaired while the node was running";
    page.counter("live_repaired_segments", help, segments);
    let help = "Entries that peers sent to repair segments while the node was running";
    page.counter("live_repaired_entries", help, entries);
    let help = "Repairs abandoned because no peer has the entries. On a single node, this is where damage shows up";
    page.counter("live_repairs_abandoned", help, abandoned);

    let damaged = node.damaged_since();
    let help = "Whether the log has damage that the first repair did not fix, and that peers may still fix";
    page.flag("damaged", help, damaged.is_some());
    let seconds = damaged.unwrap_or(Duration::ZERO).as_secs_f64();
    page.seconds("damaged", "How long this damage has existed. 0 without damage", seconds);

    let help = "Whether the end of the log is lost. The node does not vote until it has the entries again";
    page.flag("tail_lost", help, node.is_tail_lost());
    let help = "Synced entries that the disk lost without an error, as a lower bound. If above 0, replace the disk";
    page.counter("silently_lost_entries", help, node.silently_lost_entries());
}

/// Adds the metrics about the repair at startup and about scrubs. They are available before the log is open.
pub fn add(page: &mut MetricsPage, counts: &RepairCounts) {
    page.flag("repairing", "Whether the node is repairing its log at startup", counts.is_repairing);
    let help = "Entries that peers sent to repair the log at startup, used or not";
    page.counter("repaired_entries", help, counts.repaired_entries);
    page.counter("served_entries", "Entries that the node sent to peers for their repairs", counts.served_entries);

    let help = "Bytes of the log that scrubs have read and found intact";
    page.byte_counter("scrubbed", help, counts.scrubbed_bytes);
    page.counter("scrub_passes", "Scrubs that reached the end of the log", counts.scrub_passes);
    let help = "Damaged segments that scrubs found. A segment that stays damaged counts in each scrub";
    page.counter("scrub_damaged_segments", help, counts.scrub_damaged_segments);
    let help = "The Unix time at which a scrub last reached the end of the log. Absent until then";
    page.seconds("scrub_ended_timestamp", help, counts.scrub_ended_ms.map(|ms| ms as f64 / 1000.0));
}
