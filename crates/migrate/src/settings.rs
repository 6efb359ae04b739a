//! Reads the settings of Kafka topics, and selects those that a copy gets.

use crate::brokers::{Brokers, check_code, unavailable};
use seedlog_api::MAX_MESSAGE_BYTES;
use seedlog_api::v1::ConfigChange;
use seedlog_client::mirror::MirrorError;
use seedlog_client::mirror::source::{COMPACTION_SETTINGS, SourceSettings};
use seedlog_kafka::messages::{ConfigQuery, DescribeConfigsRequest, DescribedConfig, DescribedResource, Resource};
use std::collections::BTreeMap;

const TOPICS_PER_REQUEST: usize = 200;

/// These are copied even if they come from the broker's defaults.
const EFFECTIVE_SETTINGS: [&str; 3] = ["cleanup.policy", MAX_MESSAGE_BYTES, "message.timestamp.type"];
const RETENTION_SETTINGS: [&str; 2] = ["retention.ms", "retention.bytes"];
/// These are copied only if they are set on the topic.
const OWN_SETTINGS: [&str; 2] = ["message.timestamp.before.max.ms", "message.timestamp.after.max.ms"];
/// Older brokers accept lower values than these, which seedlog and Kafka 4 require.
const MINIMUMS: [(&str, i64); 3] = [("retention.ms", -1), ("segment.bytes", 1 << 20), ("segment.ms", 1)];

/// The settings of one topic, by name.
#[derive(Debug, Clone, Default)]
pub(crate) struct TopicSettings(BTreeMap<String, Setting>);

#[derive(Debug, Clone)]
struct Setting {
    value: String,
    is_own: bool,
}

impl TopicSettings {
    fn new(described: DescribedResource) -> Result<TopicSettings, MirrorError> {
        let result = described.result;
        check_code(result.error, || format!("describe the settings of the topic {:?}", result.resource.name))?;

        let setting = |DescribedConfig { config, source, .. }| {
            Some((config.name, Setting { value: config.value?, is_own: source == DescribedConfig::OF_TOPIC }))
        };
        Ok(TopicSettings(described.configs.into_iter().filter_map(setting).collect()))
    }

    pub fn value(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|setting| setting.value.as_str())
    }

    pub fn number(&self, name: &str) -> Option<i64> {
        self.value(name)?.parse().ok()
    }

    pub fn has_policy(&self, policy: &str) -> bool {
        self.value("cleanup.policy").is_some_and(|policies| policies.split(',').any(|it| it.trim() == policy))
    }

    /// Names every setting that a copy can get, so that those without a value return to their defaults.
    pub fn for_copy(&self) -> SourceSettings {
        let change = |name: &str, applies: bool| {
            let value = if applies { self.acceptable_value(name) } else { None };
            ConfigChange { name: name.to_owned(), value }
        };
        let mut configs = Vec::from(EFFECTIVE_SETTINGS.map(|name| change(name, true)));
        configs.extend(COMPACTION_SETTINGS.map(|name| change(name, self.has_policy("compact"))));
        configs.extend(OWN_SETTINGS.map(|name| change(name, self.0.get(name).is_some_and(|it| it.is_own))));
        // A topic that existed before the copy may have a retention of its own.
        configs.extend(RETENTION_SETTINGS.map(|name| change(name, false)));
        SourceSettings { configs, retention: RETENTION_SETTINGS.map(|name| change(name, true)).into() }
    }

    fn acceptable_value(&self, name: &str) -> Option<String> {
        match MINIMUMS.iter().find(|(limited, _)| *limited == name) {
            Some((_, min)) => Some(self.number(name)?.max(*min).to_string()),
            None => self.value(name).map(str::to_owned),
        }
    }
}

/// Returns the settings of each topic, or the lasting reason why they cannot be read.
pub(crate) async fn describe(
    brokers: &Brokers,
    address: &str,
    topics: &[&str],
) -> Result<BTreeMap<String, Result<TopicSettings, MirrorError>>, MirrorError> {
    let query = |name: &&str| ConfigQuery {
        resource: Resource { kind: Resource::TOPIC, name: (*name).to_owned() },
        names: None,
    };
    let mut found = BTreeMap::new();
    for names in topics.chunks(TOPICS_PER_REQUEST) {
        let request = DescribeConfigsRequest { resources: names.iter().map(query).collect(), ..Default::default() };
        for described in brokers.call(address, &request).await?.resources {
            let name = described.result.resource.name.clone();
            match TopicSettings::new(described) {
                Err(error) if error.is_transient() => return Err(error),
                settings => found.insert(name, settings),
            };
        }
    }
    match topics.iter().find(|name| !found.contains_key(**name)) {
        Some(name) => Err(unavailable(format!("{address} has not described the topic {name:?}"))),
        None => Ok(found),
    }
}
