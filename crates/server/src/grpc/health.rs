//! `grpc.health.v1`: a node is serving exactly when `/readyz` returns 200. A watch that began before the log was open
//! continues afterwards.
//!
//! The simulation does not include this service.

use crate::diagnostics::readiness::unready_reasons;
use crate::service::Service;
use futures_util::StreamExt as _;
use futures_util::stream::{self, BoxStream};
use seedlog_api::v1::{admin_service_server, group_service_server, log_server};
use seedlog_runtime::rpc::Services;
use seedlog_runtime::{clock, select, watch};
use std::time::Duration;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, HealthServer};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

/// Readiness is polled, because some changes, such as the expiry of a certificate, trigger no event.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Adds the health service. `service` is `None` while the node is starting.
pub fn add_health(services: Services, service: Option<&Service>, serving: watch::Receiver<bool>) -> Services {
    services.add(HealthServer::new(HealthService { service: service.cloned(), serving }))
}

/// Publishes the node's readiness to `serving` until the node stops, and then publishes `false`.
pub async fn run(service: Service, serving: watch::Sender<bool>) {
    let checking = async {
        while service.monitor().stop_reason().is_none() {
            let is_ready = unready_reasons(&service).is_empty();
            serving.send_if_modified(|was_ready| std::mem::replace(was_ready, is_ready) != is_ready);
            clock::sleep(CHECK_INTERVAL).await;
        }
    };
    select! {
        () = service.stopping().wait() => {}
        () = checking => {}
    }
    serving.send(false);
}

struct HealthService {
    service: Option<Service>,
    /// What watchers are told. [`Health::check`] asks the node instead.
    serving: watch::Receiver<bool>,
}

impl HealthService {
    fn is_serving(&self) -> bool {
        self.service.as_ref().is_some_and(|service| unready_reasons(service).is_empty())
    }
}

/// Whether a health check may ask for this service name. The empty name stands for the whole server.
fn is_known(service: &str) -> bool {
    ["", log_server::SERVICE_NAME, admin_service_server::SERVICE_NAME, group_service_server::SERVICE_NAME]
        .contains(&service)
}

fn response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}

fn status(serving: bool) -> ServingStatus {
    if serving { ServingStatus::Serving } else { ServingStatus::NotServing }
}

#[tonic::async_trait]
impl Health for HealthService {
    type WatchStream = BoxStream<'static, Result<HealthCheckResponse, Status>>;

    async fn check(&self, request: Request<HealthCheckRequest>) -> Result<Response<HealthCheckResponse>, Status> {
        let service = &request.get_ref().service;
        if !is_known(service) {
            let name = log_server::SERVICE_NAME;
            let service = &service[..service.floor_char_boundary(100)];
            let message = format!("there is no service {service:?}; use {name:?}, or \"\" for the whole server");
            return Err(Status::not_found(message));
        }
        Ok(Response::new(response(status(self.is_serving()))))
    }

    async fn watch(&self, request: Request<HealthCheckRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let known = is_known(&request.get_ref().service);
        let later = changes(self.serving.clone());
        let now = stream::iter([self.is_serving()]);
        let statuses = now
            .chain(later)
            .map(move |serving| if known { status(serving) } else { ServingStatus::ServiceUnknown })
            // Sends only changes of the status.
            .scan(None, |last, status| {
                let has_changed = last.replace(status) != Some(status);
                std::future::ready(Some(has_changed.then_some(status)))
            })
            .filter_map(std::future::ready);
        Ok(Response::new(statuses.map(|status| Ok(response(status))).boxed()))
    }
}

/// Yields each new value. Ends when the sender is dropped, so that a stopping node does not wait for its watchers.
fn changes(serving: watch::Receiver<bool>) -> impl futures_util::Stream<Item = bool> + Send {
    stream::unfold(serving, async |mut serving| {
        serving.changed().await.ok()?;
        let now = *serving.borrow_and_update();
        Some((now, serving))
    })
}
