//! What the transports serve: a starting node, or the state of one whose log is open.

use crate::diagnostics::Diagnostics;
use crate::kafka::KafkaState;
#[cfg(feature = "http")]
use crate::metrics;
use crate::native::NativeState;
use crate::service::Service;
use seedlog_raft::RepairCounters;
use std::sync::Arc;

/// The state of a node that serves its clients. A transport gives each handler the parts that it needs.
#[derive(Clone)]
pub struct ServingNode {
    /// Has no caller.
    pub service: Service,
    pub native: Arc<NativeState>,
    pub kafka: Arc<KafkaState>,
    pub diagnostics: Arc<Diagnostics>,
}

/// Whether the node is still starting or already serves requests.
#[derive(Clone)]
pub enum NodeStage {
    /// The log is not open yet.
    Starting {
        /// The reason why the node does not serve yet, as text for people.
        reason: String,
        rpc_addr: String,
        /// The progress of repairs during startup, for `/metrics`.
        counters: RepairCounters,
    },
    Serving(Arc<ServingNode>),
}

#[cfg(feature = "http")]
impl NodeStage {
    pub(crate) fn rpc_addr(&self) -> &str {
        match self {
            NodeStage::Starting { rpc_addr, .. } => rpc_addr,
            NodeStage::Serving(node) => node.service.rpc_addr(),
        }
    }

    /// The response to `GET /metrics`, in the OpenMetrics format.
    pub fn metrics_text(&self) -> futures_util::future::BoxFuture<'_, String> {
        Box::pin(async move {
            match self {
                NodeStage::Starting { counters, .. } => metrics::while_starting(counters).to_text(),
                NodeStage::Serving(node) => metrics::page(&node.service, &node.diagnostics).await.to_text(),
            }
        })
    }
}
