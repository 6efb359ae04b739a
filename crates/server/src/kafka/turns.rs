//! Protects transactions from delayed requests by giving each request a number, its *turn*.
//!
//! Kafka's EndTxn does not say which transaction it ends, so a delayed duplicate could end the next one halfway
//! (KAFKA-17754). The node therefore proposes each request with the turn that its *connection* last saw, and the state
//! machine refuses an outdated turn. The refusal tells the connection the current turn, so a live client succeeds when
//! it retries. A request on an abandoned connection is never retried.
//!
//! A turn must never be read from the node's state, because that would make a delayed duplicate look current.

use seedlog_raft::ProposeError;
use seedlog_state::refusal::{BadTransaction, Refusal};
use seedlog_state::transactions::{ProducerEpoch, TransactionProgress, Turns};
use std::collections::VecDeque;

/// How many producers a connection remembers; a proxy may use one connection for many. An evicted producer just needs
/// one retry.
const PRODUCERS_MAX: usize = 1024;

/// The turns that one connection has learned from the outcomes of its own requests.
pub struct ConnectionTurns {
    index: u64,
    /// The most recently used producer comes first.
    turns: VecDeque<(ProducerEpoch, Turns)>,
}

impl ConnectionTurns {
    /// `applied_index` is the node's last applied entry when the connection begins.
    pub fn new(applied_index: u64) -> ConnectionTurns {
        ConnectionTurns { index: applied_index, turns: VecDeque::new() }
    }

    /// The highest Raft index that the connection has seen. It takes the place of a turn for InitProducerId.
    pub fn seen_index(&self) -> u64 {
        self.index
    }

    /// The turns for the next requests of `producer`.
    pub fn of_producer(&self, producer: ProducerEpoch) -> Turns {
        self.turns.iter().find(|(known, _)| *known == producer).map(|(_, turns)| *turns).unwrap_or_default()
    }

    /// Learns from the outcome of a request of `sender`. Call this before the response is sent.
    pub fn record_outcome(
        &mut self,
        sender: Option<ProducerEpoch>,
        outcome: &Result<TransactionProgress, ProposeError>,
    ) {
        match (outcome, sender) {
            (Ok(progress), _) => {
                self.index = self.index.max(progress.index);
                self.remember(progress.producer, progress.turns);
            }
            (Err(ProposeError::Refused(Refusal::Transaction(BadTransaction::LateInit { index }))), _) => {
                self.index = self.index.max(*index);
            }
            (Err(ProposeError::Refused(Refusal::Transaction(BadTransaction::OutOfTurn { turns }))), Some(sender)) => {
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
