//! An operator erases the records that the other workloads delete: on request, or with a short delay.
//!
//! The check *erased* examines the members' disks whenever a request is reported as complete. After heal, it waits
//! until the disks are free of all that was deleted so far. The last deletion may fall into a running erasure.

use super::compaction::admin::create_topic;
use super::native::Native;
use super::retention::Trimming;
use crate::checks::erased::{self, DeletedRecords};
use crate::client::*;
use crate::plan::{Fault, FaultTarget, PlannedFault};
use seedlog_broker::CleanerObstacle;
use seedlog_client::Topic;
use seedlog_runtime::clock;
use seedlog_state::topics::PartitionId;

/// The number of the client.
const ERASER: u32 = 912;

const SECRETS: &str = "secrets";

const POLL_EVERY: Duration = Duration::from_millis(100);
const PATIENCE_MS_MEAN: u64 = 2_000;
/// Covers two erasures with the longest delay, since the first may have begun just before the last deletion.
const ERASED_WITHIN: Duration = Duration::from_secs(90);

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Erasure {
    /// The delay of automatic erasures; 0: they are turned off.
    pub delay_ms: u64,
    /// The mean pause between two requests; 0: none before heal.
    pub request_ms_mean: u64,
}

impl Workload for Erasure {
    const NAME: &str = "erasure";
    const SUMMARY: &str = "deleted records must leave all disks, on request and by a deadline";
    const WORK: &[&str] = &["erased_on_request", "erased_by_the_deadline"];
    const RARE_STATES: &[&str] = &[
        "erasure_under_a_new_leader",
        "erasure_beside_a_transaction",
        "erasure_on_a_full_disk",
        "deletion_during_an_erasure",
        "deleted_keys_compacted",
    ];

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Erasure> {
        Native::ensure_producer(plan);
        if !plan.workloads.contains::<Trimming>() && rng.random_bool(0.6) {
            let trimming = Trimming::draw(plan, rng)?;
            plan.workloads.insert(&trimming);
        }

        let delay_ms = if rng.random_bool(0.6) { rng.random_range(1_000..2_500) } else { 0 };
        let has_requests = delay_ms == 0 || rng.random_bool(0.3);
        let request_ms_mean = if has_requests { rng.random_range(100..=plan.trouble_ms / 4) } else { 0 };
        if has_requests && plan.nodes > 1 && rng.random_bool(0.5) {
            outlast_an_erasure(plan, rng);
        }
        Some(Erasure { delay_ms, request_ms_mean })
    }

    fn start(self, clients: &mut Clients) {
        let operator = || Operator { context: clients.context(ERASER), caller: Caller::new(clients.plan(), ERASER) };
        let [in_trouble, after_heal] = [operator(), operator()];
        clients.spawn_writer(ERASER, in_trouble.work(self));
        clients.check_at_end(after_heal.finish(self));
    }
}

/// Keeps a node down for longer than the others need for an erasure.
fn outlast_an_erasure(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    let at_ms = rng.random_range(plan.trouble_ms / 4..plan.trouble_ms / 2);
    let down_ms = rng.random_range(5_000..9_000);
    let node = FaultTarget::Node(rng.random_range(1..=plan.nodes));
    plan.faults.push(PlannedFault { at_ms, node, fault: Fault::ProcessCrash { down_ms } });
    plan.trouble_ms = plan.trouble_ms.max(at_ms + down_ms);
}

struct Operator {
    context: ClientContext,
    caller: Caller,
}

impl Operator {
    async fn work(mut self, settings: Erasure) {
        let delay_ms = Some(settings.delay_ms).filter(|ms| *ms > 0);
        while !self.context.is_over() && self.caller.client().set_erasure_delay(delay_ms).await.is_err() {
            self.caller.fail_over();
            self.context.back_off().await;
        }

        while !self.context.is_over() && settings.request_ms_mean > 0 {
            madsim::time::sleep(draw_pause(settings.request_ms_mean, &mut self.context.rng)).await;
            // An operator who gives up asks again while the first erasure runs, which must not cover later deletions.
            let patience = draw_pause(PATIENCE_MS_MEAN, &mut self.context.rng);
            if let Ok(Err(_)) = clock::timeout(patience, self.request()).await {
                self.caller.fail_over();
            }
        }
    }

    /// Requests an erasure, and checks the disks when it is complete.
    async fn request(&mut self) -> Result<(), Error> {
        let world = self.context.world.clone();
        let values = world.lock().model.values_of_deleted_keys();
        if !values.is_empty() {
            self.compact(&values).await?;
        }

        let deleted = world.lock().model.deleted_records();
        let members_since = world.full_membership_since();
        let term = world.term();
        let requested = self.caller.client().erase_deleted().await;
        world.event(format!("client {ERASER} is told of its request for an erasure: {requested:?}"));
        requested?;

        loop {
            match self.caller.client().erasure().await {
                Ok(erasure) if !erasure.is_requested => break,
                Ok(_) => count_circumstances(&world, term),
                Err(_) => self.caller.fail_over(),
            }
            madsim::time::sleep(POLL_EVERY).await;
        }

        // A node keeps its files while it is no member.
        if members_since.is_some() && members_since == world.full_membership_since() {
            match check_disks(&world, &deleted) {
                Ok(()) => world.count("erased_on_request"),
                Err(what) => world.fail("erased", format!("an erasure is reported as complete, but {what}")),
            }
        }
        Ok(())
    }

    /// Has the values of deleted keys removed. Each of `values` must then be gone, unless its topic is named.
    async fn compact(&mut self, values: &[(PartitionId, u64)]) -> Result<(), Error> {
        let mut step = self.caller.client().compact_deleted(0).await?;
        while !step.is_done {
            madsim::time::sleep(POLL_EVERY).await;
            match self.caller.client().compact_deleted(step.end_index).await {
                Ok(next) => step = next,
                Err(_) => self.caller.fail_over(),
            }
        }

        let spared = Vec::from_iter(step.spared_topics.into_iter().map(|topic| topic.name));
        let checked = erased::check_values_are_gone(&self.context.world.lock().model, values, &spared);
        match checked {
            Ok(()) => self.context.world.count("deleted_keys_compacted"),
            Err(what) => self.context.world.fail("erased", what),
        }
        Ok(())
    }

    async fn finish(mut self, settings: Erasure) {
        let world = self.context.world.clone();
        let delay_ms = Some(settings.delay_ms).filter(|ms| *ms > 0);
        self.set_delay(delay_ms).await;
        let Plan { limits, mirror, .. } = &self.context.plan;
        if delay_ms.is_some() && limits.extents == 0 && !limits.exact_topics && mirror.is_none() {
            self.delete_during_an_erasure().await;
        }
        let deleted = world.lock().model.deleted_records();

        let erase = async {
            while delay_ms.is_none() && !lacks_extents(&world) && self.caller.client().erase_deleted().await.is_err() {
                self.caller.fail_over();
                madsim::time::sleep(POLL_EVERY).await;
            }
            while check_disks(&world, &deleted).is_err() && !lacks_extents(&world) {
                madsim::time::sleep(POLL_EVERY).await;
            }
        };
        let is_in_time = clock::timeout(ERASED_WITHIN, erase).await.is_ok();
        match check_disks(&world, &deleted) {
            Ok(()) if delay_ms.is_some() && !deleted.records.is_empty() => world.count("erased_by_the_deadline"),
            Err(what) if !is_in_time => world.fail("erased", format!("long after the deadline, {what}")),
            _ => {}
        }

        // The remaining checks need an idle cluster.
        self.set_delay(None).await;
    }

    /// The running erasure covers neither this deletion, nor a request that follows it.
    async fn delete_during_an_erasure(&mut self) {
        let world = self.context.world.clone();
        let is_running = || world.leader().is_some_and(|(_, it)| it.node().monitor().erasures().0.running.is_some());
        _ = self.write_and_delete_topic().await;
        let begun = async {
            while !is_running() {
                madsim::time::sleep(POLL_EVERY).await;
            }
        };
        if clock::timeout(RECOVERY_TIMEOUT, begun).await.is_err() {
            return;
        }

        if self.write_and_delete_topic().await.is_ok() {
            world.count("deletion_during_an_erasure");
        }
        if self.context.rng.random_bool(0.5) {
            _ = self.request().await;
        }
    }

    async fn write_and_delete_topic(&mut self) -> Result<Topic, Error> {
        create_topic(self.context.caller(), SECRETS, TopicChange::default()).await;
        let topic = self.caller.client().topic(SECRETS);
        _ = topic.produce(vec![Record::default()]).await;
        topic.delete_topic().await
    }

    async fn set_delay(&mut self, delay_ms: Option<u64>) {
        self.caller.retry_until_ok(|client| async move { client.set_erasure_delay(delay_ms).await }).await;
    }
}

fn check_disks(world: &World, deleted: &DeletedRecords) -> Result<(), String> {
    let state = world.lock();
    let Some(last_copy) = deleted.last_copy(&state.model) else { return Ok(()) };
    let disks = state.disks.clone();
    drop(state);

    for (number, disk) in disks {
        erased::check(&disk.paths(), &last_copy).map_err(|what| format!("node {number} {what}"))?;
    }
    Ok(())
}

/// Whether the plan's small limit of extents stops the erasure, which the leader reports to the operator.
fn lacks_extents(world: &World) -> bool {
    let Some((_, leader)) = world.leader().filter(|_| world.lock().limits.extents > 0) else { return false };
    let held_back = leader.broker().status().held_back();
    seedlog_broker::check_erasure_extents(leader.node()).is_err()
        || held_back.is_some_and(|it| it.obstacle == CleanerObstacle::Extents)
}

/// Counts what a running erasure has met. It was requested in `term`.
fn count_circumstances(world: &World, term: u64) {
    let Some((_, leader)) = world.leader() else { return };
    let monitor = leader.node().monitor();
    let state = monitor.state();
    for (holds, name) in [
        (world.term() > term, "erasure_under_a_new_leader"),
        (state.transactions.open().next().is_some(), "erasure_beside_a_transaction"),
        (monitor.is_disk_full() || !monitor.full_followers().is_empty(), "erasure_on_a_full_disk"),
    ] {
        if holds && state.erasures.running.is_some() {
            world.count(name);
        }
    }
}
