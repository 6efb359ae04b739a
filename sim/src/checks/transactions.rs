//! Compares each ended transaction with what its client meant.
//!
//! - *atomic*: a commit has all parts of one transaction and nothing else, and its client has asked for it. An
//!   acknowledged commit has happened. No new epoch aborts a transaction that an application has checkpointed.
//! - *once*: the committed transactions of an input partition cover its inputs in order, without a gap or a repeat.
//!   No former member commits, and `require_stable` waits for pending offsets.
//!
//! The workload adds *live*: after heal, abandoned transactions end, the end of a new one wakes its readers, and each
//! reader gets past the aborted records.

use crate::model::{EndCause, EndedTransaction, Mismatch};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The transactions of all clients, by their numbers.
#[derive(Default)]
pub struct TransactionLedger {
    transactions: Vec<TransactionIntent>,
    /// By input partition: the first input without an output.
    next_inputs: BTreeMap<u32, u64>,
}

/// The numbered inputs that one transaction copies.
#[derive(Debug, Clone)]
pub struct InputRange {
    pub partition: u32,
    pub numbers: Range<u64>,
}

#[derive(Default)]
struct TransactionIntent {
    inputs: Option<InputRange>,
    /// The names of its records, and the metadata of its offset.
    parts: BTreeSet<String>,
    is_checkpointed: bool,
    wants_commit: bool,
    is_committed: bool,
}

impl TransactionLedger {
    /// Returns the number of the new transaction.
    pub fn begin(&mut self, inputs: Option<InputRange>) -> usize {
        self.transactions.push(TransactionIntent { inputs, ..TransactionIntent::default() });
        self.transactions.len() - 1
    }

    /// Adds a part (a record or an offset) to the transaction, and returns the part's unique name.
    pub fn add_part(&mut self, number: usize) -> String {
        let parts = &mut self.transactions[number].parts;
        let part = format!("{number}.{}", parts.len());
        parts.insert(part.clone());
        part
    }

    /// The application has saved the transaction in its own state, and could not write its records again.
    pub fn checkpoint(&mut self, number: usize) {
        self.transactions[number].is_checkpointed = true;
    }

    /// The client is about to send its first commit request.
    pub fn ask_for_commit(&mut self, number: usize) {
        self.transactions[number].wants_commit = true;
    }

    /// # Errors
    /// If the transaction is not committed.
    pub fn check_acknowledged_commit(&self, number: usize) -> Result<(), Mismatch> {
        if self.transactions[number].is_committed {
            return Ok(());
        }
        Err(not_atomic(format!("the commit of transaction {number} is acknowledged, but no entry has committed it")))
    }

    /// Compares a transaction that an entry has ended with the intent of its client.
    ///
    /// # Errors
    /// If the outcome contradicts that intent.
    pub fn check_ended(&mut self, EndedTransaction { cause, parts }: &EndedTransaction) -> Result<(), Mismatch> {
        let Some(first) = parts.first() else { return Ok(()) };
        let number = first.split('.').next().and_then(|number| number.parse::<usize>().ok());
        let Some(number) = number.filter(|number| *number < self.transactions.len()) else {
            return Err(not_atomic(format!("a transaction has the part {first:?}, which no client has sent")));
        };

        match cause {
            EndCause::Commit => self.commit(number, parts),
            EndCause::NewEpoch if self.transactions[number].is_checkpointed => {
                Err(not_atomic(format!("a delayed InitProducerId aborts the checkpointed transaction {number}")))
            }
            EndCause::NewEpoch | EndCause::Abort | EndCause::Expiry => Ok(()),
        }
    }

    fn commit(&mut self, number: usize, parts: &[String]) -> Result<(), Mismatch> {
        let intent = &mut self.transactions[number];
        let mut sorted: Vec<&String> = parts.iter().collect();
        sorted.sort();
        if !sorted.into_iter().eq(&intent.parts) {
            return Err(not_atomic(format!("a commit has {parts:?}, and transaction {number} is {:?}", intent.parts)));
        }
        if !intent.wants_commit {
            return Err(not_atomic(format!("transaction {number} commits, and its client has not asked for that")));
        }
        intent.is_committed = true;

        let Some(InputRange { partition, numbers }) = intent.inputs.clone() else { return Ok(()) };
        let next = self.next_inputs.insert(partition, numbers.end).unwrap_or(0);
        if numbers.start != next {
            let what = format!("transaction {number} copies inputs {numbers:?} of partition {partition}, not {next}");
            return Err(Mismatch { check: "once", what });
        }
        Ok(())
    }
}

fn not_atomic(what: String) -> Mismatch {
    Mismatch { check: "atomic", what }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each transaction has two parts, and copies these inputs.
    fn ledger(inputs: &[Range<u64>]) -> TransactionLedger {
        let mut ledger = TransactionLedger::default();
        for numbers in inputs {
            let number = ledger.begin(Some(InputRange { partition: 0, numbers: numbers.clone() }));
            ledger.add_part(number);
            ledger.add_part(number);
            ledger.ask_for_commit(number);
        }
        ledger
    }

    fn failed_check(ledger: &mut TransactionLedger, cause: EndCause, parts: &[&str]) -> Option<&'static str> {
        let ended = EndedTransaction { cause, parts: parts.iter().map(ToString::to_string).collect() };
        ledger.check_ended(&ended).err().map(|mismatch| mismatch.check)
    }

    #[test]
    fn canaries_a_commit_with_a_missing_a_repeated_or_a_foreign_part() {
        let commit = |parts| failed_check(&mut ledger(&[0..1, 1..2]), EndCause::Commit, parts);
        assert_eq!(commit(&["0.1", "0.0"]), None);
        for parts in [&["0.0"][..], &["0.0", "0.0", "0.1"], &["0.0", "0.1", "1.1"], &["7.0"]] {
            assert_eq!(commit(parts), Some("atomic"), "{parts:?}");
        }
    }

    #[test]
    fn canaries_a_commit_that_nobody_asked_for_and_an_acknowledged_one_that_did_not_happen() {
        let mut ledger = ledger(&[0..1, 1..2]);
        assert!(ledger.check_acknowledged_commit(0).is_err());
        assert_eq!(failed_check(&mut ledger, EndCause::Commit, &["0.0", "0.1"]), None);
        assert!(ledger.check_acknowledged_commit(0).is_ok());

        ledger.transactions[1].wants_commit = false;
        assert_eq!(failed_check(&mut ledger, EndCause::Commit, &["1.0", "1.1"]), Some("atomic"));
    }

    #[test]
    fn canary_a_new_epoch_that_aborts_a_checkpointed_transaction() {
        let mut ledger = ledger(&[0..1, 1..2]);
        ledger.checkpoint(1);
        assert_eq!(failed_check(&mut ledger, EndCause::NewEpoch, &["0.0"]), None);
        assert_eq!(failed_check(&mut ledger, EndCause::Expiry, &["1.0"]), None);
        assert_eq!(failed_check(&mut ledger, EndCause::NewEpoch, &["1.0"]), Some("atomic"));
    }

    #[test]
    fn canaries_an_input_with_two_outputs_and_one_with_none() {
        for (second, expected) in [(2..3, None), (1..3, Some("once")), (3..4, Some("once"))] {
            let mut ledger = ledger(&[0..2, second]);
            assert_eq!(failed_check(&mut ledger, EndCause::Commit, &["0.0", "0.1"]), None);
            assert_eq!(failed_check(&mut ledger, EndCause::Commit, &["1.0", "1.1"]), expected);
        }
    }
}
