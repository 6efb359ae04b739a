//! More connections than the node has file descriptors or memory for.

use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::{HttpResponse, Node, SOON, must, text};
use crate::fixtures::raw_connection::{METADATA, kafka_head};
use crate::fixtures::wait::within;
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

/// A Kafka connection that has had a response.
struct KafkaClient(TcpStream);

impl KafkaClient {
    /// Returns `None` if the node refuses the connection.
    fn connect(node: &Node, client_id: &str) -> Option<KafkaClient> {
        let socket = TcpStream::connect(&node.rpc).unwrap();
        socket.set_read_timeout(Some(SOON)).unwrap();
        let mut client = KafkaClient(socket);
        client.ask_for_brokers(client_id).ok()?;
        Some(client)
    }

    fn ask_for_brokers(&mut self, client_id: &str) -> std::io::Result<()> {
        let no_topics = [0; 4];
        self.0.write_all(&[&kafka_head(METADATA, 1, client_id, no_topics.len())[..], &no_topics].concat())?;
        let mut length = [0; 4];
        self.0.read_exact(&mut length)?;
        self.0.read_exact(&mut vec![0; u32::from_be_bytes(length) as usize])
    }
}

/// One application connects until the node refuses it. Returns how many connections it got.
fn fill_with_one_application(node: &Node) -> usize {
    seedlog_runtime::disk::raise_open_files_max().unwrap();
    let connect = |number| KafkaClient::connect(node, &format!("greedy-{number}"));
    let mut greedy: Vec<_> = (0..2_000).map_while(connect).collect();
    assert!(greedy.len() < 2_000, "the node refused no connection");
    within(SOON, || node.stderr().contains("refused a connection: the client \"greedy\" at 127.0.0.1").then_some(()));

    assert!(KafkaClient::connect(node, "modest").is_some());
    must(&["produce", "--addr", &node.rpc], b"a\n");
    assert_eq!(node.curl("GET", "/readyz", "").status, 200);
    for client in &mut greedy {
        client.ask_for_brokers("greedy").expect("the node keeps the connections that it has admitted");
    }
    let metrics = Metrics::of(&node.http).unwrap();
    assert_eq!((metrics.get("refused_connections_total"), metrics.get("memory_connections_total")), (1.0, 0.0));

    let count = greedy.len();
    drop(greedy);
    within(SOON, || connect(0));
    count
}

#[test]
fn an_application_gets_only_its_share_of_the_memory_for_connections() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::agent(&["--data-dir", dir.path().to_str().unwrap(), "--bootstrap", "--memory=192MiB"], &[]);
    let count = fill_with_one_application(&node);
    assert!(count > 400, "{count}");
}

#[test]
fn an_application_gets_only_its_share_of_the_file_descriptors() {
    let dir = tempfile::tempdir().unwrap();
    let args = ["--bootstrap", "--bind-addr", "127.0.0.1:0", "--data-dir", dir.path().to_str().unwrap()];
    let node = Node::start_limited("-n 256", "agent", &args);
    assert_eq!(fill_with_one_application(&node), 95);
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
