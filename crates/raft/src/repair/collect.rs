//! Part of the start-up repair: asks peers for the missing entries and checks their responses.

use super::context::{StartContext, StartupRepairStatus};
use super::fetch::FetchRound;
use crate::peer::addresses::peer_addresses;
use crate::peer::{EntryQuery, Peers, take_entries};
use seedlog_api::raft_v1 as v1;
use seedlog_log::{DamageReport, EntrySource, Identity, RepairPlan};
use seedlog_runtime::{blocking, clock};
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::Entry;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// The progress of a repair.
#[derive(Default)]
pub(super) struct RepairProgress {
    pub plan: RepairPlan,
    /// How many bytes of payload one round fetches.
    pub round_bytes: usize,
    /// The damage before the last round.
    pub previous_report: Option<DamageReport>,
    /// The number of entries fetched so far.
    pub fetched: usize,
    /// The value of `fetched` before the last round.
    pub fetched_before: usize,
    /// Selects the peer to ask. It advances whenever a peer cannot help.
    pub peer_cursor: usize,
    /// How often in a row the survey found nothing to repair, although the log did not open.
    pub empty_surveys: u32,
}

/// How a peer's response resolves a gap in the log.
enum Remedy {
    Entries(Vec<Entry>),
    /// The entries of this log from this index on were never committed. The peer has committed entries in their place.
    Superseded(u64),
    /// The peer trimmed the entries. This log must start after this checkpoint.
    Trimmed(Box<Checkpoint>),
}

/// Fetches the entries that one damage report lists as missing.
pub(super) struct EntryCollector<'a> {
    pub peers: &'a Peers,
    pub context: &'a StartContext,
    pub me: Identity,
    /// The pause before the same peer is asked again.
    pub retry_delay: Duration,
    pub report: &'a DamageReport,
    pub source: Arc<EntrySource>,
}

impl EntryCollector<'_> {
    /// Puts copies of the missing entries into the repair plan, or the fact that this log does not need them.
    pub async fn fetch_missing(&self, repair: &mut RepairProgress) {
        let is_missing = |index: &u64| self.report.missing.iter().any(|gap| (gap.from..gap.to).contains(index));
        repair.plan.copies.retain(|index, _| is_missing(index));
        let mut bytes = 0;
        for gap in &self.report.missing {
            let mut from = gap.from;
            let mut before = gap.before;
            while from < gap.to {
                if let Some(start) = repair.plan.start.as_ref().filter(|start| start.next_index() > from) {
                    from = start.next_index();
                    before = start.last;
                    continue;
                }

                if let Some(copy) = repair.plan.copies.get(&from) {
                    from += 1;
                    before = Some(copy.id);
                    continue;
                }
                if bytes >= repair.round_bytes {
                    return;
                }

                let committed = self.report.committed >= Some(gap.to - 1);
                let query =
                    EntryQuery { entries: from..gap.to, before, after: gap.anchor, committed, checkpoint_position: 0 };
                match self.ask_peers(&query, repair).await {
                    Remedy::Entries(entries) => {
                        repair.fetched += entries.len();
                        self.context.counters.lock().repaired_entries += entries.len() as u64;
                        bytes += entries.iter().map(|entry| entry.payload.len()).sum::<usize>();
                        repair.plan.copies.extend(entries.into_iter().map(|entry| (entry.id.index, entry)));
                    }
                    Remedy::Trimmed(start) => repair.plan.start = Some(*start),
                    Remedy::Superseded(from) => {
                        tracing::warn!(
                            from,
                            "the entries of this log from this index on were never committed; removing them"
                        );
                        drop(repair.plan.copies.split_off(&from));
                        repair.plan.end = Some(from);
                        return;
                    }
                }
            }
        }
    }

    /// Asks one peer after another, repeatedly, until a response helps.
    async fn ask_peers(&self, query: &EntryQuery, repair: &mut RepairProgress) -> Remedy {
        let Range { start, end } = query.entries;
        let lacks = format!("this node is repairing its log, which lacks entries {start}..{end}");
        self.report_progress(lacks.clone());
        loop {
            // The known peers may have changed since the last round.
            let addresses = peer_addresses(&self.context.addresses, &self.report.membership, self.me.node_id);
            let mut round = FetchRound::new(self.peers, &addresses, query, &mut repair.peer_cursor);
            while let Some(response) = round.next_response().await {
                match self.check_response(&round, response, query).await {
                    Ok(remedy) => return remedy,
                    Err(why) => round.skip_peer(&why),
                }
            }
            let refusals = round.refusals();
            self.report_progress(format!("{lacks}{refusals}"));
            clock::sleep(self.retry_delay).await;
        }
    }

    /// # Errors
    /// Why the response does not help.
    async fn check_response(
        &self,
        round: &FetchRound<'_>,
        response: v1::EntriesResponse,
        query: &EntryQuery,
    ) -> Result<Remedy, String> {
        if let Some(index) = response.superseded {
            if self.report.committed >= Some(index) {
                return Err(format!("the peer's entry {index} differs from this node's, which is committed"));
            }
            return Ok(Remedy::Superseded(index));
        }
        if !response.checkpoint.is_empty() {
            let start = round.checkpoint(response).await?;
            return self.check_new_start(start, query).await;
        }
        take_entries(response, query).map(Remedy::Entries)
    }

    /// Decides whether this log can start after the peer's checkpoint. Its later entries must continue from there.
    ///
    /// # Errors
    /// If the entry at the checkpoint is lost here, too.
    async fn check_new_start(&self, start: Checkpoint, query: &EntryQuery) -> Result<Remedy, String> {
        let Some(last) = start.last.filter(|last| last.index >= query.entries.start) else {
            return Err("the checkpoint does not cover the requested entries".to_owned());
        };
        if last.index + 1 >= self.report.end || self.report.committed >= Some(last.index) {
            return Ok(Remedy::Trimmed(start.into()));
        }

        let source = self.source.clone();
        let index = last.index;
        let here = blocking(move || source.entries(index, index + 1, 0)).await.map_err(|error| error.to_string())?;
        match here.first() {
            Some(entry) if entry.id == last => Ok(Remedy::Trimmed(start.into())),
            Some(_) => Ok(Remedy::Superseded(index)),
            None => Err(format!("the entries up to {index} are trimmed, and this node has lost entry {index}, too")),
        }
    }

    fn report_progress(&self, description: String) {
        let StartContext { repairing, counters, .. } = self.context;
        if repairing.borrow().as_ref().is_none_or(|repairing| repairing.description != description) {
            tracing::info!("{description}");
        }
        let me = self.me;
        let source = self.source.clone();
        repairing.send(Some(StartupRepairStatus { description, me, source, counters: counters.clone() }));
    }
}
