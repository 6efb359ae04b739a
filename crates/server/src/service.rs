//! [`Service`], the context in which the requests of all protocols are handled.
//!
//! It combines the state that all requests share (the broker, settings, metrics and concurrency limits) with the
//! identity of one caller. This file has only its constructors and accessors; the handlers are `impl Service` blocks in
//! other modules.

use crate::batches::decode::RecordDecoder;
use crate::call::{Call, CallMetrics, Method};
use crate::client_addrs::ClientAddrs;
use crate::clients::ClientTraffic;
use crate::diagnostics::limit_warnings::LimitWarnings;
use crate::diagnostics::program::HostProgram;
use crate::diagnostics::traffic::TrafficMetrics;
use crate::guard::{GuardedBroker, PasswordSettings, RequestBroker};
use crate::kafka::member_calls::MemberCalls;
use crate::kafka::patterns::TopicPatterns;
use crate::limits::Limits;
use crate::native::backup_reports::BackupReports;
use crate::native::partitioning::RoundRobin;
use crate::quotas::{QuotaBuckets, ThrottleCounters};
use crate::stopping::StopSignal;
use crate::topics::auto_create::AutoCreate;
use seedlog_api::ApiError;
use seedlog_api::v1::Server;
use seedlog_auth::Acl;
use seedlog_broker::{Broker, BrokerStatus};
use seedlog_raft::Monitor;
use seedlog_runtime::clock::Instant;
use seedlog_runtime::memory::Budget;
use seedlog_runtime::rpc::Caller;
use seedlog_schemas::SchemaRegistry;
use seedlog_trace as trace;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tokio::sync::Semaphore;

/// What the node knows from gossip. Empty if it does not gossip.
#[derive(Default)]
pub struct GossipView {
    /// The nodes known through gossip, including this one.
    pub servers: Vec<Server>,
    /// Why datagrams were dropped, and how many.
    pub dropped: Vec<(&'static str, u64)>,
    /// How many of the nodes that count as alive are suspected to be silent.
    pub suspects: u64,
    /// How often a node was newly suspected.
    pub suspicions: u64,
}

/// Returns the current [`GossipView`]. It is a callback because this crate does not depend on `gossip`.
pub type GossipViewSource = Box<dyn Fn() -> GossipView + Send + Sync>;

/// The API of one node, for one caller. Cheap to clone.
#[derive(Clone)]
pub struct Service {
    shared: Arc<SharedServiceState>,
    caller: Caller,
    /// The cluster that the caller expects, if it is not this one.
    other_cluster: Option<Arc<str>>,
    /// The trace of the current call, if tracing is enabled.
    trace: Option<Arc<trace::Call>>,
    /// The broker handle for the current request or produce stream. `None` if this value serves a whole connection.
    request_broker: Option<RequestBroker>,
}

/// The part of a [`Service`] that is the same for all callers.
struct SharedServiceState {
    guarded_broker: GuardedBroker,
    cluster_id: u128,
    rpc_addr: String,
    limits: Limits,
    stopping: StopSignal,
    gossip: GossipViewSource,
    program: Option<Arc<dyn HostProgram>>,
    schema_registry: Option<Arc<dyn SchemaRegistry>>,
    client_addrs: Option<ClientAddrs>,
    auto_create: AutoCreate,
    kafka_partitions: u32,
    round_robin: RoundRobin,
    redirect_count: AtomicUsize,
    was_disk_full: AtomicBool,
    calls: Arc<CallMetrics>,
    traffic: Arc<TrafficMetrics>,
    decoder: RecordDecoder,
    /// Limits the number of batches that are decompressed concurrently.
    decompression_permits: Arc<Semaphore>,
    /// See [`Service::acquire_search_permit`].
    search_permits: Arc<Semaphore>,
    member_calls: MemberCalls,
    topic_patterns: TopicPatterns,
    limit_warnings: LimitWarnings,
    quota_buckets: Arc<QuotaBuckets>,
    throttle_counters: ThrottleCounters,
    backup_reports: BackupReports,
    client_traffic: ClientTraffic,
    /// Has one permit, so that diagnostic work, such as checking the node's files, occupies only one blocking thread.
    diagnosis_lock: Arc<Semaphore>,
    /// Has one permit. See [`Service::acquire_offset_scan_permit`].
    group_offset_scans: Semaphore,
    /// Has one permit, which serializes the changes to users and ACLs that are made through this node.
    access_change_lock: Semaphore,
    #[cfg(feature = "http")]
    activity: crate::diagnostics::activity::ActivityHistory,
    #[cfg(feature = "http")]
    progress: crate::progress::ProgressHistory,
}

impl Service {
    /// `rpc_addr` is the address that the node advertises.
    pub fn new(
        broker: Broker,
        cluster_id: u128,
        rpc_addr: String,
        limits: Limits,
        stopping: StopSignal,
        gossip: GossipViewSource,
        acl: Option<Acl>,
    ) -> Service {
        let calls = Arc::new(CallMetrics::new(broker.node().monitor().tracer().clone()));
        let shared = SharedServiceState {
            guarded_broker: GuardedBroker::new(broker, acl),
            cluster_id,
            rpc_addr,
            limits,
            stopping,
            gossip,
            program: None,
            schema_registry: None,
            client_addrs: None,
            auto_create: AutoCreate::default(),
            kafka_partitions: 1,
            round_robin: RoundRobin::default(),
            redirect_count: AtomicUsize::new(0),
            was_disk_full: AtomicBool::new(false),
            calls,
            traffic: Arc::default(),
            decoder: RecordDecoder::default(),
            decompression_permits: Arc::new(Semaphore::new(Budget::current().concurrent_reads_max() / 3)),
            search_permits: Arc::new(Semaphore::new(crate::limits::SEARCHES_MAX)),
            member_calls: MemberCalls::default(),
            topic_patterns: TopicPatterns::default(),
            limit_warnings: LimitWarnings::default(),
            quota_buckets: Arc::default(),
            throttle_counters: ThrottleCounters::default(),
            backup_reports: BackupReports::default(),
            client_traffic: ClientTraffic::default(),
            diagnosis_lock: Arc::new(Semaphore::new(1)),
            group_offset_scans: Semaphore::new(1),
            access_change_lock: Semaphore::new(1),
            #[cfg(feature = "http")]
            activity: Default::default(),
            #[cfg(feature = "http")]
            progress: Default::default(),
        };
        Service::without_caller(Arc::new(shared))
    }

    /// A source of this service without a caller, for a callback that must not keep the node alive.
    pub(crate) fn weak(&self) -> impl Fn() -> Option<Service> + Send + Sync + use<> {
        let shared = Arc::downgrade(&self.shared);
        move || shared.upgrade().map(Service::without_caller)
    }

    fn without_caller(shared: Arc<SharedServiceState>) -> Service {
        Service { shared, caller: Caller::default(), other_cluster: None, trace: None, request_broker: None }
    }

    /// Sets the source of log lines, settings and machine checks. Call it before the first clone.
    pub fn with_program(mut self, program: Option<Arc<dyn HostProgram>>) -> Service {
        Arc::get_mut(&mut self.shared).expect("there is no clone yet").program = program;
        self
    }

    /// Sets the source of schemas for callers that ask for decoded records. Call it before the first clone.
    pub fn with_schema_registry(mut self, registry: Option<Arc<dyn SchemaRegistry>>) -> Service {
        Arc::get_mut(&mut self.shared).expect("there is no clone yet").schema_registry = registry;
        self
    }

    /// Sets the addresses that are advertised to external clients. Call it before the first clone.
    pub fn with_client_addrs(mut self, addrs: Option<ClientAddrs>) -> Service {
        Arc::get_mut(&mut self.shared).expect("there is no clone yet").client_addrs = addrs;
        self
    }

    /// Sets whether and how a first write creates its topic. Call it before the first clone.
    pub fn with_auto_create(mut self, auto_create: AutoCreate) -> Service {
        Arc::get_mut(&mut self.shared).expect("there is no clone yet").auto_create = auto_create;
        self
    }

    /// Sets the default partition count of topics that Kafka clients create. Call it before the first clone.
    pub fn with_kafka_partitions(mut self, partitions: u32) -> Service {
        Arc::get_mut(&mut self.shared).expect("there is no clone yet").kafka_partitions = partitions;
        self
    }

    /// Sets whether clients can log in with a password. Call it before the first clone.
    pub fn with_passwords(mut self, passwords: PasswordSettings) -> Service {
        Arc::get_mut(&mut self.shared).expect("there is no clone yet").guarded_broker.passwords = passwords;
        self
    }

    /// Returns a service that acts on behalf of `caller`. `None` stands for an anonymous caller, which has all
    /// permissions if access control is off, and none otherwise.
    pub(crate) fn called_by(&self, caller: Option<&Caller>) -> Service {
        Service {
            shared: self.shared.clone(),
            caller: caller.cloned().unwrap_or_default(),
            other_cluster: None,
            trace: None,
            request_broker: None,
        }
    }

    /// Records the cluster id that the caller expects, if any. After a mismatch, [`Service::check_cluster`] fails.
    pub(crate) fn expecting_cluster(self, cluster: Option<&str>) -> Service {
        let other = cluster.filter(|id| u128::from_str_radix(id, 16) != Ok(self.cluster_id()));
        // The id is truncated because the error message quotes it.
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

    /// The addresses to advertise to this gRPC client, if it connects from outside the nodes' network.
    pub(crate) fn external_addrs(&self) -> Option<&ClientAddrs> {
        self.shared.client_addrs.as_ref().filter(|addrs| addrs.are_for_grpc(&self.caller))
    }

    /// As [`Service::external_addrs`], for a Kafka client.
    pub(crate) fn external_kafka_addrs(&self) -> Option<&ClientAddrs> {
        self.shared.client_addrs.as_ref().filter(|addrs| addrs.are_for_kafka(&self.caller))
    }

    /// See [`Call::begin`].
    pub(crate) fn begin_call<'a>(&self, method: Method, header: impl Fn(&'static str) -> Option<&'a str>) -> Call {
        Call::begin(self.calls().clone(), &self.caller, method, header)
    }

    /// Binds the service to one call, so that its proposals carry the trace, arrival time and owner of the request.
    pub(crate) fn in_call(self, call: &Call) -> Service {
        let request_broker = self.guarded_broker().for_request(&self.caller);
        Service { trace: call.trace().cloned(), request_broker: Some(request_broker), ..self }
    }

    /// Binds the service to a produce stream, so that its proposals carry the owner.
    pub(crate) fn in_stream(self) -> Service {
        Service { request_broker: Some(self.guarded_broker().for_stream(&self.caller)), ..self }
    }

    /// Sets [`Caller::received_at`] for the next calls of a connection.
    pub(crate) fn set_received_at(&mut self, received_at: Instant) {
        self.caller.received_at = Some(received_at);
    }

    /// See [`Caller::note_client_id`].
    pub(crate) fn note_client_id(&mut self, client_id: &str) {
        self.caller.note_client_id(client_id);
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
        self.shared.guarded_broker.acl.as_ref()
    }

    pub(crate) fn accepts_passwords(&self) -> bool {
        self.shared.guarded_broker.passwords.is_enabled
    }

    pub(crate) fn access_change_lock(&self) -> &Semaphore {
        &self.shared.access_change_lock
    }

    pub(crate) fn program(&self) -> Option<&Arc<dyn HostProgram>> {
        self.shared.program.as_ref()
    }

    pub(crate) fn monitor(&self) -> &Monitor {
        self.shared.guarded_broker.monitor()
    }

    pub(crate) fn broker_status(&self) -> &BrokerStatus {
        self.shared.guarded_broker.status()
    }

    pub(crate) fn guarded_broker(&self) -> &GuardedBroker {
        &self.shared.guarded_broker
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

    /// Returns the next value of a counter that spreads redirected Kafka fetches over the followers, round-robin.
    pub(crate) fn next_redirect(&self) -> usize {
        self.shared.redirect_count.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn stopping(&self) -> &StopSignal {
        &self.shared.stopping
    }

    /// The calls that this node has handled since it started.
    pub(crate) fn calls(&self) -> &Arc<CallMetrics> {
        &self.shared.calls
    }

    #[cfg(feature = "http")]
    pub(crate) fn activity(&self) -> &crate::diagnostics::activity::ActivityHistory {
        &self.shared.activity
    }

    #[cfg(feature = "http")]
    pub(crate) fn progress(&self) -> &crate::progress::ProgressHistory {
        &self.shared.progress
    }

    pub(crate) fn schema_registry(&self) -> Option<Arc<dyn SchemaRegistry>> {
        self.shared.schema_registry.clone()
    }

    pub(crate) fn quota_buckets(&self) -> &Arc<QuotaBuckets> {
        &self.shared.quota_buckets
    }

    pub(crate) fn throttle_counters(&self) -> &ThrottleCounters {
        &self.shared.throttle_counters
    }

    pub(crate) fn backup_reports(&self) -> &BackupReports {
        &self.shared.backup_reports
    }

    pub(crate) fn client_traffic(&self) -> &ClientTraffic {
        &self.shared.client_traffic
    }

    pub(crate) fn limit_warnings(&self) -> &LimitWarnings {
        &self.shared.limit_warnings
    }

    pub(crate) fn member_calls(&self) -> &MemberCalls {
        &self.shared.member_calls
    }

    pub(crate) fn topic_patterns(&self) -> &TopicPatterns {
        &self.shared.topic_patterns
    }

    pub(crate) fn decompression_permits(&self) -> Arc<Semaphore> {
        self.shared.decompression_permits.clone()
    }

    /// Waits for permission to scan the committed offsets of groups. A scan can take 30 ms, so only one runs at a time,
    /// and other tasks get to run before it.
    pub(crate) async fn acquire_offset_scan_permit(&self) -> impl Sized {
        let permit = self.shared.group_offset_scans.acquire().await;
        seedlog_runtime::yield_now().await;
        permit
    }

    /// Waits for permission to run one step of a search, or to decode records. Both keep a processor busy, so only a
    /// few run at a time.
    pub(crate) async fn acquire_search_permit(&self) -> tokio::sync::OwnedSemaphorePermit {
        self.shared.search_permits.clone().acquire_owned().await.expect("the semaphore is never closed")
    }

    pub(crate) fn diagnosis_lock(&self) -> Arc<Semaphore> {
        self.shared.diagnosis_lock.clone()
    }

    pub(crate) fn decoder(&self) -> &RecordDecoder {
        &self.shared.decoder
    }

    pub(crate) fn traffic(&self) -> &Arc<TrafficMetrics> {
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
