//! Admission control: limits the size of the replicated state, which every node keeps in memory.
//!
//! The limits depend on the leader's memory, so the leader checks them before it proposes an entry. The state machine
//! never does, because all nodes must compute the same state regardless of their memory.
//!
//! Only growth is refused, so a leader with less memory keeps what already exists. New producers and groups
//! (*newcomers*) have a lower limit, which leaves room for the existing ones to grow.

pub(crate) mod usage;

pub use usage::{Limit, LimitUsage, LimitUser};

use crate::entry::{AppendHeader, DecodedPayload};
use crate::groups::{GroupChange, Groups};
use crate::producers::PRODUCER_BYTES;
use crate::refusal::{BadGroup, BadTopic, BadTransaction, Refusal};
use crate::topics::TOPIC_PARTITIONS_MAX;
use crate::transactions::TransactionChange;
use crate::{Command, State};
use std::ops::{AddAssign, SubAssign};

/// The maximum size of one group, chosen so that any change of it fits into a message of 8 MiB.
pub const GROUP_BYTES_MAX: usize = 8_000_000;

/// The last quarter of the limit on transaction ranges is reserved for partitions with fewer ranges than this, so that
/// one application that keeps aborting cannot block the others.
const FEW_RANGES: usize = 100;

/// The maximum count or size of each part of the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateLimits {
    /// The topic `default` and its partition do not count.
    pub topics: usize,
    pub partitions: usize,
    /// The limit for [`Producers::bytes`](crate::producers::Producers::bytes).
    pub producer_bytes: usize,
    /// A producer can be forgotten when the sum of the time counts has grown by more than this since its last batch.
    pub producer_idle_ms: u64,
    pub groups: usize,
    /// The limit for [`Groups::bytes`].
    pub group_bytes: usize,
    pub extents: usize,
    /// How many distinct dirty keys one compaction pass covers.
    pub compaction_keys: usize,
    /// The limit for [`Transactions::bytes`](crate::transactions::Transactions::bytes).
    pub transaction_bytes: usize,
    /// A transactional id is forgotten when the sum of the time counts has grown by more than this since its last use.
    pub transactional_id_idle_ms: u64,
    /// The limit for [`Topics::range_count`](crate::topics::Topics::range_count).
    pub ranges: usize,
}

/// The amounts that one or more entries add to the limited parts of the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StateGrowth {
    topics: usize,
    partitions: usize,
    producer_bytes: usize,
    groups: usize,
    group_bytes: usize,
    transaction_bytes: usize,
    ranges: usize,
}

/// The part of a limit that new producers or new groups may fill.
pub(crate) fn newcomer_limit(bytes: usize) -> usize {
    bytes / 4 * 3
}

impl StateLimits {
    /// The most bytes of one group.
    pub fn one_group_bytes_max(&self) -> usize {
        (self.group_bytes / 4).min(GROUP_BYTES_MAX)
    }

    /// Checks an entry against the limits, and returns how much it adds to `state`. `pending` is the growth from
    /// entries that have been proposed, but not yet applied.
    ///
    /// # Errors
    /// The limit that the entry would exceed.
    pub fn admit(&self, state: &State, entry: &DecodedPayload, pending: StateGrowth) -> Result<StateGrowth, Refusal> {
        match entry {
            DecodedPayload::Records(append) if append.is_transactional => {
                Ok(self.admit_transactional_batch(state, append, pending)?)
            }
            DecodedPayload::Records(append) => {
                let Some(producer) = append.producer else { return Ok(StateGrowth::default()) };
                let bytes = state.producers.growth(producer.id, append.partition);
                // Without `any_start`, the state machine will refuse the batch of an unknown producer anyway, and with
                // a more useful error.
                if bytes == 0 || !(append.conditions.any_start || state.producers.contains(producer.id)) {
                    return Ok(StateGrowth::default());
                }
                self.admit_producer(state, producer.id, bytes, pending)
            }
            DecodedPayload::Command(command) => self.admit_command(state, command, pending),
            DecodedPayload::Other => Ok(StateGrowth::default()),
        }
    }

    /// As [`StateLimits::admit`].
    ///
    /// # Errors
    /// The limit that the command would exceed.
    pub fn admit_command(
        &self,
        state: &State,
        command: &Command,
        pending: StateGrowth,
    ) -> Result<StateGrowth, Refusal> {
        Ok(match command {
            Command::CreateTopic { name, .. } if state.topics.find(name).is_some() => StateGrowth::default(),
            Command::CreateTopic { settings, .. } => {
                if state.topics.created_topic_count() + pending.topics >= self.topics {
                    return Err(BadTopic::TooManyTopics { max: self.topics }.into());
                }
                let growth = self.admit_partitions(state, 0, settings.partitions.unwrap_or(1), pending)?;
                StateGrowth { topics: 1, ..growth }
            }
            Command::SetTopic { topic, change } => match state.topics.get(*topic).zip(change.partitions) {
                Some((topic, wanted)) => self.admit_partitions(state, topic.partitions.len(), wanted, pending)?,
                None => StateGrowth::default(),
            },
            Command::RegisterProducer { id } => self.admit_producer(state, *id, PRODUCER_BYTES, pending)?,
            Command::Group { name, change } => match state.groups.bytes_needed_for(name, change) {
                // Offsets may fill only 7/8 of the limit. The rest lets members return to empty groups, which have no
                // space reserved for them.
                Some(bytes) if matches!(change, GroupChange::CommitOffsets { .. }) => {
                    self.admit_group_within(self.group_bytes / 8 * 7, &state.groups, name, bytes, pending)?
                }
                Some(bytes) => self.admit_group(&state.groups, name, bytes, pending)?,
                None => StateGrowth::default(),
            },
            Command::Transaction { name, change } => self.admit_transaction(state, name, change, pending)?,
            // These limits do not depend on memory, so the state machine checks them.
            Command::Access(_) => StateGrowth::default(),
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
            | Command::NewRun { .. } => StateGrowth::default(),
            #[cfg(feature = "next_version")]
            Command::Next => StateGrowth::default(),
        })
    }

    fn admit_partitions(
        &self,
        state: &State,
        existing: usize,
        wanted: u32,
        pending: StateGrowth,
    ) -> Result<StateGrowth, BadTopic> {
        if wanted > TOPIC_PARTITIONS_MAX {
            return Err(BadTopic::TooWide { wanted, max: TOPIC_PARTITIONS_MAX });
        }
        let partitions = (wanted as usize).saturating_sub(existing);
        let all = state.topics.created_partition_count() + pending.partitions + partitions;
        if partitions > 0 && all > self.partitions {
            return Err(BadTopic::TooManyPartitions { wanted: all as u64, max: self.partitions });
        }
        Ok(StateGrowth { partitions, ..StateGrowth::default() })
    }

    fn admit_producer(
        &self,
        state: &State,
        id: u64,
        bytes: usize,
        pending: StateGrowth,
    ) -> Result<StateGrowth, Refusal> {
        let check = |used: usize, max: usize| {
            let total = used + pending.producer_bytes + bytes;
            if total > max { Err(Refusal::ProducerLimit { bytes: total, max }) } else { Ok(()) }
        };

        if !state.producers.contains(id) {
            // Idle producers do not block a new one: the leader forgets them at its next check.
            let active_bytes = state.producers.active_bytes(self.active_since_ms(state));
            check(active_bytes, newcomer_limit(self.producer_bytes))?;
        }
        check(state.producers.bytes(), self.producer_bytes)?;
        Ok(StateGrowth { producer_bytes: bytes, ..StateGrowth::default() })
    }

    /// Admits a transactional batch. A transaction's first batch in a partition is charged for a range, so that an
    /// abort never needs additional space.
    fn admit_transactional_batch(
        &self,
        state: &State,
        append: &AppendHeader,
        pending: StateGrowth,
    ) -> Result<StateGrowth, BadTransaction> {
        let Some(producer) = append.producer else { return Ok(StateGrowth::default()) };
        let own = state.topics.ranges_of(append.partition);
        if own.is_some_and(|ranges| ranges.is_open(producer.id)) {
            return Ok(StateGrowth::default());
        }

        let has_few = own.is_none_or(|ranges| ranges.len() < FEW_RANGES);
        let max = if has_few { self.ranges } else { newcomer_limit(self.ranges) };
        if state.topics.range_count() + pending.ranges >= max {
            return Err(BadTransaction::RangeLimit { max });
        }

        let transaction_bytes = state.transactions.sequences().growth(producer.id, append.partition);
        check_transaction_bytes(state, transaction_bytes, pending, self.transaction_bytes)?;
        Ok(StateGrowth { transaction_bytes, ranges: 1, ..StateGrowth::default() })
    }

    /// Admits a transaction command. Offsets are charged when they are sent, so that the commit never needs additional
    /// space.
    fn admit_transaction(
        &self,
        state: &State,
        name: &str,
        change: &TransactionChange,
        pending: StateGrowth,
    ) -> Result<StateGrowth, Refusal> {
        let transaction_bytes = state.transactions.growth(name, change);
        let is_new = state.transactions.get(name).is_none();
        let max = if is_new { self.new_transactional_ids_bytes() } else { self.transaction_bytes };
        check_transaction_bytes(state, transaction_bytes, pending, max)?;

        let mut growth = StateGrowth::default();
        if let TransactionChange::Offsets { offsets, .. } = change {
            let bytes = state.groups.bytes_needed_for_pending(offsets);
            growth =
                self.admit_group_within(self.group_bytes / 8 * 7, &state.groups, &offsets.group, bytes, pending)?;
        }
        Ok(StateGrowth { transaction_bytes, ..growth })
    }

    /// The size of the transaction state above which new transactional ids are refused. Eviction starts earlier.
    pub(crate) fn new_transactional_ids_bytes(&self) -> usize {
        self.transaction_bytes / 8 * 7
    }

    /// The producers whose transactional ids have been idle for too long. Visits all ids.
    pub fn idle_transactional_ids(&self, state: &State) -> Vec<u64> {
        let since_ms = state.ages.counted_ms().saturating_sub(self.transactional_id_idle_ms);
        state.transactions.idle_since(since_ms).collect()
    }

    /// Returns the producer ids of the transactional ids to evict to make room for new ones. An extra eighth of the
    /// limit is freed, so that evictions are infrequent.
    pub fn evicted_transactional_ids(&self, state: &State) -> Vec<u64> {
        let bytes_max = newcomer_limit(self.transaction_bytes);
        if state.transactions.bytes() <= bytes_max {
            return Vec::new();
        }
        state.transactions.evictions(bytes_max - self.transaction_bytes / 8)
    }

    /// Above this number of ranges, the leader removes the batches of aborted transactions.
    pub fn range_cleaning_threshold(&self) -> usize {
        self.ranges / 20
    }

    /// Checks that the group `name`, which need not exist, may have `bytes` besides its current offsets.
    ///
    /// # Errors
    /// The limit that the group would exceed.
    pub fn admit_group(
        &self,
        groups: &Groups,
        name: &str,
        bytes: usize,
        pending: StateGrowth,
    ) -> Result<StateGrowth, BadGroup> {
        self.admit_group_within(self.group_bytes, groups, name, bytes, pending)
    }

    /// Like [`StateLimits::admit_group`], with `all_max` as the limit for all groups together. A new group is checked
    /// against the newcomer limit instead.
    fn admit_group_within(
        &self,
        all_max: usize,
        groups: &Groups,
        name: &str,
        bytes: usize,
        pending: StateGrowth,
    ) -> Result<StateGrowth, BadGroup> {
        let size = groups.size_with(name, bytes);
        let existing = groups.get(name);
        let group_bytes = size.saturating_sub(existing.map_or(0, |group| group.reserved_bytes));
        if group_bytes == 0 {
            return Ok(StateGrowth::default());
        }
        if existing.is_none() && groups.len() + pending.groups >= self.groups {
            return Err(BadGroup::TooManyGroups { max: self.groups });
        }
        if size > self.one_group_bytes_max() {
            return Err(BadGroup::TooLarge { bytes: size, max: self.one_group_bytes_max() });
        }

        let all = groups.bytes() + pending.group_bytes + group_bytes;
        let max = if existing.is_some() { all_max } else { newcomer_limit(self.group_bytes) };
        if all > max {
            return Err(BadGroup::AllTooLarge { bytes: all, max });
        }
        Ok(StateGrowth { groups: existing.is_none().into(), group_bytes, ..StateGrowth::default() })
    }

    /// Returns the command that forgets the least recently active producers, if newcomers need the space. An extra
    /// sixteenth of the limit is freed, so that this happens infrequently.
    pub fn forget_producers_command(&self, state: &State) -> Option<Command> {
        let newcomers_max = newcomer_limit(self.producer_bytes);
        if state.producers.bytes() <= newcomers_max {
            return None;
        }
        let before_ms =
            state.producers.cutoff_ms(newcomers_max - self.producer_bytes / 16, self.active_since_ms(state))?;
        Some(Command::ForgetProducers { before_ms })
    }

    /// A producer that was active at this counted time or later may still retry a batch.
    pub(crate) fn active_since_ms(&self, state: &State) -> u64 {
        state.ages.counted_ms().saturating_sub(self.producer_idle_ms)
    }
}

fn check_transaction_bytes(
    state: &State,
    added: usize,
    pending: StateGrowth,
    max: usize,
) -> Result<(), BadTransaction> {
    let bytes = state.transactions.bytes() + pending.transaction_bytes + added;
    if added > 0 && bytes > max { Err(BadTransaction::IdLimit { bytes, max }) } else { Ok(()) }
}

impl AddAssign for StateGrowth {
    fn add_assign(&mut self, other: StateGrowth) {
        self.topics += other.topics;
        self.partitions += other.partitions;
        self.producer_bytes += other.producer_bytes;
        self.groups += other.groups;
        self.group_bytes += other.group_bytes;
        self.transaction_bytes += other.transaction_bytes;
        self.ranges += other.ranges;
    }
}

impl SubAssign for StateGrowth {
    fn sub_assign(&mut self, other: StateGrowth) {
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
