//! What log lines look like, and what they never contain.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{Node, SOON, must, run};
use crate::fixtures::wait::within;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::Value;

#[test]
fn a_service_whose_log_a_program_collects_writes_only_json_and_keeps_the_names_of_fields() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["--data-dir", dir.path().to_str().unwrap(), "--bootstrap", "--log", "debug"];
    let mut node = Node::agent(&args, &[("SEEDLOG_LOG_FORMAT", "auto")]);
    must(&["node", "log-level", "--addr", &node.rpc, "info"], b"");
    assert_eq!(node.terminate(), Some(0));
    let said = node.stderr();
    let lines: Vec<Value> =
        said.lines().map(|line| serde_json::from_str(line).unwrap_or_else(|_| panic!("{line}"))).collect();
    for line in &lines {
        assert!(["timestamp", "level", "message", "target"].iter().all(|name| line[name].is_string()), "{line}");
    }
    let changed = lines.iter().find(|line| line["message"] == "log levels changed").unwrap();
    assert!(changed["before"].as_str().unwrap().contains("debug"), "{changed}");
    assert!(changed["after"].as_str().unwrap().contains("info"), "{changed}");
}

#[test]
fn no_line_contains_the_value_or_the_key_of_a_record_at_any_level() {
    const SECRET: &str = "recognisable";
    // At the level `trace`, the usual rate of heartbeats alone can overload an unoptimised node.
    let cluster = Cluster::start(&["--heartbeat-ms", "1000"]);
    let addr = |number| cluster.text(number, "rpc_addr");
    must(&["node", "log-level", "--all", "--addr", addr(0), "trace", "openraft=trace"], b"");
    for number in 0..3 {
        let keyed = ["produce", "--addr", addr(number), "--key", &format!("{SECRET} key")];
        must(&keyed, format!("a {SECRET} value\n").as_bytes());
        // Refused requests have values, too.
        assert!(!run(&["produce", "--addr", addr(number), "--expect-offset", "0"], SECRET.as_bytes()).status.success());
        let value = BASE64_STANDARD.encode(SECRET);
        within(SOON, || cluster.produce(number, &value));
        for body in
            [format!(r#"{{"record":{{"value":"{value}"}},"x":1}}"#), format!(r#"{{"record":{{"value":"{SECRET}!"}}}}"#)]
        {
            assert_eq!(cluster.http(number, "POST", "/v1/topics/default/records", &body).status, 400);
        }
        must(&["consume", "--addr", addr(number)], b"");
        assert_eq!(cluster.http(number, "GET", "/v1/topics/default/records?offset=0", "").status, 200);
    }
    // All nodes have applied the records.
    let last = |number| cluster.http(number, "GET", "/v1/topics/default/records?offset=5&wait_ms=10000", "").status;
    within(SOON, || (0..3).all(|number| last(number) == 200).then_some(()));

    let logged = cluster.stderr();
    assert!(logged.contains("TRACE") && logged.contains("openraft"), "{} bytes", logged.len());
    let numbers = SECRET.bytes().map(|byte| byte.to_string()).collect::<Vec<_>>().join(", ");
    let hex: String = SECRET.bytes().map(|byte| format!("{byte:02x}")).collect();
    for form in [SECRET, &BASE64_STANDARD.encode(SECRET), &numbers, &hex] {
        let line = logged.lines().find(|line| line.contains(form));
        assert_eq!(line, None, "a line has the value as {form:?}");
    }
}
