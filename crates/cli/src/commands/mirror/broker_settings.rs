//! Compares the settings of Kafka's brokers with those of the destination, for `seedlog mirror --check`.

use crate::args::moment::Age;
use crate::args::size::Size;
use seedlog_api::MAX_MESSAGE_BYTES;
use seedlog_client::{DiagnoseResponse, GetTopicDefaultsResponse};
use seedlog_mirror::kafka::preflight::{BrokerSettings, Report, Severity};
use std::fmt::Display;
use std::str::FromStr;

/// The settings of the destination.
pub struct DestinationSettings {
    /// Of each node that has told them.
    pub nodes: Vec<DiagnoseResponse>,
    pub topic_defaults: GetTopicDefaultsResponse,
}

/// What gives the destination the settings of Kafka.
#[derive(Default)]
pub struct MatchingSettings {
    /// Lines of YAML for the configuration file of each node.
    pub node_settings: Vec<String>,
    /// Flags for `seedlog topic defaults`.
    default_flags: Vec<String>,
}

impl MatchingSettings {
    pub fn commands(&self) -> Vec<String> {
        let command = format!("seedlog topic defaults {}", self.default_flags.join(" "));
        Vec::from_iter((!self.default_flags.is_empty()).then_some(command))
    }
}

/// The value of a node's setting, which the node shows in TOML.
pub fn node_setting<T: FromStr>(node: &DiagnoseResponse, name: &str) -> Option<T> {
    node.settings.iter().find(|setting| setting.name == name)?.value.trim_matches('"').parse().ok()
}

/// Adds a finding to `report` for each difference.
pub fn compare(destination: &DestinationSettings, report: &mut Report) -> MatchingSettings {
    let Some(kafka) = report.broker_settings.clone() else { return MatchingSettings::default() };
    let mut comparison = Comparison { destination, report, matching: MatchingSettings::default() };
    comparison.compare_nodes(&kafka);
    comparison.compare_topic_defaults(&kafka);
    comparison.matching
}

struct Comparison<'a> {
    destination: &'a DestinationSettings,
    report: &'a mut Report,
    matching: MatchingSettings,
}

impl Comparison<'_> {
    fn compare_nodes(&mut self, kafka: &BrokerSettings) {
        let age = |ms: Option<i64>| ms.map(|ms| Age(ms.max(0).cast_unsigned()));
        // With a shorter retention, a group that pauses would lose its offsets.
        self.compare_node_setting(
            ("offsets.retention.minutes", "group-retention"),
            age(kafka.group_retention_ms),
            |Age(found), Age(wanted)| if found < wanted { Severity::Obstacle } else { Severity::Warning },
        );
        self.compare_node_setting(
            ("transaction.max.timeout.ms", "transaction-timeout-max"),
            age(kafka.transaction_timeout_ms_max),
            |_, _| Severity::Warning,
        );
        let names = ("auto.create.topics.enable", "auto-create-topics");
        self.compare_node_setting(names, kafka.auto_creates_topics, |_, _| Severity::Warning);
        self.compare_node_setting(("num.partitions", "kafka-partitions"), kafka.partitions, |_, _| Severity::Warning);
    }

    /// `severity` gets the value of a node, and that of Kafka.
    fn compare_node_setting<T: FromStr + Display + PartialEq>(
        &mut self,
        (kafka_name, name): (&str, &str),
        wanted: Option<T>,
        severity: impl Fn(&T, &T) -> Severity,
    ) {
        let values: Option<Vec<T>> = self.destination.nodes.iter().map(|node| node_setting(node, name)).collect();
        let Some((wanted, values)) = wanted.zip(values) else {
            return self.report.add(Severity::Unknown, format!("whether {name} matches Kafka's {kafka_name}"));
        };
        let differing = values.iter().filter(|found| **found != wanted);
        let Some(found) = differing.min_by_key(|found| severity(found, &wanted)) else { return };
        let text = format!("{name} is {found}, and Kafka's {kafka_name} amounts to {wanted}");
        self.report.add(severity(found, &wanted), text);

        self.matching.node_settings.push(format!("{name}: {wanted}"));
    }

    fn compare_topic_defaults(&mut self, kafka: &BrokerSettings) {
        let GetTopicDefaultsResponse { retention, configs, .. } = &self.destination.topic_defaults;
        let retention = retention.unwrap_or_default();
        let message_bytes_max = configs.iter().find(|config| config.name == MAX_MESSAGE_BYTES);
        let message_bytes_max = message_bytes_max.and_then(|config| config.value.parse().ok()).unwrap_or(0);

        let age: fn(u64) -> String = |ms| Age(ms).to_string();
        let size: fn(u64) -> String = |bytes| Size(bytes).to_string();
        for (what, flag, wanted, found, format) in [
            ("retention time", "--max-age", kafka.retention_ms, retention.age_ms_max, age),
            ("retention size", "--max-bytes", kafka.retention_bytes, retention.bytes_max, size),
            ("message size limit", "--max-message-bytes", kafka.message_bytes_max, message_bytes_max, size),
        ] {
            // Kafka writes no limit as a negative number, and seedlog as 0.
            let Some(wanted) = wanted.map(|limit| u64::try_from(limit).map_or(0, |limit| limit.max(1))) else {
                self.report.add(Severity::Unknown, format!("Kafka's default {what}"));
                continue;
            };
            if wanted != found {
                let [wanted, found] = [wanted, found].map(|it| if it == 0 { "none".to_owned() } else { format(it) });
                let text = format!("the default {what} for new topics is {found}, and in Kafka {wanted}");
                self.report.add(Severity::Warning, text);
                self.matching.default_flags.push(format!("{flag} {wanted}"));
            }
        }
    }
}
