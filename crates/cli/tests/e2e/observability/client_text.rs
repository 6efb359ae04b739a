//! A client's text cannot forge a line or control the operator's terminal.

use crate::fixtures::node::{Node, SOON};
use crate::fixtures::user::User;
use crate::fixtures::wait::within;
use seedlog_client::Dialer;
use seedlog_client::kafka::Connection;
use seedlog_client::kafka::messages::{GroupProtocol, JoinGroupRequest};

#[tokio::test]
async fn the_text_of_a_join_is_escaped_in_the_log_the_debug_bundle_and_results() {
    const TEXT: &str = "x\nforged\r\u{2028}";
    const ESCAPED: &str = r"x\nforged\r\u{2028}";
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    let mut connection = Connection::open(&Dialer::default(), &node.rpc).await.unwrap();

    // The group refuses the second member, and the node logs why.
    for (protocol_type, instance_id) in [("consumer", TEXT), (TEXT, "second")] {
        let request = JoinGroupRequest {
            group: "g".to_owned(),
            session_timeout_ms: 600_000,
            rebalance_timeout_ms: 600_000,
            instance_id: Some(instance_id.to_owned()),
            protocol_type: protocol_type.to_owned(),
            protocols: vec![GroupProtocol { name: "range".to_owned(), ..GroupProtocol::default() }],
            ..JoinGroupRequest::default()
        };
        connection.call(&request).await.unwrap();
    }

    let log = within(SOON, || Some(node.stderr()).filter(|log| log.contains("strategies")));
    user.must("debug bundle bundle.txt");
    for shown in [log, user.read("bundle.txt"), user.must("group describe g")] {
        assert!(shown.contains(ESCAPED) && !shown.contains("\nforged"), "{shown}");
    }
}
