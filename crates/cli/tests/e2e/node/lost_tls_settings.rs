//! A node that has run with TLS does not start without it by accident.

use crate::fixtures::node::{Node, SOON};
use crate::fixtures::process::Process;
use crate::fixtures::tls::{Certs, shown};
use crate::fixtures::user::User;
use crate::fixtures::wait::within;

#[test]
fn a_data_directory_that_was_used_with_tls_needs_a_flag_to_start_without() {
    let user = User::of("");
    let data = shown(&user.path("data"));
    let certs = Certs::init(user.path("certs"));
    let tls = [
        ("server-tls-cert-file", "server.pem"),
        ("server-tls-key-file", "server-key.pem"),
        ("server-tls-ca-file", "ca.pem"),
        ("acl-model-file", "model.conf"),
        ("acl-policy-file", "policy.csv"),
        ("gossip-key-file", "gossip.key"),
    ]
    .map(|(setting, file)| format!("--{setting}={}", shown(&certs.file(file))));
    let start = |flags: &[&str]| Node::agent(&[&["--data-dir", &data, "--bootstrap"], flags].concat(), &[]);

    start(&[]).kill();
    let node = start(&tls.each_ref().map(String::as_str));
    let root = User::of(&node.rpc).with_certificate(&certs, "root-client");
    root.must("produce -m secret");
    root.must("backup create backup");
    root.must(&format!("backup restore backup {}", shown(&user.path("restored"))));
    node.kill();

    user.must("cluster recover --from data recovered --yes");
    let copies = [("agent --insecure", "recovered"), ("agent", "restored")];
    for (command, dir) in
        [("agent --insecure", "data"), ("agent", "data"), ("dev --insecure", "data")].into_iter().chain(copies)
    {
        let line = format!("{command} --data-dir {dir} --bind-addr 127.0.0.1:0 --rpc-port 0 --http-addr 127.0.0.1:0");
        let mut refused = Process::start("refused", &mut user.command(&line));
        assert_eq!(within(SOON, || refused.child.try_wait().unwrap()).code(), Some(2), "{command}");
        assert!(refused.log.read().contains("start once with --drop-access-control"), "{command}");
    }

    for flag in ["--drop-access-control", "--insecure"] {
        let node = start(&[flag]);
        assert_eq!(User::of(&node.rpc).must("consume"), "secret\n");
    }
}
