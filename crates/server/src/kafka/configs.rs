//! DescribeConfigs, AlterConfigs and IncrementalAlterConfigs.

use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use super::settings::{self, CHANGEABLE};
use super::topics;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    AlterConfigsRequest, AlterConfigsResponse, ByResource, Config, ConfigChange, ConfigQuery, DescribeConfigsRequest,
    DescribeConfigsResponse, DescribedConfig, DescribedResource, IncrementalAlterConfigsRequest, Resource,
    ResourceResult, Synonym,
};
use seedlog_log::{Settings, TopicChange};
use seedlog_runtime::yield_now;

pub async fn describe(handler: &mut Handler, request: DescribeConfigsRequest) -> DescribeConfigsResponse {
    let mut response = DescribeConfigsResponse::default();
    for ConfigQuery { resource, names } in request.resources {
        let (mut configs, error) = match configs(handler, &resource).await {
            Ok(configs) => (configs, None),
            Err(error) => (Vec::new(), Some(error)),
        };
        handler.count(configs.len() * ELEMENT_BYTES).await;
        yield_now().await;
        configs.retain(|it| names.as_ref().is_none_or(|names| names.is_empty() || names.contains(&it.config.name)));
        for it in &mut configs {
            it.documentation.take_if(|_| !request.include_documentation);
            it.synonyms
                .extend(request.include_synonyms.then(|| Synonym { config: it.config.clone(), source: it.source }));
        }
        response.resources.push(DescribedResource { result: result(handler, resource, error), configs });
    }
    response
}

async fn configs(handler: &Handler, resource: &Resource) -> Result<Vec<DescribedConfig>, KafkaError> {
    let (service, is_topic) = (&handler.service, resource.kind == Resource::TOPIC);
    let current = match resource.kind {
        Resource::TOPIC => {
            let opened = handler.open(None, &resource.name).await?;
            handler.topic(&opened).await?.settings().ok_or_else(|| opened.deleted())?
        }
        Resource::BROKER => {
            handler.confirm().await.map_err(|it| {
                it.replacing(ErrorCode::TOPIC_AUTHORIZATION_FAILED, ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
            })?;
            Settings::default()
        }
        other => {
            let what = format!("the type of the resource is {other}, expected 2 (topic) or 4 (broker)");
            return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, what));
        }
    };
    let pairs = settings::all(service, &current).into_iter().zip(settings::all(service, &Settings::default()));
    let configs = pairs.map(|(setting, default)| {
        let name = if is_topic { setting.of_topic } else { setting.of_broker };
        DescribedConfig {
            source: if setting.value == default.value { DescribedConfig::DEFAULT } else { DescribedConfig::OF_TOPIC },
            config: Config { name: name.to_owned(), value: Some(setting.value) },
            read_only: !CHANGEABLE.contains(&name),
            documentation: Some(setting.explanation.to_owned()),
            ..DescribedConfig::default()
        }
    });
    Ok(configs.filter(|it| !it.config.name.is_empty()).collect())
}

/// The settings that the request does not name return to their defaults.
pub async fn replace(handler: &Handler, request: AlterConfigsRequest) -> AlterConfigsResponse {
    let resources = request.resources.into_iter().map(|ByResource { resource, configs }| {
        let all = CHANGEABLE.map(|name| Config { name: name.to_owned(), value: None }).into_iter().chain(configs);
        let set = |Config { name, value }| ConfigChange { name, operation: ConfigChange::SET, value };
        ByResource { resource, configs: all.map(set).collect() }
    });
    let request =
        IncrementalAlterConfigsRequest { resources: resources.collect(), validate_only: request.validate_only };
    change(handler, request).await
}

pub async fn change(handler: &Handler, request: IncrementalAlterConfigsRequest) -> AlterConfigsResponse {
    let mut response = AlterConfigsResponse::default();
    for ByResource { resource, configs } in request.resources {
        let changed = match resource.kind {
            Resource::TOPIC => {
                topics::set(handler, &resource.name, request.validate_only, |_| topic_change(handler, &configs)).await
            }
            _ => {
                let what = "only the settings of topics can change: a node has its settings from its flags";
                Err(KafkaError::new(ErrorCode::INVALID_REQUEST, what))
            }
        };
        response.resources.push(result(handler, resource, changed.err()));
    }
    response
}

fn topic_change(handler: &Handler, configs: &[ConfigChange]) -> Result<TopicChange, KafkaError> {
    let mut change = TopicChange::default();
    for ConfigChange { name, operation, value } in configs {
        let value = match *operation {
            ConfigChange::SET => value.as_deref(),
            ConfigChange::DELETE => None,
            other => {
                let what = format!("the operation for {name:.64} is {other}, expected 0 (set) or 1 (delete)");
                return Err(KafkaError::new(ErrorCode::INVALID_CONFIG, what));
            }
        };
        settings::set(&handler.service, &mut change, name, value)?;
    }
    Ok(change)
}

fn result(handler: &Handler, resource: Resource, error: Option<KafkaError>) -> ResourceResult {
    let (error, error_message) = handler.report(error);
    ResourceResult { error, error_message, resource }
}
