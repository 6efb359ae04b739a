//! Metrics about storage: used and free disk space, and the latency of writes, syncs and commits.

use super::page::MetricsPage;
use seedlog_broker::BrokerStatus;
use seedlog_raft::{DiskUse, Monitor, NotReadyReason};
use seedlog_runtime::clock;
use std::time::Duration;

/// How long a scrape waits for the file system.
const DISK_USE_TIMEOUT: Duration = Duration::from_secs(1);

/// Measures the disk usage. Returns `None` if that fails or takes too long.
pub async fn measure(node: &Monitor) -> Option<DiskUse> {
    // A stalled disk may not respond, and each scrape would block another thread.
    if is_stalled(node) {
        return None;
    }
    let measured = clock::timeout(DISK_USE_TIMEOUT, node.disk_use()).await.ok()?;
    measured.ok()
}

fn is_stalled(node: &Monitor) -> bool {
    matches!(node.why_not_ready(), Some(NotReadyReason::DiskStalled { .. }))
}

pub fn add(page: &mut MetricsPage, node: &Monitor, broker: &BrokerStatus, disk: Option<DiskUse>) {
    let live_bytes = node.live_bytes();
    page.bytes("live", "Size of the records retained in all topics. An estimate after a trim", live_bytes);
    let help = "On the leader: dead bytes that relocation cannot free";
    page.bytes("held_back", help, broker.held_back().map_or(0, |held| held.dead_bytes));

    let (relocated_bytes, extents) = node.relocated();
    let help = "Bytes of live records that were rewritten, to delete old segments or to gather a quiet partition";
    page.counter("relocated_bytes", help, relocated_bytes);
    page.gauge("extents", "Ranges of relocated records. Relocation stops when they reach their limit", extents as u64);
    let gathering = broker.gathering();
    let help = "Bytes of quiet partitions that this node has relocated as the leader, so that they replay fast";
    page.counter("gathered_bytes", help, gathering.gathered_bytes);
    let help = "On the leader: quiet partitions that wait to be gathered";
    page.gauge("gathering_due_partitions", help, gathering.due_partitions as u64);

    let help = "Memory used by requests in progress and their unwritten records. At the limit, new requests wait";
    page.bytes("in_flight", help, node.in_flight_bytes() as u64);
    page.flag("disk_stalled", "Whether the disk has been unresponsive for several seconds", is_stalled(node));
    let help = "Log space that holds no live records: deleted records, commands, refused batches and pre-written space";
    page.bytes("dead", help, disk.as_ref().map(|it| it.bytes.saturating_sub(live_bytes)));
    add_disk_use(page, disk.as_ref());

    let write_metrics = node.write_metrics();
    page.gauge("writer_queue_requests", "Requests waiting for the disk writer", write_metrics.queued());
    page.count_histogram(
        "write_batch_entries",
        "Entries per write batch, which share one sync",
        write_metrics.batch_entries.now(),
    );
    page.duration_histogram(
        "write_duration",
        "Time to write a write batch, excluding its sync",
        write_metrics.writes.now(),
    );
    page.duration_histogram("sync_duration", "Time to sync a write batch", write_metrics.syncs.now());
    let help = "On the leader: time from appending entries to committing them";
    page.duration_histogram("commit_duration", help, write_metrics.commits.now());
    page.duration_histogram(
        "apply_duration",
        "Time to apply a group of committed entries",
        write_metrics.applies.now(),
    );
}

fn add_disk_use(page: &mut MetricsPage, disk: Option<&DiskUse>) {
    page.gauge("segments", "Segments of the log", disk.map(|it| it.segments as u64));
    page.bytes("log", "The size of the log's store files", disk.map(|it| it.bytes));
    let help = "Free space on the data directory's file system, plus the size of the file `seedlog.reserve`";
    page.bytes("disk_free", help, disk.map(|it| it.free_bytes));
    let help = "Disk space reserved for entries that are not written yet";
    page.bytes("reserved_disk", help, disk.map(|it| it.reserved_bytes));
    let help = "The current disk reserve; see `reserve-bytes`. The node rejects writes when less than this is free";
    page.bytes("disk_reserve", help, disk.map(|it| it.reserve_bytes));
}
