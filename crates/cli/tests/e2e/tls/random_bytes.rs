//! Random bytes on all ports of a node. `NOISE_SECONDS=300` makes them last for minutes.

use super::floods::Bystander;
use crate::fixtures::memory::sample;
use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::Node;
use crate::fixtures::ports::free_ports;
use crate::fixtures::raw_connection;
use crate::fixtures::tls::{Certs, shown};
use std::net::UdpSocket;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;

/// How a connection may begin, so that the random bytes reach later stages.
const BEGINNINGS: [&[u8]; 5] = [
    b"",
    &[22, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3],
    b"GET / HTTP/1.1\r\nHost: localhost\r\n",
    b"POST / ",
    raw_connection::PREFACE,
];

/// A generator of random numbers (xorshift) whose runs are all the same.
struct Noise(u64);

impl Noise {
    fn number(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    fn bytes(&mut self, max: u64) -> Vec<u8> {
        (0..self.number() % max).map(|_| self.number() as u8).collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_bytes_on_all_ports_disturb_nobody_and_take_no_memory() {
    let dir = tempfile::tempdir().unwrap();
    let certs = Certs::init(dir.path().join("certs"));
    let gossip = format!("127.0.0.1:{}", free_ports().0);
    let file = |name: &str| shown(&certs.file(name));
    let files = [
        ("--server-tls-cert-file", "server.pem"),
        ("--server-tls-key-file", "server-key.pem"),
        ("--server-tls-ca-file", "ca.pem"),
        ("--acl-model-file", "model.conf"),
        ("--acl-policy-file", "policy.csv"),
        ("--gossip-key-file", "gossip.key"),
    ];
    let mut args = vec!["--bootstrap".to_owned(), "--bind-addr".to_owned(), gossip.clone()];
    args.extend(["--data-dir".to_owned(), shown(&dir.path().join("data"))]);
    args.extend(files.iter().flat_map(|(flag, name)| [(*flag).to_owned(), file(name)]));
    let node = Node::agent(&args.iter().map(String::as_str).collect::<Vec<_>>(), &[]);
    let bystander = Bystander::start(&certs, &node.rpc);
    bystander.is_served().await;

    let lasts = std::env::var("NOISE_SECONDS").map_or(3, |given| given.parse().expect("a number of seconds"));
    let lasts = Duration::from_secs(lasts);
    let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
    let started = Instant::now();
    let mut noise = Noise(0x5eed);
    let mut warm = None;
    while started.elapsed() < lasts {
        for beginning in BEGINNINGS {
            for addr in [&node.rpc, &node.http] {
                send(TcpStream::connect(addr).await.unwrap(), beginning, &mut noise).await;
            }
            send(raw_connection::with_tls(&certs, "root-client", &node.rpc).await, beginning, &mut noise).await;
            let mut datagram = noise.bytes(1400);
            // The versions of plain and of encrypted datagrams.
            datagram.insert(0, (noise.number() % 3) as u8);
            udp.send_to(&datagram, &gossip).unwrap();
        }
        if started.elapsed() > lasts / 3 {
            warm.get_or_insert_with(|| sample(node.pid()).own);
        }
    }
    bystander.is_served().await;
    let warm = warm.unwrap();
    let end = sample(node.pid()).own;
    eprintln!("{warm:.1} MiB after a third of the time, {end:.1} MiB at the end");
    assert!(end < warm * 1.25 + 8.0, "{warm} MiB after a third of the time, {end} MiB at the end");
    let metrics = Metrics::of(&node.http).unwrap();
    for counted in ["failed_handshakes_total{reason=\"plaintext\"}", "dropped_datagrams_total{reason=\"foreign\"}"] {
        assert!(metrics.get(counted) > 0.0, "{counted}: {metrics:?}");
    }
}

/// Sends random bytes and closes the connection without reading a response.
async fn send(mut stream: impl tokio::io::AsyncWrite + Unpin, beginning: &[u8], noise: &mut Noise) {
    use tokio::io::AsyncWriteExt as _;
    // The node may close the connection first.
    let _ = stream.write_all(&[beginning, &noise.bytes(4096)].concat()).await;
    let _ = stream.flush().await;
}
