//! The start-up repair: opens the log, and if the log is damaged, repairs it with entries from peers before Raft
//! starts.
//!
//! Until then the node does not vote and acknowledges nothing. It sends its sound entries to peers, so that nodes with
//! different damage can repair each other.

use crate::error::StartError;
use crate::peer::Peers;
use crate::peer::addresses::peer_addresses;
use crate::readiness::restored::{RestoredFile, RestoredLog};
use crate::repair::collect::{EntryCollector, RepairProgress};
use crate::repair::context::StartContext;
use crate::repair::tail_lost::TailLostFile;
use crate::storage::vote::VoteFile;
use crate::types::Vote;
use seedlog_log::{Config, DamageReport, EntrySource, OpenError, OpenedLog};
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::disk::Disk;
use seedlog_runtime::{blocking, clock};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// How many bytes of payload the node fetches before it writes them to the log.
const ROUND_BYTES: Threshold = Threshold::new(64 << 20, "short_steps", 2 << 10);
/// How long a node without any known peer waits for gossip to report one.
const PEERS_WAIT_MAX: Duration = Duration::from_secs(10);

/// Opens the log, and repairs it first if necessary.
pub(crate) struct LogOpener {
    pub disk: Arc<dyn Disk>,
    pub dir: PathBuf,
    pub config: Config,
    pub vote: VoteFile,
    pub tail_lost: TailLostFile,
    pub restored: RestoredFile,
    pub peers: Peers,
    pub context: StartContext,
    /// The pause before the same peer is asked again.
    pub retry_delay: Duration,
}

/// An opened log, ready for Raft.
pub(crate) struct RecoveredStorage {
    pub opened: OpenedLog,
    pub vote: Option<Vote>,
    /// Whether the 'tail lost' marker is set.
    pub is_tail_lost: bool,
    /// See [`RestoredFile::read`].
    pub restored: Option<RestoredLog>,
    /// How many entries the repair fetched. `None` if the log needed no repair.
    pub repaired: Option<usize>,
}

/// What follows a repair.
#[derive(PartialEq, Eq)]
enum NextStep {
    OpenAgain,
    /// The damage cannot be repaired, so the start fails.
    GiveUp,
}

impl LogOpener {
    /// # Errors
    /// The damage, if it cannot be repaired or there is no peer. The log has lost nothing more by then.
    pub async fn open(&self) -> Result<RecoveredStorage, StartError> {
        let mut repair = RepairProgress { round_bytes: ROUND_BYTES.get(), ..RepairProgress::default() };
        loop {
            let error = match self.try_open().await {
                Ok(storage) => {
                    self.context.counters.lock().is_repairing = false;
                    let repaired = repair.previous_report.map(|_| repair.fetched);
                    if let Some(entries) = repaired {
                        tracing::info!(entries, "the log is repaired");
                    }
                    self.context.repairing.send(None);
                    return Ok(RecoveredStorage { repaired, ..storage });
                }
                Err(error) if is_damage(&error) => error,
                Err(error) => return Err(error),
            };
            tracing::warn!(%error, "the log is damaged");
            self.context.counters.lock().is_repairing = true;
            if self.repair(&mut repair).await? == NextStep::GiveUp {
                return Err(error);
            }
        }
    }

    async fn try_open(&self) -> Result<RecoveredStorage, StartError> {
        let disk = self.disk.clone();
        let dir = self.dir.clone();
        let vote = self.vote.clone();
        let tail_lost = self.tail_lost.clone();
        let restored = self.restored.clone();
        let mut config = self.config.clone();
        blocking(move || {
            let restored = restored.read()?;
            let voted = vote.read()?;
            let is_tail_lost = tail_lost.exists()?;
            // A node that has voted must have a log, even if it is empty.
            config.create &= voted.is_none() && !is_tail_lost;
            let opened = seedlog_log::open(disk, &dir, config)?;
            vote.check(voted.as_ref(), opened.recovered.last.map_or(0, |last| last.term))?;
            Ok(RecoveredStorage { opened, vote: voted, is_tail_lost, restored, repaired: None })
        })
        .await
    }

    /// Repairs the log in rounds. Each round surveys the damage, fetches missing entries, and writes them.
    async fn repair(&self, repair: &mut RepairProgress) -> Result<NextStep, StartError> {
        loop {
            let source = match self.survey().await {
                // If the end of the log cannot be read now, a later start may be able to read it.
                Ok(source) if source.report().damaged && is_end_certain(&source.report()) => source,
                // The damage is repaired, or was a single failed read. So the log is opened once more.
                _ => {
                    repair.empty_surveys += 1;
                    return Ok(if repair.empty_surveys == 1 { NextStep::OpenAgain } else { NextStep::GiveUp });
                }
            };

            let report = source.report();
            let is_unchanged = repair.previous_report.as_ref() == Some(&report);
            // Another round helps only if entries are missing, and the last round has fetched some.
            if is_unchanged && (report.missing.is_empty() || repair.fetched == repair.fetched_before) {
                return Ok(NextStep::GiveUp);
            }
            repair.fetched_before = repair.fetched;
            if !self.knows_peers(&report).await {
                return Ok(NextStep::GiveUp);
            }

            if is_unchanged {
                // The last round fetched too little to complete a store.
                repair.round_bytes = repair.round_bytes.saturating_mul(2);
            }
            if report.end_lost {
                // No peer can say where this log ended. The marker must be durable before the log is cut.
                let tail_lost = self.tail_lost.clone();
                blocking(move || tail_lost.set()).await?;
                repair.plan.end_lost = true;
                repair.plan.end = Some(report.end);
                tracing::warn!(
                    from = report.end,
                    "the end of the log is lost, and with it the index of the last entry"
                );
            }

            let collector = EntryCollector {
                peers: &self.peers,
                context: &self.context,
                me: self.config.owner,
                retry_delay: self.retry_delay,
                report: &report,
                source: Arc::new(source),
            };
            collector.fetch_missing(repair).await;
            // A peer's checkpoint that covers the whole log leaves nothing to repair.
            let is_replaced = repair.plan.start.as_ref().is_some_and(|start| start.next_index() >= report.end);
            self.apply_plan(repair).await?;
            repair.previous_report = Some(report);
            // Something was repaired, so opening the log may work now.
            repair.empty_surveys = 0;
            if is_replaced {
                return Ok(NextStep::OpenAgain);
            }
        }
    }

    async fn survey(&self) -> Result<EntrySource, OpenError> {
        let disk = self.disk.clone();
        let dir = self.dir.clone();
        let config = self.config.clone();
        blocking(move || EntrySource::new(disk, &dir, &config)).await
    }

    /// Writes the fetched entries to the log. If they do not match it, drops them and moves to the next peer.
    async fn apply_plan(&self, repair: &mut RepairProgress) -> Result<(), StartError> {
        let disk = self.disk.clone();
        let dir = self.dir.clone();
        let config = self.config.clone();
        let mut plan = std::mem::take(&mut repair.plan);
        let vote = self.vote.clone();
        let (plan, applied) = blocking(move || {
            // The vote must never be older than an entry of the log.
            let copy_terms = plan.copies.values().map(|copy| copy.id.term);
            let start_term = plan.start.as_ref().and_then(|start| start.last).map(|last| last.term);
            let raised = vote.raise(copy_terms.chain(start_term).max().unwrap_or_default());
            let applied = raised.and_then(|()| seedlog_log::repair(&*disk, &dir, &config, &plan));
            plan.end = None;
            plan.end_lost = false;
            (plan, applied)
        })
        .await;
        match applied {
            Ok(()) => repair.plan = plan,
            Err(bad @ OpenError::BadCopy { .. }) => {
                tracing::error!(%bad, "a peer sent entries that do not match this log");
                repair.peer_cursor += 1;
                clock::sleep(self.retry_delay).await;
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Whether this node knows a peer. Waits for gossip to report one.
    async fn knows_peers(&self, report: &DamageReport) -> bool {
        let waits_until = clock::now() + PEERS_WAIT_MAX;
        loop {
            if !peer_addresses(&self.context.addresses, &report.membership, self.config.owner.node_id).is_empty() {
                return true;
            }
            if !self.context.has_gossip || clock::now() > waits_until {
                return false;
            }
            clock::sleep(self.retry_delay).await;
        }
    }
}

/// Whether the survey knows where the log ends, or that the end is lost.
fn is_end_certain(report: &DamageReport) -> bool {
    !report.end_unknown || report.end_lost
}

/// Whether the error reports damaged files of the log, which a repair can replace.
fn is_damage(error: &StartError) -> bool {
    match error {
        StartError::Open(OpenError::Damaged(_)) => true,
        StartError::Open(OpenError::DamagedFile { path, .. } | OpenError::Io { what: "read", path, .. }) => {
            path.extension().is_some_and(|extension| extension == "store" || extension == "state")
        }
        _ => false,
    }
}
