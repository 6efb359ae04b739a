//! More connections than the node has file descriptors for.

use crate::fixtures::node::{HttpResponse, Node, SOON, text};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};

/// A connection that stays open for several requests.
struct Client(TcpStream);

impl Client {
    fn new(node: &Node) -> Client {
        let socket = TcpStream::connect(&node.http).unwrap();
        socket.set_read_timeout(Some(SOON)).unwrap();
        Client(socket)
    }

    /// Appends a record, and returns the head of the response and the first bytes of its body.
    fn produce(&mut self, value: &str) -> String {
        let body = format!("{{\"record\":{{\"value_text\":\"{value}\"}}}}");
        let head = format!(
            "POST /v1/topics/default/records HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        self.0.write_all((head + &*body).as_bytes()).unwrap();
        let mut answer = Vec::new();
        while !answer.ends_with(b"}\n") {
            let mut more = [0; 4096];
            let read = self.0.read(&mut more).unwrap();
            assert!(read > 0, "the connection ended after {:?}", text(&answer));
            answer.extend_from_slice(&more[..read]);
        }
        text(&answer)
    }
}

#[test]
fn a_flood_of_connections_leaves_file_descriptors_for_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["--bootstrap", "--bind-addr", "127.0.0.1:0", "--segment-bytes-max", "64KiB", "--data-dir"];
    let args = [&args[..], &[dir.path().to_str().unwrap()]].concat();
    let node = Node::start_limited("-n 64", "agent", &args);
    let mut client = Client::new(&node);
    assert!(client.produce("first").contains("\"offset\":0"));

    let flood: Vec<_> = (0..200).map(|_| TcpStream::connect(&node.rpc).unwrap()).collect();
    // Each record takes a third of a segment, so the node opens new files.
    for offset in 1..13 {
        let answer = client.produce(&"x".repeat(20_000));
        assert!(answer.contains(&format!("\"offset\":{offset},")), "{answer}");
    }
    drop(flood);

    // The node notices the ends of these connections one by one.
    let metrics = || {
        let mut socket = TcpStream::connect(&node.http).unwrap();
        socket.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").ok()?;
        let mut answer = String::new();
        socket.read_to_string(&mut answer).ok()?;
        (!answer.is_empty()).then_some(answer)
    };
    let started = std::time::Instant::now();
    let metrics = loop {
        if let Some(metrics) = metrics() {
            break metrics;
        }
        assert!(started.elapsed() < SOON, "the node accepts no connections any more");
    };
    let refused = metrics.lines().find_map(|line| line.strip_prefix("seedlog_refused_connections_total ")).unwrap();
    assert!(refused.parse::<u32>().unwrap() >= 100, "{metrics}");
}

#[test]
fn a_client_that_closes_its_side_gets_its_response() {
    let node = Node::start_with(&[]);
    let body = r#"{"record":{"value_text":"half"}}"#;
    for offset in 0..20 {
        let mut socket = TcpStream::connect(&node.http).unwrap();
        write!(
            socket,
            "POST /v1/topics/default/records HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .unwrap();
        socket.shutdown(Shutdown::Write).unwrap();
        let answer = HttpResponse::read(&mut socket);
        assert_eq!(
            (answer.status, answer.body),
            (200, format!("{{\"offset\":{offset},\"count\":1,\"repeated\":false,\"partition\":0,\"topic_id\":0}}\n"))
        );
    }
}
