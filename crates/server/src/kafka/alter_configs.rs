//! AlterConfigs and IncrementalAlterConfigs. The changes of one topic, or of the cluster's defaults, apply together
//! or not at all.

use super::describe_configs::resource_result;
use super::duplicates::DuplicateKeys;
use super::error::KafkaError;
use super::handler::Handler;
use super::topics;
use crate::topics::configs::{check_config, key_named};
use crate::topics::defaults::{DefaultChanges, change_defaults, check_default};
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    AlterConfigsRequest, AlterConfigsResponse, ByResource, Config, ConfigChange, IncrementalAlterConfigsRequest,
    Resource,
};
use seedlog_state::settings::{self, CLUSTER_DEFAULT_KEYS, ConfigKey, TopicChange};

/// Handles AlterConfigs. The settings that the request does not name return to their defaults.
pub async fn replace(handler: &Handler, request: AlterConfigsRequest) -> AlterConfigsResponse {
    let set = |Config { name, value }| ConfigChange { name, operation: ConfigChange::SET, value };
    let resources = request.resources.into_iter().map(|ByResource { resource, configs }| ByResource {
        resource,
        configs: configs.into_iter().map(set).collect(),
    });
    let request =
        IncrementalAlterConfigsRequest { resources: resources.collect(), validate_only: request.validate_only };
    let resets = ConfigKey::ALL.iter().map(|key| (*key, settings::ConfigChange::Reset)).collect();
    alter(handler, request, TopicChange { configs: resets, ..TopicChange::default() }).await
}

/// Handles IncrementalAlterConfigs, which changes only the settings that the request names.
pub async fn change(handler: &Handler, request: IncrementalAlterConfigsRequest) -> AlterConfigsResponse {
    alter(handler, request, TopicChange::default()).await
}

/// Alters each resource of the request. `base` holds the changes for the settings that the request does not name.
async fn alter(handler: &Handler, request: IncrementalAlterConfigsRequest, base: TopicChange) -> AlterConfigsResponse {
    let duplicates = DuplicateKeys::among(request.resources.iter().map(|it| (it.resource.kind, &it.resource.name)));
    let mut response = AlterConfigsResponse::default();
    for ByResource { resource, configs } in &request.resources {
        let altered = match duplicates.check((resource.kind, &resource.name), "resource") {
            Ok(()) => alter_one(handler, resource, configs, &base, request.validate_only).await,
            Err(duplicate) => Err(duplicate),
        };
        let error = altered.err().map(KafkaError::for_controller_api);
        response.resources.push(resource_result(handler, resource.clone(), error));
    }
    response
}

async fn alter_one(
    handler: &Handler,
    resource: &Resource,
    configs: &[ConfigChange],
    base: &TopicChange,
    validate_only: bool,
) -> Result<(), KafkaError> {
    if resource.kind == Resource::BROKER && resource.name.is_empty() {
        return alter_defaults(handler, configs, base, validate_only).await;
    }
    // A broker has no settings to delete. `kafka-reassign-partitions --verify` clears the throttles of each in this
    // way.
    if resource.kind == Resource::BROKER && configs.iter().all(|config| config.operation == ConfigChange::DELETE) {
        return alter_defaults(handler, &[], &TopicChange::default(), true).await;
    }
    if resource.kind == Resource::GROUP {
        let replaces_all = !base.configs.is_empty();
        return super::share::configs::alter(handler, &resource.name, configs, replaces_all, validate_only).await;
    }
    if resource.kind != Resource::TOPIC || resource.name.is_empty() {
        let what = "only a named topic, a group or the defaults of all brokers (--entity-default) can be altered: the settings of one \
                    broker come from its flags";
        return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, what));
    }
    let change = |_: &_| topic_change(handler, base.clone(), configs);
    topics::alter_topic(handler, Permission::ALTER_CONFIGS, &resource.name, validate_only, change).await
}

/// Changes what Kafka calls the cluster-wide dynamic defaults of its brokers.
async fn alter_defaults(
    handler: &Handler,
    configs: &[ConfigChange],
    base: &TopicChange,
    validate_only: bool,
) -> Result<(), KafkaError> {
    handler
        .service
        .open_cluster_for(Permission::ALTER_CONFIGS)
        .map_err(|error| KafkaError::from(error).for_cluster())?;
    // Kafka has no broker setting for `remote.storage.enable`, so its clients neither see nor remove that default.
    let keys = || CLUSTER_DEFAULT_KEYS.into_iter().filter(|key| key.definition().broker_name.is_some());
    let removed = keys().filter(|key| base.configs.contains_key(key));
    let mut changes: DefaultChanges = removed.map(|key| (key, None)).collect();

    let duplicates = DuplicateKeys::among(configs.iter().map(|config| &config.name));
    for config in configs {
        duplicates.check(&config.name, "setting")?;
        let operation = parse_operation(config)?;
        let Some(key) = keys().find(|key| key.definition().broker_name == Some(&config.name)) else {
            let names = keys().filter_map(|key| key.definition().broker_name).collect::<Vec<_>>().join(", ");
            let what = format!("{:.64} cannot be changed at run time; expected one of {names}", config.name);
            return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, what));
        };
        let value = check_default(&handler.service, key, operation).map_err(KafkaError::from);
        changes.insert(
            key,
            value.map_err(|error| error.replace_code(ErrorCode::INVALID_CONFIG, ErrorCode::INVALID_REQUEST))?,
        );
    }

    if validate_only || changes.is_empty() {
        return Ok(());
    }
    change_defaults(&handler.service, changes).await.map_err(|error| KafkaError::from(error).for_cluster())
}

/// Validates `configs` and adds them to `change`.
fn topic_change(
    handler: &Handler,
    mut change: TopicChange,
    configs: &[ConfigChange],
) -> Result<TopicChange, KafkaError> {
    let duplicates = DuplicateKeys::among(configs.iter().map(|config| &config.name));
    for config in configs {
        duplicates.check(&config.name, "setting")?;
        let operation = parse_operation(config)?;
        // MirrorMaker resets all settings of its source, also those that newer versions of Kafka have dropped.
        if operation == settings::ConfigChange::Reset && ConfigKey::named(&config.name).is_none() {
            continue;
        }
        let key = key_named(&config.name)?;
        change.configs.insert(key, check_config(&handler.service, key, operation)?);
    }
    Ok(change)
}

fn parse_operation(
    ConfigChange { name, operation, value }: &ConfigChange,
) -> Result<settings::ConfigChange, KafkaError> {
    let invalid = |what| KafkaError::new(ErrorCode::INVALID_REQUEST, what);
    let value = || value.clone().ok_or_else(|| invalid(format!("the value of {name:.64} is null")));
    match *operation {
        ConfigChange::SET => value().map(settings::ConfigChange::Set),
        ConfigChange::DELETE => Ok(settings::ConfigChange::Reset),
        ConfigChange::APPEND => value().map(settings::ConfigChange::Append),
        ConfigChange::SUBTRACT => value().map(settings::ConfigChange::Subtract),
        other => Err(invalid(format!("the operation for {name:.64} is {other}, expected 0 to 3"))),
    }
}
