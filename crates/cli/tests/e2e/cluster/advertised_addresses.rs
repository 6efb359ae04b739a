//! Clients outside the nodes' network learn other addresses than clients inside.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::doctor::{Places, refs};
use crate::fixtures::node::{Node, SOON, must, run, text};
use crate::fixtures::ports::free_ports;
use crate::fixtures::preloaded::Preloaded;
use crate::fixtures::tls::Certs;
use crate::fixtures::wait::within;
use seedlog_api::raft_v1::{PingRequest, raft_client::RaftClient};
use seedlog_api::v1::GetServersRequest;
use seedlog_api::v1::log_client::LogClient;
use seedlog_client::Dialer;
use seedlog_client::kafka::Connection;
use seedlog_client::kafka::messages::{MetadataRequest, MetadataResponse, MetadataTopic};
use serde_json::Value;
use std::process::Command;
use tonic::Code;
use tonic::transport::Endpoint;

/// The metadata of the topic `default`, and the sorted addresses of its brokers. The leader is one of the brokers.
async fn metadata(dialer: &Dialer, address: &str) -> (MetadataResponse, Vec<String>) {
    let request = MetadataRequest { topics: Some(vec![MetadataTopic::named("default")]), ..MetadataRequest::default() };
    let response = Connection::open(dialer, address).await.unwrap().call(&request).await.unwrap();
    let leader = response.topics[0].partitions[0].leader_id;
    assert!(response.brokers.iter().any(|broker| broker.id == leader), "{response:?}");
    let mut addresses: Vec<_> = response.brokers.iter().map(|it| format!("{}:{}", it.host, it.port)).collect();
    addresses.sort();
    (response, addresses)
}

async fn brokers(address: &str) -> Vec<String> {
    metadata(&Dialer::default(), address).await.1
}

#[tokio::test]
async fn a_client_learns_the_addresses_of_its_side() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().to_str().unwrap();
    let flags = ["--data-dir", data, "--bootstrap", "--node-name", "a", "--advertise-client-addr"];
    let node = Node::agent(&[&flags[..], &["{name}.log.example.org:443"]].concat(), &[]);
    for (called, told) in [
        (node.rpc.as_str(), node.rpc.as_str()),
        ("a.log.example.org:443", "a.log.example.org:443"),
        ("any.log.example.org", "a.log.example.org:443"),
        ("log.example.org", &node.rpc),
    ] {
        // The client connects to the node, and names the host that it would have called.
        let endpoint = Endpoint::from_shared(format!("http://{}", node.rpc)).unwrap();
        let channel = endpoint.origin(format!("http://{called}").parse().unwrap()).connect().await.unwrap();
        let answer = LogClient::new(channel).get_servers(GetServersRequest {}).await.unwrap().into_inner();
        assert_eq!(answer.servers[0].rpc_addr, told, "called at {called}");
    }
}

#[tokio::test]
async fn a_kafka_client_learns_the_own_addresses_of_the_nodes_of_dev() {
    let cluster = Cluster::start(&[]);
    let own = [0, 1, 2].map(|number| cluster.text(number, "rpc_addr"));
    assert_eq!(brokers(own[2]).await, own);
}

#[tokio::test]
async fn a_node_that_listens_on_all_addresses_names_one_that_works() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().to_str().unwrap();
    let flags = ["--data-dir", data, "--insecure", "--node-name", "a", "--bootstrap-expect", "a"];
    let node = Node::agent(&flags, &[("SEEDLOG_BIND_ADDR", "0.0.0.0:0")]);
    let told = brokers(&node.rpc.replace("0.0.0.0", "127.0.0.1")).await;
    assert!(!told[0].starts_with("0.0.0.0"), "{told:?}");
    assert_eq!(brokers(&told[0]).await, told);
}

#[tokio::test]
async fn without_tls_a_kafka_client_learns_the_list_and_a_local_command_does_not() {
    let dir = tempfile::tempdir().unwrap();
    let list = "--advertise-client-addr=node-0=localhost:1,node-1=[::1]:2,node-2=localhost:3";
    let cluster = Preloaded::start(dir.path(), "", &[list]);
    assert_eq!(brokers(&cluster.nodes[0].rpc).await, ["::1:2", "localhost:1", "localhost:3"]);
    assert!(cluster.leader(&cluster.nodes[0]).is_some(), "the leader has its own address");

    let data = dir.path().join("other");
    let unlisted = run(&["agent", "--bootstrap", "--node-name=b", "--data-dir", data.to_str().unwrap(), list], b"");
    assert!(text(&unlisted.stderr).contains("advertise-client-addr has no address"), "{unlisted:?}");
}

#[tokio::test]
async fn behind_one_address_each_node_names_the_same_one_broker() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), "", &["--advertise-client-addr=log.example.org:443"]);
    let (first, told) = metadata(&Dialer::default(), &cluster.nodes[0].rpc).await;
    assert_eq!(told, ["log.example.org:443"]);
    assert!(first.topics[0].partitions[0].offline_replicas.is_empty(), "{first:?}");
    for node in &cluster.nodes[1..] {
        // A node that is not ready closes the connection.
        within(SOON, || (node.curl("GET", "/readyz", "").status == 200).then_some(()));
        assert_eq!(metadata(&Dialer::default(), &node.rpc).await.0, first);
    }
}

#[tokio::test]
async fn with_tls_a_kafka_client_learns_the_addresses_of_its_side() {
    let dir = tempfile::tempdir().unwrap();
    let certs = Certs::init(dir.path().join("certs"));
    certs.issue("server", &["--host", "127.0.0.1,inner,a.log.example.org"]);
    let file = |flag: &str, name: &str| format!("--{flag}-file={}", certs.dir.join(name).display());
    let files = [
        file("server-tls-cert", "server.pem"),
        file("server-tls-key", "server-key.pem"),
        file("server-tls-ca", "ca.pem"),
        file("acl-model", "model.conf"),
        file("acl-policy", "policy.csv"),
        file("gossip-key", "gossip.key"),
        format!("--data-dir={}", dir.path().join("data").display()),
    ];
    let flags = ["--bootstrap", "--node-name=a", "--advertise-client-addr={name}.log.example.org:443"];
    let node = Node::agent(&[&files.each_ref().map(String::as_str)[..], &flags].concat(), &[]);
    let outer = "a.log.example.org:443";
    // TLS names no host to a node that was called by its IP address.
    for (called, told) in [("inner:1", node.rpc.as_str()), (outer, outer), (&node.rpc, outer)] {
        assert_eq!(metadata(&certs.dialer("root-client").for_name(called), &node.rpc).await.1, [told], "{called}");
    }
}

#[tokio::test]
async fn the_external_port_alone_decides_and_serves_no_node() {
    let dir = tempfile::tempdir().unwrap();
    let (port, _) = free_ports();
    let outer = "log.example.org:443";
    let flags = ["--data-dir", dir.path().to_str().unwrap(), "--bootstrap", "--advertise-client-addr", outer];
    let node = Node::agent(&flags, &[("SEEDLOG_EXTERNAL_PORT", &port.to_string())]);
    let external = format!("127.0.0.1:{port}");

    for (address, told) in [(&node.rpc, node.rpc.as_str()), (&external, outer)] {
        assert_eq!(brokers(address).await, [told]);
        for called in [address, outer] {
            let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
            let channel = endpoint.origin(format!("http://{called}").parse().unwrap()).connect().await.unwrap();
            let answer = LogClient::new(channel.clone()).get_servers(GetServersRequest {}).await.unwrap().into_inner();
            assert_eq!(answer.servers[0].rpc_addr, told, "called {called} at {address}");

            let ping = RaftClient::new(channel).ping(PingRequest::default()).await;
            let is_refused = ping.is_err_and(|status| status.code() == Code::PermissionDenied);
            assert_eq!(is_refused, *address == external, "a node's call at {address}");
        }
    }
}

#[tokio::test]
async fn with_tls_each_port_gives_its_addresses_to_all_kinds_of_clients() {
    let places = Places::new();
    places.certs.issue("server", &["--host", "127.0.0.1,localhost"]);
    let external_port = |number: u16| places.port + 10 * (number - 1) + 3;
    let outer = [1, 2, 3].map(|number| format!("localhost:{}", external_port(number)));
    let list = format!("--advertise-client-addr=node-1={},node-2={},node-3={}", outer[0], outer[1], outer[2]);
    let nodes = [1, 2, 3].map(|number| {
        let own = ["--passwords", &list, &format!("--external-port={}", external_port(number))];
        Node::agent(&[&refs(&places.flags(number, "server"))[..], &own].concat(), &[])
    });
    places.wait_for_three_voters(&nodes[0]);
    let inner = nodes.each_ref().map(|node| node.rpc.clone());

    for (user, port, told) in [("inner", places.port, &inner), ("outer", external_port(1), &outer)] {
        let address = format!("127.0.0.1:{port}");
        // TLS names no host to a node that was called by its IP address, as Java does for a host without a dot.
        for called in [&address, &outer[0]] {
            let dialer = places.certs.dialer("root-client").for_name(called);
            assert_eq!(metadata(&dialer, &address).await.1, *told, "called {called} at {address}");
        }

        let added = text(&must(&[&["user", "add", user], &refs(&places.client(&address))[..]].concat(), b""));
        assert!(added.contains(&format!("bootstrap.servers={}", told.join(","))), "{added}");

        let mut curl = Command::new("curl");
        for (option, file) in [("--cacert", "ca.pem"), ("--cert", "root-client.pem"), ("--key", "root-client-key.pem")]
        {
            curl.arg(option).arg(places.certs.file(file));
        }
        let response = curl.args(["--silent", "--noproxy", "*", &format!("https://{address}/v1/servers")]).output();
        let servers: Value = serde_json::from_slice(&response.unwrap().stdout).unwrap();
        assert!(told.iter().all(|address| servers.to_string().contains(address)), "{servers}");
    }
}

#[test]
fn an_external_port_that_cannot_work_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let (port, _) = free_ports();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken_port = taken.local_addr().unwrap().port();
    let agent = format!("agent --bootstrap --bind-addr=127.0.0.1:0 --http-addr=none --rpc-port={port}");
    let advertising = format!("{agent} --advertise-client-addr=log.example.org:443");

    for (command, external_port, why) in [
        (&*agent, port + 3, "external-port is set without advertise-client-addr"),
        (&advertising, 0, "it must be from 1 to 65535"),
        (&advertising, port, "differ from rpc-port"),
        (&advertising, taken_port, "external-port: flag --external-port"),
        ("dev --nodes=3 --rpc-port=0 --http-addr=127.0.0.1:0", port + 3, "has one port for all clients"),
    ] {
        let line = format!("{command} --external-port={external_port} --data-dir");
        let output = run(&line.split(' ').chain(dir.path().to_str()).collect::<Vec<_>>(), b"");
        assert!(!output.status.success() && text(&output.stderr).contains(why), "{line}: {output:?}");
    }
}
