//! Tests that generate the tables of `errors.md` and `topic-settings.md` in `docs/reference` from the definitions in
//! the code, and fail if the pages are out of date.

use crate::call::code_name;
use crate::kafka::error::KafkaError;
use seedlog_api::ApiError;
use seedlog_kafka::ErrorCode;
use seedlog_reference::{Markdown, code, sentence};
use seedlog_state::settings::{ConfigDefinition, ConfigKey, ConfigSupport, ValueType};
use std::collections::BTreeMap;
use tonic::Code;

const RETRIABLE: &str = "## Retriable errors

Nothing was written. The same request may succeed later or on another node.";

const UNKNOWN_OUTCOME: &str = "## Errors with an unknown outcome

The records may or may not have been written. The same is true when the connection fails or the deadline expires.
To avoid duplicates, retry a write only with a producer id.";

const PERMANENT: &str = "## Non-retriable errors

Nothing was written. Correct the request or the cause before you try again.";

const KAFKA_CODES: &str = "## Kafka error codes

Kafka clients receive a Kafka error code instead of a reason. This table helps you find the cause of a failed request
for a topic. Logins, consumer groups, transactions and administrative requests use additional codes, as in Kafka.";

fn section_of(error: &ApiError) -> &'static str {
    match (error, error.code()) {
        (ApiError::OutcomeUnknown | ApiError::Internal { .. }, _) => UNKNOWN_OUTCOME,
        (ApiError::ChangeInProgress, _) | (_, Code::Unavailable | Code::ResourceExhausted) => RETRIABLE,
        _ => PERMANENT,
    }
}

#[test]
fn errors() {
    let mut errors = ApiError::examples();
    errors.sort_by_key(ApiError::reason);

    let mut page = Markdown::default();
    for section in [RETRIABLE, UNKNOWN_OUTCOME, PERMANENT] {
        page.block(section);
        page.table(&["Reason", "Code and status", "Description", "Fields"]);
        for error in errors.iter().filter(|error| section_of(error) == section) {
            let status = format!("`{}`, {}", code_name(error.code()), error.http_status());
            page.row(&[&code([error.reason()]), &status, error.meaning(), &code(error.field_names())]);
        }
    }

    let mut by_kafka_code: BTreeMap<_, Vec<_>> = BTreeMap::new();
    // INVALID_REQUEST is the fallback for the errors that have no code of their own.
    for error in errors.into_iter().map(KafkaError::from).filter(|it| it.code != ErrorCode::INVALID_REQUEST) {
        by_kafka_code.entry(error.code.name()).or_default().push(error.cause.reason());
    }
    page.block(KAFKA_CODES);
    page.table(&["Kafka error code", "Reasons"]);
    for (name, reasons) in by_kafka_code {
        page.row(&[&code([name]), &code(reasons)]);
    }
    page.assert_is_in("errors.md");
}

const ENFORCED: &str = "## Supported settings

These settings apply to clients of all protocols.";

const RESTRICTED: &str = "## Restricted settings

Silently ignoring these settings would be misleading, so any other value is rejected with `INVALID_CONFIG`.";

const STORED: &str = "## Settings without effect

These settings are validated and stored, and clients can read them back, but they do not change how seedlog behaves.";

#[test]
fn topic_settings() {
    let mut settings: Vec<_> = ConfigKey::ALL.iter().map(|key| key.definition()).collect();
    settings.sort_by_key(|setting| setting.name);

    let mut page = Markdown::default();
    page.block(ENFORCED);
    page.table(&["Setting", "Default", "Values", "Description"]);
    for setting in settings.iter().filter(|it| it.support == ConfigSupport::Enforced) {
        page.row(&[&code([setting.name]), &default_of(setting), &values_of(setting), &sentence(setting.description)]);
    }

    page.block(RESTRICTED);
    page.table(&["Setting", "Accepted values", "Reason"]);
    for setting in &settings {
        let accepted = match setting.support {
            ConfigSupport::Refused(_) => default_of(setting),
            ConfigSupport::RefusedAboveMajority => "1 up to a majority of the voters, which is the default".to_owned(),
            ConfigSupport::Enforced | ConfigSupport::Stored(_) => continue,
        };
        page.row(&[&code([setting.name]), &accepted, &sentence(setting.support.reason().unwrap())]);
    }

    page.block(STORED);
    page.table(&["Setting", "Default", "Values", "Reason"]);
    for setting in &settings {
        if let ConfigSupport::Stored(reason) = setting.support {
            page.row(&[&code([setting.name]), &default_of(setting), &values_of(setting), &sentence(reason)]);
        }
    }
    page.assert_is_in("topic-settings.md");
}

fn default_of(setting: &ConfigDefinition) -> String {
    match setting.default {
        "" => "not set".to_owned(),
        value if value == i64::MAX.to_string() => "unlimited".to_owned(),
        value => code([value]),
    }
}

fn values_of(setting: &ConfigDefinition) -> String {
    match setting.value_type {
        ValueType::Long(i64::MIN) => "any integer".to_owned(),
        ValueType::Long(min) => format!("{min} or more"),
        other => other.to_string(),
    }
}
