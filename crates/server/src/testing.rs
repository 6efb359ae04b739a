//! A service without a network, for the tests of this crate.

use crate::limits::Limits;
use crate::service::{GossipView, Service};
use crate::stopping::StopSignal;
use seedlog_broker::{Broker, Partition};
use seedlog_raft::{Node, NodeConfig};
use seedlog_runtime::disk::{Disk as _, SimDisk};
use seedlog_trace::{Sampling, Tracer};
use std::sync::Arc;
use std::time::Duration;

/// Starts a single-node cluster on a simulated disk, writes one record, and returns its service.
pub async fn serving() -> Service {
    serving_from(&SimDisk::new(1)).await
}

pub async fn serving_from(disk: &SimDisk) -> Service {
    disk.create_dir_all("/raft/0".as_ref()).unwrap();
    let mut config = NodeConfig { scrub_bytes_per_s: 0, ..NodeConfig::new(0xA, 0xC, "127.0.0.1:8400") };
    config.log.segment_bytes_max = 4096;
    // Only calls of clients with a trace of their own are traced.
    config.tracer = Tracer::new(Sampling { ratio: "0".parse().unwrap(), slow: Duration::MAX }).0;
    let node = Node::start(Arc::new(disk.clone()), "/raft/0".into(), config).await.unwrap();
    node.monitor().ready().await.unwrap();
    Partition::of_default_topic(&node).produce(vec!["a record".into()]).await.unwrap();
    let rpc_addr = "127.0.0.1:8400".to_owned();
    let stopping = StopSignal::default();
    Service::new(Broker::start(node), 0xC, rpc_addr, Limits::default(), stopping, Box::new(GossipView::default), None)
}
