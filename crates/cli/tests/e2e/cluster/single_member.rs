//! The responses of a single node about the cluster, through the command line and HTTP.

use crate::fixtures::node::{Node, must, run, text};
use serde_json::{Value, json};

fn json_of(node: &Node, args: &[&str]) -> Value {
    serde_json::from_slice(&must(&[args, &["--output", "json", "--addr", &node.rpc]].concat(), b"")).unwrap()
}

#[test]
fn the_servers_are_listed_with_the_leader() {
    let node = Node::start_with(&[]);
    let listed = json_of(&node, &["cluster", "nodes"]);
    let [server] = &listed.as_array().unwrap()[..] else { panic!("{listed}") };
    let id = server["id"].as_str().unwrap();
    assert_eq!([&server["is_leader"], &server["role"], &server["lag"]], [&json!(true), &json!("leader"), &json!(0)]);
    let shown = text(&must(&["cluster", "nodes", "--addr", &node.rpc], b""));
    let rows: Vec<Vec<&str>> = shown.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(rows[0], ["ID", "NAME", "ROLE", "ADDRESS", "LAG"]);
    assert_eq!((rows[1][0], rows[1][2], rows[1][3]), (id, "leader", node.rpc.as_str()), "{shown}");
    let status = text(&must(&["status", "--addr", &node.rpc], b""));
    assert!(status.starts_with("The cluster is healthy: ") && status.contains("  FREE "), "{status}");
}

#[test]
fn the_only_server_stays_a_member_and_leads() {
    let node = Node::start_with(&[]);
    let id = json_of(&node, &["cluster", "nodes"])[0]["id"].as_str().unwrap().to_owned();
    let unknown_id = "00000000000000ff";
    for (args, wanted) in [
        (&["cluster", "remove", "--yes", &id][..], "is the only voter"),
        (&["cluster", "transfer-leader"], "is the only voter"),
        (&["cluster", "remove", "--yes", unknown_id], "there is no node 00000000000000ff in this cluster"),
        (&["cluster", "transfer-leader", unknown_id], "there is no node 00000000000000ff in this cluster"),
        (&["cluster", "remove", "--yes", "node-7"], "no node has the id or the name \"node-7\"; the nodes are "),
    ] {
        let refused = run(&[args, &["--addr", &node.rpc]].concat(), b"");
        assert_eq!(refused.status.code(), Some(1), "{args:?}");
        assert!(text(&refused.stderr).contains(wanted), "{args:?}: {}", text(&refused.stderr));
        assert!(refused.stdout.is_empty());
    }
    assert_eq!(run(&["cluster", "remove", "--yes", "--addr", &node.rpc], b"").status.code(), Some(2));
    // The node already leads, so the command succeeds.
    assert_eq!(json_of(&node, &["cluster", "transfer-leader", &id])["id"], json!(id));
    must(&["produce", "--addr", &node.rpc], b"a\n");
}

#[test]
fn over_http_the_responses_are_the_same_with_their_facts() {
    let node = Node::start_with(&[]);
    let id = json_of(&node, &["cluster", "nodes"])[0]["id"].as_str().unwrap().to_owned();
    let unknown_id = "0000000000000011";
    for (path, body, status, reason) in [
        ("/v1/remove-server", json!({ "id": id }), 412, "LAST_VOTER"),
        ("/v1/remove-server", json!({ "id": unknown_id }), 404, "UNKNOWN_SERVER"),
        ("/v1/remove-server", json!({ "id": "node-1" }), 400, "BAD_SERVER_ID"),
        ("/v1/remove-server", json!({}), 400, "BAD_JSON"),
        ("/v1/transfer-leader", json!({}), 412, "LAST_VOTER"),
        ("/v1/transfer-leader", json!({ "id": "" }), 400, "BAD_SERVER_ID"),
        ("/v1/transfer-leader", json!({ "id": unknown_id }), 404, "UNKNOWN_SERVER"),
    ] {
        let answer = node.curl("POST", path, &body.to_string());
        let error = answer.error();
        assert_eq!((answer.status, error["reason"].as_str()), (status, Some(reason)), "{path} {body}: {error}");
        if reason != "BAD_JSON" {
            let about = if body == json!({}) { json!(id) } else { body["id"].clone() };
            assert_eq!(error["id"], about, "{path} {body}: {error}");
        }
    }
    let answer = node.curl("POST", "/v1/transfer-leader", &json!({ "id": id }).to_string());
    assert_eq!((answer.status, answer.body), (200, format!("{}\n", json!({ "id": id }))));
}
