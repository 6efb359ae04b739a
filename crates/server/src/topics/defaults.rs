//! Reads and changes the cluster's defaults for topic settings, for all APIs.

use super::configs::{check_config, describe_configs, key_named};
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    GetTopicDefaultsRequest, GetTopicDefaultsResponse, Retention, SetTopicDefaultsRequest, SetTopicDefaultsResponse,
};
use seedlog_auth::Permission;
use seedlog_state::Command;
use seedlog_state::settings::{CLUSTER_DEFAULT_KEYS, ConfigChange, ConfigKey, Settings};
use std::collections::BTreeMap;

/// The new value of each default that changes. `None` removes it.
pub(crate) type DefaultChanges = BTreeMap<ConfigKey, Option<String>>;

/// The settings of a topic that has set nothing itself, in the applied state of this node.
pub fn new_topic_settings(service: &Service) -> Settings {
    service.monitor().state().topics.new_topic_settings()
}

/// Checks a change as a client has sent it, and returns the normalized value.
pub fn check_default(service: &Service, key: ConfigKey, change: ConfigChange) -> Result<Option<String>, ApiError> {
    if !CLUSTER_DEFAULT_KEYS.contains(&key) {
        let names = CLUSTER_DEFAULT_KEYS.map(|key| key.definition().name).join(", ");
        let what = format!("{} cannot have a default for the cluster; expected one of {names}", key.definition().name);
        return Err(ApiError::InvalidConfig { what });
    }
    match check_config(service, key, change)? {
        ConfigChange::Set(value) if key == ConfigKey::MaxMessageBytes && value == "0" => {
            let what = "a default max.message.bytes of 0 would refuse every record; remove the default instead";
            Err(ApiError::InvalidConfig { what: what.to_owned() })
        }
        ConfigChange::Set(value) => Ok(Some(value)),
        _ => Ok(None),
    }
}

/// Commits checked changes.
pub async fn change_defaults(service: &Service, changes: DefaultChanges) -> Result<(), ApiError> {
    let broker = service.open_cluster_for(Permission::ALTER_CONFIGS)?;
    // The feature level may just have been raised.
    service.confirm().await?;
    let command = Command::SetTopicDefaults(changes);
    if command.enables_tiering() {
        service.prepare_tier(broker).await?;
    }
    let changed = broker.node().submit_command(command).await;
    changed.map(drop).map_err(|error| service.propose_error(error, ""))
}

pub async fn get_topic_defaults(
    service: &Service,
    GetTopicDefaultsRequest {}: GetTopicDefaultsRequest,
) -> Result<GetTopicDefaultsResponse, ApiError> {
    // Every topic shows the defaults that it inherits, so they need no further permission.
    service.open_status()?;
    service.confirm().await?;
    let settings = new_topic_settings(service);
    let limits = settings.retention();
    let topics = service.monitor().state().topics;
    let has_hidden_topics = topics.iter().any(|topic| !service.may_see_topic(&topic.name));
    Ok(GetTopicDefaultsResponse {
        configs: describe_configs(service, &settings),
        retention: Some(Retention { bytes_max: limits.bytes_max, age_ms_max: limits.age_ms_max }),
        counted_ms: service.monitor().counted_ms(),
        has_hidden_topics,
    })
}

pub async fn set_topic_defaults(
    service: &Service,
    request: SetTopicDefaultsRequest,
) -> Result<SetTopicDefaultsResponse, ApiError> {
    service.open_cluster_for(Permission::ALTER_CONFIGS)?;
    let mut changes = DefaultChanges::new();
    for config in request.configs {
        let key = key_named(&config.name)?;
        let value = check_default(service, key, config.value.map_or(ConfigChange::Reset, ConfigChange::Set))?;
        if changes.insert(key, value).is_some() {
            return Err(ApiError::InvalidConfig { what: format!("{} is given twice", config.name) });
        }
    }
    change_defaults(service, changes).await?;
    Ok(SetTopicDefaultsResponse {})
}
