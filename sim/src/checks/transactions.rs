//! Compares each ended transaction with what its client meant.
//!
//! - *atomic*: a commit has all parts of one transaction and nothing else, and its client has asked for it. An
//!   acknowledged commit has happened. No new epoch aborts a transaction that an application has checkpointed.
//! - *once*: the committed transactions of an input partition cover its inputs in order, without a gap or a repeat.

use crate::model::{Cause, Ended, Mismatch};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The transactions of all clients, by their numbers.
#[derive(Default)]
pub struct Ledger {
    transactions: Vec<Intent>,
    /// By input partition: the first input without an output.
    next_inputs: BTreeMap<u32, u64>,
}

/// The numbered inputs that one transaction copies.
#[derive(Debug, Clone)]
pub struct Inputs {
    pub partition: u32,
    pub numbers: Range<u64>,
}

#[derive(Default)]
struct Intent {
    inputs: Option<Inputs>,
    /// The names of its records, and the metadata of its offset.
    parts: BTreeSet<String>,
    is_checkpointed: bool,
    wants_commit: bool,
    is_committed: bool,
}

impl Ledger {
    /// Returns the number of the new transaction.
    pub fn begin(&mut self, inputs: Option<Inputs>) -> usize {
        self.transactions.push(Intent { inputs, ..Intent::default() });
        self.transactions.len() - 1
    }

    /// Returns the unique text of a further part.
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
    pub fn commit_acknowledged(&self, number: usize) -> Result<(), Mismatch> {
        if self.transactions[number].is_committed {
            return Ok(());
        }
        Err(not_atomic(format!("the commit of transaction {number} is acknowledged, but no entry has committed it")))
    }

    /// An entry has ended a transaction.
    ///
    /// # Errors
    /// If no client has meant this.
    pub fn ended(&mut self, Ended { cause, parts }: &Ended) -> Result<(), Mismatch> {
        let Some(first) = parts.first() else { return Ok(()) };
        let number = first.split('.').next().and_then(|number| number.parse::<usize>().ok());
        let Some(number) = number.filter(|number| *number < self.transactions.len()) else {
            return Err(not_atomic(format!("a transaction has the part {first:?}, which no client has sent")));
        };

        match cause {
            Cause::Commit => self.commit(number, parts),
            Cause::NewEpoch if self.transactions[number].is_checkpointed => {
                Err(not_atomic(format!("a delayed InitProducerId aborts the checkpointed transaction {number}")))
            }
            Cause::NewEpoch | Cause::Abort | Cause::Expiry => Ok(()),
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

        let Some(Inputs { partition, numbers }) = intent.inputs.clone() else { return Ok(()) };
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
    fn ledger(inputs: &[Range<u64>]) -> Ledger {
        let mut ledger = Ledger::default();
        for numbers in inputs {
            let number = ledger.begin(Some(Inputs { partition: 0, numbers: numbers.clone() }));
            ledger.add_part(number);
            ledger.add_part(number);
            ledger.ask_for_commit(number);
        }
        ledger
    }

    fn failed_check(ledger: &mut Ledger, cause: Cause, parts: &[&str]) -> Option<&'static str> {
        let ended = Ended { cause, parts: parts.iter().map(ToString::to_string).collect() };
        ledger.ended(&ended).err().map(|mismatch| mismatch.check)
    }

    #[test]
    fn canaries_a_commit_with_a_missing_a_repeated_or_a_foreign_part() {
        let commit = |parts| failed_check(&mut ledger(&[0..1, 1..2]), Cause::Commit, parts);
        assert_eq!(commit(&["0.1", "0.0"]), None);
        for parts in [&["0.0"][..], &["0.0", "0.0", "0.1"], &["0.0", "0.1", "1.1"], &["7.0"]] {
            assert_eq!(commit(parts), Some("atomic"), "{parts:?}");
        }
    }

    #[test]
    fn canaries_a_commit_that_nobody_asked_for_and_an_acknowledged_one_that_did_not_happen() {
        let mut ledger = ledger(&[0..1, 1..2]);
        assert!(ledger.commit_acknowledged(0).is_err());
        assert_eq!(failed_check(&mut ledger, Cause::Commit, &["0.0", "0.1"]), None);
        assert!(ledger.commit_acknowledged(0).is_ok());

        ledger.transactions[1].wants_commit = false;
        assert_eq!(failed_check(&mut ledger, Cause::Commit, &["1.0", "1.1"]), Some("atomic"));
    }

    #[test]
    fn canary_a_new_epoch_that_aborts_a_checkpointed_transaction() {
        let mut ledger = ledger(&[0..1, 1..2]);
        ledger.checkpoint(1);
        assert_eq!(failed_check(&mut ledger, Cause::NewEpoch, &["0.0"]), None);
        assert_eq!(failed_check(&mut ledger, Cause::Expiry, &["1.0"]), None);
        assert_eq!(failed_check(&mut ledger, Cause::NewEpoch, &["1.0"]), Some("atomic"));
    }

    #[test]
    fn canaries_an_input_with_two_outputs_and_one_with_none() {
        for (second, expected) in [(2..3, None), (1..3, Some("once")), (3..4, Some("once"))] {
            let mut ledger = ledger(&[0..2, second]);
            assert_eq!(failed_check(&mut ledger, Cause::Commit, &["0.0", "0.1"]), None);
            assert_eq!(failed_check(&mut ledger, Cause::Commit, &["1.0", "1.1"]), expected);
        }
    }
}
