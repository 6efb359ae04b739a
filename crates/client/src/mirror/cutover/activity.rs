//! Detects applications that still use the source during a cutover.

use crate::mirror::source::{SourceGroup, SourceTopic};
use crate::mirror::{CutoverObstacle, Mirror, MirrorError};
use std::collections::BTreeMap;

/// Everything that applications can change in the selected topics of the source.
pub(super) struct IdleSource {
    topics: BTreeMap<String, TopicEnds>,
    /// By name, the groups that have offsets in these topics, with only these offsets.
    pub groups: BTreeMap<String, SourceGroup>,
}

#[derive(PartialEq, Eq)]
struct TopicEnds {
    id: u128,
    ends: Vec<u64>,
}

impl Mirror {
    /// Fails if an application is evidently at work.
    pub(super) async fn idle_source(&self) -> Result<IdleSource, MirrorError> {
        let mut topics = BTreeMap::new();
        for topic in self.selected_topics().await? {
            check_no_open_transaction(&topic)?;
            topics.insert(topic.name.clone(), TopicEnds { id: topic.id, ends: topic.ends() });
        }

        if let Some(topic) = self.source.hidden_topics(&self.options).await?.into_iter().next() {
            return Err(CutoverObstacle::HiddenTopic { topic }.into());
        }

        let mut groups = BTreeMap::new();
        for mut group in self.source.groups(&self.options).await? {
            if group.is_unreadable {
                return Err(CutoverObstacle::GroupUnreadable { group: group.name }.into());
            }
            group.topics.retain(|topic| topics.contains_key(&topic.name));
            if group.topics.is_empty() {
                continue;
            }
            if group.has_members {
                return Err(CutoverObstacle::GroupHasMembers { group: group.name }.into());
            }
            groups.insert(group.name.clone(), group);
        }
        Ok(IdleSource { topics, groups })
    }
}

fn check_no_open_transaction(topic: &SourceTopic) -> Result<(), CutoverObstacle> {
    for (partition, state) in (0..).zip(&topic.partitions) {
        if let Some(offset) = state.first_open_offset {
            return Err(CutoverObstacle::OpenTransaction { topic: topic.name.clone(), partition, offset });
        }
    }
    Ok(())
}

impl IdleSource {
    pub fn has_topic(&self, name: &str) -> bool {
        self.topics.contains_key(name)
    }

    pub fn check_unchanged(&self, later: &IdleSource) -> Result<(), CutoverObstacle> {
        if let Some(topic) = first_difference(&self.topics, &later.topics) {
            return Err(CutoverObstacle::TopicChanged { topic });
        }
        match first_difference(&self.groups, &later.groups) {
            Some(group) => Err(CutoverObstacle::GroupChanged { group }),
            None => Ok(()),
        }
    }
}

fn first_difference<T: PartialEq>(first: &BTreeMap<String, T>, second: &BTreeMap<String, T>) -> Option<String> {
    first.keys().chain(second.keys()).find(|name| first.get(*name) != second.get(*name)).cloned()
}
