//! The settings of topics and nodes under Kafka's names. A setting that seedlog cannot honour is refused.

use super::error::KafkaError;
use crate::service::Service;
use seedlog_kafka::ErrorCode;
use seedlog_log::{Settings, TopicChange};

const AGE: &str = "retention.ms";
const SIZE: &str = "retention.bytes";
const TIMESTAMPS: &str = "message.timestamp.type";
const CLEANUP: &str = "cleanup.policy";
const IN_SYNC: &str = "min.insync.replicas";
const RECORD_SIZE: &str = "max.message.bytes";
const CREATE_TIME: &str = "CreateTime";
const APPEND_TIME: &str = "LogAppendTime";

/// The settings that a client can change.
pub const CHANGEABLE: [&str; 4] = [AGE, SIZE, TIMESTAMPS, CLEANUP];

pub struct Setting {
    /// The name for a topic. Empty for a setting that only a broker has.
    pub of_topic: &'static str,
    pub of_broker: &'static str,
    pub value: String,
    /// The meaning of the value, or the reason why it cannot change.
    pub explanation: &'static str,
}

pub fn voters(service: &Service) -> usize {
    service.monitor().status().members.iter().filter(|member| member.voter).count()
}

/// All settings, for a topic with these `settings`.
#[rustfmt::skip]
pub fn all(service: &Service, settings: &Settings) -> Vec<Setting> {
    let limit = |value: u64| if value == 0 { -1 } else { i64::try_from(value).unwrap_or(i64::MAX) };
    let (retention, voters) = (settings.retention, voters(service));
    let row = |of_topic, of_broker, value: &dyn ToString, explanation| {
        Setting { of_topic, of_broker, value: value.to_string(), explanation }
    };
    vec![
        row(AGE, "log.retention.ms", &limit(retention.age_ms_max),
            "the age of a record counts from its append, and -1 means no limit"),
        row(SIZE, "log.retention.bytes", &limit(retention.bytes_max),
            "the limit applies to each partition, and -1 means no limit"),
        row(TIMESTAMPS, "log.message.timestamp.type", &[CREATE_TIME, APPEND_TIME][settings.shows_append_time as usize],
            "the setting applies to all records of the topic, also to earlier ones"),
        row(CLEANUP, "log.cleanup.policy", &settings.cleanup.name(),
            "with compact alone, the topic keeps all records: seedlog does not remove older values of a key yet"),
        row("compression.type", "compression.type", &"producer",
            "a batch is stored as its producer compressed it"),
        row(RECORD_SIZE, "message.max.bytes", &service.limits().record_bytes_max,
            "the node's --record-bytes-max applies to all topics"),
        row(IN_SYNC, IN_SYNC, &(voters / 2 + 1),
            "a majority of the voters syncs each record before it is acknowledged"),
        row("flush.messages", "log.flush.interval.messages", &1,
            "each record is synced before it is acknowledged"),
        row("unclean.leader.election.enable", "unclean.leader.election.enable", &false,
            "only a node with all acknowledged records can lead"),
        row("", "auto.create.topics.enable", &service.auto_create_topics(),
            "a client that may write to a missing topic can create it"),
        row("", "num.partitions", &service.kafka_partitions(),
            "the node's --kafka-partitions applies to a topic that a client creates without a number"),
        row("", "default.replication.factor", &voters,
            "each voter has all partitions"),
    ]
}

/// Adds one setting to `change`. Without a value, the setting returns to its default.
pub fn set(service: &Service, change: &mut TopicChange, name: &str, value: Option<&str>) -> Result<(), KafkaError> {
    let given = value.unwrap_or("default");
    let refuse = |why: &str| KafkaError::new(ErrorCode::INVALID_CONFIG, format!("{name:.64}={given:.64}: {why}"));
    // For Kafka, -1 means no limit. For seedlog, 0 does.
    let limit = || match value.map_or(Ok(-1), str::parse::<i64>) {
        Ok(-1) => Ok(Some(0)),
        Ok(limit @ 0..) => Ok(Some(limit.max(1).cast_unsigned())),
        _ => Err(refuse(&format!("expected a number from -1 to {}", i64::MAX))),
    };
    match (name, value) {
        (AGE, _) => change.age_ms_max = limit()?,
        (SIZE, _) => change.bytes_max = limit()?,
        (CLEANUP, _) => change.cleanup = Some(value.unwrap_or("delete").parse().map_err(|why: String| refuse(&why))?),
        (TIMESTAMPS, None | Some(CREATE_TIME | APPEND_TIME)) => change.shows_append_time = Some(given == APPEND_TIME),
        (TIMESTAMPS, _) => return Err(refuse(&format!("expected {CREATE_TIME} or {APPEND_TIME}"))),
        _ => {
            let unknown = || refuse(&format!("seedlog lacks this setting; a topic can set {}", CHANGEABLE.join(", ")));
            let mut all = all(service, &Settings::default()).into_iter();
            let fixed = all.find(|it| it.of_topic == name && !name.is_empty()).ok_or_else(unknown)?;
            let is_exceeded = name == IN_SYNC && given.parse().is_ok_and(|it| (1..=voters(service) / 2).contains(&it));
            if value.is_some_and(|value| value != fixed.value) && !is_exceeded {
                return Err(refuse(&format!("the value is always {}, because {}", fixed.value, fixed.explanation)));
            }
        }
    }
    Ok(())
}
