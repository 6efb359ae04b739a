//! What the running members believe about their partitions, and what they have processed.

use super::*;
use seedlog_runtime::Mutex;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Default)]
pub struct Beliefs(Arc<Mutex<SharedBeliefs>>);

#[derive(Default)]
struct SharedBeliefs {
    /// By the number of the client.
    members: BTreeMap<u32, Belief>,
    /// The members that have stopped for good.
    retired_count: usize,
    /// All offsets before this one were processed.
    processed_ends: BTreeMap<TopicPartition, u64>,
}

/// What one member believes.
#[derive(Debug, Clone, Default)]
pub struct Belief {
    pub member_id: String,
    /// The generation of a classic member, or the epoch of another. 0 before the join.
    pub epoch: i32,
    pub is_classic: bool,
    /// A join with this identity had an unknown outcome. It can arrive at any time, and change the membership.
    pub has_lost_join: bool,
    pub partitions: BTreeSet<TopicPartition>,
}

impl Belief {
    /// Whether the group may treat the member as a former one.
    pub fn may_be_fenced(&self, world: &World) -> bool {
        let model = &mut world.lock().model;
        let generation = model.group(GROUP).now().as_ref().map_or(0, |group| group.classic_generation);
        let has_missed_a_generation = self.is_classic && generation.cast_signed() > self.epoch;
        self.has_lost_join || has_missed_a_generation || model.removal_proposed_ns(GROUP, &self.member_id).is_some()
    }
}

impl Beliefs {
    /// Replaces the belief of a client, and checks that no other member holds one of its partitions.
    pub fn publish(&self, context: &ClientContext, belief: Belief) {
        let ClientContext { client, world, .. } = context;
        let members = &mut self.0.lock().members;
        for (other_client, other) in members.iter().filter(|(other, _)| *other != client) {
            if let Some(place) = belief.partitions.intersection(&other.partitions).next()
                && !other.may_be_fenced(world)
                && !belief.may_be_fenced(world)
            {
                let what = format!("client {client} and client {other_client} of group {GROUP} both hold {place}");
                world.fail("groups", what);
            }
        }
        members.insert(*client, belief);
    }

    /// Records that a member has processed `offsets`, and checks that it has skipped none before them.
    pub fn process(&self, context: &ClientContext, place: TopicPartition, offsets: Range<u64>) {
        let mut shared = self.0.lock();
        let end = shared.processed_ends.entry(place).or_default();
        if offsets.start > *end {
            let what = format!("group {GROUP} has not processed offset {end} of {place}, and is at {}", offsets.start);
            context.fail("groups", what);
        }
        *end = offsets.end.max(*end);
    }

    pub fn note_retirement(&self) {
        self.0.lock().retired_count += 1;
    }

    /// Checks that the members that have not retired hold exactly the partitions of their topics, in equal shares.
    pub fn check_balanced(&self, world: &World, first_member_count: usize) -> Result<(), String> {
        let member_count = first_member_count - self.0.lock().retired_count;
        let members: Vec<Belief> = self.0.lock().members.values().filter(|it| it.epoch > 0).cloned().collect();
        if members.len() < member_count {
            return Err(format!("only {} of {member_count} clients are members", members.len()));
        }

        let is_deleted =
            |place: &&TopicPartition| topic_now(world, place.topic).is_none_or(|it| it.0 != place.topic_id);
        if let Some(place) = members.iter().flat_map(|member| &member.partitions).find(is_deleted) {
            return Err(format!("a member holds the deleted {place}"));
        }

        let topics = if members.iter().all(|member| member.is_classic) { &[FEED][..] } else { &[FEED, VOLATILE_FEED] };
        for &topic in topics {
            let Some((topic_id, count)) = topic_now(world, topic) else { continue };
            for place in (0..count).map(|partition| TopicPartition { topic, topic_id, partition }) {
                let owners = members.iter().filter(|member| member.partitions.contains(&place)).count();
                if owners != 1 {
                    return Err(format!("{place} has {owners} owners"));
                }
            }
        }

        // `range` balances each topic by itself. Members with different protocols have different subscriptions.
        for is_classic in [false, true] {
            let shares = members.iter().filter(|it| it.is_classic == is_classic).map(|it| it.partitions.len());
            if shares.clone().max() > shares.clone().min().map(|least| least + topics.len()) {
                return Err(format!("the members hold {:?} partitions", shares.collect::<Vec<_>>()));
            }
        }
        Ok(())
    }
}
