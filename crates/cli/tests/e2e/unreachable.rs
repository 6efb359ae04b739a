//! A node that cannot serve says so, and a node whose name does not resolve is not down.

use crate::cluster::within;
use crate::node::{SOON, must, run, text};
use crate::preloaded::Preloaded;

#[test]
fn a_removed_node_ends_its_tails_and_takes_no_writes_and_no_backups() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), "", &[]);
    let (member, removed) = (&cluster.nodes[0], &cluster.nodes[2]);
    let tail = std::thread::scope(|scope| {
        let tail = scope.spawn(|| removed.curl("GET", "/v1/topics/default/tail", ""));
        must(&["cluster", "remove", "node-2", "--addr", &member.rpc], b"");
        tail.join().unwrap()
    });
    assert!(tail.body.contains("event: error") && tail.body.contains("NOT_READY"), "{tail:?}");
    within(SOON, || removed.curl("GET", "/readyz", "").body.contains("REMOVED").then_some(()));
    let write = removed.curl("POST", "/v1/topics/default/records", r#"{"record":{"value_text":"a"}}"#);
    assert!(write.status == 503 && write.body.contains("removed from the cluster"), "{write:?}");
    must(&["produce", "--addr", &member.rpc], b"b\n");
    let backup = run(&["backup", "create", dir.path().join("backup").to_str().unwrap(), "--addr", &removed.rpc], b"");
    assert!(!backup.status.success() && text(&backup.stderr).contains("removed from the cluster"), "{backup:?}");
}

#[test]
fn nodes_whose_names_do_not_resolve_form_a_cluster_and_status_says_that_it_works() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Preloaded::start(dir.path(), "", &["--advertise-host=log.invalid", "--advertise-ip=127.0.0.1"]);
    let follower = &cluster.nodes[2];
    assert_eq!(follower.curl("POST", "/v1/topics/default/records", r#"{"record":{"value_text":"a"}}"#).status, 200);
    let status =
        within(SOON, || Some(run(&["status", "--addr", &follower.rpc], b"")).filter(|run| run.status.success()));
    assert!(text(&status.stdout).contains("2 alive and not reachable from here"), "{status:?}");
}
