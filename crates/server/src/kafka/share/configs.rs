//! The resource type GROUP of the config requests.

use crate::kafka::describe_configs::{from_sources, synonym};
use crate::kafka::duplicates::DuplicateKeys;
use crate::kafka::error::KafkaError;
use crate::kafka::handler::Handler;
use crate::queues::settings::check_change;
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{ConfigChange, DescribedConfig};
use seedlog_state::groups::queue::QueueKey;
use seedlog_state::settings::ValueType;

pub async fn describe(handler: &Handler, group: &str) -> Result<Vec<DescribedConfig>, KafkaError> {
    handler.open_group(Permission::DESCRIBE_CONFIGS, group).await?;
    handler.confirm().await?;
    let table = handler.service.monitor().state().queue_settings;
    let describe = |key: QueueKey| {
        let (name, default, value_type) = key.definition();
        let own = table.of(group).values.get(&key).map(|value| synonym(name, value, DescribedConfig::OF_GROUP));
        let sources = own.into_iter().chain([synonym(name, default, DescribedConfig::DEFAULT)]).collect();
        from_sources(name, sources, value_type.unwrap_or(ValueType::OneOf(&[])))
    };
    Ok(QueueKey::ALL.into_iter().filter_map(describe).collect())
}

/// With `replaces_all`, the settings that `configs` does not name return to their defaults.
pub async fn alter(
    handler: &Handler,
    group: &str,
    configs: &[ConfigChange],
    replaces_all: bool,
    validate_only: bool,
) -> Result<(), KafkaError> {
    handler.open_group(Permission::ALTER_CONFIGS, group).await?;
    let mut values =
        Vec::from_iter(QueueKey::ALL.into_iter().filter(|_| replaces_all).map(|key| (key.name().to_owned(), None)));
    let duplicates = DuplicateKeys::among(configs.iter().map(|config| &config.name));
    for ConfigChange { name, operation, value } in configs {
        duplicates.check(name, "setting")?;
        match (*operation, value) {
            (ConfigChange::SET, Some(_)) => values.push((name.clone(), value.clone())),
            (ConfigChange::DELETE, _) => values.push((name.clone(), None)),
            _ => {
                let what = format!("{name:.64} can only be set to a value, or deleted");
                return Err(KafkaError::new(ErrorCode::INVALID_REQUEST, what));
            }
        }
    }

    let change = check_change(&handler.service, group, values).await?;
    if validate_only { Ok(()) } else { Ok(change.commit(&handler.service).await?) }
}
