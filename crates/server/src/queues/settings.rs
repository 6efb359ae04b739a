//! Checks and changes the settings of a share group for all APIs.

use super::letters::check_target;
use super::level_obstacle;
use crate::service::Service;
use crate::similar_names::similar_names;
use seedlog_api::{ApiError, check_topic_name};
use seedlog_auth::Permission;
use seedlog_broker::Queue;
use seedlog_runtime::clock;
use seedlog_state::groups::queue::{OffsetReset, QueueChange, QueueKey, SettingsChange};

const VALUE_BYTES_MAX: usize = 255;

/// A change of settings that has passed all checks.
pub(crate) struct ValidSettingsChange {
    queue: Queue,
    change: SettingsChange,
}

fn invalid(what: String) -> ApiError {
    ApiError::InvalidConfig { what }
}

/// Checks new `values` for the group `name`, by the names of their settings. `None` restores a default.
pub(crate) async fn check_change(
    service: &Service,
    name: &str,
    values: Vec<(String, Option<String>)>,
) -> Result<ValidSettingsChange, ApiError> {
    let queue = service.open_group(Permission::ALTER_CONFIGS, name)?.queue();
    service.confirm().await?;
    if let Some(what) = level_obstacle(service).await? {
        return Err(invalid(what));
    }

    let by = service.caller().identity.as_ref().map(|identity| identity.subject.clone());
    let mut change = SettingsChange { by, ..SettingsChange::default() };
    for (setting, value) in values {
        let key = key_named(&setting)?;
        change.values.insert(key, value.map(|value| normalize(key, &value)).transpose()?);
    }

    let state = service.monitor().state();
    let next = state.queue_settings.of(name).changed(&change);
    if next.heartbeat_interval() >= next.session_timeout() {
        let [interval, timeout] = [QueueKey::HeartbeatMs, QueueKey::SessionMs].map(QueueKey::name);
        return Err(invalid(format!("{interval} must be less than {timeout}")));
    }
    if let Some(target) = next.letter_topic().filter(|_| change.values.keys().any(|key| key.concerns_letters())) {
        service.open(Permission::WRITE, target)?;
        check_target(&state.topics, target).map_err(invalid)?;
    }
    Ok(ValidSettingsChange { queue, change })
}

impl ValidSettingsChange {
    pub async fn commit(self, service: &Service) -> Result<(), ApiError> {
        let ValidSettingsChange { queue, change } = self;
        queue.change(QueueChange::Configure(change)).await.map_err(|error| service.propose_error(error, queue.name()))
    }
}

fn key_named(name: &str) -> Result<QueueKey, ApiError> {
    QueueKey::named(name).ok_or_else(|| {
        let name = format!("{name:.64}");
        let names = QueueKey::ALL.map(QueueKey::name);
        let hint = similar_names(&name, &names).next().map(|known| format!("; did you mean {known}?"));
        invalid(format!("there is no group setting {name:?}{}", hint.unwrap_or_default()))
    })
}

fn normalize(key: QueueKey, given: &str) -> Result<String, ApiError> {
    let (name, _, value_type) = key.definition();
    let text = Some(given.trim()).filter(|text| text.len() <= VALUE_BYTES_MAX);
    let (value, expected) = match value_type {
        Some(value_type) => (value_type.normalize(given), value_type.to_string()),
        None if key == QueueKey::LetterTopic => {
            let name = text.filter(|name| name.is_empty() || check_topic_name(name).is_ok());
            (name.map(str::to_owned), "the name of a topic".to_owned())
        }
        None => {
            let is_valid = |text: &&str| match OffsetReset::parse(text) {
                Some(OffsetReset::ByDuration(duration)) => clock::parse_iso_duration(duration).is_some(),
                other => other.is_some(),
            };
            (
                text.filter(is_valid).map(str::to_owned),
                "latest, earliest, or a duration as in by_duration:PT1H".to_owned(),
            )
        }
    };
    value.ok_or_else(|| invalid(format!("{name} is \"{given:.64}\", expected {expected}")))
}
