//! The first node of a recovered or restored cluster acknowledges nothing alone, whatever its settings are.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{Node, SOON, text};
use crate::fixtures::process::Process;
use crate::fixtures::tls::shown;
use crate::fixtures::user::User;
use crate::fixtures::wait::within;

#[test]
fn a_node_without_founders_waits_for_a_majority_of_the_old_voters_unless_told_otherwise() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start(&["--data-dir", &shown(dir.path())]);
    let user = User::of(cluster.text(0, "rpc_addr"));
    user.must("produce -t payments -m first");
    user.must("backup create backup");
    let survivor = cluster.text(0, "data_dir").to_owned();
    assert_eq!(cluster.terminate(), Some(0));

    for (name, command) in [
        ("recovered", format!("cluster recover --yes --from {survivor}")),
        ("restored", "backup restore backup".into()),
    ] {
        assert!(user.must(&format!("{command} {name}")).contains("once 2 nodes vote"));
        let line = format!("agent --data-dir {name} --bind-addr 127.66.79.1:0 --rpc-port 8400 --http-addr none");
        let _waiting = Process::start(name, &mut user.command(&line));
        let waiting = User::of("127.66.79.1:8400");
        within(SOON, || {
            text(&waiting.command("status").output().unwrap().stdout).contains("for 2 voters").then_some(())
        });
        waiting.fails("produce -t payments -m second --timeout 1s", 1, "2 voters");

        // The guide to a deleted topic copies from such a node.
        let destination = Node::start_with(&[]);
        let destination = User::of(&destination.rpc);
        destination.must(&format!("mirror --from {} --topic payments --once", waiting.addr));
        assert_eq!(destination.must("consume payments"), "first\n");

        user.must(&format!("{command} {name}-alone --voters 1"));
        let alone = Node::start(&user.path(&format!("{name}-alone")));
        User::of(&alone.rpc).must("produce -t payments -m second");
    }
}
