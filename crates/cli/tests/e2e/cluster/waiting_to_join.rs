//! `seedlog agent` without a cluster to join: the node is alive but not ready, says why, and stops on SIGTERM.

use crate::fixtures::metrics::Metrics;
use crate::fixtures::node::{HttpResponse, Node, SOON, run, seedlog, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::process::Process;
use crate::fixtures::user::User;
use crate::fixtures::wait::within;
use seedlog_runtime::rpc::channel;
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};
use tokio_stream::StreamExt as _;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

struct Waiting {
    process: Process,
    rpc: SocketAddr,
    http: SocketAddr,
    /// The address in --start-join-addrs, at which nothing answers.
    silent_addr: SocketAddr,
    _data_dir: tempfile::TempDir,
}

impl Waiting {
    fn start() -> Waiting {
        let (rpc_port, http_port) = free_ports();
        let on_loopback = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let rpc = on_loopback(rpc_port);
        let http = on_loopback(http_port);
        let silent_addr = on_loopback(rpc_port + 1);
        let data_dir = tempfile::tempdir().unwrap();
        let mut agent =
            seedlog(&["agent", "--bind-addr", "127.0.0.1:0", "--start-join-addrs", &silent_addr.to_string()]);
        agent
            .args(["--data-dir", data_dir.path().to_str().unwrap(), "--http-addr", &http.to_string()])
            .args(["--rpc-port", &rpc.port().to_string()]);
        Waiting { process: Process::start("agent", &mut agent), rpc, http, silent_addr, _data_dir: data_dir }
    }

    fn get(&self, path: &str) -> HttpResponse {
        let asked = Instant::now();
        let mut socket = loop {
            match TcpStream::connect(self.http) {
                Ok(socket) => break socket,
                Err(error) => assert!(asked.elapsed() < SOON, "{error}"),
            }
            std::thread::sleep(Duration::from_millis(10));
        };
        socket.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
        write!(socket, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
        HttpResponse::read(&mut socket)
    }

    fn terminate(&mut self) -> Option<i32> {
        let pid = self.process.child.id().to_string();
        assert!(std::process::Command::new("kill").args(["-TERM", &pid]).status().unwrap().success());
        let asked = Instant::now();
        while asked.elapsed() < Duration::from_secs(5) {
            if let Some(status) = self.process.child.try_wait().unwrap() {
                return status.code();
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        panic!("it does not stop");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_cluster_is_alive_and_not_ready_says_why_and_stops_when_told_to() {
    let mut node = Waiting::start();
    assert_eq!(node.get("/livez").status, 200);
    let wanted = format!("waits for a node of a cluster; asked {} (no response)", node.silent_addr);
    let started = Instant::now();
    let ready = loop {
        let ready = node.get("/readyz");
        if ready.body.contains(&wanted) {
            break ready;
        }
        assert!(started.elapsed() < SOON, "{ready:?}");
    };
    assert_eq!((ready.status, &ready.error()["reasons"]), (503, &serde_json::json!(["STARTING"])));
    let refused = node.get("/v1/servers");
    assert_eq!((refused.status, &refused.error()["reason"]), (503, &"STARTING".into()), "{refused:?}");
    assert!(refused.head.contains("retry-after: 1") && refused.body.contains(&wanted), "{refused:?}");
    assert_eq!(node.get("/nowhere").status, 404);
    let seen = Metrics::of(&node.http.to_string()).expect("it is there");
    assert_eq!([seen.get("ready"), seen.get("repairing")], [0.0, 0.0]);

    let addr = node.rpc.to_string();
    let mut health = HealthClient::new(channel(&addr).unwrap());
    let of = |service: &str| HealthCheckRequest { service: service.to_owned() };
    for service in ["", "log.v1.Log"] {
        let checked = health.check(of(service)).await.unwrap().into_inner();
        assert_eq!(checked.status(), ServingStatus::NotServing);
    }
    let mut watched = health.watch(of("")).await.unwrap().into_inner();
    assert_eq!(watched.next().await.unwrap().unwrap().status(), ServingStatus::NotServing);

    let status = run(&["status", "--addr", &addr], b"");
    assert_eq!(status.status.code(), Some(1));
    assert!(text(&status.stderr).contains(&wanted), "{}", text(&status.stderr));

    let (code, _node) = tokio::task::spawn_blocking(move || (node.terminate(), node)).await.unwrap();
    assert_eq!(code, Some(0), "a watcher of its health does not hold it");
}

#[test]
fn commands_with_data_wait_for_starting_nodes() {
    let starting = Waiting::start();
    assert_eq!(starting.get("/livez").status, 200);
    let port = free_ports().0.to_string();
    let user = User::of(&format!("{},127.0.0.1:{port}", starting.rpc));
    user.fails("status", 1, "no node is ready:");
    user.fails("produce -m x --timeout 1s", 1, "no node is ready:");

    let lines = ["produce -m x --timeout 1m", "consume --timeout 1m", "topic create t"];
    let mut commands = lines.map(|line| Process::start("command", &mut user.command(line)));
    for command in &commands {
        within(SOON, || command.log.read().contains("waiting for a node to start").then_some(()));
    }

    let _node = Node::start_with(&["--rpc-port", &port]);
    for command in &mut commands {
        assert!(command.child.wait().unwrap().success(), "{}", command.log.read());
    }
}
