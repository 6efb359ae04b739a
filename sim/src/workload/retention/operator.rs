//! Trims the partitions and changes the retention of the topics now and then.

use super::*;
use crate::client::admin::{run_trim, set_retention};
use crate::world::range;
use seedlog_client::Retention;
use seedlog_runtime::rng::keyed;

/// Trims to a random offset: mostly among the acknowledged records, sometimes behind them.
pub async fn trim_repeatedly(plan: Plan, world: World, settings: Trimming) {
    if settings.trim_ms_mean == 0 {
        return;
    }

    let mut rng = keyed(plan.seed, &["trims".into()]);
    let mut caller = Caller::new(&plan, TRIMMER);
    while !world.is_stopping() {
        madsim::time::sleep(draw_pause(settings.trim_ms_mean, &mut rng)).await;
        let client = caller.fresh_client();
        let trim = |(place, first_offset)| {
            let client = bind_to_partition(client.clone(), place);
            let asked = async move {
                let mut trimmed = client.trim(first_offset).await;
                if let Err(Error::Server(ApiError::OffsetOutOfRange { next, .. })) = trimmed {
                    trimmed = client.trim(next).await;
                }
                trimmed.map_err(|error| error.to_string())
            };
            run_trim(&world, place, first_offset, asked)
        };
        if join_all(trim_points(&plan, &world, &mut rng).into_iter().map(trim)).await.contains(&false) {
            caller.fail_over();
        }
    }
}

/// Chooses an offset of the busy partition. The other partitions lose what they got before this record, because a
/// segment goes only if no partition needs it. Now and then one partition keeps its records.
fn trim_points(plan: &Plan, world: &World, rng: &mut ChaCha12Rng) -> Vec<(TopicPartition, u64)> {
    let Some(busy) = world.busy_partition() else { return Vec::new() };
    let histories = &world.lock().history;
    let acked = histories[busy].acked_next_offset();
    let offset = if rng.random_bool(0.1) { acked + rng.random_range(0..1_000) } else { rng.random_range(0..=acked) };
    let kept = histories[busy].acked().filter(|(first, _)| *first >= offset);
    let since_ns = kept.map(|(_, produce)| produce.called_ns).min().unwrap_or(u64::MAX);
    let is_trimmed = |place: &TopicPartition| *place != busy && plan.old_topic() != Some(place.topic);
    let others = histories.existing_partitions().into_iter().filter(is_trimmed).filter_map(|place| {
        let history = &histories[place];
        let kept = history.acked().filter(|(_, produce)| produce.called_ns >= since_ns);
        let offset = kept.map(|(first, _)| first).min().unwrap_or_else(|| history.acked_next_offset());
        (offset > history.trims_done).then_some((place, offset))
    });
    let mut points: Vec<_> = others.chain([(busy, offset)]).collect();
    if points.len() > 1 && rng.random_bool(0.2) {
        points.remove(rng.random_range(0..points.len()));
    }
    points
}

/// Sets a retention now and then, and removes it again. The node may only trim what the retention allows.
/// All topics draw the same limits, so that their records expire together and segments go.
pub async fn vary_retention(context: ClientContext, settings: Trimming) {
    let plan = &context.plan;
    let world = &context.world;
    let place = context.place;
    let places = world.lock().history.partitions_of(place.topic_id);
    if settings.retention_ms_mean == 0 || plan.old_topic() == Some(place.topic) {
        return;
    }

    let mut rng = keyed(plan.seed, &["retention".into()]);
    let mut caller = context.caller();
    while !context.is_over() {
        madsim::time::sleep(draw_pause(settings.retention_ms_mean, &mut rng)).await;
        // Another retention would take longer than the clients have for their last responses.
        if context.is_over() {
            return;
        }

        let segment = plan.config.segment_bytes_max;
        // The limit applies to each partition, and most partitions get few records.
        let shares = plan.partitions().len() as u64 * if place.topic == plan.busy_partition().0 { 1 } else { 8 };
        let retention = match rng.random_range(0..6) {
            _ if settings.retention_age_ms > 0 => Retention { bytes_max: 0, age_ms_max: settings.retention_age_ms },
            _ if settings.retention_bytes > 0 => Retention { bytes_max: settings.retention_bytes, age_ms_max: 0 },
            0 => Retention::default(),
            1 | 2 => Retention { bytes_max: rng.random_range(segment..=20 * segment) / shares, age_ms_max: 0 },
            3 | 4 => Retention { bytes_max: 0, age_ms_max: rng.random_range(500..=plan.trouble_ms.max(1_000) / 2) },
            // No record reaches this age during the run.
            _ => Retention { bytes_max: 0, age_ms_max: rng.random_range(40_000..=60_000) },
        };
        let first_of = |place: &TopicPartition| world.agents().iter().map(|(_, agent)| range(agent, *place).0).max();
        let firsts_before: Vec<_> = places.iter().map(first_of).collect();
        set_retention(world, &mut caller, place, retention).await;
        // Long enough for the retention to take effect if nothing delays it.
        let aging_ms = if retention.age_ms_max > 0 {
            retention.age_ms_max.min(4_000) + rng.random_range(2_000..=4_000)
        } else {
            0
        };
        madsim::time::sleep(Duration::from_millis(1_500 + aging_ms)).await;
        let Ok(described) = caller.client().list_topics().await else {
            caller.fail_over();
            continue;
        };
        let Some(topic) = described.topics.iter().find(|topic| topic.id == place.topic_id) else { continue };
        let mut firsts = places.iter().copied().zip(topic.partitions.iter().map(|partition| partition.first_offset));
        let trimmed =
            firsts.find(|(place, first)| firsts_before[place.partition as usize].is_some_and(|it| *first > it));
        let Some((trimmed, first_offset)) = trimmed else { continue };
        if retention == Retention::default() {
            continue;
        }
        world.count("retention");
        if retention.age_ms_max > 0 && first_offset > world.lock().history[trimmed].trims_asked() {
            world.count("retention_by_age");
        }
    }
}
