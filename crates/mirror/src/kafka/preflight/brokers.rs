//! Reads the settings of Kafka's brokers that applications can notice, and that no topic takes along.

use super::{Report, Severity};
use crate::kafka::settings::{KafkaSettings, describe_broker};
use crate::kafka::source::KafkaSource;

const MINUTE_MS: i64 = 60_000;

/// Broker settings that have an equivalent in seedlog. `None` if Kafka does not show one.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BrokerSettings {
    /// `offsets.retention.minutes`
    pub group_retention_ms: Option<i64>,
    /// `transaction.max.timeout.ms`
    pub transaction_timeout_ms_max: Option<i64>,
    /// `auto.create.topics.enable`
    pub auto_creates_topics: Option<bool>,
    /// `num.partitions`
    pub partitions: Option<i64>,
    /// `log.retention.ms`, `.minutes` or `.hours`. Negative without a limit.
    pub retention_ms: Option<i64>,
    /// `log.retention.bytes`. Negative without a limit.
    pub retention_bytes: Option<i64>,
    /// `message.max.bytes`
    pub message_bytes_max: Option<i64>,
}

impl BrokerSettings {
    fn new(settings: &KafkaSettings) -> BrokerSettings {
        let scaled = |name, unit_ms| settings.number(name).map(|count: i64| count.saturating_mul(unit_ms));
        BrokerSettings {
            group_retention_ms: scaled("offsets.retention.minutes", MINUTE_MS),
            transaction_timeout_ms_max: settings.number("transaction.max.timeout.ms"),
            auto_creates_topics: settings.value("auto.create.topics.enable").and_then(|value| value.parse().ok()),
            partitions: settings.number("num.partitions"),
            retention_ms: settings
                .number("log.retention.ms")
                .or(scaled("log.retention.minutes", MINUTE_MS))
                .or(scaled("log.retention.hours", 60 * MINUTE_MS)),
            retention_bytes: settings.number("log.retention.bytes"),
            message_bytes_max: settings.number("message.max.bytes"),
        }
    }
}

pub(super) async fn check(source: &KafkaSource, report: &mut Report) {
    for (id, address) in &source.last_metadata().addresses {
        let described = match describe_broker(&source.brokers, *id, address).await {
            Ok(described) => described,
            Err(error) => return report.add(Severity::Unknown, format!("the settings of the brokers: {error}")),
        };
        let settings = BrokerSettings::new(&described);
        match &report.broker_settings {
            None => {
                check_defaults_without_equivalent(&described, report);
                report.broker_settings = Some(settings);
            }
            Some(first) if *first != settings => {
                let text = format!("broker {id} has other settings than the first broker, whose settings are compared");
                report.add(Severity::Warning, text);
            }
            Some(_) => {}
        }
    }
}

fn check_defaults_without_equivalent(settings: &KafkaSettings, report: &mut Report) {
    for (name, fixed_default) in [("cleanup.policy", "delete"), ("message.timestamp.type", "CreateTime")] {
        if let Some(value) = settings.value(&format!("log.{name}")).filter(|value| *value != fixed_default) {
            let text =
                format!("Kafka has log.{name}={value}, and seedlog has no such default; set {name} on new topics");
            report.add(Severity::Warning, text);
        }
    }
}
