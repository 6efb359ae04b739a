//! A user from its creation to its deletion.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::kafka_samples;
use crate::fixtures::node::{Node, SOON};
use crate::fixtures::process::{LogFile, Process};
use crate::fixtures::tls::{Certs, Secured, shown};
use crate::fixtures::user::{User, follow, followed};
use crate::fixtures::wait::within;
use seedlog_client::kafka::messages::{AddOffsetsToTxnRequest, DescribeTransactionsRequest, MetadataRequest};
use seedlog_client::kafka::{Api, Connection};
use seedlog_client::tls::{ClientFiles, ClientTls};
use seedlog_client::{ApiError, Client, ClusterOptions, Dialer, Error, Login, Options, Record, Start};
use seedlog_runtime::clock::timeout;
use std::process::Command;
use tempfile::TempDir;

const LOGIN_FAILED: Error = Error::Server(ApiError::LoginFailed);
const INVALID: &str = "invalid user name or password";

struct ThreeNodes {
    cluster: Cluster,
    certs: Certs,
    /// Connects to a follower.
    root: User,
    _dir: TempDir,
}

fn three_nodes() -> ThreeNodes {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(&["--tls", "--data-dir", &shown(dir.path())]);
    let certs = Certs { dir: dir.path().join("certs") };
    let follower = (cluster.number(cluster.ready["leader"].as_str().unwrap()) + 1) % 3;
    let root = User::of(cluster.text(follower, "rpc_addr")).with_certificate(&certs, "root-client");
    ThreeNodes { cluster, certs, root, _dir: dir }
}

fn dialer(certs: &Certs, user: &str, password: &str) -> Dialer {
    let tls = ClientTls::load(ClientFiles { ca: certs.file("ca.pem"), own: None }).unwrap();
    Dialer::with_tls(tls).with_login(Login::new(user, password))
}

fn wait_for_audit_line(cluster: &Cluster, parts: &[&str]) {
    let matches = |line: &str| line.contains("audit") && parts.iter().all(|part| line.contains(part));
    within(SOON, || cluster.stderr().lines().any(matches).then_some(()));
}

#[test]
fn two_commands_at_a_follower_give_an_application_access_and_are_logged() {
    let ThreeNodes { cluster, certs, root, .. } = &three_nodes();
    let printed = root.must("user add billing");
    root.must("acl allow billing --consume --topic shop.* --group billing");
    let password = printed.lines().find_map(|line| line.strip_prefix("sasl.password=")).unwrap();
    assert!(printed.contains(&format!("required username=\"billing\" password=\"{password}\";\n")), "{printed}");

    let shop = User::of(&root.addr).with_login(certs, "shop", &root.add_user("shop"));
    root.must("acl allow shop --produce --topic shop.orders");
    shop.must("produce -t shop.orders -m paid");
    shop.fails("consume -t shop.orders", 1, "user:shop");

    let billing = User::of(&root.addr).with_login(certs, "billing", password);
    assert_eq!(billing.must("consume -t shop.orders"), "paid\n");
    assert_eq!(billing.must("consume -t shop.orders --group billing"), "paid\n");
    assert_eq!(billing.must("consume -t shop.orders --group billing"), "");
    for line in ["consume", "produce -t shop.orders -m free", "consume -t shop.orders --group other", "user add eve"] {
        billing.fails(line, 1, "user:billing");
    }

    let ann = User::of(&root.addr).with_login(certs, "ann", &root.add_user("ann"));
    root.must("acl allow ann --admin --cluster");
    ann.must("node scrub");
    ann.fails("user delete billing", 2, "to delete the user \"billing\" and its 3 ACLs, use --yes");
    ann.must("user delete billing --yes");
    ann.fails("user delete billing --yes", 1, "there is no user \"billing\"");
    billing.fails("topic list", 1, INVALID);

    wait_for_audit_line(cluster, &["password set", "subject=\"root\"", "billing"]);
    wait_for_audit_line(cluster, &["ACL added", "subject=\"root\"", "User:billing Read", "shop."]);
    wait_for_audit_line(cluster, &["password deleted", "subject=\"user:ann\"", "billing"]);
    wait_for_audit_line(cluster, &["ACL removed", "subject=\"user:ann\"", "User:billing"]);
    wait_for_audit_line(cluster, &["login failed", "billing", "127.0.0.1"]);
}

/// Its log has the events.
fn http_tail(certs: &Certs, addr: &str, password: &str) -> Process {
    let log = LogFile::new("curl");
    let mut curl = Command::new("curl");
    curl.args(["-sSN", "--cacert", &shown(&certs.file("ca.pem")), "--user", &format!("billing:{password}")]);
    curl.arg(format!("https://{addr}/v1/topics/orders/tail?offset=0&values=text"));
    Process { child: curl.stdout(log.writer()).stderr(log.writer()).spawn().unwrap(), log }
}

/// No record arrives after the deletion, so nothing else wakes the consumers.
#[tokio::test(flavor = "multi_thread")]
async fn deleting_a_user_ends_its_idle_consumers_on_all_nodes() {
    let ThreeNodes { cluster, certs, root, .. } = &three_nodes();
    let password = root.add_user("billing");
    root.must("acl allow billing --consume --topic orders --group billing");
    root.must("produce -t orders -m paid");

    let dialer = dialer(certs, "billing", &password);
    let mut grpc_tails = Vec::new();
    let mut kafka_connections = Vec::new();
    let mut processes = Vec::new();
    for addr in (0..3).map(|number| cluster.text(number, "rpc_addr")) {
        let client = Client::connect_with(addr, Options { dialer: dialer.clone(), ..Options::default() }).unwrap();
        let mut tail = client.topic("orders").consume_stream(Start::Offset(0)).await.unwrap();
        assert_eq!(tail.next().await.unwrap().unwrap().value, "paid");
        grpc_tails.push(tail);

        let mut connection = Connection::open(&dialer, addr).await.unwrap();
        connection.call(&MetadataRequest::default()).await.unwrap();
        kafka_connections.push(connection);

        let curl = http_tail(certs, addr, &password);
        within(SOON, || curl.log.read().contains("paid").then_some(()));
        processes.push(curl);
    }

    // The second member of the group gets no partition, so it only sends heartbeats.
    let billing = User::of(&root.addr).with_login(certs, "billing", &password);
    let member = "consume -t orders --follow --group billing";
    for line in ["consume -t orders --follow", member] {
        processes.push(follow(&billing, line));
        assert_eq!(followed(&billing, 1), ["paid"]);
    }
    processes.push(follow(&billing, member));
    within(SOON, || {
        let group = root.json("group describe billing");
        let is_stable = group["is_rebalancing"] == false;
        (is_stable && group["members"].as_array().unwrap().len() == 2).then_some(())
    });

    root.must("user delete billing --yes");
    for mut tail in grpc_tails {
        assert_eq!(timeout(SOON, tail.next()).await.unwrap(), Some(Err(LOGIN_FAILED)));
    }
    for mut connection in kafka_connections {
        timeout(SOON, connection.receive::<MetadataRequest>()).await.unwrap().unwrap_err();
    }
    for mut process in processes {
        within(SOON, || process.child.try_wait().unwrap());
        assert!(process.log.read().contains(INVALID));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_library_does_not_retry_a_refused_login_and_does_not_remember_it() {
    let Secured { node, certs, .. } =
        &Secured::start(|certs| certs.allow(&[("root", "admin"), ("user:app", "produce")]));
    let root = Options { dialer: certs.dialer("root-client"), ..Options::default() };
    let root = Client::connect_with(&node.rpc, root).unwrap();
    let options =
        ClusterOptions { dialer: dialer(certs, "app", "first"), call_timeout: 2 * SOON, ..Default::default() };
    let app = seedlog_client::Cluster::connect_with([&node.rpc], options).unwrap();
    let topic = app.topic("default");
    let produce = async || timeout(SOON, topic.produce(Record::default())).await.unwrap();

    assert_eq!(produce().await.unwrap_err(), LOGIN_FAILED);
    root.add_user("app", "first").await.unwrap();
    produce().await.unwrap();
    root.set_user("app", "second").await.unwrap();
    assert!(produce().await.unwrap_err().is_login_refused());
}

#[test]
fn users_and_acls_survive_a_restart_and_a_restore_brings_back_deleted_ones() {
    let dir = tempfile::tempdir().unwrap();
    let certs = Certs::init(dir.path().join("certs"));
    certs.allow(&[("root", "admin"), ("root", "produce"), ("user:billing", "admin")]);
    let start = |dir| Node::start_with(&["--tls", "--data-dir", &shown(dir)]);

    let node = start(dir.path());
    let mut root = User::of(&node.rpc).with_certificate(&certs, "root-client");
    let password = root.add_user("billing");
    let billing = |node: &Node| User::of(&node.rpc).with_login(&certs, "billing", &password);
    root.must("acl allow billing --consume --topic orders");
    root.must("produce -t orders -m paid");
    node.kill();

    let node = start(dir.path());
    root.addr = node.rpc.clone();
    assert_eq!(billing(&node).must("consume -t orders"), "paid\n");
    billing(&node).must(&format!("backup create {}", shown(&root.path("backup"))));
    root.must("user delete billing --yes");
    assert!(root.must("user list").starts_with("There are no users"));

    root.fails("backup restore backup restored", 0, "restored 1 user and 2 ACLs from the backup");
    let restored = root.path("restored");
    std::os::unix::fs::symlink(&certs.dir, restored.join("certs")).unwrap();
    assert_eq!(billing(&start(&restored)).must("consume -t orders"), "paid\n");
}

#[tokio::test]
async fn an_administrator_of_the_cluster_or_of_a_transactional_id_aborts_its_transaction() {
    let Secured { node, certs, .. } = &Secured::start(|_| {});
    let root = User::of(&node.rpc).with_certificate(certs, "root-client");
    for (name, resource) in [("ann", "--cluster"), ("bob", "--transactional-id bob")] {
        let mut connection = Connection::open(&certs.dialer("root-client"), &node.rpc).await.unwrap();
        kafka_samples::call(&mut connection, Api::InitProducerId, name).await.unwrap();
        let described = connection.call(&DescribeTransactionsRequest { transactional_ids: vec![name.into()] }).await;
        let producer_id = described.unwrap().transactions[0].producer_id;
        let begin = AddOffsetsToTxnRequest {
            transactional_id: name.into(),
            producer_id,
            producer_epoch: 0,
            group: name.into(),
        };
        connection.call(&begin).await.unwrap();

        let admin = User::of(&node.rpc).with_login(certs, name, &root.add_user(name));
        root.must(&format!("acl allow {name} --admin {resource}"));
        admin.must(&format!("transaction abort {name} --yes"));
    }
}
