//! Clients that send far too much, or read nothing. Meanwhile another client works as before.

use crate::fixtures::memory::sample;
use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::SOON;
use crate::fixtures::raw_connection::{self, frame};
use crate::fixtures::requests::{consume, grpc, http, produce};
use crate::fixtures::tls::{Certs, Secured};
use crate::fixtures::wait::within;
use bytes::Bytes;
use seedlog_api::v1::log_client::LogClient;
use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;

/// A client that connects, produces and consumes again and again. It panics if a request fails.
pub struct Bystander {
    served: Arc<AtomicU64>,
    task: JoinHandle<()>,
}

impl Bystander {
    pub fn start(certs: &Certs, addr: &str) -> Bystander {
        let served = Arc::new(AtomicU64::new(0));
        let certs = certs.clone();
        let addr = addr.to_owned();
        let count = served.clone();
        let task = tokio::spawn(async move {
            loop {
                let mut client = LogClient::new(certs.dialer("root-client").channel(&addr).unwrap());
                let offset = client.produce(produce("hello")).await.unwrap().into_inner().offset;
                client.consume(consume(offset)).await.unwrap();
                count.fetch_add(1, Ordering::Relaxed);
            }
        });
        Bystander { served, task }
    }

    /// Waits until some requests that begin now are served.
    pub async fn is_served(&self) {
        let now = self.served.load(Ordering::Relaxed);
        while self.served.load(Ordering::Relaxed) < now + 5 {
            assert!(!self.task.is_finished(), "a request of another client failed");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

impl Drop for Bystander {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn count(metrics: &Metrics, reason: &str) -> f64 {
    metrics.get(&format!("failed_handshakes_total{{reason=\"{reason}\"}}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_half_open_handshakes_keep_nobody_waiting() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let bystander = Bystander::start(certs, &node.rpc);
    bystander.is_served().await;
    let mut held = Vec::new();
    for number in 0..1000 {
        let mut socket = std::net::TcpStream::connect(&node.rpc).unwrap();
        if number % 2 == 0 {
            socket.write_all(&[22, 3, 1]).unwrap();
        }
        held.push(socket);
    }
    bystander.is_served().await;
    // The others are still under way, or too late.
    within(SOON, || Metrics::of(&node.http).filter(|metrics| count(metrics, "too_many") >= 700.0));
    drop(held);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_of_100_mib_is_refused_and_takes_no_memory() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let bystander = Bystander::start(certs, &node.rpc);
    bystander.is_served().await;
    let before = sample(node.pid()).own;
    let message = Bytes::from(vec![b' '; 100 << 20]);
    let channel = || certs.dialer("root-client").channel(&node.rpc).unwrap();
    for method in ["log.v1.Log/Produce", "log.v1.Log/ProduceStream", "log.v1.AdminService/Trim"] {
        assert_eq!(grpc(&channel(), method, message.clone()).await, "InvalidArgument", "{method}");
    }
    let body = String::from_utf8(message.to_vec()).unwrap();
    assert_eq!(http(&channel(), "POST /v1/topics/default/records", &body).await, (413, "InvalidArgument".to_owned()));
    let metrics = Metrics::of(&node.http).unwrap();
    for method in ["Produce", "ProduceStream", "Trim"] {
        let refused = format!("requests_total{{method=\"{method}\",code=\"INVALID_ARGUMENT\"}}");
        assert_eq!(metrics.get(&refused), if method == "Produce" { 2.0 } else { 1.0 }, "{method}");
    }
    bystander.is_served().await;
    let after = sample(node.pid()).own;
    assert!(after < before + 50.0, "{before} MiB before, and {after} MiB after");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumers_that_never_read_hold_little_memory() {
    const CONSUMERS: usize = 10;
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let channel = certs.dialer("root-client").channel(&node.rpc).unwrap();
    let mut client = LogClient::new(channel);
    for _ in 0..100 {
        client.produce(produce(vec![b'x'; 1_000_000])).await.unwrap();
    }
    let bystander = Bystander::start(certs, &node.rpc);
    bystander.is_served().await;
    let before = sample(node.pid()).own;
    let mut silent = Vec::new();
    for _ in 0..CONSUMERS {
        let mut client = LogClient::new(certs.dialer("root-client").channel(&node.rpc).unwrap());
        silent.push(client.consume_stream(consume(0)).await.unwrap());
    }
    bystander.is_served().await;
    let mut reader = client.consume_stream(consume(0)).await.unwrap().into_inner();
    for _ in 0..100 {
        assert_eq!(reader.message().await.unwrap().unwrap().record.unwrap().value.len(), 1_000_000);
    }
    let after = sample(node.pid()).own;
    let metrics = Metrics::of(&node.http).unwrap();
    assert!(metrics.get("tails") >= CONSUMERS as f64, "{metrics:?}");
    assert!(metrics.get("slowest_tail_lag_records") >= 80.0, "{metrics:?}");
    // Without flow control it would be 100 MiB for each of them.
    assert!(after < before + 10.0 * CONSUMERS as f64, "{before} MiB before, and {after} MiB after");
}

/// The error code of the last GOAWAY frame.
fn goaway(mut answer: &[u8]) -> Option<u32> {
    let mut code = None;
    while let [a, b, c, kind, _, _, _, _, _, rest @ ..] = answer {
        let length = u32::from_be_bytes([0, *a, *b, *c]) as usize;
        if *kind == 7 {
            code = rest.get(4..8).map(|code| u32::from_be_bytes(code.try_into().unwrap()));
        }
        answer = rest.get(length..).unwrap_or_default();
    }
    code
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rapid_resets_and_endless_headers_end_the_connection() {
    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const CONTINUATION: u8 = 9;
    const END_STREAM_AND_HEADERS: u8 = 5;
    const ENHANCE_YOUR_CALM: u32 = 11;
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let bystander = Bystander::start(certs, &node.rpc);
    // `:method: POST`, `:scheme: http` and `:path: /` in the static table of HPACK.
    let request = [0x83, 0x86, 0x84];
    let resets = (0..100_000_u32).map(|number| 2 * number + 1).flat_map(|stream| {
        let begun = frame(HEADERS, END_STREAM_AND_HEADERS, stream, &request);
        [begun, frame(RST_STREAM, 0, stream, &8_u32.to_be_bytes())].concat()
    });
    // A header `x: ..` of 16 KB in each frame, and no last frame.
    let header = [&[0, 1, b'x', 0x7f, 0x81, 0x7c][..], &[b'x'; 16_000]].concat();
    let endless = (0..1000).flat_map(|_| frame(CONTINUATION, 0, 1, &header));
    for flood in [resets.collect::<Vec<u8>>(), [frame(HEADERS, 0, 1, &request), endless.collect()].concat()] {
        let flood = [raw_connection::PREFACE, &flood].concat();
        let with_tls =
            raw_connection::until_closed(raw_connection::with_tls(certs, "root-client", &node.rpc).await, &flood).await;
        let plain = tokio::net::TcpStream::connect(&node.http).await.unwrap();
        let without = raw_connection::until_closed(plain, &flood).await;
        for answer in [with_tls, without] {
            assert_eq!(goaway(&answer), Some(ENHANCE_YOUR_CALM), "{answer:?}");
        }
        bystander.is_served().await;
    }
    let counted = Metrics::of(&node.http).unwrap().get("flooding_connections_total");
    assert_eq!(counted, 4.0, "two floods on two ports");
}
