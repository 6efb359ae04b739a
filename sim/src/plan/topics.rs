//! The topics of a plan, and the partition in which each client works.

use super::Plan;
use rand::RngExt as _;
use seedlog_client::DEFAULT_TOPIC;
use seedlog_runtime::rng::keyed;
use serde::{Deserialize, Serialize};

/// The names of the topics, in the order of [`Topics::partitions`].
pub const TOPIC_NAMES: [&str; 3] = ["orders", "events", "audit"];
/// The only topic that the clients of a mirror's destination use. The mirror writes all others.
const DESTINATION_TOPIC: &str = "local";

/// By default, a plan has only the topic `default`.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Topics {
    /// The number of partitions of each topic beside `default`, for up to three topics.
    pub partitions: Vec<u32>,
    /// Most clients work in this partition, so that they compete. It counts through all topics; 0 is `default`.
    pub busy: usize,
    /// Mean time until the last of these topics is deleted and created again; 0: never.
    pub life_ms_mean: u64,
    /// Whether a topic gets few records and is never trimmed; see [`Plan::old_topic`].
    pub has_old: bool,
}

pub(super) fn draw(seed: u64) -> Topics {
    let mut rng = keyed(seed, &["plan".into(), "topics".into()]);
    let partitions: Vec<u32> = (0..rng.random_range(0..=TOPIC_NAMES.len())).map(|_| rng.random_range(1..=3)).collect();
    let busy = rng.random_range(0..=partitions.iter().sum::<u32>() as usize);
    Topics { partitions, busy, ..Topics::default() }
}

impl Topics {
    /// Plans that the last topic is deleted and created again during the run. A plan with only `default` gets another
    /// topic for this.
    pub fn delete_last_topic(&mut self, rng: &mut impl rand::Rng) {
        let last = self.partitions.pop().unwrap_or(2);
        // The busy partition stays, so that the checks see its records at the end.
        self.busy = rng.random_range(0..=self.partitions.iter().sum::<u32>() as usize);
        self.partitions.push(last);
        self.life_ms_mean = rng.random_range(300..=2_000);
    }
}

impl Plan {
    /// The topics that the clients use, each with the number of its partitions.
    pub fn topics(&self) -> Vec<(&'static str, u32)> {
        let first = if self.site == 0 { DEFAULT_TOPIC } else { DESTINATION_TOPIC };
        [(first, 1)].into_iter().chain(TOPIC_NAMES.into_iter().zip(self.topics.partitions.iter().copied())).collect()
    }

    /// The topic and the number of each partition.
    pub fn partitions(&self) -> Vec<(&'static str, u32)> {
        self.topics().into_iter().flat_map(|(name, count)| (0..count).map(move |number| (name, number))).collect()
    }

    /// The partition in which most clients work; see [`Topics::busy`].
    pub fn busy_partition(&self) -> (&'static str, u32) {
        let all = self.partitions();
        all[self.topics.busy % all.len()]
    }

    /// Whether the topic is deleted and created again.
    pub fn deletes(&self, topic: &str) -> bool {
        self.topics.life_ms_mean > 0 && self.topics()[1..].last().is_some_and(|(last, _)| *last == topic)
    }

    /// The topic whose records only relocation can get out of an old segment: the first that stays and is not busy.
    pub fn old_topic(&self) -> Option<&'static str> {
        let mut names = self.topics().into_iter().map(|(name, _)| name);
        names.find(|name| self.topics.has_old && *name != self.busy_partition().0 && !self.deletes(name))
    }

    /// The topic that the groups read: one that stays, and if possible has several partitions and the busy one.
    pub fn topic_of_groups(&self) -> &'static str {
        let staying = self.topics().into_iter().filter(|(name, _)| !self.deletes(name));
        staying
            .max_by_key(|(name, count)| (*count > 1, *name == self.busy_partition().0))
            .map_or(DEFAULT_TOPIC, |(name, _)| name)
    }

    /// The first client of a kind, whose number is a multiple of 10, works in the busy partition. The others work
    /// anywhere.
    pub fn spread_partition(&self, client: u32) -> (&'static str, u32) {
        if client.is_multiple_of(10) { self.busy_partition() } else { self.partition_of(client) }
    }

    /// The same partition, or that of `default` if the plan deletes its topic.
    pub fn lasting_partition(&self, partition: (&'static str, u32)) -> (&'static str, u32) {
        if self.deletes(partition.0) { (DEFAULT_TOPIC, 0) } else { partition }
    }

    /// The partition of a client that need not work in the busy one.
    pub fn partition_of(&self, client: u32) -> (&'static str, u32) {
        let mut rng = keyed(self.seed, &["partition of".into(), u64::from(client).into()]);
        let all = self.partitions();
        match rng.random_range(0..3) {
            0 => self.busy_partition(),
            // The last topic may be deleted.
            1 => all[all.len() - 1],
            _ => all[rng.random_range(0..all.len())],
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::plan;

    #[test]
    fn about_one_plan_in_four_has_only_the_default_topic_and_the_busy_partition_is_never_deleted() {
        let plans: Vec<_> = (0..400).map(|seed| plan(seed, None, false)).collect();
        for topics in 1..=4 {
            assert!((60..150).contains(&plans.iter().filter(|plan| plan.topics().len() == topics).count()));
        }
        assert!(plans.iter().all(|plan| !plan.deletes(plan.busy_partition().0)));
    }
}
