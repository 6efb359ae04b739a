//! Checks and describes Kafka's topic settings for all APIs. [`ConfigKey`] has the table of them.

use crate::service::Service;
use crate::similar_names::similar_names;
use seedlog_api::ApiError;
use seedlog_api::v1::TopicConfig;
use seedlog_broker::TierError;
use seedlog_records::HEADER_BYTES;
use seedlog_state::settings::{CONFIG_BYTES_MAX, ConfigChange, ConfigKey, ConfigSupport, Settings};

fn invalid(what: String) -> ApiError {
    ApiError::InvalidConfig { what }
}

/// Looks up a topic setting by name. The error suggests a similar name if there is one.
pub(crate) fn key_named(name: &str) -> Result<ConfigKey, ApiError> {
    ConfigKey::named(name).ok_or_else(|| {
        let name = format!("{name:.64}");
        let names: Vec<&str> = ConfigKey::ALL.iter().map(|key| key.definition().name).collect();
        let hint = similar_names(&name, &names).next().map(|known| format!("; did you mean {known}?"));
        invalid(format!("there is no topic setting {name:?}{}", hint.unwrap_or_default()))
    })
}

pub fn voter_count(service: &Service) -> usize {
    service.monitor().status().members.iter().filter(|member| member.voter).count()
}

fn majority(service: &Service) -> usize {
    voter_count(service) / 2 + 1
}

/// The value for a topic that has not set its own.
pub fn default_config(service: &Service, key: ConfigKey, settings: &Settings) -> Option<String> {
    match key {
        ConfigKey::MaxMessageBytes => Some(service.limits().record_bytes_max.to_string()),
        ConfigKey::MinInSyncReplicas => {
            Some(majority(service).min(settings.replication_factor.map_or(usize::MAX, usize::from)).to_string())
        }
        ConfigKey::InternalSegmentBytes => None,
        _ => Some(key.definition().default.to_owned()),
    }
}

/// Checks a change as a client has sent it, and normalizes its value.
pub fn check_config(service: &Service, key: ConfigKey, change: ConfigChange) -> Result<ConfigChange, ApiError> {
    let definition = key.definition();
    match change {
        ConfigChange::Set(value) => check_value(service, key, &value).map(ConfigChange::Set),
        ConfigChange::Append(_) | ConfigChange::Subtract(_) if !definition.value_type.is_list() => {
            Err(invalid(format!("{} is not a list, so it can only be set or deleted", definition.name)))
        }
        ConfigChange::Append(items) => check_value(service, key, &items).map(ConfigChange::Append),
        ConfigChange::Subtract(_) | ConfigChange::Reset => Ok(change),
    }
}

fn check_value(service: &Service, key: ConfigKey, given: &str) -> Result<String, ApiError> {
    let definition = key.definition();
    let refuse = |why: String| Err(invalid(format!("{} is \"{given:.64}\", {why}", definition.name)));
    if given.len() > CONFIG_BYTES_MAX {
        return refuse(format!("and has {} bytes; the limit is {CONFIG_BYTES_MAX}", given.len()));
    }
    let Some(value) = definition.value_type.normalize(given) else {
        return refuse(format!("expected {}", definition.value_type));
    };

    // Kafka's protocol cannot carry a warning, and a refusal would stop applications that never send such batches.
    if let Some(note) = lower_limit_note(service, key, &value) {
        tracing::warn!("a client sets {} to {value}, but {note}", definition.name);
    }

    // As in Kafka, a number above the replication factor means all replicas.
    let is_above_majority = |replicas: usize| replicas.min(voter_count(service)) > majority(service);
    let reason = definition.support.reason().unwrap_or_default();
    match definition.support {
        ConfigSupport::Refused(_) if value != definition.default => {
            refuse(format!("expected {}, because {reason}", definition.default))
        }
        _ if key == ConfigKey::RemoteStorage && value != definition.default && lacks_tier(service) => {
            refuse(format!("expected {}, because {}", definition.default, TierError::NotConfigured))
        }
        ConfigSupport::RefusedAboveMajority if value.parse().is_ok_and(is_above_majority) => {
            refuse(format!("expected at most {}, because {reason}", majority(service)))
        }
        _ => Ok(value),
    }
}

fn lacks_tier(service: &Service) -> bool {
    service.broker_status().tier().access == Some(Err(TierError::NotConfigured))
}

/// Says which lower limit applies, if this node cannot honour the value of `max.message.bytes`.
pub fn lower_limit_note(service: &Service, key: ConfigKey, value: &str) -> Option<String> {
    let node_limit = service.limits().batch_bytes_max;
    let is_capped =
        key == ConfigKey::MaxMessageBytes && value.parse().is_ok_and(|max: usize| max > node_limit + HEADER_BYTES);
    is_capped.then(|| format!("the node's batch-bytes-max of {node_limit} bytes applies"))
}

/// The settings that a topic has set or inherits from the cluster, sorted by name.
pub fn describe_configs(service: &Service, settings: &Settings) -> Vec<TopicConfig> {
    let describe = |key: &ConfigKey| {
        let definition = key.definition();
        let own = settings.configs.get(key);
        let value = own.or(settings.inherited(*key))?;
        let is_local_limit = matches!(key, ConfigKey::LocalRetentionMs | ConfigKey::LocalRetentionBytes);
        let untiered = (is_local_limit && !settings.is_tiered()).then_some("remote.storage.enable is false");
        let note =
            lower_limit_note(service, *key, value).or(definition.support.reason().or(untiered).map(str::to_owned));
        Some(TopicConfig {
            name: definition.name.to_owned(),
            value: value.clone(),
            has_effect: definition.support == ConfigSupport::Enforced && untiered.is_none(),
            note: note.unwrap_or_default(),
            is_inherited: own.is_none(),
        })
    };
    let mut configs: Vec<TopicConfig> = ConfigKey::ALL.iter().filter_map(describe).collect();
    configs.sort_by(|a, b| a.name.cmp(&b.name));
    configs
}
