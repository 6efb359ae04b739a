//! `seedlog node log-level` changes what a running node logs.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{Node, SOON, must, run, text};
use crate::fixtures::wait::within;

#[test]
fn a_level_changes_while_the_node_runs_and_the_change_is_one_line() {
    let node = Node::start_with(&["--log", "warn"]);
    let level = |args: &[&str]| text(&must(&[&["node", "log-level", "--addr", &node.rpc], args].concat(), b""));
    assert!(level(&[]).contains("warn") && level(&[]).contains("openraft=off"), "{}", level(&[]));
    let changes = || node.stderr().lines().filter(|line| line.contains("log levels changed")).count();
    assert_eq!(changes(), 0);

    let after = level(&["seedlog_server=debug,INFO"]);
    assert!(after.contains("seedlog_server=debug") && after.contains("info"), "{after}");
    assert_eq!(changes(), 1, "{}", node.stderr());
    let answer = node.curl("PUT", "/v1/log-level", r#"{"levels":["error"]}"#);
    assert_eq!(answer.status, 200, "{answer:?}");
    assert_eq!(changes(), 2, "{}", node.stderr());
    let shown = node.curl("GET", "/v1/log-level", "");
    assert!(shown.body.contains("seedlog_server=debug") && shown.body.contains("error"), "{shown:?}");

    let refused = run(&["node", "log-level", "--addr", &node.rpc, "info", "seedlog_raft=loud"], b"");
    assert_eq!(refused.status.code(), Some(1));
    let said = text(&refused.stderr);
    assert!(said.contains("\"loud\" is not a log level; the levels are off, error, warn"), "{said}");
    let refused = node.curl("PUT", "/v1/log-level", r#"{"levels":["seedlog_rafft=info"]}"#);
    assert_eq!((refused.status, &refused.error()["reason"]), (400, &"MALFORMED".into()), "{refused:?}");
    assert_eq!(node.curl("GET", "/v1/log-level", "").body, shown.body);
}

#[test]
fn all_nodes_change_together() {
    let cluster = Cluster::start(&[]);
    let addr = cluster.text(1, "rpc_addr");
    let changed = must(&["node", "log-level", "--all", "--output", "json", "--addr", addr, "seedlog_raft=debug"], b"");
    let changed: Vec<serde_json::Value> = serde_json::from_slice(&changed).unwrap();
    let mut addrs: Vec<&str> = changed.iter().map(|node| node["rpc_addr"].as_str().unwrap()).collect();
    addrs.sort_unstable();
    assert_eq!(addrs, [0, 1, 2].map(|number| cluster.text(number, "rpc_addr")));
    assert!(changed.iter().all(|node| node["filter"].as_str().unwrap().contains("seedlog_raft=debug")), "{changed:?}");
}

#[test]
fn the_levels_of_all_changes_together_have_a_limit() {
    let node = Node::start_with(&[]);
    let set = |letter: &str, level: &str| {
        node.curl("PUT", "/v1/log-level", &format!(r#"{{"levels":["{}={level}"]}}"#, letter.repeat(1500)))
    };
    assert_eq!([set("a", "info").status, set("b", "info").status], [200, 200]);
    let refused = set("c", "info");
    assert!(refused.status == 400 && refused.body.contains("the limit is 4096"), "{refused:?}");
    let changed = set("a", "debug");
    assert!(changed.body.contains("aaa=debug") && !changed.body.contains("ccc"), "{changed:?}");
}

#[test]
fn the_request_log_has_a_line_for_each_call_while_it_is_on() {
    let node = Node::start_with(&[]);
    must(&["produce", "-m", "a", "--addr", &node.rpc], b"");
    must(&["node", "log-level", "requests=debug", "--addr", &node.rpc], b"");
    let trace_id = "4bf92f3577b34da6a3ce929d0e0e4736";
    let headers = format!("Host: localhost\r\ntraceparent: 00-{trace_id}-00f067aa0ba902b7-00\r\nConnection: close");
    node.http(format!("GET /v1/topics/default/records?offset=7 HTTP/1.1\r\n{headers}\r\n\r\n").as_bytes());
    let line = within(SOON, || node.stderr().lines().find(|line| line.contains(trace_id)).map(str::to_owned));
    for part in ["Consume", "address=127.0.0.1:", "OUT_OF_RANGE", "duration_us="] {
        assert!(line.contains(part), "{line}");
    }
    assert!(!node.stderr().contains("Produce"), "{}", node.stderr());
}
