//! The transactions of the model. Each record has its own [`CommitStatus`], so unlike the nodes, the model needs no
//! aborted ranges.

use super::{Mismatch, Model, ModelRecord, Partition};
use seedlog_state::producers::ProducerSequence;
use seedlog_state::topics::PartitionId;
use seedlog_state::transactions::{
    ProducerEpoch, TransactionChange, TransactionEnding, TransactionRanges, Transactions,
};
use seedlog_state::{Outcome, State};
use std::collections::{BTreeMap, BTreeSet};

/// The header that names a record within its transaction. A tombstone has no value that could do so.
pub const PART_HEADER: &str = "part";

/// A working leader aborts a transaction within this time after its timeout. It checks once a second: one check sees
/// the transaction, one finds it overdue, and one may end early. The rest is for the commits between the checks.
const ABORTED_WITHIN_MS: u64 = 5_000;

/// Whether a reader of committed records may get a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommitStatus {
    Open,
    /// Committed by the entry with this index. Outside a transaction, this is the entry that appended the record.
    Committed {
        index: u64,
    },
    Aborted {
        index: u64,
    },
}

/// Why a transaction ends. All causes but the first abort it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EndCause {
    Commit,
    Abort,
    NewEpoch,
    /// The transaction timed out, or an operator aborted it.
    Expiry,
}

#[derive(Debug)]
pub struct EndedTransaction {
    pub cause: EndCause,
    /// The names of its records, and the metadata of its offsets.
    pub parts: Vec<String>,
}

pub(super) struct TransactionalIdState {
    producer: ProducerEpoch,
    open: Option<OpenTransaction>,
    timeout_ms: u64,
}

#[derive(Default)]
struct OpenTransaction {
    index: u64,
    began_ns: u64,
    is_abort_requested: bool,
    /// The first offset in each partition.
    first_offsets: BTreeMap<PartitionId, u64>,
    groups: BTreeSet<String>,
}

impl Model {
    /// The transactions that the entries since the last call have ended.
    pub fn take_ended_transactions(&mut self) -> Vec<EndedTransaction> {
        std::mem::take(&mut self.ended_transactions)
    }

    fn producer_of(&self, name: &str) -> Option<ProducerEpoch> {
        self.transactions.get(name).map(|it| it.producer)
    }

    /// Applies an accepted change in the entry `index`. Only the new id and epoch come from its outcome.
    pub(super) fn change_transaction(
        &mut self,
        name: &str,
        change: TransactionChange,
        outcome: &Outcome,
        index: u64,
    ) -> Result<(), Mismatch> {
        let Outcome::Transaction(progress) = outcome else { unreachable!("{change:?} has the outcome {outcome:?}") };
        match change {
            // The caller only learns the epoch that an earlier request or a timeout has begun.
            TransactionChange::Init { named: Some(_), .. } if self.producer_of(name) == Some(progress.producer) => {}
            TransactionChange::Init { timeout_ms, .. } => {
                self.begin_epoch(name, progress.producer, timeout_ms.into(), EndCause::NewEpoch, index);
            }
            TransactionChange::Expire { index: began } => {
                if self.open_transactions.now().get(name) != Some(&began) {
                    return Err(not_atomic(format!("{name} expires, but its transaction of entry {began} has ended")));
                }
                self.check_expiry_is_due(name)?;
                let timeout_ms = self.transactions[name].timeout_ms;
                self.begin_epoch(name, progress.producer, timeout_ms, EndCause::Expiry, index);
            }
            TransactionChange::Begin { producer } => {
                let began_ns = self.now_ns;
                self.unfenced_state(name, producer)?.open.get_or_insert(OpenTransaction {
                    index,
                    began_ns,
                    ..OpenTransaction::default()
                });
            }
            TransactionChange::Offsets { producer, offsets, .. } => {
                let open = self.unfenced_state(name, producer)?.open.as_mut();
                let open = open.ok_or_else(|| not_atomic(format!("{name} sends offsets outside a transaction")))?;
                open.groups.insert(offsets.group.clone());
                self.add_pending_offsets(producer.id, offsets)?;
            }
            TransactionChange::End { producer, ending, .. } => {
                self.unfenced_state(name, producer)?;
                self.end_transaction(
                    name,
                    if ending == TransactionEnding::Commit { EndCause::Commit } else { EndCause::Abort },
                    index,
                );
            }
        }

        let open = self.transactions.iter().filter_map(|(name, it)| Some((name.clone(), it.open.as_ref()?.index)));
        self.open_transactions.set(self.now_ns, open.collect());
        Ok(())
    }

    /// Notes that an operator asks to abort the transaction that began in the entry `index`.
    pub fn note_abort_request(&mut self, name: &str, index: u64) {
        if let Some(open) = self.transactions.get_mut(name).and_then(|it| it.open.as_mut()) {
            open.is_abort_requested |= open.index == index;
        }
    }

    /// Only an operator may abort a transaction before its timeout. The leader's clock may run a quarter too fast.
    fn check_expiry_is_due(&self, name: &str) -> Result<(), Mismatch> {
        let TransactionalIdState { open: Some(open), timeout_ms, .. } = &self.transactions[name] else { return Ok(()) };
        let open_ms = (self.now_ns - open.began_ns) / 1_000_000;
        if open_ms < timeout_ms * 3 / 4 && !open.is_abort_requested {
            let what = format!("{name} expires after {open_ms} ms, and its timeout is {timeout_ms} ms");
            return Err(Mismatch { check: "live", what });
        }
        Ok(())
    }

    pub(super) fn check_transaction_timeouts(&self, now_ns: u64, working_ns: u64) -> Result<(), Mismatch> {
        for (name, TransactionalIdState { open, timeout_ms, .. }) in &self.transactions {
            let Some(open) = open else { continue };
            let open_ms = (now_ns - open.began_ns.max(working_ns)) / 1_000_000;
            if open_ms > timeout_ms + ABORTED_WITHIN_MS {
                let what = format!("{name} is still open after {open_ms} ms, and its timeout is {timeout_ms} ms");
                return Err(Mismatch { check: "live", what });
            }
        }
        Ok(())
    }

    fn unfenced_state(&mut self, name: &str, producer: ProducerEpoch) -> Result<&mut TransactionalIdState, Mismatch> {
        let current = self.transactions.get_mut(name).filter(|it| it.producer == producer);
        current.ok_or_else(|| not_atomic(format!("{name} accepts a request of the fenced {producer:?}")))
    }

    fn begin_epoch(&mut self, name: &str, producer: ProducerEpoch, timeout_ms: u64, cause: EndCause, index: u64) {
        self.end_transaction(name, cause, index);
        self.events.push(format!("gives {name} the producer id {} and epoch {}", producer.id, producer.epoch));
        self.transactions.insert(name.to_owned(), TransactionalIdState { producer, open: None, timeout_ms });
    }

    /// Ends the open transaction of `name`, if there is one.
    fn end_transaction(&mut self, name: &str, cause: EndCause, index: u64) {
        let Some(transactional) = self.transactions.get_mut(name) else { return };
        let Some(open) = transactional.open.take() else { return };
        let producer_id = transactional.producer.id;
        let fate =
            if cause == EndCause::Commit { CommitStatus::Committed { index } } else { CommitStatus::Aborted { index } };

        let mut parts = Vec::new();
        for (id, first_offset) in open.first_offsets {
            let partition = self.partitions.entry(id).or_default();
            let offsets = first_offset..partition.end();
            for (_, it) in partition.records.range_mut(offsets.clone()) {
                if it.producer_id == Some(producer_id) {
                    it.fate = fate;
                    let part = it.record.headers.iter().find(|header| header.name == PART_HEADER);
                    parts.extend(part.map(|part| String::from_utf8_lossy(&part.value).into_owned()));
                }
            }
            partition.update_first_open(self.now_ns);
            self.events.push(format!("ends {name} in offsets {offsets:?} of {}: {cause:?}", partition.name));
        }
        for group in &open.groups {
            parts.extend(self.end_pending_offsets(group, producer_id, cause));
        }

        self.rare_states.push(match cause {
            EndCause::Commit => "transaction_committed",
            EndCause::Abort => "transaction_aborted",
            EndCause::NewEpoch => "transaction_fenced",
            EndCause::Expiry => "transaction_expired",
        });
        self.ended_transactions.push(EndedTransaction { cause, parts });
    }

    /// Notes an appended batch of a transaction. The partition already has its records.
    pub(super) fn add_to_transaction(
        &mut self,
        id: PartitionId,
        first_offset: u64,
        sent: ProducerSequence,
    ) -> Result<(), Mismatch> {
        let partition = self.partitions.entry(id).or_default();
        let producer = ProducerEpoch { id: sent.id, epoch: sent.epoch };
        let own = self.transactions.values_mut().find(|it| it.producer == producer);
        let Some(open) = own.and_then(|it| it.open.as_mut()) else {
            return Err(partition.mismatch("atomic", first_offset, "is appended outside an open transaction"));
        };

        open.first_offsets.entry(id).or_insert(first_offset);
        for (_, it) in partition.records.range_mut(first_offset..) {
            it.producer_id = Some(sent.id);
            it.fate = CommitStatus::Open;
        }
        partition.has_transactions = true;
        partition.update_first_open(self.now_ns);
        Ok(())
    }

    /// Forgets the idle ids that `remaining` lacks.
    pub(super) fn forget_transactional_ids(&mut self, remaining: &Transactions) {
        let before = self.transactions.len();
        self.transactions.retain(|name, it| it.open.is_some() || remaining.get(name).is_some());
        if self.transactions.len() < before {
            self.rare_states.push("transactional_id_forgotten");
        }
    }

    pub(super) fn compare_transactions(&self, state: &State) -> Result<(), Mismatch> {
        let found = || state.transactions.open().map(|(name, _, open)| (name, open.index));
        let expected = self.open_transactions.now();
        if !found().eq(expected.iter().map(|(name, index)| (name.as_str(), *index))) {
            let found: Vec<_> = found().collect();
            return Err(not_atomic(format!("the nodes have the open transactions {found:?}, expected {expected:?}")));
        }

        for (id, partition) in self.partitions.iter().filter(|(_, it)| it.has_transactions) {
            let Some(found) = state.topics.partition(*id) else { continue };
            partition.compare_ranges(found.stable_end(), state.topics.ranges_of(*id))?;
        }
        Ok(())
    }
}

impl ModelRecord {
    pub fn is_committed(&self) -> bool {
        matches!(self.fate, CommitStatus::Committed { .. })
    }

    pub fn is_aborted(&self) -> bool {
        matches!(self.fate, CommitStatus::Aborted { .. })
    }
}

impl Partition {
    /// The first offset of an open transaction, or else the end.
    pub fn stable_end(&self) -> u64 {
        self.first_open.now().unwrap_or(self.end())
    }

    pub(super) fn update_first_open(&mut self, now_ns: u64) {
        let first_open = self.live().find(|it| it.fate == CommitStatus::Open).map(|it| it.record.offset);
        self.first_open.set(now_ns, first_open);
    }

    /// The nodes must know each aborted record for as long as they store it.
    fn compare_ranges(&self, stable_end: u64, ranges: Option<&TransactionRanges>) -> Result<(), Mismatch> {
        if stable_end != self.stable_end() {
            let what = format!("is the stable end of the nodes, expected {}", self.stable_end());
            return Err(self.mismatch("atomic", stable_end, &what));
        }

        for committed @ ModelRecord { record, producer_id, fate, .. } in self.live() {
            let is_hidden = ranges.zip(*producer_id).is_some_and(|(ranges, id)| ranges.is_aborted(id, record.offset));
            if is_hidden != committed.is_aborted() {
                let what = format!("is {fate:?}, and the nodes {} it", if is_hidden { "hide" } else { "do not hide" });
                return Err(self.mismatch("atomic", record.offset, &what));
            }
        }
        Ok(())
    }

    /// Checks the end of a read of committed records from `offset` on. The node's stable end was `known_end` before.
    ///
    /// # Errors
    /// If the read passes an open transaction, or leaves the reader where it was.
    pub fn check_progress(&self, offset: u64, next_offset: u64, known_end: u64) -> Result<(), Mismatch> {
        if next_offset > self.stable_end().max(offset) {
            return Err(self.mismatch("atomic", self.stable_end(), "is passed while its transaction is open"));
        }
        if next_offset <= offset && offset < known_end {
            return Err(self.mismatch("live", offset, &format!("stops a reader, and the stable end is {known_end}")));
        }
        Ok(())
    }

    /// Checks a mirror's `copy` that has reached the stable end of this partition.
    ///
    /// # Errors
    /// Names a record that the copy must not have, or lacks.
    pub fn check_committed_copy(&self, copy: &Partition) -> Result<(), String> {
        for (offset, ModelRecord { record, .. }) in &copy.records {
            if !self.records.get(offset).is_some_and(|it| it.is_committed() && it.record.value == record.value) {
                return Err(format!("offset {offset} of {} has no such committed record as its copy", self.name));
            }
        }

        let mut committed = self.live().filter(|it| it.is_committed()).map(|it| it.record.offset);
        match committed.find(|offset| !copy.records.contains_key(offset)) {
            Some(offset) => Err(format!("the copy lacks offset {offset} of {}", self.name)),
            None => Ok(()),
        }
    }
}

fn not_atomic(what: String) -> Mismatch {
    Mismatch { check: "atomic", what }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::model::table::tests::partition;

    pub const ABORTED: CommitStatus = CommitStatus::Aborted { index: 5 };

    /// As [`partition`], with one record of a transaction.
    pub fn with_fate(keys: &str, offset: u64, fate: CommitStatus) -> Partition {
        let mut partition = partition(keys, &[]);
        partition.records.entry(offset).and_modify(|it| (it.producer_id, it.fate) = (Some(7), fate));
        partition.update_first_open(0);
        partition
    }

    #[test]
    fn canaries_a_reader_that_passes_an_open_transaction_or_is_stuck_before_the_stable_end() {
        let partition = with_fate("abc", 2, CommitStatus::Open);
        let failed = |offset, next_offset| partition.check_progress(offset, next_offset, 2).err().map(|it| it.check);
        assert_eq!([failed(0, 2), failed(2, 2)], [None, None]);
        assert_eq!([failed(0, 3), failed(1, 1)], [Some("atomic"), Some("live")]);
    }

    #[test]
    fn canaries_a_read_with_an_aborted_record_or_without_a_committed_one() {
        let passes = |fate, offsets: &[u64]| {
            let partition = with_fate("ab", 1, fate);
            let records: Vec<_> = offsets.iter().map(|offset| partition.records[offset].record.clone()).collect();
            partition.check_read(0..2, &records, |_| true).is_ok()
        };
        let committed = CommitStatus::Committed { index: 5 };
        assert!(passes(ABORTED, &[0]) && passes(committed, &[0, 1]));
        assert!(!passes(ABORTED, &[0, 1]) && !passes(committed, &[0]));
    }

    #[test]
    fn canaries_a_copy_with_an_aborted_record_or_without_a_committed_one() {
        let passes = |keys| with_fate("ab", 1, ABORTED).check_committed_copy(&partition(keys, &[])).is_ok();
        assert_eq!(["a", "ab", ""].map(passes), [true, false, false]);
    }

    #[test]
    fn canaries_a_transaction_that_expires_early_or_late() {
        const SECOND: u64 = 1_000_000_000;
        let mut model = Model { now_ns: SECOND, ..Model::default() };
        let producer = ProducerEpoch { id: 7, epoch: 0 };
        let open = Some(OpenTransaction::default());
        model.transactions.insert("a".to_owned(), TransactionalIdState { producer, open, timeout_ms: 2_000 });

        assert!(model.check_transaction_timeouts(8 * SECOND, 2 * SECOND).is_ok());
        assert!(model.check_transaction_timeouts(8 * SECOND, 0).is_err());
        assert!(model.check_expiry_is_due("a").is_err());
        model.note_abort_request("a", 0);
        assert!(model.check_expiry_is_due("a").is_ok());
    }

    #[test]
    fn canaries_another_stable_end_and_an_aborted_record_without_a_range() {
        assert!(with_fate("ab", 1, CommitStatus::Open).compare_ranges(1, None).is_ok());
        assert!(with_fate("ab", 1, CommitStatus::Open).compare_ranges(2, None).is_err());
        assert!(with_fate("ab", 1, ABORTED).compare_ranges(2, None).is_err());
    }
}
