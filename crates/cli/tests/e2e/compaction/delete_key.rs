//! `seedlog topic delete-key`.

use crate::fixtures::node::Node;
use crate::fixtures::user::User;
use serde_json::json;

#[test]
fn a_key_gets_a_tombstone_in_each_partition_in_which_it_has_a_value() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("topic create t --partitions 4 --cleanup-policy compact");
    for (partition, key) in [(0, "other"), (1, "k"), (3, "k")] {
        user.must(&format!("produce -t t -p {partition} -k {key} -m v"));
    }

    user.fails("topic delete-key t k", 2, "in partitions 1, 3");
    assert_eq!(user.json("topic delete-key t k --yes")["partitions"], json!([1, 3]));
    assert_eq!(user.must("consume t -Z --format %p:%s,"), "0:v,1:v,1:NULL,3:v,3:NULL,");
    assert!(user.must("topic delete-key t k").contains("already deleted"));
    user.fails("topic delete-key t typo --yes", 1, "no record of \"t\" has the key");
    user.fails("topic delete-key default k --yes", 1, "is not compacted");
}
