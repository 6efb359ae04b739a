//! The compacted topic `changelog`. Producers overwrite and delete a few keys, and consumers build tables from them
//! with gRPC and Kafka requests, some too slowly for the tombstones. Trims and changes of settings hit the middle of a
//! pass. The topic has no history: the model checks each entry and each response.
//!
//! A mirror pauses for some seconds, and then copies the topic as `--once` does. If it reports missed deletions, its
//! operator deletes the copy.

pub mod admin;
pub mod copies;
mod gaps;
mod reader;
mod writer;

use crate::client::*;
use crate::histories::CHANGELOG;
use crate::model;
use seedlog_broker::CompactionProblem;
use seedlog_runtime::clock;

// The numbers of the clients. Each partition has a producer, and the first two have a consumer.
const CHANGELOG_ADMIN: u32 = 860;
const WRITERS: u32 = 870;
const READERS: u32 = 880;

const POLL_EVERY: Duration = Duration::from_millis(100);

/// Ends the wait for a leader that keeps compacting, but never reaches the dirty records of a partition.
const STARVED_AFTER: Duration = Duration::from_secs(1_000);

/// The mirror is not killed for this long after its pause begins.
const MIRROR_PAUSE_MS: u64 = 8_000;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Compaction {
    /// At most 10.
    pub partitions: u32,
    /// The topic's `delete.retention.ms`.
    pub tombstone_retention_ms: u64,
    /// The topic's `min.compaction.lag.ms`.
    pub lag_ms_min: u64,
    /// If not 0: the policy is `compact,delete`, with this size limit.
    pub retention_bytes: u64,
    /// If not 0: the policy is `compact,delete`, with this age limit.
    pub retention_age_ms: u64,
    /// The mean pause between two batches for one partition.
    pub pause_ms_mean: u64,
    /// Whether consumers build tables.
    pub has_readers: bool,
    /// Whether an administrator changes a setting in the middle of some passes.
    pub changes_settings: bool,
    /// Whether an administrator trims the partition in the middle of some passes.
    pub trims: bool,
    /// With a mirror: when it stops for some seconds, and then copies only this topic up to its end.
    pub mirror_pause_at_ms: Option<u64>,
}

impl Default for Compaction {
    fn default() -> Compaction {
        Compaction {
            partitions: 1,
            tombstone_retention_ms: 1_000,
            lag_ms_min: 0,
            retention_bytes: 0,
            retention_age_ms: 0,
            pause_ms_mean: 100,
            has_readers: false,
            changes_settings: false,
            trims: false,
            mirror_pause_at_ms: None,
        }
    }
}

impl Workload for Compaction {
    const NAME: &str = "compaction";
    const SUMMARY: &str = "a compacted topic with tombstones, and consumers that build tables";
    const WORK: &[&str] = &["compacted", "tombstone_expired", "table_built"];
    const RARE_STATES: &[&str] = &[
        "empty_frame",
        "stale_relocation_refused",
        "pass_disturbed",
        "compacted_topic_trimmed",
        "gap_read",
        "keyless_record_refused",
    ];
    const WEIGHT: u32 = 7;
    const CREATES_TOPICS: bool = true;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Compaction> {
        plan.limits.compaction_keys = pick(&[3, 8, 64, 64, 64], rng);
        let points = [("small_compaction", 500), ("late_compaction", 100), ("stale_compaction", 150)];
        for (point, per_mille) in points {
            if rng.random_bool(0.5) {
                plan.set_buggify_point(point, per_mille);
            }
        }

        let partitions = pick(&[1, 1, 2, 10, 10, 10], rng);
        let mut compaction = Compaction {
            partitions,
            tombstone_retention_ms: pick(&[0, 300, 1_500, 4_000], rng),
            lag_ms_min: if rng.random_bool(0.25) { rng.random_range(300..2_000) } else { 0 },
            pause_ms_mean: rng.random_range(20..50) * u64::from(partitions),
            has_readers: true,
            changes_settings: rng.random_bool(0.5),
            ..Compaction::default()
        };
        match rng.random_range(0..8) {
            0 => compaction.retention_bytes = rng.random_range(2 << 10..7 << 10),
            // The partition stays below this limit only if passes keep up with its producer.
            1 => compaction.retention_bytes = 15_000,
            2 => compaction.retention_age_ms = rng.random_range(1_000..4_000),
            3 => compaction.trims = true,
            _ => {}
        }

        if let Some(mirroring) = &mut plan.mirror {
            let at_ms = rng.random_range(plan.trouble_ms / 4..plan.trouble_ms / 2);
            let end_ms = at_ms + MIRROR_PAUSE_MS;
            mirroring.crashes.retain(|it| it.at_ms + it.down_ms < at_ms || it.at_ms > end_ms);
            // A mirror can miss a deletion only if it has copied the value before its pause.
            if rng.random_bool(0.6) {
                mirroring.destination.faults.retain(|planned| planned.at_ms > end_ms);
            }
            // An expired tombstone would stop the single run.
            if rng.random_bool(0.4) {
                compaction.tombstone_retention_ms = MIRROR_PAUSE_MS;
            }
            plan.trouble_ms = plan.trouble_ms.max(end_ms);
            compaction.mirror_pause_at_ms = Some(at_ms);
        }
        Some(compaction)
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        let world = clients.world().clone();
        clients.spawn_writer(CHANGELOG_ADMIN, work(plan.clone(), world.clone(), self));
        clients.check_at_end(finish(plan, world));
    }

    fn progress(&self, plan: &Plan) -> Vec<&'static str> {
        if self.partitions == 0 || plan.limits.extents > 0 { Vec::new() } else { vec!["compacted"] }
    }
}

impl Compaction {
    pub fn has_retention(&self) -> bool {
        self.retention_bytes > 0 || self.retention_age_ms > 0
    }
}

/// Creates the topic, and runs its clients until they stop.
async fn work(plan: Plan, world: World, compaction: Compaction) {
    admin::create(&plan, compaction).await;

    let mut writing = Vec::new();
    for place in places(&world) {
        let context = |first_client| ClientContext::new(first_client + place.partition, place, &plan, &world);
        writing.push(seedlog_runtime::spawn(writer::produce(context(WRITERS), compaction)));
        writing.push(seedlog_runtime::spawn(admin::disturb_passes(context(CHANGELOG_ADMIN), compaction)));
        if compaction.has_readers && place.partition < 2 {
            drop(seedlog_runtime::spawn(reader::build_tables(context(READERS))));
        }
    }
    for task in writing {
        task.await.expect("a client does not panic");
    }

    if compaction.has_retention() {
        let caller = Caller::new(&plan, CHANGELOG_ADMIN).at(places(&world)[0]);
        crate::client::admin::remove_retention(caller).await;
    }
}

/// After heal, compaction must continue, and each node must serve exactly the remaining records.
pub async fn finish(plan: Plan, world: World) {
    if plan.workloads.contains::<Compaction>() {
        join_all(places(&world).into_iter().map(|place| wait_for_a_pass(&world, place))).await;
    }

    let mut reads = Vec::new();
    for place in places(&world) {
        // Beyond the first two partitions, the nodes take turns.
        for node in (1..=plan.nodes).filter(|node| place.partition < 2 || place.partition % plan.nodes + 1 == *node) {
            reads.push(reader::read_replica(ClientContext::new(READER + node, place, &plan, &world), node));
        }
    }
    if clock::timeout(RECOVERY_TIMEOUT, join_all(reads)).await.is_err() {
        world.fail("liveness", "after heal, the compacted topic could not be read to its end in time");
    }
}

/// Returns when the partition has no dirty records, or fewer than before.
///
/// A pass must achieve this within [`RECOVERY_TIMEOUT`] after the leader has rested from its earlier passes (see
/// [`model::CompactionRest`]), unless the leader reports that it lacks extents.
async fn wait_for_a_pass(world: &World, place: TopicPartition) {
    let dirty = || view(world, place, |it| it.layout.clean_end.max(it.start())..it.end());
    let before = dirty();
    let began = clock::now();
    let has_few_extents = world.lock().limits.extents > 0;

    while !before.is_empty() && dirty().start == before.start && !world.has_failed() {
        let problems = world.leader().map(|(_, leader)| leader.broker().status().compaction().problems);
        if has_few_extents && problems.unwrap_or_default().get(CHANGELOG) == Some(&CompactionProblem::Extents) {
            return;
        }
        let rest_end_ns = world.lock().model.compaction_rest.end_ns;
        let since_rest = Duration::from_nanos(now_ns().saturating_sub(rest_end_ns));
        if began.elapsed().min(since_rest) > RECOVERY_TIMEOUT || began.elapsed() > STARVED_AFTER {
            world.fail("small", format!("long after heal, no pass compacts offsets {before:?} of {place}"));
        }
        clock::sleep(POLL_EVERY).await;
    }
}

/// The partitions of the topic, if it exists now.
pub fn places(world: &World) -> Vec<TopicPartition> {
    let topic = world.lock().model.topic(CHANGELOG).now().clone().unwrap_or_default();
    (0..topic.partitions).map(|partition| TopicPartition { topic: CHANGELOG, topic_id: topic.id, partition }).collect()
}

/// Looks at one of [`places`] in the model. The world is locked meanwhile.
pub fn view<T>(world: &World, place: TopicPartition, look: impl FnOnce(&model::Partition) -> T) -> T {
    look(world.lock().model.partition(place).expect("the model keeps all partitions"))
}
