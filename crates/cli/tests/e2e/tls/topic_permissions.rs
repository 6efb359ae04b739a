//! A certificate that may use only the topic `orders` can do all its work, and learns nothing about other topics.

use super::permissions::{FOR_EVERYONE, TABLE};
use crate::fixtures::node::{SOON, must, seedlog, text};
use crate::fixtures::process::Process;
use crate::fixtures::requests::{grpc, http_text, produce};
use crate::fixtures::tls::Secured;
use crate::fixtures::wait::within;
use seedlog_api::v1::ProduceRequest;
use seedlog_api::v1::log_client::LogClient;
use seedlog_client::kafka::messages::{MetadataRequest, MetadataTopic};
use seedlog_client::kafka::{Connection, ErrorCode};
use tonic::Code;

/// So similar to `orders` that a node would suggest it.
const HIDDEN: &str = "borders";

fn start() -> Secured {
    Secured::start(|certs| {
        certs.issue("shop", &[]);
        let rules = ["produce", "consume", "admin"].map(|it| format!("p, root, *, {it}\np, shop, orders, {it}\n"));
        std::fs::write(certs.file("policy.csv"), rules.concat() + "p, shop, group:shop, consume\n").unwrap();
    })
}

#[test]
fn the_commands_work_with_rights_for_one_topic() {
    let Secured { node, certs, .. } = &start();
    let flags = [certs.trust(), certs.show("shop"), vec!["--addr".to_owned(), node.rpc.clone()]].concat();
    let run = |command: &str| {
        let args: Vec<&str> = command.split(' ').chain(flags.iter().map(String::as_str)).collect();
        text(&must(&args, b""))
    };
    run("produce -t orders -m paid");
    run("topic set orders --partitions 2 --yes");
    assert_eq!(run("consume -t orders"), "paid\n");
    assert_eq!(run("consume -t orders --group shop"), "paid\n");
    for command in [
        "group list",
        "group describe shop",
        "status",
        "cluster nodes",
        "topic list",
        "topic describe orders",
        "topic delete orders --yes",
        "topic create orders",
    ] {
        assert!(!run(command).contains("default"), "{command}");
    }
    assert!(!node.stderr().contains("WARN audit"), "{}", node.stderr());
}

#[test]
fn a_member_fails_if_the_leader_of_its_group_cannot_see_its_topic() {
    let Secured { node, certs, .. } = &start();
    let command = |caller, line: &str| {
        let mut command = seedlog(&line.split(' ').collect::<Vec<_>>());
        command.args(certs.trust()).args(certs.show(caller)).args(["--addr", &node.rpc]);
        command
    };
    let as_root = |line: &str| command("root-client", line).output().unwrap();
    assert!(as_root("produce -t orders -m paid").status.success() && as_root("produce -m unread").status.success());
    let _leader = Process::start("leader", &mut command("shop", "consume -t orders --group shop --follow"));
    within(SOON, || text(&as_root("group describe shop").stdout).contains("orders").then_some(()));
    let unassigned = as_root("consume --group shop");
    assert_eq!(unassigned.status.code(), Some(1), "{unassigned:?}");
    assert!(text(&unassigned.stderr).contains("assigns the topic \"default\" to no member"), "{unassigned:?}");
}

#[test]
fn a_seek_of_a_whole_group_fails_if_the_caller_cannot_see_one_of_its_topics() {
    let Secured { node, certs, .. } = &start();
    let run = |caller, line: &str| {
        let mut command = seedlog(&line.split(' ').collect::<Vec<_>>());
        command.args(certs.trust()).args(certs.show(caller)).args(["--addr", &node.rpc]).output().unwrap()
    };
    for line in
        ["produce -t orders -m paid", "group seek shop -t orders --to end --yes", "group seek shop --to start --yes"]
    {
        assert!(run("shop", line).status.success(), "{line}");
    }
    assert!(run("root-client", "group seek shop -t default --to end --yes").status.success());
    let refused = run("shop", "group seek shop --to end --yes");
    assert!(
        text(&refused.stderr).contains("topics that you cannot access") && !refused.status.success(),
        "{refused:?}"
    );
}

#[tokio::test]
async fn a_kafka_request_for_many_foreign_topics_is_one_line_of_the_audit_log() {
    let Secured { node, certs, .. } = &start();
    let mut connection = Connection::open(&certs.dialer("shop"), &node.rpc).await.unwrap();
    let names = (0..1000).map(|number| format!("other-{number}")).chain(["default", "orders"].map(String::from));
    let request =
        MetadataRequest { topics: Some(names.map(MetadataTopic::named).collect()), ..MetadataRequest::default() };
    let mut topics = connection.call(&request).await.unwrap().topics;
    assert_eq!(topics.pop().unwrap().error, ErrorCode::NONE);
    assert!(topics.iter().all(|topic| topic.error == ErrorCode::TOPIC_AUTHORIZATION_FAILED));
    // The log keeps its order, so the refusals come before this line.
    within(SOON, || node.stderr().contains("has created a topic").then_some(()));
    assert_eq!(node.stderr().matches("audit").count(), 1, "{}", node.stderr());
}

#[tokio::test]
async fn no_route_shows_the_records_the_name_or_the_existence_of_another_topic() {
    let Secured { node, certs, .. } = &start();
    let [root, shop] = &["root-client", "shop"].map(|name| certs.dialer(name).channel(&node.rpc).unwrap());
    let routes = TABLE.iter().flat_map(|(.., routes)| routes.iter().copied());
    let by_query = [("GET /metrics?topic=default", ""), ("GET /v1/groups?topic=default", "")];
    let routes: Vec<_> = routes.chain(FOR_EVERYONE.map(|route| (route, ""))).chain(by_query).collect();
    let about_hidden = async || {
        let mut answers = Vec::new();
        for (route, body) in routes.iter().filter(|(route, _)| route.contains("default")) {
            answers.push(http_text(shop, &route.replace("default", HIDDEN), body).await);
        }
        answers
    };
    let while_missing = about_hidden().await;
    let to = |topic: &str| ProduceRequest { topic: topic.into(), ..produce("secret") };
    let hidden_id = LogClient::new(root.clone()).produce(to(HIDDEN)).await.unwrap().into_inner().topic_id;
    assert_eq!(about_hidden().await, while_missing);

    // The same requests show the name to a caller who may see it.
    for route in ["GET /v1/topics/orders", "GET /v1/topics", "GET /metrics"] {
        assert!(http_text(root, route, "").await.1.contains(HIDDEN), "{route}");
        assert!(!http_text(shop, route, "").await.1.contains(HIDDEN), "{route}");
    }
    assert!(http_text(shop, "GET /metrics", "").await.1.contains("\nseedlog_topics 0\n"));
    let by_id = async |id| http_text(shop, &format!("GET /v1/topics/orders/records?topic_id={id}"), "").await;
    assert_eq!(by_id(hidden_id).await, by_id(99).await);

    // The rows of the table use the topic `default` or the cluster.
    for (_, method, message, routes) in TABLE {
        let allowed = [
            "GetServers",
            "SurveyServers",
            "GetTopicDefaults",
            "RegisterProducer",
            "ListTopics",
            "ListGroups",
            "ListTransactions",
        ];
        let is_allowed = allowed.iter().any(|name| method.ends_with(name));
        assert_eq!(grpc(shop, method, *message).await, if is_allowed { "Ok" } else { "PermissionDenied" }, "{method}");
        for (route, body) in *routes {
            assert_eq!(http_text(shop, route, body).await.0, if is_allowed { 200 } else { 403 }, "{route}");
        }
    }
    for (route, body) in routes.iter().filter(|(route, _)| !route.ends_with("openapi.json")) {
        let (status, answer) = http_text(shop, &route.replace("default", "orders"), body).await;
        assert!(!answer.contains(HIDDEN) && (status != 403 || !route.contains("default")), "{route}: {answer}");
    }

    // Each request of a stream needs its own permission.
    let requests = tokio_stream::iter([to("orders"), to(HIDDEN)]);
    let mut answers = LogClient::new(shop.clone()).produce_stream(requests).await.unwrap().into_inner();
    assert_eq!(answers.message().await.unwrap().unwrap().count, 1);
    assert_eq!(answers.message().await.unwrap_err().code(), Code::PermissionDenied);
}
