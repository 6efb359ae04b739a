//! The names of topics, groups and transactional producers, and the partition of a key. They follow Kafka's rules.

/// This topic always exists, and has one partition. A request without a topic means this one.
pub const DEFAULT_TOPIC: &str = "default";

const NAME_BYTES_MAX: usize = 249;
/// Higher than the limit for other names, because applications build transactional ids by joining several names.
const TRANSACTIONAL_ID_BYTES_MAX: usize = 1024;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadTopicName {
    #[error("the topic name has {0} bytes, expected 1 to {NAME_BYTES_MAX}")]
    Length(usize),
    /// Has at most the first 40 characters of the name.
    #[error("{0:?} is not a valid topic name: use only a-z, A-Z, 0-9, `.`, `_` and `-`, but not just `.` or `..`")]
    Characters(String),
}

/// # Errors
/// If no topic can have this name.
pub fn check_topic_name(name: &str) -> Result<(), BadTopicName> {
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) {
        return Err(BadTopicName::Length(name.len()));
    }
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if matches!(name, "." | "..") || !name.bytes().all(is_allowed) {
        return Err(BadTopicName::Characters(name.chars().take(40).collect()));
    }
    Ok(())
}

/// Has at most the first 40 characters of the name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{start:?} ({bytes} bytes) is not a valid group id: use 1 to {NAME_BYTES_MAX} bytes, no control characters")]
pub struct BadGroupName {
    start: String,
    bytes: usize,
}

/// # Errors
/// If no consumer group can have this name.
pub fn check_group_name(name: &str) -> Result<(), BadGroupName> {
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.chars().any(char::is_control) {
        return Ok(());
    }
    Err(BadGroupName { start: name.chars().take(40).collect(), bytes: name.len() })
}

/// Has at most the first 40 characters of the id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{start:?} ({bytes} bytes) is not a valid transactional id: use 1 to {TRANSACTIONAL_ID_BYTES_MAX} bytes, no \
     control characters"
)]
pub struct BadTransactionalId {
    start: String,
    bytes: usize,
}

/// # Errors
/// If no producer can have this transactional id.
pub fn check_transactional_id(id: &str) -> Result<(), BadTransactionalId> {
    if (1..=TRANSACTIONAL_ID_BYTES_MAX).contains(&id.len()) && !id.chars().any(char::is_control) {
        return Ok(());
    }
    Err(BadTransactionalId { start: id.chars().take(40).collect(), bytes: id.len() })
}

/// The partition that Kafka's Java client chooses for `key`, in `0..partitions`.
pub fn partition_of_key(key: &[u8], partitions: u32) -> u32 {
    (murmur2::murmur2(key, murmur2::KAFKA_SEED) & 0x7fff_ffff) % partitions.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values come from kafka-python, which hashes as the Java client does.
    #[test]
    fn a_key_has_the_same_partition_as_with_kafka() {
        let found = ["", "a", "ab", "abc", "123456789"].map(|key| partition_of_key(key.as_bytes(), 1000));
        assert_eq!(found, [681, 524, 434, 107, 566]);
    }

    #[test]
    fn names_follow_the_rule_of_kafka() {
        for name in ["a", "...", "Orders-2_eu.v1", &"x".repeat(249)] {
            assert_eq!(check_topic_name(name), Ok(()));
        }
        for name in ["", ".", "..", "a b", "a/b", "group:a", "*", "ä", &"x".repeat(250)] {
            assert!(check_topic_name(name).is_err(), "{name}");
        }
    }
}
