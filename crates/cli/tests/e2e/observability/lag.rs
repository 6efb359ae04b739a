//! The lag of consumer groups in the CLI, in the HTTP API and in the metrics.

use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::Node;
use crate::fixtures::user::User;
use seedlog_client::kafka::consumer::{Assignment, PROTOCOL_TYPE};
use seedlog_client::kafka::messages::{
    ByTopic, GroupProtocol, JoinGroupRequest, JoinGroupResponse, MemberAssignment, SyncGroupRequest,
};
use seedlog_client::kafka::{Api, Connection, ErrorCode};
use seedlog_client::{Cluster, CommitOffsetsRequest, Dialer, PartitionOffset, TopicOffsets};
use serde_json::json;

/// Makes a member of the group `g` that has the three partitions of the topic `t`, and commits nothing.
async fn join(connection: &mut Connection) -> JoinGroupResponse {
    // In these versions, one request is enough to join.
    connection.limit_version(Api::JoinGroup, 3);
    connection.limit_version(Api::SyncGroup, 3);
    let join = JoinGroupRequest {
        group: "g".into(),
        session_timeout_ms: 300_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: PROTOCOL_TYPE.into(),
        protocols: vec![GroupProtocol { name: "range".into(), ..Default::default() }],
        ..Default::default()
    };
    let joined = connection.call(&join).await.unwrap();

    let topics = vec![ByTopic { name: "t".into(), partitions: vec![0, 1, 2] }];
    let assignment = Assignment { topics, ..Default::default() }.to_bytes();
    let sync = SyncGroupRequest {
        group: "g".into(),
        generation: joined.generation,
        member_id: joined.member_id.clone(),
        assignments: vec![MemberAssignment { member_id: joined.member_id.clone(), assignment }],
        ..Default::default()
    };
    assert_eq!(connection.call(&sync).await.unwrap().error, ErrorCode::NONE);
    joined
}

async fn commit_first_record(node: &Node, member: &JoinGroupResponse, partition: u32) {
    let partitions = vec![PartitionOffset { partition, offset: 1, ..Default::default() }];
    let request = CommitOffsetsRequest {
        group: "g".into(),
        topics: vec![TopicOffsets { topic: "t".into(), partitions, ..Default::default() }],
        member_id: member.member_id.clone(),
        generation: member.generation.cast_unsigned(),
        ..Default::default()
    };
    Cluster::connect([&node.rpc]).unwrap().commit_offsets(request).await.unwrap();
}

#[tokio::test]
async fn a_partition_without_a_commit_lags_by_all_its_records() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic create t --partitions 3");
    user.must("produce -t t -p 0 -m a");
    user.must("produce -t t -p 1 -m b -m c -m d");
    let mut connection = Connection::open(&Dialer::default(), &node.rpc).await.unwrap();
    let member = join(&mut connection).await;

    let check = |lag: u32, uncommitted: u32, in_list: &str, in_description: &str| {
        let listed = node.get_json("/v1/groups")["groups"][0].take();
        for group in [listed, node.get_json("/v1/groups/g"), user.json("group describe g")] {
            assert_eq!((&group["lag"], &group["uncommitted_partitions"]), (&json!(lag), &json!(uncommitted)));
        }
        assert_eq!(user.must("group list").lines().nth(1).unwrap().split_whitespace().nth(3), Some(in_list));
        assert!(user.must("group describe g").contains(&format!("lag         {in_description}")));

        let metrics = Metrics::of(&node.http).unwrap();
        assert_eq!(metrics.get(r#"group_lag_records{group="g",topic="t"}"#), f64::from(lag));
        assert_eq!(metrics.get(r#"group_uncommitted_partitions{group="g",topic="t"}"#), f64::from(uncommitted));
    };
    check(4, 2, "4", "up to 4 records: no committed offset in 2 partitions");
    commit_first_record(&node, &member, 0).await;
    check(3, 1, "3", "up to 3 records");
    commit_first_record(&node, &member, 1).await;
    check(2, 0, "2", "2 records");
}

#[test]
fn the_groups_of_a_topic_are_listed_with_their_lag_in_this_topic() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("produce -t orders -m a -m b");
    user.must("produce -t bills -m c");
    for (group, topic) in [("both", "orders"), ("both", "bills"), ("other", "bills")] {
        let body = json!({"offsets": [{"topic": topic, "partition": 0, "offset": 0}]}).to_string();
        assert_eq!(node.curl("PUT", &format!("/v1/groups/{group}/offsets"), &body).status, 200);
    }

    let lags = |path: &str| -> Vec<_> {
        let list = node.get_json(path);
        list["groups"].as_array().unwrap().iter().map(|group| json!([group["name"], group["lag"]])).collect()
    };
    assert_eq!(lags("/v1/groups"), [json!(["both", 3]), json!(["other", 1])]);
    assert_eq!(lags("/v1/groups?topic=orders"), [json!(["both", 2])]);
}
