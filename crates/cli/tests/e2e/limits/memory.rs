//! A node stays within its memory, and answers its health checks, whatever its clients do.

use crate::fixtures::memory::sample;
use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::{Node, SOON, members, must, seedlog};
use crate::fixtures::ports::free_ports;
use crate::fixtures::preloaded::compile;
use crate::fixtures::process::Process;
use crate::fixtures::raw_connection::{METADATA, PREFACE, PRODUCE, frame, kafka_head};
use crate::fixtures::wait::within;
use futures_util::future::join_all;
use futures_util::{Stream, StreamExt as _, stream};
use seedlog_api::v1::admin_client::AdminClient;
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{ConsumeRequest, ProduceRequest, ProduceResponse, Record, SetTopicRequest};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use tokio::task::JoinSet;

const SLOW_SYNCS: &str = "int fdatasync(int fd) { if (is_chosen()) sleep(1); return syscall(SYS_fdatasync, fd); }";

/// A node with the least memory.
struct Small {
    node: Node,
    dir: tempfile::TempDir,
}

impl Small {
    fn start() -> Small {
        let dir = tempfile::tempdir().unwrap();
        let library = compile(dir.path(), SLOW_SYNCS);
        let data = dir.path().join("data");
        let environment = [("LD_PRELOAD", library.to_str().unwrap()), ("CHOSEN", dir.path().to_str().unwrap())];
        let node = Node::agent(&["--data-dir", data.to_str().unwrap(), "--bootstrap", "--memory=192MiB"], &environment);
        Small { node, dir }
    }

    /// Waits until the node has counted `least` of `what`, and checks the node.
    fn holds_after(&self, least: f64, what: &str) {
        within(SOON, || Metrics::of(&self.node.http).filter(|metrics| metrics.get(what) >= least));
        assert_eq!(self.node.curl("GET", "/readyz", "").status, 200);
        must(&["produce", "--addr", &self.node.rpc], b"a\n");
        let peak = sample(self.node.pid()).peak;
        assert!(peak < 192.0, "{peak} MiB");
    }
}

/// Opens connections that send `bytes` and read nothing.
fn hold(addr: &str, count: usize, bytes: &[u8]) -> Vec<TcpStream> {
    seedlog_runtime::disk::raise_open_files_max().unwrap();
    let connect = |_| {
        let mut socket = TcpStream::connect(addr).unwrap();
        // The node may close the connection at any time.
        let _ = socket.write_all(bytes);
        socket
    };
    (0..count).map(connect).collect()
}

/// Makes calls of 1 MB at once on one connection, and returns how many succeeded. The others must be NOT_READY.
async fn write_at_once(addr: &str, calls: usize) -> u64 {
    let client = LogClient::new(seedlog_runtime::rpc::channel(addr).unwrap());
    let record = Record { value: vec![b'x'; 1_000_000].into(), ..Record::default() };
    let mut all = JoinSet::new();
    for _ in 0..calls {
        let mut client = client.clone();
        let record = Some(record.clone());
        all.spawn(async move { client.produce(ProduceRequest { record, ..ProduceRequest::default() }).await });
    }
    let refused: Vec<_> = all.join_all().await.into_iter().filter_map(Result::err).collect();
    for status in &refused {
        let error = seedlog_api::ApiError::from_status(status);
        assert!(matches!(error, Some(seedlog_api::ApiError::NotReady { .. })), "{status:?}");
    }
    (calls - refused.len()) as u64
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writers_wait_for_a_slow_disk_or_are_refused_and_nothing_of_them_is_written() {
    let small = Small::start();
    std::fs::write(small.dir.path().join(small.node.pid().to_string()), "").unwrap();
    let written = write_at_once(&small.node.rpc, 120).await;
    assert!(written > 8, "only {written}: those that waited got no memory");
    assert_eq!(Metrics::of(&small.node.http).unwrap().get("appended_records_total"), written as f64);
    // On a busy machine, a write with several slow syncs counts as a stalled disk for a moment.
    within(SOON, || (small.node.curl("GET", "/readyz", "").status == 200).then_some(()));
    small.holds_after(1.0, "memory_refusals_total");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_never_ends_loses_its_memory_to_one_that_waits() {
    let small = Small::start();
    let head = b"POST /v1/topics/default/records HTTP/1.1\r\nHost: localhost\r\nContent-Length: 8000000\r\n\r\n";
    let _held = hold(&small.node.http, 1, &[&head[..], &[b' '; 20_000]].concat());
    small.holds_after(16e6, "request_memory_bytes");
    assert_eq!(write_at_once(&small.node.rpc, 1).await, 1);
    small.holds_after(1.0, "memory_connections_total");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_grpc_call_with_a_whole_message_and_no_end_loses_its_memory_too() {
    let small = Small::start();
    let _held = tokio::spawn(produce(small.node.rpc.clone(), stream::iter([8_000_000]).chain(stream::pending())));
    small.holds_after(16e6, "request_memory_bytes");
    assert_eq!(write_at_once(&small.node.rpc, 1).await, 1);
    small.holds_after(1.0, "memory_connections_total");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_for_one_message_that_has_two_appends_nothing() {
    let small = Small::start();
    for (offset, bytes) in [(0, 1), (1, 1_000_000)] {
        let refused = produce(small.node.rpc.clone(), stream::iter([bytes, 1])).await.unwrap_err();
        assert!(refused.message().contains("a second message"), "{refused}");
        assert_eq!(produce(small.node.rpc.clone(), stream::iter([bytes])).await.unwrap().offset, offset);
    }
}

/// One call of `Produce`, with a message for each length of a value.
async fn produce(addr: String, lengths: impl Stream<Item = usize> + Send + 'static) -> tonic::Result<ProduceResponse> {
    let mut client = tonic::client::Grpc::new(seedlog_runtime::rpc::channel(&addr).unwrap());
    let records = lengths.map(|bytes| Some(Record { value: vec![b'x'; bytes].into(), ..Record::default() }));
    let requests = records.map(|record| ProduceRequest { record, ..ProduceRequest::default() });
    client.ready().await.unwrap();
    let path = "/log.v1.Log/Produce".parse().unwrap();
    let codec = tonic_prost::ProstCodec::default();
    Ok(client.client_streaming(tonic::Request::new(requests), path, codec).await?.into_inner())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kafka_clients_that_stop_inside_a_batch_lose_their_memory_too() {
    let small = Small::start();
    // The beginning of a Produce request without a transaction, with one batch for partition 0 of `default`.
    let body = b"\xff\xff\0\x01\0\0\0\0\0\0\0\x01\0\x07default\0\0\0\x01\0\0\0\0";
    let batch_length = 4_000_000_u32.to_be_bytes();
    let _held = ["first", "second"].map(|client_id| {
        let head = kafka_head(PRODUCE, 3, client_id, 5_000_000);
        hold(&small.node.rpc, 1, &[&head[..], body, &batch_length, &[0; 20_000]].concat())
    });
    small.holds_after(16e6, "request_memory_bytes");
    assert_eq!(write_at_once(&small.node.rpc, 1).await, 1);
    small.holds_after(1.0, "memory_connections_total");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_application_that_announces_large_requests_leaves_memory_for_the_others() {
    let small = Small::start();
    // Each takes 2 MiB of the 16 MiB for requests. Together they also overfill the queue.
    let _held = hold(&small.node.rpc, 60, &kafka_head(METADATA, 1, "viewer", 1 << 20));
    small.holds_after(1.0, "memory_refusals_total");
    let reserved_bytes = Metrics::of(&small.node.http).unwrap().get("request_memory_bytes");
    assert!(reserved_bytes <= f64::from(14 << 20), "{reserved_bytes}");
    assert_eq!(write_at_once(&small.node.rpc, 1).await, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_few_changes_of_a_wide_topic_are_under_way_at_once() {
    let small = Small::start();
    must(&["topic", "create", "wide", "--partitions", "9999", "--addr", &small.node.rpc], b"");
    // One sync would complete all changes that wait for it, and each outcome has all partitions.
    std::fs::write(small.dir.path().join(small.node.pid().to_string()), "").unwrap();
    let client = AdminClient::new(seedlog_runtime::rpc::channel(&small.node.rpc).unwrap());
    let set = async |_| client.clone().set_topic(SetTopicRequest { topic: "wide".into(), ..Default::default() }).await;
    assert!(join_all((0..500).map(set)).await.iter().any(Result::is_ok));
    small.holds_after(1.0, "refused_requests_total{reason=\"NOT_READY\"}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "computes for several seconds: ci/nightly runs it"]
async fn readers_that_do_not_read_are_closed() {
    let small = Small::start();
    assert_eq!(write_at_once(&small.node.rpc, 8).await, 8);
    let _held = hold(&small.node.http, 50, b"GET /v1/topics/default/tail?offset=0 HTTP/1.1\r\nHost: localhost\r\n\r\n");
    small.holds_after(25.0, "memory_connections_total");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "lists 900 topics 500 times: ci/nightly runs it"]
async fn small_requests_for_all_topics_count_these_topics() {
    let small = Small::start();
    let client = seedlog_client::Client::connect(&small.node.rpc).unwrap();
    for number in 0..900 {
        client.topic(&format!("{number:0249}")).create_topic(Default::default()).await.unwrap();
    }
    // Metadata of version 1 without a client id, for all topics.
    let held = hold(&small.node.rpc, 500, b"\0\0\0\x0e\0\x03\0\x01\0\0\0\0\xff\xff\xff\xff\xff\xff");
    // The node answers each connection, or closes it. Meanwhile it may also close one that asks for the large metrics.
    for socket in &held {
        let _ = socket.peek(&mut [0]);
    }
    drop(held);
    within(SOON, || (small.node.curl("GET", "/readyz", "").status == 200).then_some(()));
    let peak = sample(small.node.pid()).peak;
    assert!(peak < 192.0, "{peak} MiB");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_large_reads_of_one_client_wait_for_each_other() {
    let small = Small::start();
    assert_eq!(write_at_once(&small.node.rpc, 1).await, 1);
    let clients = vec![LogClient::new(seedlog_runtime::rpc::channel(&small.node.rpc).unwrap()); 100];
    let read = async |mut client: LogClient<_>| drop(client.consume(ConsumeRequest::default()).await.unwrap());
    clients.into_iter().map(read).collect::<JoinSet<_>>().join_all().await;
}

#[test]
fn bytes_that_wait_in_the_kernel_count_for_their_connection() {
    let small = Small::start();
    must(&["topic", "create", "quiet", "--addr", &small.node.rpc], b"");
    // The node reads little behind a request that waits. Without their sockets, these connections fit into the limit.
    let waiting = b"GET /v1/topics/quiet/records?wait_ms=60000 HTTP/1.1\r\nHost: localhost\r\n\r\n";
    let mut held = hold(&small.node.http, 180, waiting);
    small.holds_after(22e6, "connection_memory_bytes");
    assert_eq!(Metrics::of(&small.node.http).unwrap().get("memory_connections_total"), 0.0);
    for socket in &mut held {
        socket.set_nonblocking(true).unwrap();
        _ = socket.write_all(&[b' '; 256 << 10]);
    }
    small.holds_after(20.0, "memory_connections_total");
}

#[test]
fn idle_unauthenticated_connections_do_not_keep_health_checks_away() {
    let small = Small::start();
    let _held = hold(&small.node.http, 900, b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n");
    small.holds_after(200.0, "memory_connections_total");
}

#[test]
fn calls_whose_requests_never_arrive_count_for_their_connection() {
    const HEADERS: u8 = 1;
    const END_HEADERS: u8 = 4;
    let small = Small::start();
    // `:method: POST`, `:scheme: http` and a path, in HPACK.
    let path = b"/grpc.health.v1.Health/Check";
    let head = [&[0x83, 0x86, 4, path.len() as u8][..], path].concat();
    let calls: Vec<u8> = (0..1000).flat_map(|call| frame(HEADERS, END_HEADERS, 2 * call + 1, &head)).collect();
    let _held = hold(&small.node.rpc, 20, &[PREFACE, &calls].concat());
    small.holds_after(19.0, "memory_connections_total");
}

#[test]
fn tiny_frames_count_on_the_http_port_too() {
    let small = Small::start();
    // `:method: POST`, `:scheme: http`, `:path: /` and `:authority`, in HPACK.
    let head = frame(1, 4, 1, &[&[0x83, 0x86, 0x84, 1, 9][..], b"localhost"].concat());
    let data = frame(0, 0, 1, b" ").repeat(8000);
    let ping = frame(6, 0, 0, b"~~~~~~~~");
    let held = hold(&small.node.http, 100, &[PREFACE, &head, &data, &ping].concat());
    for socket in &held {
        // The node has read all frames when it answers the ping, or it closes the connection.
        _ = BufReader::new(socket).skip_until(b'~');
    }
    small.holds_after(50.0, "memory_connections_total");
    assert!(sample(small.node.pid()).peak < 140.0, "only the measured memory has limited the frames");
}

#[test]
fn a_leader_adds_no_more_nodes_than_its_memory_allows() {
    let dir = tempfile::tempdir().unwrap();
    let data = |name: &str| dir.path().join(name).display().to_string();
    let gossip = format!("127.0.0.1:{}", free_ports().0 + 1);
    let leader =
        Node::agent(&["--data-dir", &data("leader"), "--bootstrap", "--bind-addr", &gossip, "--memory=192MiB"], &[]);
    let _others = ["a", "b", "c", "d"].map(|name| {
        let mut agent = seedlog(&["agent", "--bind-addr=127.0.0.1:0", "--rpc-port=0", "--http-addr=none"]);
        agent.args(["--data-dir", &data(name), "--node-name", name, "--start-join-addrs", &gossip]);
        Process::start(name, agent.arg("--memory=192MiB"))
    });
    let count = |role: &str| members(&leader.rpc).iter().filter(|member| member["role"] == role).count();
    within(SOON, || ((count("voter") + count("learner"), count("non-member")) == (3, 1)).then_some(()));
    within(SOON, || leader.stderr().contains("the cluster has 4 nodes, and the 192 MiB of its leader").then_some(()));
}
