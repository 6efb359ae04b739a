use super::*;
use crate::codec;

fn with(key: ConfigKey, value: impl ToString) -> Settings {
    Settings::default().changed(TopicChange::default().with(key, value)).unwrap()
}

fn change(settings: &Settings, key: ConfigKey, change: ConfigChange) -> Result<Settings, Refusal> {
    settings.changed(TopicChange { configs: [(key, change)].into(), ..TopicChange::default() })
}

#[test]
fn each_default_is_a_valid_value() {
    for key in ConfigKey::ALL {
        let ConfigDefinition { name, value_type, default, .. } = key.definition();
        assert_eq!(value_type.normalize(default).unwrap_or_default(), default, "{name}");
    }
}

#[test]
fn values_are_normalized_or_refused() {
    for (name, given, wanted) in [
        ("retention.ms", " +05", Some("5")),
        ("retention.ms", "-2", None),
        ("retention.ms", "5.0", None),
        ("segment.bytes", "2147483648", None),
        ("preallocate", "TRUE", Some("true")),
        ("compression.type", "LZ4", None),
        ("compression.gzip.level", "0", None),
        ("min.cleanable.dirty.ratio", "1", Some("1.0")),
        ("min.cleanable.dirty.ratio", "1.0E-4", Some("1.0E-4")),
        ("min.cleanable.dirty.ratio", "0.00001", Some("0.00001")),
        ("cleanup.policy", "delete , compact,delete", Some("delete,compact")),
        ("cleanup.policy", "", Some("")),
        ("cleanup.policy", "compact,", None),
        ("leader.replication.throttled.replicas", "0:1, 1:2", Some("0:1,1:2")),
        ("leader.replication.throttled.replicas", "0", None),
    ] {
        let value_type = ConfigKey::named(name).unwrap().definition().value_type;
        assert_eq!(value_type.normalize(given).as_deref(), wanted, "{name}={given}");
    }
}

#[test]
fn a_negative_retention_keeps_everything_and_zero_keeps_nothing() {
    let limits = [-5, -1, 0, 7].map(|bytes| with(ConfigKey::RetentionBytes, bytes).effective_retention().bytes_max);
    assert_eq!(limits, [0, 0, 1, 7]);
}

#[test]
fn retention_applies_only_while_the_cleanup_policy_has_delete() {
    let mut settings = with(ConfigKey::RetentionMs, 5);
    for (step, policy, age_ms_max) in [
        (ConfigChange::Append("compact".into()), "delete,compact", 5),
        (ConfigChange::Subtract("delete".into()), "compact", 0),
        (ConfigChange::Subtract("compact".into()), "", 0),
        (ConfigChange::Reset, "delete", 5),
    ] {
        settings = change(&settings, ConfigKey::CleanupPolicy, step).unwrap();
        assert_eq!(settings.value(ConfigKey::CleanupPolicy), policy);
        assert_eq!(settings.effective_retention().age_ms_max, age_ms_max);
    }
}

#[test]
fn a_change_is_checked_together_with_the_existing_settings() {
    let lagging = with(ConfigKey::MinCompactionLagMs, 10);
    let conflict = change(&lagging, ConfigKey::MaxCompactionLagMs, ConfigChange::Set("5".into()));
    assert_eq!(conflict, Err(BadTopic::CompactionLag { min_ms: 10, max_ms: 5 }.into()));

    let full = with(ConfigKey::ThrottledLeaders, "x".repeat(CONFIG_BYTES_MAX));
    let longer = change(&full, ConfigKey::ThrottledLeaders, ConfigChange::Append("0:1".into()));
    assert_eq!(longer, Err(BadTopic::ConfigBytes { bytes: CONFIG_BYTES_MAX + 4, max: CONFIG_BYTES_MAX }.into()));
}

/// The bytes are part of the data format.
#[test]
fn settings_are_stored_as_a_list_of_variants() {
    assert_eq!(codec::encode(&Settings::default()), [0]);

    let fence = Fence { token: 9, required: true };
    let settings = Settings { fence, mirror_of: "m".into(), mirror_claim: 5, ..with(ConfigKey::DeadLetterQueue, "x") };
    let bytes = [4, 0, 9, 1, 3, 5, 1, 1, b'm', 2, 37, 1, b'x'];
    assert_eq!(codec::encode(&settings), bytes);
    assert_eq!(codec::decode(&bytes), Some(settings));
}

#[test]
fn a_cluster_default_applies_unless_the_topic_has_its_own_value_or_is_a_mirrored_one() {
    let defaults = [(ConfigKey::RetentionMs, "7".to_owned()), (ConfigKey::MaxMessageBytes, "9".to_owned())];
    let inheriting = Settings { cluster_defaults: Configs::from(defaults).into(), ..Settings::default() };
    let unlimited = change(&inheriting, ConfigKey::RetentionMs, ConfigChange::Set("-1".into())).unwrap();
    let mirrored = Settings { mirror_of: "m".into(), ..inheriting.clone() };

    for (settings, age_ms_max) in [(inheriting, 7), (unlimited, 0), (mirrored, 0)] {
        assert_eq!(settings.effective_retention().age_ms_max, age_ms_max);
        assert_eq!(settings.check_batch(10), Err(Refusal::BatchTooLarge { bytes: 10, max: 9 }));
        assert_eq!(codec::decode(&codec::encode(&settings)), Some(settings));
    }
}
