//! A change of a topic's partitions and settings.

use super::check_config_bytes;
use super::stored::StoredChange;
use super::table::ConfigKey;
use crate::state::refusal::{BadTopic, Refusal};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const MIRROR_OF_BYTES_MAX: usize = 64;

/// `None` keeps a value. A new topic has one partition and the default [`Settings`](super::Settings).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(from = "Vec<StoredChange>", into = "Vec<StoredChange>")]
pub struct TopicChange {
    pub partitions: Option<u32>,
    pub fencing_token: Option<u64>,
    pub token_required: Option<bool>,
    pub mirror_of: Option<String>,
    pub configs: BTreeMap<ConfigKey, ConfigChange>,
}

/// A change of one of Kafka's settings. The proposing node has checked and normalized the value. The fold does not check
/// it again, so that versions with different ranges compute the same state.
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
