//! The administrator of the compacted topic.

use super::*;
use seedlog_client::ConfigChange;

/// A pass whose last entry is older has probably ended early.
const STEP_NS_MAX: u64 = 400_000_000;

pub async fn create(plan: &Plan, compaction: Compaction) {
    let policy = if compaction.has_retention() { "compact,delete" } else { "compact" };
    let settings = TopicChange {
        partitions: Some(compaction.partitions),
        cleanup_policy: Some(policy.to_owned()),
        bytes_max: Some(compaction.retention_bytes),
        age_ms_max: Some(compaction.retention_age_ms),
        configs: vec![
            config("delete.retention.ms", compaction.tombstone_retention_ms),
            config("min.compaction.lag.ms", compaction.lag_ms_min),
            // Otherwise a small partition would wait for half a minute.
            config("max.compaction.lag.ms", compaction.lag_ms_min + 200),
        ],
        ..TopicChange::default()
    };
    create_topic(Caller::new(plan, CHANGELOG_ADMIN), CHANGELOG, settings).await;
}

/// Tries until the topic exists.
pub async fn create_topic(mut caller: Caller, name: &str, settings: TopicChange) {
    let settings = &settings;
    let create = |client: Client| async move {
        match topics::with_short_timeout(client.topic(name).create_topic(settings.clone())).await {
            Err(Error::Server(ApiError::TopicExists { .. })) => Ok(()),
            created => created.map(drop),
        }
    };
    caller.retry_until_ok(create).await;
}

/// Trims the partition or changes a setting while a pass is in progress.
pub async fn disturb_passes(mut context: ClientContext, compaction: Compaction) {
    let mut caller = context.caller();
    let mut quiet_until_ns = 0;
    while (compaction.trims || compaction.changes_settings) && !context.is_over() {
        clock::sleep(draw_pause(100, &mut context.rng)).await;
        let unfinished_ns = view(&context.world, context.place, |it| it.layout.unfinished_ns);
        if now_ns() < quiet_until_ns || unfinished_ns.is_none_or(|at_ns| at_ns + STEP_NS_MAX < now_ns()) {
            continue;
        }

        let result = if compaction.trims && (!compaction.changes_settings || context.rng.random_bool(0.7)) {
            let offsets = view(&context.world, context.place, |it| it.start()..=it.end());
            caller.client().trim(context.rng.random_range(offsets)).await.map(drop)
        } else {
            let ratio = f64::from(context.rng.random_range(1..100)) / 100.0;
            let configs = vec![config("min.cleanable.dirty.ratio", ratio)];
            caller.client().set_topic(TopicChange { configs, ..TopicChange::default() }).await.map(drop)
        };
        match result {
            Ok(()) => context.world.count("pass_disturbed"),
            Err(_) => caller.fail_over(),
        }
        quiet_until_ns = now_ns() + draw_pause(2_500, &mut context.rng).as_nanos() as u64;
    }
}

pub fn config(name: &str, value: impl ToString) -> ConfigChange {
    ConfigChange { name: name.to_owned(), value: Some(value.to_string()) }
}
