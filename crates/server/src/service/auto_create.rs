//! [`AutoCreate`]: whether a first write creates its topic, and with which retention.

use seedlog_state::settings::{ConfigChange, ConfigKey, TopicChange};

/// The settings for automatic topic creation, in all protocols. They do not affect explicitly created topics.
#[derive(Debug, Clone, Copy)]
pub struct AutoCreate {
    /// Whether a first write creates its topic.
    pub is_enabled: bool,
    /// The new topic's `retention.ms`.
    pub age_ms_max: Option<u64>,
    /// The new topic's `retention.bytes`.
    pub bytes_max: Option<u64>,
}

impl Default for AutoCreate {
    fn default() -> AutoCreate {
        AutoCreate { is_enabled: true, age_ms_max: None, bytes_max: None }
    }
}

impl AutoCreate {
    /// The settings of a new topic. The topic stores them, so it keeps them when the node's settings change.
    pub(crate) fn settings(self, partitions: u32) -> TopicChange {
        let mut settings = TopicChange { partitions: Some(partitions), ..TopicChange::default() };
        for (key, limit) in [(ConfigKey::RetentionMs, self.age_ms_max), (ConfigKey::RetentionBytes, self.bytes_max)] {
            if let Some(limit) = limit {
                settings.configs.insert(key, ConfigChange::Set(limit.to_string()));
            }
        }
        settings
    }
}
