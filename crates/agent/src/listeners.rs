//! The gRPC and HTTP listeners of a node. They serve from the moment they are bound.

use crate::config::Config;
use crate::error::StartError;
use seedlog_raft::NodeStopSignal;
use seedlog_runtime::rpc::{Listener, PortRole};
use seedlog_runtime::{JoinHandle, clock};
use seedlog_server::{Endpoints, StopSignal};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// How long a stopping node waits for open requests. This is slightly longer than the gRPC listener's own limit, so
/// that the listener normally ends by itself.
const DRAIN_MAX: Duration = seedlog_runtime::rpc::DRAIN_MAX.saturating_add(Duration::from_millis(500));

/// Listeners that are bound and do not serve yet.
pub struct BoundListeners {
    rpc: Listener,
    /// Serves the same as `rpc`, but only to clients.
    external: Option<Listener>,
    /// With TLS, HTTP/JSON is on the gRPC port.
    #[cfg(feature = "http")]
    has_tls: bool,
    #[cfg(feature = "http")]
    http: Option<seedlog_server::http::HttpListener>,
}

impl BoundListeners {
    pub async fn bind(config: &Config) -> Result<BoundListeners, StartError> {
        // This port is bound first, so that the system cannot choose its number for a port 0.
        let external = match config.external_addr() {
            Some(addr) => Some(bind_rpc(config, "external clients", addr, PortRole::External).await?),
            None => None,
        };
        let role = if external.is_some() { PortRole::Internal } else { PortRole::Shared };
        let rpc = bind_rpc(config, "gRPC", config.rpc_addr, role).await?;

        #[cfg(feature = "http")]
        let http = match config.http_addr {
            Some(addr) => {
                let http = seedlog_server::http::HttpListener::bind(addr, &config.http_hosts).await;
                Some(http.map_err(|error| StartError::Listen { what: "HTTP", addr, error })?)
            }
            None => None,
        };
        Ok(BoundListeners {
            rpc,
            external,
            #[cfg(feature = "http")]
            has_tls: config.tls.is_some(),
            #[cfg(feature = "http")]
            http,
        })
    }

    /// The gRPC address that other nodes and clients use.
    pub fn advertised_rpc_addr(&self, config: &Config) -> String {
        let rpc_addr = self.rpc.local_addr();
        let Some(host) = &config.rpc_advertised else { return rpc_addr.to_string() };
        match host.parse::<IpAddr>() {
            // An IPv6 address needs brackets.
            Ok(ip) => SocketAddr::new(ip, rpc_addr.port()).to_string(),
            Err(_) => format!("{host}:{}", rpc_addr.port()),
        }
    }

    /// Serves `endpoints` until [`Listeners::closing`] is set. The panic of a listener raises `node_stop`.
    pub fn serve(self, endpoints: &Endpoints, node_stop: &NodeStopSignal) -> Listeners {
        let closing = StopSignal::default();
        let rpc_addr = self.rpc.local_addr();
        let mut tasks = Vec::new();
        for rpc in [Some(self.rpc), self.external].into_iter().flatten() {
            #[cfg(feature = "http")]
            let rpc =
                if self.has_tls { rpc.with_http(seedlog_server::http::on_tls_port(endpoints.stage())) } else { rpc };
            let services = endpoints.services();
            let stop = closing.clone();
            tasks.push(node_stop.spawn_essential("gRPC listener", async move {
                if let Err(error) = rpc.serve_current(services, Box::pin(async move { stop.wait().await })).await {
                    tracing::error!(%error, "the gRPC server has stopped");
                }
            }));
        }

        #[cfg(feature = "http")]
        let http_addr = self.http.map(|http| {
            let addr = http.local_addr();
            tasks.push(node_stop.spawn_essential("HTTP listener", http.serve(endpoints.stage(), closing.clone())));
            addr
        });
        #[cfg(not(feature = "http"))]
        let http_addr = None;

        Listeners {
            rpc_addr,
            http_addr,
            tasks,
            closing,
            #[cfg(feature = "http")]
            stage: endpoints.stage(),
        }
    }
}

async fn bind_rpc(
    config: &Config,
    what: &'static str,
    addr: SocketAddr,
    role: PortRole,
) -> Result<Listener, StartError> {
    let listener =
        Listener::bind(addr).await.map_err(|error| StartError::Listen { what, addr, error })?.with_role(role);
    Ok(match &config.tls {
        Some(tls) => listener.with_tls(tls.clone()),
        None => listener,
    })
}

/// The running listeners, which serve until `closing` is set. A stopping node first tells its services to stop, and
/// sets `closing` only later, because it must still respond to its peers while it transfers the leadership or leaves
/// the cluster.
pub struct Listeners {
    pub rpc_addr: SocketAddr,
    pub http_addr: Option<SocketAddr>,
    pub tasks: Vec<JoinHandle<()>>,
    pub closing: StopSignal,
    /// What the listeners serve.
    #[cfg(feature = "http")]
    pub stage: seedlog_runtime::watch::Receiver<seedlog_server::NodeStage>,
}

impl Listeners {
    /// Stops the listeners and frees their ports.
    pub async fn stop(self) {
        self.closing.set();
        drain(self.tasks).await;
    }
}

/// Waits for open requests, but no longer than [`DRAIN_MAX`].
pub async fn drain(tasks: Vec<JoinHandle<()>>) {
    for task in tasks {
        let abort = task.abort_handle();
        if clock::timeout(DRAIN_MAX, task).await.is_err() {
            tracing::warn!("requests that were still open after {DRAIN_MAX:?} were cut off");
            abort.abort();
        }
    }
}
