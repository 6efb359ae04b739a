//! The settings of a topic: its fence, its mirror, and Kafka's topic settings, which the code calls configs.

mod change;
mod stored;
mod table;
#[cfg(test)]
mod tests;
mod timestamps;
mod value;

pub use change::{CONFIG_BYTES_MAX, ConfigChange, MirrorConditions, TopicChange};
pub use table::{ConfigDefinition, ConfigKey, ConfigSupport};
pub use timestamps::TimestampTypes;
pub use value::ValueType;

use crate::refusal::{BadTopic, Refusal};
use change::check_config_bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use stored::StoredSetting;
use value::{items, list};

pub type Configs = BTreeMap<ConfigKey, String>;

/// A quiet partition gets at most one small object in this time, unless its `segment.ms` is lower.
const SMALL_OBJECT_AGE_MS: u64 = 3_600_000;

/// The settings for which a cluster can have a default of its own.
pub const CLUSTER_DEFAULT_KEYS: [ConfigKey; 6] = [
    ConfigKey::RetentionMs,
    ConfigKey::RetentionBytes,
    ConfigKey::MaxMessageBytes,
    ConfigKey::RemoteStorage,
    ConfigKey::LocalRetentionMs,
    ConfigKey::LocalRetentionBytes,
];

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "Vec<StoredSetting>", into = "Vec<StoredSetting>")]
pub struct Settings {
    pub fence: Fence,
    /// The source of the mirror that writes the topic. Empty if other programs write it.
    pub mirror_of: String,
    /// The claim number: how often `mirror_of` has changed. Each write of a mirror names it, so a mirror that has lost
    /// the topic can no longer change it.
    pub mirror_claim: u32,
    /// The configs that were set for this topic. All others have their defaults.
    pub configs: Arc<Configs>,
    /// The defaults that an operator has set for the cluster. Every topic has the same. Needs level 6.
    pub cluster_defaults: Arc<Configs>,
    /// See [`TimestampTypes::switches_ms`]. Needs level 6.
    pub timestamp_switches_ms: Arc<[u64]>,
    /// The number of replicas that a Kafka client has declared, and that Metadata lists. All voters store the records
    /// regardless. Needs level 7.
    pub replication_factor: Option<u16>,
}

/// Kafka's `cleanup.policy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// Whether the [`CompactionSettings`] apply.
    pub compacts: bool,
    /// Whether the [`Retention`] applies.
    pub deletes: bool,
}

/// When the leader compacts a topic. The times are [counted ages](crate::retention) in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CompactionSettings {
    /// `delete.retention.ms`: how long a tombstone stays after the older values of its key are gone.
    pub tombstone_retention_ms: u64,
    /// `min.compaction.lag.ms`: a younger record is never removed, and does not cause older values of its key to be
    /// removed.
    pub lag_ms_min: u64,
    /// `max.compaction.lag.ms`: an older dirty record starts a pass.
    pub lag_ms_max: u64,
    /// `min.cleanable.dirty.ratio`: this share of dirty bytes starts a pass.
    pub dirty_ratio_min: f64,
}

/// The newest records that compaction spares: those within both limits. In Kafka, they are in the active segment.
///
/// These limits are separate from [`CompactionSettings`] for compatibility. Changing those settings updates the
/// partitions' revisions, and version 0.1.0, which must compute the same state, does not do so for these limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SparedRecords {
    /// `segment.bytes`, counted from the end of the partition.
    pub bytes_max: u64,
    /// The lower of `segment.ms` and half of `max.compaction.lag.ms`. With the whole lag, the next record would be
    /// overdue right after each pass.
    pub age_ms_max: u64,
}

/// A topic's requirements for new batches. `None` means that the topic sets no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct WriteLimits {
    /// The size of the batch as it was sent: compressed, and with its header.
    pub message_bytes_max: Option<usize>,
    /// How far the timestamp of a record may be before or after the node's clock.
    pub timestamp_before_ms_max: Option<i64>,
    pub timestamp_after_ms_max: Option<i64>,
    /// A compacted topic takes records without a key only from a mirror.
    pub requires_key: bool,
}

/// The fencing token of a topic. The state machine refuses batches with an older token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Fence {
    pub token: u64,
    /// The state machine also refuses batches without a token.
    pub required: bool,
}

impl Fence {
    /// Checks the token of a writer.
    pub(crate) fn check(self, given: Option<u64>) -> Result<(), Refusal> {
        let current = self.token;
        if given.map_or(self.required, |token| token < current) {
            return Err(Refusal::Fenced { given, current });
        }
        Ok(())
    }
}

/// The leader trims each partition that exceeds one of these limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Retention {
    /// Length of the frames of one partition. 0 means no limit.
    pub bytes_max: u64,
    /// Time since the append, in milliseconds. 0 means no limit.
    pub age_ms_max: u64,
}

impl Retention {
    pub fn keeps_all(self) -> bool {
        self == Retention::default()
    }
}

impl Settings {
    /// The topic's own value, or the default.
    fn value(&self, key: ConfigKey) -> &str {
        self.configs.get(&key).map_or(key.definition().default, String::as_str)
    }

    /// The cluster's default, if it applies where the topic has no value of its own. A mirrored topic inherits no
    /// retention, because it may be the only copy of the records that its source has lost. A compacted topic
    /// inherits no tiering.
    pub fn inherited(&self, key: ConfigKey) -> Option<&String> {
        let is_retention = matches!(key, ConfigKey::RetentionMs | ConfigKey::RetentionBytes);
        let default = self.cluster_defaults.get(&key).filter(|_| !is_retention || self.mirror_of.is_empty());
        default.filter(|_| key != ConfigKey::RemoteStorage || !self.cleanup().compacts)
    }

    /// The topic's own value or the inherited one, if that is a valid `T`.
    fn number<T: std::str::FromStr>(&self, key: ConfigKey) -> Option<T> {
        self.configs.get(&key).or_else(|| self.inherited(key))?.parse().ok()
    }

    pub fn cleanup(&self) -> CleanupPolicy {
        let has = |policy| items(self.value(ConfigKey::CleanupPolicy)).any(|item| item == policy);
        CleanupPolicy { compacts: has("compact"), deletes: has("delete") }
    }

    /// `None` if the topic is not compacted.
    pub fn compaction(&self) -> Option<CompactionSettings> {
        if !self.cleanup().compacts {
            return None;
        }
        Some(CompactionSettings {
            tombstone_retention_ms: self.value(ConfigKey::DeleteRetentionMs).parse().ok()?,
            lag_ms_min: self.value(ConfigKey::MinCompactionLagMs).parse().ok()?,
            lag_ms_max: self.value(ConfigKey::MaxCompactionLagMs).parse().ok()?,
            dirty_ratio_min: self.value(ConfigKey::MinCleanableDirtyRatio).parse().ok()?,
        })
    }

    /// Applies only to a compacted topic.
    pub fn spared_records(&self) -> SparedRecords {
        let limit = |key| self.value(key).parse::<u64>().unwrap_or(0);
        SparedRecords {
            bytes_max: limit(ConfigKey::SegmentBytes),
            age_ms_max: limit(ConfigKey::SegmentMs).min(limit(ConfigKey::MaxCompactionLagMs) / 2),
        }
    }

    /// The configured limits, whether or not the cleanup policy applies them.
    pub fn retention(&self) -> Retention {
        Retention { bytes_max: self.limit(ConfigKey::RetentionBytes), age_ms_max: self.limit(ConfigKey::RetentionMs) }
    }

    /// A negative value means no limit. Kafka's limit of 0 becomes the smallest one that [`Retention`] can express.
    fn limit(&self, key: ConfigKey) -> u64 {
        self.number::<u64>(key).map_or(0, |limit| limit.max(1))
    }

    pub fn takes_dead_letters(&self) -> bool {
        self.number(ConfigKey::DeadLetterQueue).unwrap_or(false)
    }

    /// Whether the leader uploads the topic's records to the bucket.
    pub fn is_tiered(&self) -> bool {
        self.number(ConfigKey::RemoteStorage).unwrap_or(false)
    }

    /// The limits beyond which the leader evicts uploaded records. There are none unless the topic is tiered.
    pub fn local_retention(&self) -> Retention {
        let limit = |key| if self.is_tiered() { self.limit(key) } else { 0 };
        Retention { bytes_max: limit(ConfigKey::LocalRetentionBytes), age_ms_max: limit(ConfigKey::LocalRetentionMs) }
    }

    /// The age at which the leader uploads records that do not fill an object. `None` if it never does.
    pub fn upload_age_ms(&self) -> Option<u64> {
        let local_ms = Some(self.local_retention().age_ms_max).filter(|ms| *ms > 0)?;
        let segment_ms = self.value(ConfigKey::SegmentMs).parse().unwrap_or(u64::MAX);
        Some(local_ms.max(segment_ms.min(SMALL_OBJECT_AGE_MS)))
    }

    /// The retention limits that are enforced: none, unless the cleanup policy includes `delete`.
    pub fn effective_retention(&self) -> Retention {
        if self.cleanup().deletes { self.retention() } else { Retention::default() }
    }

    /// Whether new records show their append time as their timestamp. Those of a mirror keep the source's timestamp.
    pub fn shows_append_time(&self) -> bool {
        self.value(ConfigKey::TimestampType) == table::APPEND_TIME && self.mirror_of.is_empty()
    }

    pub fn timestamp_types(&self) -> TimestampTypes {
        let switches_ms = self.timestamp_switches_ms.clone();
        TimestampTypes { new_records_show_append_time: self.shows_append_time(), switches_ms }
    }

    /// Notes that [`Settings::shows_append_time`] has changed at `now_ms`, so that earlier records keep their type.
    /// `last_append_ms` is the append time of the topic's last record, or `None` if it has no records.
    pub(crate) fn note_timestamp_switch(&mut self, now_ms: u64, last_append_ms: Option<u64>) {
        self.timestamp_switches_ms = timestamps::with_switch(&self.timestamp_switches_ms, now_ms, last_append_ms);
    }

    pub fn write_limits(&self) -> WriteLimits {
        let timestamp_limit = |key| self.number(key).filter(|_| !self.shows_append_time());
        WriteLimits {
            message_bytes_max: self.number(ConfigKey::MaxMessageBytes),
            timestamp_before_ms_max: timestamp_limit(ConfigKey::TimestampBeforeMaxMs),
            timestamp_after_ms_max: timestamp_limit(ConfigKey::TimestampAfterMaxMs),
            requires_key: self.configs.contains_key(&ConfigKey::CleanupPolicy) && self.cleanup().compacts,
        }
    }

    /// Returns the settings after applying `change`, or the reason why it is refused.
    pub fn changed(&self, change: TopicChange) -> Result<Settings, Refusal> {
        change.check()?;
        let token = change.fencing_token.unwrap_or(self.fence.token);
        if token < self.fence.token {
            return Err(Refusal::Fenced { given: Some(token), current: self.fence.token });
        }

        let mirror_of = change.mirror_of.unwrap_or_else(|| self.mirror_of.clone());
        let has_new_owner = mirror_of != self.mirror_of;
        let changed = Settings {
            fence: Fence { token, required: change.token_required.unwrap_or(self.fence.required) },
            mirror_of,
            mirror_claim: self.mirror_claim.wrapping_add(has_new_owner.into()),
            configs: self.changed_configs(change.configs).into(),
            replication_factor: change.replication_factor.or(self.replication_factor),
            ..self.clone()
        };
        check_config_bytes(changed.configs.values())?;
        if let Some(min_ms) = changed.number(ConfigKey::MinCompactionLagMs)
            && let Some(max_ms) = changed.number(ConfigKey::MaxCompactionLagMs)
            && min_ms > max_ms
        {
            return Err(BadTopic::CompactionLag { min_ms, max_ms }.into());
        }
        Ok(changed)
    }

    fn changed_configs(&self, changes: BTreeMap<ConfigKey, ConfigChange>) -> Configs {
        let mut configs = Configs::clone(&self.configs);
        for (key, change) in changes {
            let old_items = items(self.value(key));
            match change {
                ConfigChange::Set(value) => configs.insert(key, value),
                ConfigChange::Reset => configs.remove(&key),
                ConfigChange::Append(added) => configs.insert(key, list(old_items.chain(items(&added)))),
                ConfigChange::Subtract(removed) => {
                    let kept = old_items.filter(|old| items(&removed).all(|item| item != *old));
                    configs.insert(key, list(kept))
                }
            };
        }
        configs
    }

    /// Checks a batch of this length against `max.message.bytes`.
    pub(crate) fn check_batch(&self, bytes: usize) -> Result<(), Refusal> {
        match self.number(ConfigKey::MaxMessageBytes) {
            Some(max) if bytes > max => Err(Refusal::BatchTooLarge { bytes, max }),
            _ => Ok(()),
        }
    }

    /// Checks that the caller may write to the topic. A mirrored topic accepts only the mirror with the current claim
    /// number, and other topics accept no mirror. The fencing token is checked in both cases.
    pub(crate) fn check_writer(&self, mirror_claim: Option<u32>, fencing_token: Option<u64>) -> Result<(), Refusal> {
        let is_mirrored = !self.mirror_of.is_empty();
        match mirror_claim {
            Some(claim) if is_mirrored => self.check_claim(claim)?,
            Some(_) => return Err(Refusal::NotMirrored),
            None if is_mirrored => return Err(Refusal::Mirrored),
            None => {}
        }
        self.fence.check(fencing_token)
    }

    pub(crate) fn check_claim(&self, expected: u32) -> Result<(), Refusal> {
        if expected != self.mirror_claim {
            return Err(Refusal::StaleClaim { expected, current: self.mirror_claim });
        }
        Ok(())
    }
}
