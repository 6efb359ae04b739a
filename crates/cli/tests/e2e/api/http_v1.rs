//! The HTTP API below `/v1/`, used as with curl.

use crate::fixtures::node::{Node, must, text};
use serde_json::{Value, json};

const DEFAULT: &str = "/v1/topics/default";
const RECORDS: &str = "/v1/topics/default/records";

fn get(node: &Node, path: &str) -> (u16, Value) {
    let answer = node.curl("GET", path, "");
    (answer.status, serde_json::from_str(&answer.body).unwrap_or_else(|_| panic!("{path}: {answer:?}")))
}

fn send(node: &Node, method: &str, path: &str, body: &Value) -> (u16, Value) {
    let answer = node.curl(method, path, &body.to_string());
    (answer.status, serde_json::from_str(&answer.body).unwrap_or_else(|_| panic!("{path}: {answer:?}")))
}

#[test]
fn a_record_with_everything_comes_back_as_it_went_in_also_over_grpc() {
    let node = Node::start_with(&[]);
    let record = json!({"value": "aGk=", "key": "aw==", "headers": [{"name": "n", "value": "/w=="}], "timestamp_ms": -5,
        "type": 7});
    let batch = json!({"records": [record, {"value_text": "zwei ü", "key_text": "ß"}]});
    assert_eq!(
        send(&node, "POST", RECORDS, &batch),
        (200, json!({"offset": 0, "count": 2, "repeated": false, "partition": 0, "topic_id": 0}))
    );

    let (status, page) = get(&node, "/v1/topics/default/records?offset=0");
    assert_eq!((status, &page["next_offset"]), (200, &json!(2)));
    let first = &page["records"][0];
    for (name, value) in record.as_object().unwrap() {
        assert_eq!(&first[name], value, "{name}");
    }
    assert!(first["append_time_ms"].as_i64() <= page["records"][1]["append_time_ms"].as_i64());
    let second = &get(&node, "/v1/topics/default/records?offset=1&values=text").1["records"][0];
    assert_eq!([&second["value_text"], &second["key_text"]], ["zwei ü", "ß"]);
    assert_eq!(text(&must(&["consume", "--addr", &node.rpc], b"")), "hi\nzwei ü\n");
    // The records of a response can be sent back to the node.
    assert_eq!(send(&node, "POST", RECORDS, &json!({"record": first})).1["offset"], 2);
}

#[test]
fn the_query_chooses_the_start_and_the_number_of_records() {
    let node = Node::start_with(&[]);
    let values: Vec<Value> = (0..150).map(|number| json!({"value_text": number.to_string()})).collect();
    assert_eq!(send(&node, "POST", RECORDS, &json!({"records": values})).0, 200);
    let offsets = |query: &str| {
        let (status, page) = get(&node, &format!("/v1/topics/default/records{query}"));
        assert_eq!(status, 200, "{page}");
        let records = page["records"].as_array().unwrap();
        let offset = |record: &Value| record["offset"].as_u64().unwrap();
        assert_eq!(page["next_offset"], offset(records.last().unwrap()) + 1);
        (offset(&records[0]), records.len())
    };
    assert_eq!(offsets(""), (0, 100), "without a word about it");
    assert_eq!(offsets("?start=earliest&max_records=3"), (0, 3));
    assert_eq!(offsets("?offset=140"), (140, 10));
    assert_eq!(offsets("?offset=140&max_bytes=1"), (140, 1), "one record always");
    assert_eq!(offsets("?start=time&start_time_ms=0&max_records=1"), (0, 1));
    let (status, nothing) = get(&node, "/v1/topics/default/records?start=latest");
    assert_eq!((status, &nothing["error"]["asked"]), (404, &json!(150)));
}

#[test]
fn a_miss_waits_for_the_record_if_it_is_asked_to() {
    let node = Node::start_with(&[]);
    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| get(&node, "/v1/topics/default/records?offset=0&wait_ms=60000&values=text"));
        assert_eq!(send(&node, "POST", RECORDS, &json!({"record": {"value_text": "at last"}})).0, 200);
        let (status, page) = waiting.join().unwrap();
        assert_eq!((status, &page["records"][0]["value_text"]), (200, &json!("at last")));
    });
    // A client that follows the log asks again. Without a wait, a record that is not there is an error.
    assert_eq!(
        get(&node, "/v1/topics/default/records?offset=1&wait_ms=1"),
        (200, json!({"records": [], "next_offset": 1, "topic_id": 0}))
    );
    let (status, missing) = get(&node, "/v1/topics/default/records?offset=1");
    assert_eq!((status, &missing["error"]["reason"]), (404, &json!("OFFSET_OUT_OF_RANGE")));
}

#[test]
fn a_produce_sent_again_happens_once_and_its_conditions_are_held() {
    let node = Node::start_with(&[]);
    let produce = |body: Value| send(&node, "POST", RECORDS, &body);
    let record = json!({"value": ""});
    let registered: Value = serde_json::from_str(&node.curl("POST", "/v1/producers", "").body).unwrap();
    let id = registered["producer_id"].as_str().unwrap();
    let by_p = |sequence: u64| json!({"record": record, "producer_id": id, "sequence": sequence});
    assert_eq!(produce(by_p(0)).1, json!({"offset": 0, "count": 1, "repeated": false, "partition": 0, "topic_id": 0}));
    assert_eq!(produce(by_p(0)).1, json!({"offset": 0, "count": 1, "repeated": true, "partition": 0, "topic_id": 0}));

    let refused = |body: Value| {
        let (status, answer) = produce(body);
        let error = answer["error"].as_object().unwrap().clone();
        (status, error["code"].as_str().unwrap().to_owned(), Value::Object(error))
    };
    let (status, code, gap) = refused(by_p(9));
    assert_eq!((status, code.as_str()), (412, "FAILED_PRECONDITION"));
    assert_eq!([&gap["sequence"], &gap["expected"]], [9, 1]);
    assert_eq!(produce(by_p(1)).1["offset"], 1);
    let (status, _, old) = refused(json!({"records": [record, record], "producer_id": id, "sequence": 0}));
    assert_eq!((status, &old["reason"], &old["expected"]), (412, &json!("SEQUENCE_TOO_OLD"), &json!(2)));
    let described = get(&node, &format!("{DEFAULT}?producer_id={id}")).1;
    assert_eq!(described["producer"], json!([{"epoch": 0, "next_sequence": 2}]));
    let (status, _, unknown) = refused(json!({"record": record, "producer_id": "7", "sequence": 0}));
    assert_eq!((status, &unknown["reason"], &unknown["id"]), (412, &json!("PRODUCER_FORGOTTEN"), &json!("7")));

    let (status, code, other) = refused(json!({"record": record, "expected_offset": 0}));
    assert_eq!((status, code.as_str(), &other["next"]), (409, "ABORTED", &json!(2)));
    assert_eq!(produce(json!({"record": record, "expected_offset": 2})).1["offset"], 2);

    let fence = |token: u64| send(&node, "PATCH", DEFAULT, &json!({"fencing_token": token, "token_required": true}));
    assert_eq!(fence(5).1["fencing_token"], 5);
    assert_eq!(fence(4).0, 412);
    let (status, _, fenced) = refused(json!({"record": record, "fencing_token": 4}));
    assert_eq!((status, &fenced["given"], &fenced["current"]), (412, &json!(4), &json!(5)));
    let (status, _, none) = refused(json!({"record": record}));
    assert_eq!((status, &none["current"]), (412, &json!(5)));
    assert_eq!(node.curl("POST", "/", r#"{"record":{"value":""}}"#).status, 412);
    assert_eq!(produce(json!({"record": record, "fencing_token": 5})).1["offset"], 3);
}

#[test]
fn trimmed_records_are_gone_and_the_error_names_the_valid_offsets() {
    let node = Node::start_with(&[]);
    let values = vec![json!({"value": ""}); 5];
    assert_eq!(send(&node, "POST", RECORDS, &json!({"records": values})).0, 200);
    assert_eq!(
        send(&node, "POST", "/v1/topics/default/trim", &json!({"first_offset": 3})),
        (200, json!({"first_offset": 3}))
    );
    let (status, gone) = get(&node, "/v1/topics/default/records?offset=2");
    let error = &gone["error"];
    assert_eq!((status, [&error["asked"], &error["first"], &error["next"]]), (404, [&json!(2), &json!(3), &json!(5)]));
    assert_eq!(get(&node, "/v1/topics/default/tail?offset=2"), (status, gone));
    assert_eq!(get(&node, RECORDS).1["records"][0]["offset"], 3);
}

#[test]
fn a_topic_is_created_changed_used_and_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let node =
        Node::agent(&["--data-dir", dir.path().to_str().unwrap(), "--bootstrap", "--auto-create-topics=false"], &[]);
    let orders = "/v1/topics/orders";
    let records = "/v1/topics/orders/records";
    let refusal = |(status, answer): (u16, Value)| format!("{status} {}", answer["error"]["reason"].as_str().unwrap());
    assert_eq!(refusal(send(&node, "POST", records, &json!({"record": {"value": ""}}))), "404 UNKNOWN_TOPIC");
    let id = &send(&node, "PUT", orders, &json!({"partitions": 2, "age_ms_max": 3_600_000})).1["id"];
    assert_eq!(refusal(send(&node, "PUT", orders, &json!({}))), "409 TOPIC_EXISTS");
    assert_eq!(refusal(send(&node, "PATCH", orders, &json!({"partitions": 1}))), "412 TOPIC_REFUSED");
    let changed = send(&node, "PATCH", orders, &json!({"partitions": 3, "bytes_max": 1 << 30})).1;
    assert_eq!([&changed["age_ms_max"], &changed["bytes_max"]], [3_600_000, 1 << 30]);
    assert_eq!(get(&node, "/v1/topics").1["topics"][1], changed);

    assert_eq!(&send(&node, "POST", records, &json!({"record": {"value": ""}, "partition": 2})).1["topic_id"], id);
    assert_eq!(get(&node, &format!("{records}?partition=2")).1["records"][0]["partition"], 2);
    assert_eq!(refusal(get(&node, records)), "400 PARTITION_REQUIRED");
    assert_eq!(refusal(get(&node, &format!("{records}?partition=3"))), "404 UNKNOWN_PARTITION");
    assert_eq!(get(&node, "/v1/topics/oders/tail").1["error"]["similar"], "orders");
    send(&node, "POST", "/v1/topics/orders/trim", &json!({"partition": 2, "first_offset": 1}));
    assert_eq!(get(&node, orders).1["partitions"][2]["first_offset"], 1);

    assert_eq!(node.curl("DELETE", DEFAULT, "").status, 412);
    assert_eq!(["DELETE", "PUT"].map(|method| node.curl(method, orders, "").status), [200, 200]);
    assert_eq!(refusal(get(&node, &format!("{records}?topic_id={id}"))), "404 TOPIC_DELETED");
    let cluster = node.ready["cluster_id"].as_str().unwrap();
    let resumed =
        node.http(format!("GET {orders}/tail HTTP/1.0\r\nLast-Event-ID: 0@{cluster}/{id}/\r\n\r\n").as_bytes());
    assert_eq!(resumed.error()["reason"], "TOPIC_DELETED");
}

#[test]
fn the_servers_equal_those_that_the_command_prints() {
    let node = Node::start_with(&[]);
    let (status, servers) = get(&node, "/v1/servers");
    assert_eq!((status, &servers["servers"][0]["role"]), (200, &json!("leader")));
    let printed = must(&["status", "--output", "json", "--addr", &node.rpc], b"");
    let printed = &serde_json::from_slice::<Value>(&printed).unwrap()["members"][0];

    // Between the two calls, the leader may commit entries of its own, and other programs may use the disk.
    let can_change = |name: &str| name.ends_with("_index") || ["disk_free_bytes", "sync_us"].contains(&name);
    for (name, value) in servers["servers"][0].as_object().unwrap() {
        assert!(printed.get(name).is_some_and(|it| it == value || can_change(name)), "{name}: {value} {printed}");
    }
    assert_eq!(servers["non_members"], json!([]));
}

#[test]
fn a_node_that_serves_is_live_and_ready() {
    let node = Node::start_with(&[]);
    assert_eq!(get(&node, "/livez"), (200, json!({"status": "live"})));
    assert_eq!(get(&node, "/readyz"), (200, json!({"status": "ready"})));
}

#[test]
fn bad_input_is_answered_with_the_mistake_and_its_place() {
    let node = Node::start_with(&[]);
    let large = "A".repeat((1 << 20) + 1);
    let many = vec![json!({"value_text": "x".repeat(1 << 20)}); 5];
    let record = json!({"value": ""});
    let posts = [
        (json!({}), 400, "nothing to produce: neither record nor records is set"),
        (json!({"record": record, "records": [record]}), 400, "both record and records are set"),
        (json!({"records": [record, {"value": "!"}]}), 400, "records[1].value is not valid base64"),
        (json!({"record": {"value": "", "colour": 1}}), 400, "unknown field `colour`"),
        (json!({"record": record, "sequence": 0}), 400, "sequence is set without producer_id"),
        (json!({"record": record, "producer_id": "7"}), 400, "producer_id is set without sequence"),
        (json!({"record": record, "producer_id": "p"}), 400, "producer_id is not an id"),
        (json!({"record": {"value_text": large}}), 413, "record 0 has 1048577 bytes, the limit is 1048576"),
        (json!({"records": many}), 413, "the limit is 4194304"),
        (json!([record]), 400, "invalid type: sequence, expected an object at line 1, column 0"),
    ];
    for (body, status, wanted) in posts {
        let answer = node.curl("POST", RECORDS, &body.to_string());
        let error = answer.error();
        assert_eq!((answer.status, error["code"].as_str()), (status, Some("INVALID_ARGUMENT")), "{wanted}: {error}");
        assert!(error["message"].as_str().unwrap().contains(wanted), "{wanted}: {error}");
        assert!(error["reason"].is_string(), "{wanted}: {error}");
    }
    // The node refuses the request because of its content length, without reading the body.
    let announced = node
        .http(b"PUT /v1/topics/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9000000\r\nConnection: close\r\n\r\n");
    let error = announced.error();
    assert_eq!((announced.status, [&error["bytes"], &error["max"]]), (413, [&json!(9_000_000), &json!(8 << 20)]));
    let gets = [
        ("/v1/topics/default/records?ofset=1", "there is no query parameter \"ofset\": this path takes topic_id,"),
        ("/v1/topics/default/records?offset=-1", "offset is \"-1\", it must be an integer from 0 to"),
        (
            "/v1/topics/default/records?max_records=0",
            "max_records is \"0\", it must be an integer from 1 to 4294967295",
        ),
        ("/v1/topics/default/records?wait_ms=soon", "wait_ms is \"soon\""),
        ("/v1/topics/default/records?offset=1&offset=2", "offset is given more than once"),
        ("/v1/topics/default/records?values=hex", "values is \"hex\", it must be base64 or text"),
        ("/v1/topics/default/tail?start=time", "start=time is given without start_time_ms"),
        ("/v1/topics/default/tail?max_records=1", "there is no query parameter \"max_records\""),
        ("/livez?verbose", "there is no query parameter \"verbose\": this path takes none"),
    ];
    for (path, wanted) in gets {
        let answer = node.curl("GET", path, "");
        let error = answer.error();
        assert_eq!((answer.status, error["code"].as_str()), (400, Some("INVALID_ARGUMENT")), "{path}: {error}");
        assert!(error["message"].as_str().unwrap().contains(wanted), "{path}: {error}");
    }
    // A request of the API of chapter 1, sent to a wrong path.
    let asked = node.curl("GET", RECORDS, r#"{"offset":3}"#);
    assert_eq!((asked.status, asked.error()["reason"].as_str()), (400, Some("BODY_UNASKED")));
    assert!(node.curl("GET", "/v2/records", "").error()["message"].as_str().unwrap().contains("/v1/topics"));
    for (method, path, allow) in [
        ("DELETE", RECORDS, "allow: get, head, post"),
        ("PUT", "/v1/producers", "allow: post"),
        ("HEAD", "/v1/topics/default/trim", "allow: post"),
    ] {
        let answer = node.curl(method, path, "");
        assert!(answer.status == 405 && answer.head.contains(allow), "{answer:?}");
    }
    assert_eq!(get(&node, DEFAULT).1["partitions"][0]["next_offset"], 0, "nothing of it went in");
}

#[test]
fn a_request_keeps_the_settings_that_it_leaves_out() {
    let node = Node::start_with(&[]);
    for (change, wanted) in [
        (json!({"fencing_token": 1, "token_required": true}), json!([1, true, 0, 0])),
        (json!({"fencing_token": 2}), json!([2, true, 0, 0])),
        (json!({"age_ms_max": 60_000}), json!([2, true, 60_000, 0])),
        (json!({"bytes_max": 9}), json!([2, true, 60_000, 9])),
        (json!({"age_ms_max": 0}), json!([2, true, 0, 9])),
    ] {
        let topic: Value =
            serde_json::from_str(&node.curl("PATCH", "/v1/topics/default", &change.to_string()).body).unwrap();
        let settings = ["fencing_token", "token_required", "age_ms_max", "bytes_max"].map(|name| &topic[name]);
        assert_eq!(json!(settings), wanted, "after {change}");
    }
}

#[test]
fn head_gets_the_headers_of_get() {
    let node = Node::start_with(&[]);
    for path in ["/readyz", "/v1/topics/default/records", "/v1/openapi.json"] {
        let head = node.curl("HEAD", path, "");
        let get = node.curl("GET", path, "");
        assert_eq!((head.status, &*head.body), (get.status, ""), "{path}");
        assert!(head.head.contains(&format!("content-length: {}", get.body.len())), "{head:?}");
    }
    let tail = node.curl("HEAD", "/v1/topics/default/tail", "");
    assert!(tail.status == 200 && tail.head.contains("x-accel-buffering: no"), "{tail:?}");
}
