//! The clients: they produce unique values, read, trim and fence, and record their calls and responses in the history.
//! Each kind of client has its own file; [`Clients`] starts all of them.

mod admin;
mod appender;
#[cfg(madsim)]
mod backup;
mod by_name;
mod caller;
#[cfg(madsim)]
mod changelog;
mod cluster;
mod consumer;
mod exactly_once;
mod fencer;
mod fetcher;
#[cfg(madsim)]
mod inspector;
#[cfg(madsim)]
mod intruder;
mod kafka;
mod late;
#[cfg(madsim)]
mod local;
#[cfg(madsim)]
mod members;
#[cfg(madsim)]
pub mod mirror;
#[cfg(madsim)]
mod point_in_time;
mod producer;
mod reader;
#[cfg(madsim)]
pub mod restored;
mod resumer;
#[cfg(madsim)]
mod searcher;
mod slow_tail;
#[cfg(madsim)]
mod stale_mirror;
mod topics;
mod trimming_writer;
mod upgrader;
#[cfg(madsim)]
mod users;
#[cfg(madsim)]
mod window;

#[cfg(madsim)]
pub use local::{produce_there, read_and_trim, read_repaired, trim};
#[cfg(not(madsim))]
pub use reader::read_copy;
#[cfg(madsim)]
pub use window::fill_window;

#[cfg(not(madsim))]
use crate::chaos::address;
use crate::histories::{CallId, Existence, Place};
use crate::history::{Call, Outcome, Produce, Said};
#[cfg(madsim)]
use crate::machine::address;
use crate::plan::Plan;
#[cfg(madsim)]
use crate::policy::PolicyDisk;
#[cfg(madsim)]
use crate::spawn::SpawnBoxed as _;
use crate::world::{World, now_ns};
#[cfg(madsim)]
use backup::BackupMachine;
use caller::Caller;
use futures_util::future::join_all;
#[cfg(madsim)]
use madsim::{
    runtime::{Handle, NodeHandle},
    task::NodeId,
};
use producer::{Maker, Producer, answered};
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use seedlog_client::{
    ApiError, Client, Compression, Error, Fencing, Options, Outcome as Certainty, Record, TopicChange,
};
use std::time::Duration;
use tokio::task::JoinHandle;

/// Real processes have no access control list yet.
#[cfg(not(madsim))]
type PolicyDisk = std::convert::Infallible;

/// The machine of a client. With real processes, all clients are on one machine.
#[cfg(not(madsim))]
struct NodeHandle;

#[cfg(not(madsim))]
impl NodeHandle {
    fn spawn_boxed<F: Future<Output: Send> + Send + 'static>(&self, client: F) -> JoinHandle<F::Output> {
        seedlog_runtime::spawn(client)
    }
}

/// Each client is a machine in the simulated network.
pub struct Clients {
    producers: Vec<NodeHandle>,
    exactly_once: Vec<NodeHandle>,
    appenders: Vec<NodeHandle>,
    fencers: Vec<NodeHandle>,
    fetchers: Vec<NodeHandle>,
    consumers: Vec<NodeHandle>,
    cluster_producers: Vec<NodeHandle>,
    cluster_consumers: Vec<NodeHandle>,
    callers: Vec<NodeHandle>,
    resumers: Vec<NodeHandle>,
    late_tails: Vec<NodeHandle>,
    slow_tails: Vec<NodeHandle>,
    refused_writers: Vec<NodeHandle>,
    trimming_writers: Vec<NodeHandle>,
    kafka_producers: Vec<NodeHandle>,
    kafka_readers: Vec<NodeHandle>,
    #[cfg(madsim)]
    members: Vec<NodeHandle>,
    #[cfg(madsim)]
    patient_members: Vec<NodeHandle>,
    #[cfg(madsim)]
    kafka_members: Vec<NodeHandle>,
    admin: NodeHandle,
    by_name: NodeHandle,
    copier: NodeHandle,
    #[cfg(madsim)]
    backups: Option<BackupMachine>,
    intruders: [(u32, NodeHandle); 3],
    users: Option<[NodeHandle; 2]>,
    reader: NodeHandle,
}

/// The tasks of the running clients.
pub struct Working {
    /// These tasks end after their last responses, once `World::stopping` is set.
    writing: Vec<JoinHandle<()>>,
    reading: Vec<JoinHandle<()>>,
}

impl Working {
    /// Waits for the last responses of all producing clients.
    pub async fn produced(&mut self) {
        for writing in self.writing.drain(..) {
            writing.await.expect("a client does not panic");
        }
    }

    /// Stops the reading clients.
    pub fn end(self) {
        for task in &self.reading {
            task.abort();
        }
    }
}

/// Assigns each client the partition in which it works.
#[derive(Clone, Copy)]
struct Posts<'a> {
    plan: &'a Plan,
    world: &'a World,
}

impl Posts<'_> {
    fn at(self, client: u32, partition: (&'static str, u32)) -> topics::Post {
        topics::Post { client, partition, plan: self.plan.clone(), world: self.world.clone() }
    }

    fn busy(self, client: u32) -> topics::Post {
        self.at(client, self.plan.busy())
    }

    fn anywhere(self, client: u32) -> topics::Post {
        self.at(client, self.plan.partition_of(client))
    }

    /// The first client of a kind works in the busy partition, the others anywhere.
    fn spread(self, client: u32) -> topics::Post {
        if client.is_multiple_of(10) { self.busy(client) } else { self.anywhere(client) }
    }

    /// Moves the client to the default topic if the plan deletes its own.
    fn lasting(self, mut post: topics::Post) -> topics::Post {
        let (topic, _) = post.partition;
        if self.plan.deletes(topic) {
            post.partition = (Place::DEFAULT.topic, 0);
        }
        post
    }
}

/// Complains if a node said that an offset is out of a range that contains the offset, or sent other records.
fn sent_away(world: &World, client: u32, place: Place, error: &Error) {
    is_gone(world, client, place, error);
    if let Error::BadResponse { what } = error {
        world.complain("in order", format!("in {place}, client {client} got {what}"));
    }
    if let Error::Server(ApiError::OffsetOutOfRange { asked, first, next, .. }) = error
        && (first..next).contains(&asked)
    {
        let what =
            format!("client {client} was told that offset {asked} of {place} is out of the range {first}..{next}");
        world.complain("linearizable", what);
    }
}

// The number of the first client of each kind.
const PRODUCERS: u32 = 0;
const EXACTLY_ONCE: u32 = 50;
const CONSUMERS: u32 = 100;
const APPENDERS: u32 = 200;
const FENCERS: u32 = 300;
const FETCHERS: u32 = 400;
#[cfg(madsim)]
const SEARCHERS: u32 = 450;
const CLUSTER_PRODUCERS: u32 = 500;
const CALLERS: u32 = 550;
const RESUMERS: u32 = 560;
const COPIER: u32 = 570;
const BY_NAME: u32 = 580;
const CLUSTER_CONSUMERS: u32 = 600;
const RETURNING_CONSUMER: u32 = 610;
const OLD_TOPIC: u32 = 750;
const LATE: u32 = 800;
const SLOW_TAILS: u32 = 820;
const REFUSED_WRITERS: u32 = 830;
const TRIMMING_WRITERS: u32 = 840;
const KAFKA_PRODUCERS: u32 = 640;
const KAFKA_ADMIN: u32 = 650;
const KAFKA_BY_ID: u32 = 651;
const KAFKA_READERS: u32 = 660;
#[cfg(madsim)]
const MEMBERS: u32 = 670;
#[cfg(madsim)]
const PATIENT_MEMBERS: u32 = 680;
#[cfg(madsim)]
const KAFKA_MEMBERS: u32 = 690;
#[cfg(madsim)]
const CROWD: u32 = 652;
const KAFKA_OPERATOR: u32 = 654;
const KAFKA_CONSUMERS: u32 = 620;
const SHORT_SESSIONS: u32 = 630;
pub const MIRROR: u32 = 700;
const BACKUP: u32 = 850;
const ADMIN: u32 = 900;
/// The client without any permission.
pub const INTRUDER: u32 = 904;
/// The client that may only read.
pub const GUEST: u32 = 905;
/// The client that may use only one topic.
pub const TENANT: u32 = 906;
/// The two machines from which users log in.
pub const USERS: u32 = 910;
pub const USERS_WITH_A_CERTIFICATE: u32 = 911;
const TRIMMER: u32 = 901;
const ON_THE_SPOT: u32 = 902;
const WINDOW: u32 = 903;
/// The client that reads the whole log at the end.
const READER: u32 = 1_000;

/// The most unanswered requests in one stream.
const IN_FLIGHT_MAX: usize = 8;
/// How long a client waits for a response.
const PATIENCE: Duration = Duration::from_secs(4);

impl Clients {
    pub fn build(plan: &Plan) -> Clients {
        #[cfg(not(madsim))]
        let node = |_: &str, _: u32| NodeHandle;
        #[cfg(madsim)]
        let node = |name: &str, last: u32| {
            let site = 100 * plan.site;
            let ip = format!("10.{site}.{}.{}", 1 + last / 200, 1 + last % 200).parse().expect("an address");
            Handle::current().create_node().name(format!("{name}-{last}")).ip(ip).build()
        };
        let nodes = |name, first: u32, count: u32| (first..first + count).map(|number| node(name, number)).collect();
        let workload = &plan.workload;

        Clients {
            producers: nodes("producer", PRODUCERS, workload.producers),
            exactly_once: nodes("exactly-once", EXACTLY_ONCE, workload.exactly_once),
            appenders: nodes("appender", APPENDERS, workload.appenders),
            fencers: nodes("fencer", FENCERS, workload.fencers),
            fetchers: nodes("fetcher", FETCHERS, workload.fetchers),
            consumers: nodes("consumer", CONSUMERS, workload.consumers),
            cluster_producers: nodes("cluster-producer", CLUSTER_PRODUCERS, workload.cluster_producers),
            cluster_consumers: nodes("cluster-consumer", CLUSTER_CONSUMERS, workload.cluster_consumers),
            callers: nodes("callers", CALLERS, workload.callers),
            resumers: nodes("resumer", RESUMERS, workload.resumers),
            late_tails: nodes("late-tail", LATE, workload.late_tails),
            slow_tails: nodes("slow-tail", SLOW_TAILS, workload.slow_tails),
            refused_writers: nodes("refused-writer", REFUSED_WRITERS, workload.refused_writers),
            trimming_writers: nodes("trimming-writer", TRIMMING_WRITERS, workload.trimming_writers),
            kafka_producers: nodes("kafka-producer", KAFKA_PRODUCERS, workload.kafka_producers),
            kafka_readers: nodes("kafka-reader", KAFKA_READERS, workload.kafka_readers),
            #[cfg(madsim)]
            members: nodes("member", MEMBERS, workload.members),
            #[cfg(madsim)]
            patient_members: nodes("member", PATIENT_MEMBERS, workload.patient_members),
            #[cfg(madsim)]
            kafka_members: nodes("member", KAFKA_MEMBERS, workload.kafka_members),
            admin: node("admin", ADMIN),
            by_name: node("by-name", BY_NAME),
            copier: node("copier", COPIER),
            intruders: [INTRUDER, GUEST, TENANT].map(|client| (client, node("intruder", client))),
            users: workload.users.then(|| [USERS, USERS_WITH_A_CERTIFICATE].map(|client| node("users", client))),
            reader: node("reader", READER),
            #[cfg(madsim)]
            backups: (workload.backup_ms_mean > 0).then(|| BackupMachine::build(plan, &node("backup", BACKUP))),
        }
    }

    /// The machines that a fault cuts off when it cuts off the clients.
    #[cfg(madsim)]
    pub fn ids(&self) -> Vec<NodeId> {
        let kinds = [
            &self.producers,
            &self.exactly_once,
            &self.appenders,
            &self.fencers,
            &self.fetchers,
            &self.consumers,
            &self.cluster_producers,
            &self.cluster_consumers,
            &self.callers,
            &self.resumers,
            &self.slow_tails,
            &self.refused_writers,
            &self.trimming_writers,
            &self.kafka_producers,
            &self.kafka_readers,
            &self.late_tails,
            &self.members,
            &self.patient_members,
            &self.kafka_members,
        ];

        let mut ids: Vec<NodeId> = kinds.into_iter().flatten().map(NodeHandle::id).collect();
        ids.extend([self.admin.id(), self.by_name.id(), self.copier.id()]);
        if let Some(machine) = &self.backups {
            ids.push(machine.id);
        }
        ids
    }

    /// Starts all clients. They work until `World::stopping` is set.
    pub fn start(&self, plan: &Plan, world: &World, policies: Vec<PolicyDisk>) -> Working {
        let mut working = Working { writing: Vec::new(), reading: Vec::new() };
        let posts = Posts { plan, world };

        self.start_node_clients(posts, &mut working);
        self.start_cluster_clients(posts, &mut working);
        self.start_kafka_clients(posts, &mut working);
        #[cfg(madsim)]
        self.start_simulated_kafka_clients(posts, &mut working);
        #[cfg(madsim)]
        self.start_group_members(posts, &mut working);
        self.start_topic_clients(posts, &mut working);
        #[cfg(not(madsim))]
        drop(policies);
        #[cfg(madsim)]
        if !policies.is_empty() {
            for (client, node) in &self.intruders {
                let intruder = intruder::intrude(*client, plan.clone(), world.clone(), policies.clone());
                working.reading.push(node.spawn_boxed(intruder));
            }
            if let Some(machines) = &self.users {
                users::start(posts, &self.admin, machines, &mut working);
            }
        }
        self.start_edge_case_clients(posts, &mut working);
        #[cfg(madsim)]
        if let Some(compaction) = plan.compaction {
            working.writing.push(self.admin.spawn_boxed(changelog::work(plan.clone(), world.clone(), compaction)));
        }
        #[cfg(madsim)]
        if let Some(transactions) = plan.transactions {
            working.writing.push(self.admin.spawn_boxed(kafka::transactions::work(
                plan.clone(),
                world.clone(),
                transactions,
            )));
        }

        #[cfg(madsim)]
        if let Some(machine) = self.backups.clone() {
            working.writing.push(seedlog_runtime::spawn(machine.work(plan.clone(), world.clone())));
        }
        working.writing.push(self.admin.spawn_boxed(admin::trims(plan.clone(), world.clone())));
        working.writing.push(self.admin.spawn_boxed(upgrader::raise(plan.clone(), world.clone())));
        working
    }

    /// Starts the clients that connect to one node at a time.
    fn start_node_clients(&self, posts: Posts<'_>, working: &mut Working) {
        for (client, node) in (PRODUCERS..).zip(&self.producers) {
            // Every second producer uses a stream.
            let task = if client.is_multiple_of(2) {
                node.spawn_boxed(posts.spread(client).write(|maker| Producer::new(maker).unary()))
            } else {
                node.spawn_boxed(posts.spread(client).write(|maker| Producer::new(maker).pipelined()))
            };
            working.writing.push(task);
        }

        for (client, node) in (EXACTLY_ONCE..).zip(&self.exactly_once) {
            let post = posts.spread(client);
            working.writing.push(node.spawn_boxed(post.write(exactly_once::produce)));
        }

        for (client, node) in (APPENDERS..).zip(&self.appenders) {
            let post = posts.busy(client);
            working.writing.push(node.spawn_boxed(post.write(appender::append)));
        }

        for (client, node) in (FENCERS..).zip(&self.fencers) {
            let post = posts.busy(client);
            working.writing.push(node.spawn_boxed(post.write(fencer::fence)));
        }

        for (client, node) in (FETCHERS..).zip(&self.fetchers) {
            let post = posts.spread(client);
            working.reading.push(node.spawn_boxed(post.read(fetcher::ask)));
        }

        for (client, node) in (CONSUMERS..).zip(&self.consumers) {
            let post = posts.spread(client);
            working.reading.push(node.spawn_boxed(post.read(consumer::tail)));
        }

        #[cfg(madsim)]
        for client in (SEARCHERS..).take(posts.plan.workload.searchers as usize) {
            working.reading.push(self.admin.spawn_boxed(searcher::work(
                client,
                posts.plan.clone(),
                posts.world.clone(),
            )));
        }
    }

    /// Starts the clients that know the whole cluster.
    fn start_cluster_clients(&self, posts: Posts<'_>, working: &mut Working) {
        let plan = posts.plan;
        for (client, node) in (CLUSTER_PRODUCERS..).zip(&self.cluster_producers) {
            // Every second producer has many records in flight.
            let task = if client.is_multiple_of(2) {
                node.spawn_boxed(posts.anywhere(client).write(cluster::produce))
            } else {
                node.spawn_boxed(posts.busy(client).write(cluster::pipeline))
            };
            working.writing.push(task);
        }

        for (client, node) in (CALLERS..).zip(&self.callers) {
            let post = posts.busy(client);
            working.writing.push(node.spawn_boxed(post.write(cluster::callers)));
        }

        for (client, node) in (RESUMERS..).zip(&self.resumers) {
            let post = posts.anywhere(client);
            working.writing.push(node.spawn_boxed(post.write(resumer::resume)));
        }

        for (client, node) in (CLUSTER_CONSUMERS..).zip(&self.cluster_consumers) {
            // Every second consumer follows all partitions of its topic.
            let task = if client.is_multiple_of(2) {
                node.spawn_boxed(posts.spread(client).read(cluster::tail))
            } else {
                node.spawn_boxed(posts.spread(client).read(|maker| cluster::tail_topic(maker, |_| {})))
            };
            working.reading.push(task);
        }
        if plan.workload.returning_consumer {
            let post = posts.busy(RETURNING_CONSUMER);
            working.reading.push(self.admin.spawn_boxed(post.read(cluster::return_late)));
        }
    }

    fn start_kafka_clients(&self, posts: Posts<'_>, working: &mut Working) {
        let plan = posts.plan;
        for (client, node) in (KAFKA_PRODUCERS..).zip(&self.kafka_producers) {
            let post = posts.lasting(posts.spread(client));
            working.writing.push(node.spawn_boxed(post.write(kafka::producer::produce)));
        }

        for (client, node) in (KAFKA_READERS..).zip(&self.kafka_readers) {
            let post = posts.lasting(posts.spread(client));
            working.reading.push(node.spawn_boxed(post.read(kafka::reader::tail)));
        }
        if plan.workload.kafka_admin {
            #[cfg(madsim)]
            working
                .reading
                .push(self.admin.spawn_boxed(posts.lasting(posts.anywhere(KAFKA_ADMIN)).read(kafka::admin::work)));
            for (topic, _) in plan.topics().into_iter().filter(|(topic, _)| plan.deletes(topic)) {
                let post = posts.at(KAFKA_BY_ID, (topic, 0));
                working.reading.push(self.admin.spawn_boxed(post.read(kafka::by_id::fetch)));
            }
        }
    }

    /// Starts the Kafka clients that do not run against real processes.
    #[cfg(madsim)]
    fn start_simulated_kafka_clients(&self, posts: Posts<'_>, working: &mut Working) {
        let plan = posts.plan;
        if plan.limits.groups > 0 {
            let post = posts.at(CROWD, (plan.topic_of_groups(), 0));
            working.writing.push(self.admin.spawn_boxed(post.write(kafka::crowd::fill_groups)));
        }
        if plan.limits.exact_topics {
            let post = posts.lasting(posts.anywhere(CROWD + 1));
            working.writing.push(self.admin.spawn_boxed(post.write(kafka::crowd::exceed_topics)));
        }
        if plan.workload.kafka_operator {
            let post = posts.lasting(posts.busy(KAFKA_OPERATOR));
            working.writing.push(self.admin.spawn_boxed(post.write(kafka::operator::work)));
        }

        for client in (KAFKA_CONSUMERS..).take(plan.workload.kafka_consumers as usize) {
            let post = posts.lasting(posts.busy(client));
            working.reading.push(self.admin.spawn_boxed(post.read(kafka::consumer::consume)));
        }

        for client in (SHORT_SESSIONS..).take(plan.workload.short_sessions as usize) {
            let post = posts.lasting(posts.busy(client));
            working.reading.push(self.admin.spawn_boxed(post.read(kafka::short_session::work)));
        }
    }

    #[cfg(madsim)]
    fn start_group_members(&self, posts: Posts<'_>, working: &mut Working) {
        let Posts { plan, world } = posts;
        let member = |client| members::Member { client, plan: plan.clone(), world: world.clone() };
        for (client, node) in (MEMBERS..).zip(&self.members) {
            working.reading.push(node.spawn_boxed(member(client).work(node.id(), self.reader.clone())));
        }
        if !self.members.is_empty() {
            working.reading.push(self.admin.spawn_boxed(members::watch(plan.clone(), world.clone())));
        }

        for (client, node) in (PATIENT_MEMBERS..).zip(&self.patient_members) {
            working.reading.push(node.spawn_boxed(member(client).work_patiently()));
        }

        for (client, node) in (KAFKA_MEMBERS..).zip(&self.kafka_members) {
            let post = posts.lasting(posts.spread(client));
            working.writing.push(node.spawn_boxed(post.write(kafka::member::work)));
        }
    }

    /// Starts the clients that manage topics, use the old topic, or work across topics.
    fn start_topic_clients(&self, posts: Posts<'_>, working: &mut Working) {
        let Posts { plan, world } = posts;
        for (topic, partitions) in plan.topics() {
            working.writing.push(self.admin.spawn_boxed(topics::keep(plan.clone(), world.clone(), topic, partitions)));
            let post = posts.at(ADMIN, (topic, 0));
            working.writing.push(self.admin.spawn_boxed(post.write(admin::retention)));
        }

        let old: Vec<_> = plan.partitions().into_iter().filter(|(topic, _)| plan.old_topic() == Some(topic)).collect();
        for (client, partition) in (OLD_TOPIC..).zip(&old) {
            let post = posts.at(client, *partition);
            working.writing.push(self.admin.spawn_boxed(post.write(|maker| Producer::new(maker).unary())));
        }
        if let Some(first) = old.first() {
            let post = posts.at(OLD_TOPIC + 10, *first);
            working.reading.push(self.admin.spawn_boxed(post.read(fetcher::ask)));
        }

        for (node, partition) in (1..=plan.nodes).zip(old.iter().cycle()) {
            let post = posts.at(OLD_TOPIC + 10 + node, *partition);
            working.reading.push(self.admin.spawn_boxed(post.read(move |maker| fetcher::read_old(maker, node))));
        }

        if let Some((other, _)) = plan.topics().into_iter().rfind(|(topic, _)| *topic != plan.busy().0) {
            working.writing.push(self.by_name.spawn_boxed(by_name::work(plan.clone(), world.clone())));
            if plan.topics.copier {
                let (read, write) = resumer::copier(posts.at(COPIER, (other, 0)), posts.busy(COPIER));
                working.reading.push(self.copier.spawn_boxed(read));
                working.writing.push(self.copier.spawn_boxed(write));
            }
        }
    }

    /// Starts the clients that fall behind, are refused, trim their own records, or start late.
    fn start_edge_case_clients(&self, posts: Posts<'_>, working: &mut Working) {
        for (client, node) in (SLOW_TAILS..).zip(&self.slow_tails) {
            let post = posts.busy(client);
            working.writing.push(node.spawn_boxed(post.write(slow_tail::fall_behind)));
        }

        for (client, node) in (REFUSED_WRITERS..).zip(&self.refused_writers) {
            let post = posts.busy(client);
            working.writing.push(node.spawn_boxed(post.write(appender::be_refused)));
        }

        for (client, node) in (TRIMMING_WRITERS..).zip(&self.trimming_writers) {
            let post = posts.busy(client);
            working.writing.push(node.spawn_boxed(post.write(trimming_writer::work)));
        }

        for (client, node) in (LATE..).zip(&self.late_tails) {
            let post = posts.spread(client);
            working.reading.push(node.spawn_boxed(post.read(late::begin)));
        }
    }

    /// Produces a record in each partition but the busy one.
    pub async fn produce_elsewhere(&self, plan: &Plan, world: &World) {
        let others = plan.partitions().into_iter().filter(|partition| *partition != plan.busy());
        let places = others.filter_map(|partition| world.lock().history.find(partition));
        join_all(places.map(|place| self.produce_one(plan, world, place))).await;
    }

    /// Produces a single record, so that no other call's sync can help it. A reader waits at the end of the partition
    /// meanwhile. Returns the call, and whether the record woke the reader.
    pub async fn produce_alone(&self, plan: &Plan, world: &World) -> (Produce, bool) {
        let place = world.busy().expect("all topics exist in the end");
        let mut caller = Caller::new(plan, ADMIN).at(place);
        // With `Start::Latest`, a slow node would find the end after the record.
        let described = self.admin.spawn_boxed(async move {
            let topic = caller.insist(|client| async move { client.info().await }).await;
            (caller, topic.partitions[place.partition as usize].next_offset)
        });
        let (caller, end) = described.await.expect("a client does not panic");

        let waiting = self.admin.spawn_boxed(reader::wait_at_the_end(caller, world.clone(), end));
        // The reader is almost always waiting before the record arrives.
        madsim::time::sleep(Duration::from_millis(300)).await;

        let produce = self.produce_one(plan, world, place).await;
        let woken = waiting.await.expect("a client does not panic");
        (produce, woken)
    }

    async fn produce_one(&self, plan: &Plan, world: &World, place: Place) -> Produce {
        let (call, record) = producer::single(world, place, 0, Produce { client: READER, ..Produce::default() });
        let mut caller = Caller::new(plan, READER).at(place);
        let producing = self.reader.spawn_boxed(async move { caller.client().produce(vec![record]).await });
        let response = producing.await.expect("the reader does not panic");
        answered(world, READER, call, &response);
        world.lock().history[call].clone()
    }

    /// Removes all fences and retentions, so that every client can produce and nothing more is trimmed.
    pub async fn free_the_log(&self, plan: &Plan, world: &World) {
        let free = |place| {
            let mut caller = Caller::new(plan, READER).at(place);
            let world = world.clone();
            self.reader.spawn_boxed(async move {
                fencer::unfence(&mut caller, &world, place).await;
                admin::keep_everything(caller).await;
            })
        };

        let first_partitions = world.living().into_iter().filter(|place| place.partition == 0);
        for freed in join_all(first_partitions.map(free)).await {
            freed.expect("a client does not panic");
        }
    }

    /// After an upgrade to the next version, its feature level can be used.
    pub async fn raise_the_level(&self, plan: &Plan, world: &World) {
        if plan.to_next_version {
            let raising = upgrader::raise_at_last(Caller::new(plan, READER), world.clone());
            self.reader.spawn_boxed(raising).await.expect("a client does not panic");
        }
    }

    /// Reads the log again from the node with the flipped bit, and compares. The read may fail if the node has no
    /// peers, but it must not return anything else.
    pub async fn read_damaged(&self, plan: &Plan, world: &World, node: u32) {
        let reading = reader::read_damaged(plan.clone(), world.clone(), node);
        self.reader.spawn_boxed(reading).await.expect("the reader does not panic");
    }

    #[cfg(madsim)]
    pub async fn inspect(&self, plan: &Plan, world: &World, node: u32) {
        let task = inspector::inspect(plan.clone(), world.clone(), node);
        self.reader.spawn_boxed(task).await.expect("the reader does not panic");
    }

    /// Starts a new cluster from a backup, if this run has backups.
    #[cfg(madsim)]
    pub async fn restore_cluster(&self, plan: &Plan, world: &World) -> Option<restored::RestoredCluster> {
        if plan.site != 0 {
            return None;
        }
        let backups = self.backups.as_ref()?;
        restored::start(backups, plan, world).await
    }

    /// Restores the last backup, if this run has any.
    #[cfg(madsim)]
    pub async fn restore_backup(&self, plan: &Plan, world: &World) {
        if let Some(machine) = &self.backups {
            machine.restore(plan, world).await;
        }
    }

    /// Waits until the consumer group has processed and committed all records, if this run has one.
    #[cfg(madsim)]
    pub async fn group_catches_up(&self, plan: &Plan, world: &World, pause_max: Duration) {
        if plan.workload.members > 0 {
            let task = members::caught_up(plan.clone(), world.clone(), pause_max);
            self.reader.spawn_boxed(task).await.expect("the reader does not panic");
        }
    }

    /// Reads the compacted topic from each node, if the cluster has one.
    #[cfg(madsim)]
    pub async fn read_compacted(&self, plan: &Plan, world: &World) {
        if !changelog::places(world).is_empty() && !world.complained() {
            let task = changelog::finish(plan.clone(), world.clone());
            self.reader.spawn_boxed(task).await.expect("the reader does not panic");
        }
    }

    /// Checks that transactions and their readers make progress, if this run has any.
    #[cfg(madsim)]
    pub async fn finish_transactions(&self, plan: &Plan, world: &World) {
        if plan.transactions.is_some() {
            let task = kafka::transactions::finish(plan.clone(), world.clone());
            self.reader.spawn_boxed(task).await.expect("the reader does not panic");
        }
    }

    /// Reads each partition over the network, until one attempt reaches its end.
    pub async fn read_all(&self, plan: &Plan, world: &World) {
        let reading = reader::read_all(plan.clone(), world.clone());
        self.reader.spawn_boxed(reading).await.expect("the reader does not panic");
    }
}

/// What the node said at the last try.
fn refusal(error: &Error) -> Option<&ApiError> {
    match error {
        Error::Server(refusal) => Some(refusal),
        Error::Unsettled { last } => refusal(last),
        _ => None,
    }
}

/// Whether the log has forgotten the producer. Such a client starts over with another id.
fn is_forgotten(world: &World, error: &Error) -> bool {
    let Some(ApiError::ProducerForgotten { .. }) = refusal(error) else { return false };
    world.fired("producer_forgotten");
    if !world.lock().forgets_producers {
        world.complain("exactly once", format!("the log has room for all producers, and says: {error}"));
    }
    true
}

/// Whether the error says that the partition does not exist. Records such a response.
fn is_gone(world: &World, client: u32, place: Place, error: &Error) -> bool {
    use ApiError::{TopicDeleted, UnknownPartition, UnknownTopic};
    let Some(TopicDeleted { .. } | UnknownTopic { .. } | UnknownPartition { .. }) = refusal(error) else {
        return false;
    };
    let answer = Existence { client, topic_id: place.topic_id, exists: false, called_ns: 0, returned_ns: now_ns() };
    world.lock().history.existences.push(answer);
    true
}

fn pause(mean_ms: u64, rng: &mut ChaCha12Rng) -> Duration {
    Duration::from_micros(rng.random_range(0..=2_000 * mean_ms))
}

fn backoff(rng: &mut ChaCha12Rng) -> Duration {
    Duration::from_millis(rng.random_range(20..200))
}

fn client_of(site: u32, node: u32, tail_records_max: u32) -> Client {
    // The codec changes from client to client, and the seed decides the time.
    let compression = Compression::ALL[(now_ns() / 1_000 % 5) as usize];
    let options = Options {
        compression,
        response_timeout: PATIENCE,
        in_flight_max: IN_FLIGHT_MAX,
        tail_records_max,
        ..Options::default()
    };
    client_with(site, node, options)
}

fn client_with(site: u32, node: u32, options: Options) -> Client {
    Client::connect_with(&address(site, node), options).expect("an address")
}

/// Records the response to a call.
fn said(world: &World, client: u32, place: Place, called_ns: u64, said: Said) {
    world.verify("linearizable", format_args!("client {client} asked for {} of {place}", said.question()), |model| {
        model.partition(place)?.check_response(called_ns, &said)
    });
    let mut world = world.lock();
    let returned_ns = now_ns();
    world.event(format!("client {client} is told {said:?} of {place}"));
    world.history[place].calls.push(Call { client, called_ns, returned_ns, said });
}

/// Compares the response to a request for a group's offset with the model.
fn check_committed(world: &World, group: &str, place: Place, called_ns: u64, offset: Option<i64>) {
    world.verify("groups", format_args!("a client asked what group {group} has committed for {place}"), |model| {
        model.group(group).explains(called_ns, offset, |group| group.as_ref()?.offsets.get(&place.to_string()).copied())
    });
}

/// Binds a client to a partition, and to the id of its topic. Calls to `default` name nothing, as those of the book.
fn bound(client: Client, place: Place) -> Client {
    match place {
        Place::DEFAULT => client,
        Place { topic, topic_id, partition } => client.topic(topic).topic_id(topic_id).partition(partition),
    }
}
