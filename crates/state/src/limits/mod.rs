//! How far a leader lets the state grow.
//!
//! The limits follow the leader's memory, so the leader checks them before it proposes an entry. The state machine
//! never does: nodes with any memory compute the same state. Only growth is refused, so a leader with less memory keeps
//! what exists. Newcomers are refused first, which leaves room for the producers and groups that were admitted.

pub(crate) mod usage;

pub use usage::{Limit, Usage, User};

use crate::entry::{AppendHeader, Decoded};
use crate::groups::{GroupChange, Groups};
use crate::producers::PRODUCER_BYTES;
use crate::refusal::{BadGroup, BadTopic, BadTransaction, Refusal};
use crate::topics::TOPIC_PARTITIONS_MAX;
use crate::transactions::TransactionChange;
use crate::{Command, State};
use std::ops::{AddAssign, SubAssign};

/// A change of a group must fit into a message of 8 MiB.
pub const GROUP_BYTES_MAX: usize = 8_000_000;

/// The last quarter of the limit of ranges is for partitions with fewer ranges than this. So one application that
/// aborts all the time does not stop the others.
const FEW_RANGES: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateLimits {
    /// The topic `default` and its partition do not count.
    pub topics: usize,
    pub partitions: usize,
    /// For [`Producers::bytes`](crate::producers::Producers::bytes).
    pub producer_bytes: usize,
    /// A producer can be forgotten when the sum of the time counts has grown by more than this since its last batch.
    pub producer_idle_ms: u64,
    pub groups: usize,
    /// For [`Groups::bytes`].
    pub group_bytes: usize,
    pub extents: usize,
    /// How many distinct dirty keys one compaction pass covers.
    pub compaction_keys: usize,
    /// For [`Transactions::bytes`](crate::transactions::Transactions::bytes).
    pub transaction_bytes: usize,
    /// A transactional id is forgotten when the sum of the time counts has grown by more than this since its last use.
    pub transactional_id_idle_ms: u64,
    /// For [`Topics::ranges`](crate::topics::Topics::ranges).
    pub ranges: usize,
}

/// What entries add to the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Growth {
    topics: usize,
    partitions: usize,
    producer_bytes: usize,
    groups: usize,
    group_bytes: usize,
    transaction_bytes: usize,
    ranges: usize,
}

/// The part of a limit that new producers or new groups may fill.
pub(crate) fn for_newcomers(bytes: usize) -> usize {
    bytes / 4 * 3
}

impl StateLimits {
    /// The most bytes of one group.
    pub fn one_group_bytes(&self) -> usize {
        (self.group_bytes / 4).min(GROUP_BYTES_MAX)
    }

    /// Returns what an entry adds to `state`. `pending` is the growth of the entries that are proposed and not applied.
    ///
    /// # Errors
    /// The limit that the entry would exceed.
    pub fn admit(&self, state: &State, entry: &Decoded, pending: Growth) -> Result<Growth, Refusal> {
        match entry {
            Decoded::Records(append) if append.is_transactional => Ok(self.admit_batch(state, append, pending)?),
            Decoded::Records(append) => {
                let Some(producer) = append.producer else { return Ok(Growth::default()) };
                let bytes = state.producers.growth(producer.id, append.partition);
                // The state machine refuses any other batch of an unknown producer, and its error is the more useful
                // one.
                if bytes == 0 || !(append.conditions.any_start || state.producers.contains(producer.id)) {
                    return Ok(Growth::default());
                }
                self.admit_producer(state, producer.id, bytes, pending)
            }
            Decoded::Command(command) => self.admit_command(state, command, pending),
            Decoded::Other => Ok(Growth::default()),
        }
    }

    /// As [`StateLimits::admit`].
    ///
    /// # Errors
    /// The limit that the command would exceed.
    pub fn admit_command(&self, state: &State, command: &Command, pending: Growth) -> Result<Growth, Refusal> {
        Ok(match command {
            Command::CreateTopic { name, .. } if state.topics.find(name).is_some() => Growth::default(),
            Command::CreateTopic { settings, .. } => {
                if state.topics.created_topics() + pending.topics >= self.topics {
                    return Err(BadTopic::TooManyTopics { max: self.topics }.into());
                }
                let growth = self.admit_partitions(state, 0, settings.partitions.unwrap_or(1), pending)?;
                Growth { topics: 1, ..growth }
            }
            Command::SetTopic { topic, change } => match state.topics.get(*topic).zip(change.partitions) {
                Some((topic, wanted)) => self.admit_partitions(state, topic.partitions.len(), wanted, pending)?,
                None => Growth::default(),
            },
            Command::RegisterProducer { id } => self.admit_producer(state, *id, PRODUCER_BYTES, pending)?,
            Command::Group { name, change } => match state.groups.needed_for(name, change) {
                // A group without members reserves nothing for them, so offsets leave an eighth for their return.
                Some(bytes) if matches!(change, GroupChange::CommitOffsets { .. }) => {
                    self.admit_group_within(self.group_bytes / 8 * 7, &state.groups, name, bytes, pending)?
                }
                Some(bytes) => self.admit_group(&state.groups, name, bytes, pending)?,
                None => Growth::default(),
            },
            Command::Transaction { name, change } => self.admit_transaction(state, name, change, pending)?,
            // These limits do not depend on memory, so the state machine checks them.
            Command::Access(_) => Growth::default(),
            // The leader keeps to the limit of extents when it plans a relocation.
            Command::Relocate(_)
            | Command::DeleteTopic { .. }
            | Command::Trim(_)
            | Command::ContinueAt { .. }
            | Command::CountTime { .. }
            | Command::RaiseLevel { .. }
            | Command::ExpireGroups { .. }
            | Command::ApplyRetention(_)
            | Command::ForgetProducers { .. }
            | Command::ForgetTransactionalIds { .. }
            | Command::ResetTransactions
            | Command::NewRun { .. } => Growth::default(),
            #[cfg(feature = "next_version")]
            Command::Next => Growth::default(),
        })
    }

    fn admit_partitions(
        &self,
        state: &State,
        existing: usize,
        wanted: u32,
        pending: Growth,
    ) -> Result<Growth, BadTopic> {
        if wanted > TOPIC_PARTITIONS_MAX {
            return Err(BadTopic::TooWide { wanted, max: TOPIC_PARTITIONS_MAX });
        }
        let partitions = (wanted as usize).saturating_sub(existing);
        let all = state.topics.created_partitions() + pending.partitions + partitions;
        if partitions > 0 && all > self.partitions {
            return Err(BadTopic::TooManyPartitions { wanted: all as u64, max: self.partitions });
        }
        Ok(Growth { partitions, ..Growth::default() })
    }

    fn admit_producer(&self, state: &State, id: u64, bytes: usize, pending: Growth) -> Result<Growth, Refusal> {
        let check = |used: usize, max: usize| {
            let total = used + pending.producer_bytes + bytes;
            if total > max { Err(Refusal::ProducerLimit { bytes: total, max }) } else { Ok(()) }
        };

        if !state.producers.contains(id) {
            // Idle producers do not block a new one: the leader forgets them at its next check.
            let active_bytes = state.producers.active_bytes(self.active_since_ms(state));
            check(active_bytes, for_newcomers(self.producer_bytes))?;
        }
        check(state.producers.bytes(), self.producer_bytes)?;
        Ok(Growth { producer_bytes: bytes, ..Growth::default() })
    }

    /// The first batch of a transaction in a partition takes the range that an abort would need.
    fn admit_batch(&self, state: &State, append: &AppendHeader, pending: Growth) -> Result<Growth, BadTransaction> {
        let Some(producer) = append.producer else { return Ok(Growth::default()) };
        let own = state.topics.ranges_of(append.partition);
        if own.is_some_and(|ranges| ranges.is_open(producer.id)) {
            return Ok(Growth::default());
        }

        let has_few = own.is_none_or(|ranges| ranges.len() < FEW_RANGES);
        let max = if has_few { self.ranges } else { for_newcomers(self.ranges) };
        if state.topics.ranges() + pending.ranges >= max {
            return Err(BadTransaction::RangeLimit { max });
        }

        let transaction_bytes = state.transactions.sequences().growth(producer.id, append.partition);
        check_transaction_bytes(state, transaction_bytes, pending, self.transaction_bytes)?;
        Ok(Growth { transaction_bytes, ranges: 1, ..Growth::default() })
    }

    /// Pending offsets take the space of the committed ones, so that the end of a transaction needs none.
    fn admit_transaction(
        &self,
        state: &State,
        name: &str,
        change: &TransactionChange,
        pending: Growth,
    ) -> Result<Growth, Refusal> {
        let transaction_bytes = state.transactions.growth(name, change);
        let is_new = state.transactions.get(name).is_none();
        let max = if is_new { self.new_transactional_ids_bytes() } else { self.transaction_bytes };
        check_transaction_bytes(state, transaction_bytes, pending, max)?;

        let mut growth = Growth::default();
        if let TransactionChange::Offsets { offsets, .. } = change {
            let bytes = state.groups.needed_for_pending(offsets);
            growth =
                self.admit_group_within(self.group_bytes / 8 * 7, &state.groups, &offsets.group, bytes, pending)?;
        }
        Ok(Growth { transaction_bytes, ..growth })
    }

    /// New ids may fill the state up to here. The leader begins to forget idle ids earlier.
    pub(crate) fn new_transactional_ids_bytes(&self) -> usize {
        self.transaction_bytes / 8 * 7
    }

    /// The producers whose transactional ids have been idle for too long. Visits all ids.
    pub fn idle_transactional_ids(&self, state: &State) -> Vec<u64> {
        let since_ms = state.ages.counted_ms().saturating_sub(self.transactional_id_idle_ms);
        state.transactions.idle_since(since_ms).collect()
    }

    /// The producers whose transactional ids must make space for new ones. They free an eighth of the limit more, so
    /// that this is seldom needed.
    pub fn evicted_transactional_ids(&self, state: &State) -> Vec<u64> {
        let bytes_max = for_newcomers(self.transaction_bytes);
        if state.transactions.bytes() <= bytes_max {
            return Vec::new();
        }
        state.transactions.evictions(bytes_max - self.transaction_bytes / 8)
    }

    /// Above this number of ranges, the leader removes the batches of aborted transactions.
    pub fn ranges_without_cleaning(&self) -> usize {
        self.ranges / 20
    }

    /// Checks that the group `name`, which need not exist, may have `bytes` besides its current offsets.
    ///
    /// # Errors
    /// The limit that the group would exceed.
    pub fn admit_group(&self, groups: &Groups, name: &str, bytes: usize, pending: Growth) -> Result<Growth, BadGroup> {
        self.admit_group_within(self.group_bytes, groups, name, bytes, pending)
    }

    /// `all_max` is the limit for all groups if this one exists.
    fn admit_group_within(
        &self,
        all_max: usize,
        groups: &Groups,
        name: &str,
        bytes: usize,
        pending: Growth,
    ) -> Result<Growth, BadGroup> {
        let size = groups.size_with(name, bytes);
        let existing = groups.get(name);
        let group_bytes = size.saturating_sub(existing.map_or(0, |group| group.reserved_bytes));
        if group_bytes == 0 {
            return Ok(Growth::default());
        }
        if existing.is_none() && groups.len() + pending.groups >= self.groups {
            return Err(BadGroup::TooManyGroups { max: self.groups });
        }
        if size > self.one_group_bytes() {
            return Err(BadGroup::TooLarge { bytes: size, max: self.one_group_bytes() });
        }

        let all = groups.bytes() + pending.group_bytes + group_bytes;
        let max = if existing.is_some() { all_max } else { for_newcomers(self.group_bytes) };
        if all > max {
            return Err(BadGroup::AllTooLarge { bytes: all, max });
        }
        Ok(Growth { groups: existing.is_none().into(), group_bytes, ..Growth::default() })
    }

    /// The command that forgets the longest idle producers, if newcomers need their space. It frees a sixteenth of the
    /// limit more, so that it is seldom needed.
    pub fn forget_producers(&self, state: &State) -> Option<Command> {
        let newcomers_max = for_newcomers(self.producer_bytes);
        if state.producers.bytes() <= newcomers_max {
            return None;
        }
        let before_ms =
            state.producers.cutoff(newcomers_max - self.producer_bytes / 16, self.active_since_ms(state))?;
        Some(Command::ForgetProducers { before_ms })
    }

    /// A producer that was active at this counted time or later may still retry a batch.
    pub(crate) fn active_since_ms(&self, state: &State) -> u64 {
        state.ages.counted_ms().saturating_sub(self.producer_idle_ms)
    }
}

fn check_transaction_bytes(state: &State, added: usize, pending: Growth, max: usize) -> Result<(), BadTransaction> {
    let bytes = state.transactions.bytes() + pending.transaction_bytes + added;
    if added > 0 && bytes > max { Err(BadTransaction::IdLimit { bytes, max }) } else { Ok(()) }
}

impl AddAssign for Growth {
    fn add_assign(&mut self, other: Growth) {
        self.topics += other.topics;
        self.partitions += other.partitions;
        self.producer_bytes += other.producer_bytes;
        self.groups += other.groups;
        self.group_bytes += other.group_bytes;
        self.transaction_bytes += other.transaction_bytes;
        self.ranges += other.ranges;
    }
}

impl SubAssign for Growth {
    fn sub_assign(&mut self, other: Growth) {
        self.topics -= other.topics;
        self.partitions -= other.partitions;
        self.producer_bytes -= other.producer_bytes;
        self.groups -= other.groups;
        self.group_bytes -= other.group_bytes;
        self.transaction_bytes -= other.transaction_bytes;
        self.ranges -= other.ranges;
    }
}

#[cfg(test)]
mod tests;
