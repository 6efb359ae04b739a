//! The reference model: predicts the outcome of each entry, the state after it, and the content of each partition.
//!
//! It shares plain data types with the crates `state` and `log`, but calls none of their logic and repeats their
//! constants. It keeps every batch in a list, and computes sizes and positions from these lists.

mod access;
pub mod compaction;
mod groups;
pub mod partition;
mod producers;
mod topics;
mod transactions;

use bytes::Bytes;
use partition::{Frame, Partition};
use seedlog_state::cleaner::Relocation;
use seedlog_state::entry::{Append, EntryId};
use seedlog_state::groups::GroupChange;
use seedlog_state::history::Bookmark;
use seedlog_state::refusal::{BadTransaction, Refusal};
use seedlog_state::transactions::TransactionChange;
use seedlog_state::{Command, FeatureLevel, Outcome};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The content of an entry.
#[derive(Clone)]
pub enum Request {
    Blank,
    Membership(Bytes),
    Append(Append),
    Command(Command),
    Relocate { relocation: Relocation, body: Bytes, frames: Vec<Frame> },
}

#[derive(Clone, Default)]
pub struct Model {
    pub last: EntryId,
    pub time_ms: u64,
    pub counted_ms: u64,
    time_counts: Vec<TimeCount>,
    pub totals: Totals,
    pub membership: Bytes,
    pub membership_id: Option<EntryId>,
    run_id: u64,
    pub bookmark: Option<Bookmark>,
    pub topics: BTreeMap<u32, topics::Topic>,
    pub partitions: BTreeMap<u32, Rc<Partition>>,
    pub next_partition_id: u32,
    pub producers: BTreeMap<u64, producers::Producer>,
    pub transactional_ids: BTreeMap<String, transactions::TransactionalId>,
    pub groups: BTreeMap<String, groups::Group>,
    pub access: Rc<access::Access>,
}

/// The fields of `State` with the same names.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Totals {
    pub appended_records: u64,
    pub appended_end: u64,
    pub deleted_end: u64,
    pub relocated_end: u64,
    pub relocated_bytes: u64,
}

#[derive(Clone, Copy)]
struct TimeCount {
    counted_ms: u64,
    aging_end: u64,
}

fn require(holds: bool, refusal: impl Into<Refusal>) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(refusal.into()) }
}

impl Model {
    pub fn initial() -> Model {
        let mut model = Model::default();
        model.create_topic("default".into(), Default::default()).unwrap();
        model
    }

    /// The model after an entry, and the entry's outcome. A refusal discards all that the rules have changed.
    pub fn after(&self, id: EntryId, time_ms: u64, request: &Request) -> (Model, Outcome) {
        let unchanged = || Model { last: id, time_ms: time_ms.max(self.time_ms), ..self.clone() };
        let mut next = unchanged();
        match next.apply(request) {
            Ok(outcome) => (next, outcome),
            Err(refusal) => (unchanged(), Outcome::Refused(refusal)),
        }
    }

    /// The index before which all entries with records have at least this age.
    pub fn aged_index(&self, age_ms: u64) -> u64 {
        self.time_counts.iter().rfind(|it| self.counted_ms - it.counted_ms >= age_ms).map_or(0, |it| it.aging_end)
    }

    fn partition_mut(&mut self, id: u32) -> Result<&mut Partition, Refusal> {
        self.partitions.get_mut(&id).map(Rc::make_mut).ok_or(Refusal::UnknownTopic)
    }

    fn set_bookmark(&mut self) {
        self.bookmark = Some(Bookmark { run_id: self.run_id, term: self.last.term, index: self.last.index });
    }

    fn apply(&mut self, request: &Request) -> Result<Outcome, Refusal> {
        match request {
            Request::Blank => Ok(Outcome::Nothing),
            Request::Membership(payload) => {
                self.membership = payload.clone();
                self.membership_id = Some(self.last);
                Ok(Outcome::Nothing)
            }
            Request::Append(append) => self.append(append),
            Request::Command(command) => self.apply_command(command.clone()),
            Request::Relocate { relocation, frames, .. } => {
                let index = self.last.index;
                self.totals.relocated_end = index + 1;
                self.totals.relocated_bytes += relocation.bytes;
                self.partition_mut(relocation.partition)?.relocate(relocation, frames, index)
            }
        }
    }

    /// Follows the table of conditions in docs/internals/log.md.
    fn append(&mut self, append: &Append) -> Result<Outcome, Refusal> {
        let Append { partition, conditions, gap, ref batch } = *append;
        let count = gap + batch.span();
        let topic = self.topic_of(partition)?;
        let owner = self.transactional_sender(append)?;
        let duplicate = self.find_duplicate(append);
        if let Ok(Some(first_offset)) = duplicate {
            return Ok(Outcome::Repeated { first_offset, count });
        }
        require(owner.is_none_or(|it| it.open().is_some()), BadTransaction::NotOpen)?;
        topic.check_writer(conditions.mirror_claim, conditions.fencing_token)?;
        let bytes = batch.bytes().len();
        let max = topic.message_bytes_max();
        require(bytes <= max || conditions.mirror_claim.is_some(), Refusal::BatchTooLarge { bytes, max })?;
        duplicate?;
        let next = self.partitions[&partition].state.next_offset;
        let expected = conditions.expected_offset.unwrap_or(next);
        require(expected == next, Refusal::ExpectedOffset { expected, next })?;

        if count > 0 {
            let frame = Frame::appended(append, next, self.last, self.time_ms);
            self.partition_mut(partition)?.append(frame);
            self.remember_batch(append, next);
            self.totals.appended_records += u64::from(count);
            self.totals.appended_end = self.last.index + 1;
            self.set_bookmark();
        }
        Ok(Outcome::Appended { first_offset: next, count })
    }

    fn apply_command(&mut self, command: Command) -> Result<Outcome, Refusal> {
        if has_bookmark(&command) {
            self.set_bookmark();
        }
        match command {
            Command::CreateTopic { name, settings } => return self.create_topic(name, settings),
            Command::SetTopic { topic, change } => return self.set_topic(topic, change),
            Command::DeleteTopic { topic } => return self.delete_topic(topic),
            Command::Trim(points) => return Ok(self.trim(points)),
            Command::ApplyRetention(mut points) => {
                points.retain(|(id, _, limits)| self.topic_of(*id).is_ok_and(|it| it.retention() == *limits));
                return Ok(self.trim(points.into_iter().map(|(id, offset, _)| (id, offset)).collect()));
            }
            Command::ContinueAt {
                partition,
                offset,
                expected_offset,
                fencing_token,
                mirror_claim,
                source_clean_end,
            } => {
                self.topic_of(partition)?.check_writer(Some(mirror_claim), fencing_token)?;
                self.partition_mut(partition)?.continue_at(offset, expected_offset, source_clean_end)?;
                self.totals.deleted_end = self.last.index + 1;
            }
            Command::CountTime { term, .. } | Command::RaiseLevel { term, .. } if term != self.last.term => {}
            Command::CountTime { ms, .. } => {
                self.counted_ms += ms;
                let aging_end = self.totals.appended_end.max(self.totals.relocated_end);
                self.time_counts.push(TimeCount { counted_ms: self.counted_ms, aging_end });
                return Ok(Outcome::TimeCounted { ms });
            }
            Command::RaiseLevel { .. } => return Ok(Outcome::LevelRaised { level: FeatureLevel::FIRST }),
            Command::NewRun { run_id } => self.run_id = self.run_id.wrapping_add(run_id),
            Command::RegisterProducer { id } => {
                require(!self.producers.contains_key(&id), Refusal::ProducerExists)?;
                self.producers.insert(id, producers::Producer::registered(self.counted_ms));
            }
            Command::ForgetProducers { before_ms } => self.producers.retain(|_, it| it.active_ms >= before_ms),
            Command::Group { name, change } => self.change_group(name, change)?,
            Command::ExpireGroups { idle_ms, without_offsets_ms } => self.expire_groups(idle_ms, without_offsets_ms),
            Command::Transaction { name, change } => return self.change_transaction(name, change),
            Command::ForgetTransactionalIds { producer_ids, seen_index } => self.transactional_ids.retain(|_, it| {
                it.open().is_some() || it.changed_index > seen_index || !producer_ids.contains(&it.producer.id)
            }),
            Command::ResetTransactions => self.reset_transactions(),
            Command::Access(update) => Rc::make_mut(&mut self.access).update(update)?,
            other => unreachable!("no step proposes {other:?}"),
        }
        Ok(Outcome::Nothing)
    }

    fn trim(&mut self, points: Vec<(u32, u64)>) -> Outcome {
        self.totals.deleted_end = self.last.index + 1;
        let mut first_offsets = Vec::new();
        for (id, offset) in points {
            if let Ok(partition) = self.partition_mut(id) {
                partition.trim(offset);
            }
            first_offsets.push(self.partitions.get(&id).map(|it| it.state.first_offset));
        }
        Outcome::Trimmed(first_offsets)
    }
}

fn has_bookmark(command: &Command) -> bool {
    match command {
        Command::CreateTopic { .. } | Command::SetTopic { .. } | Command::DeleteTopic { .. } => true,
        Command::Trim(_) | Command::ApplyRetention(_) | Command::ContinueAt { .. } | Command::ResetTransactions => true,
        Command::Group { change, .. } => matches!(change, GroupChange::CommitOffsets { .. } | GroupChange::Delete),
        Command::Transaction { change, .. } => {
            !matches!(change, TransactionChange::Begin { .. } | TransactionChange::Offsets { .. })
        }
        _ => false,
    }
}
