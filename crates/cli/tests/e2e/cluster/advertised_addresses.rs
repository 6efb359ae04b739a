//! Clients outside the nodes' network learn other addresses than clients inside.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{Node, SOON, run, text};
use crate::fixtures::preloaded::Preloaded;
use crate::fixtures::tls::Certs;
use crate::fixtures::wait::within;
use seedlog_api::v1::GetServersRequest;
use seedlog_api::v1::log_client::LogClient;
use seedlog_client::Dialer;
use seedlog_client::kafka::Connection;
use seedlog_client::kafka::messages::{MetadataRequest, MetadataResponse, MetadataTopic};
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
async fn behind_one_address_each_node_names_the_same_brokers() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), "", &["--advertise-client-addr=log.example.org:443"]);
    let (first, told) = metadata(&Dialer::default(), &cluster.nodes[0].rpc).await;
    assert_eq!(told, ["log.example.org:443"; 3]);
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
