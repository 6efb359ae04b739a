//! `seedlog dev` as a test fixture. ci/suites/testing uses it with real Kafka clients, and in a container.

use crate::fixtures::node::{HttpResponse, Node, SOON, must, run, seedlog, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::process::signal;
use crate::fixtures::wait::within;
use seedlog_client::Dialer;
use seedlog_client::kafka::Connection;
use seedlog_client::kafka::messages::{FindCoordinatorRequest, HeartbeatRequest, MetadataRequest};
use serde_json::Value;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::Stdio;

const FREE_PORTS: [&str; 4] = ["--rpc-port", "0", "--http-addr", "127.0.0.1:0"];

fn partition_count(node: &Node, topic: &str) -> usize {
    node.get_json(&format!("/v1/topics/{topic}"))["partitions"].as_array().unwrap().len()
}

fn control(node: &Node, request_line: &str, headers: &str) -> HttpResponse {
    let mut socket = TcpStream::connect(node.ready["control_addr"].as_str().unwrap()).unwrap();
    write!(socket, "{request_line} HTTP/1.1\r\nHost: broker\r\n{headers}\r\n").unwrap();
    HttpResponse::read(&mut socket)
}

/// Starts `seedlog dev`, passes its ready line to `use_it`, stops it, and returns its stderr.
fn run_dev(args: &[&str], environment: &[(&str, &str)], use_it: impl FnOnce(&Value)) -> String {
    let mut dev = seedlog(&["dev", "--output", "json"]);
    dev.args(FREE_PORTS).args(args).envs(environment.iter().copied());
    let mut dev = dev.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(dev.stdout.take().unwrap()).lines().next();
    let ready = line.map(|line| serde_json::from_str(&line.unwrap()).unwrap());
    let used = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| use_it(&ready.unwrap())));

    signal("-TERM", &dev.id().to_string());
    let ended = dev.wait_with_output().unwrap();
    assert!(used.is_ok() && ended.status.success(), "{}", text(&ended.stderr));
    text(&ended.stderr)
}

#[test]
fn settings_and_topics_apply_to_one_node_and_to_a_cluster_on_free_ports() {
    for nodes in ["1", "3"] {
        let args = ["--nodes", nodes, "--topic", "orders:6", "--topic", "payments", "--kafka-partitions", "2"];
        run_dev(&args, &[("SEEDLOG_AUTO_CREATE_TOPICS", "false")], |ready| {
            let addrs = ready["bootstrap_servers"].as_str().unwrap();
            assert_eq!(addrs.split(',').count().to_string(), nodes);
            for (topic, partitions) in [("orders", 6), ("payments", 2)] {
                let described = must(&["topic", "describe", topic, "--output", "json", "--addr", addrs], b"");
                let described: Value = serde_json::from_slice(&described).unwrap();
                assert_eq!(described["partitions"].as_array().unwrap().len(), partitions);
            }
            assert!(!run(&["produce", "-t", "typo", "-m", "a", "--addr", addrs], b"").status.success());
        });
    }
}

#[test]
fn a_restart_keeps_the_records_of_a_topic_and_adds_its_missing_partitions() {
    let dir = tempfile::tempdir().unwrap();
    let start =
        |topic| Node::start_with(&["--data-dir", dir.path().to_str().unwrap(), "--topic", topic, "--user", "a:b"]);
    let node = start("orders:2");
    must(&["produce", "-t", "orders", "-m", "paid", "--addr", &node.rpc], b"");
    node.kill();

    let node = start("orders:3");
    assert_eq!(partition_count(&node, "orders"), 3);
    assert_eq!(must(&["consume", "-t", "orders", "--addr", &node.rpc], b""), b"paid\n");
}

#[test]
fn a_data_directory_from_the_environment_or_a_file_is_not_opened() {
    let dir = tempfile::tempdir().unwrap();
    let production = dir.path().join("production");
    let file = dir.path().join("agent.yaml");
    std::fs::write(&file, format!("data-dir: {}", production.display())).unwrap();
    for (name, value) in [("SEEDLOG_DATA_DIR", &production), ("SEEDLOG_CONFIG_FILE", &file)] {
        let stderr = run_dev(&[], &[(name, value.to_str().unwrap())], |_| ());
        assert!(stderr.contains("is ignored; only --data-dir") && !production.exists(), "{stderr}");
    }
}

#[test]
fn the_directory_of_a_node_with_peers_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    run_dev(&["--nodes", "3", "--data-dir", dir.path().to_str().unwrap()], &[], |_| ());
    for node in ["node-1", "node-2"] {
        let member_dir = dir.path().join(node);
        let refused = run(&[&["dev", "--data-dir", member_dir.to_str().unwrap()], &FREE_PORTS[..]].concat(), b"");
        assert!(text(&refused.stderr).contains("belongs to a cluster with other nodes"), "{}", text(&refused.stderr));
    }
}

#[test]
fn no_node_is_ready_before_the_topics_and_users_exist() {
    for nodes in ["1", "3"] {
        let http = format!("127.0.0.1:{}", free_ports().1);
        let get = |path: &str| {
            let mut socket = TcpStream::connect(&http).ok()?;
            write!(socket, "GET {path} HTTP/1.0\r\n\r\n").unwrap();
            Some(HttpResponse::read(&mut socket))
        };
        // The users come last, and take a while.
        let users = (0..10).map(|number| format!("--user=user-{number}:secret"));
        let mut dev = seedlog(&["dev", "--nodes", nodes, "--rpc-port", "0", "--http-addr", &http, "--topic", "orders"]);
        let mut dev = dev.args(users).stderr(Stdio::null()).spawn().unwrap();

        within(SOON, || get("/readyz").filter(|response| response.status == 200));
        let users = get("/v1/users").unwrap().body;
        signal("-TERM", &dev.id().to_string());
        dev.wait().unwrap();
        assert!(users.contains("user-9"), "{nodes} nodes: {users}");
    }
}

#[test]
fn what_dev_cannot_apply_is_refused() {
    let cases: [(&[&str], &str); 16] = [
        (&["--bootstrap"], "bootstrap is set (flag --bootstrap)"),
        (&["--bootstrap-expect", "a"], "bootstrap-expect is set"),
        (&["--start-join-addrs", "10.0.0.1:8401"], "start-join-addrs is set"),
        (&["--nodes", "3", "--node-name", "a"], "node-name is set"),
        (&["--nodes", "3", "--heartbeat-ms", "1"], "heartbeat-ms is 1, it must be from 10 to 10000"),
        (&["--bind-addr", "0.0.0.0:8401"], "allow it with --insecure"),
        (&["--topic", "orders:0"], "the number of partitions is \"0\", expected 1 to 10000"),
        (&["--user", "app"], "expected NAME:PASSWORD"),
        (&["--seed", "1"], "--chaos"),
        (&["--chaos", "--tls"], "--chaos cannot be used with TLS"),
        (&["--chaos", "--faults", "kill-leader"], "kill-leader needs --nodes 3"),
        (&["--chaos", "--faults", "default,kill-command"], "kill-command needs a command after --"),
        (&["--chaos", "--seeds", "0..5"], "<COMMAND>"),
        (&["--chaos", "--seeds", "5..5", "--", "true"], "expected a range such as 0..20"),
        (&["--chaos", "--seeds", "0..5", "--data-dir", "data", "--", "true"], "each run needs a new broker"),
        (&["--chaos", "--only-fault", "delay:Produce:0:shop"], "requests are numbered from 1"),
    ];
    for (args, wanted) in cases {
        let refused = run(&[&["dev"], &FREE_PORTS[..], args].concat(), b"");
        assert_eq!(refused.status.code(), Some(2), "{args:?}");
        assert!(text(&refused.stderr).contains(wanted), "{args:?}: {}", text(&refused.stderr));
    }
    assert!(text(&run(&["agent", "--chaos"], b"").stderr).contains("unexpected argument '--chaos'"));
}

#[tokio::test]
async fn kafka_clients_get_the_address_that_was_advertised_after_the_start() {
    let node = Node::start_with(&["--bind-addr", "0.0.0.0:0", "--insecure"]);
    let mut kafka = Connection::open(&Dialer::default(), &node.rpc).await.unwrap();
    let mut addresses = async || {
        let broker = kafka.call(&MetadataRequest::default()).await.unwrap().brokers.remove(0);
        let coordinator = kafka.call(&FindCoordinatorRequest::of_group("a")).await.unwrap().into_single().node;
        [format!("{}:{}", broker.host, broker.port), format!("{}:{}", coordinator.host, coordinator.port)]
    };
    assert_eq!(addresses().await, [&*node.rpc; 2]);

    let control_addr = node.ready["control_addr"].as_str().unwrap();
    must(&["dev", "advertise", "docker.example:32768", "--control-addr", control_addr], b"");
    assert_eq!(addresses().await, ["docker.example:32768"; 2]);
    assert_eq!(control(&node, "GET /faults", "").status, 404);
}

#[test]
fn a_native_client_reaches_a_single_node_whose_advertised_address_it_cannot_reach() {
    let node = Node::start_with(&["--advertise-ip", "127.0.0.2"]);
    must(&["produce", "-m", "a", "--addr", &node.rpc], b"");
    assert_eq!(must(&["consume", "--addr", &node.rpc], b""), b"a\n");
}

/// Sends heartbeats until 40 have a response, and returns the lines about the faults.
async fn faults_of(args: &[&str]) -> Vec<String> {
    let mut node = Node::start_with(
        &[&["--chaos", "--faults", "disconnect,retriable-error", "--fault-rate", "0.1"], args].concat(),
    );
    let mut responses = 0;
    while responses < 40 {
        let mut kafka = Connection::open(&Dialer::default(), &node.rpc).await.unwrap();
        while responses < 40 && kafka.call(&HeartbeatRequest::default()).await.is_ok() {
            responses += 1;
        }
    }
    assert_eq!(node.terminate(), Some(0));
    node.stderr().lines().filter(|line| line.starts_with("chaos: ")).map(str::to_owned).collect()
}

#[tokio::test]
async fn the_printed_command_repeats_the_faults() {
    let first = faults_of(&[]).await;
    let seed = first[0].strip_prefix("chaos: the seed is ").unwrap();
    assert!(first.last().unwrap().ends_with(&format!("--fault-rate 0.1 --seed {seed}")), "{first:?}");
    assert_eq!(faults_of(&["--seed", seed]).await, first);

    let of_seed_1 = faults_of(&["--seed", "1"]).await;
    assert!(of_seed_1.iter().any(|line| line.starts_with("chaos: disconnect at Heartbeat #")), "{of_seed_1:?}");
}

#[tokio::test]
async fn a_test_can_end_the_faults_but_a_web_page_cannot() {
    let node = Node::start_with(&["--chaos", "--faults", "disconnect", "--fault-rate", "1"]);
    let gets_response = async || {
        let mut kafka = Connection::open(&Dialer::default(), &node.rpc).await.unwrap();
        kafka.call(&HeartbeatRequest::default()).await.is_ok()
    };
    assert_eq!(control(&node, "DELETE /faults", "Origin: https://evil.example\r\n").status, 403);
    assert!(!gets_response().await);
    assert_eq!(control(&node, "DELETE /faults", "").status, 200);
    assert!(gets_response().await);

    let unknown = control(&node, "POST /faults/typo", "");
    assert!(unknown.status == 404 && unknown.body.contains("lost-response"), "{unknown:?}");
    assert_eq!(control(&node, "POST /faults/kill-leader", "").status, 409);
}
