//! The rules of transactions. All checks of a rule come before its first effect.

use super::{
    Ending, OpenTransaction, ProducerEpoch, TransactionChange, TransactionProgress, TransactionStatus, Transactional,
    Transactions, Turns,
};
use crate::State;
use crate::groups::TransactionOffsets;
use crate::refusal::{BadTransaction, Refusal};
use crate::topics::{DEFAULT_PARTITION, PartitionId, Placement};
use crate::transactions::Start;
use seedlog_records::ProducerSequence;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The last epoch in which a producer writes. A timeout must still be able to raise it.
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
                self.init(name, Init { named, new_id, timeout_ms, seen_index, index })?
            }
            TransactionChange::Begin { producer } => self.begin(name, producer, index)?,
            TransactionChange::Offsets { producer, turn, offsets } => {
                self.add_offsets(name, producer, turn, offsets, index)?
            }
            TransactionChange::End { producer, turn, ending } => self.end(name, producer, turn, ending)?,
            TransactionChange::Expire { index } => self.expire(name, index)?,
        };

        changed.changed_index = index;
        changed.changed_ms = self.ages.counted_ms();
        let progress = TransactionProgress { producer: changed.producer, turns: changed.turns, index };
        Arc::make_mut(&mut self.transactions).store(name, changed);
        Ok(progress)
    }

    fn init(&mut self, name: &str, init: Init) -> Result<Transactional, Refusal> {
        let Init { named, new_id, timeout_ms, seen_index, index } = init;
        if self.producers.contains(new_id) || self.transactions.name_of(new_id).is_some() {
            return Err(Refusal::ProducerExists);
        }
        let fresh = Transactional {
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
        let is_previous = named.is_some() && named == old.previous;
        if is_previous && old.producer.epoch <= EPOCH_MAX {
            return Ok(old);
        }
        if let Some(named) = named.filter(|named| !is_previous && *named != old.producer) {
            return Err(BadTransaction::Fenced { epoch: named.epoch, current: old.producer.epoch }.into());
        }

        self.close(&old, Ending::Abort);
        let producer = if old.producer.epoch < EPOCH_MAX { next_epoch(old.producer) } else { fresh.producer };
        Ok(Transactional { producer, transactions: old.transactions, ..fresh })
    }

    fn begin(&self, name: &str, producer: ProducerEpoch, index: u64) -> Result<Transactional, Refusal> {
        let mut own = self.transactions.current(name, producer)?.clone();
        if own.open().is_none() {
            let open =
                OpenTransaction { index, began_ms: self.time_ms, partitions: BTreeSet::new(), groups: BTreeSet::new() };
            own.status = TransactionStatus::Open(open);
            own.transactions = own.transactions.saturating_add(1);
        }
        Ok(own)
    }

    fn add_offsets(
        &mut self,
        name: &str,
        producer: ProducerEpoch,
        turn: u64,
        offsets: TransactionOffsets,
        index: u64,
    ) -> Result<Transactional, Refusal> {
        let mut own = self.transactions.current(name, producer)?.clone();
        let turns = own.turns;
        let open = own.open_mut().ok_or(BadTransaction::NotOpen)?;
        if turn != turns.offsets {
            return Err(BadTransaction::OutOfTurn { turns }.into());
        }

        open.groups.insert(offsets.group.clone());
        let now = self.now();
        Arc::make_mut(&mut self.groups).add_pending(producer.id, offsets, index, &self.topics, now)?;
        own.turns.offsets = turn.wrapping_add(1);
        Ok(own)
    }

    fn end(
        &mut self,
        name: &str,
        producer: ProducerEpoch,
        turn: u64,
        ending: Ending,
    ) -> Result<Transactional, Refusal> {
        let mut own = self.transactions.current(name, producer)?.clone();
        match own.status {
            TransactionStatus::Open(_) if turn != own.turns.end => {
                return Err(BadTransaction::OutOfTurn { turns: own.turns }.into());
            }
            TransactionStatus::Open(ref open) => {
                self.close(&own, ending);
                if ending == Ending::Abort {
                    self.forget_aborted_batches(producer.id, open);
                }
                own.status = TransactionStatus::Ended(ending);
            }
            // The retry of a request whose response was lost, or the abort of a transaction that never began.
            TransactionStatus::Ended(earlier) if earlier == ending => {}
            TransactionStatus::Empty if ending == Ending::Abort => {}
            TransactionStatus::Ended(_) | TransactionStatus::Empty => return Err(BadTransaction::NotOpen.into()),
        }

        // Also if nothing was open: the client continues after this response, so all other copies must be too old.
        own.turns.end = own.turns.end.wrapping_add(1);
        if ending == Ending::Abort {
            // A client may abort while its offsets are still on their way.
            own.turns.offsets = own.turns.offsets.wrapping_add(1);
        }
        Ok(own)
    }

    fn expire(&mut self, name: &str, index: u64) -> Result<Transactional, Refusal> {
        let old = self.transactions.get(name).cloned();
        let old = old.filter(|old| old.open().is_some_and(|open| open.index == index));
        let old = old.ok_or(BadTransaction::NotOpen)?;

        self.close(&old, Ending::Abort);
        Ok(Transactional {
            // Otherwise the producer could begin again, and commit the second half of its transaction.
            producer: next_epoch(old.producer),
            previous: Some(old.producer),
            status: TransactionStatus::Ended(Ending::Abort),
            turns: Turns::default(),
            ..old
        })
    }

    /// Aborts all open transactions, and forgets all transactional ids.
    pub fn reset_transactions(&mut self) {
        Arc::make_mut(&mut self.topics).note_reset();
        let old = std::mem::take(&mut self.transactions);
        for (_, transactional, _) in old.open() {
            self.close(transactional, Ending::Abort);
        }
    }

    /// Ends the open transaction, if there is one, in all its partitions and groups. This needs no further space.
    fn close(&mut self, transactional: &Transactional, ending: Ending) {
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

    /// After an abort, librdkafka gives the sequences of unacknowledged records to new records. If those counted as a
    /// repeat, the next transaction would commit without them.
    fn forget_aborted_batches(&mut self, producer_id: u64, aborted: &OpenTransaction) {
        for partition in &aborted.partitions {
            Arc::make_mut(&mut self.transactions).sequences.forget_batches(producer_id, *partition);
        }
    }

    /// Notes an appended batch of an open transaction.
    pub(crate) fn note_transactional_batch(&mut self, sent: ProducerSequence, placement: Placement) {
        let transactions = Arc::make_mut(&mut self.transactions);
        transactions.sequences.note(sent, placement, 0);

        let name = &transactions.names[&sent.id];
        let open = Arc::make_mut(&mut transactions.by_name[name]).open_mut();
        let open = open.expect("`decide` has just found the open transaction");
        if open.partitions.insert(placement.partition) {
            let start = Start { producer_id: sent.id, first_offset: placement.first_offset };
            Arc::make_mut(&mut self.topics).begin_transaction(placement.partition, start);
        }
    }
}

/// [`TransactionChange::Init`] in the entry `index`.
struct Init {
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
    pub fn current(&self, name: &str, producer: ProducerEpoch) -> Result<&Transactional, BadTransaction> {
        let own = self.get(name).filter(|own| own.producer.id == producer.id);
        let own = own.ok_or(BadTransaction::UnknownProducer)?;
        if producer.epoch != own.producer.epoch || producer.epoch > EPOCH_MAX {
            return Err(BadTransaction::Fenced { epoch: producer.epoch, current: own.producer.epoch });
        }
        Ok(own)
    }

    /// Checks the producer of a batch. `None` if the batch has nothing to do with transactions.
    pub(crate) fn writer_of(
        &self,
        producer: Option<ProducerSequence>,
        is_transactional: bool,
        partition: PartitionId,
    ) -> Result<Option<&Transactional>, BadTransaction> {
        let name = producer.and_then(|producer| self.name_of(producer.id));
        let Some((name, producer)) = name.zip(producer) else {
            return if is_transactional { Err(BadTransaction::UnknownProducer) } else { Ok(None) };
        };

        let own = self.current(name, ProducerEpoch { id: producer.id, epoch: producer.epoch })?;
        if !is_transactional {
            return Err(BadTransaction::PlainBatch);
        }
        if partition == DEFAULT_PARTITION {
            return Err(BadTransaction::DefaultTopic);
        }
        Ok(Some(own))
    }
}
