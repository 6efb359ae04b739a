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
                StoredSetting::MirrorClaim(claim) => settings.mirror_claim = claim,
                StoredSetting::Config(key, value) => drop(configs.insert(key, value)),
            }
        }
        Settings { configs: configs.into(), ..settings }
    }
}
