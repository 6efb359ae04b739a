//! The administrator: trims the log and changes its retention now and then.

use super::*;
use crate::history::Limit;
use seedlog_client::Retention;
use seedlog_runtime::rng::keyed;
use std::future::Future;

/// Trims to a random offset: mostly among the acknowledged records, sometimes behind them.
pub async fn trims(plan: Plan, world: World) {
    if plan.workload.trim_ms_mean == 0 {
        return;
    }
    let mut rng = keyed(plan.seed, &["trims".into()]);
    let mut caller = Caller::new(&plan, TRIMMER);
    while !world.stopping() {
        madsim::time::sleep(pause(plan.workload.trim_ms_mean, &mut rng)).await;
        let acked = world.lock().history.acked_next_offset();
        let first_offset =
            if rng.random_bool(0.1) { acked + rng.random_range(0..1_000) } else { rng.random_range(0..=acked) };
        let client = caller.fresh();
        let asked = async { client.trim(first_offset).await.map_err(|error| error.to_string()) };
        if !noted(&world, first_offset, asked).await {
            caller.failed();
        }
    }
}

/// Notes the trim and its answer. Returns whether the answer confirmed it.
pub(super) async fn noted(world: &World, first_offset: u64, trim: impl Future<Output = Result<u64, String>>) -> bool {
    let called_ns = now_ns();
    let number = {
        let mut world = world.lock();
        let number = world.history.trims_open.last_key_value().map_or(0, |(number, _)| number + 1);
        world.history.trims_open.insert(number, first_offset);
        number
    };
    world.event(format!("trim to {first_offset}"));
    let trimmed = trim.await;
    world.event(format!("trim to {first_offset}: {trimmed:?}"));
    let Ok(answer) = trimmed else { return false };
    said(world, ADMIN, called_ns, Said::Trimmed { first: answer });
    world.fired("trim");
    let mut world = world.lock();
    world.history.trims_open.remove(&number);
    world.history.trims_done = world.history.trims_done.max(answer);
    true
}

/// Sets a retention now and then, and removes it again. The node may only trim what the retention allows.
pub async fn retention(plan: Plan, world: World) {
    if plan.workload.retention_ms_mean == 0 {
        return;
    }
    let mut rng = keyed(plan.seed, &["retention".into()]);
    let mut caller = Caller::new(&plan, ADMIN);
    // An unconfirmed retention may come into force at any time.
    let (mut sure, mut before) = (true, Retention::default());
    while !world.stopping() {
        madsim::time::sleep(pause(plan.workload.retention_ms_mean, &mut rng)).await;
        // Another retention would take longer than the clients have for their last answers.
        if world.stopping() {
            return;
        }
        let segment = plan.config.segment_bytes_max;
        let retention = match rng.random_range(0..6) {
            _ if plan.workload.retention_age_ms > 0 => {
                Retention { bytes_max: 0, age_ms_max: plan.workload.retention_age_ms }
            }
            _ if plan.workload.retention_bytes > 0 => {
                Retention { bytes_max: plan.workload.retention_bytes, age_ms_max: 0 }
            }
            0 => Retention::default(),
            1 | 2 => Retention { bytes_max: rng.random_range(segment..=20 * segment), age_ms_max: 0 },
            3 | 4 => Retention { bytes_max: 0, age_ms_max: rng.random_range(500..=8_000) },
            // No record reaches this age during the run.
            _ => Retention { bytes_max: 0, age_ms_max: rng.random_range(40_000..=60_000) },
        };
        let first_before = world.agents().iter().map(|(_, agent)| agent.node().partition().range().0).max();
        let Retention { bytes_max, age_ms_max } = retention;
        let limit = Limit { bytes_max, age_ms_max, called_ns: now_ns(), confirmed: false, ended_ns: None };
        world.lock().history.limits.push(limit);
        let answer = caller.client().set_retention(retention).await;
        if answer.is_ok() {
            world.lock().history.limit_confirmed(now_ns());
        }
        world.event(format!("retention {retention:?}: {answer:?}"));
        let alone = sure && before == Retention::default() && plan.workload.trim_ms_mean == 0;
        (sure, before) = (sure && answer.is_ok(), retention);
        // Long enough for the retention to take effect if nothing delays it.
        let aging_ms = if retention.age_ms_max > 0 { rng.random_range(4_000..=10_000) } else { 0 };
        madsim::time::sleep(Duration::from_millis(1_500 + aging_ms)).await;
        let Ok(described) = caller.client().describe().await else {
            caller.failed();
            continue;
        };
        let trimmed = first_before.is_some_and(|first| described.first_offset > first);
        if !trimmed || retention == Retention::default() {
            continue;
        }
        world.fired("retention");
        if retention.age_ms_max > 0 && described.first_offset > world.lock().history.trims_asked() {
            world.fired("retention_by_age");
        }
        // All produce calls in flight may end up in one segment.
        let largest = segment.max(plan.config.in_flight_bytes_max as u64) + plan.config.prewrite_bytes;
        // Each node of a cluster makes its own batches, and so its own segments.
        let alone = alone && plan.nodes == 1;
        let trims_too = plan.faults.iter().any(|planned| planned.fault.kind() == "crash_in_trim");
        if alone && sure && !trims_too && described.bytes < retention.bytes_max.saturating_sub(largest) {
            let what = format!("retention by {retention:?} left only {} bytes", described.bytes);
            world.complain("acked survives", what);
        }
    }
}

/// Removes the retention for good.
pub async fn keep_everything(mut caller: Caller) {
    while caller.client().set_retention(Retention::default()).await.is_err() {
        caller.failed();
        madsim::time::sleep(Duration::from_millis(100)).await;
    }
}
