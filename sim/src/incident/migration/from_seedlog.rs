//! A move from another seedlog cluster, whose defaults differ and which may hide a topic or a group from the mirror.
//!
//! Topics and groups change after they were copied. The operator kills some cutovers and postpones the move, in each of
//! the ways that must revive the mirror. Well after the release, consumers must see what they saw at the source.

use super::destination::{self, first_node};
use super::operator::{CutoverOutcome, Operator};
use crate::access;
use crate::incident::{IncidentContext, ScriptResult, change_of, connect, expect_eq, record};
use crate::plan::Plan;
use crate::side_cluster::{Node, wait_until_ready};
use crate::spawn::SpawnBoxed as _;
use crate::trace::Trace;
use crate::world::World;
use madsim::runtime::{Handle, NodeHandle};
use rand::RngExt as _;
use rand_chacha::ChaCha12Rng;
use seedlog_api::v1::{PartitionOffset, Retention};
use seedlog_auth::{Acl, PREFIX_MODEL};
use seedlog_client::{Cluster, Record, TopicChange, TopicClient};
use seedlog_mirror::{Cutover, CutoverObstacle, Mirror, MirrorError, MirrorOptions};
use seedlog_runtime::rpc::Identity;
use seedlog_runtime::{clock, sim};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

const MIRROR_IP: Ipv4Addr = Ipv4Addr::new(10, 50, 0, 1);
/// Is trimmed after it was copied, and has the groups.
const ORDERS: &str = "orders";
/// Is compacted, perhaps only after it was copied.
const TABLE: &str = "table";
/// Is exempt from the default retention, and may be hidden.
const AUDIT: &str = "audit";
/// Has append times.
const VISITS: &str = "visits";
const TOPICS: [&str; 4] = [AUDIT, ORDERS, TABLE, VISITS];
/// The second may be hidden, and the third may be deleted after it was copied.
const GROUPS: [&str; 3] = ["billing", "reports", "retired"];
const COMPACTED: [(&str, &str); 2] = [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")];

/// What the source hides from the mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hidden {
    Nothing,
    Topic,
    Group,
}

impl Hidden {
    fn policy(self) -> String {
        let objects: &[&str] = match self {
            Hidden::Nothing => &["*"],
            Hidden::Topic => &["default", ORDERS, TABLE, VISITS, "group:*"],
            Hidden::Group => &["default", AUDIT, ORDERS, TABLE, VISITS, "group:billing", "group:retired"],
        };
        let mut policy = "p, server, *, peer\n".to_owned();
        policy.extend(["produce", "consume", "admin"].map(|action| format!("p, client, *, {action}\n")));
        policy.extend(objects.iter().map(|object| format!("p, mirror, {object}, consume\n")));
        policy
    }
}

/// What the mirror's machine needs.
#[derive(Clone)]
struct Clusters {
    source: Arc<Plan>,
    destination: Arc<Plan>,
    buffer_bytes_max: usize,
}

impl Clusters {
    fn mirror(&self) -> Mirror {
        let skip_trimmed = vec![ORDERS.to_owned()];
        let options = MirrorOptions { skip_trimmed, buffer_bytes_max: self.buffer_bytes_max, ..Default::default() };
        Mirror::new(connect(&self.source), connect(&self.destination), options)
    }
}

struct Move {
    clusters: Clusters,
    /// Runs the mirror and the cutovers.
    machine: NodeHandle,
    operator: Arc<Operator>,
    acl: Acl,
    hidden: Hidden,
    has_own_retention: bool,
    has_deleted_a_group: bool,
    world: World,
    rng: ChaCha12Rng,
}

pub async fn play(mut context: IncidentContext) -> ScriptResult {
    destination::prepare(&mut context).await?;
    let IncidentContext { plan, world, mut rng, .. } = context;
    sim::set_identities(|address| {
        let identity = access::identity(address)?;
        let is_mirror = address.ip() == IpAddr::V4(MIRROR_IP);
        Some(if is_mirror { Identity { subject: "mirror".to_owned(), ..identity } } else { identity })
    });

    let hidden = [Hidden::Nothing, Hidden::Topic, Hidden::Group][rng.random_range(0..3)];
    let acl = Acl::new(PREFIX_MODEL, &hidden.policy())?;
    let mut source = Plan { site: 1, nodes: 1, ..(*plan).clone() };
    source.config.group_retention_ms = Plan::default().config.group_retention_ms;
    let source = Arc::new(source);
    let mut nodes = Node::all(&source, &World::new(Trace::new(false), &source));
    nodes[0].acl = Some(acl.clone());
    nodes[0].start();
    wait_until_ready(&nodes).await?;
    world.event(format!("the source hides from the mirror: {hidden:?}"));

    let mut script = Move {
        clusters: Clusters { source, destination: plan.clone(), buffer_bytes_max: 1 << rng.random_range(8..=16) },
        machine: Handle::current().create_node().name("mirror").ip(MIRROR_IP.into()).build(),
        operator: Arc::new(Operator::new(plan, world.clone())),
        acl,
        hidden,
        has_own_retention: false,
        has_deleted_a_group: false,
        world,
        rng,
    };
    let moved = script.move_and_compare().await;
    Handle::current().kill(script.machine.id());
    nodes[0].kill();
    moved
}

impl Move {
    async fn move_and_compare(&mut self) -> ScriptResult {
        self.fill_source().await?;
        let (clusters, world) = (self.clusters.clone(), self.world.clone());
        drop(self.machine.spawn_boxed(async move {
            let ended = clusters.mirror().run(|event| world.event(format!("mirror: {event:?}"))).await;
            world.fail("mirror", format!("the mirror gave up: {ended:?}"));
        }));
        self.pause(2_000..5_000).await;
        self.change_after_the_copy().await?;
        self.pause(0..30_000).await;

        loop {
            let kill_after = self.rng.random_bool(0.4).then(|| Duration::from_millis(self.rng.random_range(0..9_000)));
            match self.cut_over(kill_after).await? {
                CutoverOutcome::Released => break,
                CutoverOutcome::Refused(error) => self.remedy(error).await?,
                CutoverOutcome::Killed => self.postpone().await?,
            }
        }

        let before = ConsumerView::of(&connect(&self.clusters.source)).await?;
        self.operator.wait_until_well_after_the_release().await;
        let destination = connect(&self.clusters.destination);
        let after = ConsumerView::of(&destination).await?;
        expect_eq("the group offsets after the release", after.group_offsets, before.group_offsets)?;
        for ((name, copy), original) in TOPICS.iter().zip(after.topics).zip(before.topics) {
            expect_eq(&format!("the topic {name} after the release"), copy, original)?;
            destination.topic(name).produce_batch(vec![record(0, 10)]).await?;
        }
        self.world.count("moved_from_seedlog");
        Ok(())
    }

    async fn pause(&mut self, range_ms: Range<u64>) {
        clock::sleep(Duration::from_millis(self.rng.random_range(range_ms))).await;
    }

    fn source_topic(&self, name: &str) -> TopicClient {
        connect(&self.clusters.source).topic(name)
    }

    async fn write(&mut self, topic: &str) -> ScriptResult {
        let records = (0..self.rng.random_range(10..40)).map(|_| record(self.rng.random_range(0..30), 10)).collect();
        self.source_topic(topic).produce_batch(records).await?;
        Ok(())
    }

    async fn fill_source(&mut self) -> ScriptResult {
        if self.rng.random() {
            let defaults = change_of(&[("retention.ms", "86400000")]).configs;
            first_node(&self.clusters.source)?.set_topic_defaults(defaults).await?;
        }
        let table_settings: &[_] = if self.rng.random() { &COMPACTED } else { &[] };
        for (name, settings) in [
            (AUDIT, &[("retention.ms", "-1")][..]),
            (ORDERS, &[]),
            (TABLE, table_settings),
            (VISITS, &[("message.timestamp.type", "LogAppendTime")]),
        ] {
            self.source_topic(name).create_topic(change_of(settings)).await?;
            self.write(name).await?;
        }
        for group in GROUPS {
            let offset = PartitionOffset { offset: self.rng.random_range(0..10), ..PartitionOffset::default() };
            self.source_topic(ORDERS).commit(group, vec![offset]).await?;
        }
        Ok(())
    }

    async fn change_after_the_copy(&mut self) -> ScriptResult {
        self.source_topic(TABLE).set_topic(change_of(&COMPACTED)).await?;
        self.write(TABLE).await?;
        self.source_topic(ORDERS).only_partition().trim(self.rng.random_range(0..5)).await?;

        self.has_deleted_a_group = self.rng.random_bool(0.3);
        if self.has_deleted_a_group {
            connect(&self.clusters.source).delete_group("retired", None).await?;
        }
        self.has_own_retention = self.rng.random_bool(0.3);
        if self.has_own_retention {
            let change = TopicChange { age_ms_max: Some(self.rng.random_range(1..40_000)), ..TopicChange::default() };
            connect(&self.clusters.destination).topic(ORDERS).set_topic(change).await?;
        }
        Ok(())
    }

    async fn cut_over(&self, kill_after: Option<Duration>) -> ScriptResult<CutoverOutcome> {
        let (clusters, operator) = (self.clusters.clone(), self.operator.clone());
        self.machine.spawn_boxed(async move { operator.cut_over(clusters.mirror(), kill_after, drop).await }).await?
    }

    fn hide(&mut self, hidden: Hidden) -> ScriptResult {
        self.hidden = hidden;
        Ok(self.acl.replace(PREFIX_MODEL, &hidden.policy())?)
    }

    async fn remedy(&mut self, error: MirrorError) -> ScriptResult {
        use CutoverObstacle::*;
        let MirrorError::CutoverRefused(obstacle) = &error else {
            return self.operator.remedy_at_destination(&error).await;
        };
        match (obstacle, self.hidden) {
            (MayHideTopics, Hidden::Topic) | (MayHideGroups, Hidden::Group) => {
                self.world.count("cutover_met_a_restricted_client");
                self.hide(Hidden::Nothing)?;
            }
            (RetentionDiffers { .. } | DeletedInCopy { .. }, _) if self.has_own_retention => {
                self.world.count("cutover_met_a_copy_with_retention");
                self.operator.delete_copy(ORDERS).await;
            }
            (OffsetsOnlyInCopy { groups }, _) if self.has_deleted_a_group && *groups == ["retired"] => {
                self.world.count("cutover_met_a_deleted_group");
                // The copy may have expired meanwhile.
                let _ = connect(&self.clusters.destination).delete_group("retired", None).await;
            }
            _ => self.operator.remedy_at_destination(&error).await?,
        }
        self.pause(0..3_000).await;
        Ok(())
    }

    /// After a killed cutover, the mirror must get its topics back.
    async fn postpone(&mut self) -> ScriptResult {
        self.pause(100..3_000).await;
        if self.operator.closing_topics().await?.is_empty() {
            return Ok(());
        }
        self.world.count("killed_cutover_abandoned");

        match self.rng.random_range(0..3) {
            0 => {
                let (clusters, operator) = (self.clusters.clone(), self.operator.clone());
                self.machine.spawn_boxed(async move { operator.abandon(Cutover::new(clusters.mirror())).await }).await?
            }
            1 => {
                self.hide(Hidden::Group)?;
                let outcome = self.cut_over(None).await?;
                expect_eq("a restricted cutover is refused", matches!(outcome, CutoverOutcome::Refused(_)), true)?;
                self.hide(Hidden::Nothing)
            }
            _ => {
                for _ in 0..5 {
                    for topic in TOPICS {
                        self.write(topic).await?;
                    }
                    self.pause(1_000..2_000).await;
                }
                expect_eq(
                    "the closing topics while the source is written",
                    self.operator.closing_topics().await?,
                    vec![],
                )
            }
        }
    }
}

/// What consumers see in a cluster.
struct ConsumerView {
    /// In the order of [`TOPICS`].
    topics: Vec<TopicView>,
    /// In the order of [`GROUPS`].
    group_offsets: Vec<Option<u64>>,
}

#[derive(Debug, PartialEq)]
struct TopicView {
    retention: Option<Retention>,
    cleanup_policy: String,
    offsets: Range<u64>,
    /// In a compacted topic, only the last one of each key.
    records: Vec<Record>,
}

impl ConsumerView {
    async fn of(cluster: &Cluster) -> ScriptResult<ConsumerView> {
        let mut view = ConsumerView { topics: Vec::new(), group_offsets: Vec::new() };
        for name in TOPICS {
            let topic = cluster.topic(name).info().await?;
            let offsets = topic.partitions[0].first_offset..topic.partitions[0].next_offset;
            let mut records = super::check::read(&cluster.topic(name).only_partition(), offsets.clone()).await?;
            // Only the log that stores a record knows these.
            records.iter_mut().for_each(|record| (record.term, record.append_time_ms) = (0, 0));
            if topic.is_compacted() {
                let latest: BTreeMap<_, _> = records.into_iter().map(|record| (record.key.clone(), record)).collect();
                records = latest.into_values().collect();
            }
            let (retention, cleanup_policy) = (topic.retention, topic.cleanup_policy);
            view.topics.push(TopicView { retention, cleanup_policy, offsets, records });
        }
        for group in GROUPS {
            view.group_offsets.push(cluster.topic(ORDERS).committed(group).await?.partitions[0].offset);
        }
        Ok(view)
    }
}
