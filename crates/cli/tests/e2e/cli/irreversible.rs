//! A command asks before it makes a change that cannot be undone. `safety.rs` has the commands that delete records.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{Node, SOON};
use crate::fixtures::process::{Process, signal};
use crate::fixtures::terminal::{answer, start_on_a_terminal};
use crate::fixtures::user::User;
use crate::fixtures::wait::within;

fn topic_names(user: &User) -> Vec<String> {
    let listed = user.json("topic list");
    listed["topics"].as_array().unwrap().iter().map(|topic| topic["name"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn without_a_terminal_a_permanent_change_needs_yes() {
    let nodes = [(); 2].map(|()| Node::start_with(&[]));
    let [source, user] = nodes.each_ref().map(|node| User::of(&node.rpc));
    source.must("produce -t copy -m a");
    let mirror = format!("mirror --from {} -t copy", source.addr);
    user.must(&format!("{mirror} --once"));
    user.must("produce -t orders -m paid");

    let before = user.json("topic list")["topics"].take();
    for (line, what) in [
        ("topic set orders --partitions 3", "add 2 partitions to \"orders\""),
        ("topic set copy --writable", "make the mirrored topic \"copy\" writable"),
        ("topic fence orders 7", "raise the fencing token of \"orders\" to 7"),
        (&format!("{mirror} --cut-over"), "cut over the mirrored topics"),
        ("cluster raise-level", "raise the cluster's feature level"),
    ] {
        user.fails(line, 2, &format!("nothing was changed: to {what}, use --yes"));
    }
    assert_eq!(user.json("topic list")["topics"], before);

    // These make no permanent change.
    user.must("topic set orders --partitions 1 --writable");
    user.must("topic fence orders 0 --required");

    user.must(&format!("{mirror} --cut-over --yes"));
    user.must("produce -t copy -m b");
}

#[test]
fn a_node_is_removed_only_after_a_confirmation() {
    let cluster = Cluster::start(&[]);
    let user = User::of(cluster.text(0, "rpc_addr"));
    let name = cluster.text(2, "name");
    let typed = |keys| answer(start_on_a_terminal(&["cluster", "remove", name, "--addr", &user.addr]), keys);

    user.fails(&format!("cluster remove {name}"), 2, "which leaves 2 voters, use --yes");
    let (code, shown) = typed("n\n");
    assert!(code == Some(1) && shown.contains("nothing was removed"), "{shown}");
    assert_eq!(cluster.servers(0).len(), 3);

    let (code, shown) = typed("y\n");
    assert_eq!(code, Some(0), "{shown}");
    within(SOON, || (cluster.servers(0).len() == 2).then_some(()));
}

#[test]
fn bench_leaves_existing_topics_unchanged_and_deletes_its_own() {
    let node = Node::start_with(&[]);
    let user = User::of(&node.rpc);
    user.must("produce -t orders -m paid");
    let bench = |flags| format!("bench --addr {} --warm-up 0 {flags}", node.rpc);

    assert_eq!(user.json(&bench("--count 5 --batch 1 --mode consume -t orders"))["records"], 5);
    assert_eq!(user.must("consume -t orders"), "paid\n");
    user.fails(&bench("--count 5 -t orders"), 2, "to the existing topic \"orders\", use --yes");
    user.fails(&bench("--count 5 --mode consume -t default"), 2, "has no records to read");
    user.must(&bench("--count 5"));
    user.must(&bench("--count 5 --mode consume"));
    user.fails(&bench("--size 1048577"), 2, "over the node's limit");
    assert_eq!(topic_names(&user), ["default", "orders"]);

    let mut endless = Process::start("bench", &mut user.command(&bench("--duration 600 --rate 10")));
    let has_written = |name: &String| user.json(&format!("topic describe {name}"))["records"] != 0;
    within(SOON, || topic_names(&user).into_iter().filter(|name| name.contains("bench")).find(has_written));
    signal("-INT", &endless.child.id().to_string());
    assert_eq!(within(SOON, || endless.child.try_wait().unwrap()).code(), Some(130));

    assert_eq!(topic_names(&user), ["default", "orders"]);
    assert_eq!([user.must("consume -t orders"), user.must("consume")], ["paid\n", ""]);
}
