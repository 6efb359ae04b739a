//! The settings of a topic, and changes of them.

use crate::state::refusal::{BadTopic, Refusal};
use serde::{Deserialize, Serialize};
use std::str::FromStr;

const MIRROR_OF_BYTES_MAX: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Settings {
    pub retention: Retention,
    pub fence: Fence,
    /// The source of the mirror that writes the topic. Empty if other programs write it.
    pub mirror_of: String,
    /// Whether Kafka's clients get the append time as the timestamp of a record. The other APIs give both times.
    pub shows_append_time: bool,
    pub cleanup: CleanupPolicy,
}

/// Kafka's `cleanup.policy`. The log does not compact yet: it keeps the older values of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum CleanupPolicy {
    #[default]
    Delete,
    /// The retention does not apply.
    Compact,
    CompactAndDelete,
}

impl CleanupPolicy {
    pub fn name(self) -> &'static str {
        ["delete", "compact", "compact,delete"][self as usize]
    }
}

impl FromStr for CleanupPolicy {
    type Err = String;

    fn from_str(given: &str) -> Result<CleanupPolicy, String> {
        match given.splitn(3, ',').map(str::trim).collect::<Vec<_>>()[..] {
            ["delete"] => Ok(CleanupPolicy::Delete),
            ["compact"] => Ok(CleanupPolicy::Compact),
            ["compact", "delete"] | ["delete", "compact"] => Ok(CleanupPolicy::CompactAndDelete),
            _ => {
                Err(format!("the cleanup policy is \"{given:.64}\", expected `delete`, `compact` or `compact,delete`"))
            }
        }
    }
}

/// The fencing token of a topic. The fold refuses batches with an older token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Fence {
    pub token: u64,
    /// The fold also refuses batches without a token.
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

/// `None` keeps a value. A new topic has one partition and the default [`Settings`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TopicChange {
    pub partitions: Option<u32>,
    pub bytes_max: Option<u64>,
    pub age_ms_max: Option<u64>,
    pub fencing_token: Option<u64>,
    pub token_required: Option<bool>,
    pub mirror_of: Option<String>,
    pub shows_append_time: Option<bool>,
    pub cleanup: Option<CleanupPolicy>,
}

impl TopicChange {
    /// # Errors
    /// If the change is too long for any topic. A node does not propose such a change.
    pub fn check(&self) -> Result<(), Refusal> {
        let (bytes, max) = (self.mirror_of.as_ref().map_or(0, String::len), MIRROR_OF_BYTES_MAX);
        if bytes > max { Err(BadTopic::MirrorSource { bytes, max }.into()) } else { Ok(()) }
    }
}

impl Settings {
    /// The limits by which the leader trims.
    pub fn limits(&self) -> Retention {
        if self.cleanup == CleanupPolicy::Compact { Retention::default() } else { self.retention }
    }

    pub(crate) fn changed(&self, change: TopicChange) -> Result<Settings, Refusal> {
        change.check()?;
        let Settings { retention, fence, mirror_of, shows_append_time, cleanup } = self;
        let token = change.fencing_token.unwrap_or(fence.token);
        if token < fence.token {
            return Err(Refusal::Fenced { given: Some(token), current: fence.token });
        }
        Ok(Settings {
            retention: Retention {
                bytes_max: change.bytes_max.unwrap_or(retention.bytes_max),
                age_ms_max: change.age_ms_max.unwrap_or(retention.age_ms_max),
            },
            fence: Fence { token, required: change.token_required.unwrap_or(fence.required) },
            mirror_of: change.mirror_of.unwrap_or_else(|| mirror_of.clone()),
            shows_append_time: change.shows_append_time.unwrap_or(*shows_append_time),
            cleanup: change.cleanup.unwrap_or(*cleanup),
        })
    }

    /// Either a mirror writes the topic or other programs do.
    pub(crate) fn check_writer(&self, is_mirror: bool) -> Result<(), Refusal> {
        match (is_mirror, self.mirror_of.is_empty()) {
            (true, true) => Err(Refusal::NotMirrored),
            (false, false) => Err(Refusal::Mirrored),
            _ => Ok(()),
        }
    }
}
