//! seedlog takes what other tools send, and gives them what they need.

use crate::cluster::within;
use crate::node::{Node, SOON, must, text};

#[test]
fn head_gets_the_headers_of_get() {
    let node = Node::start_with(&[]);
    for path in ["/readyz", "/v1/topics/default/records", "/v1/openapi.json"] {
        let (head, get) = (node.curl("HEAD", path, ""), node.curl("GET", path, ""));
        assert_eq!((head.status, &*head.body), (get.status, ""), "{path}");
        assert!(head.head.contains(&format!("content-length: {}", get.body.len())), "{head:?}");
    }
    let tail = node.curl("HEAD", "/v1/topics/default/tail", "");
    assert!(tail.status == 200 && tail.head.contains("x-accel-buffering: no"), "{tail:?}");
}

#[test]
fn json_may_begin_with_a_byte_order_mark_and_a_delimiter_may_be_a_tab() {
    let node = Node::start_with(&[]);
    must(&["produce", "--json", "--addr", &node.rpc], "\u{feff}{\"value_text\":\"a\"}\n".as_bytes());
    node.curl("POST", "/v1/topics/default/records", "\u{feff}{\"record\":{\"value_text\":\"b\"}}");
    must(&["produce", "-K", "\\t", "--addr", &node.rpc], b"k\tc\n");
    must(&["produce", "-K", "\\", "--addr", &node.rpc], b"l\\d\n");
    assert_eq!(text(&must(&["consume", "--format", "%k=%s ", "--addr", &node.rpc], b"")), "=a =b k=c l=d ");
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
