//! Applies transaction commands and transactional batches to the state.
//!
//! Each command has a function that validates it and returns the new state of its transactional id. All checks come
//! before the first change, so a refused command has no effect. [`Turns`] explains how delayed requests are detected.

use super::{
    OpenTransaction, ProducerEpoch, TransactionChange, TransactionEnding, TransactionProgress, TransactionStatus,
    TransactionalProducer, Transactions, Turns,
};
use crate::State;
use crate::groups::TransactionOffsets;
use crate::refusal::{BadTransaction, Refusal};
use crate::topics::{DEFAULT_PARTITION, PartitionId, Placement};
use crate::transactions::TransactionStart;
use seedlog_records::ProducerSequence;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The highest epoch in which a producer may write. One more is kept free, so that a timeout can still fence it.
const EPOCH_MAX: u16 = ProducerSequence::EPOCH_MAX - 1;

impl State {
    /// Applies the change in the entry `index` to the transactional id `name`.
    pub(crate) fn change_transaction(
        &mut self,
        name: &str,
        change: TransactionChange,
        index: u64,
    ) -> Result<TransactionProgress, Refusal> {
        let mut changed = match change {
            TransactionChange::Init { named, new_id, timeout_ms, seen_index } => {
                self.init_producer(name, InitParams { named, new_id, timeout_ms, seen_index, index })?
            }
            TransactionChange::Begin { producer } => self.begin_transaction(name, producer, index)?,
            TransactionChange::Offsets { producer, turn, offsets } => {
                self.add_offsets(name, producer, turn, offsets, index)?
            }
            TransactionChange::End { producer, turn, ending } => self.end_transaction(name, producer, turn, ending)?,
            TransactionChange::Expire { index: begin_index } => self.expire_transaction(name, begin_index)?,
        };

        changed.changed_index = index;
        changed.changed_ms = self.ages.counted_ms();
        let progress = TransactionProgress { producer: changed.producer, turns: changed.turns, index };
        Arc::make_mut(&mut self.transactions).store(name, changed);
        Ok(progress)
    }

    fn init_producer(&mut self, name: &str, init: InitParams) -> Result<TransactionalProducer, Refusal> {
        let InitParams { named, new_id, timeout_ms, seen_index, index } = init;
        if self.producers.contains(new_id) || self.transactions.name_of(new_id).is_some() {
            return Err(Refusal::ProducerExists);
        }
        let fresh = TransactionalProducer {
            producer: ProducerEpoch { id: new_id, epoch: 0 },
            previous: named,
            timeout_ms,
            status: TransactionStatus::Empty,
            turns: Turns::default(),
            init_index: index,
            changed_index: index,
            changed_ms: 0,
            transactions: 0,
        };
        let Some(old) = self.transactions.get(name).cloned() else { return Ok(fresh) };

        // A delayed copy must not abort a transaction that its client has begun since.
        if old.init_index > seen_index {
            return Err(BadTransaction::LateInit { index }.into());
        }
        // A caller with the previous epoch is retrying, or recovering from a timeout. It gets the current epoch
        // (KIP-360).
        let is_previous = named.is_some() && named == old.previous;
        if is_previous && old.producer.epoch <= EPOCH_MAX {
            return Ok(old);
        }
        if let Some(named) = named
            && !is_previous
            && named != old.producer
        {
            return Err(BadTransaction::Fenced { epoch: named.epoch, current: old.producer.epoch }.into());
        }

        self.close_open_transaction(&old, TransactionEnding::Abort);
        let producer = if old.producer.epoch < EPOCH_MAX { next_epoch(old.producer) } else { fresh.producer };
        Ok(TransactionalProducer { producer, transactions: old.transactions, ..fresh })
    }

    fn begin_transaction(
        &self,
        name: &str,
        producer: ProducerEpoch,
        index: u64,
    ) -> Result<TransactionalProducer, Refusal> {
        let mut id_state = self.transactions.current(name, producer)?.clone();
        if id_state.open().is_none() {
            let open =
                OpenTransaction { index, began_ms: self.time_ms, partitions: BTreeSet::new(), groups: BTreeSet::new() };
            id_state.status = TransactionStatus::Open(open);
            id_state.transactions = id_state.transactions.saturating_add(1);
        }
        Ok(id_state)
    }

    fn add_offsets(
        &mut self,
        name: &str,
        producer: ProducerEpoch,
        turn: u64,
        offsets: TransactionOffsets,
        index: u64,
    ) -> Result<TransactionalProducer, Refusal> {
        let mut id_state = self.transactions.current(name, producer)?.clone();
        let turns = id_state.turns;
        let open = id_state.open_mut().ok_or(BadTransaction::NotOpen)?;
        if turn != turns.offsets {
            return Err(BadTransaction::OutOfTurn { turns }.into());
        }

        open.groups.insert(offsets.group.clone());
        let now = self.now();
        Arc::make_mut(&mut self.groups).add_pending(producer.id, offsets, index, &self.topics, now)?;
        id_state.turns.offsets = turn.wrapping_add(1);
        Ok(id_state)
    }

    fn end_transaction(
        &mut self,
        name: &str,
        producer: ProducerEpoch,
        turn: u64,
        ending: TransactionEnding,
    ) -> Result<TransactionalProducer, Refusal> {
        let mut id_state = self.transactions.current(name, producer)?.clone();
        match id_state.status {
            TransactionStatus::Open(_) if turn != id_state.turns.end => {
                return Err(BadTransaction::OutOfTurn { turns: id_state.turns }.into());
            }
            TransactionStatus::Open(ref open) => {
                self.close_open_transaction(&id_state, ending);
                if ending == TransactionEnding::Abort {
                    self.forget_aborted_batches(producer.id, open);
                }
                id_state.status = TransactionStatus::Ended(ending);
            }
            // The retry of a request whose response was lost, or the abort of a transaction that never began.
            TransactionStatus::Ended(earlier) if earlier == ending => {}
            TransactionStatus::Empty if ending == TransactionEnding::Abort => {}
            TransactionStatus::Ended(_) | TransactionStatus::Empty => return Err(BadTransaction::NotOpen.into()),
        }

        // Advance the turn even if no transaction was open. The client moves on after this response, so any other copy
        // of the request must become invalid.
        id_state.turns.end = id_state.turns.end.wrapping_add(1);
        if ending == TransactionEnding::Abort {
            // Also invalidate any offsets of the aborted transaction that are still in flight.
            id_state.turns.offsets = id_state.turns.offsets.wrapping_add(1);
        }
        Ok(id_state)
    }

    /// Aborts the transaction that the entry `begin_index` began, if it is still open.
    fn expire_transaction(&mut self, name: &str, begin_index: u64) -> Result<TransactionalProducer, Refusal> {
        let old = match self.transactions.get(name) {
            Some(old) if old.open().is_some_and(|open| open.index == begin_index) => old.clone(),
            _ => return Err(BadTransaction::NotOpen.into()),
        };

        self.close_open_transaction(&old, TransactionEnding::Abort);
        Ok(TransactionalProducer {
            // Fence the producer. Otherwise it could begin again, and commit only the second half of its transaction.
            producer: next_epoch(old.producer),
            previous: Some(old.producer),
            status: TransactionStatus::Ended(TransactionEnding::Abort),
            turns: Turns::default(),
            ..old
        })
    }

    /// Aborts all open transactions, and forgets all transactional ids.
    pub fn reset_transactions(&mut self) {
        Arc::make_mut(&mut self.topics).note_reset();
        let old = std::mem::take(&mut self.transactions);
        for (_, transactional, _) in old.open() {
            self.close_open_transaction(transactional, TransactionEnding::Abort);
        }
        self.recount_shrunk_tables();
    }

    /// Ends the open transaction, if there is one, in all its partitions and groups. This needs no further space.
    fn close_open_transaction(&mut self, transactional: &TransactionalProducer, ending: TransactionEnding) {
        let Some(open) = transactional.open() else { return };
        let producer_id = transactional.producer.id;
        for partition in &open.partitions {
            Arc::make_mut(&mut self.topics).end_transaction(*partition, producer_id, ending);
        }
        let now = self.now();
        for group in &open.groups {
            Arc::make_mut(&mut self.groups).end_transaction(group, producer_id, ending, now);
        }
    }

    /// Stops treating the aborted batches as candidates for duplicates. After an abort, librdkafka reuses the sequences
    /// of unacknowledged records; if the new records were taken for duplicates, the next transaction would commit
    /// without them.
    fn forget_aborted_batches(&mut self, producer_id: u64, aborted: &OpenTransaction) {
        for partition in &aborted.partitions {
            Arc::make_mut(&mut self.transactions).sequences.forget_batches(producer_id, *partition);
        }
    }

    /// Notes an appended batch of an open transaction.
    pub(crate) fn note_transactional_batch(&mut self, sent: ProducerSequence, placement: Placement) {
        let transactions = Arc::make_mut(&mut self.transactions);
        transactions.sequences.note_batch(sent, placement, 0);

        let name = &transactions.names[&sent.id];
        let open = Arc::make_mut(&mut transactions.by_name[name]).open_mut();
        let open = open.expect("`decide` has just found the open transaction");
        if open.partitions.insert(placement.partition) {
            let start = TransactionStart { producer_id: sent.id, first_offset: placement.first_offset };
            Arc::make_mut(&mut self.topics).begin_transaction(placement.partition, start);
        }
    }
}

/// The fields of [`TransactionChange::Init`], and the index of its entry.
struct InitParams {
    named: Option<ProducerEpoch>,
    new_id: u64,
    timeout_ms: u32,
    seen_index: u64,
    index: u64,
}

fn next_epoch(producer: ProducerEpoch) -> ProducerEpoch {
    ProducerEpoch { epoch: producer.epoch.saturating_add(1), ..producer }
}

impl Transactions {
    /// The state of the id `name`, if `producer` is its current producer.
    ///
    /// # Errors
    /// If the id is unknown or has another producer id, or if the epoch is not the current one.
    pub fn current(&self, name: &str, producer: ProducerEpoch) -> Result<&TransactionalProducer, BadTransaction> {
        let id_state = self.get(name).filter(|id_state| id_state.producer.id == producer.id);
        let id_state = id_state.ok_or(BadTransaction::UnknownProducer)?;
        if producer.epoch != id_state.producer.epoch || producer.epoch > EPOCH_MAX {
            return Err(BadTransaction::Fenced { epoch: producer.epoch, current: id_state.producer.epoch });
        }
        Ok(id_state)
    }

    /// Checks the producer of a batch. `None` if the batch has nothing to do with transactions.
    pub(crate) fn check_batch_producer(
        &self,
        producer: Option<ProducerSequence>,
        is_transactional: bool,
        partition: PartitionId,
    ) -> Result<Option<&TransactionalProducer>, BadTransaction> {
        let name = producer.and_then(|producer| self.name_of(producer.id));
        let Some((name, producer)) = name.zip(producer) else {
            return if is_transactional { Err(BadTransaction::UnknownProducer) } else { Ok(None) };
        };

        let id_state = self.current(name, ProducerEpoch { id: producer.id, epoch: producer.epoch })?;
        if !is_transactional {
            return Err(BadTransaction::PlainBatch);
        }
        if partition == DEFAULT_PARTITION {
            return Err(BadTransaction::DefaultTopic);
        }
        Ok(Some(id_state))
    }
}
