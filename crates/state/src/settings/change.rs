//! A change of a topic's partitions and settings.

use super::Settings;
use super::table::ConfigKey;
use crate::refusal::{BadTopic, Refusal};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The limit for the values of all configs of one topic. Only lists of throttled replicas can reach it.
pub const CONFIG_BYTES_MAX: usize = 768;
const MIRROR_OF_BYTES_MAX: usize = 64;

/// The changes to make to a topic; fields that are `None` stay as they are. When a topic is created, the changes apply
/// to one partition and the default [`Settings`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "Vec<StoredChange>", into = "Vec<StoredChange>")]
pub struct TopicChange {
    pub partitions: Option<u32>,
    pub fencing_token: Option<u64>,
    pub token_required: Option<bool>,
    pub mirror_of: Option<String>,
    pub configs: BTreeMap<ConfigKey, ConfigChange>,
    pub mirror_conditions: Option<MirrorConditions>,
    /// Needs level 7.
    pub replication_factor: Option<u16>,
}

/// What a mirror has checked before it changes a topic. The state machine refuses the change if this no longer holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorConditions {
    /// The [claim number](Settings::mirror_claim) before the change.
    pub claim: u32,
    /// The mirror's fencing token, which is checked like that of a batch.
    pub fencing_token: Option<u64>,
    /// The wrapping sum of the partitions' end offsets. They only grow, so the same sum means that none has moved.
    pub end_offset_sum: Option<u64>,
}

/// A change of one of Kafka's settings. The proposing node has checked and normalized the value. The state machine does
/// not check it again, so that versions with different ranges compute the same state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigChange {
    Set(String),
    /// Returns to the default.
    Reset,
    /// Adds items to a list.
    Append(String),
    /// Removes items from a list.
    Subtract(String),
}

impl TopicChange {
    /// The same change, which also sets `key` to `value`.
    pub fn with(mut self, key: ConfigKey, value: impl ToString) -> TopicChange {
        self.configs.insert(key, ConfigChange::Set(value.to_string()));
        self
    }

    pub fn enables_tiering(&self) -> bool {
        matches!(self.configs.get(&ConfigKey::RemoteStorage), Some(ConfigChange::Set(value)) if value == "true")
    }

    pub fn ends_mirroring(&self) -> bool {
        self.mirror_of.as_deref() == Some("")
    }

    /// A copy that becomes writable would inherit the cluster's retention, and lose records that its source may have
    /// kept. So each limit that neither the copy nor this change has becomes "no limit".
    pub fn keep_retention_of_copy(&mut self, copy: &Settings) {
        for key in [ConfigKey::RetentionMs, ConfigKey::RetentionBytes] {
            if !copy.mirror_of.is_empty() && !copy.configs.contains_key(&key) {
                self.configs.entry(key).or_insert_with(|| ConfigChange::Set("-1".to_owned()));
            }
        }
    }

    /// Whether the change may affect [`Settings::shows_append_time`].
    pub(crate) fn may_switch_timestamps(&self) -> bool {
        self.configs.contains_key(&ConfigKey::TimestampType) || self.mirror_of.is_some()
    }

    /// # Errors
    /// If the change is too long for any topic. A node does not propose such a change.
    pub fn check(&self) -> Result<(), Refusal> {
        let bytes = self.mirror_of.as_ref().map_or(0, String::len);
        if bytes > MIRROR_OF_BYTES_MAX {
            return Err(BadTopic::MirrorSource { bytes, max: MIRROR_OF_BYTES_MAX }.into());
        }

        let values = self.configs.values().filter_map(|change| match change {
            ConfigChange::Set(value) | ConfigChange::Append(value) | ConfigChange::Subtract(value) => Some(value),
            ConfigChange::Reset => None,
        });
        Ok(check_config_bytes(values)?)
    }
}

pub(super) fn check_config_bytes<'a>(values: impl Iterator<Item = &'a String>) -> Result<(), BadTopic> {
    let bytes = values.map(String::len).sum();
    if bytes > CONFIG_BYTES_MAX { Err(BadTopic::ConfigBytes { bytes, max: CONFIG_BYTES_MAX }) } else { Ok(()) }
}

/// A command stores a change as a list of these, so that a new kind of change is a new variant at the end.
#[derive(Serialize, Deserialize)]
enum StoredChange {
    Partitions(u32),
    FencingToken(u64),
    TokenRequired(bool),
    MirrorOf(String),
    Config(ConfigKey, ConfigChange),
    MirrorConditions(MirrorConditions),
    ReplicationFactor(u16),
}

impl From<TopicChange> for Vec<StoredChange> {
    fn from(change: TopicChange) -> Vec<StoredChange> {
        let TopicChange {
            partitions,
            fencing_token,
            token_required,
            mirror_of,
            configs,
            mirror_conditions,
            replication_factor,
        } = change;
        let mut list = Vec::new();
        list.extend(partitions.map(StoredChange::Partitions));
        list.extend(fencing_token.map(StoredChange::FencingToken));
        list.extend(token_required.map(StoredChange::TokenRequired));
        list.extend(mirror_of.map(StoredChange::MirrorOf));
        list.extend(configs.into_iter().map(|(key, change)| StoredChange::Config(key, change)));
        list.extend(mirror_conditions.map(StoredChange::MirrorConditions));
        list.extend(replication_factor.map(StoredChange::ReplicationFactor));
        list
    }
}

impl From<Vec<StoredChange>> for TopicChange {
    fn from(list: Vec<StoredChange>) -> TopicChange {
        let mut change = TopicChange::default();
        for stored in list {
            match stored {
                StoredChange::Partitions(count) => change.partitions = Some(count),
                StoredChange::FencingToken(token) => change.fencing_token = Some(token),
                StoredChange::TokenRequired(is_required) => change.token_required = Some(is_required),
                StoredChange::MirrorOf(source) => change.mirror_of = Some(source),
                StoredChange::MirrorConditions(conditions) => change.mirror_conditions = Some(conditions),
                StoredChange::ReplicationFactor(factor) => change.replication_factor = Some(factor),
                StoredChange::Config(key, config) => {
                    change.configs.insert(key, config);
                }
            }
        }
        change
    }
}
