//! DescribeConfigs: reports the settings of a topic, a broker or a group.
//!
//! In Kafka's protocol, the *synonyms* of a setting are the places that its value can come from, such as the topic's
//! own setting and the broker's default.

use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use crate::service::Service;
use crate::topics::configs::{default_config, lower_limit_note, voter_count};
use crate::topics::defaults::new_topic_settings;
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    Config, ConfigQuery, DescribeConfigsRequest, DescribeConfigsResponse, DescribedConfig, DescribedResource, Resource,
    ResourceResult, Synonym,
};
use seedlog_runtime::yield_now;
use seedlog_state::settings::{CLUSTER_DEFAULT_KEYS, ConfigKey, Settings, ValueType};

/// The memory charged for each setting, synonym or documentation string in a response, including its encoded copy.
pub const CONFIG_BYTES: usize = ELEMENT_BYTES / 2;

/// Kafka's brokers take these defaults from settings with other units, and so list no synonym for them.
const WITHOUT_DEFAULT_SYNONYM: [ConfigKey; 4] =
    [ConfigKey::RetentionMs, ConfigKey::SegmentMs, ConfigKey::SegmentJitterMs, ConfigKey::FlushMs];

pub async fn describe(handler: &mut Handler, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let mut response = DescribeConfigsResponse::default();
    for ConfigQuery { resource, names } in request.resources {
        let found = resource_configs(handler, &resource).await;
        let result = resource_result(handler, resource, found.as_ref().err().cloned());
        let mut configs = found.unwrap_or_default();
        if let Some(names) = names.filter(|names| !names.is_empty()) {
            configs.retain(|described| names.contains(&described.config.name));
        }
        configs.shrink_to_fit();

        let mut element_count = 0;
        for described in &mut configs {
            if !request.include_documentation {
                described.documentation = None;
            }
            if !request.include_synonyms {
                described.synonyms = Vec::new();
            }
            element_count += 1 + described.synonyms.len() + usize::from(described.documentation.is_some());
        }
        handler.charge_memory(element_count * CONFIG_BYTES).await;
        yield_now().await;
        response.resources.push(DescribedResource { result, configs });
    }
    response
}

async fn resource_configs(handler: &Handler, resource: &Resource) -> Result<Vec<DescribedConfig>, KafkaError> {
    match resource.kind {
        Resource::TOPIC => {
            let opened = handler.open(Permission::DESCRIBE_CONFIGS, &resource.name).await?;
            let settings = handler.confirmed_topic(&opened).await?.settings().ok_or_else(|| opened.deleted())?;
            Ok(of_topic(&handler.service, &settings))
        }
        Resource::BROKER => {
            handler.check_cluster(Permission::DESCRIBE_CLUSTER_CONFIGS)?;
            handler.confirm().await.map_err(KafkaError::for_cluster)?;
            match &*resource.name {
                // This name asks for the defaults that were changed at run time, for all brokers.
                "" => Ok(of_cluster(&new_topic_settings(&handler.service))),
                id if id.parse::<i32>().is_ok() => Ok(of_broker(handler)),
                id => {
                    Err(KafkaError::new(ErrorCode::INVALID_REQUEST, format!("the broker id {id:.64} is not a number")))
                }
            }
        }
        Resource::GROUP => super::share::configs::describe(handler, &resource.name).await,
        other => {
            let what = format!("the resource type is {other}, expected 2 (topic), 4 (broker) or 32 (group)");
            Err(KafkaError::new(ErrorCode::INVALID_REQUEST, what))
        }
    }
}

/// All settings of a topic, with its own values or the defaults.
pub fn of_topic(service: &Service, settings: &Settings) -> Vec<DescribedConfig> {
    let describe = |key: &ConfigKey| {
        let definition = key.definition();
        let own = settings.configs.get(key).map(|own| synonym(definition.name, own, DescribedConfig::OF_TOPIC));
        let sources: Vec<Synonym> = own.into_iter().chain(default_sources(service, settings, *key)).collect();
        let mut described = from_sources(definition.name, sources, definition.value_type)?;

        if definition.broker_name.is_none() || WITHOUT_DEFAULT_SYNONYM.contains(key) {
            described.synonyms.retain(|synonym| synonym.source != DescribedConfig::DEFAULT);
        }
        let lower_limit = described.config.value.as_ref().and_then(|value| lower_limit_note(service, *key, value));
        let no_effect = definition.support.reason().map(|reason| format!("Has no effect: {reason}."));
        described.documentation = lower_limit.map(|note| format!("Cannot be honoured: {note}.")).or(no_effect);
        Some(described)
    };
    ConfigKey::ALL.iter().filter_map(describe).collect()
}

/// The cluster's default and the built-in one, under the name of the broker's setting.
fn default_sources(service: &Service, settings: &Settings, key: ConfigKey) -> Vec<Synonym> {
    let name = key.definition().broker_name.unwrap_or(key.definition().name);
    let of_cluster = settings.inherited(key).map(|value| synonym(name, value, DescribedConfig::OF_CLUSTER));
    let built_in = default_config(service, key, settings).map(|value| synonym(name, &value, DescribedConfig::DEFAULT));
    of_cluster.into_iter().chain(built_in).collect()
}

/// The defaults that an operator has set for the cluster.
fn of_cluster(settings: &Settings) -> Vec<DescribedConfig> {
    let describe = |(key, value): (&ConfigKey, &String)| {
        let name = key.definition().broker_name?;
        from_sources(name, vec![synonym(name, value, DescribedConfig::OF_CLUSTER)], key.definition().value_type)
    };
    settings.cluster_defaults.iter().filter_map(describe).collect()
}

/// The node's settings under Kafka's names. Only the cluster's defaults can be altered.
fn of_broker(Handler { service, kafka, .. }: &Handler) -> Vec<DescribedConfig> {
    let count = ValueType::Int(1, i32::MAX);
    let mut configs = Vec::new();
    for (name, value, value_type) in [
        ("auto.create.topics.enable", service.auto_create().is_enabled.to_string(), ValueType::Boolean),
        ("num.partitions", kafka.default_partitions.to_string(), count),
        ("default.replication.factor", voter_count(service).to_string(), count),
    ] {
        let described = from_sources(name, vec![synonym(name, &value, DescribedConfig::DEFAULT)], value_type);
        configs.extend(described.map(|described| DescribedConfig { read_only: true, ..described }));
    }

    let settings = new_topic_settings(service);
    configs.extend(ConfigKey::ALL.iter().filter_map(|key| {
        let definition = key.definition();
        let described =
            from_sources(definition.broker_name?, default_sources(service, &settings, *key), definition.value_type)?;
        Some(DescribedConfig { read_only: !CLUSTER_DEFAULT_KEYS.contains(key), ..described })
    }));
    configs
}

pub fn synonym(name: &str, value: &str, source: i8) -> Synonym {
    Synonym { config: Config { name: name.to_owned(), value: Some(value.to_owned()) }, source }
}

/// Describes a setting that has the value of the first of its `sources`. `None` if there is none.
pub fn from_sources(name: &str, sources: Vec<Synonym>, value_type: ValueType) -> Option<DescribedConfig> {
    let Synonym { config, source } = sources.first()?.clone();
    Some(DescribedConfig {
        config: Config { name: name.to_owned(), ..config },
        is_default: source == DescribedConfig::DEFAULT,
        source,
        value_type: type_code(value_type),
        synonyms: sources,
        ..DescribedConfig::default()
    })
}

/// The number of the type in Kafka's `DescribeConfigsResponse.ConfigType`.
fn type_code(value_type: ValueType) -> i8 {
    match value_type {
        ValueType::Boolean => 1,
        ValueType::OneOf(_) => 2,
        ValueType::Int(..) | ValueType::IntOrMinusOne(..) => 3,
        ValueType::Long(_) => 5,
        ValueType::Ratio => 6,
        ValueType::ListOf(_) | ValueType::Replicas => 7,
    }
}

pub fn resource_result(handler: &Handler, resource: Resource, error: Option<KafkaError>) -> ResourceResult {
    let (error, error_message) = handler.report(error);
    ResourceResult { error, error_message, resource }
}
