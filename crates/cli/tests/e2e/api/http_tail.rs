//! `/v1/topics/default/tail`: server-sent events, also with a slow reader and when the node stops.

use crate::fixtures::events::Events;
use crate::fixtures::node::{HttpResponse, Node, SOON};
use serde_json::json;
use std::io::Write;
use std::net::TcpStream;
use std::time::Instant;

fn produce(node: &Node, value: &str) {
    let body = json!({"record": {"value_text": value}});
    assert_eq!(node.curl("POST", "/v1/topics/default/records", &body.to_string()).status, 200);
}

#[test]
fn records_arrive_as_events_and_a_client_that_reconnects_continues() {
    let node = Node::start_with(&[]);
    produce(&node, "a");
    let mut events = Events::open(&node, "values=text", "");
    let first = events.next();
    assert_eq!((first.id, first.data["value_text"].as_str()), (Some(0), Some("a")));
    produce(&node, "b\r\nwith lines");
    let second = events.next();
    assert_eq!((second.id, second.data["value_text"].as_str()), (Some(1), Some("b\r\nwith lines")));
    drop(events);

    produce(&node, "c");
    let last_event = format!("Last-{}\r\n", Events::open(&node, "offset=1", "").line().replace("id:", "Event-ID:"));
    let request =
        format!("GET /v1/topics/default/tail HTTP/1.1\r\nHost: localhost\r\n{last_event}Connection: close\r\n\r\n");
    let elsewhere = Node::start_with(&[]).http(request.as_bytes());
    assert_eq!((elsewhere.status, elsewhere.error()["reason"].as_str()), (412, Some("OTHER_CLUSTER")));
    // A bookmark of another run, and one of an entry that does not exist.
    for other in [format!("{}/1-1-3", last_event.rsplit_once('/').unwrap().0), format!("{}00", last_event.trim())] {
        let refused = node.http(request.replace(last_event.trim(), &other).as_bytes());
        assert_eq!((refused.status, refused.error()["reason"].as_str()), (412, Some("OTHER_HISTORY")), "{other}");
    }
    let mut again = Events::open(&node, "values=text", &last_event);
    assert_eq!(again.next().data["value_text"], "c");
    // An offset past the log's end: the node waits for the record.
    let mut later = Events::open(&node, "offset=3", "");
    produce(&node, "d");
    assert_eq!(later.next().data["value"], "ZA==");
    assert_eq!(again.next().id, Some(3));

    let head =
        "GET /v1/topics/default/tail HTTP/1.1\r\nHost: localhost\r\nLast-Event-ID: last\r\nConnection: close\r\n\r\n";
    let refused = node.http(head.as_bytes());
    assert_eq!((refused.status, refused.error()["name"].as_str()), (400, Some("Last-Event-ID")));
}

#[test]
fn a_client_that_reconnects_before_its_first_record_misses_none() {
    let node = Node::start_with(&[]);
    for start in ["", "start=time&start_time_ms=0"] {
        let id = Events::open(&node, start, "").line();
        assert!(id.starts_with("id: 0@") && id.ends_with('/'), "{start}: {id}");
    }
    // The second time, the id has a bookmark, so that the node can notice another history.
    for (value, is_empty) in [("first", true), ("second", false)] {
        let last_event = Events::open(&node, "start=latest", "").line().replace("id:", "Last-Event-ID:");
        assert_eq!(last_event.ends_with('/'), is_empty, "{last_event}");
        produce(&node, value);
        let mut again = Events::open(&node, "start=latest&values=text", &format!("{last_event}\r\n"));
        assert_eq!(again.next().data["value_text"], value);
    }
}

#[test]
fn a_node_that_stops_ends_a_tail_with_an_event_that_says_so() {
    let mut node = Node::start_with(&[]);
    produce(&node, "a");
    let mut events = Events::open(&node, "", "");
    assert_eq!(events.next().id, Some(0));
    let asked = Instant::now();
    assert_eq!(node.terminate(), Some(0), "{}", node.stderr());
    assert!(asked.elapsed().as_secs() < 4, "a tail must not hold it: {:?}", asked.elapsed());
    let last = events.next();
    assert_eq!((last.id, last.name.as_deref()), (None, Some("error")));
    assert_eq!(last.data["error"]["reason"], "SHUTTING_DOWN");
    assert!(!events.rest().contains("data:"));
}

#[test]
fn a_reader_that_does_not_read_pins_no_memory_and_is_told_when_a_trim_overtakes_it() {
    let node = Node::start_with(&[]);
    let mut slow = Events::open(&node, "start=earliest", "");
    let batch = json!({"records": vec![json!({"value_text": "x".repeat(64 << 10)}); 32]}).to_string();
    let mut produced: u64 = 0;
    let resident_before = resident_bytes(&node);
    // Far more than sockets and buffers can hold: 96 MiB, and a third more as base64.
    while produced < 1536 {
        assert_eq!(node.curl("POST", "/v1/topics/default/records", &batch).status, 200);
        produced += 32;
    }
    let grown = resident_bytes(&node).saturating_sub(resident_before);
    // A node may always use 16 MiB for the newest entries and 32 MiB for requests in progress. One run on a busy machine
    // measured 65 MiB; the cause of the difference is not known. Unread records would take at least 96 MiB.
    assert!(grown < 80 << 20, "{grown} bytes more for a client that does not read");
    assert_eq!(
        node.curl("POST", "/v1/topics/default/trim", &json!({"first_offset": produced}).to_string()).status,
        200
    );

    let mut seen = 0;
    let last = loop {
        let event = slow.next();
        match event.id {
            Some(offset) => assert_eq!(offset, seen),
            None => break event,
        }
        seen += 1;
    };
    assert!(seen < produced, "all {seen} of them were sent ahead");
    let error = &last.data["error"];
    assert_eq!([&error["code"], &error["first"]], [&json!("OUT_OF_RANGE"), &json!(produced)]);
}

fn resident_bytes(node: &Node) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let line = status.lines().find(|line| line.starts_with("RssAnon:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() << 10
}

#[test]
fn a_request_that_is_half_sent_does_not_hold_a_stop() {
    let halves: [&[u8]; 4] = [
        b"",
        b"GET /v1/rec",
        b"POST /v1/topics/default/records HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{\"rec",
        b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\nGET /",
    ];
    let mut node = Node::start_with(&[]);
    let mut sockets: Vec<TcpStream> = halves
        .iter()
        .map(|half| {
            let mut socket = TcpStream::connect(&node.http).unwrap();
            socket.set_read_timeout(Some(SOON)).unwrap();
            socket.write_all(half).unwrap();
            socket
        })
        .collect();
    // This answer comes after the others, so all of them were read.
    assert_eq!(node.curl("GET", "/livez", "").status, 200);
    let asked = Instant::now();
    assert_eq!(node.terminate(), Some(0), "{}", node.stderr());
    assert!(asked.elapsed().as_secs() < 4, "it waited: {:?}", asked.elapsed());
    // The client whose body is incomplete gets the response that nothing was written.
    let refused = HttpResponse::read(&mut sockets[2]);
    assert_eq!((refused.status, refused.error()["reason"].as_str()), (503, Some("SHUTTING_DOWN")));
    assert!(refused.head.contains("retry-after: 1"), "{}", refused.head);
}
