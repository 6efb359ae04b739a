//! The audit log names the client behind each destructive action.

use crate::fixtures::node::{Node, SOON};
use crate::fixtures::user::User;
use crate::fixtures::wait::within;
use seedlog_client::Dialer;
use seedlog_client::kafka::Connection;
use seedlog_client::kafka::messages::{ByTopic, OffsetCommitRequest, OffsetToCommit};

/// The audit lines of the node, once one of them has `last`.
fn audit_lines(node: &Node, last: &str) -> Vec<String> {
    let log = within(SOON, || Some(node.stderr()).filter(|log| log.contains(last)));
    log.lines().filter(|line| line.contains("audit")).map(str::to_owned).collect()
}

#[test]
fn each_destructive_command_has_one_line_with_its_address_and_its_object() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("produce -t orders -m a -m b");
    user.must("consume -t orders --group billing -n 1");
    assert_eq!(node.curl("DELETE", "/v1/topics/default", "").status / 100, 4);

    let cases = [
        ("group seek billing --to end --yes", ["offsets set", "billing", "0:1->2"]),
        ("topic set orders --max-age 1h --yes", ["topic changed", "orders", "retention.ms=3600000"]),
        ("topic defaults --max-age 2h --yes", ["topic default changed", "retention.ms", "7200000"]),
        ("topic empty orders --yes", ["partition trimmed", "orders", "next_offset"]),
        ("group delete billing --yes", ["group deleted", "billing", ""]),
        ("cluster raise-level --yes", ["feature level raised", "", ""]),
        ("topic delete orders --yes", ["topic deleted", "orders", ""]),
    ];
    for (command, _) in cases {
        user.must(command);
    }

    let lines = audit_lines(&node, "topic deleted");
    assert_eq!(lines.len(), cases.len(), "{lines:#?}");
    for (line, (_, parts)) in lines.iter().zip(cases) {
        assert!(parts.iter().chain(&["127.0.0.1:", "done"]).all(|part| line.contains(part)), "{line}");
    }
}

#[tokio::test]
async fn a_consumer_outside_a_group_is_logged_when_it_begins_and_when_it_goes_back() {
    let node = Node::start_with(&[]);
    let mut connection = Connection::open(&Dialer::default(), &node.rpc).await.unwrap();
    for offset in [1, 2, 3, 0] {
        let partitions = vec![OffsetToCommit { offset, ..Default::default() }];
        let topics = vec![ByTopic { name: "default".to_owned(), partitions }];
        connection.call(&OffsetCommitRequest { group: "g".to_owned(), topics, ..Default::default() }).await.unwrap();
    }

    let lines = audit_lines(&node, "0:3->0");
    assert!(lines.len() == 2 && lines[0].contains("0:none->1"), "{lines:#?}");
}
