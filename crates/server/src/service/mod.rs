//! [`Service`], the context in which the requests of all protocols are handled.
//!
//! It has the identity of one caller, and what every protocol needs to serve it: the broker behind its permission
//! checks (`open.rs`), and the node's limits and usage counters. A handler is a function that takes a `Service` and,
//! if it needs one, the state of its own module, such as `NativeState`.

mod auto_create;
mod bookmarks;
mod disk_full_log;
mod errors;
mod login;
mod open;
mod quota;
mod tier;

pub use auto_create::AutoCreate;
pub(crate) use bookmarks::bookmark_message;
pub(crate) use open::{AuthorizedTopic, TargetPartition, name_or_default};
pub(crate) use quota::{ClientQuota, RECHECK_INTERVAL, exchange_usage, quota_user};

use crate::call::{Call, Method};
use crate::client_addrs::ClientAddrs;
use crate::guard::{GuardedBroker, PasswordSettings, RequestBroker};
use crate::limits::Limits;
use crate::stopping::StopSignal;
use crate::usage::NodeUsage;
use disk_full_log::DiskFullLog;
use seedlog_api::ApiError;
use seedlog_api::v1::Server;
use seedlog_auth::Acl;
use seedlog_auth::token::{Issuer, TokenSettings};
use seedlog_broker::{Broker, BrokerStatus};
use seedlog_raft::Monitor;
use seedlog_runtime::clock::Instant;
use seedlog_runtime::ids::ClusterId;
use seedlog_runtime::memory::Budget;
use seedlog_runtime::rpc::Caller;
use seedlog_trace as trace;
use std::sync::Arc;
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
    /// With an empty data directory, this node would found a cluster without a response from another node.
    pub would_found_alone: bool,
}

/// Returns the current [`GossipView`]. It is a callback because this crate does not depend on `gossip`.
pub type GossipViewSource = Box<dyn Fn() -> GossipView + Send + Sync>;

/// One caller's access to this node. Cheap to clone.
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

/// The identity and the settings of a node, as its calls need them.
pub struct ServiceConfig {
    pub cluster_id: ClusterId,
    /// The address that the node advertises.
    pub rpc_addr: String,
    /// The addresses that it advertises to external clients.
    pub client_addrs: Option<ClientAddrs>,
    pub limits: Limits,
    pub auto_create: AutoCreate,
    pub stopping: StopSignal,
    pub gossip: GossipViewSource,
}

/// The part of a [`Service`] that is the same for all callers.
struct SharedServiceState {
    guarded_broker: GuardedBroker,
    config: ServiceConfig,
    usage: NodeUsage,
    /// Limits the number of batches that are decompressed concurrently.
    decompression_permits: Arc<Semaphore>,
    disk_full_log: DiskFullLog,
}

impl Service {
    /// Without an `acl`, every caller has every permission.
    pub fn new(
        broker: Broker,
        acl: Option<Acl>,
        passwords: PasswordSettings,
        tokens: Option<TokenSettings>,
        config: ServiceConfig,
    ) -> Service {
        Service::without_caller(Arc::new(SharedServiceState {
            usage: NodeUsage::new(broker.node().monitor().tracer().clone()),
            guarded_broker: GuardedBroker::new(broker, acl, passwords, tokens),
            config,
            decompression_permits: Arc::new(Semaphore::new(Budget::current().concurrent_reads_max() / 3)),
            disk_full_log: DiskFullLog::default(),
        }))
    }

    /// For callbacks that must not keep the node alive: the result gives an anonymous service while the node exists.
    pub(crate) fn weak(&self) -> impl Fn() -> Option<Service> + Send + Sync + use<> {
        let shared = Arc::downgrade(&self.shared);
        move || shared.upgrade().map(Service::without_caller)
    }

    fn without_caller(shared: Arc<SharedServiceState>) -> Service {
        Service { shared, caller: Caller::default(), other_cluster: None, trace: None, request_broker: None }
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
        let other = cluster.filter(|id| id.parse() != Ok(self.cluster_id()));
        // The id is truncated because the error message quotes it.
        Service { other_cluster: other.map(|id| format!("{id:.64}").into()).or(self.other_cluster), ..self }
    }

    /// # Errors
    /// If the caller expects another cluster.
    pub(crate) fn check_cluster(&self) -> Result<(), ApiError> {
        let Some(expected) = &self.other_cluster else { return Ok(()) };
        Err(ApiError::OtherCluster { expected_cluster: expected.to_string(), cluster: self.cluster_id().to_string() })
    }

    /// The addresses to advertise to this gRPC client, if it connects from outside the nodes' network.
    pub(crate) fn external_addrs(&self) -> Option<&ClientAddrs> {
        self.shared.config.client_addrs.as_ref().filter(|addrs| addrs.are_for_grpc(&self.caller))
    }

    /// As [`Service::external_addrs`], for a Kafka client.
    pub(crate) fn external_kafka_addrs(&self) -> Option<&ClientAddrs> {
        self.shared.config.client_addrs.as_ref().filter(|addrs| addrs.are_for_kafka(&self.caller))
    }

    /// See [`Call::begin`].
    pub(crate) fn begin_call<'a>(&self, method: Method, header: impl Fn(&'static str) -> Option<&'a str>) -> Call {
        Call::begin(self.usage().calls.clone(), &self.caller, method, header)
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

    /// `None` if the node accepts no tokens.
    pub(crate) fn issuer(&self) -> Option<&Issuer> {
        self.shared.guarded_broker.issuer.as_ref()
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

    pub(crate) fn cluster_id(&self) -> ClusterId {
        self.shared.config.cluster_id
    }

    pub(crate) fn rpc_addr(&self) -> &str {
        &self.shared.config.rpc_addr
    }

    pub(crate) fn limits(&self) -> &Limits {
        &self.shared.config.limits
    }

    pub(crate) fn auto_create(&self) -> AutoCreate {
        self.shared.config.auto_create
    }

    pub(crate) fn stopping(&self) -> &StopSignal {
        &self.shared.config.stopping
    }

    pub(crate) fn usage(&self) -> &NodeUsage {
        &self.shared.usage
    }

    pub(crate) fn decompression_permits(&self) -> Arc<Semaphore> {
        self.shared.decompression_permits.clone()
    }

    pub(crate) fn gossip_servers(&self) -> Vec<Server> {
        self.gossip_view().servers
    }

    pub(crate) fn gossip_view(&self) -> GossipView {
        (self.shared.config.gossip)()
    }

    pub(crate) fn disk_full_log(&self) -> &DiskFullLog {
        &self.shared.disk_full_log
    }
}
