//! What a node does when one of its tasks panics. The simulation, which catches no panic, lacks the feature `http`.
#![cfg(feature = "http")]

use crate::cluster::{SOON, until};
use seedlog_agent::{Agent, Config, StopReason};
use seedlog_api::v1::GetServersRequest;
use seedlog_api::v1::log_client::LogClient;
use seedlog_broker::Partition;
use seedlog_runtime::clock;
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::rpc::channel;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

const FIRST_STORE: &str = "00000000000000000000.store";

async fn start(disk: Arc<SimDisk>) -> Agent {
    let mut config = Config::new("/data".into(), ([127, 0, 0, 1], 0).into());
    config.log.segment_bytes_max = 4 << 10;
    let agent = Agent::start(config, disk).await.unwrap();
    clock::timeout(SOON, agent.node().monitor().ready()).await.unwrap().unwrap();
    agent
}

#[tokio::test]
async fn a_task_that_panics_while_it_reads_the_state_is_restarted_and_reported_and_the_node_serves_on() {
    static RUNS: AtomicU32 = AtomicU32::new(0);
    let agent = start(Arc::new(SimDisk::new(1))).await;
    agent.node().spawn_until_stopped("faulty", async |node| {
        let _state = node.applied();
        assert!(RUNS.fetch_add(1, Ordering::Relaxed) > 0, "a client's secret");
    });
    until("the task runs again", || RUNS.load(Ordering::Relaxed) == 2).await;
    Partition::of_default_topic(agent.node()).produce(vec!["a".into()]).await.unwrap();

    let mut client = LogClient::new(channel(&agent.rpc_addr().to_string()).unwrap());
    let servers = client.get_servers(GetServersRequest::default()).await.unwrap().into_inner().servers;
    assert!(servers[0].problems.contains(&"the task `faulty` has panicked once".to_owned()), "{servers:?}");
    let metrics = agent.metrics_page().await;
    let count = metrics.lines().find_map(|line| line.strip_prefix("seedlog_task_panics_total "));
    assert!(count.is_some_and(|count| count != "0"), "{metrics}");
    agent.shutdown().await;
}

#[tokio::test]
async fn a_panic_during_the_removal_of_files_stops_the_node() {
    let disk = Arc::new(SimDisk::new(2));
    let agent = start(disk.clone()).await;
    let partition = Partition::of_default_topic(agent.node());
    for _ in 0..20 {
        partition.produce(vec![vec![7; 500].into()]).await.unwrap();
    }

    disk.observe(Box::new(|event| assert!(event.operation != "remove" || !event.path.ends_with(FIRST_STORE))));
    // The node may stop before it responds.
    let _ = clock::timeout(SOON, partition.trim(20)).await;
    let reason = clock::timeout(SOON, agent.stopped()).await.expect("it stops by itself");
    assert_eq!(reason, StopReason::Failed("the task `file removal` has panicked".to_owned()));
    agent.shutdown().await;
}
