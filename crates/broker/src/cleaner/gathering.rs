//! Gathering: the leader relocates the records of quiet partitions early, while they are still cached.
//!
//! The small batches of a quiet partition lie between those of busy ones, so a cold replay takes one disk read for
//! each. Relocated records are contiguous. Gathering is optional work: after a failure, the records stay readable in
//! place.
//!
//! `traffic.rs` says which partitions are quiet and how much may be written, and `backlog.rs` what an entry contains.

mod backlog;
mod traffic;

use crate::cleaner::entry_size::{step_bytes_max, usual_entry_bytes};
use crate::cleaner::propose::propose_all;
use crate::cleaner::relocation::state_after;
use crate::status::BrokerStatus;
use backlog::Backlog;
use bytes::Bytes;
use seedlog_log::{ReadError, Reader};
use seedlog_raft::{Node, QuorumDiskRoom};
use seedlog_runtime::blocking;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::clock::{self, Instant};
use seedlog_state::State;
use seedlog_state::entry::EntryId;
use seedlog_state::topics::{PartitionId, Topics};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use traffic::RecentTraffic;

/// The traffic of about this many segments decides which partitions are quiet.
const WINDOW_SEGMENTS: u64 = 16;
/// A step begins no further read after this time.
const STEP_TIME_MAX: Duration = Duration::from_millis(100);
/// After a step, gathering pauses for at least this many times as long as its reads took.
const PAUSE_FACTOR: u32 = 9;
/// How long a partition is left alone if it cannot be read, or would gain nothing.
const SKIP_TIME: Duration = Duration::from_secs(60);
/// Larger batches are read fast enough in place.
const BATCH_BYTES_MAX: u64 = 4 << 10;
/// Batches are scattered if the log has at least this many bytes for each of theirs.
const SPREAD_MIN: Threshold<u64> = Threshold::new(4, "eager_gathering", 0);

pub(super) struct Gatherer {
    node: Node,
    status: Arc<BrokerStatus>,
    traffic: Option<RecentTraffic>,
    skipped_until: BTreeMap<PartitionId, Instant>,
    /// The last applied entry of a step that found nothing due.
    idle_at: Option<EntryId>,
    next_step_at: Instant,
}

/// The entries of one step.
#[derive(Default)]
struct GatheringStep {
    payloads: Vec<Bytes>,
    bytes: u64,
    skipped: Vec<PartitionId>,
    /// Whether a partition has more records than its entry has taken.
    has_rest: bool,
}

impl Gatherer {
    pub fn new(node: Node, status: Arc<BrokerStatus>) -> Gatherer {
        Gatherer {
            node,
            status,
            traffic: None,
            skipped_until: BTreeMap::new(),
            idle_at: None,
            next_step_at: clock::now(),
        }
    }

    /// Call this while the node is not the leader.
    pub fn reset(&mut self) {
        self.traffic = None;
        self.status.gathering.lock().due_partitions = 0;
    }

    /// How long the cleaner may sleep.
    pub fn pause(&self) -> Duration {
        let usual = self.node.config().retention_check;
        let now = clock::now();
        if self.next_step_at > now { usual.min(self.next_step_at - now) } else { usual }
    }

    /// Writes one entry for each partition that is due, as far as the limits allow.
    pub async fn step(&mut self) {
        let began = clock::now();
        let (topics, last) = {
            let applied = self.node.applied();
            (applied.state.topics.clone(), applied.last)
        };
        if began < self.next_step_at || last == self.idle_at {
            return;
        }

        let window_bytes = WINDOW_SEGMENTS * self.node.monitor().segment_bytes();
        let traffic = self.traffic.get_or_insert_with(|| RecentTraffic::starting_at(&topics));
        traffic.update(&topics, window_bytes);
        let bytes_max = traffic.credit_bytes().min(step_bytes_max(self.node.config()));
        self.skipped_until.retain(|_, until| *until > began);

        let due = self.due(&topics);
        self.status.gathering.lock().due_partitions = due.len();
        self.idle_at = last.filter(|_| due.is_empty());
        if due.is_empty() || !self.has_room() || self.node.wait_until_durable(last).await.is_err() {
            return;
        }

        let reader = self.node.log_reader().clone();
        let extents_max = self.extents_max();
        let step = blocking(move || build_step(&reader, &topics, due, bytes_max, extents_max)).await;
        let pause = PAUSE_FACTOR * began.elapsed();
        self.commit(step, pause).await;
    }

    /// The partitions with the newest records come first, because those are still cached.
    fn due(&self, topics: &Topics) -> Vec<Backlog> {
        let entry_bytes = usual_entry_bytes(self.node.config(), self.node.monitor().live_bytes());
        let may_add_extent = topics.extent_count() < self.extents_max();
        let quiet = self.traffic.iter().flat_map(RecentTraffic::quiet_partitions);
        let mut due: Vec<Backlog> = quiet
            .filter(|id| !self.skipped_until.contains_key(id))
            .filter_map(|id| Backlog::of(topics.partition(id)?, topics.extents_of(id), entry_bytes))
            .filter(|backlog| may_add_extent || !backlog.entry.merged.is_empty())
            .collect();
        due.sort_by_key(|backlog| Reverse(backlog.last_time_ms));
        due
    }

    /// The other extents are left to relocation, which cannot free a disk without them.
    fn extents_max(&self) -> usize {
        self.node.config().limits.extents / 4
    }

    /// On a fuller disk, the entries could use the reserve, and their dead bytes could make relocation rewrite the log.
    fn has_room(&self) -> bool {
        let log_bytes = self.node.log_reader().segment_sizes().sum::<u64>();
        QuorumDiskRoom::of(&self.node).room_bytes >= log_bytes
            && self.node.monitor().full_followers().is_empty()
            && self.node.awaited_member().is_none()
    }

    async fn commit(&mut self, step: GatheringStep, pause: Duration) {
        let until = clock::now() + SKIP_TIME;
        self.skipped_until.extend(step.skipped.into_iter().map(|id| (id, until)));
        if let Some(traffic) = &mut self.traffic {
            traffic.spend(step.bytes);
        }
        match propose_all(&self.node, step.payloads).await {
            Ok(()) => self.status.gathering.lock().gathered_bytes += step.bytes,
            Err(error) => tracing::debug!(%error, "cannot gather records now; trying again"),
        }

        // After a relocation, each node's purge visits all partitions, so small steps should be rare.
        let pause_min = self.node.config().retention_check / if step.has_rest { 10 } else { 1 };
        self.next_step_at = clock::now() + pause.max(pause_min);
    }
}

fn build_step(
    reader: &Reader,
    topics: &Arc<Topics>,
    due: Vec<Backlog>,
    bytes_max: u64,
    extents_max: usize,
) -> GatheringStep {
    let deadline = clock::now() + STEP_TIME_MAX;
    let mut state = State { topics: topics.clone(), ..State::default() };
    let mut step = GatheringStep::default();
    for backlog in due {
        if clock::now() >= deadline {
            break;
        }
        if step.bytes + backlog.entry.bytes > bytes_max {
            continue;
        }

        let partition = backlog.entry.partition;
        let read = gains_by_gathering(reader, &backlog)
            .and_then(|gains| gains.then(|| backlog.read(reader, topics)).transpose())
            .inspect_err(|error| tracing::debug!(%error, partition, "cannot gather the records of a partition"));
        let Ok(Some((relocation, body))) = read else {
            step.skipped.push(partition);
            continue;
        };
        let Some(next_state) = state_after(&state, &relocation, extents_max) else { continue };
        state = next_state;
        step.has_rest |= relocation.to < backlog.entry.offsets.end;
        step.bytes += relocation.bytes;
        step.payloads.push(relocation.payload(&body));
    }
    step
}

/// Whether the newest batches of the partition are small and scattered.
fn gains_by_gathering(reader: &Reader, backlog: &Backlog) -> Result<bool, ReadError> {
    let layout = reader.batch_layout(backlog.entry.partition, backlog.entry.offsets.end - 1)?;
    Ok(layout.batch_bytes <= BATCH_BYTES_MAX && layout.distance_bytes >= SPREAD_MIN.get() * layout.batch_bytes)
}
