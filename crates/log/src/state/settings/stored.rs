//! Checkpoints and commands store settings as lists of enum values. A new setting is then a new variant at the end of an
//! enum, and all earlier bytes keep their meaning.

use super::{ConfigChange, ConfigKey, Configs, Fence, Settings, TopicChange};
use serde::{Deserialize, Serialize};

/// The list has only the settings that a topic has set.
#[derive(Serialize, Deserialize)]
pub(super) enum StoredSetting {
    Fence(Fence),
    MirrorOf(String),
    Config(ConfigKey, String),
}

#[derive(Serialize, Deserialize)]
pub(super) enum StoredChange {
    Partitions(u32),
    FencingToken(u64),
    TokenRequired(bool),
    MirrorOf(String),
    Config(ConfigKey, ConfigChange),
}

impl From<Settings> for Vec<StoredSetting> {
    fn from(settings: Settings) -> Vec<StoredSetting> {
        let mut list = Vec::new();
        if settings.fence != Fence::default() {
            list.push(StoredSetting::Fence(settings.fence));
        }
        if !settings.mirror_of.is_empty() {
            list.push(StoredSetting::MirrorOf(settings.mirror_of));
        }
        list.extend(settings.configs.iter().map(|(key, value)| StoredSetting::Config(*key, value.clone())));
        list
    }
}

impl From<Vec<StoredSetting>> for Settings {
    fn from(list: Vec<StoredSetting>) -> Settings {
        let mut settings = Settings::default();
        let mut configs = Configs::new();
        for setting in list {
            match setting {
                StoredSetting::Fence(fence) => settings.fence = fence,
                StoredSetting::MirrorOf(source) => settings.mirror_of = source,
                StoredSetting::Config(key, value) => drop(configs.insert(key, value)),
            }
        }
        Settings { configs: configs.into(), ..settings }
    }
}

impl From<TopicChange> for Vec<StoredChange> {
    fn from(change: TopicChange) -> Vec<StoredChange> {
        let TopicChange { partitions, fencing_token, token_required, mirror_of, configs } = change;
        let mut list = Vec::new();
        list.extend(partitions.map(StoredChange::Partitions));
        list.extend(fencing_token.map(StoredChange::FencingToken));
        list.extend(token_required.map(StoredChange::TokenRequired));
        list.extend(mirror_of.map(StoredChange::MirrorOf));
        list.extend(configs.into_iter().map(|(key, change)| StoredChange::Config(key, change)));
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
                StoredChange::Config(key, config) => drop(change.configs.insert(key, config)),
            }
        }
        change
    }
}
