//! [`Service`]: the node, its limits and its state of stopping, shared by gRPC and HTTP.

use crate::batches::decode::Decoder;
use crate::call::{Call, Calls, Method};
use crate::client_addrs::ClientAddrs;
use crate::diagnostics::limit_warnings::LimitWarnings;
use crate::diagnostics::program::Program;
use crate::diagnostics::traffic::Traffic;
use crate::guard::{GuardedBroker, Passwords, RequestBroker};
use crate::kafka::member_calls::MemberCalls;
use crate::limits::Limits;
use crate::native::partitioning::RoundRobin;
use crate::stopping::Stopping;
use crate::topics::auto_create::AutoCreate;
use seedlog_api::ApiError;
use seedlog_api::v1::Server;
use seedlog_auth::Acl;
use seedlog_broker::{Broker, BrokerStatus};
use seedlog_raft::Monitor;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::memory::Budget;
use seedlog_runtime::rpc::Caller;
use seedlog_trace as trace;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tokio::sync::Semaphore;

/// What the node knows from gossip. Empty if it does not gossip.
#[derive(Default)]
pub struct GossipView {
    /// This node is among them.
    pub servers: Vec<Server>,
    /// Why datagrams were dropped, and how many.
    pub dropped: Vec<(&'static str, u64)>,
    /// How many of the nodes that count as alive are suspected to be silent.
    pub suspects: u64,
    /// How often a node was newly suspected.
    pub suspicions: u64,
}

pub type Gossip = Box<dyn Fn() -> GossipView + Send + Sync>;

/// The API of one node, for one caller. Cheap to clone.
#[derive(Clone)]
pub struct Service {
    shared: Arc<Shared>,
    caller: Caller,
    /// The cluster that the caller expects, if it is not this one.
    other_cluster: Option<Arc<str>>,
    /// The call for which this value was made, if the node traces.
    trace: Option<Arc<trace::Call>>,
    /// `None` for a whole connection or produce stream.
    request_broker: Option<RequestBroker>,
}

struct Shared {
    node: GuardedBroker,
    cluster_id: u128,
    rpc_addr: String,
    limits: Limits,
    stopping: Stopping,
    gossip: Gossip,
    program: Option<Arc<dyn Program>>,
    client_addrs: Option<ClientAddrs>,
    auto_create: AutoCreate,
    kafka_partitions: u32,
    round_robin: RoundRobin,
    redirects: AtomicUsize,
    was_disk_full: AtomicBool,
    calls: Arc<Calls>,
    traffic: Arc<Traffic>,
    decoder: Decoder,
    /// Has a permit for each compressed batch that may be checked now.
    decompressions: Arc<Semaphore>,
    /// See [`Service::turn_to_search`].
    searches: Arc<Semaphore>,
    member_calls: MemberCalls,
    limit_warnings: LimitWarnings,
    /// Has one permit, for the diagnosis that reads the node's files.
    diagnoses: Arc<Semaphore>,
    /// Has one permit. See [`Service::turn_for_all_offsets`].
    walks: Semaphore,
    /// Has one permit, so that the changes of users and ACLs through this node do not overtake each other.
    access_changes: Semaphore,
    #[cfg(feature = "http")]
    activity: crate::diagnostics::activity::Activity,
}

impl Service {
    /// `rpc_addr` is the address that the node advertises.
    pub fn new(
        broker: Broker,
        cluster_id: u128,
        rpc_addr: String,
        limits: Limits,
        stopping: Stopping,
        gossip: Gossip,
        acl: Option<Acl>,
    ) -> Service {
        let calls = Arc::new(Calls::new(broker.node().monitor().tracer().clone()));
        let shared = Shared {
            node: GuardedBroker::new(broker, acl),
            cluster_id,
            rpc_addr,
            limits,
            stopping,
            gossip,
            program: None,
            client_addrs: None,
            auto_create: AutoCreate::default(),
            kafka_partitions: 1,
            round_robin: RoundRobin::default(),
            redirects: AtomicUsize::new(0),
            was_disk_full: AtomicBool::new(false),
            calls,
            traffic: Arc::default(),
            decoder: Decoder::default(),
            decompressions: Arc::new(Semaphore::new(Budget::current().reads() / 3)),
            searches: Arc::new(Semaphore::new(crate::limits::SEARCHES_MAX)),
            member_calls: MemberCalls::default(),
            limit_warnings: LimitWarnings::default(),
            diagnoses: Arc::new(Semaphore::new(1)),
            walks: Semaphore::new(1),
            access_changes: Semaphore::new(1),
            #[cfg(feature = "http")]
            activity: Default::default(),
        };
        Service {
            shared: Arc::new(shared),
            caller: Caller::default(),
            other_cluster: None,
            trace: None,
            request_broker: None,
        }
    }

    /// Adds what only the program knows. Call it before the first clone.
    pub fn with_program(mut self, program: Option<Arc<dyn Program>>) -> Service {
        Arc::get_mut(&mut self.shared).expect("there is no clone yet").program = program;
        self
    }

    /// Names `addrs` to the clients that come from outside. Call it before the first clone.
    pub fn with_client_addrs(mut self, addrs: Option<ClientAddrs>) -> Service {
        Arc::get_mut(&mut self.shared).expect("there is no clone yet").client_addrs = addrs;
        self
    }

    /// Sets whether and how a first write creates its topic. Call it before the first clone.
    pub fn with_auto_create(mut self, auto_create: AutoCreate) -> Service {
        Arc::get_mut(&mut self.shared).expect("there is no clone yet").auto_create = auto_create;
        self
    }

    /// Sets the partitions of a topic that a Kafka client creates without a number. Call it before the first clone.
    pub fn with_kafka_partitions(mut self, partitions: u32) -> Service {
        Arc::get_mut(&mut self.shared).expect("there is no clone yet").kafka_partitions = partitions;
        self
    }

    /// Sets whether clients can log in with a password. Call it before the first clone.
    pub fn with_passwords(mut self, passwords: Passwords) -> Service {
        Arc::get_mut(&mut self.shared).expect("there is no clone yet").node.passwords = passwords;
        self
    }

    /// The same API for `caller`. Without an access control list, everyone may call everything; with one, an unknown
    /// caller may call nothing.
    pub(crate) fn called_by(&self, caller: Option<&Caller>) -> Service {
        Service {
            shared: self.shared.clone(),
            caller: caller.cloned().unwrap_or_default(),
            other_cluster: None,
            trace: None,
            request_broker: None,
        }
    }

    /// The same API for a caller that may name the cluster that it expects.
    pub(crate) fn expecting(self, cluster: Option<&str>) -> Service {
        let other = cluster.filter(|id| u128::from_str_radix(id, 16) != Ok(self.cluster_id()));
        // The response does not repeat a very long text.
        Service { other_cluster: other.map(|id| format!("{id:.64}").into()).or(self.other_cluster), ..self }
    }

    /// # Errors
    /// If the caller expects another cluster.
    pub(crate) fn check_cluster(&self) -> Result<(), ApiError> {
        let Some(expected) = &self.other_cluster else { return Ok(()) };
        Err(ApiError::OtherCluster {
            expected_cluster: expected.to_string(),
            cluster: format!("{:032x}", self.cluster_id()),
        })
    }

    /// The addresses of the nodes for this caller of gRPC, if it comes from outside.
    pub(crate) fn addrs_outside(&self) -> Option<&ClientAddrs> {
        self.shared.client_addrs.as_ref().filter(|addrs| addrs.are_for_grpc(&self.caller))
    }

    /// As [`Service::addrs_outside`], for a Kafka client.
    pub(crate) fn kafka_addrs_outside(&self) -> Option<&ClientAddrs> {
        self.shared.client_addrs.as_ref().filter(|addrs| addrs.are_for_kafka(&self.caller))
    }

    /// See [`Call::begin`].
    pub(crate) fn begin_call<'a>(&self, method: Method, header: impl Fn(&'static str) -> Option<&'a str>) -> Call {
        Call::begin(self.calls().clone(), &self.caller, method, header)
    }

    /// The same API for one call, whose trace gets the steps of the node.
    pub(crate) fn in_call(self, call: &Call) -> Service {
        let request_broker = self.node().for_request(self.caller.received_at.unwrap_or_else(clock::now));
        Service { trace: call.trace().cloned(), request_broker: Some(request_broker), ..self }
    }

    /// Sets [`Caller::received_at`] for the next calls of a connection.
    pub(crate) fn set_received_at(&mut self, received_at: Instant) {
        self.caller.received_at = Some(received_at);
    }

    pub(crate) fn request_broker(&self) -> Option<&RequestBroker> {
        self.request_broker.as_ref()
    }

    pub(crate) fn trace(&self) -> Option<&Arc<trace::Call>> {
        self.trace.as_ref()
    }

    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    pub(crate) fn acl(&self) -> Option<&Acl> {
        self.shared.node.acl.as_ref()
    }

    pub(crate) fn accepts_passwords(&self) -> bool {
        self.shared.node.passwords.is_enabled
    }

    pub(crate) fn access_changes(&self) -> &Semaphore {
        &self.shared.access_changes
    }

    pub(crate) fn program(&self) -> Option<&Arc<dyn Program>> {
        self.shared.program.as_ref()
    }

    pub(crate) fn monitor(&self) -> &Monitor {
        self.shared.node.monitor()
    }

    pub(crate) fn broker_status(&self) -> &BrokerStatus {
        self.shared.node.status()
    }

    pub(crate) fn node(&self) -> &GuardedBroker {
        &self.shared.node
    }

    pub(crate) fn cluster_id(&self) -> u128 {
        self.shared.cluster_id
    }

    pub(crate) fn rpc_addr(&self) -> &str {
        &self.shared.rpc_addr
    }

    pub(crate) fn limits(&self) -> &Limits {
        &self.shared.limits
    }

    pub(crate) fn auto_create(&self) -> AutoCreate {
        self.shared.auto_create
    }

    pub(crate) fn kafka_partitions(&self) -> u32 {
        self.shared.kafka_partitions
    }

    pub(crate) fn round_robin(&self) -> &RoundRobin {
        &self.shared.round_robin
    }

    /// Counts the partitions that are sent to followers, so that these take turns.
    pub(crate) fn next_redirect(&self) -> usize {
        self.shared.redirects.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn stopping(&self) -> &Stopping {
        &self.shared.stopping
    }

    /// The calls that this node has handled since it started.
    pub(crate) fn calls(&self) -> &Arc<Calls> {
        &self.shared.calls
    }

    #[cfg(feature = "http")]
    pub(crate) fn activity(&self) -> &crate::diagnostics::activity::Activity {
        &self.shared.activity
    }

    pub(crate) fn limit_warnings(&self) -> &LimitWarnings {
        &self.shared.limit_warnings
    }

    pub(crate) fn member_calls(&self) -> &MemberCalls {
        &self.shared.member_calls
    }

    pub(crate) fn decompressions(&self) -> Arc<Semaphore> {
        self.shared.decompressions.clone()
    }

    /// A walk over the offsets of groups can take 30 ms. So such calls run one at a time, and other tasks in between.
    pub(crate) async fn turn_for_all_offsets(&self) -> impl Sized {
        let turn = self.shared.walks.acquire().await;
        seedlog_runtime::yield_now().await;
        turn
    }

    /// Each step of a search keeps a processor busy, so only a few run at a time.
    pub(crate) async fn turn_to_search(&self) -> tokio::sync::OwnedSemaphorePermit {
        self.shared.searches.clone().acquire_owned().await.expect("the semaphore is never closed")
    }

    pub(crate) fn diagnoses(&self) -> Arc<Semaphore> {
        self.shared.diagnoses.clone()
    }

    pub(crate) fn decoder(&self) -> &Decoder {
        &self.shared.decoder
    }

    pub(crate) fn traffic(&self) -> &Arc<Traffic> {
        &self.shared.traffic
    }

    pub(crate) fn gossip_servers(&self) -> Vec<Server> {
        self.gossip_view().servers
    }

    pub(crate) fn gossip_view(&self) -> GossipView {
        (self.shared.gossip)()
    }

    /// Returns whether the disk had space until now, so that a full disk is logged once.
    pub(crate) fn note_disk_is_full(&self) -> bool {
        !self.shared.was_disk_full.swap(true, Ordering::Relaxed)
    }

    /// Call this when records were accepted. Logs the recovery from a full disk once.
    pub(crate) fn note_disk_has_space(&self) {
        let was_full = &self.shared.was_disk_full;
        if was_full.load(Ordering::Relaxed) && was_full.swap(false, Ordering::Relaxed) {
            tracing::info!("the disk has space again, and new records are accepted");
        }
    }
}
