//! The machine that runs the mirror between the two clusters. The mirror has no state on disk, so it may be killed at
//! any time.

use super::*;
use crate::checks::mirror::{PartitionContents, check};
use crate::histories::CHANGELOG;
use crate::plan::{MirrorCrash, MirrorPlan};
use crate::spawn::SpawnBoxed as _;
use crate::workload::compaction::Compaction;
use crate::workload::consumer_groups::{ConsumerGroups, members};
use crate::workload::transactions;
use madsim::runtime::{Handle, NodeHandle};
use madsim::task::NodeId;
use seedlog_client::{Cluster, Fetch, PartitionClient, Start};
use seedlog_mirror::{Mirror, MirrorError, MirrorEvent, MirrorOptions, MirrorStatus};
use seedlog_runtime::clock;
use std::sync::Arc;

/// Both plans, the mirror's options, and the worlds of the source and of the destination.
struct MirrorContext {
    source: Plan,
    destination: Plan,
    options: MirrorOptions,
    world: World,
    destination_world: World,
}

pub struct MirrorMachine {
    node: NodeHandle,
    /// A second mirror of the same source, which is never killed.
    competitor: Option<NodeId>,
    context: Arc<MirrorContext>,
}

impl MirrorMachine {
    /// Creates the machine and starts it.
    pub fn build(plan: &Plan, mirroring: &MirrorPlan, world: &World, destination_world: &World) -> MirrorMachine {
        let options = MirrorOptions {
            skip_trimmed: if plan.trims() { vec!["*".to_owned()] } else { Vec::new() },
            buffer_bytes_max: mirroring.buffer_bytes_max,
            poll_interval: Duration::from_millis(mirroring.look_every_ms),
            ..MirrorOptions::default()
        };
        let source = plan.clone();
        let destination = (*mirroring.destination).clone();
        let context = Arc::new(MirrorContext {
            source,
            destination,
            options,
            world: world.clone(),
            destination_world: destination_world.clone(),
        });
        let ip = "10.50.0.1".parse().expect("an address");
        let living = context.clone();
        let node = Handle::current().create_node().name("mirror").ip(ip).init(move || living.clone().run()).build();
        let competitor = mirroring.has_competitor.then(|| {
            let machine = Handle::current().create_node().name("competing mirror").ip([10, 50, 0, 3].into()).build();
            drop(machine.spawn_boxed(context.clone().run()));
            world.count("mirrors_competed");
            machine.id()
        });
        MirrorMachine { node, competitor, context }
    }

    pub fn id(&self) -> NodeId {
        self.node.id()
    }

    /// Kills and restarts the mirror at the planned times.
    pub async fn run_crashes(&self, crashes: &[MirrorCrash]) {
        let id = self.id();
        for MirrorCrash { at_ms, down_ms } in crashes {
            let wait_ns = (at_ms * 1_000_000).saturating_sub(now_ns());
            madsim::time::sleep(Duration::from_nanos(wait_ns)).await;
            self.context.world.event("the mirror is killed");
            self.context.world.count("mirror_crash");
            Handle::current().kill(id);
            madsim::time::sleep(Duration::from_millis(*down_ms)).await;
            self.context.world.event("the mirror starts again");
            Handle::current().restart(id);
        }
    }

    /// Waits until the mirror has copied the whole source, to which no client appends any more. Fails the run and
    /// returns false if there is no progress within `stall_max`.
    pub async fn wait_until_caught_up(&self, stall_max: Duration) -> bool {
        let context = self.context.clone();
        let seen = async move {
            let mirror = context.mirror();
            let mut position = 0;
            let mut moved_ns = now_ns();
            while !context.world.has_failed() {
                if let Ok(status) = mirror.status().await {
                    if status.lag() == 0 && status.failed_topics.is_empty() {
                        return true;
                    }
                    if end_offset_sum(&status) != position {
                        position = end_offset_sum(&status);
                        moved_ns = now_ns();
                    }
                }
                if now_ns() - moved_ns > stall_max.as_nanos() as u64 {
                    let what = format!("after heal, the mirror stays at {position} copied records for {stall_max:?}");
                    context.world.fail("liveness", what);
                }
                madsim::time::sleep(Duration::from_millis(100)).await;
            }
            false
        };
        let node = Handle::current().get_node(self.id()).expect("it is up");
        node.spawn_boxed(seen).await.expect("it is not killed any more")
    }

    /// Checks that the destination refuses a mirror with a stale claim. Other checks report a destination that does not
    /// respond within `wait_max`.
    pub async fn send_stale_requests(&self, wait_max: Duration) {
        let context = self.context.clone();
        let node = Handle::current().get_node(self.id()).expect("it is up");
        let sending = async move {
            let _ = clock::timeout(wait_max, stale_claim::run(&context.destination, &context.world)).await;
        };
        node.spawn_boxed(sending).await.expect("it is not killed any more");
    }

    /// Compares each partition with its copy, and tells the destination's world about the copies.
    pub async fn compare(&self) {
        let context = self.context.clone();
        let node = Handle::current().get_node(self.id()).expect("it is up");
        let comparing = async move {
            join_all(context.world.existing_partitions().into_iter().map(|place| context.compare(place))).await;
            compaction::copies::compare_mirrored(&context.world, &context.destination_world).await;
            transactions::copies::compare_mirrored(&context.world, &context.destination_world);
            if context.source.workloads.get::<ConsumerGroups>().is_some_and(|groups| groups.members > 0) {
                context.wait_for_group_offsets().await;
            }
        };
        node.spawn_boxed(comparing).await.expect("it is not killed any more");
    }

    /// Replaces the mirror with one whose source was `restored` from a backup without the last records. That mirror
    /// must stop with an error within `wait_max`.
    pub async fn check_restored_source(&self, restored: &Plan, wait_max: Duration) {
        let context = self.context.clone();
        let restored = restored.clone();
        self.end();
        let node = Handle::current().create_node().name("second mirror").ip([10, 50, 0, 2].into()).build();
        if clock::timeout(wait_max, node.spawn_boxed(async move { context.check_restored_source(&restored).await }))
            .await
            .is_err()
        {
            self.context.world.fail("mirror", "a mirror neither copies a restored source nor stops");
        }
        Handle::current().kill(node.id());
    }

    pub fn end(&self) {
        for machine in self.competitor.into_iter().chain([self.id()]) {
            Handle::current().kill(machine);
        }
    }
}

impl MirrorContext {
    fn clusters(&self) -> (Cluster, Cluster) {
        (cluster::connect(MIRROR, &self.source), cluster::connect(MIRROR, &self.destination))
    }

    fn mirror(&self) -> Mirror {
        let (source, destination) = self.clusters();
        Mirror::new(source, destination, self.options.clone())
    }

    async fn run(self: Arc<MirrorContext>) {
        let pause_at_ms =
            self.source.workloads.get::<Compaction>().and_then(|compaction| compaction.mirror_pause_at_ms);
        if let Some(left_ns) = pause_at_ms.and_then(|at_ms| (at_ms * 1_000_000).checked_sub(now_ns())) {
            _ = clock::timeout(Duration::from_nanos(left_ns), self.copy()).await;
            self.pause().await;
        }
        self.copy().await;
    }

    /// Falls behind, and then copies the compacted topic once, in reads so small that none has all keys in use.
    async fn pause(&self) {
        self.world.event("the mirror pauses");
        clock::sleep(Duration::from_millis(1_500)).await;

        let topics = vec![CHANGELOG.to_owned()];
        let options = MirrorOptions { topics, ends_at_end: true, buffer_bytes_max: 256, ..self.options.clone() };
        let (source, destination) = self.clusters();
        let once = compaction::copies::mirror_once(
            Mirror::new(source, destination, options),
            &self.world,
            &self.destination_world,
        );
        _ = clock::timeout(4 * RESPONSE_TIMEOUT, once).await;
    }

    /// Runs the mirror, and does what its errors ask the operator to do. Never returns.
    async fn copy(&self) {
        let world = &self.world;
        let on_event = |event: MirrorEvent| {
            world.event(format!("mirror: {event:?}"));
            match event {
                MirrorEvent::Began(status) if end_offset_sum(&status) > 0 => world.count("mirror_went_on"),
                MirrorEvent::Began(_) | MirrorEvent::HeldBack(_) | MirrorEvent::SourceDeleted { .. } => {}
                MirrorEvent::TopicFailed {
                    error: MirrorError::TopicReplaced { .. } | MirrorError::MissedDeletions { .. },
                    ..
                }
                | MirrorEvent::TopicRecovered { .. } => {}
                MirrorEvent::TopicFailed { error, .. } | MirrorEvent::OffsetsFailed { error }
                    if error.is_transient() => {}
                MirrorEvent::TopicFailed { .. }
                | MirrorEvent::Released { .. }
                | MirrorEvent::Verifying
                | MirrorEvent::CutoverAbandoned
                | MirrorEvent::OffsetsRefused { .. }
                | MirrorEvent::OffsetsFailed { .. } => world.fail("mirror", format!("the mirror says {event:?}")),
                MirrorEvent::Skipped { .. } => world.count("mirror_skipped_trimmed"),
                MirrorEvent::Trouble { error: MirrorError::OutOfStep { .. } } => world.count("mirror_out_of_step"),
                MirrorEvent::Trouble { .. } => world.count("mirror_in_trouble"),
            }
        };
        let mirror = self.mirror();
        seedlog_runtime::select! {
            ended = mirror.run(on_event) => world.fail("mirror", format!("the mirror gave up: {ended:?}")),
            error = self.repair_failed_topics(&mirror) => world.fail("mirror", format!("a topic failed: {error}")),
        }
        std::future::pending::<()>().await;
    }

    /// Acts as the operator of the running mirror. Returns the first failure that no fault explains.
    async fn repair_failed_topics(&self, mirror: &Mirror) -> MirrorError {
        loop {
            madsim::time::sleep(Duration::from_millis(200)).await;
            if mirror.progress().failed_topics.is_empty() {
                continue;
            }

            // The mirror lists a topic until its next attempt, also if its copy has been deleted since.
            let Ok(status) = self.mirror().status().await else { continue };
            for error in status.failed_topics.into_values() {
                match error {
                    MirrorError::TopicReplaced { topic, mirror_of } if self.source.deletes(&topic) => {
                        self.delete_copy(&topic, &mirror_of).await
                    }
                    MirrorError::MissedDeletions { .. } if compaction::copies::has_removed_tombstones(&self.world) => {
                        self.delete_compacted_copy().await
                    }
                    error if error.is_transient() => {}
                    error => return error,
                }
            }
        }
    }

    /// The operator deletes the copy of a deleted topic, so that the mirror can copy the new topic of the same name.
    async fn delete_copy(&self, topic: &str, mirror_of: &str) {
        self.world.count("mirror_met_a_namesake");
        if self.world.existing_partitions().iter().any(|place| mirror_of.ends_with(&format!("/{}", place.topic_id))) {
            self.world.fail("mirror", format!("the mirror takes {mirror_of}, the source of {topic}, for deleted"));
            return;
        }

        let destination = cluster::connect(MIRROR, &self.destination).topic(topic);
        let Ok(copy) = destination.info().await else { return };
        // A competing mirror may just have replaced the copy.
        if copy.mirror_of != mirror_of {
            return;
        }
        let deleted = destination.topic_id(copy.id).delete_topic().await.map(drop);
        self.world.event(format!("mirror: the operator deletes the copy of {topic}: {deleted:?}"));
    }

    /// The operator deletes a copy that may have missed a tombstone, so that the mirror copies the topic again.
    async fn delete_compacted_copy(&self) {
        self.world.count("mirror_missed_deletions");
        let Some(copy) = compaction::places(&self.destination_world).pop() else { return };
        let deleted = cluster::connect_to_topic(MIRROR, &self.destination, copy).delete_topic().await.map(drop);
        self.world.event(format!("mirror: the operator deletes the copy of {CHANGELOG}: {deleted:?}"));
    }

    async fn compare(&self, place: TopicPartition) {
        let MirrorContext { world, destination_world, .. } = self;
        let described = |client: Client| async move { client.topic(place.topic).info().await };
        let topic = Caller::new(&self.destination, MIRROR).retry_until_ok(described).await;
        let copy_place = TopicPartition { topic_id: topic.id, ..place };
        let source = read_all(&cluster::connect_to_partition(MIRROR, &self.source, place), world).await;
        let call = crate::client::ReadProtocol::Grpc.call_now();
        let copy = read_all(&cluster::connect_to_partition(MIRROR, &self.destination, copy_place), world).await;
        if let Err(what) = check(&source, &copy) {
            world.fail("mirror", format!("in {place}, {what}"));
        }
        world.lock().add_count("mirrored", copy.records.len() as u64);

        // The checks of the destination compare its nodes and its backup with this copy.
        let first_offset = copy.next_offset - copy.records.len() as u64;
        destination_world.lock().history.add_topic(place.topic, topic.id, topic.partitions.len() as u32);
        destination_world.lock().history[copy_place].trims_done = first_offset;
        for records in copy.records.chunks(16) {
            let values = records.iter().map(|record| record.value.to_vec()).collect();
            let outcome = Outcome::Acked { first_offset: records[0].offset, at_ns: now_ns() };
            destination_world
                .record_produce(copy_place, Produce { client: MIRROR, values, outcome, ..Produce::default() });
        }

        // The checks of the source also know the records that it has trimmed.
        let copied = copy.records.into_iter().map(|record| Record { term: 0, append_time_ms: 0, ..record });
        fetcher::record_read(world, MIRROR, place, call, copied.collect());
    }

    /// Returns when the destination has the committed offsets of the source.
    async fn wait_for_group_offsets(&self) {
        let (source, destination) = self.clusters();
        let offsets = async |cluster: &Cluster| {
            let found = cluster.topic(self.source.topic_of_groups()).committed(members::WORKERS).await.ok()?;
            Some(found.partitions.into_iter().map(|it| it.offset).collect::<Vec<_>>())
        };
        while offsets(&source).await.zip(offsets(&destination).await).is_none_or(|(original, copy)| original != copy) {
            madsim::time::sleep(Duration::from_millis(100)).await;
        }
        self.world.count("mirrored_offsets");
    }

    async fn check_restored_source(&self, restored: &Plan) {
        let world = &self.world;
        let place = world.busy_partition().expect("all topics exist in the end");
        let source = cluster::connect_to_topic(MIRROR, restored, place);
        let copy = cluster::connect(MIRROR, &self.destination).topic(place.topic).partition(place.partition);
        let before = read_all(&copy, world).await;
        // The call with the last record may have been lost.
        if read_all(&source.partition(place.partition), world).await.next_offset == before.next_offset {
            return;
        }

        // The restored partitions end before their copies, at the same offsets, or after them.
        let places = world.lock().history.partitions_of(place.topic_id);
        for place in places {
            for _ in 0..restored.seed % 4 {
                let record = Record { value: "after the restore".into(), ..Record::default() };
                let _ = source.partition(place.partition).produce(record).await;
            }
        }

        let options = MirrorOptions { topics: vec![place.topic.to_owned()], ends_at_end: true, ..self.options.clone() };
        let mirror = Mirror::new(cluster::connect(MIRROR, restored), self.clusters().1, options);
        let ended = loop {
            match mirror.run(|_| {}).await {
                Err(MirrorError::Call { .. }) => madsim::time::sleep(Duration::from_millis(100)).await,
                ended => break ended,
            }
        };
        let has_stopped = matches!(ended, Err(MirrorError::SourceIsShorter { .. } | MirrorError::Diverged { .. }));
        if has_stopped && read_all(&copy, world).await == before {
            world.count("mirror_refused_a_restored_source");
        } else {
            world.fail("mirror", format!("a mirror continued after its source was restored, and ended with {ended:?}"));
        }
    }
}

/// The sum of the offsets at which the copies end.
fn end_offset_sum(status: &MirrorStatus) -> u64 {
    status.partitions.iter().map(|partition| partition.destination.end).sum()
}

async fn read_all(partition: &PartitionClient, world: &World) -> PartitionContents {
    let mut records: Vec<Record> = Vec::new();
    let mut at = 0;
    loop {
        let fetch = Fetch { start: Start::Offset(at), records_max: 256, bytes_max: 1 << 20, wait: Duration::ZERO };
        match partition.fetch(fetch).await {
            Ok(read) => {
                at = read.last().map_or(at, |record| record.offset + 1);
                records.extend(read);
            }
            Err(error) => match error.out_of_range() {
                Some(valid) if at < valid.start => at = valid.start,
                Some(valid) => return PartitionContents { records, next_offset: valid.end },
                None => {
                    world.event(format!("mirror's reader: {error}"));
                    madsim::time::sleep(Duration::from_millis(100)).await;
                }
            },
        }
    }
}
