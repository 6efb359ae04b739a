//! The live repair: replaces damaged entries by copies from peers while the node runs.
//!
//! ```text
//! a read, the scrub ─> RepairQueue ─> examine the segment ─> ask each peer in turn for the missing entries
//!                                                                                   │ copies
//!        the read tries again <─ the writer replaces the old segment <─ new segment beside the old one
//! ```
//!
//! A read of a damaged entry waits meanwhile.

use super::fetch::FetchRound;
use super::queue::{RepairError, RepairQueue, RepairRequest, RepairStatus};
use crate::peer::addresses::{Addresses, peer_addresses};
use crate::peer::{EntryQuery, Peers, take_entries};
use crate::stop::StopSignal;
use crate::storage::shared::{SharedLog, SharedState};
use crate::storage::writer::{WriterQueue, WriterRequest};
use seedlog_log::{DamagedSegment, OpenError, RepairedSegment, SegmentCondition, SegmentRepairer};
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::{blocking, clock, select};
use seedlog_state::entry::Entry;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// If the peers have trimmed the missing entries, this node will usually trim them soon, too. After this time without a
/// trim, the node stops, because its next start can do without the entries.
const TRIM_WAIT_MAX: Duration = Duration::from_secs(5);

/// The pause between the repairs of a segment that the disk cannot read after its repair. Each one may fetch all
/// entries.
const UNREADABLE_PAUSE: Duration = Duration::from_secs(10);

/// What the live repair needs.
pub struct LiveRepairContext {
    pub repairer: SegmentRepairer,
    pub queue: WriterQueue,
    pub shared: Arc<SharedLog>,
    pub peers: Peers,
    pub addresses: Addresses,
    pub node_id: NodeId,
    /// The pause before the same peer is asked again.
    pub retry_delay: Duration,
    pub stop: StopSignal,
}

/// The task that repairs segments, one at a time.
pub struct RepairWorker {
    context: LiveRepairContext,
    requests: mpsc::UnboundedReceiver<RepairRequest>,
    status: Arc<RepairStatus>,
    /// The first index of the segment from which the next start checks the log, as noted on the disk.
    noted_from: Option<u64>,
    /// A damaged segment needs the repair of the next start.
    needs_restart: bool,
    /// Copies from peers for one segment, so that their memory does not grow with the number of jobs. They are
    /// committed, so they stay valid.
    copies: BTreeMap<u64, Entry>,
}

/// The repair of one reported entry.
#[derive(Default)]
struct RepairJob {
    index: u64,
    /// The entries of the damaged segment, once they are known. Their reports join this job.
    segment: Range<u64>,
    /// Selects the peer to ask next.
    peer_cursor: usize,
    /// Since when peers report that they have trimmed the entries.
    trimmed_since: Option<clock::Instant>,
    /// How many attempts in a row could not open the segment's files.
    open_failures: u32,
    /// How many repairs have left the segment damaged, and when the last one ended.
    ineffective_repairs: u32,
    repaired_at: Option<clock::Instant>,
    waiters: Vec<oneshot::Sender<Result<(), RepairError>>>,
    /// Why the last attempt must be repeated. The same reason is logged only once.
    retry_reason: String,
}

impl RepairJob {
    /// Damage may hit a repaired segment once by chance. If it does so twice, or if the files keep failing to
    /// open, the disk is faulty.
    fn is_unreadable(&self) -> bool {
        self.ineffective_repairs >= 2 || self.open_failures >= 10
    }

    /// The worker still examines the segment during a pause: the disk may work again, and reads wait for this job.
    fn is_paused(&self) -> bool {
        self.is_unreadable() && self.repaired_at.is_some_and(|at| at.elapsed() < UNREADABLE_PAUSE)
    }

    fn finish(self, result: Result<(), RepairError>) {
        for waiter in self.waiters {
            // The receiver may be gone.
            let _ = waiter.send(result.clone());
        }
    }
}

enum AttemptOutcome {
    Repaired,
    /// The worker tries again later. The text is for the log.
    Retry(String),
    Failed(String),
}

/// Missing entries that no peer has sent.
struct UnavailableEntries {
    indexes: Range<u64>,
    /// What each peer has responded.
    refusals: String,
}

pub fn repair_queue(context: LiveRepairContext) -> (RepairQueue, RepairWorker) {
    let (requests, receiver) = mpsc::unbounded_channel();
    let status = Arc::<RepairStatus>::default();
    (
        RepairQueue { requests, status: status.clone() },
        RepairWorker {
            context,
            requests: receiver,
            status,
            noted_from: None,
            needs_restart: false,
            copies: BTreeMap::new(),
        },
    )
}

impl RepairWorker {
    /// Repairs segments until all senders of the queue are gone. `state` contains the membership.
    pub async fn run(mut self, state: SharedState) {
        let mut jobs: Vec<RepairJob> = Vec::new();
        loop {
            if jobs.is_empty() {
                let Some(request) = self.requests.recv().await else { return };
                add_job(&mut jobs, request);
            }

            while let Ok(request) = self.requests.try_recv() {
                add_job(&mut jobs, request);
            }
            jobs = self.attempt_all(jobs, &state).await;

            let is_damaged = !jobs.is_empty();
            self.status.is_unreadable.store(jobs.iter().any(RepairJob::is_unreadable), Ordering::Relaxed);
            if !is_damaged {
                self.copies.clear();
                self.clear_damage_note().await;
            }

            self.status.damaged.send_if_modified(|since| {
                let changes = since.is_some() != is_damaged;
                *since = is_damaged.then(|| since.unwrap_or_else(clock::now));
                changes
            });
            if is_damaged {
                select! {
                    () = clock::sleep(self.context.retry_delay) => {}
                    added = next_job(&mut self.requests, &mut jobs) => if added.is_none() { return },
                }
            }
        }
    }

    /// Makes one attempt for each job, and responds to the waiters of those that end. Returns the other jobs.
    async fn attempt_all(&mut self, jobs: Vec<RepairJob>, state: &SharedState) -> Vec<RepairJob> {
        let mut unfinished = Vec::new();
        for mut job in jobs {
            match self.attempt(&mut job, state).await {
                AttemptOutcome::Repaired => job.finish(Ok(())),
                AttemptOutcome::Failed(reason) => job.finish(Err(RepairError::Failed { reason })),
                AttemptOutcome::Retry(reason) => {
                    if job.retry_reason != reason {
                        tracing::warn!("{reason}");
                        job.retry_reason = reason;
                    }
                    unfinished.push(job);
                }
            }
        }
        unfinished
    }

    /// Examines the segment of the job's entry, and makes one attempt to repair it.
    async fn attempt(&mut self, job: &mut RepairJob, state: &SharedState) -> AttemptOutcome {
        let repairer = self.context.repairer.clone();
        let index = job.index;
        let examined = blocking(move || repairer.examine(index)).await;
        // A single node stays ready, because its clients have no other node for their writes.
        job.open_failures =
            if examined.is_err() && !self.peers_in(state).is_empty() { job.open_failures.saturating_add(1) } else { 0 };
        match examined {
            Ok(SegmentCondition::Gone) => AttemptOutcome::Repaired,
            Ok(SegmentCondition::Open) => {
                match self.context.queue.ask(|done| WriterRequest::Close { index, done }).await {
                    // Only a closed segment can be examined.
                    Ok(()) => AttemptOutcome::Retry(format!(
                        "the segment of entry {index} is damaged; closed it for the repair"
                    )),
                    Err(error) => AttemptOutcome::Failed(error.to_string()),
                }
            }
            // A read failed once, or the reader has an old file open. The writer opens the files again.
            Ok(SegmentCondition::Sound(same)) => self.adopt(same).await,
            Ok(SegmentCondition::Damaged(_)) if job.is_paused() => AttemptOutcome::Retry(job.retry_reason.clone()),
            // This may be an earlier segment than that of the entry.
            Ok(SegmentCondition::Damaged(damaged)) => {
                let end = damaged.end();
                if index < end {
                    job.segment = damaged.first_index()..end;
                }
                match self.repair(damaged, job, state).await {
                    AttemptOutcome::Repaired if end <= index => AttemptOutcome::Retry(format!(
                        "repaired the segment before entry {end} first, to compute the state after it"
                    )),
                    AttemptOutcome::Repaired => self.read_back(job).await,
                    attempt => attempt,
                }
            }
            Err(error) => AttemptOutcome::Retry(format!("cannot read a damaged segment: {error}")),
        }
    }

    /// A repair counts only if the disk can read the new segment.
    async fn read_back(&self, job: &mut RepairJob) -> AttemptOutcome {
        let repairer = self.context.repairer.clone();
        let index = job.index;
        if !blocking(move || matches!(repairer.examine(index), Ok(SegmentCondition::Damaged(_)))).await {
            return AttemptOutcome::Repaired;
        }
        job.ineffective_repairs += 1;
        job.repaired_at = Some(clock::now());
        AttemptOutcome::Retry(format!("the disk cannot read the segment of entry {index} after its repair"))
    }

    async fn repair(
        &mut self,
        segment: Box<DamagedSegment>,
        job: &mut RepairJob,
        state: &SharedState,
    ) -> AttemptOutcome {
        let damage = format!("{} is damaged", segment.store().display());
        let last = segment.end() - 1;
        let committed = self.context.shared.committed().map(|committed| committed.index);
        if committed < Some(last) {
            // Raft may still remove uncommitted entries.
            return AttemptOutcome::Retry(format!("{damage}, and its last entry, {last}, is not committed yet"));
        }

        let addresses = self.peers_in(state);
        let Err(UnavailableEntries { indexes, refusals }) = self.fetch_missing(&segment, &addresses, job).await else {
            return self.replace(segment, &damage, job).await;
        };

        let lacks = format!("{damage} and lacks entries {}..{}", indexes.start, indexes.end);
        if addresses.is_empty() {
            self.count_abandoned();
            return AttemptOutcome::Failed(format!("{lacks}; this node knows no peer"));
        }
        if job.trimmed_since.is_some_and(|since| since.elapsed() > TRIM_WAIT_MAX) {
            self.needs_restart = true;
            self.count_abandoned();
            let reason = format!("{lacks}{refusals}; the next start can do without these entries");
            // If this node was the leader, it has had enough time to transfer its leadership.
            self.context.stop.fail(&reason);
            return AttemptOutcome::Failed(reason);
        }
        AttemptOutcome::Retry(format!("{lacks}{refusals}"))
    }

    /// Adds the missing entries of the segment to `copies`.
    async fn fetch_missing(
        &mut self,
        segment: &DamagedSegment,
        addresses: &BTreeMap<NodeId, String>,
        job: &mut RepairJob,
    ) -> Result<(), UnavailableEntries> {
        let missing = segment.missing();
        let is_missing = |index: &u64| missing.iter().any(|gap| (gap.from..gap.to).contains(index));
        self.copies.retain(|index, _| is_missing(index));
        for gap in &missing {
            let mut from = gap.from;
            let mut before = gap.before;
            while from < gap.to {
                if let Some(copy) = self.copies.get(&from) {
                    from += 1;
                    before = Some(copy.id);
                    continue;
                }

                let query = EntryQuery {
                    entries: from..gap.to,
                    before,
                    after: gap.anchor,
                    committed: true,
                    checkpoint_position: 0,
                };

                if !addresses.is_empty() {
                    self.note_damage(segment.first_index()).await;
                }
                let entries = self.fetch(&query, addresses, job).await?;
                self.copies.extend(entries.into_iter().map(|entry| (entry.id.index, entry)));
            }
        }
        Ok(())
    }

    /// Writes a new segment from the sound entries and the copies, and puts it in place of the damaged one.
    async fn replace(&mut self, segment: Box<DamagedSegment>, damage: &str, job: &mut RepairJob) -> AttemptOutcome {
        let store = segment.store();
        let copies = std::mem::take(&mut self.copies);
        let entries = copies.len() as u64;
        let (repaired, copies) = blocking(move || (segment.rewrite(&copies), copies)).await;
        match repaired {
            Ok(repaired) => {
                let adopted = self.adopt(repaired).await;
                if matches!(adopted, AttemptOutcome::Repaired) {
                    tracing::info!(store = %store.display(), entries, "repaired a damaged segment");
                    self.status.repaired.send_modify(|repaired| {
                        repaired.segments += 1;
                        repaired.entries += entries;
                    });
                }
                adopted
            }
            Err(bad @ OpenError::BadCopy { .. }) => {
                tracing::error!(%bad, "a peer sent entries that do not match this log");
                job.peer_cursor += 1;
                AttemptOutcome::Retry(format!("{damage}: {bad}"))
            }
            Err(error) => {
                self.copies = copies;
                AttemptOutcome::Retry(format!("{damage}, and the repaired copy cannot be written: {error}"))
            }
        }
    }

    fn peers_in(&self, state: &SharedState) -> BTreeMap<NodeId, String> {
        let membership = state.read().membership.clone();
        peer_addresses(&self.context.addresses, &membership, self.context.node_id)
    }

    fn count_abandoned(&self) {
        self.status.repaired.send_modify(|repaired| repaired.abandoned += 1);
    }

    /// Notes the segment on the disk, before the first question to a peer. If the node stops before the repair is
    /// complete, the next start checks the log from this segment on.
    async fn note_damage(&mut self, first_index: u64) {
        if self.noted_from.is_some_and(|noted_from| noted_from <= first_index) {
            return;
        }
        self.noted_from = Some(first_index);
        let repairer = self.context.repairer.clone();
        if let Err(error) = blocking(move || repairer.note_damaged_from(Some(first_index))).await {
            tracing::warn!(%error, "cannot record the damaged segment for the next start");
        }
    }

    async fn clear_damage_note(&mut self) {
        if self.needs_restart || self.noted_from.take().is_none() {
            return;
        }
        let repairer = self.context.repairer.clone();
        if let Err(error) = blocking(move || repairer.note_damaged_from(None)).await {
            tracing::warn!(%error, "cannot remove the note about a repaired segment; the next start checks more than necessary");
        }
    }

    /// Asks each peer at most once, and returns the first entries that one of them sends.
    async fn fetch(
        &self,
        query: &EntryQuery,
        addresses: &BTreeMap<NodeId, String>,
        job: &mut RepairJob,
    ) -> Result<Vec<Entry>, UnavailableEntries> {
        let mut round = FetchRound::new(&self.context.peers, addresses, query, &mut job.peer_cursor);
        while let Some(response) = round.next_response().await {
            if !response.checkpoint.is_empty() {
                // This node will trim the entries, too, unless it needs them to apply the trim.
                job.trimmed_since.get_or_insert_with(clock::now);
                round.skip_peer("the entries are trimmed");
                continue;
            }
            match take_entries(response, query) {
                Ok(entries) => return Ok(entries),
                Err(why) => round.skip_peer(&why),
            }
        }
        Err(UnavailableEntries { indexes: query.entries.clone(), refusals: round.refusals() })
    }

    /// Asks the writer to switch to the repaired segment.
    async fn adopt(&self, repaired: Box<RepairedSegment>) -> AttemptOutcome {
        match self.context.queue.ask(|done| WriterRequest::Adopt { repaired, done }).await {
            Ok(true) => AttemptOutcome::Repaired,
            Ok(false) => AttemptOutcome::Retry("a damaged segment was truncated during its repair".to_owned()),
            Err(error) => AttemptOutcome::Failed(error.to_string()),
        }
    }
}

/// Waits for a report that begins a new job. Returns `None` if all senders are gone.
///
/// Reports for existing jobs do not cut the retry delay short, because each attempt reads a whole segment, and clients
/// can cause any number of reports.
async fn next_job(requests: &mut mpsc::UnboundedReceiver<RepairRequest>, jobs: &mut Vec<RepairJob>) -> Option<()> {
    let known = jobs.len();
    while jobs.len() == known {
        add_job(jobs, requests.recv().await?);
    }
    Some(())
}

fn add_job(jobs: &mut Vec<RepairJob>, RepairRequest { index, reply }: RepairRequest) {
    match jobs.iter_mut().find(|job| job.index == index || job.segment.contains(&index)) {
        Some(job) => {
            // Readers give up after some seconds, and a job may last for days.
            job.waiters.retain(|waiter| !waiter.is_closed());
            job.waiters.push(reply);
        }
        None => jobs.push(RepairJob { index, waiters: vec![reply], ..RepairJob::default() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn only_the_report_of_another_segment_ends_a_pause() {
        let (reports, mut requests) = mpsc::unbounded_channel();
        let mut jobs = vec![RepairJob { index: 5, segment: 0..10, ..RepairJob::default() }];
        for (index, ends_the_pause) in [(5, false), (9, false), (10, true)] {
            reports.send(RepairRequest { index, reply: oneshot::channel().0 }).unwrap();
            assert_eq!(next_job(&mut requests, &mut jobs).now_or_never().is_some(), ends_the_pause, "entry {index}");
        }
    }

    #[test]
    fn the_reports_of_one_segment_share_a_job_that_forgets_readers_who_have_gone() {
        let mut jobs = vec![RepairJob { index: 5, segment: 0..10, ..RepairJob::default() }];
        for index in [0, 5, 9, 10] {
            add_job(&mut jobs, RepairRequest { index, reply: oneshot::channel().0 });
        }
        assert_eq!(Vec::from_iter(jobs.iter().map(|job| (job.index, job.waiters.len()))), [(5, 1), (10, 1)]);
    }
}
