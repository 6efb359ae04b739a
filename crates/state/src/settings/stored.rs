//! A checkpoint stores settings as a list of enum values. A new setting is then a new variant at the end of an enum,
//! and all earlier bytes keep their meaning.

use super::{ConfigKey, Configs, Fence, Settings};
use serde::{Deserialize, Serialize};

/// One element of the stored list. Settings that the topic has not set are omitted.
#[derive(Serialize, Deserialize)]
pub(super) enum StoredSetting {
    Fence(Fence),
    MirrorOf(String),
    Config(ConfigKey, String),
    MirrorClaim(u32),
    /// From level 6 on.
    ClusterDefault(ConfigKey, String),
    /// From level 6 on.
    TimestampSwitches(Vec<u64>),
    /// From level 7 on.
    ReplicationFactor(u16),
}

impl From<Settings> for Vec<StoredSetting> {
    fn from(settings: Settings) -> Vec<StoredSetting> {
        let mut list = Vec::new();
        if settings.fence != Fence::default() {
            list.push(StoredSetting::Fence(settings.fence));
        }
        if settings.mirror_claim != 0 {
            list.push(StoredSetting::MirrorClaim(settings.mirror_claim));
        }
        if !settings.mirror_of.is_empty() {
            list.push(StoredSetting::MirrorOf(settings.mirror_of));
        }
        list.extend(settings.configs.iter().map(|(key, value)| StoredSetting::Config(*key, value.clone())));
        let defaults = settings.cluster_defaults.iter();
        list.extend(defaults.map(|(key, value)| StoredSetting::ClusterDefault(*key, value.clone())));
        if !settings.timestamp_switches_ms.is_empty() {
            list.push(StoredSetting::TimestampSwitches(settings.timestamp_switches_ms.to_vec()));
        }
        list.extend(settings.replication_factor.map(StoredSetting::ReplicationFactor));
        list
    }
}

impl From<Vec<StoredSetting>> for Settings {
    fn from(list: Vec<StoredSetting>) -> Settings {
        let mut settings = Settings::default();
        let mut configs = Configs::new();
        let mut defaults = Configs::new();
        for setting in list {
            match setting {
                StoredSetting::Fence(fence) => settings.fence = fence,
                StoredSetting::MirrorOf(source) => settings.mirror_of = source,
                StoredSetting::MirrorClaim(claim) => settings.mirror_claim = claim,
                StoredSetting::Config(key, value) => drop(configs.insert(key, value)),
                StoredSetting::ClusterDefault(key, value) => drop(defaults.insert(key, value)),
                StoredSetting::TimestampSwitches(times_ms) => settings.timestamp_switches_ms = times_ms.into(),
                StoredSetting::ReplicationFactor(factor) => settings.replication_factor = Some(factor),
            }
        }
        Settings { configs: configs.into(), cluster_defaults: defaults.into(), ..settings }
    }
}
