//! Nodes of several versions: what an older node cannot read never gets into the log.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{SOON, members, must, text};
use crate::fixtures::wait::within;
use seedlog_api::raft_v1::forward_response::Result as HttpResponse;
use seedlog_api::raft_v1::raft_client::RaftClient;
use seedlog_api::raft_v1::{FailureKind, ForwardRequest, Route};
use seedlog_runtime::rpc::channel;
use serde_json::Value;
use tokio::runtime::Runtime;

/// Sends the leader a call as a follower forwards it. Returns the leader's answer.
fn forward(to: &Value, from: &Value, command: bool, payload: &'static [u8]) -> Option<HttpResponse> {
    let id = |server: &Value| u64::from_str_radix(server["id"].as_str().unwrap(), 16).unwrap();
    let cluster_id = u128::from_str_radix(to["cluster_id"].as_str().unwrap(), 16).unwrap();
    let cluster_id = cluster_id.to_le_bytes().to_vec().into();
    let route = Some(Route { cluster_id, to: id(to), from: id(from), group: 0 });
    let payload_crc = seedlog_log::format::crc32c(payload);
    let request = ForwardRequest { route, id: 7, command, payload: payload.into(), payload_crc, trace: None };
    Runtime::new().unwrap().block_on(async {
        let mut client = RaftClient::new(channel(to["rpc_addr"].as_str().unwrap()).unwrap());
        let answers = client.forward(tokio_stream::iter([request])).await.unwrap();
        let answer = answers.into_inner().message().await;
        answer.ok().flatten().and_then(|answer| answer.result)
    })
}

#[test]
fn a_forwarded_call_that_only_a_later_version_can_read_is_refused_and_no_node_stops() {
    let cluster = Cluster::start(&[]);
    let status = || members(cluster.text(0, "rpc_addr"));
    let (leaders, followers): (Vec<Value>, Vec<Value>) =
        status().into_iter().partition(|member| member["is_leader"] == true);
    // An append to partition 0 with the unknown flag 64, and the unknown command 200.
    let calls: [(bool, &[u8], &str); 2] = [
        (false, &[64, 0, 0, 0, 0], "this version does not know the condition flags 64"),
        (true, &[200], "this version does not know the command 200"),
    ];
    for (command, payload, wanted) in calls {
        let answer = forward(&leaders[0], &followers[0], command, payload);
        // Without the refusal, the entry reaches the log of each node, and no node can apply it.
        assert!(cluster.produce(1, "YQ==").is_some(), "the cluster stopped after {answer:?}");
        let Some(HttpResponse::Failure(failure)) = answer else { panic!("{wanted}: {answer:?}") };
        assert_eq!((failure.kind(), failure.reason.as_str()), (FailureKind::Refused, wanted));
    }
    assert!(status().iter().all(|member| member["error"].is_null()), "{:?}", status());
}

#[test]
fn a_new_cluster_starts_at_the_newest_level() {
    let cluster = Cluster::start(&[]);
    let addr = ["--addr", cluster.text(2, "rpc_addr")];
    let has_level_8 = |member: &Value| (member["feature_level"] == 8) && (member["cluster_feature_level"] == 8);
    within(SOON, || members(addr[1]).iter().all(has_level_8).then_some(()));

    let raised = text(&must(&[&["cluster", "raise-level", "--yes"], &addr[..]].concat(), b""));
    assert_eq!(raised, "the cluster has feature level 8\n");
}
