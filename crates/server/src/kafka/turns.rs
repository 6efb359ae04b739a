//! Numbers the requests of transactions, which Kafka's protocol leaves unnumbered.
//!
//! EndTxn does not say which transaction it ends, so a delayed copy could end the next one halfway (KAFKA-17754). Each
//! request therefore gets the number that its *connection* has last seen, and the state machine refuses an old number.
//! A living client retries on this connection with the new number. On an abandoned connection, nobody does.
//!
//! A number must never come from the node's state: that would make a delayed copy look current.

use seedlog_raft::ProduceError;
use seedlog_state::refusal::{BadTransaction, Refusal};
use seedlog_state::transactions::{ProducerEpoch, TransactionProgress, Turns};
use std::collections::VecDeque;

/// A proxy may send the requests of many producers on one connection. A forgotten producer needs one retry.
const PRODUCERS_MAX: usize = 1024;

/// What one connection has seen in the outcomes of its requests.
pub struct Seen {
    index: u64,
    /// The most recently used producer comes first.
    turns: VecDeque<(ProducerEpoch, Turns)>,
}

impl Seen {
    /// `applied_index` is the node's last applied entry when the connection begins.
    pub fn new(applied_index: u64) -> Seen {
        Seen { index: applied_index, turns: VecDeque::new() }
    }

    /// The number for an InitProducerId.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// The numbers for the next requests of a producer.
    pub fn turns(&self, producer: ProducerEpoch) -> Turns {
        self.turns.iter().find(|(known, _)| *known == producer).map(|(_, turns)| *turns).unwrap_or_default()
    }

    /// Notes the outcome of a request that `sender` has sent, before its response is.
    pub fn note(&mut self, sender: Option<ProducerEpoch>, outcome: &Result<TransactionProgress, ProduceError>) {
        match (outcome, sender) {
            (Ok(progress), _) => {
                self.index = self.index.max(progress.index);
                self.remember(progress.producer, progress.turns);
            }
            (Err(ProduceError::Refused(Refusal::Transaction(BadTransaction::LateInit { index }))), _) => {
                self.index = self.index.max(*index);
            }
            (Err(ProduceError::Refused(Refusal::Transaction(BadTransaction::OutOfTurn { turns }))), Some(sender)) => {
                self.remember(sender, *turns);
            }
            (Err(_), _) => {}
        }
    }

    fn remember(&mut self, producer: ProducerEpoch, turns: Turns) {
        self.turns.retain(|(known, _)| known.id != producer.id);
        self.turns.truncate(PRODUCERS_MAX - 1);
        self.turns.push_front((producer, turns));
    }
}
