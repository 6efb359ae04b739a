//! Commands as users of rpk, kcat and Kafka's scripts type them: each works, or gets the right hint.

use crate::fixtures::node::Node;
use crate::fixtures::user::User;

#[test]
fn the_spellings_of_other_tools_work() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    assert!(user.must("topic create orders --retention 36h").contains("at most 36h old"));
    user.must("topic produce orders -m paid");
    assert_eq!(user.must("topic consume orders"), "paid\n");
    assert!(user.must("cluster health").starts_with("The cluster is healthy"));
    assert!(user.must("cluster info").starts_with("The cluster is healthy"));
    user.must("topic alter-config orders --max-age 3d --yes");
    assert!(user.must("topic describe orders").contains("3d"));
    assert_eq!(user.must("user create --help"), user.must("user add --help"));
    assert_eq!(user.must("acl create --help"), user.must("acl allow --help"));
    assert_eq!(user.json("group reset-offsets g --topic orders --to latest --yes")["offsets"][0]["offset"], 1);

    let elsewhere = User::of("127.0.0.1:1");
    for flag in ["-b", "--bootstrap-server", "--brokers"] {
        assert_eq!(elsewhere.must(&format!("consume orders {flag} {}", node.rpc)), "paid\n");
    }
}

#[test]
fn the_other_habits_get_a_hint() {
    let user = User::of("127.0.0.1:1");
    user.fails("produce shop.orders", 1, "seedlog produce -t shop.orders");
    for (line, hint) in [
        ("produce orders -m paid", "seedlog produce -t orders"),
        ("consume orders -t visits", "cannot be used with"),
        ("consume orders --from-beginning", "`--from earliest` is the default"),
        ("group reset-offsets --group g", "seedlog group seek workers"),
        ("group reset-offsets g --to-earliest", "`--to start`"),
        ("group reset-offsets g --shift-by 1 --execute", "--yes skips the question"),
        ("topic list -o json", "`--output json`"),
        ("consume orders -o json", "`--output json`"),
        ("topic alter-config orders --set retention.ms=1", "`--max-age 7d`"),
        ("acl create --allow-principal alice", "seedlog acl allow"),
        ("topic create orders -r 3", "every node stores every topic"),
        ("--bootstrap-server localhost topic list", "the address follows the command"),
    ] {
        user.fails(line, 2, hint);
    }
}
