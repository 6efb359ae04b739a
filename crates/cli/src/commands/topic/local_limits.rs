//! The flags of tiered storage that `seedlog topic create`, `set` and `defaults` share.

use super::settings::Limit;
use crate::args::moment::Age;
use crate::args::size::Size;
use clap::Args;
use seedlog_client::{ConfigChange, TopicConfig};
use seedlog_state::settings::ConfigKey;

#[derive(Debug, Args)]
pub struct LocalLimitFlags {
    /// Enable tiered storage, and keep records on the disks for this long, such as 1d; or `none`, or `default`
    #[arg(long, value_name = "AGE", allow_negative_numbers = true)]
    local_max_age: Option<Limit<Age>>,

    /// Enable tiered storage, and keep this much of each partition on the disks, such as 1GiB; or `none`, or `default`
    #[arg(long, value_name = "SIZE", allow_negative_numbers = true)]
    local_max_bytes: Option<Limit<Size>>,
}

impl LocalLimitFlags {
    /// Kafka's settings for these flags. Removing a limit does not disable tiering.
    pub fn configs(&self) -> Vec<ConfigChange> {
        let limits = [
            (ConfigKey::LocalRetentionMs, self.local_max_age.map(|limit| limit.map(|Age(ms)| ms))),
            (ConfigKey::LocalRetentionBytes, self.local_max_bytes.map(|limit| limit.map(|Size(bytes)| bytes))),
        ];
        let config = |key: ConfigKey, value| ConfigChange { name: key.definition().name.to_owned(), value };
        let mut configs = Vec::new();
        if limits.iter().any(|(_, limit)| matches!(limit, Some(Limit::Of(_)))) {
            configs.push(config(ConfigKey::RemoteStorage, Some(true.to_string())));
        }
        for (key, limit) in limits {
            configs.extend(limit.map(|limit| match limit {
                Limit::Of(value) => config(key, Some(value.to_string())),
                Limit::Unlimited => config(key, Some("-1".to_owned())),
                Limit::Default => config(key, None),
            }));
        }
        configs
    }
}

/// Says what stays on the disks under these settings. `None` if they do not enable tiering.
pub fn tiering_text(configs: &[TopicConfig]) -> Option<String> {
    let value = |key: ConfigKey| configs.iter().find(|it| it.name == key.definition().name).map(|it| &*it.value);
    let limit = |key| value(key)?.parse::<u64>().ok();
    let age = limit(ConfigKey::LocalRetentionMs).map(|ms| format!("for {}", Age(ms)));
    let size = limit(ConfigKey::LocalRetentionBytes).map(|bytes| format!("up to {} of each partition", Size(bytes)));
    let limits: Vec<String> = age.into_iter().chain(size).collect();
    let kept = if limits.is_empty() { "without a limit".to_owned() } else { limits.join(", ") };
    (value(ConfigKey::RemoteStorage) == Some("true")).then(|| format!("enabled; the disks keep records {kept}"))
}
