//! What the node's ports serve. Before the log is open, the node reports that it is alive and why it does not serve
//! yet. Then the same ports and connections serve the log.

use crate::guard::{authenticator, guard};
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_auth::Acl;
use seedlog_raft::RepairCounters;
use seedlog_runtime::rpc::Services;
use seedlog_runtime::watch;
use std::sync::Arc;

/// What the node can serve at the moment.
#[derive(Clone)]
pub enum Stage {
    /// The log is not open yet.
    Starting {
        /// The reason why the node does not serve yet, as text for people.
        reason: String,
        rpc_addr: String,
        /// What the node has counted so far.
        counters: RepairCounters,
    },
    Serving(Service),
}

#[cfg(feature = "http")]
impl Stage {
    pub(crate) fn rpc_addr(&self) -> &str {
        match self {
            Stage::Starting { rpc_addr, .. } => rpc_addr,
            Stage::Serving(service) => service.rpc_addr(),
        }
    }
}

/// What the node's listeners serve. The code that starts the node updates it.
pub struct Endpoints {
    rpc_addr: String,
    counters: RepairCounters,
    stage: watch::Sender<Stage>,
    services: watch::Sender<Services>,
    acl: Option<Acl>,
    /// What `grpc.health.v1` tells its watchers.
    healthy: watch::Sender<bool>,
}

impl Endpoints {
    /// `rpc_addr` is the address that the node advertises; `reason` says why it does not serve yet.
    pub fn new(rpc_addr: &str, reason: &str, acl: Option<Acl>) -> Endpoints {
        let reason = reason.to_owned();
        let rpc_addr = rpc_addr.to_owned();
        let counters = RepairCounters::default();
        let stage = Stage::Starting { reason, rpc_addr: rpc_addr.clone(), counters: counters.clone() };
        let stage = watch::channel(stage).0;
        let healthy = watch::channel(false).0;
        let services = watch::channel(Services::new()).0;
        let endpoints = Endpoints { rpc_addr, counters, stage, services, acl, healthy };
        endpoints.serve_while_starting(|services| services);
        endpoints
    }

    /// Until the log is open, serves what `add` adds, and no longer what an earlier call added.
    pub fn serve_while_starting(&self, add: impl FnOnce(Services) -> Services) {
        let seen = self.stage.clone();
        let refusal = move || match &*seen.borrow() {
            Stage::Starting { reason, .. } => ApiError::Starting { what: reason.clone() }.into(),
            // The node has begun to serve since the call arrived: the client tries again.
            Stage::Serving(_) => ApiError::NoLeader.into(),
        };
        let services = add(self.guarded(None)).refuse_others(Arc::new(refusal));
        self.services.send(crate::grpc::add_standard(services, None, self.healthy.subscribe()));
    }

    fn guarded(&self, service: Option<Service>) -> Services {
        Services::new()
            .authenticated_by(service.clone().and_then(authenticator))
            .guarded_by(guard(self.acl.clone(), service))
            .with_single_requests(|path| path.starts_with("/log.v1.") && path != "/log.v1.Log/ProduceStream")
            .without_memory(|error| ApiError::NotReady { what: error.to_string() }.into())
    }

    /// Sets the reason why the node does not serve yet, as text for people.
    pub fn set_starting_reason(&self, reason: String) {
        let rpc_addr = self.rpc_addr.clone();
        let counters = self.counters.clone();
        self.stage.send(Stage::Starting { reason, rpc_addr, counters });
    }

    /// The counters that the start of the node continues, so that `/metrics` shows them from the beginning.
    pub fn counters(&self) -> &RepairCounters {
        &self.counters
    }

    /// From now on, serves the log and the services that `add` adds.
    pub fn open(self, service: Service, add: impl FnOnce(Services) -> Services) {
        let serves = crate::add_log(add(self.guarded(Some(service.clone()))), service.clone())
            .with_kafka(crate::kafka::server(service.clone()));
        let Endpoints { stage, services, healthy, .. } = self;
        services.send(crate::grpc::add_standard(serves, Some(&service), healthy.subscribe()));
        crate::grpc::spawn_health(service.clone(), healthy);
        #[cfg(feature = "http")]
        drop(seedlog_runtime::spawn(crate::http::sample_activity(service.clone())));
        stage.send(Stage::Serving(service));
    }

    /// What a gRPC listener serves.
    pub fn services(&self) -> watch::Receiver<Services> {
        self.services.subscribe()
    }

    /// What an HTTP listener serves.
    pub fn stage(&self) -> watch::Receiver<Stage> {
        self.stage.subscribe()
    }
}
