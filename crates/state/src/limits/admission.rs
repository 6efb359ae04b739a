//! Checks an entry against the limits before the leader proposes it.

use super::{StateGrowth, StateLimits};
use crate::entry::{AppendHeader, DecodedPayload};
use crate::groups::GroupChange;
use crate::groups::queue::{QueueChange, SettingsChange};
use crate::owners::{Holdings, Owner, PrincipalId};
use crate::producers::{PRODUCER_BYTES, PRODUCER_ROW_BYTES};
use crate::refusal::{BadGroup, BadTopic, BadTransaction, Refusal};
use crate::topics::{PartitionId, TOPIC_PARTITIONS_MAX};
use crate::transactions::TransactionChange;
use crate::{Command, State};
use seedlog_shares::{Allocation, share};

/// The check of one entry.
struct Admission<'a> {
    limits: &'a StateLimits,
    state: &'a State,
    pending: &'a StateGrowth,
    /// The authenticated client that owns the objects which the entry creates.
    principal: Option<PrincipalId>,
    /// What has been admitted so far.
    growth: StateGrowth,
}

/// What an owner would hold after an allocation, and the most that it may hold.
struct Demand {
    amount: usize,
    share: usize,
}

/// Why a group grows.
#[derive(Clone, Copy, PartialEq, Eq)]
enum GroupGrowth {
    Members,
    Offsets,
}

impl Demand {
    /// The demand of `owner` for `added` more. `holdings` are the parts of `budget` that are applied and pending.
    fn new(budget: usize, holdings: [&Holdings; 2], owner: &Owner, added: usize, allocation: Allocation) -> Demand {
        let total: usize = holdings.iter().map(|it| it.total()).sum();
        let owned: usize = holdings.iter().map(|it| it.held_by(owner)).sum();
        Demand { amount: owned + added, share: share(budget, total - owned, allocation) }
    }

    fn exceeds_share(&self) -> bool {
        self.amount > self.share
    }
}

fn allocation_for(is_new: bool) -> Allocation {
    if is_new { Allocation::NewObject } else { Allocation::Growth }
}

impl StateLimits {
    /// Checks an entry against the limits, and returns how much it adds to `state`. `pending` is the growth from
    /// entries that have been proposed, but not yet applied.
    ///
    /// # Errors
    /// The limit or share that the entry would exceed.
    pub fn admit(&self, state: &State, entry: &DecodedPayload, pending: &StateGrowth) -> Result<StateGrowth, Refusal> {
        let mut admission = self.begin_admission(state, pending, entry.principal());
        match entry {
            DecodedPayload::Records(append) if append.is_transactional => {
                admission.admit_transactional_batch(append)?
            }
            DecodedPayload::Records(append) => admission.admit_batch(append)?,
            DecodedPayload::Command { command, .. } => admission.admit_command(command)?,
            DecodedPayload::Other => {}
        }
        Ok(admission.growth)
    }

    /// Checks that the group `name` may have `bytes` besides its current offsets. If the group does not exist,
    /// `principal` would create it.
    ///
    /// # Errors
    /// The limit or share that the group would exceed.
    pub fn check_group(
        &self,
        state: &State,
        name: &str,
        principal: Option<PrincipalId>,
        bytes: usize,
    ) -> Result<(), BadGroup> {
        self.begin_admission(state, &StateGrowth::default(), principal).admit_group(name, bytes, GroupGrowth::Members)
    }

    fn begin_admission<'a>(
        &'a self,
        state: &'a State,
        pending: &'a StateGrowth,
        principal: Option<PrincipalId>,
    ) -> Admission<'a> {
        Admission { limits: self, state, pending, principal, growth: StateGrowth::default() }
    }
}

impl Admission<'_> {
    fn admit_command(&mut self, command: &Command) -> Result<(), Refusal> {
        let state = self.state;
        match command {
            Command::CreateTopic { name, .. } if state.topics.find(name).is_some() => {}
            Command::CreateTopic { settings, .. } => {
                if state.topics.created_topic_count() + self.pending.topics >= self.limits.topics {
                    return Err(BadTopic::TooManyTopics { max: self.limits.topics }.into());
                }
                self.admit_partitions(0, settings.partitions.unwrap_or(1))?;
                self.growth.topics = 1;
            }
            Command::SetTopic { topic, change } => {
                if let Some((topic, wanted)) = state.topics.get(*topic).zip(change.partitions) {
                    self.admit_partitions(topic.partitions.len(), wanted)?;
                }
            }
            Command::RegisterProducer { id } => self.admit_producer(*id, None)?,
            Command::Group { name, change } => {
                let is_commit = matches!(change, GroupChange::CommitOffsets { .. });
                let reason = if is_commit { GroupGrowth::Offsets } else { GroupGrowth::Members };
                if let Some(bytes) = state.groups.bytes_needed_for(name, change, &state.topics) {
                    self.admit_group(name, bytes, reason)?;
                }
            }
            Command::Queue { name, change: QueueChange::Configure(change) } => {
                self.admit_queue_settings(name, change)?
            }
            Command::Queue { name, change } => match state.bytes_needed_for_queue(name, change)? {
                0 => {}
                bytes => self.admit_group(name, bytes, GroupGrowth::Members)?,
            },
            Command::Transaction { name, change } => self.admit_transaction(name, change)?,
            // These limits do not depend on memory, so the state machine checks them.
            Command::Access(_) | Command::SetQuotas(_) | Command::SetTopicDefaults(_) => {}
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
            | Command::Erasure(_)
            | Command::Tier(_)
            | Command::NewRun { .. } => {}
            #[cfg(feature = "next_version")]
            Command::Next => {}
        }
        Ok(())
    }

    fn admit_partitions(&mut self, existing: usize, wanted: u32) -> Result<(), BadTopic> {
        if wanted > TOPIC_PARTITIONS_MAX {
            return Err(BadTopic::TooWide { wanted, max: TOPIC_PARTITIONS_MAX });
        }
        let partitions = (wanted as usize).saturating_sub(existing);
        let all = self.state.topics.created_partition_count() + self.pending.partitions + partitions;
        if partitions > 0 && all > self.limits.partitions {
            return Err(BadTopic::TooManyPartitions { wanted: all as u64, max: self.limits.partitions });
        }
        self.growth.partitions = partitions;
        Ok(())
    }

    fn admit_batch(&mut self, append: &AppendHeader) -> Result<(), Refusal> {
        let Some(producer) = append.producer else { return Ok(()) };
        let producers = &self.state.producers;
        if producers.growth_bytes(producer.id, append.partition) == 0 {
            return Ok(());
        }
        // The state machine will refuse this batch anyway, and with a more useful error.
        if !append.conditions.any_start && !producers.contains(producer.id) {
            return Ok(());
        }
        self.admit_producer(producer.id, Some(append.partition))
    }

    /// Admits the producer `id` if it is unknown, and its row for `partition`. A producer counts as new until it has
    /// its first row.
    fn admit_producer(&mut self, id: u64, partition: Option<PartitionId>) -> Result<(), Refusal> {
        let state = self.state;
        let creator = state.producer_creator(id, self.principal);
        let growth = &mut self.growth.producer_bytes;
        if !state.producers.contains(id) {
            growth.add(&creator.map_or(Owner::Anonymous, Owner::Principal), PRODUCER_BYTES);
        }
        if let Some(partition) = partition {
            growth.add(&state.row_owner(creator, partition), PRODUCER_ROW_BYTES);
        }

        let allocation = allocation_for(state.producers.partitions_of(id).next().is_none());
        let holdings = [&state.ownership.producer_bytes, &self.pending.producer_bytes];
        for (owner, bytes) in growth.iter() {
            let demand = Demand::new(self.limits.producer_bytes, holdings, owner, bytes, allocation);
            if demand.exceeds_share() {
                return Err(Refusal::ProducerLimit { bytes: demand.amount, max: demand.share });
            }
        }
        Ok(())
    }

    /// A transaction's first batch in a partition is charged for a range, so that an abort never needs additional
    /// space.
    fn admit_transactional_batch(&mut self, append: &AppendHeader) -> Result<(), BadTransaction> {
        let State { topics, transactions, .. } = self.state;
        let Some(producer) = append.producer else { return Ok(()) };
        let Some(partition) = topics.partition(append.partition) else { return Ok(()) };
        if topics.ranges_of(partition.id).is_some_and(|ranges| ranges.is_open(producer.id)) {
            return Ok(());
        }

        let topic = Owner::Topic(partition.topic);
        let holdings = [topics.range_holdings(), &self.pending.ranges];
        let demand = Demand::new(self.limits.ranges, holdings, &topic, 1, Allocation::Growth);
        if demand.exceeds_share() {
            return Err(BadTransaction::RangeLimit { max: demand.share });
        }
        self.growth.ranges.add(&topic, 1);

        // The state machine refuses the batch of an unknown producer.
        let Some(name) = transactions.name_of(producer.id) else { return Ok(()) };
        self.admit_transaction_bytes(name, transactions.sequences().growth_bytes(producer.id, partition.id))
    }

    /// Offsets are charged when they are sent, so that the commit never needs additional space.
    fn admit_transaction(&mut self, name: &str, change: &TransactionChange) -> Result<(), Refusal> {
        self.admit_transaction_bytes(name, self.state.transactions.growth_bytes(name, change))?;
        if let TransactionChange::Offsets { offsets, .. } = change {
            let bytes = self.state.groups.bytes_needed_for_pending(offsets);
            self.admit_group(&offsets.group, bytes, GroupGrowth::Offsets)?;
        }
        Ok(())
    }

    fn admit_transaction_bytes(&mut self, name: &str, added: usize) -> Result<(), BadTransaction> {
        if added == 0 {
            return Ok(());
        }
        let owner = self.state.transactional_id_owner(name, self.principal);
        let allocation = allocation_for(self.state.transactions.get(name).is_none());
        let holdings = [&self.state.ownership.transaction_bytes, &self.pending.transaction_bytes];
        let demand = Demand::new(self.limits.transaction_bytes, holdings, &owner, added, allocation);
        if demand.exceeds_share() {
            return Err(BadTransaction::IdLimit { bytes: demand.amount, max: demand.share });
        }
        self.growth.transaction_bytes.add(&owner, added);
        Ok(())
    }

    /// As many groups can have settings as can exist.
    fn admit_queue_settings(&mut self, name: &str, change: &SettingsChange) -> Result<(), BadGroup> {
        let table = &self.state.queue_settings;
        if !table.of(name).values.is_empty() || change.values.values().all(Option::is_none) {
            return Ok(());
        }
        let owner = Owner::of_name(name, self.principal);
        let holdings = [table.holdings(), &self.pending.groups];
        let demand = Demand::new(self.limits.groups, holdings, &owner, 1, Allocation::NewObject);
        if demand.exceeds_share() {
            return Err(BadGroup::TooManyGroups { max: demand.share });
        }
        self.growth.groups.add(&owner, 1);
        Ok(())
    }

    /// Admits `bytes` for the group `name` besides its current offsets.
    fn admit_group(&mut self, name: &str, bytes: usize, reason: GroupGrowth) -> Result<(), BadGroup> {
        let State { groups, ownership, .. } = self.state;
        let size = groups.size_with(name, bytes);
        let existing = groups.get(name);
        let added = size.saturating_sub(existing.map_or(0, |group| group.reserved_bytes));
        if added == 0 {
            return Ok(());
        }

        let owner = self.state.group_owner(name, self.principal);
        let allocation = allocation_for(existing.is_none());
        if existing.is_none() {
            let demand =
                Demand::new(self.limits.groups, [&ownership.groups, &self.pending.groups], &owner, 1, allocation);
            if demand.exceeds_share() {
                return Err(BadGroup::TooManyGroups { max: demand.share });
            }
            self.growth.groups.add(&owner, 1);
        }
        if size > self.limits.one_group_bytes_max() {
            return Err(BadGroup::TooLarge { bytes: size, max: self.limits.one_group_bytes_max() });
        }

        let holdings = [&ownership.group_bytes, &self.pending.group_bytes];
        let mut demand = Demand::new(self.limits.group_bytes, holdings, &owner, added, allocation);
        if existing.is_some() && reason == GroupGrowth::Offsets {
            // The last eighth lets members return to empty groups, which have no space reserved for them.
            demand.share -= demand.share / 8;
        }
        if demand.exceeds_share() {
            return Err(BadGroup::AllTooLarge { bytes: demand.amount, max: demand.share });
        }
        self.growth.group_bytes.add(&owner, added);
        Ok(())
    }
}
