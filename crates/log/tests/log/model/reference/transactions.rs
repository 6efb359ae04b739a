//! Transactional ids, by the rules of docs/internals/transactions.md.

use super::producers::Producer;
use super::{Model, require};
use seedlog_state::Outcome;
use seedlog_state::entry::Append;
use seedlog_state::refusal::{BadTransaction, Refusal};
use seedlog_state::transactions::TransactionEnding::{self, Abort};
use seedlog_state::transactions::{
    OpenTransaction, ProducerEpoch, TransactionChange, TransactionProgress, TransactionStatus, Turns,
};
use std::rc::Rc;

#[derive(Clone)]
pub struct TransactionalId {
    pub producer: ProducerEpoch,
    /// The earlier producer that may still ask for the current epoch.
    predecessor: Option<ProducerEpoch>,
    pub timeout_ms: u32,
    pub status: TransactionStatus,
    pub turns: Turns,
    pub init_index: u64,
    pub changed_index: u64,
    pub changed_ms: u64,
    pub sequences: Producer,
}

impl TransactionalId {
    fn new(producer: ProducerEpoch, predecessor: Option<ProducerEpoch>, timeout_ms: u32, init_index: u64) -> Self {
        TransactionalId {
            producer,
            predecessor,
            timeout_ms,
            status: TransactionStatus::Empty,
            turns: Turns::default(),
            init_index,
            changed_index: 0,
            changed_ms: 0,
            sequences: Producer::registered(0),
        }
    }

    pub fn open(&self) -> Option<&OpenTransaction> {
        if let TransactionStatus::Open(open) = &self.status { Some(open) } else { None }
    }

    pub(super) fn open_mut(&mut self) -> Option<&mut OpenTransaction> {
        if let TransactionStatus::Open(open) = &mut self.status { Some(open) } else { None }
    }

    pub fn bytes(&self, name: &str) -> usize {
        let group_bytes = self.open().map_or(0, |open| open.groups.iter().map(|group| 8 + group.len()).sum());
        128 + name.len() + group_bytes + self.sequences.bytes()
    }

    fn check_not_fenced(&self, given: ProducerEpoch) -> Result<(), Refusal> {
        require(given == self.producer, BadTransaction::Fenced { epoch: given.epoch, current: self.producer.epoch })
    }

    fn next_epoch(&self) -> ProducerEpoch {
        ProducerEpoch { epoch: self.producer.epoch + 1, ..self.producer }
    }
}

fn owned_by(known: Option<TransactionalId>, producer: ProducerEpoch) -> Result<TransactionalId, Refusal> {
    let owner = known.filter(|it| it.producer.id == producer.id).ok_or(BadTransaction::UnknownProducer)?;
    owner.check_not_fenced(producer)?;
    Ok(owner)
}

impl Model {
    pub(super) fn owner_of(&self, producer_id: u64) -> Option<&TransactionalId> {
        self.transactional_ids.values().find(|it| it.producer.id == producer_id)
    }

    pub(super) fn transactional_sender(&self, append: &Append) -> Result<Option<&TransactionalId>, Refusal> {
        let Some(sent) = append.batch.producer() else { return Ok(None) };
        let Some(owner) = self.owner_of(sent.id) else {
            require(!append.batch.is_transactional(), BadTransaction::UnknownProducer)?;
            return Ok(None);
        };
        owner.check_not_fenced(ProducerEpoch { id: sent.id, epoch: sent.epoch })?;
        require(append.batch.is_transactional(), BadTransaction::PlainBatch)?;
        require(append.partition != 0, BadTransaction::DefaultTopic)?;
        Ok(Some(owner))
    }

    pub(super) fn change_transaction(&mut self, name: String, change: TransactionChange) -> Result<Outcome, Refusal> {
        let index = self.last.index;
        let known = self.transactional_ids.get(&name).cloned();
        let mut owner = match change {
            TransactionChange::Init { named, new_id, timeout_ms, seen_index } => {
                require(self.sequences_of(new_id).is_none(), Refusal::ProducerExists)?;
                match known {
                    None => TransactionalId::new(ProducerEpoch { id: new_id, epoch: 0 }, named, timeout_ms, index),
                    Some(old) if seen_index < old.init_index => return Err(BadTransaction::LateInit { index }.into()),
                    Some(old) if named.is_some() && named == old.predecessor => old,
                    Some(mut old) => {
                        old.check_not_fenced(named.unwrap_or(old.producer))?;
                        self.close_transaction(&mut old, Abort);
                        TransactionalId::new(old.next_epoch(), named, timeout_ms, index)
                    }
                }
            }
            TransactionChange::Begin { producer } => {
                let mut owner = owned_by(known, producer)?;
                if owner.open().is_none() {
                    let began_ms = self.time_ms;
                    let open = OpenTransaction { index, began_ms, partitions: [].into(), groups: [].into() };
                    owner.status = TransactionStatus::Open(open);
                }
                owner
            }
            TransactionChange::Offsets { producer, turn, offsets } => {
                let mut owner = owned_by(known, producer)?;
                let open = owner.open_mut().ok_or(BadTransaction::NotOpen)?;
                open.groups.insert(offsets.group.clone());
                require(turn == owner.turns.offsets, BadTransaction::OutOfTurn { turns: owner.turns })?;
                self.add_pending_offsets(producer.id, offsets)?;
                owner.turns.offsets += 1;
                owner
            }
            TransactionChange::End { producer, turn, ending } => {
                let mut owner = owned_by(known, producer)?;
                let turns = owner.turns;
                match owner.status {
                    TransactionStatus::Open(_) => require(turn == turns.end, BadTransaction::OutOfTurn { turns })?,
                    TransactionStatus::Ended(earlier) => require(ending == earlier, BadTransaction::NotOpen)?,
                    TransactionStatus::Empty => require(ending == Abort, BadTransaction::NotOpen)?,
                }
                self.close_transaction(&mut owner, ending);
                owner.turns = Turns { end: turns.end + 1, offsets: turns.offsets + u64::from(ending == Abort) };
                owner
            }
            TransactionChange::Expire { index } => {
                let mut old = known.ok_or(BadTransaction::NotOpen)?;
                require(old.open().is_some_and(|open| open.index == index), BadTransaction::NotOpen)?;
                self.close_transaction(&mut old, Abort);
                let new = TransactionalId::new(old.next_epoch(), Some(old.producer), old.timeout_ms, old.init_index);
                TransactionalId { status: old.status, ..new }
            }
        };
        owner.changed_index = index;
        owner.changed_ms = self.counted_ms;
        let progress = TransactionProgress { producer: owner.producer, turns: owner.turns, index };
        self.transactional_ids.insert(name, owner);
        Ok(Outcome::Transaction(progress))
    }

    fn close_transaction(&mut self, owner: &mut TransactionalId, ending: TransactionEnding) {
        let Some(open) = owner.open().cloned() else { return };
        owner.status = TransactionStatus::Ended(ending);
        for id in open.partitions {
            self.partition_mut(id).unwrap().end_transaction(owner.producer.id, ending);
            for batch in owner.sequences.batches.get_mut(&id).unwrap() {
                batch.precedes_abort |= ending == Abort;
            }
        }
        for name in open.groups {
            if let Some(group) = self.groups.get_mut(&name) {
                group.end_transaction(owner.producer.id, ending, self.counted_ms);
            }
        }
    }

    pub(super) fn reset_transactions(&mut self) {
        for partition in self.partitions.values_mut() {
            let state = &mut Rc::make_mut(partition).state;
            state.first_reset_offset = state.first_reset_offset.or(state.first_open_offset);
        }
        for mut owner in std::mem::take(&mut self.transactional_ids).into_values() {
            self.close_transaction(&mut owner, Abort);
        }
    }
}
