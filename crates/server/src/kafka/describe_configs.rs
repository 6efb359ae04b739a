//! DescribeConfigs: reports the settings of a topic or a broker.
//!
//! In Kafka's protocol, the *synonyms* of a setting are the places that its value can come from, such as the topic's
//! own setting and the broker's default.

use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use crate::service::Service;
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    Config, ConfigQuery, DescribeConfigsRequest, DescribeConfigsResponse, DescribedConfig, DescribedResource, Resource,
    ResourceResult, Synonym,
};
use seedlog_runtime::yield_now;
use seedlog_state::settings::{ConfigKey, Settings, ValueType};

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
                "" => Ok(Vec::new()),
                id if id.parse::<i32>().is_ok() => Ok(of_broker(&handler.service)),
                id => {
                    Err(KafkaError::new(ErrorCode::INVALID_REQUEST, format!("the broker id {id:.64} is not a number")))
                }
            }
        }
        other => {
            let what = format!("the resource type is {other}, expected 2 (topic) or 4 (broker)");
            Err(KafkaError::new(ErrorCode::INVALID_REQUEST, what))
        }
    }
}

/// All settings of a topic, with its own values or the defaults.
pub fn of_topic(service: &Service, settings: &Settings) -> Vec<DescribedConfig> {
    let describe = |key: &ConfigKey| {
        let definition = key.definition();
        let default = service.default_config(*key);
        let mut described = match settings.configs.get(key) {
            Some(own) => describe_config(definition.name, own, DescribedConfig::OF_TOPIC, definition.value_type),
            None => {
                describe_config(definition.name, default.as_ref()?, DescribedConfig::DEFAULT, definition.value_type)
            }
        };
        described.documentation = definition.support.reason().map(|reason| format!("Has no effect: {reason}."));

        // The synonyms say where the value can come from, in the order of precedence.
        described.synonyms.retain(|synonym| synonym.source == DescribedConfig::OF_TOPIC);
        if let Some(name) = definition.broker_name.filter(|_| !WITHOUT_DEFAULT_SYNONYM.contains(key)) {
            let config = Config { name: name.to_owned(), value: default };
            described.synonyms.push(Synonym { config, source: DescribedConfig::DEFAULT });
        }
        Some(described)
    };
    ConfigKey::ALL.iter().filter_map(describe).collect()
}

/// The node's settings under Kafka's names. All of them are read-only.
fn of_broker(service: &Service) -> Vec<DescribedConfig> {
    let read_only_config = |name, value: String, value_type| DescribedConfig {
        read_only: true,
        ..describe_config(name, &value, DescribedConfig::DEFAULT, value_type)
    };
    let count = ValueType::Int(1, i32::MAX);
    let mut configs = vec![
        read_only_config("auto.create.topics.enable", service.auto_create().is_enabled.to_string(), ValueType::Boolean),
        read_only_config("num.partitions", service.kafka_partitions().to_string(), count),
        read_only_config("default.replication.factor", service.voter_count().to_string(), count),
    ];
    configs.extend(ConfigKey::ALL.iter().filter_map(|key| {
        let definition = key.definition();
        Some(read_only_config(definition.broker_name?, service.default_config(*key)?, definition.value_type))
    }));
    configs
}

fn describe_config(name: &str, value: &str, source: i8, value_type: ValueType) -> DescribedConfig {
    let config = Config { name: name.to_owned(), value: Some(value.to_owned()) };
    DescribedConfig {
        synonyms: vec![Synonym { config: config.clone(), source }],
        config,
        is_default: source == DescribedConfig::DEFAULT,
        source,
        value_type: type_code(value_type),
        ..DescribedConfig::default()
    }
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
